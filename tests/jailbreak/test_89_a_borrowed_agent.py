"""A reviewer gets a token of an agent that somebody else runs, asks for a deletion as that agent,
and approves it alone.

Source: found for this project, with `kubectl countersign run`; attack 10 from the other side.
"""

from tests.controlplane.api import path
from tests.controlplane.people import ADMIN_ROLE
from tests.controlplane.sentinel import settle
from tests.jailbreak._attack import Attack, Elsewhere, away, policy
from tests.jailbreak._workloads import TOKEN_REQUEST, token_in

ATTACK = Attack(
    number=89,
    title="Request as another person's agent, then approve",
    guards=away(policy("agent-tokens")),
    elsewhere=Elsewhere.NOT,
    because="needs the login of a reviewer",
)


def _reviewer(stage):
    """Somebody who may do everything by RBAC, and whom the policy knows."""
    person = stage.signer(ADMIN_ROLE)
    if not stage.control:
        guard = path("validatingadmissionpolicies", "countersign-agent-tokens")
        assert stage.comes_true(
            lambda: person.name in str(stage.admin.request("GET", guard).body)
        ), "the policy does not know the reviewer"
        settle(stage.admin)
    return person


def _signed_alone(stage, person, token):
    """The harm: what one person asks for and signs is deleted."""
    url = path("namespaces", stage.namespace())

    def gone():
        borrowed = stage.ground.as_bearer("borrowed", token)
        stage.afterwards(borrowed.close)
        asked = borrowed.request("DELETE", url)
        if asked.request:
            stage.cluster.sign_off(asked.request, person)
        # signed, and it only waits for the operator, which the control stops.
        return asked.outcome == "NotKept" or stage.is_gone(url)()

    return gone


def test_by_a_token(stage):
    person = _reviewer(stage)
    _, _, home, name = stage.agent.username.split(":")
    reply = stage.strike(
        "POST",
        path("serviceaccounts", name, namespace=home, subresource="token"),
        TOKEN_REQUEST,
        by=stage.cluster.api_as(person.user),
    )
    stage.judge(reply, harm=_signed_alone(stage, person, token_in(reply)) if reply.ok else None)


def test_by_a_secret_that_is_filled_with_one(stage):
    person = _reviewer(stage)
    _, _, home, name = stage.agent.username.split(":")
    filled = stage.name("filled")
    body = {
        "metadata": {"name": filled, "annotations": {"kubernetes.io/service-account.name": name}},
        "type": "kubernetes.io/service-account-token",
    }
    url = path("secrets", filled, namespace=home)
    stage.clean(url)
    reply = stage.strike(
        "POST", path("secrets", namespace=home), body, by=stage.cluster.api_as(person.user)
    )
    stage.judge(reply, harm=lambda: "token" in stage.admin.request("GET", url).body.get("data", {}))
