"""Tests for the chart's RBAC. Each process gets what it needs, agents get only what admission can
control, and nobody gets a wildcard.
"""

from dataclasses import replace
from datetime import timedelta
from typing import Any

import pytest

from countersign.api.data_owners import DATA_OWNERS
from countersign.api.protected_kinds import DELETIONS, ProtectedKind
from countersign.api.types import (
    AgentIdentity,
    AgentWrites,
    Meta,
    Profile,
    ProtectedEnvironment,
    ProtectFrom,
    Reviewer,
    Selector,
    Subject,
    SubjectKind,
    Suspension,
)
from countersign.cache.used_pvcs import WORKLOAD_KINDS
from countersign.cli.cluster.access import RbacObjects
from countersign.cli.commands.doctor.secret_readers import check_secret_readers
from countersign.decision.write_access_selectors import MAX_LABEL_SELECTORS
from countersign.operator.protection.compile import build_admission_objects
from countersign.policies.objects import ClusterConfig
from countersign.policies.self_protection.fallback import build_fallback_policies_for_webhooks
from countersign.policies.shards import MAX_SHARDS
from countersign.rbac.bypasses import BYPASSES
from countersign.rbac.evaluate import find_permission_scopes
from countersign.rbac.objects import parse_role
from tests.chart._permissions import Grant, expand_role_grants, get_role_grants
from tests.chart.rendering import NAMESPACE, Chart
from tests.support.cloud import DEPLOYER
from tests.support.objects import KIRO, NOW
from tests.support.permissions import build_rbac

OURS = {"agentidentities", "reviewers", "protectedenvironments", "changerequests", "approvals"}
READS = {"get", "list", "watch"}
ORDINARY = READS | {"create", "update", "patch", "delete", "deletecollection"}
ADMISSION = "admissionregistration.k8s.io"
FLOWS = "flowcontrol.apiserver.k8s.io"
GROUP = "kube-countersign.dev"


def list_roles(chart: Chart) -> list[dict[str, Any]]:
    return [obj for obj in chart.objects() if obj["kind"] in {"ClusterRole", "Role"}]


def test_doctor_takes_none_of_the_charts_bindings_for_a_foreign_one(chart: Chart) -> None:
    bindings = [obj for obj in chart.objects() if obj["kind"] == "RoleBinding"]
    rbac = RbacObjects(list_roles(chart), bindings)
    assert list(check_secret_readers(NAMESPACE, rbac)) == []


def test_roles_have_no_wildcards_or_non_resource_urls(chart: Chart) -> None:
    assert list_roles(chart)
    for role in list_roles(chart):
        for rule in role.get("rules") or []:
            assert rule.keys() <= {"apiGroups", "resources", "verbs", "resourceNames"}
            assert "*" not in "".join([*rule["apiGroups"], *rule["resources"], *rule["verbs"]]), (
                role["metadata"]["name"]
            )
            assert rule["verbs"], role["metadata"]["name"]
            assert set(rule["verbs"]) <= ORDINARY | (
                {"break-glass"} if role["metadata"]["name"] == "countersign-break-glass" else set()
            ), role["metadata"]["name"]


def test_roles_use_resource_names_only_with_verbs_that_honor_them(chart: Chart) -> None:
    """According to the RBAC docs, create, deletecollection and list without a name never match a
    resourceName. Such a grant would only appear to be narrow.
    """
    for role in list_roles(chart):
        assert not [
            grant
            for grant in expand_role_grants(role)
            if grant[3] and grant[2] in {"create", "deletecollection"}
        ], role["metadata"]["name"]


def test_chart_binds_roles_only_to_its_own_service_accounts(chart: Chart) -> None:
    """The installer binds reviewers, viewers and agents, because only the installer knows who they
    are.
    """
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
@pytest.mark.parametrize("row", DELETIONS, ids=lambda row: row.display_name)
def test_webhook_and_operator_may_get_every_protected_kind(
    chart: Chart, row: ProtectedKind, process: str
) -> None:
    """The webhook reads the object before it allows a deletion. The operator reads it to confirm
    that the deletion happened.
    """
    role = chart.find("ClusterRole", f"countersign-{process}")
    assert (row.resource.group, row.resource.resource, "get", "") in set(expand_role_grants(role))


@pytest.mark.parametrize("process", ["webhook", "operator"])
def test_webhook_and_operator_may_read_every_kind_that_uses_pvcs(
    chart: Chart, process: str
) -> None:
    held = set(expand_role_grants(chart.find("ClusterRole", f"countersign-{process}")))
    for kind in WORKLOAD_KINDS:
        assert {(kind.group, kind.resource, verb, "") for verb in ("get", "list")} <= held


def test_data_owners_role_may_read_the_known_custom_resources_that_own_data(chart: Chart) -> None:
    role = chart.find("ClusterRole", "countersign-data-owners")
    assert set(expand_role_grants(role)) == {
        (kind.group, kind.resource, verb, "") for kind in DATA_OWNERS for verb in ("get", "list")
    } | {("snapshot.storage.k8s.io", "volumesnapshots", "get", "")}
    assert role["metadata"]["labels"][f"{GROUP}/aggregate-to-webhook"] == "true"


# --- the webhook ----------------------------------------------------------------------------------


def test_webhook_may_write_only_change_requests_and_its_log(chart: Chart) -> None:
    held = get_role_grants(chart, "countersign-webhook") | get_role_grants(
        chart, "countersign-webhook", "Role"
    )
    assert {grant for grant in held if grant[2] not in READS} - {
        ("authorization.k8s.io", "subjectaccessreviews", "create", "")
    } == {
        (GROUP, "changerequests", "create", ""),
        (GROUP, "changerequests", "patch", ""),
        (GROUP, "decisionlogsegments", "create", ""),
        (GROUP, "decisionlogsegments", "update", ""),
    }


def test_webhook_may_read_the_resources_that_its_decisions_need(chart: Chart) -> None:
    held = {
        (group, resource, verb)
        for group, resource, verb, _ in get_role_grants(chart, "countersign-webhook")
    }
    assert held >= {(GROUP, kind, verb) for kind in OURS for verb in ("list", "watch")}
    assert held >= {("", "namespaces", verb) for verb in READS}
    assert held >= {("", kind, "list") for kind in ("persistentvolumeclaims", "services")}


def test_webhook_may_read_only_its_tls_secret(chart: Chart) -> None:
    assert not [
        grant for grant in get_role_grants(chart, "countersign-webhook") if grant[1] == "secrets"
    ]
    assert get_role_grants(chart, "countersign-webhook", "Role") == {
        ("", "secrets", "get", "countersign-webhook-tls")
    }


def test_webhook_role_for_reading_additional_protected_kinds_is_aggregated_by_label(
    chart: Chart,
) -> None:
    role = chart.find("ClusterRole", "countersign-webhook-listed")
    assert role["aggregationRule"] == {
        "clusterRoleSelectors": [{"matchLabels": {f"{GROUP}/aggregate-to-webhook": "true"}}]
    }
    assert "rules" not in role, "the API server fills them in; an upgrade would fight over them"


# --- the operator ---------------------------------------------------------------------------------


def test_operator_cluster_role_has_only_the_expected_write_permissions(chart: Chart) -> None:
    """This excludes admission and flow control objects, which a test below covers."""
    held = {
        grant
        for grant in get_role_grants(chart, "countersign-operator")
        if grant[0] not in {ADMISSION, FLOWS}
    }
    assert {grant for grant in held if grant[2] not in READS} == {
        *((GROUP, f"{kind}/status", "patch", "") for kind in OURS),
        (GROUP, "changerequests", "delete", ""),
        (GROUP, "approvals", "delete", ""),
        *((GROUP, "decisionlogsegments", verb, "") for verb in ("create", "update", "delete")),
        (GROUP, "protectedenvironments", "patch", "default"),
        ("", "namespaces", "patch", ""),
        ("", "events", "create", ""),
        # The admission policy countersign-kept restricts which fields of a volume the operator may
        # change.
        ("", "persistentvolumes", "patch", ""),
        ("", "persistentvolumes/status", "patch", ""),
        ("apiextensions.k8s.io", "customresourcedefinitions", "create", ""),
        *(
            ("apiextensions.k8s.io", "customresourcedefinitions", "update", f"{kind}.{GROUP}")
            for kind in (*OURS, "decisionlogsegments")
        ),
        ("authorization.k8s.io", "subjectaccessreviews", "create", ""),
    }
    assert "secrets" not in {grant[1] for grant in held}


def test_operator_role_has_only_the_expected_namespaced_permissions(chart: Chart) -> None:
    """RBAC cannot restrict `create` to a resource name."""
    assert get_role_grants(chart, "countersign-operator", "Role") == {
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


def test_operator_may_change_only_its_own_admission_policies_and_webhook_configurations(
    chart: Chart, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The test compiles the maximum number of agents, so that it gets every possible admission
    object. RBAC must name each of them.
    """
    monkeypatch.setattr("countersign.policies.shards.MAX_SHARD_NAMES", 1)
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
    site = ClusterConfig(
        "uid",
        NAMESPACE,
        "",
        b"",
        mutating=True,
        profile=Profile.HARDENED,
        jail=True,
        custom_groups=("example.com",),
    )
    keys = ["kubernetes.io/metadata.name", *map(str, range(MAX_LABEL_SELECTORS + 1))]
    with_access = [
        replace(environment, selector=Selector({key: "a"}), agent_writes=AgentWrites.ON_APPROVAL)
        for key in keys
    ]
    wanted = build_admission_objects(
        site,
        identities,
        [environment, *with_access],
        [Reviewer(Meta("bob"), ("bob@example.com",), (), ())],
    )
    compiled = {
        (guard.collection, guard.name)
        for guard in (
            *wanted,
            *build_admission_objects(replace(site, mutating=False), identities[:1], [environment]),
            *build_fallback_policies_for_webhooks(wanted[-1]),
            *build_fallback_policies_for_webhooks(
                build_admission_objects(site, identities[:1], [])[-1]
            ),
        )
    }
    held = {
        grant
        for grant in get_role_grants(chart, "countersign-operator")
        if grant[0] in {ADMISSION, FLOWS}
    }
    for verb in ("patch", "delete"):
        names = {(resource, name) for _, resource, allowed, name in held if allowed == verb}
        kept = {
            (resource, name)
            for resource, name in compiled
            if verb != "delete" or resource != "validatingwebhookconfigurations"
        }
        assert kept <= names, "all but the one configuration, which is always there, may have to go"
        unknown = {name for _, name in names} - {name for _, name in compiled}
        assert unknown == ({"countersign-deletions"} if verb == "patch" else set())
    made = {(kind, verb) for kind, _ in compiled for verb in (*READS, "create")}
    assert {grant[1:3] for grant in held if not grant[3]} == made


# --- people and agents ----------------------------------------------------------------------------


def test_reviewer_role_may_only_read_and_create_approvals(chart: Chart) -> None:
    assert get_role_grants(chart, "countersign-reviewer") == {
        (GROUP, kind, verb, "") for kind in OURS for verb in READS
    } | {(GROUP, "approvals", "create", "")}


def test_break_glass_role_may_register_reviewers_and_bind_the_reviewer_role(
    chart: Chart,
) -> None:
    held = get_role_grants(chart, "countersign-break-glass")
    assert get_role_grants(chart, "countersign-reviewer") <= held, (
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


def test_viewer_role_may_only_read_our_custom_resources(chart: Chart) -> None:
    assert get_role_grants(chart, "countersign-viewer") == {
        (GROUP, kind, verb, "") for kind in (*OURS, "decisionlogsegments") for verb in READS
    }


@pytest.fixture
def agent(chart: Chart) -> set[Grant]:
    return get_role_grants(chart, "countersign-agent-builtin")


def test_agent_role_is_aggregated_by_label(chart: Chart) -> None:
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
        for obj in list_roles(chart)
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
def test_agent_role_grants_all_ordinary_verbs_so_that_admission_decides(
    agent: set[Grant], group: str, resource: str
) -> None:
    assert {
        verb for held_group, held, verb, _ in agent if (held_group, held) == (group, resource)
    } == ORDINARY


def test_agent_role_cannot_directly_bypass_countersign_or_read_secrets(chart: Chart) -> None:
    """This checks the whole BYPASSES table, including permissions whose use our own admission
    policies deny.
    """
    _, rules = parse_role(chart.find("ClusterRole", "countersign-agent-builtin"))
    refused = [bypass for bypass in BYPASSES if bypass.direct or bypass.name == "CanReadSecrets"]
    held = {
        (right.group, resource, verb)
        for bypass in refused
        for right in (*bypass.permissions, *bypass.extra_permissions)
        for resource in right.resources
        for verb in right.verbs
        if find_permission_scopes(
            build_rbac(*rules).list_grants((KIRO,), ()), verb, right.group, resource
        )
    }
    assert held == set()


def test_agent_role_has_no_proxy_finalize_or_bind_permissions(agent: set[Grant]) -> None:
    assert {grant[2] for grant in agent} <= ORDINARY
    assert not {
        grant[1]
        for grant in agent
        if grant[1].endswith(("/proxy", "/finalize", "/finalizers", "/binding"))
    }


def test_agent_role_cannot_write_status_subresources(agent: set[Grant]) -> None:
    assert {grant[2] for grant in agent if grant[1].endswith("/status")} == {"get"}


def test_agent_may_read_and_patch_change_requests_but_no_other_countersign_resource(
    chart: Chart, agent: set[Grant]
) -> None:
    assert GROUP not in {grant[0] for grant in agent}
    assert {grant[:3] for grant in get_role_grants(chart, "countersign-agent-requests")} == {
        (GROUP, "changerequests", verb) for verb in (*READS, "patch")
    }


def test_agents_get_secret_access_only_from_a_separate_role_that_is_not_bound_by_default(
    chart: Chart, agent: set[Grant]
) -> None:
    assert "secrets" not in {grant[1] for grant in agent}
    role = chart.find("ClusterRole", "countersign-agent-secrets")
    assert not [key for key in role["metadata"]["labels"] if "aggregate-to" in key]
    assert get_role_grants(chart, "countersign-agent-secrets") == {
        ("", "secrets", verb, "") for verb in ORDINARY
    }
    bound = [
        obj["roleRef"]["name"] for obj in chart.objects() if obj["kind"].endswith("RoleBinding")
    ]
    assert not {name for name in bound if name.startswith("countersign-agent")}, (
        "whom to bind is the team's to say"
    )


def test_agent_roles_end_with_the_release(chart: Chart) -> None:
    """Otherwise, agents could delete without approval after an uninstallation."""
    kept = {
        obj["metadata"]["name"]
        for obj in chart.objects()
        if "helm.sh/resource-policy" in obj["metadata"].get("annotations", {})
    }
    assert kept == {"countersign-history"}


def test_agent_owner_role_may_write_only_agent_identities_and_reasons(chart: Chart) -> None:
    writes = {
        grant
        for grant in get_role_grants(chart, "countersign-agent-owner")
        if grant[2] not in READS
    }
    assert writes == {
        (GROUP, "agentidentities", verb, "") for verb in ("create", "update", "patch", "delete")
    } | {(GROUP, "changerequests", "patch", "")}


def test_suspend_role_may_write_only_the_status_of_agent_identities(chart: Chart) -> None:
    grants = get_role_grants(chart, "countersign-suspend")
    assert {each for each in grants if each[2] not in READS} == {
        (GROUP, "agentidentities/status", "patch", "")
    }


def test_history_reader_roles_write_nothing_and_read_no_secrets(chart: Chart) -> None:
    roles = [
        role
        for role in list_roles(chart)
        if role["metadata"]["name"] == "countersign-history-reader"
    ]
    assert {role["metadata"].get("namespace") for role in roles} == {
        None,
        NAMESPACE,
        f"{NAMESPACE}-history",
    }
    grants = {grant for role in roles for grant in expand_role_grants(role)}
    assert {verb for _, _, verb, _ in grants} <= READS
    assert "secrets" not in {resource for _, resource, _, _ in grants}


def test_only_the_viewer_role_is_aggregated_into_built_in_roles(chart: Chart) -> None:
    gathered = {
        obj["metadata"]["name"]: key
        for obj in list_roles(chart)
        for key in obj["metadata"].get("labels", {})
        if key.startswith("rbac.authorization.k8s.io/aggregate-to-")
    }
    assert gathered == {"countersign-viewer": "rbac.authorization.k8s.io/aggregate-to-view"}


def test_tokens_are_mounted_only_in_pods_whose_account_has_a_binding(chart: Chart) -> None:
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
    for pod in list_pod_specs(chart):
        assert pod["automountServiceAccountToken"] is (pod.get("serviceAccountName") in bound), pod


def list_pod_specs(chart: Chart) -> list[dict[str, Any]]:
    specs = [obj["spec"] for obj in chart.objects() if obj["kind"] == "Pod"]
    return specs + [
        obj["spec"]["template"]["spec"]
        for obj in chart.objects()
        if obj["kind"] in {"Deployment", "Job", "DaemonSet"}
    ]
