"""`countersign selftest`: it passes for a deletion that is held back and for nothing else, says
what it saw, and leaves nothing behind.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import timedelta

import pytest

from countersign.api.types import Requirement, Selector
from countersign.app import selftest
from countersign.app.selftest import AGENT_ACCOUNT, NAME, SelfTest, labels_for
from countersign.cli.dry_run_deletion import Attempt, AttemptOutcome
from countersign.kube.api import ApiError
from countersign.kube.document import JsonObject
from tests.support.world import HandClock, MemoryApi

DEFAULT = "/apis/kube-countersign.dev/v1alpha1/protectedenvironments/default"
CONFIGURATION = "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations/countersign"
IDENTITY = f"/apis/kube-countersign.dev/v1alpha1/agentidentities/{NAME}"
NAMESPACE = f"/api/v1/namespaces/{NAME}"
ACCOUNT = f"/api/v1/namespaces/countersign/serviceaccounts/{AGENT_ACCOUNT}"
HELD = Attempt(
    403, 'admission webhook "agents-0.kube-countersign.dev" denied the request: DRY RUN: …'
)
UNDECIDED = Attempt(
    500,
    'admission webhook "agents-0.kube-countersign.dev" denied the request: COUNTERSIGN COULD NOT DECIDE, …',
)
RECORDED = Attempt(
    200,
    "",
    (
        '299 - "countersign: recognised as agent x, run by y (would be refused: an environment is in Audit mode)"',
    ),
)
PASSED = Attempt(200, "")
FORBIDDEN = Attempt(
    403,
    'namespaces "countersign-selftest" is forbidden: User "x" cannot delete resource "namespaces"',
)
UNANSWERED = Attempt(
    500, 'failed calling webhook "agents-0.kube-countersign.dev": connection refused'
)
POLICY = Attempt(403, "namespaces is forbidden: ValidatingAdmissionPolicy 'x' denied request: no")


@dataclass
class Agent:
    """Is answered one after another; the last answer stays.

    `seen`: what was there when it asked.
    """

    api: MemoryApi
    answers: list[Attempt]
    seen: list[tuple[str, str, Mapping[str, JsonObject]]] = field(default_factory=list)

    async def __call__(self, token, path):
        self.seen.append((token, path, dict(self.api.objects)))
        return self.answers.pop(0) if len(self.answers) > 1 else self.answers[0]


def environment(**spec):
    return {"metadata": {"name": "default", "uid": "u"}, "spec": {"protectFrom": "Agents", **spec}}


@pytest.fixture(autouse=True)
def _no_time_to_lose(monkeypatch):
    monkeypatch.setattr(selftest, "_PAUSE", 0.0)


def api_with(*objects):
    """Which makes a token for whoever asks for one."""
    api = MemoryApi(*objects)
    api.answers["token"] = lambda _: {"status": {"token": "the-agents"}}
    return api


class Stepping(HandClock):
    """A second passes whenever one looks."""

    def monotonic(self):
        self.forward(timedelta(seconds=1))
        return super().monotonic()


async def run(*answers, within=5.0, objects=None):
    there = {DEFAULT: environment(), CONFIGURATION: {}} if objects is None else objects
    api = api_with(*there.items())
    agent = Agent(api, list(answers))
    verdict = await SelfTest(api, agent, Stepping(), "countersign", within).run()
    return verdict, api, agent


async def test_held_back_is_in_force():
    verdict, api, agent = await run(PASSED, FORBIDDEN, UNANSWERED, UNDECIDED, HELD, within=60)
    assert verdict.passed
    assert verdict.lines[0].startswith("IN FORCE after ")
    assert len(agent.seen) == 5
    token, path, there = agent.seen[0]
    assert (token, path) == ("the-agents", NAMESPACE)
    assert ACCOUNT in there
    assert there[IDENTITY]["spec"]["subjects"] == [
        {"kind": "ServiceAccount", "namespace": "countersign", "name": AGENT_ACCOUNT}
    ]
    assert not {NAMESPACE, IDENTITY, ACCOUNT} & api.objects.keys(), "thrown away"


@pytest.mark.parametrize(
    ("answer", "begins"),
    [
        (PASSED, "NOT IN FORCE: an agent's deletion was allowed, because the operator has not"),
        (
            UNDECIDED,
            "FAILS CLOSED: deletions are denied, but only because of an internal error in Countersign",
        ),
        (
            UNANSWERED,
            "FAILS CLOSED: deletions are denied, but only because the webhook does not respond",
        ),
        (
            FORBIDDEN,
            "NOT TESTED: the API server denied agent countersign-selftest before it called Countersign",
        ),
        (
            POLICY,
            "NOT TESTED: the dry run failed. Fix this error, then test again: the API server answered 403",
        ),
        (
            Attempt(0, "nothing (TimeoutError())"),
            "NOT TESTED: the dry run failed. Fix this error, then test again: the API server answered 0 nothing",
        ),
    ],
)
async def test_anything_else_fails_and_says_what_it_was(answer, begins):
    verdict, api, _ = await run(answer)
    assert not verdict.passed
    assert verdict.lines[0].startswith(begins)
    assert not {NAMESPACE, IDENTITY, ACCOUNT} & api.objects.keys(), "thrown away"


async def test_the_configuration_is_gone():
    verdict, _, _ = await run(PASSED, objects={DEFAULT: environment()})
    assert not verdict.passed
    assert "there is no ValidatingWebhookConfiguration countersign" in verdict.lines[0]


async def test_audit_is_said_to_be_no_protection():
    audit = {DEFAULT: environment(mode="Audit"), CONFIGURATION: {}}
    verdict, _, _ = await run(RECORDED, objects=audit)
    assert verdict.passed
    assert "not denied" in verdict.lines[0]
    verdict, _, _ = await run(PASSED, objects=audit)
    assert not verdict.passed, "in Audit mode too the webhook is asked"


async def test_without_the_default_environment():
    verdict, api, agent = await run(HELD, objects={})
    assert not verdict.passed
    assert "no ProtectedEnvironment default" in verdict.lines[0]
    assert not agent.seen
    assert not api.writes()


async def test_the_namespace_is_one_that_default_covers():
    chosen = {
        "matchLabels": {"tier": "prod"},
        "matchExpressions": [{"key": "team", "operator": "In", "values": ["a", "b"]}],
    }
    verdict, _, agent = await run(
        HELD, objects={DEFAULT: environment(namespaces={"selector": chosen})}
    )
    assert verdict.passed
    assert agent.seen[0][2][NAMESPACE]["metadata"]["labels"] == {
        "tier": "prod",
        "team": "a",
        "kubernetes.io/metadata.name": NAME,
    }


@pytest.mark.parametrize("namespaces", [
    {"exclude": [NAME]},
    {"selector": {"matchExpressions": [{"key": "kubernetes.io/metadata.name", "operator": "In", "values": ["payments"]}]}},
])  # fmt: skip
async def test_where_default_cannot_cover_it_nothing_is_said_of_protection(namespaces):
    """The API server names each namespace in a label, and lets nobody write another name."""
    verdict, api, _ = await run(PASSED, objects={DEFAULT: environment(namespaces=namespaces)})
    assert not verdict.passed
    assert verdict.lines[0].startswith("NOT TESTED: ")
    assert verdict.lines[0].endswith("run: kubectl countersign doctor")
    assert not api.writes()


async def test_a_namespace_that_an_earlier_run_is_still_deleting_is_created_again():
    api = api_with((DEFAULT, environment()), (NAMESPACE, {}))

    async def ask(token, path):
        if api.objects.pop(path) == {}:
            return Attempt(404, f'namespaces "{NAME}" not found')
        return HELD

    assert (await SelfTest(api, ask, Stepping(), "countersign").run()).passed


async def test_what_cannot_be_thrown_away_is_told():
    api = api_with((DEFAULT, environment()))
    api.failing["DELETE", NAMESPACE] = ApiError(403, "WAITING FOR HUMAN SIGNATURES")
    verdict = await SelfTest(api, Agent(api, [HELD]), Stepping(), "countersign").run()
    assert verdict.passed
    assert (
        verdict.lines[1]
        == f"The Namespace {NAME} could not be deleted. The next run reuses it: WAITING FOR HUMAN SIGNATURES"
    )
    assert IDENTITY not in api.objects


async def test_a_webhook_that_does_not_answer_holds_back_the_preparation_too():
    api = api_with((DEFAULT, environment()), (CONFIGURATION, {}))
    api.failing["POST", IDENTITY.rpartition("/")[0]] = ApiError(500, UNANSWERED.message)
    agent = Agent(api, [HELD])
    verdict = await SelfTest(api, agent, Stepping(), "countersign", within=5).run()
    assert not verdict.passed
    assert verdict.lines[0].startswith(
        "FAILS CLOSED: deletions are denied, but only because the webhook does not respond"
    )
    assert not agent.seen
    assert NAMESPACE not in api.objects


async def test_half_made_is_cleared_up_too():
    api = api_with((DEFAULT, environment()))
    api.failing["POST", IDENTITY.rpartition("/")[0]] = ApiError(
        403, "agents never create identities"
    )
    with pytest.raises(ApiError, match="agents never"):
        await SelfTest(api, Agent(api, [HELD]), Stepping(), "countersign").run()
    assert NAMESPACE not in api.objects


@pytest.mark.parametrize("selector", [
    Selector(),
    Selector({"a": "b"}, (Requirement("a", "In", ("b", "c")), Requirement("d", "Exists"), Requirement("e", "NotIn", ("f",)), Requirement("g", "DoesNotExist"))),
])  # fmt: skip
def test_labels_fit_every_selector_that_any_fit(selector):
    assert selector.matches(labels_for(selector))


def test_no_word_of_the_requesters_makes_it_held():
    """Only the API server writes `denied the request` with the name of a webhook of ours; RBAC
    repeats names that one may choose.
    """
    assert (
        Attempt(403, 'admission webhook "x.example.com" denied the request: no').outcome
        is not AttemptOutcome.HELD
    )
