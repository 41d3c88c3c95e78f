"""What controllers would delete in an agent's place: policies/data_deletion.py."""

from dataclasses import replace

import pytest

from tests.policies._cluster import ALICE, ALL, COLLECTOR, DEPLOYER, KIRO, MARKED
from tests.policies._cluster import thing as unmarked
from tests.support.admission import Ask, refusals

CLAIM = {"namespace": "payments", "name": "ledger", "uid": "u1"}


def thing(name="x", spec=None, **metadata):
    return unmarked(name, spec, labels=MARKED, **metadata)


def _volume(user, old, new):
    before, after = ({"claimRef": each} if each else {} for each in (old, new))
    return refusals(
        ALL,
        Ask(user, "UPDATE", "persistentvolumes", object=thing(spec=after), old=thing(spec=before)),
    )


@pytest.mark.parametrize(
    "new",
    [
        None,
        CLAIM | {"uid": "u2"},
        CLAIM | {"name": "ghost"},
        CLAIM | {"namespace": "kube-system"},
        {"name": "ledger"},
    ],
)
def test_agents_set_no_volume_free(new):
    [said] = _volume(KIRO, CLAIM, new)
    assert "claimRef" in said
    assert _volume(ALICE, CLAIM, new) == []


@pytest.mark.parametrize("old", [None, CLAIM])
def test_a_volume_that_is_nobodys_or_stays_whose_it_is(old):
    assert _volume(KIRO, old, CLAIM | {"resourceVersion": "2"}) == []
    assert _volume(KIRO, None, None) == []


def _written(resource, policy, new, old=None, *, user=KIRO, group="", **spec):
    """What is said to a new object, or to one that had the policy `old`."""
    before = thing(spec={policy: old}) if old else None
    return refusals(
        ALL,
        Ask(
            user,
            "UPDATE" if old else "CREATE",
            resource,
            object=thing(spec={policy: new} | spec),
            old=before,
            group=group,
        ),
    )


@pytest.mark.parametrize(
    ("group", "resource", "policy"),
    [
        ("", "persistentvolumes", "persistentVolumeReclaimPolicy"),
        ("snapshot.storage.k8s.io", "volumesnapshotcontents", "deletionPolicy"),
        ("groupsnapshot.storage.k8s.io", "volumegroupsnapshotcontents", "deletionPolicy"),
    ],
)
def test_agents_write_none_that_deletes_its_disk(group, resource, policy):
    """A new one may name somebody's disk; its claim is gone, or it is deleted at once."""
    for old in (None, "Retain"):
        [said] = _written(resource, policy, "Delete", old, group=group)
        assert f"Keep spec.{policy} at Retain" in said
        assert _written(resource, policy, "Retain", old, group=group) == []
        for user in (ALICE, DEPLOYER):
            assert _written(resource, policy, "Delete", old, user=user, group=group) == []
    for new in ("Delete", "Retain"):
        assert _written(resource, policy, new, "Delete", group=group) == []


def test_a_scrubbed_disk_is_a_lost_one():
    for old in (None, "Retain", "Delete"):
        assert _written("persistentvolumes", "persistentVolumeReclaimPolicy", "Recycle", old)


def test_agents_give_no_claim_to_a_volume_that_would_be_reclaimed():
    [said] = _written(
        "persistentvolumes", "persistentVolumeReclaimPolicy", "Delete", "Delete", claimRef=CLAIM
    )
    assert "claimRef" in said
    for old in (None, "Retain", "Delete"):
        assert (
            _written(
                "persistentvolumes", "persistentVolumeReclaimPolicy", "Retain", old, claimRef=CLAIM
            )
            == []
        )


def _set(user, old, new):
    before, after = (
        thing(spec={"persistentVolumeClaimRetentionPolicy": each} if each else {})
        for each in (old, new)
    )
    return refusals(
        ALL, Ask(user, "UPDATE", "statefulsets", object=after, old=before, group="apps")
    )


@pytest.mark.parametrize("when", ["whenDeleted", "whenScaled"])
def test_agents_turn_no_stateful_set_to_delete(when):
    [said] = _set(KIRO, {when: "Retain"}, {when: "Delete"})
    assert "Retain" in said
    assert len(_set(KIRO, None, {when: "Delete"})) == 1
    assert _set(KIRO, {when: "Delete"}, {when: "Delete"}) == []
    assert _set(KIRO, {when: "Delete"}, {when: "Retain"}) == []
    assert _set(ALICE, None, {when: "Delete"}) == []


def _set_of(replicas, when_scaled="Delete", start=0):
    policy = {"whenScaled": when_scaled}
    return thing(
        "ledger",
        {
            "replicas": replicas,
            "persistentVolumeClaimRetentionPolicy": policy,
            "ordinals": {"start": start},
        },
    )


@pytest.mark.parametrize(("replicas", "start"), [(2, 0), (0, 0), (3, 1), (3, 9), (9, 1)])
def test_agents_take_no_ordinal_from_one_that_drops_their_claims(replicas, start):
    asked = Ask(
        KIRO,
        "UPDATE",
        "statefulsets",
        old=_set_of(3),
        object=_set_of(replicas, start=start),
        group="apps",
    )
    [said] = refusals(ALL, asked)
    assert "whenScaled to Retain, then" in said
    assert (
        refusals(
            ALL, replace(asked, old=_set_of(3, "Retain"), object=_set_of(replicas, "Retain", start))
        )
        == []
    )
    assert refusals(ALL, replace(asked, object=_set_of(replicas, "Retain", start))) == [], (
        "told to retain in the same breath"
    )
    for user in (ALICE, DEPLOYER, COLLECTOR):
        assert refusals(ALL, replace(asked, user=user)) == []


@pytest.mark.parametrize(("replicas", "start"), [(3, 2), (4, 2), (5, 0), (5, 1)])
def test_they_may_add_some(replicas, start):
    asked = Ask(
        KIRO,
        "UPDATE",
        "statefulsets",
        old=_set_of(3, start=2),
        object=_set_of(replicas, start=start),
        group="apps",
    )
    assert refusals(ALL, asked) == []
