"""`doctor` names the agents that could bypass `agentWrites`, or says that it could not check."""

import pytest

from countersign.api.names import RBAC
from countersign.cli.cluster.access import fetch_rbac
from countersign.cli.cluster.kubectl import list_objects
from countersign.cli.commands.doctor.setup import FindingState
from countersign.cli.registering.agent_setup import build_agent_manifests
from countersign.cli.registering.write_access_gaps import check_write_access
from tests.cli.commands._team import build_binding, build_environment, build_role, build_team

HELD = {"type": "Held", "status": "True"}
IMPERSONATES = "CanImpersonate everywhere: it may impersonate. Granted by ops. Remedy: remove it."
ENTERS_PODS = "CanEnterPods in shop: it may exec. Granted by ops. Remedy: remove it."
GOLD = {"tier": "gold"}
KIRO = {"kind": "ServiceAccount", "namespace": "agents", "name": "kiro"}
SYNC = {"kind": "ServiceAccount", "namespace": "tools", "name": "sync"}
EVERYBODY = {"kind": "Group", "name": "system:authenticated"}
UNKNOWN = {"type": "Held", "status": "Unknown", "message": "Its groups are unknown."}


def grant(subject, verb, resource, namespace="", group=""):
    name = f"{subject['name']}-{resource}"
    binding = build_binding(name, name, subject)
    if namespace:
        binding |= {"kind": "RoleBinding", "metadata": {"name": name, "namespace": namespace}}
    return [build_role(name, verb, resource, group), binding]


def build_agent(*bypasses, conditions=(HELD,)):
    identity = build_agent_manifests("kiro", ["alice"])[1]
    return identity | {"status": {"conditions": list(conditions), "bypasses": list(bypasses)}}


def build_namespace(name, **labels):
    return {"kind": "Namespace", "metadata": {"name": name, "labels": labels}}


def check(*objects, denied="", **spec):
    spec = {"agentWrites": "OnApproval", "namespaces": {"selector": {"matchLabels": GOLD}}} | spec
    cluster = build_team(
        build_agent(), build_namespace("shop", **GOLD), build_namespace("tools"), *objects
    )
    listed = {
        "identities": list_objects(cluster, "agentidentities"),
        "namespaces": list_objects(cluster, "namespaces"),
        "rbac": fetch_rbac(cluster),
    }
    if denied:
        listed[denied] = None
    return list(check_write_access([build_environment("gold", **spec)], **listed))


PODS = grant(KIRO, "create", "pods", "tools")
BINDS = grant(KIRO, "create", "clusterrolebindings", group=RBAC)


@pytest.mark.parametrize(
    ("objects", "says"),
    [
        (BINDS, "create clusterrolebindings"),
        (grant(KIRO, "patch", "clusterroles", group=RBAC), "patch clusterroles"),
        ([build_agent(IMPERSONATES)], "CanImpersonate"),
        (PODS + grant(SYNC, "patch", "configmaps", "shop"), "tools/sync, which may write in shop"),
        (PODS + grant(SYNC, "patch", "configmaps"), "tools/sync"),
        (PODS + grant(EVERYBODY, "patch", "configmaps", "shop"), "tools/*"),
        ([build_agent(conditions=[])], "Could not check it"),
        ([build_agent(conditions=[UNKNOWN])], "Could not check it. Its groups"),
    ],
)
def test_doctor_fails_and_names_the_agent(objects, says):
    [finding] = check(*objects)
    assert finding.state is FindingState.FAILED
    [detail] = finding.details
    assert detail.startswith("kiro: ")
    assert says in detail


ANONYMOUS = {"kind": "Group", "name": "system:unauthenticated"}


@pytest.mark.parametrize("subject", [ANONYMOUS, {"kind": "User", "name": "system:anonymous"}])
@pytest.mark.parametrize("namespace", ["shop", "tools", ""])
def test_doctor_fails_and_names_a_grant_to_anonymous_users(subject, namespace):
    [finding] = check(*grant(subject, "create", "pods", namespace))
    assert finding.state is FindingState.FAILED
    [detail] = finding.details
    assert f"RoleBinding/{subject['name']}-pods" in detail


@pytest.mark.parametrize("subject", [ANONYMOUS, EVERYBODY])
@pytest.mark.parametrize(
    ("verb", "resource", "group"),
    [
        ("create", "tokencredentialrequests", "login.concierge.pinniped.dev"),
        ("create", "whoamirequests", "identity.concierge.example.com"),
    ],
)
def test_login_grant_is_no_bypass(subject, verb, resource, group):
    [finding] = check(*PODS, *grant(subject, verb, resource, group=group))
    assert finding.state is FindingState.OK


def test_anonymous_write_of_an_unknown_kind_fails_but_the_advice_spares_logins():
    [finding] = check(*grant(ANONYMOUS, "create", "things", group="example.com"))
    assert finding.state is FindingState.FAILED
    assert "unless people need them to log in" in finding.remedy


HARMLESS = {
    "an anonymous reader": grant(ANONYMOUS, "get", "configmaps", "shop"),
    "a role only there": grant(KIRO, "create", "*", "shop", "*")
    + grant(SYNC | {"namespace": "shop"}, "patch", "configmaps")
    + [build_agent(ENTERS_PODS)],
    "an account out of reach": grant(KIRO, "create", "pods", "payments")
    + grant(SYNC, "patch", "configmaps"),
    "a privileged account": PODS + grant(SYNC, "delete", "services", "shop"),
    "a reader": PODS + grant(SYNC, "get", "configmaps"),
    "a writer elsewhere": PODS + grant(SYNC, "patch", "configmaps", "payments"),
    "events": PODS + grant(SYNC, "create", "events"),
    "reviews": PODS + grant(SYNC, "create", "tokenreviews", group="authentication.k8s.io"),
    "an agent": grant(KIRO, "create", "pods"),
}


@pytest.mark.parametrize("case", HARMLESS)
def test_harmless_permissions_pass(case):
    assert [each.state for each in check(*HARMLESS[case])] == [FindingState.OK]


@pytest.mark.parametrize("spec", [{"mode": "Audit"}, {"agentWrites": None}])
def test_nothing_is_reported_unless_the_field_has_an_effect(spec):
    assert check(*BINDS, **spec) == []


@pytest.mark.parametrize("denied", ["identities", "namespaces", "rbac"])
def test_doctor_fails_if_it_could_not_check(denied):
    [finding] = check(denied=denied)
    assert finding.state is FindingState.FAILED
    assert finding.message.startswith("Could not check")


def test_agent_inside_the_namespace_is_a_warning():
    warning, _ = check(build_namespace("agents", **GOLD))
    assert (warning.state, warning.details) == (FindingState.CHECK, ("kiro in agents",))
