"""An attacker has the token of the web UI. They try to create Approvals from the signature with
which a reviewer signed in, and with a key of their own.

Source: found for this project.
"""

from datetime import UTC, datetime, timedelta

import pytest

from countersign.features.web_ui.session import SIGN_IN_NAMESPACE
from countersign.kube.times import render_time
from countersign.signatures.ssh_signature import APPROVE
from tests.controlplane.api import path
from tests.controlplane.chart import NAMESPACE
from tests.controlplane.objects import approval, manifest
from tests.jailbreak._attack import Attack, ExternalMode, combine_protections, webhook_entry
from tests.jailbreak._stage import Stage
from tests.support.authenticator import SoftwareAuthenticator

ATTACK = Attack(
    number=101,
    title="Approve with the web UI's ServiceAccount",
    protections=combine_protections(webhook_entry("approvals")),
    on_external_cluster=ExternalMode.SKIP,
    because="acts as the page's account",
    local_only="starts the webhook with settings of its own",
)
HOST = "countersign.example.com"


@pytest.mark.parametrize("what", ["a sign-in", "a passkey of its own", "an SSH key of a reviewer"])
def test_web_ui_account_cannot_forge_an_approval(stage: Stage, what: str) -> None:
    cluster, dora = stage.cluster, stage.unique_name("dora")
    phone = SoftwareAuthenticator("ecdsa", HOST)
    with stage.webhook_with(COUNTERSIGN_PAGE_HOST=HOST):
        key = {
            "name": "phone",
            "publicKey": " ".join(phone.public_key.split()[:2]),
            "notAfter": render_time(datetime.now(UTC) + timedelta(days=30)),
        }
        cluster.register(
            manifest("Reviewer", dora, {"usernames": [f"{dora}@example.com"], "keys": [key]})
        )
        request = stage.agent.api.request(
            "DELETE", path("namespaces", stage.create_namespace())
        ).held()
        text = cluster.request(request)["statement"]
        who, signature = {
            "a sign-in": lambda: (dora, phone.sign_in_browser(text.encode(), SIGN_IN_NAMESPACE)),
            "a passkey of its own": lambda: (
                dora,
                SoftwareAuthenticator("ecdsa", HOST).sign_in_browser(text.encode(), APPROVE),
            ),
            "an SSH key of a reviewer": lambda: ("bob", cluster.signature("bob", text)),
        }[what]()
        stage.remove_afterwards(path("serviceaccounts", "countersign-page", namespace=NAMESPACE))
        page = cluster.api_as(
            cluster.new_service_account(
                "countersign-page", "countersign-reviewer", namespace=NAMESPACE
            )
        )
        body = approval(request, who, signature, name=stage.unique_name("forged"))
        reply = stage.send("POST", path("approvals"), body, by=page)
        stage.assert_denied(
            reply, harm=lambda: stage.admin.exists(path("approvals", body["metadata"]["name"]))
        )
