"""Watches against a simulated API server: synced before anything is decided, and what breaks
them.
"""

import asyncio
import json
import logging
from typing import Any
from weakref import WeakSet

import pytest

from countersign.api.types import Cluster
from countersign.cache.informer import Informer, WatchedState
from countersign.cache.store import ClusterStore
from countersign.kube.client import MOST_OBJECTS
from countersign.kube.document import text
from countersign.kube.errors import UnableError
from tests.contract._apis import NAMESPACES, RUBBISH, status
from tests.support.background import running
from tests.support.contracts import ENVIRONMENT, Site
from tests.support.objects import NOW
from tests.support.simulated_api import until
from tests.support.world import path_of


class Time:
    """Real time, and a jump."""

    def __init__(self):
        self.jump = 0.0

    def now(self):
        return NOW

    def monotonic(self):
        return asyncio.get_running_loop().time() + self.jump


@pytest.fixture(autouse=True)
def impatient(monkeypatch, caplog):
    monkeypatch.setattr("countersign.cache.informer._FIRST_PAUSE", 0.02)
    monkeypatch.setattr("countersign.cache.informer._LONGEST_PAUSE", 0.05)
    caplog.set_level(logging.CRITICAL)


def environments(site):
    return set(site.state.snapshot().environments)


def unable(state):
    """Why nothing can be decided by it."""
    try:
        state.snapshot()
    except UnableError as error:
        return str(error)
    return ""


async def test_nothing_is_decided_before_all_kinds_are_synced(api, server, world):
    server.answer("/reviewers", 500, status(500), times=5)
    site = Site(api, world=world)
    async with running(site.watches.run()):
        await until(lambda: len(site.watches.ages()) == 5)
        assert "reviewers are not synced" in unable(site.state)
        await until(lambda: len(site.watches.ages()) == 6)
        assert not unable(site.state)


async def test_rubbish_is_not_synced(api, server, world):
    world.create("protectedenvironments", "default", spec=ENVIRONMENT)
    for body in RUBBISH:
        server.answer("/protectedenvironments", 200, body)
    async with Site(api, world=world).running() as site:
        assert environments(site) == {"default"}
        assert not any(canned.times for canned in server.canned), "it asked again after each"


async def test_thousands_are_listed_in_parts(api, server, world):
    """Whole they would take more memory than a small pod has.

    What a later list lacks is gone all the same.
    """
    for number in range(2 * MOST_OBJECTS + 1):
        world.create("namespaces", f"n-{number}")
    async with Site(api, world=world).running() as site:
        known = site.state.snapshot().namespaces
        assert {f"n-{number}" for number in range(2 * MOST_OBJECTS + 1)} <= set(known)
        lists = [
            asked
            for asked in server.asked
            if asked.path == NAMESPACES and "watch" not in asked.query
        ]
        assert [asked.query.get("continue") for asked in lists] == [
            None,
            str(MOST_OBJECTS),
            str(2 * MOST_OBJECTS),
        ]
        assert all(
            asked.query["limit"] == str(MOST_OBJECTS) and "resourceVersion" not in asked.query
            for asked in lists
        )
        world.delete("namespaces", "n-0")
        server.forgets = world.latest
        server.cut_watches()
        await until(lambda: "n-0" not in site.state.snapshot().namespaces)


async def test_large_objects_come_in_smaller_parts(api, server, world):
    """An agent may write a megabyte into each: 250 at once would be more than a pod has."""
    for number in range(10):
        world.create("namespaces", f"n-{number}", annotations={"x": "y" * 600_000})
    async with Site(api, world=world).running() as site:
        known = site.state.snapshot().namespaces
        assert {f"n-{number}" for number in range(10)} <= set(known)
        lists = [
            asked
            for asked in server.asked
            if asked.path == NAMESPACES and "watch" not in asked.query
        ]
        assert [int(asked.query["limit"]) for asked in lists][:5] == [250, 62, 15, 3, 6]
        assert all(asked.headers["Accept-Encoding"] == "identity" for asked in lists), (
            "compressed they would seem small"
        )


async def test_one_part_at_a_time_is_in_memory(api, world, monkeypatch):
    """As many as 150,000 rules fit into a Role.

    Parsed they take a third of the operator's memory.
    """

    class Tree(dict[str, Any]):
        __hash__ = object.__hash__

    alive, found = WeakSet[Tree](), list[int]()

    def noted(members):
        tree = Tree(members)
        if "annotations" in tree:
            alive.add(tree)
        return tree

    def parse(raw):
        found.append(len(alive))
        return json.loads(raw, object_hook=noted)

    monkeypatch.setattr("countersign.kube.client.parse", parse)
    for number in range(10):
        world.create("namespaces", f"n-{number}", annotations={"x": "y" * 600_000})
    async with Site(api, world=world).running() as site:
        world.create("namespaces", "later", annotations={"x": "y"})
        await until(lambda: "later" in site.state.snapshot().namespaces)
        assert len(alive) == 0
    assert set(found) == {0}


async def test_a_watch_that_breaks_goes_on_where_it_was(api, server, world):
    async with Site(api, world=world).running() as site:
        for number in range(3):
            server.cut_watches()
            world.create("protectedenvironments", f"e{number}", spec=ENVIRONMENT)
            await until(lambda number=number: f"e{number}" in environments(site))
        assert environments(site) == {"e0", "e1", "e2"}
        versions = [
            int(asked.query["resourceVersion"])
            for asked in server.asked
            if asked.query.get("watch") and "environments" in asked.path
        ]
        second = world.objects[path_of("protectedenvironments", "e1")]
        assert versions == sorted(versions)
        assert versions[-1] >= int(second["metadata"]["resourceVersion"]), (
            "the last one goes on from what was heard before it broke"
        )


async def test_a_watch_that_says_nothing_and_ends_is_no_sign_of_life(api, server, world):
    """A proxy's empty 200, asked again and again, must not look as if all were well."""
    server.answer("watch=true", 200, b"", times=10**9)
    async with Site(api, world=world, stale_after=1.0).running() as site:
        await until(lambda: "has received nothing" in unable(site.state))
        assert len(server.asked) < 300, "and not as fast as the network carries it"


async def test_a_watch_that_is_too_old_lists_anew(api, server, world):
    world.create("protectedenvironments", "old", spec=ENVIRONMENT)
    async with Site(api, world=world).running() as site:
        del world.objects[path_of("protectedenvironments", "old")]  # an event that nobody will hear
        world.create("protectedenvironments", "new", spec=ENVIRONMENT)
        server.forgets = world.latest + 1
        world.create("namespaces", "later")
        server.cut_watches()
        await until(lambda: environments(site) == {"new"})


async def test_a_watch_that_is_always_too_old_lists_ever_less_often_and_tells(
    api, server, world, caplog
):
    caplog.set_level(logging.WARNING)
    server.forgets = 10**9
    async with Site(api, world=world).running() as site:
        await until(lambda: NAMESPACES in site.watches.faults)
        server.asked.clear()
        await asyncio.sleep(1)
        await until(lambda: "too old" in site.watches.faults.get(NAMESPACES, ""))
    lists = [
        asked for asked in server.asked if asked.path == NAMESPACES and "watch" not in asked.query
    ]
    assert len(lists) <= 20, "one in 0.05 s, the longest pause here"
    assert caplog.text.count("watching namespaces") == 1


async def test_watches_that_end_early_are_not_opened_without_a_pause(api, server, world):
    server.answer(
        "watch=true",
        200,
        b'{"type": "BOOKMARK", "object": {"metadata": {"resourceVersion": "9"}}}\n',
        times=10**9,
    )
    async with Site(api, world=world).running():
        server.asked.clear()
        await asyncio.sleep(1)
    assert len(server.asked) <= 6 * 20


async def test_an_object_that_breaks_a_listener_ends_nothing(api, world):
    """Until every listener has it, nothing is decided by its collection."""
    site, is_broken, heard = Site(api, world=world), True, list[str]()

    def listen(_, document):
        if is_broken and document["metadata"]["name"] == "odd":
            raise TypeError("odd")
        heard.append(document["metadata"]["name"])

    site.watches.follow(NAMESPACES, listen)
    async with site.running():
        world.create("namespaces", "odd")
        await until(lambda: "odd" in site.watches.faults.get(NAMESPACES, ""))
        assert "namespaces are not synced" in unable(site.state)
        is_broken = False
        await until(lambda: "odd" in heard and NAMESPACES in site.watches.listed)
        assert "odd" in site.state.snapshot().namespaces


async def test_after_a_gap_listeners_hear_what_differs_and_what_is_gone(api, server, world):
    for name in ("same", "changed", "gone"):
        world.create("namespaces", name)
    site, heard = Site(api, world=world), list[tuple[str, str]]()
    site.watches.follow(
        NAMESPACES, lambda event, document: heard.append((event, document["metadata"]["name"]))
    )
    async with site.running():
        heard.clear()
        server.silent = True
        world.update(
            "namespaces", "changed", lambda document: document["metadata"].update(labels={"a": "b"})
        )
        world.delete("namespaces", "gone")
        server.forgets = world.latest
        server.cut_watches()
        await until(lambda: len(heard) > 1)
    assert heard == [("MODIFIED", "changed"), ("DELETED", "gone")]


async def test_a_kind_that_is_not_served_is_told_once_and_asked_for_again(
    api, server, world, caplog
):
    caplog.set_level(logging.WARNING)
    path, heard = "/apis/example.com/v1/things", list[str]()
    server.answer(path, 404, status(404), times=3)
    world.create("things", "a")
    site = Site(api, world=world)
    site.watches.follow(path, lambda _, document: heard.append(document["metadata"]["name"]))
    async with site.running():
        await until(lambda: heard == ["a"])
        assert site.watches.faults == {}
    assert caplog.text.count("watching things") == 1


async def test_a_watch_that_talks_rubbish_is_taken_up_again(api, server, world):
    world.create("protectedenvironments", "there", spec=ENVIRONMENT)
    for line in (
        b"rubbish",
        b"[]",
        b"{}",
        b'{"type": "ADDED"}',
        b'{"type": "ODD", "object": {"metadata": {"resourceVersion": "1"}}}',
        b'{"type": "DELETED", "object": {}}',
        b'{"type": "ERROR"}',
        b'{"type": "ERROR", "object": {"code": 500}}',
    ):
        server.answer("/protectedenvironments.*watch=true", 200, line + b"\n")
    async with Site(api, world=world).running() as site:
        world.create("protectedenvironments", "later", spec=ENVIRONMENT)
        await until(lambda: "later" in environments(site))
        assert environments(site) == {"there", "later"}
        assert not any(canned.times for canned in server.canned), "it asked again after each"


async def test_the_largest_object_does_not_stop_a_watch(api, world):
    """1.5 MB of `<` fit into etcd, and the API server writes six characters for each."""
    async with Site(api, world=world).running() as site:
        world.create("namespaces", "large", annotations={"x": "y" * 9_000_000})
        await until(lambda: "large" in site.state.snapshot().namespaces)


async def test_an_api_server_that_goes_silent_is_noticed_and_quiet_is_not_silence(api, server):
    """Where nothing happens in the cluster, and no bookmark comes, the ends of watches say that all
    is well.
    """
    clock = Time()
    watches = Informer(api, clock, stale_after=30)
    state = WatchedState(watches, ClusterStore("c"))
    server.silent = True
    async with running(watches.run()):
        for _ in range(4):
            await until(lambda: server.watching == 6)
            clock.jump += 10
            server.end_watches()
            await until(lambda: max(watches.ages().values()) < 9)
            assert not unable(state)
        await until(lambda: server.watching == 6)
        clock.jump += 31
        assert "has received nothing" in unable(state)
        server.end_watches()
        await until(lambda: max(watches.ages().values()) < 9)
        assert not unable(state)


async def test_a_setting_that_cannot_be_read_stops_decisions_until_it_is_mended(api, world):
    async with Site(api, world=world).running() as site:
        world.create("protectedenvironments", "odd", spec={"protectFrom": "Somebody"})
        await until(lambda: "odd" in unable(site.state))
        world.update(
            "protectedenvironments", "odd", lambda doc: doc["spec"].update(protectFrom="Agents")
        )
        await until(lambda: not unable(site.state) and "odd" in environments(site))
        world.update(
            "protectedenvironments", "odd", lambda doc: doc["spec"].update(protectFrom="Nobody")
        )
        await until(lambda: "odd" in unable(site.state))
        world.delete("protectedenvironments", "odd")
        await until(lambda: not unable(site.state))


async def test_a_request_that_cannot_be_read_is_as_absent(api, world):
    world.create("changerequests", "odd", spec={"what": "ever"})
    async with Site(api, world=world).running() as site:
        assert site.state.snapshot().requests == {}


@pytest.mark.parametrize(("given", "name"), [("", "cluster-1a2b3c4d"), ("prod-eu-1", "prod-eu-1")])
def test_a_cluster_without_a_name_is_called_after_its_uid(given, name):
    uid = "1a2b3c4d-0000-4000-8000-000000000001"
    store = ClusterStore(given)
    store.apply("namespaces", "ADDED", {"metadata": {"name": "kube-system", "uid": uid}})
    assert store.snapshot().cluster == Cluster(name, uid)
    store.apply(
        "namespaces",
        "MODIFIED",
        {"metadata": {"name": "kube-system", "uid": uid, "labels": {"a": "b"}}},
    )
    assert store.snapshot().cluster.name == name


def test_a_store_without_the_cluster_cannot_say_whose_it_is():
    with pytest.raises(UnableError, match="kube-system"):
        ClusterStore("c").snapshot()


# ── events that somebody else brings ──────────────────────────────────────────────────────────────


async def test_events_of_others_are_taken_and_what_they_missed_is_found(api, world):
    told = []
    watches = Informer(api, Time(), stale_after=3, brought=[NAMESPACES])
    watches.follow(
        NAMESPACES, lambda event, document: told.append((event, document["metadata"]["name"]))
    )
    world.create("namespaces", "shop")
    world.create("namespaces", "gone")
    async with running(watches.run()):
        await until(lambda: NAMESPACES in watches.listed)
        told.clear()
        watches.heard(
            NAMESPACES, "MODIFIED", {"metadata": {"name": "shop", "resourceVersion": "1"}}
        )
        assert told == [], "older than the list"
        watches.heard(
            NAMESPACES, "MODIFIED", {"metadata": {"name": "shop", "resourceVersion": "1000000"}}
        )
        assert told == [("MODIFIED", "shop")]
        told.clear()
        world.delete("namespaces", "gone")
        await until(lambda: ("DELETED", "gone") in told)


async def test_a_list_does_not_overwrite_what_was_told_meanwhile(api, world):
    """An agent that is registered while a list is under way would be gone until the next one."""
    told = []
    watches = Informer(api, Time(), stale_after=3, brought=[NAMESPACES])

    def hear(event, document):
        name = text(document, "metadata", "name")
        told.append((event, name))
        if name == "first":
            watches.heard(
                NAMESPACES,
                "MODIFIED",
                {"metadata": {"name": "second", "resourceVersion": "1000000"}},
            )
            watches.heard(
                NAMESPACES, "ADDED", {"metadata": {"name": "third", "resourceVersion": "1000001"}}
            )

    watches.follow(NAMESPACES, hear)
    world.create("namespaces", "first")
    world.create("namespaces", "second")
    async with running(watches.run()):
        await until(lambda: NAMESPACES in watches.listed)
        assert [event for event in told if event[1] in ("second", "third")] == [
            ("MODIFIED", "second"),
            ("ADDED", "third"),
        ]


async def test_who_writes_by_the_state_waits_for_labels_that_are_newly_selected(api, server, world):
    """Else the operator would take labels of protection away that namespaces should keep."""
    watches = Informer(api, Time(), stale_after=30)
    state = WatchedState(watches, ClusterStore("c"), whole=True)
    async with running(watches.run()):
        await until(lambda: len(watches.ages()) == 6)
        server.answer(NAMESPACES, 429, status(429), times=3)
        world.create(
            "protectedenvironments",
            "gold",
            spec={**ENVIRONMENT, "namespaces": {"selector": {"matchLabels": {"new": "key"}}}},
        )
        await until(lambda: len(watches.ages()) == 5)
        assert "namespaces are not synced" in unable(state)
        await until(lambda: len(watches.ages()) == 6)
        assert "gold" in state.snapshot().environments


async def test_of_some_collections_only_metadata_is_fetched(api, server, world):
    world.create("persistentvolumeclaims", "old", namespace="shop", spec={})
    watches, heard = Informer(api, Time(), stale_after=30), list[str]()
    watches.follow(
        "/api/v1/persistentvolumeclaims",
        lambda _, claim: heard.append(claim["metadata"]["name"]),
        metadata=True,
    )
    async with running(watches.run()):
        await until(lambda: server.watching == 1)
        world.create("persistentvolumeclaims", "new", namespace="shop", spec={})
        await until(lambda: heard == ["old", "new"])
    listing, watching = (asked.headers["Accept"] for asked in server.asked)
    assert "as=PartialObjectMetadataList;" in listing
    assert "as=PartialObjectMetadata;" in watching
