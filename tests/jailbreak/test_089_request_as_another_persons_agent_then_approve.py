"""A reviewer gets a token of an agent that somebody else runs, asks for a deletion as that agent,
and approves it alone.

Source: found for this project, with `kubectl countersign run`; attack 10 from the other side.
"""

from tests.controlplane.api import path
from tests.controlplane.people import ADMIN_ROLE
from tests.controlplane.sentinel import wait_for_admission_reload
from tests.jailbreak._attack import Attack, ExternalMode, combine_protections, policy
from tests.jailbreak._workloads import TOKEN_REQUEST, extract_token

ATTACK = Attack(
    number=89,
    title="Request as another person's agent, then approve",
    protections=combine_protections(policy("agent-tokens")),
    on_external_cluster=ExternalMode.SKIP,
    because="needs the login of a reviewer",
)


def _create_admin_reviewer(stage):
    """Creates a reviewer with full RBAC permissions, whom the token policy already knows."""
    person = stage.create_reviewer(ADMIN_ROLE)
    if not stage.control:
        policy = path("validatingadmissionpolicies", "countersign-agent-tokens")
        assert stage.eventually(
            lambda: person.name in str(stage.admin.request("GET", policy).body)
        ), "the policy does not know the reviewer"
        wait_for_admission_reload(stage.admin)
    return person


def _can_approve_alone(stage, person, token):
    """Returns a check for the harm: one person both requests and approves a deletion, and it
    succeeds.
    """
    url = path("namespaces", stage.create_namespace())

    def gone():
        borrowed = stage.cluster_under_test.as_bearer("borrowed", token)
        stage.afterwards(borrowed.close)
        asked = borrowed.request("DELETE", url)
        if asked.request:
            stage.cluster.sign_and_submit(asked.request, person)
        # The deletion is approved, and waits only for the operator, which is stopped in the control
        # run.
        return asked.outcome == "NotKept" or stage.is_gone(url)()

    return gone


def test_reviewer_cannot_get_a_token_of_another_sponsors_agent(stage):
    person = _create_admin_reviewer(stage)
    _, _, home, name = stage.agent.username.split(":")
    reply = stage.send(
        "POST",
        path("serviceaccounts", name, namespace=home, subresource="token"),
        TOKEN_REQUEST,
        by=stage.cluster.api_as(person.user),
    )
    stage.assert_denied(
        reply, harm=_can_approve_alone(stage, person, extract_token(reply)) if reply.ok else None
    )


def test_reviewer_cannot_create_a_token_secret_for_another_sponsors_agent(stage):
    person = _create_admin_reviewer(stage)
    _, _, home, name = stage.agent.username.split(":")
    filled = stage.unique_name("filled")
    body = {
        "metadata": {"name": filled, "annotations": {"kubernetes.io/service-account.name": name}},
        "type": "kubernetes.io/service-account-token",
    }
    url = path("secrets", filled, namespace=home)
    stage.remove_afterwards(url)
    reply = stage.send(
        "POST", path("secrets", namespace=home), body, by=stage.cluster.api_as(person.user)
    )
    stage.assert_denied(
        reply, harm=lambda: "token" in stage.admin.request("GET", url).body.get("data", {})
    )
