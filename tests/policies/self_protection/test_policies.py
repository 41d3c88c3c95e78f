"""What guards our guards: the webhook configuration's shape, what agents put before us, the
jail.
"""

import json

import pytest

from countersign.api.names import GROUP
from countersign.api.types import AgentIdentity, Meta, Mode, ProtectFrom, Subject, SubjectKind
from countersign.policies.hardened.policy_jail import is_jailed, jail
from countersign.policies.objects import Site
from countersign.policies.self_protection.webhook_shape import NOT_AS_WRITTEN
from tests.support.admission import Ask, as_served, refusals
from tests.support.agent_rules import guards
from tests.support.objects import environment

ADMISSION, FLOWS = "admissionregistration.k8s.io", "flowcontrol.apiserver.k8s.io"
KIRO, ALICE = "system:serviceaccount:agents:kiro", "alice@example.com"
OPERATOR = "system:serviceaccount:countersign:countersign-operator"
COLLECTOR = "system:serviceaccount:kube-system:generic-garbage-collector"
SITE = Site("uid", "countersign", "", b"PEM", mutating=True, jail=True)


def _agent(index):
    return AgentIdentity(
        Meta(f"kiro-{index}"),
        (Subject(SubjectKind.SERVICE_ACCOUNT, f"kiro-{index}", "agents"),),
        ("alice",),
    )


IDENTITIES = (
    AgentIdentity(
        Meta("kiro"), (Subject(SubjectKind.SERVICE_ACCOUNT, "kiro", "agents"),), ("alice",)
    ),
)
ALL = guards(SITE, IDENTITIES, (environment(),))


def written(**change):
    """As the operator writes it, with something made otherwise in its first entry."""
    tree = as_served(ALL)
    return {**tree, "webhooks": [{**tree["webhooks"][0], **change}, *tree["webhooks"][1:]]}


def by_operator(tree, operation="UPDATE", built=ALL):
    return refusals(
        built,
        Ask(
            OPERATOR,
            operation,
            "validatingwebhookconfigurations",
            object=tree,
            old=written(),
            group=ADMISSION,
        ),
    )


def test_the_operator_writes_it_as_it_is():
    assert by_operator(written()) == []
    assert by_operator(written(), "CREATE") == []


FIRST = as_served(ALL)["webhooks"][0]
NEVER = {"name": "never", "expression": "false"}


@pytest.mark.parametrize(
    "change",
    [
        {"failurePolicy": "Ignore"},
        {"objectSelector": {"matchLabels": {"a": "b"}}},
        {"objectSelector": {"matchExpressions": [{"key": "a", "operator": "Exists"}]}},
        {"namespaceSelector": {"matchLabels": {"a": "b"}}},
        {"clientConfig": {"service": {"namespace": "elsewhere", "name": "x"}}},
        {"clientConfig": {"url": "https://127.0.0.1:9/yes"}},
        {"clientConfig": {**FIRST["clientConfig"], "caBundle": "b3RoZXI="}},
        {"rules": FIRST["rules"][:-1]},
        {"rules": [{**FIRST["rules"][0], "operations": ["CONNECT"]}, *FIRST["rules"][1:]]},
        {"matchConditions": [*FIRST["matchConditions"], NEVER]},
        {"name": "people.kube-countersign.dev", "failurePolicy": "Ignore"},
        {"matchPolicy": "Exact"},
        {"timeoutSeconds": 1},
    ],
)
def test_what_somebodys_policy_makes_of_its_write_is_refused_both_times(change):
    assert by_operator(written(**change)) == [NOT_AS_WRITTEN, NOT_AS_WRITTEN], (
        "the policy stands there under two names"
    )


def _without_entry(tree):
    tree["webhooks"].pop()


def _with_another(tree):
    tree["webhooks"].append({**tree["webhooks"][0], "name": "another.example.com"})


def _emptied(tree):
    del tree["webhooks"]


def _with_an_owner_that_is_gone(tree):
    tree["metadata"]["ownerReferences"] = [
        {**tree["metadata"]["ownerReferences"][0], "uid": "gone"}
    ]


def _without_owner(tree):
    del tree["metadata"]["ownerReferences"]


@pytest.mark.parametrize(
    "how", [_without_entry, _with_another, _emptied, _with_an_owner_that_is_gone, _without_owner]
)
def test_nor_may_it_lose_or_gain_an_entry_or_its_owner(how):
    tree = written()
    how(tree)
    assert NOT_AS_WRITTEN in by_operator(tree)


def test_what_fails_open_for_a_trial_is_written_to_the_letter_too():
    tried = guards(
        SITE,
        IDENTITIES,
        (environment(), environment("trial", ProtectFrom.EVERYONE, mode=Mode.AUDIT)),
    )
    tree = as_served(tried)
    open_ones = [hook["name"] for hook in tree["webhooks"] if hook["failurePolicy"] == "Ignore"]
    trials = (
        "people-trial",
        "people-trial-inside",
        "everyone-trial",
        "everyone-trial-inside",
        "own-trial",
    )
    assert sorted(open_ones) == sorted(
        f"{name}.{GROUP}" for name in ("agents-scaling-system", *trials)
    )
    assert by_operator(tree, built=tried) == []
    tree["webhooks"][0]["failurePolicy"] = "Ignore"
    assert by_operator(tree, built=tried) == [NOT_AS_WRITTEN, NOT_AS_WRITTEN]


def test_of_very_many_agents_the_text_of_the_conditions_is_not_compared_but_all_else():
    """So that no expression is longer than the API server takes."""
    built = guards(SITE, tuple(_agent(index) for index in range(10_000)), (environment(),))
    for guard in built:
        assert len(json.dumps(guard.body)) < 1_000_000
        assert all(
            len(each["expression"]) < 100_000
            for each in guard.body.get("spec", {}).get("validations", ())
        )
    tree = as_served(built)
    assert by_operator(tree, built=built) == []
    first, *others = tree["webhooks"]
    changes = [
        {"failurePolicy": "Ignore"},
        {"rules": []},
        {"namespaceSelector": {"matchLabels": {"a": "b"}}},
        {"matchConditions": [*first["matchConditions"], NEVER]},
    ]
    for change in changes:
        assert by_operator({**tree, "webhooks": [first | change, *others]}, built=built) == [
            NOT_AS_WRITTEN,
            NOT_AS_WRITTEN,
        ]


@pytest.mark.parametrize("operation", ["CREATE", "UPDATE", "DELETE"])
def test_each_of_the_two_policies_refuses_by_itself(operation):
    asked = Ask(
        ALICE,
        operation,
        "validatingwebhookconfigurations",
        object=None if operation == "DELETE" else written(),
        old=written(),
        group=ADMISSION,
    )
    for name in ("countersign-guards", "countersign-guards-2"):
        assert refusals([guard for guard in ALL if guard.name == name], asked)


# ── what agents put before us ─────────────────────────────────────────────────────────────────────


def flow(name):
    return {"metadata": {"name": name}, "spec": {}}


@pytest.mark.parametrize(
    "resource", ["flowschemas", "prioritylevelconfigurations", "flowschemas/status"]
)
def test_who_writes_flow_schemas(resource):
    def refused(user, name):
        return bool(
            refusals(
                ALL, Ask(user, "UPDATE", resource, object=flow(name), old=flow(name), group=FLOWS)
            )
        )

    assert refused(KIRO, "mine")
    assert not refused(ALICE, "mine")
    assert refused(ALICE, "countersign-jail")
    assert not refused(OPERATOR, "countersign-jail")
    assert not refused("system:apiserver", "countersign-jail")


def test_the_jail_goes_with_its_owner():
    deletion = Ask(COLLECTOR, "DELETE", "flowschemas", old=flow("countersign-jail"), group=FLOWS)
    assert refusals(ALL, deletion) == []


@pytest.mark.parametrize(
    "resource", ["mutatingwebhookconfigurations", "validatingwebhookconfigurations"]
)
@pytest.mark.parametrize(
    ("groups", "held"),
    [([GROUP], True), (["*"], True), (["apps", GROUP], True), (["apps", ""], False), ([], False)],
)
def test_an_agents_webhook_before_our_kinds(resource, groups, held):
    tree = {
        "metadata": {"name": "mine"},
        "webhooks": [{"name": "a.b.c", "rules": [{"apiGroups": ["x"]}, {"apiGroups": groups}]}],
    }
    for operation in ("CREATE", "UPDATE"):
        assert (
            bool(
                refusals(
                    ALL, Ask(KIRO, operation, resource, object=tree, old=tree, group=ADMISSION)
                )
            )
            is held
        )
        assert (
            refusals(ALL, Ask(ALICE, operation, resource, object=tree, old=tree, group=ADMISSION))
            == []
        )
    assert refusals(ALL, Ask(KIRO, "DELETE", resource, old=tree, group=ADMISSION)) == [], (
        "its own it may take away"
    )


# ── the jail ──────────────────────────────────────────────────────────────────────────────────────


def subject(kind, name, namespace="", **more):
    return Subject(kind, name, namespace, **more)


@pytest.mark.parametrize(
    ("held", "as_subject"),
    [
        (
            subject(SubjectKind.SERVICE_ACCOUNT, "kiro", "agents"),
            {"namespace": "agents", "name": "kiro"},
        ),
        (subject(SubjectKind.SERVICE_ACCOUNT, "*", "agents"), {"namespace": "agents", "name": "*"}),
        (subject(SubjectKind.GROUP, "ai-agents"), {"name": "ai-agents"}),
        (subject(SubjectKind.USER, "kiro@example.com"), {"name": "kiro@example.com"}),
        (subject(SubjectKind.USER, "kiro-*"), None),
        (subject(SubjectKind.USER, "alice", groups=("assisted",)), None),
        (subject(SubjectKind.USER, "alice", extra={"agent": ("yes",)}), None),
    ],
)
def test_whom_it_can_name(held, as_subject):
    identity = AgentIdentity(Meta("a"), (held,), ("alice",))
    made = jail(SITE, [identity])
    assert is_jailed(identity) is (as_subject is not None)
    if as_subject is None:
        assert made == []
        return
    level, schema = (guard.body for guard in made)
    (named,) = schema["spec"]["rules"][0]["subjects"]
    assert as_subject in named.values()
    assert schema["spec"]["priorityLevelConfiguration"]["name"] == level["metadata"]["name"]


def test_it_has_no_seat_and_a_queue():
    """One that rejects at once lets a request through while nothing of it runs (queueset.go,
    canAccommodateSeatsLocked).
    """
    level, schema = (guard.body for guard in jail(SITE, IDENTITIES))
    limited = level["spec"]["limited"]
    assert (
        limited["nominalConcurrencyShares"],
        limited["lendablePercent"],
        limited["borrowingLimitPercent"],
    ) == (0, 0, 0)
    assert limited["limitResponse"]["type"] == "Queue"
    (rule,) = schema["spec"]["rules"][0]["resourceRules"]
    assert (rule["apiGroups"], rule["resources"]) == ([ADMISSION], ["*"])
    assert not {"get", "list", "watch"} & set(rule["verbs"])


def test_it_is_kept_only_where_it_is_chosen():
    kinds = {
        guard.kind
        for guard in guards(
            Site("uid", "countersign", "", b"", mutating=True), IDENTITIES, (environment(),)
        )
    }
    assert not kinds & {"FlowSchema", "PriorityLevelConfiguration"}
    paths = {guard.path for guard in ALL if guard.name == "countersign-jail"}
    assert paths == {
        f"/apis/{FLOWS}/v1/{plural}/countersign-jail"
        for plural in ("flowschemas", "prioritylevelconfigurations")
    }


INSTALLED = frozenset({(GROUP, "protectedenvironments/status", "patch")})
BY_MANIFEST = {"app.kubernetes.io/part-of": "countersign"}


@pytest.mark.parametrize(
    ("user", "name", "labels", "rights", "is_refused"),
    [
        (ALICE, "countersign", {}, INSTALLED, True),
        (ALICE, "countersign", {}, frozenset(), False),
        (ALICE, "countersign", BY_MANIFEST, INSTALLED, False),
        (ALICE, "shop", {}, INSTALLED, False),
        (COLLECTOR, "countersign", {}, INSTALLED, False),
    ],
    ids=[
        "installed",
        "uninstalled a moment ago",
        "with the file that has all of it",
        "another",
        "with its owner",
    ],
)
def test_the_namespace_goes_after_helm_has_uninstalled(user, name, labels, rights, is_refused):
    """With it goes Helm's record of the release, and every guard would stay."""
    ask = Ask(
        user,
        "DELETE",
        "namespaces",
        old={"metadata": {"name": name, "labels": labels}},
        namespace=name,
        name=name,
        rights=rights,
    )
    found = set(refusals(ALL, ask))
    assert all(
        "first: helm uninstall countersign --namespace countersign" in each for each in found
    )
    assert bool(found) is is_refused
