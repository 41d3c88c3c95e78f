"""How Countersign protects itself: the policies on the webhook configuration's structure, limits on
agents' own webhooks and FlowSchemas, and `policy_jail`.
"""

import json

import pytest

from countersign.api.names import GROUP
from countersign.api.types import AgentIdentity, Meta, Mode, ProtectFrom, Subject, SubjectKind
from countersign.policies.hardened.policy_jail import (
    build_policy_write_throttle,
    can_flow_schema_throttle_agent,
)
from countersign.policies.objects import ClusterConfig
from countersign.policies.self_protection.webhook_shape import MUTATED_CONFIGURATION_MESSAGE
from tests.support.admission import (
    SimulatedRequest,
    collect_denials,
    get_served_webhook_configuration,
)
from tests.support.agent_rules import compile_admission_objects
from tests.support.objects import build_environment

ADMISSION, FLOWS = "admissionregistration.k8s.io", "flowcontrol.apiserver.k8s.io"
KIRO, ALICE = "system:serviceaccount:agents:kiro", "alice@example.com"
OPERATOR = "system:serviceaccount:countersign:countersign-operator"
COLLECTOR = "system:serviceaccount:kube-system:generic-garbage-collector"
SITE = ClusterConfig("uid", "countersign", "", b"PEM", mutating=True, jail=True)


def _build_agent(index):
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
ALL = compile_admission_objects(SITE, IDENTITIES, (build_environment(),))


def build_webhook_configuration(**change):
    """Returns the webhook configuration as the operator writes it, with these fields changed in its
    first entry.
    """
    tree = get_served_webhook_configuration(ALL)
    return {**tree, "webhooks": [{**tree["webhooks"][0], **change}, *tree["webhooks"][1:]]}


def get_denials_for_operator_write(tree, operation="UPDATE", built=ALL):
    return collect_denials(
        built,
        SimulatedRequest(
            OPERATOR,
            operation,
            "validatingwebhookconfigurations",
            object=tree,
            old=build_webhook_configuration(),
            group=ADMISSION,
        ),
    )


def test_operator_may_write_the_unaltered_webhook_configuration():
    assert get_denials_for_operator_write(build_webhook_configuration()) == []
    assert get_denials_for_operator_write(build_webhook_configuration(), "CREATE") == []


FIRST = get_served_webhook_configuration(ALL)["webhooks"][0]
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
def test_mutated_webhook_configuration_is_denied_by_both_self_protection_policies(change):
    assert get_denials_for_operator_write(build_webhook_configuration(**change)) == [
        MUTATED_CONFIGURATION_MESSAGE,
        MUTATED_CONFIGURATION_MESSAGE,
    ], "the policy stands there under two names"


def _remove_last_entry(tree):
    tree["webhooks"].pop()


def _add_foreign_entry(tree):
    tree["webhooks"].append({**tree["webhooks"][0], "name": "another.example.com"})


def _remove_all_entries(tree):
    del tree["webhooks"]


def _set_missing_owner(tree):
    tree["metadata"]["ownerReferences"] = [
        {**tree["metadata"]["ownerReferences"][0], "uid": "gone"}
    ]


def _remove_owner(tree):
    del tree["metadata"]["ownerReferences"]


@pytest.mark.parametrize(
    "how",
    [
        _remove_last_entry,
        _add_foreign_entry,
        _remove_all_entries,
        _set_missing_owner,
        _remove_owner,
    ],
)
def test_webhook_configuration_with_a_changed_webhook_list_or_owner_is_denied(how):
    tree = build_webhook_configuration()
    how(tree)
    assert MUTATED_CONFIGURATION_MESSAGE in get_denials_for_operator_write(tree)


def test_only_webhooks_that_the_operator_generated_as_fail_open_may_fail_open():
    tried = compile_admission_objects(
        SITE,
        IDENTITIES,
        (build_environment(), build_environment("trial", ProtectFrom.EVERYONE, mode=Mode.AUDIT)),
    )
    tree = get_served_webhook_configuration(tried)
    open_ones = [hook["name"] for hook in tree["webhooks"] if hook["failurePolicy"] == "Ignore"]
    trials = (
        "people-trial",
        "people-trial-inside",
        "everyone-trial",
        "everyone-trial-inside",
        "own-trial",
    )
    assert sorted(open_ones) == sorted(
        f"{name}.{GROUP}" for name in ("agents-scaling-system", "removals", "revocations", *trials)
    )
    assert get_denials_for_operator_write(tree, built=tried) == []
    tree["webhooks"][0]["failurePolicy"] = "Ignore"
    assert get_denials_for_operator_write(tree, built=tried) == [
        MUTATED_CONFIGURATION_MESSAGE,
        MUTATED_CONFIGURATION_MESSAGE,
    ]


def test_with_many_agents_every_webhook_field_is_validated_except_match_condition_text():
    """This keeps every CEL expression within the API server's length limit."""
    built = compile_admission_objects(
        SITE, tuple(_build_agent(index) for index in range(10_000)), (build_environment(),)
    )
    for guard in built:
        assert len(json.dumps(guard.body)) < 1_000_000
        assert all(
            len(each["expression"]) < 100_000
            for each in guard.body.get("spec", {}).get("validations", ())
        )
    tree = get_served_webhook_configuration(built)
    assert get_denials_for_operator_write(tree, built=built) == []
    first, *others = tree["webhooks"]
    changes = [
        {"failurePolicy": "Ignore"},
        {"rules": []},
        {"namespaceSelector": {"matchLabels": {"a": "b"}}},
        {"matchConditions": [*first["matchConditions"], NEVER]},
    ]
    for change in changes:
        assert get_denials_for_operator_write(
            {**tree, "webhooks": [first | change, *others]}, built=built
        ) == [
            MUTATED_CONFIGURATION_MESSAGE,
            MUTATED_CONFIGURATION_MESSAGE,
        ]


@pytest.mark.parametrize("operation", ["CREATE", "UPDATE", "DELETE"])
def test_each_self_protection_policy_denies_on_its_own(operation):
    asked = SimulatedRequest(
        ALICE,
        operation,
        "validatingwebhookconfigurations",
        object=None if operation == "DELETE" else build_webhook_configuration(),
        old=build_webhook_configuration(),
        group=ADMISSION,
    )
    for name in ("countersign-guards", "countersign-guards-2"):
        assert collect_denials([guard for guard in ALL if guard.name == name], asked)


# ── agents' webhooks and FlowSchemas that could intercept our requests ────────────────────────────


def build_flow_schema(name):
    return {"metadata": {"name": name}, "spec": {}}


@pytest.mark.parametrize(
    "resource", ["flowschemas", "prioritylevelconfigurations", "flowschemas/status"]
)
def test_agents_cannot_write_flow_control_and_people_cannot_change_ours(resource):
    def is_denied(user, name):
        return bool(
            collect_denials(
                ALL,
                SimulatedRequest(
                    user,
                    "UPDATE",
                    resource,
                    object=build_flow_schema(name),
                    old=build_flow_schema(name),
                    group=FLOWS,
                ),
            )
        )

    assert is_denied(KIRO, "mine")
    assert not is_denied(ALICE, "mine")
    assert is_denied(ALICE, "countersign-jail")
    assert not is_denied(OPERATOR, "countersign-jail")
    assert not is_denied("system:apiserver", "countersign-jail")


def test_garbage_collector_may_delete_the_flow_schema_that_throttles_policy_writes():
    deletion = SimulatedRequest(
        COLLECTOR, "DELETE", "flowschemas", old=build_flow_schema("countersign-jail"), group=FLOWS
    )
    assert collect_denials(ALL, deletion) == []


@pytest.mark.parametrize(
    "resource", ["mutatingwebhookconfigurations", "validatingwebhookconfigurations"]
)
@pytest.mark.parametrize(
    ("groups", "held"),
    [([GROUP], True), (["*"], True), (["apps", GROUP], True), (["apps", ""], False), ([], False)],
)
def test_agents_cannot_create_webhooks_that_match_our_api_group(resource, groups, held):
    tree = {
        "metadata": {"name": "mine"},
        "webhooks": [{"name": "a.b.c", "rules": [{"apiGroups": ["x"]}, {"apiGroups": groups}]}],
    }
    for operation in ("CREATE", "UPDATE"):
        assert (
            bool(
                collect_denials(
                    ALL,
                    SimulatedRequest(
                        KIRO, operation, resource, object=tree, old=tree, group=ADMISSION
                    ),
                )
            )
            is held
        )
        assert (
            collect_denials(
                ALL,
                SimulatedRequest(
                    ALICE, operation, resource, object=tree, old=tree, group=ADMISSION
                ),
            )
            == []
        )


@pytest.mark.parametrize(
    "resource", ["mutatingwebhookconfigurations", "validatingwebhookconfigurations"]
)
def test_agents_cannot_remove_webhooks(resource):
    def build(*names):
        return {"metadata": {"name": "x"}, "webhooks": [{"name": name} for name in names]}

    def is_denied(user, new):
        operation = "UPDATE" if new else "DELETE"
        request = SimulatedRequest(user, operation, resource, new, build("a", "b"), ADMISSION)
        return "may not delete webhook" in str(collect_denials(ALL, request))

    for new in (None, build(), build("a"), build("a", "renamed")):
        assert is_denied(KIRO, new)
        assert not is_denied(ALICE, new)
    assert not is_denied(KIRO, build("b", "a", "c"))


# ── policy_jail ───────────────────────────────────────────────────────────────────────────────────


def build_subject(kind, name, namespace="", **more):
    return Subject(kind, name, namespace, **more)


@pytest.mark.parametrize(
    ("held", "as_subject"),
    [
        (
            build_subject(SubjectKind.SERVICE_ACCOUNT, "kiro", "agents"),
            {"namespace": "agents", "name": "kiro"},
        ),
        (
            build_subject(SubjectKind.SERVICE_ACCOUNT, "*", "agents"),
            {"namespace": "agents", "name": "*"},
        ),
        (build_subject(SubjectKind.GROUP, "ai-agents"), {"name": "ai-agents"}),
        (build_subject(SubjectKind.USER, "kiro@example.com"), {"name": "kiro@example.com"}),
        (build_subject(SubjectKind.USER, "kiro-*"), None),
        (build_subject(SubjectKind.GROUP, "*"), None),
        (build_subject(SubjectKind.SERVICE_ACCOUNT, "no..name", "agents"), None),
        (build_subject(SubjectKind.USER, "alice", groups=("assisted",)), None),
        (build_subject(SubjectKind.USER, "alice", extra={"agent": ("yes",)}), None),
    ],
)
def test_policy_write_throttling_covers_only_subjects_that_a_flow_schema_can_express(
    held, as_subject
):
    identity = AgentIdentity(Meta("a"), (held,), ("alice",))
    made = build_policy_write_throttle(SITE, [identity])
    assert can_flow_schema_throttle_agent(identity) is (as_subject is not None)
    if as_subject is None:
        assert made == []
        return
    level, schema = (guard.body for guard in made)
    (named,) = schema["spec"]["rules"][0]["subjects"]
    assert as_subject in named.values()
    assert schema["spec"]["priorityLevelConfiguration"]["name"] == level["metadata"]["name"]


def test_priority_level_that_throttles_policy_writes_has_zero_seats_and_queues_requests():
    """A priority level that rejects instead of queuing lets one request through whenever none of
    its requests is running (queueset.go, canAccommodateSeatsLocked).
    """
    level, schema = (guard.body for guard in build_policy_write_throttle(SITE, IDENTITIES))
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


def test_flow_control_objects_that_throttle_policy_writes_are_built_only_when_enabled():
    kinds = {
        guard.kind
        for guard in compile_admission_objects(
            ClusterConfig("uid", "countersign", "", b"", mutating=True),
            IDENTITIES,
            (build_environment(),),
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
    ("user", "name", "labels", "permissions", "is_refused"),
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
def test_countersigns_namespace_can_be_deleted_only_after_helm_uninstall(
    user, name, labels, permissions, is_refused
):
    """Deleting the namespace would delete Helm's release record, and leave all our admission
    objects behind.
    """
    ask = SimulatedRequest(
        user,
        "DELETE",
        "namespaces",
        old={"metadata": {"name": name, "labels": labels}},
        namespace=name,
        name=name,
        permissions=permissions,
    )
    found = set(collect_denials(ALL, ask))
    assert all(
        "first: helm uninstall countersign --namespace countersign" in each for each in found
    )
    assert bool(found) is is_refused


@pytest.mark.parametrize(
    ("user", "manager", "permissions", "is_denied"),
    [
        (ALICE, "Helm", INSTALLED, True),
        (ALICE, "", INSTALLED, True),
        (ALICE, "Helm", frozenset(), False),
        (ALICE, "kubectl", INSTALLED, False),
        (COLLECTOR, "Helm", INSTALLED, False),
    ],
    ids=["installed", "label removed", "uninstalled", "with the manifest file", "with its owner"],
)
def test_historys_namespace_can_be_deleted_only_after_helm_uninstall(
    user, manager, permissions, is_denied
):
    name = "countersign-history"
    labels = {**BY_MANIFEST, "app.kubernetes.io/managed-by": manager}
    old = {"metadata": {"name": name, "labels": labels}}
    request = SimulatedRequest(
        user, "DELETE", "namespaces", old=old, namespace=name, name=name, permissions=permissions
    )
    denials = set(collect_denials(ALL, request))
    assert ["holds the copies" in each for each in denials] == ([True] if is_denied else [])
