"""How `undo` reads owners outside the plan. Objects that are restored together share a read."""

from contextlib import suppress
from threading import Barrier, BrokenBarrierError

import pytest

from countersign.cli.cluster.kubectl import KubectlError
from countersign.features.undo.cli.apply import owners
from countersign.features.undo.cli.read.dependents import find_owners_of_claims
from countersign.kube.document import get_namespace, get_owner_uids, get_uid
from tests.features.undo.cli._databases import owned_by
from tests.features.undo.cli._history import FORBIDDEN, TIMEOUT, build


def delete_dependents(shop, *their_owners):
    dependents = []
    for number, owner in enumerate(their_owners):
        dependents.append(shop.create(build("ConfigMap", f"c{number}", metadata=owned_by(owner))))
        shop.delete(dependents[-1])
    return dependents


def make_reads_overlap(monkeypatch, seconds, errors=()):
    """Lets a read of an owner wait for a second one. The barrier breaks if none comes in time."""
    barrier = Barrier(2, timeout=seconds)
    answers = iter(errors)
    read_owner = owners.read_owner

    def read_slowly(*arguments):
        with suppress(BrokenBarrierError):
            barrier.wait()
        if answer := next(answers, None):
            raise KubectlError(answer, answer)
        return read_owner(*arguments)

    monkeypatch.setattr(owners, "read_owner", read_slowly)
    return barrier


@pytest.fixture
def owner(shop):
    return shop.create(build("Ledger", "ledger"))


def test_forbidden_owner_gets_one_warning(shop, owner, monkeypatch):
    delete_dependents(shop, owner, owner)
    make_reads_overlap(monkeypatch, 0.3, [FORBIDDEN, FORBIDDEN])
    shop.undo()
    assert shop.shown.count("cannot be read, so its objects are restored without it") == 1


def test_failed_read_is_not_shared(shop, owner, monkeypatch):
    dependents = delete_dependents(shop, owner, owner)
    make_reads_overlap(monkeypatch, 0.3, [TIMEOUT])
    assert shop.undo() == 1
    [restored] = filter(None, map(shop.read, dependents))
    assert get_owner_uids(restored) == {get_uid(owner)}


def test_different_owners_are_read_at_the_same_time(shop, owner, monkeypatch):
    delete_dependents(shop, owner, shop.create(build("Ledger", "other")))
    barrier = make_reads_overlap(monkeypatch, 30)
    assert shop.undo() == 0
    assert not barrier.broken


def test_false_name_does_not_hide_the_owners_above_a_pvcs_real_owner(shop, owner):
    middle = shop.create(build("ConfigMap", "middle", metadata=owned_by(owner)))
    [real] = owned_by(middle)["ownerReferences"]
    references = {"ownerReferences": [real | {"name": "false"}, real]}
    claim = shop.create(build("PersistentVolumeClaim", "data", metadata=references))
    assert get_uid(owner) in find_owners_of_claims(shop, get_namespace(claim))
