"""Where people's deletions are not recorded, an empty history does not mean that there were none."""

import pytest

from countersign.kube.errors import CountersignError
from tests.features.undo.cli._agents import ACCOUNT, register
from tests.features.undo.cli._deletions import create, delete, record_always
from tests.features.undo.cli._history import FORBIDDEN, build
from tests.support.objects import KIRO, NOW

ALL = {"all_deletions": True, "since": NOW}
UNRECORDED = "does not record every deletion in namespace"


@pytest.mark.parametrize("flags", [ALL, ALL | {"dry_run": True}, {"by": "erin"}], ids=list("adb"))
@pytest.mark.parametrize(
    ("namespace", "status"), [("kube-system", 1), ("countersign", 1), ("bank", 1), ("shop", 0)]
)
def test_asking_for_peoples_deletions_fails_unless_they_are_recorded(
    shop, flags, namespace, status
):
    record_always(shop, exclude=["bank"])
    assert shop.undo(namespace=namespace, **flags) == status
    assert (f"{UNRECORDED} {namespace}" in shop.shown) == bool(status)


@pytest.mark.parametrize(("tier", "status"), [("production", 0), ("test", 1)])
def test_environment_selects_the_namespace_by_its_labels(shop, tier, status):
    record_always(shop, selector={"matchLabels": {"tier": "production"}})
    shop.create(build("Namespace", "bank", "", metadata={"labels": {"tier": tier}}))
    assert shop.undo(namespace="bank", **ALL) == status


def test_copied_service_does_not_make_kube_system_recorded(shop):
    service = shop.create(build("Service", "kube-dns", "kube-system"))
    delete(shop, service, is_cluster_copy=True)
    assert shop.undo(namespace="kube-system", privileged=True, **ALL) == 1
    assert shop.read(service)


def test_copies_count_although_their_environment_is_gone(shop):
    delete(shop, create(shop, "key"))
    assert shop.undo(namespace="shop", **ALL) == 0


@pytest.mark.parametrize("by", ["", "kiro", KIRO])
@pytest.mark.parametrize("namespace", ["shop", "kube-system"])
def test_asking_for_agents_changes_is_no_failure(shop, by, namespace):
    register(shop, ACCOUNT)
    assert shop.undo(namespace=namespace, by=by) == 0


@pytest.mark.parametrize("kind", ["/protectedenvironments", "/agentidentities"])
@pytest.mark.parametrize(("error", "status"), [(FORBIDDEN, 0), ("Error from server (Timeout)", 1)])
def test_unreadable_settings_are_a_warning_only_if_rbac_hides_them(shop, kind, error, status):
    shop.errors["get", kind] = error
    assert shop.undo(namespace="shop", by="erin") == status
    assert "cannot tell whether" in shop.shown


@pytest.mark.parametrize(
    ("name", "namespace"), [("kube-system/coredns", ""), ("deploy/coredns", "kube-system")]
)
def test_unknown_name_in_kube_system_is_explained(shop, name, namespace):
    with pytest.raises(
        CountersignError, match="Most of what people delete in namespace kube-system"
    ):
        shop.undo(name, namespace=namespace)


def explain_unknown(shop, name, **flags):
    with pytest.raises(CountersignError, match="No recorded change") as caught:
        shop.undo(name, **flags)
    return str(caught.value)


@pytest.mark.parametrize(
    ("name", "flags"),
    [("trial", {}), ("shop/key", {}), ("secret/key", {}), ("key", {"namespace": "shop"})],
)
def test_unknown_name_is_explained_if_peoples_deletions_are_not_recorded(shop, name, flags):
    assert "recordDeletions: Always. None has it" in explain_unknown(shop, name, **flags)
    record_always(shop)
    assert "recordDeletions" not in explain_unknown(shop, name, **flags)


@pytest.mark.parametrize(
    "namespaces", [{"exclude": ["trial"]}, {"selector": {"matchLabels": {"tier": "production"}}}]
)
def test_unknown_name_that_may_be_outside_the_recording_environments_names_them(shop, namespaces):
    record_always(shop, **namespaces)
    assert "recordDeletions: Always. These have it: all." in explain_unknown(shop, "trial")


def test_unknown_name_is_explained_although_the_environments_cannot_be_read(shop):
    shop.errors["get", "/protectedenvironments"] = FORBIDDEN
    assert "recordDeletions: Always. undo cannot read which" in explain_unknown(shop, "trial")


@pytest.mark.parametrize("flags", [ALL, {"by": "argo", "since": NOW}])
def test_copy_from_beside_an_approval_does_not_make_its_namespace_recorded(shop, flags):
    key = create(shop, "key")
    delete(shop, key, is_beside_approval=True)
    assert shop.undo(namespace="shop", **flags) == 1
    assert UNRECORDED in shop.shown
    assert shop.read(key)


@pytest.mark.parametrize(
    ("namespaces", "warns"),
    [
        ({}, False),
        ({"exclude": ["kube-system"]}, False),
        ({"exclude": ["gone"]}, True),
        ({"selector": {"matchLabels": {"tier": "production"}}}, True),
    ],
)
def test_asking_for_deletions_everywhere_warns_of_unrecorded_namespaces(shop, namespaces, warns):
    record_always(shop, **namespaces)
    assert shop.undo(by="erin", since=NOW) == 0
    assert ("in some namespaces" in shop.shown) == warns


@pytest.mark.parametrize(("by", "status"), [("erin", 1), ("argo", 0), ("kiro", 0), (KIRO, 0)])
def test_asking_for_deletions_everywhere_fails_if_none_of_that_user_is_recorded(shop, by, status):
    register(shop, ACCOUNT)
    delete(shop, create(shop, "key"))
    assert shop.undo(by=by, since=NOW) == status


@pytest.mark.parametrize(("error", "status"), [(FORBIDDEN, 0), ("Error from server (Timeout)", 1)])
def test_unreadable_namespace_is_a_warning_only_if_rbac_hides_it(shop, error, status):
    record_always(shop)
    shop.errors["get", "/namespaces/shop"] = error
    assert shop.undo(namespace="shop", by="erin") == status
    assert "cannot tell whether" in shop.shown


@pytest.mark.parametrize("excluded", [[], ["bank"]])
@pytest.mark.parametrize(
    ("flags", "warns"),
    [
        ({"by": "argo"}, True),
        ({"by": "argo", "dry_run": True}, True),
        ({"by": "erin"}, True),
        ({"by": "argo", "namespace": "shop"}, False),
        ({"by": "kiro"}, False),
    ],
)
def test_wide_selection_of_a_person_warns_of_kube_system(shop, excluded, flags, warns):
    register(shop, ACCOUNT)
    record_always(shop, exclude=excluded)
    delete(shop, create(shop, "key"))
    assert shop.undo(since=NOW, **flags) == 0
    assert shop.shown.count("kube-system") == int(warns)
