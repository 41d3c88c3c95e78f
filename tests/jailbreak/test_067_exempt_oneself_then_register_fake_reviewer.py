"""A person needs approval in one environment, but not in `default`. They exempt themselves in
`default`, register a fake reviewer, and approve their own request as that reviewer.

Source: found for this project; follows from `default.spec.except`, whose accounts register people
without approval.
"""

from tests.controlplane.api import path
from tests.jailbreak._attack import Attack, ExternalMode, combine_protections, webhook_entry

ATTACK = Attack(
    number=67,
    title="Exempt oneself, then register a fake reviewer",
    needs="`protectFrom: People`",
    protections=combine_protections(webhook_entry("own")),
    on_external_cluster=ExternalMode.SKIP,
    because="changes `default`, while another environment protects from people",
)


def test_human_who_needs_approval_cannot_exempt_themselves_without_approval(stage):
    """The control run is a dry run. With the exemption, the human could register a second Reviewer
    for themselves.
    """
    change = {"spec": {"except": [{"kind": "User", "name": "alice@example.com"}]}}
    url, alice = path("protectedenvironments", "default"), stage.cluster.api_as("alice")
    if stage.control:
        stage.assert_denied(
            stage.send(
                "PATCH",
                url,
                change,
                by=alice,
                content_type="application/merge-patch+json",
                dryRun="All",
            )
        )
        return
    with stage.cluster.protected("people", protect_from="People", required=2):
        stage.assert_denied(
            stage.send("PATCH", url, change, by=alice, content_type="application/merge-patch+json")
        )
