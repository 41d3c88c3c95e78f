import pytest

from countersign.cli.cluster.access import fetch_rbac
from countersign.cli.commands.doctor.namespaces import (
    check_agents_list_their_namespaces,
    check_pod_security,
)
from countersign.cli.commands.doctor.setup import ClusterObjects, FindingState
from countersign.cli.registering.agent_setup import (
    build_agent_manifests,
    build_existing_account_manifests,
)
from tests.cli.commands._team import build_role
from tests.support.fake_kubectl import FakeKubectl
from tests.support.objects import NOW

ADD = "kubectl countersign add agent kiro"


def list_remedies(*objects):
    cluster = FakeKubectl(*objects, build_role("countersign-agent", "delete", "namespaces"))
    identities = [each for each in objects if each["kind"] == "AgentIdentity"]
    namespaces = [{"metadata": {"name": name}} for name in ("shop", "web", "other")]
    read = ClusterObjects("countersign", [], identities, namespaces, [], cluster, NOW)
    findings = list(check_agents_list_their_namespaces(read, fetch_rbac(cluster)))
    assert all(each.state is FindingState.CHECK and not each.bypass for each in findings)
    return [line for each in findings for line in each.details]


def bind_tools(role, namespace=""):
    return {
        "kind": "RoleBinding" if namespace else "ClusterRoleBinding",
        "metadata": {"name": role} | ({"namespace": namespace} if namespace else {}),
        "roleRef": {"kind": "ClusterRole", "name": role},
        "subjects": [{"kind": "ServiceAccount", "namespace": "kagent", "name": "tools"}],
    }


@pytest.mark.parametrize(
    ("listed", "commands"),
    [
        (["other"], [f"{ADD} -n shop -n web --sponsor alice"]),
        (["shop"], [f"{ADD} -n web --sponsor alice"]),
        (["shop", "web"], []),
        ([], []),  # A rule without names covers all namespaces.
    ],
)
def test_doctor_names_the_command_for_namespaces_that_an_agent_may_not_list(listed, commands):
    objects = build_agent_manifests("kiro", ["alice"], allowed_namespaces=["shop", "web"])
    [role] = [each for each in objects if each["kind"] == "ClusterRole"]
    role["rules"] = [role["rules"][0] | {"resourceNames": listed}]

    assert list_remedies(*objects) == commands


@pytest.mark.parametrize(
    ("bindings", "named"),
    [
        ([("countersign-agent", "shop")], ["agent kagent in shop"]),
        ([("countersign-agent", "")], ["agent kagent in other, shop, web"]),
        ([("countersign-agent", "shop"), ("list", "shop")], ["agent kagent in shop"]),
        ([("countersign-agent", "shop"), ("list", "")], []),
        ([("countersign-agent", "shop"), ("watch", "")], ["agent kagent in shop"]),
        ([("list", "shop")], []),
    ],
    ids=["one", "all", "list by a RoleBinding", "may list", "may only watch", "may not delete"],
)
def test_doctor_names_any_agent_that_may_delete_a_namespace_but_not_list_it(bindings, named):
    agent = build_existing_account_manifests("kagent", ["alice"], "kagent/tools")
    roles = [build_role(verb, verb, "namespaces") for verb in ("list", "watch")]
    bound = [bind_tools(*binding) for binding in bindings]
    assert list_remedies(*agent, *roles, *bound) == named


POD_SECURITY = {
    "countersign": {},
    "shop": {},
    "web": {},
    "open": {"pod-security.kubernetes.io/enforce": "privileged"},
    "warned": {"pod-security.kubernetes.io/warn": "restricted"},
    "base": {"pod-security.kubernetes.io/enforce": "baseline"},
    "strict": {"pod-security.kubernetes.io/enforce": "restricted"},
}


@pytest.mark.parametrize(
    ("verb", "bound_in", "named"),
    [
        ("create", ["shop", "base"], "shop"),
        ("*", ["open", "warned"], "open, warned"),
        ("create", [], "open, shop, warned and 1 more"),
        ("create", ["base", "strict", "countersign"], ""),
        ("get", [], ""),
    ],
)
def test_doctor_warns_once_where_agents_create_pods_without_pod_security(verb, bound_in, named):
    kiro = build_agent_manifests("kiro", ["alice"], allowed_namespaces=bound_in)
    bot = build_agent_manifests("bot", ["alice"], allowed_namespaces=bound_in)
    cluster = FakeKubectl(*kiro, *bot, build_role("countersign-agent", verb, "pods"))
    namespaces = [
        {"metadata": {"name": name, "labels": labels}} for name, labels in POD_SECURITY.items()
    ]
    objects = ClusterObjects("countersign", [], [kiro[1], bot[1]], namespaces, [], cluster, NOW)

    findings = list(check_pod_security(objects, fetch_rbac(cluster)))

    assert len(findings) == (1 if named else 0)
    for finding in findings:
        assert f"restricted: {named}. " in finding.message
        assert (finding.state, finding.bypass) == (FindingState.CHECK, False)
