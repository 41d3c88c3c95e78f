"""`doctor` names the RoleBindings that let others read the Secrets in Countersign's namespaces."""

import pytest

from countersign.cli.cluster.access import RbacObjects
from countersign.cli.commands.doctor.secret_readers import check_secret_readers
from countersign.cli.commands.doctor.setup import FindingState

DEVELOPER = {"kind": "User", "name": "dev@example.com"}
OPERATOR = {"kind": "ServiceAccount", "namespace": "platform", "name": "countersign-operator"}


def check(namespace, *subjects, verb="get", resource="secrets", kind="ClusterRole"):
    """Checks one binding and its role, with Countersign installed in the namespace `platform`."""
    role = {
        "metadata": {"name": "reader", "namespace": namespace if kind == "Role" else ""},
        "rules": [{"apiGroups": [""], "resources": [resource], "verbs": [verb]}],
    }
    binding = {
        "metadata": {"name": "countersign-operator", "namespace": namespace},
        "roleRef": {"kind": kind, "name": "reader"},
        "subjects": list(subjects),
    }
    return list(check_secret_readers("platform", RbacObjects([role], [binding])))


@pytest.mark.parametrize("namespace", ["platform", "platform-history"])
@pytest.mark.parametrize("kind", ["Role", "ClusterRole"])
def test_binding_in_either_namespace_is_named_and_strict_still_passes(namespace, kind):
    [finding] = check(namespace, DEVELOPER, kind=kind)
    assert finding.details == (f"RoleBinding/countersign-operator in {namespace} ({kind}/reader)",)
    assert (finding.state, finding.bypass) == (FindingState.CHECK, False)
    assert "exclude the namespaces platform and platform-history" in finding.remedy


@pytest.mark.parametrize(
    ("verb", "resource"), [("list", "secrets"), ("watch", "secrets"), ("*", "*")]
)
def test_every_way_to_read_counts(verb, resource):
    assert check("platform", DEVELOPER, verb=verb, resource=resource)


@pytest.mark.parametrize(
    "subject",
    [DEVELOPER, {"kind": "Group", "name": "developers"}, OPERATOR | {"namespace": "shop"}],
)
def test_subject_added_to_the_charts_binding_counts(subject):
    assert check("platform", OPERATOR, subject)


def test_harmless_bindings_are_not_named():
    assert not check("platform", OPERATOR)
    assert not check("platform")
    assert not check("shop", DEVELOPER)
    assert not check("platform-history", DEVELOPER, resource="configmaps")
    assert not check("platform-history", DEVELOPER, verb="create")


def test_cluster_role_bindings_are_not_named():
    """Most controllers have one, and no tool could exclude our namespaces from it."""
    assert not check("", DEVELOPER)
