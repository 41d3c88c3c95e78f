"""`undo` beside controllers that would make a password, a key or a database anew."""

import shlex
import time

import pytest

from countersign.features.undo.cli.apply.writer import Writer
from countersign.kube.document import get_mapping, get_name, get_owner_uids, get_uid
from tests.features.undo.cli._databases import owned_by
from tests.features.undo.cli._deletions import PRUNE, create, delete, delete_namespace, list_rows
from tests.features.undo.cli._history import FORBIDDEN, TIMEOUT, build, refer_to
from tests.features.undo.cli._retained import _SERVED

GENERATOR = {"dataFrom": [{"sourceRef": {"generatorRef": {"kind": "Password", "name": "db"}}}]}
ONCE = GENERATOR | {"refreshPolicy": "CreatedOnce"}
IMMUTABLE = {"target": {"immutable": True}}
UNFINISHED = {"stableRS": "good", "currentPodHash": "bad"}


@pytest.fixture(autouse=True)
def _serve_kinds(monkeypatch):
    monkeypatch.setitem(_SERVED, "/apis/argoproj.io/v1alpha1", "Rollout")
    monkeypatch.setitem(_SERVED, "/apis/bitnami.com/v1alpha1", "SealedSecret")
    monkeypatch.setitem(_SERVED, "/apis/example.com/v1", "Backup Bucket Ledger Role")
    monkeypatch.setitem(_SERVED, "/apis/external-secrets.io/v1", "ExternalSecret")


def create_part(shop, name, owner, kind="Ledger", finalizer="example.com/managed"):
    metadata = owned_by(owner) | {"finalizers": [finalizer]}
    return shop.create(build(kind, name, metadata=metadata) | {"apiVersion": "example.com/v1"})


@pytest.fixture
def batches(monkeypatch):
    """The names in each set of concurrent writes."""
    found = []
    apply = Writer.apply

    def note_and_apply(writer, steps):
        if steps:
            found.append({step.place.name for step in steps})
        apply(writer, steps)

    monkeypatch.setattr(Writer, "apply", note_and_apply)
    return found


def test_secrets_return_first_and_parts_before_their_owners(shop, batches):
    create(shop, "key")
    shop.create(build("Secret", "token", type="kubernetes.io/service-account-token"))
    composite = create(shop, "composite", "Ledger")
    create_part(shop, "database", create_part(shop, "nested", composite))
    create_part(shop, "route", composite, finalizer="routes.serving.knative.dev")
    delete_namespace(shop)
    shop.undo("shop", privileged=True)
    first = ["shop", "key", "default", "token", "database", "nested"]
    assert batches == [*({name} for name in first), {"composite", "route"}]


def test_parts_that_own_each_other_return(shop):
    first = create_part(shop, "first", create(shop, "root", "Ledger"))
    second = create_part(shop, "second", first)
    shop.update(first, "", metadata=owned_by(second))
    for part in (first, second):
        delete(shop, part)
    assert (shop.undo(**PRUNE), bool(shop.read(first) and shop.read(second))) == (0, True)


@pytest.mark.parametrize("way_on", [{"privileged": True}, {"without": ["role/user"]}])
@pytest.mark.parametrize("between", ["example.com/managed", "orphan"])
def test_declined_part_holds_back_all_its_owners(shop, between, way_on):
    composite = create(shop, "composite", "Ledger")
    nested = create_part(shop, "nested", composite, finalizer=between)
    create_part(shop, "user", nested, "Role")
    database = create_part(shop, "database", composite)
    delete_namespace(shop)
    for dry_run in (True, False):
        assert shop.undo("shop", dry_run=dry_run) == 1
        assert "new, empty one" in shop.shown
        assert "skip the part with --except" in shop.shown
    assert (shop.read(composite), shop.read(nested)) == ({}, {})
    assert shop.undo("shop", **way_on) == 0
    assert get_owner_uids(shop.read(database)) == {get_uid(shop.read(composite))}


@pytest.mark.parametrize(
    ("kind", "verb", "status"),
    [("Bucket", "create", 1), ("Bucket", "get", 1), ("Backup", "create", 0)],
)
def test_failed_part_holds_back_its_owner_but_a_backup_does_not(shop, kind, verb, status):
    composite = create(shop, "composite", "Ledger")
    create_part(shop, "part", composite, kind)
    delete_namespace(shop)
    shop.errors[verb, f"{kind.lower()}s"] = TIMEOUT
    assert (shop.undo("shop"), not shop.read(composite)) == (status, bool(status))


def test_replaced_secret_counts_only_if_it_stays(shop, monkeypatch):
    for name in ("other", "ca"):
        delete(shop, create(shop, name))
        secret = create(shop, name, value="c2Vjb25k")
    pauses = []

    def issue_again(seconds):
        pauses.append(seconds)
        shop.update(secret, "", data={"a": "dGhpcmQ="})

    monkeypatch.setattr(time, "sleep", issue_again)
    assert (shop.undo(**PRUNE, replace=True), pauses) == (1, [5])
    assert "Secret shop/ca, because a controller has changed it again" in shop.shown
    monkeypatch.setattr(time, "sleep", pauses.append)
    assert [shop.undo(**PRUNE, replace=True) for _ in range(2)] == [0, 0]
    assert (shop.read(secret)["data"], pauses) == ({"a": "b2xk"}, [5, 5])


@pytest.mark.parametrize("is_controller", [True, False])
def test_advice_says_that_a_controllers_newer_password_may_work(shop, is_controller):
    delete(shop, create(shop, "login"))
    owner = refer_to(create(shop, "user", "Ledger")) | {"controller": is_controller}
    shop.create(build("Secret", "login", metadata={"ownerReferences": [owner]}, data={"a": "bmV3"}))
    assert (shop.undo("shop/login"), "--replace" in shop.shown) == (1, True)
    assert ("may be the working one" in shop.shown) == is_controller


@pytest.mark.parametrize(
    ("spec", "secret", "asks"),
    [
        (ONCE, {}, True),
        (GENERATOR | {"refreshPolicy": "OnChange", "refreshInterval": "1h"}, {}, True),
        (GENERATOR | {"refreshInterval": "0"}, {}, True),
        (GENERATOR | {"refreshInterval": "0h0m0s", "refreshPolicy": "Periodic"}, {}, True),
        (GENERATOR | {"refreshInterval": "87600h"}, {}, True),
        (GENERATOR | {"refreshInterval": "0h30m"}, {}, False),
        (GENERATOR, {}, False),
        (ONCE | IMMUTABLE, {}, False),
        (ONCE, {"immutable": True}, False),
        (ONCE | {"target": {"creationPolicy": "None"}}, {}, False),
        (ONCE | {"dataFrom": [{"extract": {"key": "db"}}]}, {}, False),
    ],
)
def test_external_secret_asks_only_if_a_lasting_password_is_at_stake(shop, spec, secret, asks):
    shop.create(build("Secret", "db", **secret))
    external = shop.create(build("ExternalSecret", "db", spec=spec))
    delete(shop, external)
    assert (shop.undo(**PRUNE), not shop.read(external)) == (int(asks), asks)
    assert (shop.undo(**PRUNE, allow=["externalsecret/db"]), bool(shop.read(external))) == (0, True)


def test_lost_password_is_a_warning_but_an_unreadable_one_a_question(shop):
    create(shop, "db")
    external = shop.create(build("ExternalSecret", "db", spec=ONCE | {"target": {"name": "login"}}))
    delete(shop, external)
    shop.errors["get", "shop/secrets"] = FORBIDDEN
    assert (shop.undo(**PRUNE), shop.read(external)) == (1, {})
    shop.errors.clear()
    assert (shop.undo(**PRUNE), bool(shop.read(external))) == (0, True)
    assert "password is lost, because Secret shop/login does not return" in shop.shown


def test_second_run_succeeds_after_the_advice_that_keeps_the_password(shop):
    external = shop.create(build("ExternalSecret", "db", spec=ONCE))
    secret = create(shop, "db", owner=external)
    delete_namespace(shop)
    assert (shop.undo("shop"), "spec.target.immutable: true" in shop.shown) == (1, True)
    external = shop.create(external | {"spec": ONCE | IMMUTABLE})
    shop.update(secret, "", immutable=True, metadata=owned_by(external))
    assert (shop.undo("shop"), shop.read(secret)["data"]) == (0, secret["data"])


def test_newer_external_secret_that_is_no_longer_immutable_differs(shop):
    delete(shop, shop.create(build("ExternalSecret", "db", spec=ONCE | IMMUTABLE)))
    shop.create(build("ExternalSecret", "db", spec=ONCE | {"target": {"immutable": False}}))
    assert (shop.undo(**PRUNE), "differs in spec.target.immutable" in shop.shown) == (1, True)


def build_rollout(image, revision="7", **status):
    metadata = {"annotations": {"rollout.argoproj.io/revision": revision}}
    spec = {"template": {"spec": {"containers": [{"name": "web", "image": image}]}}}
    return build("Rollout", "web", metadata=metadata, spec=spec, status=status)


@pytest.mark.parametrize(
    ("status", "exit_status", "names_image"),
    [
        (UNFINISHED | {"abort": True}, 1, True),
        (UNFINISHED, 0, True),
        (UNFINISHED | {"stableRS": "bad"}, 0, False),
    ],
)
def test_rollout_with_an_unfinished_update_names_its_image(shop, status, exit_status, names_image):
    rollout = shop.create(build_rollout("web:2", **status))
    delete(shop, rollout)
    shop.mutate = lambda written: written["metadata"].update(build_rollout("", "1")["metadata"])
    assert shop.undo(**PRUNE, privileged=True) == exit_status
    assert ("web:2" in shop.shown, not shop.read(rollout)) == (names_image, bool(exit_status))
    assert shop.undo(**PRUNE, privileged=True, allow=["rollout/web"]) == 0


def test_advice_for_an_aborted_rollout_ends_well_and_replacing_asks_again(shop):
    delete(shop, shop.create(build_rollout("web:2", abort=True, **UNFINISHED)))
    assert shop.undo(**PRUNE, privileged=True) == 1
    *_, flag, name = shlex.split(shop.shown.splitlines()[-1])
    shop.create(build_rollout("web:1"))
    assert (flag, shop.undo(**PRUNE, without=[name])) == ("--except", 0)
    assert (shop.undo(**PRUNE, privileged=True, replace=True), shop.calls) == (1, [])


@pytest.mark.parametrize("value", [None, "true", "false"])
@pytest.mark.parametrize(
    ("kind", "key"),
    [("Secret", "sealedsecrets.bitnami.com/managed"), ("Kafka", "strimzi.io/pause-reconciliation")],
)
def test_temporary_annotation_lasts_until_the_owner_is_set(shop, kind, key, value):
    annotations = {key: value} if value else {}
    metadata = owned_by(create(shop, "owner", "SealedSecret")) | {"annotations": annotations}
    document = shop.create(build(kind, "owned", metadata=metadata))
    delete_namespace(shop)

    def admit(verb, written):
        if get_name(written) == "owned" and (verb == "create" or not get_owner_uids(written)):
            assert get_mapping(written, "metadata", "annotations") == {key: "true"}

    shop.admit = admit
    shop.undo("shop")
    assert shop.read(document)["metadata"]["annotations"] == annotations


def test_status_of_a_sealed_secret_is_left_to_its_controller(shop):
    sealed = shop.create(build("SealedSecret", "login", status={"observedGeneration": 1}))
    delete(shop, sealed)
    assert (shop.undo(**PRUNE), "status" in shop.read(sealed)) == (0, False)


def test_temporary_key_is_neither_listed_nor_suggested_but_returns_by_name(shop):
    certificate = create(shop, "certificate", "Ledger")
    metadata = owned_by(certificate) | {"labels": {"cert-manager.io/next-private-key": "true"}}
    temporary = shop.create(build("Secret", "next-key", metadata=metadata))
    delete(shop, temporary, "cert-manager")
    delete(shop, create(shop, "key", owner=certificate))
    assert (len(list_rows(shop)), "next-key" in shop.shown) == (1, False)
    assert (shop.undo("shop/key"), "next-key" in shop.shown) == (0, False)
    assert (shop.undo("shop/next-key"), bool(shop.read(temporary))) == (0, True)
