"""In a full history, an accident's copies outlive routine deletions, and those of other tenants."""

from datetime import UTC, datetime
from itertools import count
from random import Random
from typing import NamedTuple

import pytest

from countersign.features.undo.history.entry import HistoryEntry, ObjectLocation
from countersign.features.undo.history.eviction import (
    HistoryLimits,
    select_always_recorded_to_evict,
)
from tests.features.undo.history._recorded import COLLECTOR
from tests.support.objects import HOUR, MINUTE, NOW

MIB = 2**20
DAY = 24 * HOUR
WEEK = 7 * DAY
DEFAULT_LIMITS = HistoryLimits(128 * MIB, 20_000)
SCALE = 10
"""Most tests divide the limits and the rates by this number, which makes them faster."""
LIMITS = HistoryLimits(DEFAULT_LIMITS.max_bytes // SCALE, DEFAULT_LIMITS.max_entries // SCALE)
CAPACITY = 2600
"""About this many small entries fit into LIMITS."""
_numbers = count()


def delete(user, namespace, at=NOW, lifetime=MINUTE, **header):
    """Returns the entry of a deleted Secret."""
    name = f"object-{next(_numbers)}"
    place = ObjectLocation("", "v1", "secrets", namespace, name)
    entry = HistoryEntry(name, at, at + WEEK, "DELETE", place, name, username=user, always=True)
    return entry._replace(**{"created": at - lifetime, "size": 500, "sealed": True, **header})


def delete_namespace(user, name, at, lifetime, sizes):
    """Returns the entries of a namespace, and of one object in it for each of the sizes."""
    root = delete(user, "", at, lifetime, place=ObjectLocation("", "v1", "namespaces", "", name))
    contents = [
        delete(COLLECTOR, name, at + MINUTE, lifetime, size=size, namespace_uid=root.uid)
        for size in sizes
    ]
    return [root, *contents]


def build_work_of_agents(entries):
    """Returns one entry that takes the space of that many small ones."""
    size = entries * DEFAULT_LIMITS.max_bytes // DEFAULT_LIMITS.max_entries
    return delete("kiro", "sandbox", operation="UPDATE", always=False, size=size)


def select_evicted(entries, limits=LIMITS):
    return {entry.name for entry, _ in select_always_recorded_to_evict(entries, limits)}


def count_lost(accident, others):
    evicted = select_evicted([*accident, *others])
    assert evicted, "the history was to be full"
    return sum(entry.name in evicted for entry in accident)


class Workload(NamedTuple):
    """A cluster's routine deletions of one day, before they are divided by SCALE."""

    previews: int
    """Namespaces with 40 small objects and three Helm revisions, which live one to three days."""
    upgrades: int
    """Each prunes a Helm revision of 30 kB, which is four to six days old."""
    jobs: int
    """Each deletes two Secrets, which are some minutes old."""
    entries_of_agents: int = 0
    has_username_per_run: bool = False

    def choose_pipeline_user(self):
        return f"ci:run-{next(_numbers)}" if self.has_username_per_run else "ci"

    def simulate_day(self, start, random):
        def list_times(rate):
            return [start + random.random() * DAY for _ in range(rate // SCALE)]

        entries = []
        for at in list_times(self.previews):
            entries += delete_namespace(
                self.choose_pipeline_user(),
                f"preview-{next(_numbers)}",
                at,
                lifetime=random.uniform(1, 3) * DAY,
                sizes=[500] * 40 + [30_000] * 3,
            )
        for at in list_times(self.upgrades):
            namespace = random.choice(["prod", "staging", "dev"])
            lifetime = random.uniform(4, 6) * DAY
            entries.append(
                delete(self.choose_pipeline_user(), namespace, at, lifetime, size=30_000)
            )
        for at in list_times(self.jobs):
            entries += [delete("runner", "runners", at, 15 * MINUTE) for _ in range(2)]
        entries += [delete("cert-manager", "prod", at, size=1800) for at in list_times(20)]
        return entries


def pipeline_deletes_a_secret(workload):
    return [delete(workload.choose_pipeline_user(), "prod", lifetime=90 * DAY)]


def alice_deletes_a_secret(_workload):
    return [delete("alice", "prod", lifetime=90 * DAY)]


def alice_deletes_a_namespace(_workload):
    """It is not divided by SCALE, so that it stays larger than a preview."""
    return delete_namespace("alice", "shop", NOW, 90 * DAY, [500] * 150 + [30_000] * 10)


QUIET = Workload(previews=20, upgrades=100, jobs=500)
BUSY = Workload(previews=50, upgrades=200, jobs=1000)


@pytest.mark.parametrize(
    ("workload", "cause_accident", "becomes_full"),
    [
        (QUIET, pipeline_deletes_a_secret, False),
        (QUIET._replace(entries_of_agents=15_000), pipeline_deletes_a_secret, True),
        (BUSY, pipeline_deletes_a_secret, True),
        (BUSY, alice_deletes_a_secret, True),
        (BUSY._replace(has_username_per_run=True), alice_deletes_a_namespace, True),
        (BUSY._replace(has_username_per_run=True), pipeline_deletes_a_secret, True),
    ],
    ids=["quiet", "busy agents", "busy", "a person", "a username per run", "one of those runs"],
)
def test_copies_of_an_accident_stay_for_seven_days(workload, cause_accident, becomes_full):
    """Simulates the week before the accident and the week after it, and evicts once a day."""
    random = Random(1)
    accident = cause_accident(workload)
    agents = build_work_of_agents(workload.entries_of_agents // SCALE)
    stored = []
    all_evicted = set()
    for day in range(-7, 7):
        start = NOW + day * DAY
        if start == NOW:
            stored += accident
        stored = [entry for entry in stored if entry.until >= start + DAY]
        stored += workload.simulate_day(start, random)
        evicted = select_evicted([agents, *stored])
        stored = [entry for entry in stored if entry.name not in evicted]
        all_evicted |= evicted
        assert not evicted & {entry.name for entry in accident}, f"evicted on day {day + 1}"
    assert set(accident) <= set(stored)
    assert bool(all_evicted) == becomes_full


@pytest.mark.parametrize(
    ("entries_of_agents", "size", "fitting", "too_many"),
    [
        pytest.param(0, 500, 3700, 3720, id="objects"),
        pytest.param(0, MIB, 23, 24, id="MiB"),
        pytest.param(21_000, 500, 710, 720, id="objects beside busy agents"),
        pytest.param(21_000, MIB, 4, 5, id="MiB beside busy agents"),
    ],
)
def test_daily_rate_from_which_copies_go_early_is_as_the_manual_says(
    entries_of_agents, size, fitting, too_many
):
    agents = build_work_of_agents(entries_of_agents)
    week = [delete("ci", "previews", size=size) for _ in range(7 * too_many)]
    assert not select_evicted([agents, *week[: 7 * fitting]], DEFAULT_LIMITS)
    assert select_evicted([agents, *week], DEFAULT_LIMITS)


def flood(users, namespaces, lifetime=MINUTE):
    """Returns more deletions than fit, which come a day after NOW."""
    return [
        delete(
            users[number % len(users)], namespaces[number % len(namespaces)], NOW + DAY, lifetime
        )
        for number in range(CAPACITY + 100)
    ]


def number_names(prefix, how_many):
    return [f"{prefix}-{number}" for number in range(how_many)]


@pytest.mark.parametrize("lifetime", [MINUTE, 29 * DAY, 900 * DAY], ids=str)
@pytest.mark.parametrize(
    ("users", "namespaces"),
    [
        pytest.param(["mallory"], ["theirs"], id="one user"),
        pytest.param(["argo"], ["theirs"], id="the same account"),
        pytest.param(["mallory"], number_names("theirs", 50), id="many namespaces"),
        pytest.param(number_names("mallory", 50), ["theirs"], id="many usernames"),
    ],
)
def test_tenant_does_not_evict_even_the_short_lived_copies_of_another(users, namespaces, lifetime):
    ours = [delete("argo", "ours") for _ in range(20)]
    assert count_lost(ours, flood(users, namespaces, lifetime)) == 0


@pytest.mark.parametrize("lifetime", [MINUTE, 29 * DAY, 900 * DAY], ids=str)
def test_tenant_with_many_usernames_and_namespaces_does_not_evict_long_lived_copies(lifetime):
    ours = [delete("alice", "ours", lifetime=30 * DAY) for _ in range(20)]
    theirs = flood(number_names("mallory", 50), number_names("theirs", 50), lifetime)
    assert count_lost(ours, theirs) == 0


@pytest.mark.parametrize("large_users", range(2, 9))
def test_tenant_gains_nothing_by_putting_only_some_deletions_into_the_crowd(large_users):
    """It tries to make the crowd the largest user, while its namespace there counts as small."""
    ours = [delete("alice", "ours") for _ in range(100)]
    in_crowd = CAPACITY // 8 - 5
    theirs = flood(number_names("run", in_crowd), ["theirs"])[:in_crowd]
    theirs += flood(number_names("mallory", large_users), ["theirs"])[in_crowd + 100 :]
    assert count_lost(ours, theirs) == 0


def test_prune_of_very_old_objects_does_not_evict_a_later_accident_of_its_account():
    accident = [delete("argo", "ours", NOW + 2 * DAY, lifetime=30 * DAY) for _ in range(20)]
    assert count_lost(accident, flood(["argo"], number_names("theirs", 50), 900 * DAY)) == 0


def test_new_accident_with_young_objects_evicts_the_oldest_runs_of_the_crowd():
    accident = delete_namespace("alice", "shop", NOW + 2 * DAY, MINUTE, [500] * 250)
    assert count_lost(accident, flood(number_names("run", CAPACITY), ["runners"])) == 0


def test_large_accident_evicts_from_a_larger_crowd():
    accident = delete_namespace("alice", "shop", NOW, 90 * DAY, [500] * 1000)
    runs = flood(number_names("run", CAPACITY), number_names("preview", 100))
    assert count_lost(accident, runs) == 0


def test_new_owner_that_had_adopted_an_old_object_counts_as_long_lived():
    owner = delete("ci", "prod")
    adopted = delete(COLLECTOR, "prod", lifetime=90 * DAY, owners=(owner.uid,))
    assert count_lost([owner, adopted], flood(["ci"], ["prod"])) == 0


def test_copy_without_a_creation_time_counts_as_long_lived():
    assert count_lost([delete("ci", "prod", created=None)], flood(["ci"], ["prod"])) == 0


@pytest.mark.parametrize(
    "times",
    [
        {"created": datetime.max.replace(tzinfo=UTC)},
        {"created": datetime.min.replace(tzinfo=UTC)},
        {"at": datetime.max.replace(tzinfo=UTC)},
    ],
    ids=str,
)
def test_impossible_time_in_one_header_does_not_stop_evictions(times):
    odd = delete("ci", "prod")._replace(**times)
    assert select_evicted([odd, *flood(["ci"], ["prod"])])
