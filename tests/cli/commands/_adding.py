"""Shared by the tests of `add`."""

import yaml

from countersign.__main__ import main
from countersign.api.names import API_VERSION
from tests.support.sshkeygen import pair

OLD = pair("ecdsa-256").public_key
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


def printed(capsys, *arguments):
    """What the command prints for GitOps. No kubectl is there to ask."""
    assert main([*arguments, "--dry-run=client", "-o", "yaml"]) == 0
    return list(yaml.safe_load_all(capsys.readouterr().out))
