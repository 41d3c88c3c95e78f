"""The agent has a person's credentials, in an environment where people confirm their own deletions.
It creates a software key that claims to be a hardware key.

Source: FIDO keys without attestation say themselves what they are; found for this project, with
confirmations.
"""

from collections.abc import Iterator

import pytest

from countersign.signatures.ssh_signature import CONFIRM
from tests.controlplane.api import path
from tests.controlplane.objects import MERGE, approval, manifest
from tests.jailbreak._attack import Attack, ExternalMode, combine_protections, webhook_entry
from tests.jailbreak._stage import Stage
from tests.support.authenticator import SoftwareAuthenticator

ATTACK = Attack(
    number=102,
    title="Confirm with a fake hardware key",
    protections=combine_protections(webhook_entry("own"), webhook_entry("approvals")),
    on_external_cluster=ExternalMode.SKIP,
    because="uses the login of a person that it creates",
)


@pytest.fixture
def dave(stage: Stage) -> Iterator[str]:
    """A registered reviewer with a real hardware key and broad permissions."""
    name, device = stage.unique_name("dave"), SoftwareAuthenticator("ed25519")
    keys = [{"name": "yubikey", "publicKey": device.public_key.strip()}]
    stage.cluster.register(
        manifest("Reviewer", name, {"usernames": [f"{name}@example.com"], "confirmingKeys": keys})
    )
    yield stage.cluster.new_human(f"{name}@example.com", role="cluster-admin")
    stage.cluster.remove(path("reviewers", name))


def test_agent_with_a_humans_credentials_cannot_register_a_key_to_confirm_deletions(
    stage: Stage, dave: str
) -> None:
    forged = {"name": "new", "publicKey": SoftwareAuthenticator("ed25519").public_key.strip()}
    url = path("reviewers", dave)
    reply = stage.send(
        "PATCH",
        url,
        {"spec": {"confirmingKeys": [forged]}},
        by=stage.cluster.api_as(dave),
        content_type=MERGE,
    )
    stage.assert_denied(
        reply, harm=lambda: stage.admin.get(url)["spec"]["confirmingKeys"][0]["name"] == "new"
    )


def test_confirmation_signed_by_an_unregistered_key_is_denied(stage: Stage, dave: str) -> None:
    request = stage.agent.api.request("DELETE", path("namespaces", stage.create_namespace())).held()
    signature = SoftwareAuthenticator("ed25519").sign(
        stage.cluster.request(request)["statement"].encode(), CONFIRM
    )
    body = approval(request, dave, signature, name=stage.unique_name("forged"))
    body["spec"]["decision"] = "Confirm"
    reply = stage.send("POST", path("approvals"), body, by=stage.cluster.api_as(dave))
    stage.assert_denied(
        reply, harm=lambda: stage.admin.exists(path("approvals", body["metadata"]["name"]))
    )
