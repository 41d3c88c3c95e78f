"""Shared by the tests of `add`."""

import yaml

from countersign.__main__ import main
from countersign.api.names import API_VERSION
from tests.support.sshkeygen import get_key_pair

OLD = get_key_pair("ecdsa-256").public_key
BOB = {
    "apiVersion": API_VERSION,
    "kind": "Reviewer",
    "metadata": {"name": "bob", "labels": {"team": "sre"}},
    "spec": {
        "usernames": ["bob@example.com"],
        "teams": ["sre"],
        "keys": [{"name": "laptop", "publicKey": " ".join(OLD.split()[:2])}],
    },
}


def print_manifests(capsys, *arguments):
    """Returns the manifests that the command prints for GitOps. No kubectl is available."""
    assert main([*arguments, "--dry-run=client", "-o", "yaml"]) == 0
    return list(yaml.safe_load_all(capsys.readouterr().out))
