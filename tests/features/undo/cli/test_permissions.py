"""The plan says what the user's roles do not allow, and she gets the rest where that is safe."""

from copy import deepcopy

import pytest

from countersign.cli.cluster.kubectl import KubectlError
from countersign.features.undo.cli.dialog import explain_permission_errors
from countersign.kube.document import get_owner_uids, get_uid
from countersign.kube.errors import CountersignError
from tests.features.undo.cli._databases import owned_by
from tests.features.undo.cli._helm import FIRST, install, upgrade
from tests.features.undo.cli._history import FORBIDDEN, STORE, build
from tests.features.undo.cli._released import Cluster, replace_pvc_of_a_workload
from tests.features.undo.cli._retained import HOME, build_manifest
from tests.support.objects import HOUR, KIRO


def is_allowed_on_call(permission):
    is_own_kind = permission.resource in ("configmaps", "deployments", "services")
    return is_own_kind and permission.namespace == "shop" and permission.verb != "delete"


def undo_three_times(shop, *names, **options):
    """Returns the status, which all runs must have, and what the user reads before the question."""
    forecast = shop.undo(*names, **options, dry_run=True)
    status = shop.undo(*names, **options, answers=["y"])
    said = shop.shown.partition("[y/N]")[0]
    before = deepcopy(shop.objects)
    assert (forecast, shop.undo(*names, **options)) == (status, status)
    assert shop.objects == before
    assert status == 0 or "administrator to run:" in shop.shown.splitlines()[-2]
    return status, said


@pytest.fixture
def on_call(shop):
    shop.may = is_allowed_on_call
    shop.errors["create", STORE] = FORBIDDEN
    return shop


@pytest.mark.parametrize(
    ("document", "denied"),
    [
        (build("ConfigMap", "rates", "bank"), "create configmaps in namespace bank"),
        (build("Secret", "login"), "create secrets in namespace shop"),
    ],
)
def test_denied_step_is_named_before_the_question_and_the_rest_returns(on_call, document, denied):
    on_call.add_namespace("bank")
    on_call.delete(on_call.create(document))
    settings = on_call.add_deleted_configmap()
    status, said = undo_three_times(on_call)
    assert (status, bool(on_call.read(settings)), on_call.read(document)) == (1, True, {})
    assert f"because you may not {denied}.\nA cluster administrator can undo" in said


def test_workload_is_held_back_with_its_pvc(on_call):
    pod = {"volumes": [{"persistentVolumeClaim": {"claimName": "data"}}]}
    on_call.delete(on_call.create(build("PersistentVolumeClaim", "data")))
    on_call.delete(on_call.create(build("Deployment", "db", spec={"template": {"spec": pod}})))
    on_call.add_deleted_configmap()
    status, said = undo_three_times(on_call)
    assert (status, {name for _, name in on_call.calls}) == (1, {"settings"})
    assert "Cannot undo Deployment shop/db, because it would start without the data" in said


def test_object_of_a_hidden_owner_gets_it_back_in_the_administrators_run(on_call):
    owner = on_call.create(build("Ledger", "db"))
    service = on_call.create(build("Service", "db", metadata=owned_by(owner)))
    on_call.delete(owner)
    on_call.delete(service)
    on_call.unreadable.add("ledgers")
    assert [on_call.undo(), on_call.undo()] == [1, 1]
    assert "1 restored" not in on_call.shown
    on_call.unreadable.clear()
    on_call.errors.clear()
    on_call.may = lambda _: True
    assert on_call.undo() == 0
    assert get_owner_uids(on_call.read(service)) == {get_uid(on_call.read(owner))}


@pytest.mark.parametrize("names", [(), ("shop/web",)])
def test_approved_deletion_is_left_to_an_administrator(on_call, names):
    web = on_call.create(build("Service", "web"))
    record = on_call.approve_deletion(web)
    on_call.delete(web)
    on_call.refused[record] = KubectlError(FORBIDDEN, FORBIDDEN)
    status, said = undo_three_times(on_call, *names)
    assert (status, on_call.read(web)) == (1, {})
    assert f"you may not end the approval that covers its deletion: {record}" in said


@pytest.mark.parametrize("has_expired", [False, True])
def test_nothing_returns_into_a_namespace_while_its_deletion_stays_approved(on_call, has_expired):
    settings = on_call.add_deleted_configmap()
    on_call.time += 2 * HOUR
    on_call.approve_deletion(on_call.read(build("Namespace", "shop", "")))
    if has_expired:
        on_call.time += 2 * HOUR
    assert undo_three_times(on_call)[0] == int(not has_expired)
    assert bool(on_call.read(settings)) == has_expired


def test_retained_volume_is_not_freed_for_a_pvc_that_cannot_be_created(monkeypatch):
    cluster = Cluster(monkeypatch)
    cluster.namespace("shop", uid="old")
    cluster.add_released_disk()
    cluster.may = lambda permission: permission.namespace == HOME
    before = deepcopy(cluster.objects)
    assert (cluster.undo("shop/data-0", yes=True), cluster.objects) == (1, before)
    assert "Restores         nothing" in cluster.shown


def test_pvc_is_not_replaced_if_its_workload_may_not_be_deleted(monkeypatch):
    cluster = Cluster(monkeypatch)
    cluster.may = lambda permission: permission.resource not in ("*", "statefulsets")
    assert replace_pvc_of_a_workload(cluster) == 1
    assert cluster.get_bound_pvcs() == {"data-0": "new-data-0"}
    assert "you may not delete statefulsets.apps in namespace shop" in cluster.shown


def test_advice_to_replace_a_pvc_names_who_can(monkeypatch):
    cluster = Cluster(monkeypatch)
    cluster.put(build_manifest("Namespace", "shop"))
    cluster.add_released_disk()
    cluster.add_bound_disk()
    cluster.may = is_allowed_on_call
    assert cluster.undo("shop/data-0", yes=True) == 1
    advice, command = cluster.shown.splitlines()[-2:]
    assert advice.endswith("Ask a cluster administrator to run:")
    assert command.endswith("--replace")


def test_helm_upgrade_is_not_reverted_in_part(on_call):
    install(on_call, kind="ConfigMap")
    upgrade(on_call, kind="ConfigMap")
    assert (undo_three_times(on_call)[0], on_call.read(FIRST)["data"]) == (1, {"tag": "2"})


def test_what_cannot_be_saved_is_said_before_the_question(shop):
    shop.may = lambda permission: permission.namespace == "shop"
    shop.update(shop.create(build("ConfigMap", "settings", data={"a": "1"})), data={"a": "2"})
    shop.update(shop.create(build("Secret", "login")), data={"a": "Mg=="})
    status, said = undo_three_times(shop)
    assert (status, {name for _, name in shop.calls}) == (1, {"settings"})
    assert f"saved first: you may not create configmaps in namespace {STORE}" in said
    assert "this undo cannot be reversed" in said


def test_requests_do_not_grow_with_the_objects(shop):
    for number in range(30):
        shop.update(shop.create(build("ConfigMap", f"c{number}", data={"a": "1"})), data={"a": "2"})
    assert (shop.undo(dry_run=True), len(shop.reviews)) == (0, 1)
    shop.reviews.clear()
    shop.may = lambda permission: permission.name == "c7"
    shop.names_in_rules = ["c7"]
    assert (shop.undo(), {name for _, name in shop.calls}, len(shop.reviews)) == (1, {"c7"}, 4)


def test_denial_of_a_service_account_names_whom_to_ask(on_call):
    on_call.username = KIRO
    web = on_call.create(build("Service", "web"))
    on_call.refused[on_call.approve_deletion(web)] = KubectlError(FORBIDDEN, FORBIDDEN)
    on_call.delete(web)
    with (
        pytest.raises(CountersignError, match="Agents may not run this command"),
        explain_permission_errors(on_call, "undo shop/web"),
    ):
        on_call.undo("shop/web")


def test_other_denial_does_not_advise_roles_that_the_user_may_have(shop):
    with pytest.raises(CountersignError) as caught, explain_permission_errors(shop, "discard x"):
        raise KubectlError(FORBIDDEN, FORBIDDEN)
    assert str(caught.value).splitlines()[-1].startswith("Ask a cluster administrator to run: ")


@pytest.mark.parametrize("reverts", [False, True])
def test_nothing_forbids_the_command_that_comes_next(on_call, reverts):
    web = on_call.create(build("Deployment", "web", spec={"replicas": 1}))
    if reverts:
        on_call.update(web, spec={"replicas": 2})
    else:
        on_call.delete(web)
    assert (on_call.undo(), on_call.shown.endswith("--wait\n")) == (0, True)
    assert "Do not run" not in on_call.shown
    assert ("would revert those too" in on_call.shown) == reverts


def test_pod_security_needs_no_advice_of_its_own_if_the_namespace_is_reverted_too(shop):
    web = shop.create(build("Deployment", "web", spec={"template": {"spec": {"a": 1}}}))
    shop.update(web, spec={"template": {"spec": {"a": 2}}})
    labels = {"pod-security.kubernetes.io/enforce": "restricted"}
    shop.update(build("Namespace", "shop", ""), metadata={"labels": labels})
    shop.errors["create", "/pods"] = 'Error from server (Forbidden): violates PodSecurity "x"'
    assert shop.undo(privileged=True, dry_run=True) == 0
    assert shop.undo() == 1
    [advice] = [line for line in shop.shown.splitlines() if line.startswith("Next")]
    assert "--privileged" in advice
