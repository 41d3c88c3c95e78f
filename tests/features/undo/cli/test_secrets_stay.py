"""A restored Secret that had an owner counts only if it stays once its controller has answered."""

import signal
import time

import pytest

from countersign.kube.document import get_name, get_owner_uids
from tests.features.undo.cli._databases import owned_by
from tests.features.undo.cli._deletions import PRUNE, create, delete
from tests.features.undo.cli._history import FORBIDDEN, build
from tests.features.undo.cli._retained import _SERVED

OLD = {"a": "b2xk"}
NEW = {"a": "bmV3"}
GENERATOR = {"dataFrom": [{"sourceRef": {"generatorRef": {"kind": "Password", "name": "db"}}}]}
ONCE = GENERATOR | {"refreshPolicy": "CreatedOnce"}
FETCHED = {"dataFrom": [{"extract": {"key": "db"}}]}
RENEWED = "Warning for Secret shop/db: its controller has renewed these keys"


@pytest.fixture(autouse=True)
def _serve_kinds(monkeypatch):
    monkeypatch.setitem(_SERVED, "/apis/cert-manager.io/v1", "Certificate")
    monkeypatch.setitem(_SERVED, "/apis/example.com/v1", "Certificate Ledger")
    monkeypatch.setitem(_SERVED, "/apis/external-secrets.io/v1", "ExternalSecret")


class Operator:
    """Notes each pause of `undo`, and takes its `answer` during the next one."""

    def __init__(self):
        self.pauses = []
        self.answer = None

    def sleep(self, seconds):
        self.pauses.append(seconds)
        answer = self.answer
        self.answer = None
        if answer:
            answer()


@pytest.fixture
def operator(shop, monkeypatch):
    made = Operator()
    monkeypatch.setattr(time, "sleep", made.sleep)
    return made


@pytest.fixture
def press_ctrl_c():
    previous = signal.signal(signal.SIGINT, signal.default_int_handler)
    yield lambda: signal.raise_signal(signal.SIGINT)
    signal.signal(signal.SIGINT, previous)


def delete_with_owner(shop, owner=None, name="db"):
    """Returns the Secret."""
    owner = shop.create(owner or build("Ledger", name))
    secret = create(shop, name, owner=owner)
    delete(shop, owner)
    delete(shop, secret)
    return secret


def test_one_pause_follows_the_last_write_and_no_other_run_has_one(shop, operator):
    secret = delete_with_owner(shop)
    delete_with_owner(shop, name="other")
    before_pause = []
    operator.answer = lambda: before_pause.extend(shop.calls)
    assert shop.undo(**PRUNE, dry_run=True) == 0
    assert operator.pauses == []
    for _ in range(2):
        assert shop.undo(**PRUNE) == 0
    assert operator.pauses == [5]
    assert before_pause == shop.calls
    assert get_owner_uids(shop.read(secret))


def test_restore_without_such_a_secret_does_not_pause(shop, operator):
    owner = create(shop, "owner", "Ledger")
    token = build(
        "Secret", "token", metadata=owned_by(owner), type="kubernetes.io/service-account-token"
    )
    delete(shop, shop.create(token))
    delete(shop, create(shop, "settings", "ConfigMap", owner=owner))
    delete(shop, create(shop, "unowned"))
    shop.update(create(shop, "edited", owner=owner), "argo", data=NEW)
    shop.undo(**PRUNE)
    assert "4 restored" in shop.shown
    assert operator.pauses == []


@pytest.mark.parametrize("data", [NEW, {}, {"b": "b2xk"}])
def test_overwritten_secret_fails_until_it_is_replaced(shop, operator, data):
    secret = delete_with_owner(shop)
    operator.answer = lambda: shop.update(secret, "", data=data)
    assert shop.undo(**PRUNE) == 1
    assert "a controller has changed its keys since it was restored: a." in shop.shown
    assert "may be the working one, so try it first" in shop.shown
    assert shop.shown.split()[-1] == "--replace"
    assert "b2xk" not in shop.shown
    assert shop.undo(**PRUNE) == 1
    assert "may be the working one, so try it first" in shop.shown
    assert shop.undo(**PRUNE, replace=True) == 0
    assert shop.read(secret)["data"] == OLD


def test_deleted_secret_fails_and_returns_with_the_next_run(shop, operator):
    secret = delete_with_owner(shop)
    operator.answer = lambda: shop.delete(secret, by="")
    assert shop.undo(**PRUNE) == 1
    assert "Secret shop/db, because something deleted it again" in shop.shown
    assert shop.undo(**PRUNE) == 0
    assert shop.read(secret)["data"] == OLD


def test_secret_that_is_deleted_before_it_gets_its_owner_has_a_way_on(shop, operator):
    secret = delete_with_owner(shop)

    def admit(verb, written):
        if verb == "create" and written["kind"] == "Ledger":
            shop.delete(secret, by="")

    shop.admit = admit
    assert shop.undo(**PRUNE) == 1
    assert "Secret shop/db, because something deleted it again" in shop.shown
    assert operator.pauses == []


def test_new_keys_and_other_annotations_are_no_failure(shop, operator):
    owner = create(shop, "owner", "Ledger")
    metadata = owned_by(owner) | {"annotations": {"hash": "1"}}
    secret = shop.create(build("Secret", "db", metadata=metadata, data=OLD))
    delete(shop, secret)
    changed = {"data": OLD | {"b": "bmV3"}, "metadata": {"annotations": {"hash": "2"}}}
    operator.answer = lambda: shop.update(secret, "", **changed)
    for _ in range(2):
        assert shop.undo(**PRUNE) == 0
    assert shop.read(secret)["metadata"]["annotations"] == {"hash": "2"}


def test_pause_does_not_change_the_result_of_other_objects(shop, operator):
    delete_with_owner(shop)
    settings = create(shop, "settings", "ConfigMap")
    delete(shop, settings)
    operator.answer = lambda: shop.update(settings, "", data=NEW)
    assert shop.undo(**PRUNE) == 0
    assert shop.read(settings)["data"] == NEW


@pytest.mark.parametrize(
    ("owner", "is_expected"),
    [
        (build("Certificate", "db"), True),
        (build("Certificate", "db") | {"apiVersion": "example.com/v1"}, False),
        (build("ExternalSecret", "db", spec=FETCHED), True),
        (build("ExternalSecret", "db", spec=GENERATOR), True),
        (build("ExternalSecret", "db", spec=ONCE), True),
        (build("ExternalSecret", "db", spec=ONCE | {"target": {"immutable": True}}), False),
    ],
    ids=["cert-manager", "other certificate", "fetches", "rotates", "consented", "immutable"],
)
def test_expected_change_is_only_a_warning(shop, operator, owner, is_expected):
    secret = delete_with_owner(shop, owner)
    operator.answer = lambda: shop.update(secret, "", data=NEW)
    status = 0 if is_expected else 1
    assert shop.undo(**PRUNE, answers=["y", "y"]) == status
    assert (RENEWED in shop.shown) == is_expected
    assert shop.undo(**PRUNE) == status


def test_declined_question_does_not_excuse_a_changed_password(shop, operator):
    external = build("ExternalSecret", "db", spec=ONCE)
    secret = delete_with_owner(shop, external)
    operator.answer = lambda: shop.update(secret, "", data=NEW)
    assert shop.undo(**PRUNE, answers=["y", "n"]) == 1
    assert not shop.read(external)
    assert "Secret shop/db, because a controller has changed its keys" in shop.shown
    assert RENEWED not in shop.shown


@pytest.mark.parametrize(
    ("spec", "is_readable", "status"), [(FETCHED, True, 0), (FETCHED, False, 1), (ONCE, True, 1)]
)
def test_owner_that_was_never_deleted_is_judged_as_it_is(shop, operator, spec, is_readable, status):
    secret = create(shop, "db", owner=shop.create(build("ExternalSecret", "db", spec=spec)))
    delete(shop, secret)

    def answer():
        shop.update(secret, "", data=NEW)
        if not is_readable:
            shop.unreadable.add("externalsecrets")
            shop.errors["get", "externalsecrets"] = FORBIDDEN

    operator.answer = answer
    assert shop.undo(**PRUNE) == status


def test_secret_of_a_certificate_must_not_be_gone(shop, operator):
    secret = delete_with_owner(shop, build("Certificate", "db"))
    operator.answer = lambda: shop.delete(secret, by="")
    assert shop.undo(**PRUNE) == 1


def test_run_that_finishes_an_interrupted_one_checks_its_secret(shop, operator):
    secret = delete_with_owner(shop, build("Ledger", "user"))

    def interrupt(_verb, written):
        if get_name(written) == "user":
            raise KeyboardInterrupt

    shop.admit = interrupt
    with pytest.raises(KeyboardInterrupt):
        shop.undo(**PRUNE)
    assert shop.read(secret)["data"] == OLD
    shop.admit = lambda _verb, _written: None
    operator.answer = lambda: shop.update(secret, "", data=NEW)
    assert shop.undo(**PRUNE) == 1
    assert "a controller has changed its keys" in shop.shown


@pytest.mark.parametrize(
    ("owner", "is_expected"),
    [
        (build("Certificate", "db"), True),
        (build("ExternalSecret", "db", spec=ONCE), True),
        (build("Ledger", "db"), False),
    ],
    ids=["renewed", "consented", "overwritten"],
)
def test_ctrl_c_in_the_pause_does_not_change_the_next_runs_result(
    shop, operator, press_ctrl_c, owner, is_expected
):
    secret = delete_with_owner(shop, owner)

    def interrupt_and_overwrite():
        press_ctrl_c()
        shop.update(secret, "", data=NEW)

    operator.answer = interrupt_and_overwrite
    with pytest.raises(KeyboardInterrupt):
        shop.undo(**PRUNE, answers=["y", "y"])
    assert shop.read(secret)["data"] == NEW
    assert "This undo is not complete" in shop.shown
    assert (RENEWED in shop.shown) == is_expected
    assert shop.undo(**PRUNE) == (0 if is_expected else 1)
    assert ("may be the working one, so try it first" in shop.shown) != is_expected


def test_second_ctrl_c_ends_the_pause_and_leaves_the_judgement_to_the_next_run(
    shop, operator, press_ctrl_c
):
    secret = delete_with_owner(shop)

    def overwrite_and_interrupt():
        shop.update(secret, "", data=NEW)
        press_ctrl_c()
        press_ctrl_c()

    operator.answer = overwrite_and_interrupt
    with pytest.raises(SystemExit, match="130"):
        shop.undo(**PRUNE)
    assert "This undo is not complete" in shop.shown
    assert shop.undo(**PRUNE) == 1
    assert "may be the working one, so try it first" in shop.shown
