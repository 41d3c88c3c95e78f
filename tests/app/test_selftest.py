"""Tests for `countersign selftest`. It passes only if the deletion requires approval, reports what
happened, and cleans up.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import timedelta

import pytest

from countersign.api.types import Selector, SelectorRequirement
from countersign.app import selftest
from countersign.app.selftest import AGENT_ACCOUNT, NAME, SelfTest, build_matching_labels
from countersign.cli.cluster.dry_run_deletion import AttemptOutcome, DeletionAttempt
from countersign.kube.api import ApiError
from countersign.kube.document import JsonObject
from tests.support.world import ManualClock, MemoryApi

DEFAULT = "/apis/kube-countersign.dev/v1alpha1/protectedenvironments/default"
CONFIGURATION = "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations/countersign"
IDENTITY = f"/apis/kube-countersign.dev/v1alpha1/agentidentities/{NAME}"
NAMESPACE = f"/api/v1/namespaces/{NAME}"
ACCOUNT = f"/api/v1/namespaces/countersign/serviceaccounts/{AGENT_ACCOUNT}"
HELD = DeletionAttempt(
    403, 'admission webhook "agents-0.kube-countersign.dev" denied the request: DRY RUN: …'
)
UNDECIDED = DeletionAttempt(
    500,
    'admission webhook "agents-0.kube-countersign.dev" denied the request: COUNTERSIGN COULD NOT DECIDE, …',
)
RECORDED = DeletionAttempt(
    200,
    "",
    (
        '299 - "countersign: recognised as agent x, run by y (would be refused: an environment is in Audit mode)"',
    ),
)
PASSED = DeletionAttempt(200, "")
FORBIDDEN = DeletionAttempt(
    403,
    'namespaces "countersign-selftest" is forbidden: User "x" cannot delete resource "namespaces"',
)
UNANSWERED = DeletionAttempt(
    500, 'failed calling webhook "agents-0.kube-countersign.dev": connection refused'
)
POLICY = DeletionAttempt(
    403, "namespaces is forbidden: ValidatingAdmissionPolicy 'x' denied request: no"
)


@dataclass
class Agent:
    """Returns the given responses in order, and then repeats the last one.

    `seen` records the cluster's objects at each request.
    """

    api: MemoryApi
    answers: list[DeletionAttempt]
    seen: list[tuple[str, str, Mapping[str, JsonObject]]] = field(default_factory=list)

    async def __call__(self, token, path):
        self.seen.append((token, path, dict(self.api.objects)))
        return self.answers.pop(0) if len(self.answers) > 1 else self.answers[0]


def build_default_environment(**spec):
    return {"metadata": {"name": "default", "uid": "u"}, "spec": {"protectFrom": "Agents", **spec}}


@pytest.fixture(autouse=True)
def _no_time_to_lose(monkeypatch):
    monkeypatch.setattr(selftest, "_POLL_SECONDS", 0.0)


def build_api(*objects):
    """Returns a fake API server that issues a token for every request."""
    api = MemoryApi(*objects)
    api.answers["token"] = lambda _: {"status": {"token": "the-agents"}}
    return api


class AutoAdvancingClock(ManualClock):
    """Advances by one second each time it is read."""

    def monotonic(self):
        self.forward(timedelta(seconds=1))
        return super().monotonic()


async def run_selftest(*answers, within=5.0, objects=None):
    there = (
        {DEFAULT: build_default_environment(), CONFIGURATION: {}} if objects is None else objects
    )
    api = build_api(*there.items())
    agent = Agent(api, list(answers))
    verdict = await SelfTest(api, agent, AutoAdvancingClock(), "countersign", within).run()
    return verdict, api, agent


async def test_selftest_retries_and_passes_once_the_webhook_denies_the_deletion():
    verdict, api, agent = await run_selftest(
        PASSED, FORBIDDEN, UNANSWERED, UNDECIDED, HELD, within=60
    )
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
            "NOT TESTED: the admission policy x, which is not Countersign's, stopped the dry run",
        ),
        (
            DeletionAttempt(0, "nothing (TimeoutError())"),
            "NOT TESTED: the dry run failed. Fix this error, then test again: the API server answered 0 nothing",
        ),
    ],
)
async def test_selftest_fails_on_any_response_but_a_webhook_denial_and_reports_that_response(
    answer, begins
):
    verdict, api, _ = await run_selftest(answer)
    assert not verdict.passed
    assert verdict.lines[0].startswith(begins)
    assert not {NAMESPACE, IDENTITY, ACCOUNT} & api.objects.keys(), "thrown away"


async def test_selftest_reports_a_missing_webhook_configuration():
    verdict, _, _ = await run_selftest(PASSED, objects={DEFAULT: build_default_environment()})
    assert not verdict.passed
    assert "there is no ValidatingWebhookConfiguration countersign" in verdict.lines[0]


async def test_selftest_in_audit_mode_says_that_nothing_is_denied():
    audit = {DEFAULT: build_default_environment(mode="Audit"), CONFIGURATION: {}}
    verdict, _, _ = await run_selftest(RECORDED, objects=audit)
    assert verdict.passed
    assert "not denied" in verdict.lines[0]
    verdict, _, _ = await run_selftest(PASSED, objects=audit)
    assert not verdict.passed, "in Audit mode too the webhook is asked"


async def test_selftest_fails_without_the_default_environment():
    verdict, api, agent = await run_selftest(HELD, objects={})
    assert not verdict.passed
    assert "no ProtectedEnvironment default" in verdict.lines[0]
    assert not agent.seen
    assert not api.writes()


async def test_selftest_namespace_is_labelled_to_match_the_default_environment():
    chosen = {
        "matchLabels": {"tier": "prod"},
        "matchExpressions": [{"key": "team", "operator": "In", "values": ["a", "b"]}],
    }
    verdict, _, agent = await run_selftest(
        HELD, objects={DEFAULT: build_default_environment(namespaces={"selector": chosen})}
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
async def test_selftest_reports_not_tested_if_the_default_environment_cannot_cover_its_namespace(
    namespaces,
):
    """The API server sets each namespace's name label, and nobody can change it to another name."""
    verdict, api, _ = await run_selftest(
        PASSED, objects={DEFAULT: build_default_environment(namespaces=namespaces)}
    )
    assert not verdict.passed
    assert verdict.lines[0].startswith("NOT TESTED: ")
    assert verdict.lines[0].endswith("run: kubectl countersign doctor")
    assert not api.writes()


async def test_selftest_recreates_a_namespace_still_terminating_from_an_earlier_run():
    api = build_api((DEFAULT, build_default_environment()), (NAMESPACE, {}))

    async def ask(token, path):
        if api.objects.pop(path) == {}:
            return DeletionAttempt(404, f'namespaces "{NAME}" not found')
        return HELD

    assert (await SelfTest(api, ask, AutoAdvancingClock(), "countersign").run()).passed


async def test_selftest_reports_objects_that_it_cannot_clean_up():
    api = build_api((DEFAULT, build_default_environment()))
    api.failing["DELETE", NAMESPACE] = ApiError(403, "WAITING FOR HUMAN SIGNATURES")
    verdict = await SelfTest(api, Agent(api, [HELD]), AutoAdvancingClock(), "countersign").run()
    assert verdict.passed
    assert (
        verdict.lines[1]
        == f"The Namespace {NAME} could not be deleted. The next run reuses it: WAITING FOR HUMAN SIGNATURES"
    )
    assert IDENTITY not in api.objects


async def test_selftest_fails_if_an_unreachable_webhook_blocks_its_setup():
    api = build_api((DEFAULT, build_default_environment()), (CONFIGURATION, {}))
    api.failing["POST", IDENTITY.rpartition("/")[0]] = ApiError(500, UNANSWERED.message)
    agent = Agent(api, [HELD])
    verdict = await SelfTest(
        api, agent, AutoAdvancingClock(), "countersign", timeout_seconds=5
    ).run()
    assert not verdict.passed
    assert verdict.lines[0].startswith(
        "FAILS CLOSED: deletions are denied, but only because the webhook does not respond"
    )
    assert not agent.seen
    assert NAMESPACE not in api.objects


async def test_selftest_cleans_up_after_a_partial_setup():
    api = build_api((DEFAULT, build_default_environment()))
    api.failing["POST", IDENTITY.rpartition("/")[0]] = ApiError(
        403, "agents never create identities"
    )
    with pytest.raises(ApiError, match="agents never"):
        await SelfTest(api, Agent(api, [HELD]), AutoAdvancingClock(), "countersign").run()
    assert NAMESPACE not in api.objects


@pytest.mark.parametrize("selector", [
    Selector(),
    Selector({"a": "b"}, (SelectorRequirement("a", "In", ("b", "c")), SelectorRequirement("d", "Exists"), SelectorRequirement("e", "NotIn", ("f",)), SelectorRequirement("g", "DoesNotExist"))),
])  # fmt: skip
def test_generated_labels_match_any_satisfiable_selector(selector):
    assert selector.matches(build_matching_labels(selector))


def test_selftest_passes_only_if_the_denial_comes_from_countersigns_webhook():
    """Only the API server writes `denied the request` with the name of our webhook. RBAC errors
    repeat names that the requester can choose.
    """
    assert (
        DeletionAttempt(403, 'admission webhook "x.example.com" denied the request: no').outcome
        is not AttemptOutcome.HELD
    )
