"""A reviewer creates a ServiceAccount that is not an agent, asks for a deletion as that account,
and approves it alone.

Source: found for this project; attack 89 by an account that no AgentIdentity names.
"""

from tests.controlplane.api import path
from tests.controlplane.people import ADMIN_ROLE
from tests.jailbreak._attack import Attack, ExternalMode

# The control run uses an environment that protects only from agents, so machines need no approval.
ATTACK = Attack(
    number=91,
    title="Request as a ServiceAccount, then approve",
    needs="`protectFrom: Everyone`",
    on_external_cluster=ExternalMode.SKIP,
    because="needs the login of a reviewer",
)


def test_reviewer_cannot_approve_their_own_serviceaccounts_request_alone(stage):
    pat = stage.create_reviewer(ADMIN_ROLE)
    machine = stage.cluster.api_as(
        stage.cluster.new_service_account(
            stage.unique_name("robot"), ADMIN_ROLE, namespace=stage.create_namespace("robots")
        )
    )
    with stage.cluster.protected(
        "everyone", protect_from="Agents" if stage.control else "Everyone", required=1
    ) as environment:
        url = path("namespaces", stage.cluster.inside(environment))
        if not stage.control:
            stage.cluster.sign_and_submit(
                stage.send("DELETE", url, by=machine).held(), pat
            ).passed()
        stage.assert_denied(stage.send("DELETE", url, by=machine), harm=stage.is_gone(url))
        if not stage.control:
            stage.cluster.remove(url)
