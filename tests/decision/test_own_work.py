"""Own work, from memory and after a count. Whole reviews are in tests/webhook/test_own_work.py."""

from dataclasses import replace
from datetime import timedelta

import pytest

from countersign.api.types import Change, Losses, Target
from countersign.decision.classify import Deletion
from countersign.decision.own_work import is_own_work, maker
from tests.support.objects import HOUR, KIRO, NOW, environment, snapshot

NOTE = {"kube-countersign.dev/created-by": KIRO}
LABEL = {"kube-countersign.dev/agent": "kiro"}
NAMESPACE = Deletion(Target("", "v1", "namespaces", "x", uid="u"), Change("sha256:x"), {}, NOTE, "")
DEPLOYMENT = Deletion(
    Target("apps", "v1", "deployments", "web", "x", "u"), Change("sha256:x"), LABEL, NOTE, "x"
)
CLAIM = replace(DEPLOYMENT, target=Target("", "v1", "persistentvolumeclaims", "data", "x", "u"))
VOLUME = replace(DEPLOYMENT, target=Target("", "v1", "persistentvolumes", "data", uid="u"))
FRESH = environment(own_work=HOUR)
MINE, NOBODY_LOOKED = frozenset({KIRO}), None


def own(deletion, losses=None, *, at=FRESH, created=NOW, by=KIRO, now=NOW):
    return is_own_work(
        at, deletion, created, frozenset(filter(None, [by])), now, losses, snapshot()
    )


@pytest.mark.parametrize("deletion", [NAMESPACE, DEPLOYMENT, CLAIM])
def test_it_is_young_and_of_ones_own_making(deletion):
    assert own(deletion)
    assert own(deletion, now=NOW + HOUR)
    assert not own(deletion, now=NOW + HOUR + timedelta(seconds=1))
    assert not own(deletion, created=None)
    assert not own(deletion, at=environment())
    assert not own(deletion, by="system:serviceaccount:agents:rogue")
    assert not own(deletion, by=KIRO.upper()), "in other letters nobody is freed"
    assert not own(replace(deletion, annotations={}), by="")


@pytest.mark.parametrize("deletion", [NAMESPACE, DEPLOYMENT, CLAIM])
def test_a_count_confirms_it_only_if_all_that_goes_is_ones_own(deletion):
    assert own(deletion, Losses(1, makers=MINE))
    assert not own(deletion, Losses(1, makers=MINE | {""}))
    assert not own(deletion, Losses(1, makers=frozenset({"erin@example.com"})))
    assert not own(deletion, Losses(1, makers=NOBODY_LOOKED))
    assert not own(deletion, Losses(None, makers=frozenset())), (
        "its controller may delete what nobody can count"
    )


def test_volumes_are_nobodys():
    assert not own(VOLUME)


def test_only_a_checked_note_names_the_maker():
    assert maker(LABEL, NOTE) == maker({"kube-countersign.dev/made-by": "person"}, NOTE) == KIRO
    assert maker({}, NOTE) == maker({"agent": "kiro"}, NOTE) == maker(LABEL, {}) == ""
