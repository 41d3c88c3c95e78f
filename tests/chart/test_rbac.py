"""What the chart grants: to each process what it needs, to agents what admission can hold back, and
no wildcard to anybody.
"""

from dataclasses import replace
from datetime import timedelta
from typing import Any

import pytest

from countersign.api.data_owners import DATA_OWNERS
from countersign.api.protected_kinds import DELETIONS, GuardedKind
from countersign.api.types import (
    AgentIdentity,
    Meta,
    Profile,
    ProtectedEnvironment,
    ProtectFrom,
    Reviewer,
    Subject,
    SubjectKind,
    Suspension,
)
from countersign.operator.protection.compile import guards
from countersign.policies.objects import Site
from countersign.policies.self_protection.fallback import stand_ins
from countersign.policies.shards import MAX_SHARDS
from countersign.rbac.bypasses import BYPASSES
from countersign.rbac.evaluate import reaches
from countersign.rbac.objects import parse_role
from tests.chart._permissions import Grant, granted, grants
from tests.chart.rendering import NAMESPACE, Chart
from tests.support.cloud import DEPLOYER
from tests.support.objects import KIRO, NOW
from tests.support.permissions import rights

OURS = {"agentidentities", "reviewers", "protectedenvironments", "changerequests", "approvals"}
READS = {"get", "list", "watch"}
ORDINARY = READS | {"create", "update", "patch", "delete", "deletecollection"}
ADMISSION = "admissionregistration.k8s.io"
FLOWS = "flowcontrol.apiserver.k8s.io"
GROUP = "kube-countersign.dev"


def roles(chart: Chart) -> list[dict[str, Any]]:
    return [obj for obj in chart.objects() if obj["kind"] in {"ClusterRole", "Role"}]


def test_there_is_no_wildcard_and_no_url(chart: Chart) -> None:
    assert roles(chart)
    for role in roles(chart):
        for rule in role.get("rules") or []:
            assert rule.keys() <= {"apiGroups", "resources", "verbs", "resourceNames"}
            assert "*" not in "".join([*rule["apiGroups"], *rule["resources"], *rule["verbs"]]), (
                role["metadata"]["name"]
            )
            assert rule["verbs"], role["metadata"]["name"]
            assert set(rule["verbs"]) <= ORDINARY | (
                {"break-glass"} if role["metadata"]["name"] == "countersign-break-glass" else set()
            ), role["metadata"]["name"]


def test_no_name_is_given_where_the_api_server_would_not_look_at_it(chart: Chart) -> None:
    """create, list without a name, and deletecollection never match a resourceName (docs: RBAC):
    such a grant would only look narrow.
    """
    for role in roles(chart):
        assert not [
            grant
            for grant in grants(role)
            if grant[3] and grant[2] in {"create", "deletecollection"}
        ], role["metadata"]["name"]


def test_bindings(chart: Chart) -> None:
    """Reviewers, viewers and agents are bound by the installer, who knows them."""
    bindings = [obj for obj in chart.objects() if obj["kind"].endswith("Binding")]
    found = {
        (
            obj["kind"],
            obj["roleRef"]["kind"],
            obj["roleRef"]["name"],
            tuple(s["name"] for s in obj["subjects"]),
        )
        for obj in bindings
    }
    assert found == {
        ("ClusterRoleBinding", "ClusterRole", "countersign-webhook", ("countersign-webhook",)),
        (
            "ClusterRoleBinding",
            "ClusterRole",
            "countersign-webhook-listed",
            ("countersign-webhook", "countersign-operator"),
        ),
        ("ClusterRoleBinding", "ClusterRole", "countersign-operator", ("countersign-operator",)),
        ("ClusterRoleBinding", "ClusterRole", "countersign-history", ("countersign-operator",)),
        ("RoleBinding", "Role", "countersign-history-operator", ("countersign-operator",)),
        ("RoleBinding", "Role", "countersign-history-records", ("countersign-webhook",)),
        ("RoleBinding", "Role", "countersign-history-webhook", ("countersign-webhook",)),
        ("RoleBinding", "Role", "countersign-webhook", ("countersign-webhook",)),
        ("RoleBinding", "Role", "countersign-operator", ("countersign-operator",)),
    }
    for binding in bindings:
        assert {(s["kind"], s["namespace"]) for s in binding["subjects"]} == {
            ("ServiceAccount", NAMESPACE)
        }


@pytest.mark.parametrize("process", ["webhook", "operator"])
@pytest.mark.parametrize("row", DELETIONS, ids=lambda row: row.words)
def test_both_processes_can_look_at_each_guarded_kind(
    chart: Chart, row: GuardedKind, process: str
) -> None:
    """The webhook before it allows a deletion, the operator to see that it has happened."""
    role = chart.find("ClusterRole", f"countersign-{process}")
    assert (row.resource.group, row.resource.resource, "get", "") in set(grants(role))


def test_both_may_read_the_kinds_of_others_that_own_data(chart: Chart) -> None:
    role = chart.find("ClusterRole", "countersign-data-owners")
    assert set(grants(role)) == {
        (kind.group, kind.resource, verb, "") for kind in DATA_OWNERS for verb in ("get", "list")
    }
    assert role["metadata"]["labels"][f"{GROUP}/aggregate-to-webhook"] == "true"


# --- the webhook ----------------------------------------------------------------------------------


def test_the_webhook_writes_nothing_but_change_requests(chart: Chart) -> None:
    held = granted(chart, "countersign-webhook") | granted(chart, "countersign-webhook", "Role")
    assert {grant for grant in held if grant[2] not in READS} - {
        ("authorization.k8s.io", "subjectaccessreviews", "create", "")
    } == {
        (GROUP, "changerequests", "create", ""),
        (GROUP, "changerequests", "patch", ""),
    }


def test_the_webhook_reads_what_it_decides_by(chart: Chart) -> None:
    held = {
        (group, resource, verb)
        for group, resource, verb, _ in granted(chart, "countersign-webhook")
    }
    assert held >= {(GROUP, kind, verb) for kind in OURS for verb in ("list", "watch")}
    assert held >= {("", "namespaces", verb) for verb in READS}
    assert held >= {("", kind, "list") for kind in ("persistentvolumeclaims", "services")}


def test_the_webhook_sees_one_secret(chart: Chart) -> None:
    assert not [grant for grant in granted(chart, "countersign-webhook") if grant[1] == "secrets"]
    assert granted(chart, "countersign-webhook", "Role") == {
        ("", "secrets", "get", "countersign-webhook-tls")
    }


def test_listed_kinds_are_gathered_by_label(chart: Chart) -> None:
    role = chart.find("ClusterRole", "countersign-webhook-listed")
    assert role["aggregationRule"] == {
        "clusterRoleSelectors": [{"matchLabels": {f"{GROUP}/aggregate-to-webhook": "true"}}]
    }
    assert "rules" not in role, "the API server fills them in; an upgrade would fight over them"


# --- the operator ---------------------------------------------------------------------------------


def test_what_the_operator_writes(chart: Chart) -> None:
    """But its guards, which the next test is about."""
    held = {
        grant
        for grant in granted(chart, "countersign-operator")
        if grant[0] not in {ADMISSION, FLOWS}
    }
    assert {grant for grant in held if grant[2] not in READS} == {
        *((GROUP, f"{kind}/status", "patch", "") for kind in OURS),
        (GROUP, "changerequests", "delete", ""),
        (GROUP, "approvals", "delete", ""),
        (GROUP, "protectedenvironments", "patch", "default"),
        ("", "namespaces", "patch", ""),
        ("", "events", "create", ""),
        # The policy countersign-kept narrows what it may change of a volume.
        ("", "persistentvolumes", "patch", ""),
        ("apiextensions.k8s.io", "customresourcedefinitions", "create", ""),
        *(
            ("apiextensions.k8s.io", "customresourcedefinitions", "update", f"{kind}.{GROUP}")
            for kind in OURS
        ),
        ("authorization.k8s.io", "subjectaccessreviews", "create", ""),
    }
    assert "secrets" not in {grant[1] for grant in held}


def test_what_the_operator_may_do_at_home(chart: Chart) -> None:
    """RBAC cannot narrow the creation of something to its name."""
    assert granted(chart, "countersign-operator", "Role") == {
        ("coordination.k8s.io", "leases", "create", ""),
        *(
            ("coordination.k8s.io", "leases", verb, "countersign-operator")
            for verb in ("get", "update")
        ),
        ("", "secrets", "create", ""),
        *(
            ("", "secrets", verb, f"countersign-{name}")
            for verb in ("get", "update")
            for name in ("webhook-tls", "webhook-ca", "notified")
        ),
        *(("", "configmaps", verb, "") for verb in (*READS, "create", "patch", "delete")),
    }


def test_the_operator_changes_its_own_guards_and_no_others(
    chart: Chart, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Compiled for as many agents as there is room for: every guard that there can be, by the name
    that RBAC lets it be changed under.
    """
    monkeypatch.setattr("countersign.policies.shards.SHARD_NAMES", 1)
    identities = [
        AgentIdentity(
            Meta(f"agent-{number}"),
            (Subject(SubjectKind.SERVICE_ACCOUNT, f"a{number}", "agents"),),
            ("alice",),
            suspension=Suspension("3f9a1c2e", "bob", NOW),
        )
        for number in range(MAX_SHARDS)
    ]
    environment = ProtectedEnvironment(
        Meta("default"),
        ProtectFrom.EVERYONE,
        own_work=timedelta(hours=1),
        cloud_accounts=(DEPLOYER,),
    )
    site = Site("uid", NAMESPACE, "", b"", mutating=True, profile=Profile.HARDENED, jail=True)
    wanted = guards(
        site, identities, [environment], [Reviewer(Meta("bob"), ("bob@example.com",), (), ())]
    )
    compiled = {
        (guard.collection, guard.name)
        for guard in (
            *wanted,
            *guards(replace(site, mutating=False), identities[:1], [environment]),
            *stand_ins(wanted[-1]),
            *stand_ins(guards(site, identities[:1], [])[-1]),
        )
    }
    earlier = (
        "agents-borrowing",
        "agents-data-1",
        "agents-escalation-1",
        "label-",
        "last-reviewers",
        "makers",
        "marks",
        "protected-metadata",
    )
    held = {
        grant for grant in granted(chart, "countersign-operator") if grant[0] in {ADMISSION, FLOWS}
    }
    for verb in ("patch", "delete"):
        names = {(resource, name) for _, resource, allowed, name in held if allowed == verb}
        kept = {
            (resource, name)
            for resource, name in compiled
            if verb != "delete" or resource != "validatingwebhookconfigurations"
        }
        assert kept <= names, "all but the one configuration, which is always there, may have to go"
        assert all(
            name.removeprefix("countersign-").startswith(earlier) for _, name in names - compiled
        ), "or of an earlier version"
    made = {(kind, verb) for kind, _ in compiled for verb in (*READS, "create")}
    assert {grant[1:3] for grant in held if not grant[3]} == made


# --- people and agents ----------------------------------------------------------------------------


def test_a_reviewer_reads_and_signs(chart: Chart) -> None:
    assert granted(chart, "countersign-reviewer") == {
        (GROUP, kind, verb, "") for kind in OURS for verb in READS
    } | {(GROUP, "approvals", "create", "")}


def test_who_breaks_the_glass_may_register_reviewers_and_give_them_their_rights(
    chart: Chart,
) -> None:
    held = granted(chart, "countersign-break-glass")
    assert granted(chart, "countersign-reviewer") <= held, (
        "the API server lets nobody bind a role with more rights than their own"
    )
    assert {grant for grant in held if grant[2] not in READS} == {
        (GROUP, "approvals", "create", ""),
        (GROUP, "reviewers", "create", ""),
        (GROUP, "reviewers", "patch", ""),
        (GROUP, "protectedenvironments", "patch", "default"),
        (GROUP, "protectedenvironments", "break-glass", "default"),
        ("rbac.authorization.k8s.io", "clusterrolebindings", "create", ""),
    }


def test_a_viewer_reads(chart: Chart) -> None:
    assert granted(chart, "countersign-viewer") == {
        (GROUP, kind, verb, "") for kind in OURS for verb in READS
    }


@pytest.fixture
def agent(chart: Chart) -> set[Grant]:
    return granted(chart, "countersign-agent-builtin")


def test_the_agents_role_is_gathered_by_label(chart: Chart) -> None:
    label = {f"{GROUP}/aggregate-to-agent": "true"}
    role = chart.find("ClusterRole", "countersign-agent")
    assert role["aggregationRule"] == {"clusterRoleSelectors": [{"matchLabels": label}]}
    assert "rules" not in role
    assert (
        label.items()
        <= chart.find("ClusterRole", "countersign-agent-builtin")["metadata"]["labels"].items()
    )
    assert [
        obj["metadata"]["name"]
        for obj in roles(chart)
        if label.items() <= obj["metadata"]["labels"].items()
    ] == [
        "countersign-agent-builtin",
        "countersign-agent-requests",
    ]


@pytest.mark.parametrize(
    ("group", "resource"),
    [
        *((row.resource.group, row.resource.resource) for row in DELETIONS),
        ("", "pods"),
        ("apps", "deployments"),
        ("batch", "jobs"),
        ("rbac.authorization.k8s.io", "clusterrolebindings"),
        ("networking.k8s.io", "ingresses"),
        ("storage.k8s.io", "storageclasses"),
    ],
)
def test_countersign_and_not_rbac_is_what_holds_an_agent_back(
    agent: set[Grant], group: str, resource: str
) -> None:
    assert {
        verb for held_group, held, verb, _ in agent if (held_group, held) == (group, resource)
    } == ORDINARY


def test_an_agent_has_no_direct_bypass_and_reads_no_secrets(chart: Chart) -> None:
    """By the one table of them, also where our own policies refuse their use."""
    _, rules = parse_role(chart.find("ClusterRole", "countersign-agent-builtin"))
    refused = [bypass for bypass in BYPASSES if bypass.direct or bypass.name == "CanReadSecrets"]
    held = {
        (right.group, resource, verb)
        for bypass in refused
        for right in (*bypass.rights, *bypass.also)
        for resource in right.resources
        for verb in right.verbs
        if reaches(rights(*rules).grants((KIRO,), ()), verb, right.group, resource)
    }
    assert held == set()


def test_an_agent_finalizes_and_binds_nothing(agent: set[Grant]) -> None:
    assert {grant[2] for grant in agent} <= ORDINARY
    assert not {
        grant[1]
        for grant in agent
        if grant[1].endswith(("/proxy", "/finalize", "/finalizers", "/binding"))
    }


def test_an_agent_writes_no_status(agent: set[Grant]) -> None:
    assert {grant[2] for grant in agent if grant[1].endswith("/status")} == {"get"}


def test_of_ours_an_agent_sees_its_change_requests_and_may_say_why(
    chart: Chart, agent: set[Grant]
) -> None:
    assert GROUP not in {grant[0] for grant in agent}
    assert {grant[:3] for grant in granted(chart, "countersign-agent-requests")} == {
        (GROUP, "changerequests", verb) for verb in (*READS, "patch")
    }


def test_an_agent_reads_no_secrets_unless_it_is_given_them_by_namespace(
    chart: Chart, agent: set[Grant]
) -> None:
    assert "secrets" not in {grant[1] for grant in agent}
    role = chart.find("ClusterRole", "countersign-agent-secrets")
    assert not [key for key in role["metadata"]["labels"] if "aggregate-to" in key]
    assert granted(chart, "countersign-agent-secrets") == {
        ("", "secrets", verb, "") for verb in ORDINARY
    }
    bound = [
        obj["roleRef"]["name"] for obj in chart.objects() if obj["kind"].endswith("RoleBinding")
    ]
    assert not {name for name in bound if name.startswith("countersign-agent")}, (
        "whom to bind is the team's to say"
    )


def test_the_rights_of_agents_outlive_the_release(chart: Chart) -> None:
    """Else uninstalling would take from a team's agents all that the docs told it to give them."""
    kept = {
        obj["metadata"]["name"]
        for obj in chart.objects()
        if "helm.sh/resource-policy" in obj["metadata"].get("annotations", {})
    }
    assert kept == {
        "countersign-agent",
        "countersign-agent-builtin",
        "countersign-agent-secrets",
        "countersign-history",
    }


def test_an_owner_says_who_is_an_agent(chart: Chart) -> None:
    writes = {grant for grant in granted(chart, "countersign-agent-owner") if grant[2] not in READS}
    assert writes == {
        (GROUP, "agentidentities", verb, "") for verb in ("create", "update", "patch", "delete")
    }


def test_what_is_gathered_into_the_clusters_own_roles_only_reads_ours(chart: Chart) -> None:
    gathered = {
        obj["metadata"]["name"]: key
        for obj in roles(chart)
        for key in obj["metadata"].get("labels", {})
        if key.startswith("rbac.authorization.k8s.io/aggregate-to-")
    }
    assert gathered == {"countersign-viewer": "rbac.authorization.k8s.io/aggregate-to-view"}


def test_every_pod_that_has_a_token_needs_it_and_no_account_hands_one_out(chart: Chart) -> None:
    bound = {
        subject["name"]
        for obj in chart.objects()
        if obj["kind"] in {"RoleBinding", "ClusterRoleBinding"}
        for subject in obj["subjects"]
        if subject["kind"] == "ServiceAccount"
    }
    accounts = [obj for obj in chart.objects() if obj["kind"] == "ServiceAccount"]
    assert accounts
    assert all(obj["automountServiceAccountToken"] is False for obj in accounts)
    for pod in pods(chart):
        assert pod["automountServiceAccountToken"] is (pod.get("serviceAccountName") in bound), pod


def pods(chart: Chart) -> list[dict[str, Any]]:
    specs = [obj["spec"] for obj in chart.objects() if obj["kind"] == "Pod"]
    return specs + [
        obj["spec"]["template"]["spec"]
        for obj in chart.objects()
        if obj["kind"] in {"Deployment", "Job", "DaemonSet"}
    ]
