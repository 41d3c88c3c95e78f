"""An agent may create a protected object only with an owner whose deletion is protected, too."""

from dataclasses import replace

import pytest

from countersign.api.types import GroupResource, Mode, Profile, Protect
from tests.agent_rules._escalating import assert_denied_everywhere, build_labelled_request
from tests.policies._hardened import ALICE, DEFAULT, IDENTITIES, SITE, build_request
from tests.support.admission import collect_denials
from tests.support.agent_rules import compile_admission_objects

CONFIG_MAP = ("v1", "ConfigMap")
DEPLOYMENT = ("apps/v1", "Deployment")
CUSTOM = ("example.com/v1", "Shop")
SECRETS = GroupResource("", "secrets")
STANDARD = compile_admission_objects(
    replace(SITE, profile=Profile.STANDARD), IDENTITIES, (DEFAULT,)
)


def is_denied(resource, *owners, user=None, profile=Profile.STANDARD, **spec):
    plural, _, group = resource.partition(".")
    references = [
        {"apiVersion": version, "kind": kind, "name": "a", "uid": "1"} for version, kind in owners
    ]
    labels = {"kube-countersign.dev/agent": "kiro"}
    new = {"metadata": {"name": "x", "labels": labels, "ownerReferences": references}, "spec": {}}
    request = build_request("CREATE", plural, new, group=group)
    environments = (replace(DEFAULT, **spec),)
    built = compile_admission_objects(replace(SITE, profile=profile), IDENTITIES, environments)
    denials = collect_denials(built, replace(request, user=user or request.user))
    assert "ERROR" not in str(denials)
    return "with this owner" in str(denials)


@pytest.mark.parametrize(
    "owner",
    [
        CONFIG_MAP,
        ("v1", "Pod"),
        ("v1", "Namespace"),
        ("batch/v1", "Job"),
        ("apps/v1", "ReplicaSet"),
        ("coordination.k8s.io/v1", "Lease"),
        ("argoproj.io/v1alpha1", "Workflow"),
        ("kube-countersign.dev/v1alpha1", "ChangeRequest"),
        ("/v1", "ConfigMap"),
        ("__internal", "ConfigMap"),
        ("example.com/__internal", "Shop"),
        ("argoproj.io/v1alpha1", "workflow"),
    ],
)
def test_unprotected_or_ephemeral_owner_is_denied(owner):
    assert is_denied("deployments.apps", owner)
    assert is_denied("services", CUSTOM, owner)
    assert not is_denied("services", owner, user=ALICE)


@pytest.mark.parametrize(
    "owner", [DEPLOYMENT, ("apps/v1", "deployment"), ("v1", "Service"), CUSTOM]
)
def test_workload_or_custom_resource_may_own_a_workload(owner):
    assert not is_denied("services", owner)
    assert not is_denied("deployments.apps", owner)


@pytest.mark.parametrize("owner", [DEPLOYMENT, CUSTOM])
@pytest.mark.parametrize(
    "resource", ["httproutes.gateway.networking.k8s.io", "kafkatopics.kafka.strimzi.io"]
)
def test_owner_of_any_other_protected_kind_must_exist(resource, owner):
    assert is_denied(resource, owner)
    assert not is_denied(resource)
    assert not is_denied(resource, owner, user=ALICE)


@pytest.mark.parametrize("owner", [DEPLOYMENT, CUSTOM])
def test_listed_kind_may_have_no_owner_since_reviewers_would_not_see_it(owner):
    assert is_denied("secrets", owner, resources=(SECRETS,))


@pytest.mark.parametrize("version", ["example.com/__internal", "example.com/v9"])
def test_only_agents_may_not_change_the_version_of_an_owner(version):
    def build_pvc(api_version):
        owner = {"apiVersion": api_version, "kind": "Shop", "name": "a", "uid": "1"}
        return {"metadata": {"name": "x", "ownerReferences": [owner]}, "spec": {}}

    request = build_labelled_request(
        "UPDATE", "persistentvolumeclaims", build_pvc(version), build_pvc("example.com/v1")
    )
    assert_denied_everywhere(request, "ownerReferences")


def test_unprotected_object_may_have_any_owner():
    assert not is_denied("secrets", CONFIG_MAP)
    assert not is_denied("services", CONFIG_MAP, protect=Protect.DATA)
    assert not is_denied("services", CONFIG_MAP, mode=Mode.AUDIT)


def test_hardened_profile_protects_workloads_in_every_environment():
    assert is_denied("services", CONFIG_MAP, protect=Protect.DATA, profile=Profile.HARDENED)


def build_crd(*served, **spec):
    versions = [{"name": f"v{number}", "served": each} for number, each in enumerate(served)]
    return {"metadata": {"name": "x"}, "spec": {"versions": versions, **spec}}


def update_crd(new):
    return build_labelled_request(
        "UPDATE",
        "customresourcedefinitions",
        new,
        build_crd(True, False),
        group="apiextensions.k8s.io",
        place="",
    )


@pytest.mark.parametrize(
    "new",
    [
        build_crd(False, False),
        build_crd(False, True),
        build_crd(True),
        build_crd(True, False, conversion={"strategy": "Webhook"}),
    ],
)
def test_agent_cannot_hide_a_crds_objects_from_the_garbage_collector(new):
    assert_denied_everywhere(update_crd(new), "may not remove a version of a CRD", built=STANDARD)


@pytest.mark.parametrize("new", [build_crd(True, True), build_crd(True, False, False)])
def test_agent_may_add_or_serve_a_version(new):
    assert collect_denials(STANDARD, update_crd(new)) == []
