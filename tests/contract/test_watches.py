"""Tests for watches against a simulated API server: they sync before any decision, and recover from
failures.
"""

import asyncio
import json
import logging
from typing import Any
from weakref import WeakSet

import pytest

from countersign.api.types import Cluster
from countersign.cache import informer
from countersign.cache.informer import Informer, WatchedState
from countersign.cache.store import ClusterCache
from countersign.kube.client import MAX_PAGE_OBJECTS
from countersign.kube.document import ALTERED, get_alteration, get_name, get_string
from countersign.kube.errors import CannotDecideError
from tests.contract._apis import NAMESPACES, RUBBISH, build_status_body, record_sleeps
from tests.support.background import run_in_background
from tests.support.contracts import ENVIRONMENT, AdaptersUnderTest
from tests.support.objects import NOW
from tests.support.simulated_api import wait_until
from tests.support.world import build_api_path

BOOKMARK = b'{"type": "BOOKMARK", "object": {"metadata": {"resourceVersion": "1"}}}\n'


class JumpingClock:
    """A clock that follows real time, plus an adjustable offset."""

    def __init__(self):
        self.jump = 0.0

    def now(self):
        return NOW

    def monotonic(self):
        return asyncio.get_running_loop().time() + self.jump


@pytest.fixture(autouse=True)
def impatient(monkeypatch, caplog):
    monkeypatch.setattr("countersign.cache.informer._INITIAL_BACKOFF", 0.02)
    monkeypatch.setattr("countersign.cache.informer._MAX_BACKOFF", 0.05)
    caplog.set_level(logging.CRITICAL)


def get_environment_names(site):
    return set(site.state.snapshot().environments)


def get_snapshot_error(state):
    """Returns why the cache cannot be used for decisions, or "" if it can."""
    try:
        state.snapshot()
    except CannotDecideError as error:
        return str(error)
    return ""


async def test_cache_is_unusable_until_all_kinds_are_synced(api, server, world):
    server.queue_response("/reviewers", 500, build_status_body(500), times=5)
    site = AdaptersUnderTest(api, world=world)
    async with run_in_background(site.watches.run()):
        await wait_until(lambda: len(site.watches.synced_paths) == 5)
        assert "reviewers are not synced" in get_snapshot_error(site.state)
        await wait_until(lambda: len(site.watches.synced_paths) == 6)
        assert not get_snapshot_error(site.state)


async def test_malformed_list_response_is_retried_and_does_not_count_as_synced(api, server, world):
    world.create("protectedenvironments", "default", spec=ENVIRONMENT)
    for body in RUBBISH:
        server.queue_response("/protectedenvironments", 200, body)
    async with AdaptersUnderTest(api, world=world).running() as site:
        assert get_environment_names(site) == {"default"}
        assert not any(canned.times for canned in server.canned), "it asked again after each"


async def test_large_collections_are_listed_in_pages(api, server, world):
    """One unpaged list would need more memory than a small pod has.

    An object that is missing from a later list must still be removed from the cache.
    """
    for number in range(2 * MAX_PAGE_OBJECTS + 1):
        world.create("namespaces", f"n-{number}")
    async with AdaptersUnderTest(api, world=world).running() as site:
        known = site.state.snapshot().namespaces
        assert {f"n-{number}" for number in range(2 * MAX_PAGE_OBJECTS + 1)} <= set(known)
        lists = [
            asked
            for asked in server.asked
            if asked.path == NAMESPACES and "watch" not in asked.query
        ]
        assert [asked.query.get("continue") for asked in lists] == [
            None,
            str(MAX_PAGE_OBJECTS),
            str(2 * MAX_PAGE_OBJECTS),
        ]
        assert all(
            asked.query["limit"] == str(MAX_PAGE_OBJECTS) and "resourceVersion" not in asked.query
            for asked in lists
        )
        world.delete("namespaces", "n-0")
        server.forgets = world.latest
        server.cut_watches()
        await wait_until(lambda: "n-0" not in site.state.snapshot().namespaces)


async def test_page_size_recovers_after_one_large_object(api, world):
    world.create("configmaps", "a", namespace="shop", data={"x": "y" * 2_100_000})
    for number in range(7):
        world.create("configmaps", f"b-{number}", namespace="shop")
    pages = api.list_pages("/api/v1/namespaces/shop/configmaps")
    found = [(len(page.objects), page.has_more) async for page in pages]
    assert found == [(1, True), (1, True), (2, True), (4, False)]


async def test_page_size_grows_from_the_first_limit(api, world):
    for number in range(6):
        world.create("configmaps", f"a-{number}", namespace="shop")
    pages = api.list_pages("/api/v1/namespaces/shop/configmaps", first_limit=2)
    assert [len(page.objects) async for page in pages] == [2, 4]


async def test_selector_is_sent_with_every_page(api, server, world):
    for number in range(3):
        world.create("configmaps", f"a-{number}", namespace="shop", labels={"app": "web"})
    selectors = {"labelSelector": "app=web"}
    pages = api.list_pages("/api/v1/namespaces/shop/configmaps", selectors=selectors, first_limit=1)
    assert [len(page.objects) async for page in pages] == [1, 2]
    assert [asked.query.get("labelSelector") for asked in server.asked] == ["app=web"] * 2


async def test_page_size_shrinks_for_large_objects(api, server, world):
    """An agent can write a megabyte into each object, so 250 at once would exceed a pod's memory."""
    for number in range(10):
        world.create("namespaces", f"n-{number}", annotations={"x": "y" * 600_000})
    async with AdaptersUnderTest(api, world=world).running() as site:
        known = site.state.snapshot().namespaces
        assert {f"n-{number}" for number in range(10)} <= set(known)
        lists = [
            asked
            for asked in server.asked
            if asked.path == NAMESPACES and "watch" not in asked.query
        ]
        assert [int(asked.query["limit"]) for asked in lists][:5] == [250, 62, 15, 3, 3]
        assert all(asked.headers["Accept-Encoding"] == "identity" for asked in lists), (
            "compressed they would seem small"
        )


async def test_only_one_list_page_is_in_memory_at_a_time(api, world, monkeypatch):
    """A Role can hold 150,000 rules.

    Once parsed, they take a third of the operator's memory.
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

    monkeypatch.setattr("countersign.kube.client.parse_api_json", parse)
    for number in range(10):
        world.create("namespaces", f"n-{number}", annotations={"x": "y" * 600_000})
    async with AdaptersUnderTest(api, world=world).running() as site:
        world.create("namespaces", "later", annotations={"x": "y"})
        await wait_until(lambda: "later" in site.state.snapshot().namespaces)
        assert len(alive) == 0
    assert set(found) == {0}


async def test_broken_watch_resumes_from_its_last_resource_version(api, server, world):
    async with AdaptersUnderTest(api, world=world).running() as site:
        for number in range(3):
            server.cut_watches()
            world.create("protectedenvironments", f"e{number}", spec=ENVIRONMENT)
            await wait_until(lambda number=number: f"e{number}" in get_environment_names(site))
        assert get_environment_names(site) == {"e0", "e1", "e2"}
        versions = [
            int(asked.query["resourceVersion"])
            for asked in server.asked
            if asked.query.get("watch") and "environments" in asked.path
        ]
        second = world.objects[build_api_path("protectedenvironments", "e1")]
        assert versions == sorted(versions)
        assert versions[-1] >= int(second["metadata"]["resourceVersion"]), (
            "the last one goes on from what was heard before it broke"
        )


@pytest.mark.parametrize(
    ("pattern", "status", "body", "error"),
    [
        pytest.param("", 403, build_status_body(403), "", id="never synced"),
        pytest.param("", 404, build_status_body(404), "", id="a core kind is not found"),
        pytest.param(".*watch=true", 403, build_status_body(403), "", id="only lists work"),
        pytest.param(".*watch=true", 200, b"", "ended a watch early", id="empty responses"),
        pytest.param(".*watch=true", 200, BOOKMARK + b"{}\n", "malformed", id="after an event"),
    ],
)
async def test_watch_that_keeps_failing_is_reported_until_it_recovers(
    api, server, pattern, status, body, error
):
    server.queue_response(NAMESPACES + pattern, status, body, times=10**9)
    clock = JumpingClock()
    watches = Informer(api, clock, stale_after=3000)
    watches.add_listener(NAMESPACES, lambda *_: None)
    async with run_in_background(watches.run()):
        await wait_until(lambda: len(server.asked) > 3)
        assert watches.list_stopped_watches() == [], "it has only just begun to fail"
        # In steps, since a watch that spans a long jump seems to have lasted its full time.
        for _ in range(7):
            clock.jump += 430
            asked = len(server.asked)
            await wait_until(lambda asked=asked: len(server.asked) > asked + 3)
        [stopped] = watches.list_stopped_watches()
        assert stopped.startswith("namespaces (")
        assert error in stopped
        assert watches.get_seconds_since_watch_responses()["namespaces"] > 3000
        server.canned.clear()
        await wait_until(lambda: server.watching == 1)
        clock.jump += 1000
        server.end_watches()
        await wait_until(lambda: not watches.list_stopped_watches())


async def test_watch_gets_past_an_event_that_it_cannot_read(api, server, world):
    server.queue_response("watch=true", 200, b"rubbish\n", times=10**9)
    clock, heard = JumpingClock(), list[str]()
    watches = Informer(api, clock, stale_after=3000)
    watches.add_listener(NAMESPACES, lambda _, document: heard.append(get_name(document)))
    async with run_in_background(watches.run()):
        await wait_until(lambda: count_requests(server, watch=True) > 3)
        assert count_requests(server, watch=False) == 1, "a short failure needs no list"
        world.create("namespaces", "later")
        clock.jump += 1001
        await wait_until(lambda: "later" in heard)


async def test_kind_that_the_cluster_does_not_serve_is_no_stopped_watch(api, server):
    path, clock = "/apis/example.com/v1/things", JumpingClock()
    server.queue_response(path, 404, build_status_body(404), times=10**9)
    watches = Informer(api, clock, stale_after=3000)
    watches.add_listener(path, lambda *_: None)
    async with run_in_background(watches.run()):
        await wait_until(lambda: server.asked)
        clock.jump += 3001
        asked = len(server.asked)
        await wait_until(lambda: len(server.asked) > asked + 1)
        assert watches.list_stopped_watches() == []


async def test_expired_watch_triggers_a_relist(api, server, world):
    world.create("protectedenvironments", "old", spec=ENVIRONMENT)
    async with AdaptersUnderTest(api, world=world).running() as site:
        # Delete the object without a watch event.
        del world.objects[build_api_path("protectedenvironments", "old")]
        world.create("protectedenvironments", "new", spec=ENVIRONMENT)
        server.forgets = world.latest + 1
        world.create("namespaces", "later")
        server.cut_watches()
        await wait_until(lambda: get_environment_names(site) == {"new"})


def count_requests(server, *, watch):
    return sum(
        asked.path == NAMESPACES and ("watch" in asked.query) == watch for asked in server.asked
    )


async def test_repeatedly_expired_watch_backs_off_and_logs_once(
    api, server, world, caplog, monkeypatch
):
    caplog.set_level(logging.WARNING)
    server.forgets = 10**9
    pauses = record_sleeps(monkeypatch, informer, task=f"watch {NAMESPACES}")
    async with AdaptersUnderTest(api, world=world).running():
        await wait_until(lambda: count_requests(server, watch=False) >= 5)
    assert "too old" in caplog.text
    assert pauses[:4] == [0.02, 0.04, 0.05, 0.05]
    assert caplog.text.count("watching namespaces") == 1


async def test_watches_that_end_early_are_reopened_with_a_delay(api, server, world, monkeypatch):
    server.queue_response(
        "watch=true",
        200,
        b'{"type": "BOOKMARK", "object": {"metadata": {"resourceVersion": "9"}}}\n',
        times=10**9,
    )
    monkeypatch.setattr(informer, "_WATCHES_PER_STALE_PERIOD", 0.01)  # So every end is early.
    pauses = record_sleeps(monkeypatch, informer, task=f"watch {NAMESPACES}")
    async with AdaptersUnderTest(api, world=world).running():
        await wait_until(lambda: count_requests(server, watch=True) >= 5)
    assert pauses[:4] == [0.02, 0.04, 0.05, 0.05]


async def test_object_on_which_a_listener_raises_harms_no_other_object_or_listener(api, world):
    site, altered, heard = AdaptersUnderTest(api, world=world), list[str](), list[str]()

    def fail_on_spec(_, document):
        if get_alteration(document):
            altered.append(get_name(document))
        if get_string(document, "spec", "odd"):
            raise TypeError("\x1b[2J" * 10_000)

    def always_fail(_, document):
        if get_name(document) == "odd":
            raise RecursionError

    site.watches.add_listener(NAMESPACES, fail_on_spec)
    site.watches.add_listener(NAMESPACES, always_fail)
    site.watches.add_listener(NAMESPACES, lambda _, document: heard.append(get_name(document)))
    async with site.running():
        world.create("namespaces", "odd", spec={"odd": "yes"})
        world.create("namespaces", "later")
        await wait_until(lambda: heard[-2:] == ["odd", "later"])
        assert altered == ["odd"], "the listener must be able to assume the worst"
        assert {"odd", "later"} <= site.state.snapshot().namespaces.keys()
        [named] = site.watches.list_unreadable_objects()
        assert named.startswith("namespaces odd (TypeError")
        assert named.isprintable()
        assert len(named) < 400
        world.delete("namespaces", "odd")
        await wait_until(lambda: not site.watches.list_unreadable_objects())


async def test_objects_that_are_altered_or_unparsable_are_named(api, world):
    world.create("reviewers", "odd", spec={"what": "ever"})
    world.create("namespaces", "deep")
    world.update("namespaces", "deep", lambda doc: doc["metadata"].update({ALTERED: "it is deep"}))
    async with AdaptersUnderTest(api, world=world).running() as site:
        namespace, reviewer = site.watches.list_unreadable_objects()
    assert namespace == "namespaces deep (it is deep)"
    assert reviewer.startswith("reviewers odd (")


async def test_relist_notifies_listeners_only_of_changed_and_deleted_objects(api, server, world):
    for name in ("same", "changed", "gone"):
        world.create("namespaces", name)
    site, heard = AdaptersUnderTest(api, world=world), list[tuple[str, str]]()
    site.watches.add_listener(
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
        await wait_until(lambda: len(heard) > 1)
    assert heard == [("MODIFIED", "changed"), ("DELETED", "gone")]


async def test_kind_that_the_api_server_does_not_serve_is_logged_once_and_retried(
    api, server, world, caplog
):
    caplog.set_level(logging.WARNING)
    path, heard = "/apis/example.com/v1/things", list[str]()
    server.queue_response(path, 404, build_status_body(404), times=3)
    world.create("things", "a")
    site = AdaptersUnderTest(api, world=world)
    site.watches.add_listener(path, lambda _, document: heard.append(document["metadata"]["name"]))
    async with site.running():
        await wait_until(lambda: heard == ["a"])
        assert site.watches.watch_errors_by_path == {}
    assert caplog.text.count("watching things") == 1


async def test_watch_is_reopened_after_a_malformed_event(api, server, world):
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
        server.queue_response("/protectedenvironments.*watch=true", 200, line + b"\n")
    async with AdaptersUnderTest(api, world=world).running() as site:
        world.create("protectedenvironments", "later", spec=ENVIRONMENT)
        await wait_until(lambda: "later" in get_environment_names(site))
        assert get_environment_names(site) == {"there", "later"}
        assert not any(canned.times for canned in server.canned), "it asked again after each"


async def test_watch_handles_an_object_of_maximum_size(api, world):
    """etcd can store 1.5 MB of `<`, and the API server escapes each one as six characters."""
    async with AdaptersUnderTest(api, world=world).running() as site:
        world.create("namespaces", "large", annotations={"x": "y" * 9_000_000})
        await wait_until(lambda: "large" in site.state.snapshot().namespaces)


async def test_unresponsive_api_server_makes_cache_stale_but_idle_cluster_does_not(api, server):
    """In an idle cluster without bookmarks, the regular end of each watch shows that the API server
    is alive.
    """
    clock = JumpingClock()
    watches = Informer(api, clock, stale_after=30)
    state = WatchedState(watches, ClusterCache("c"))
    server.silent = True
    async with run_in_background(watches.run()):
        for _ in range(4):
            await wait_until(lambda: server.watching == 6)
            clock.jump += 10
            server.end_watches()
            await wait_until(lambda: max(watches.get_seconds_since_watch_responses().values()) < 9)
            assert not get_snapshot_error(state)
        await wait_until(lambda: server.watching == 6)
        clock.jump += 31
        assert "has received nothing" in get_snapshot_error(state)
        server.end_watches()
        await wait_until(lambda: max(watches.get_seconds_since_watch_responses().values()) < 9)
        assert not get_snapshot_error(state)


async def test_unparsable_environment_blocks_decisions_until_it_is_fixed(api, world):
    async with AdaptersUnderTest(api, world=world).running() as site:
        world.create("protectedenvironments", "odd", spec={"protectFrom": "Somebody"})
        await wait_until(lambda: "odd" in get_snapshot_error(site.state))
        world.update(
            "protectedenvironments", "odd", lambda doc: doc["spec"].update(protectFrom="Agents")
        )
        await wait_until(
            lambda: not get_snapshot_error(site.state) and "odd" in get_environment_names(site)
        )
        world.update(
            "protectedenvironments", "odd", lambda doc: doc["spec"].update(protectFrom="Nobody")
        )
        await wait_until(lambda: "odd" in get_snapshot_error(site.state))
        world.delete("protectedenvironments", "odd")
        await wait_until(lambda: not get_snapshot_error(site.state))


async def test_unparsable_change_request_is_left_out_of_the_cache(api, world):
    world.create("changerequests", "odd", spec={"what": "ever"})
    async with AdaptersUnderTest(api, world=world).running() as site:
        assert site.state.snapshot().requests == {}


@pytest.mark.parametrize(("given", "name"), [("", "cluster-1a2b3c4d"), ("prod-eu-1", "prod-eu-1")])
def test_unnamed_cluster_is_named_after_the_kube_system_uid(given, name):
    uid = "1a2b3c4d-0000-4000-8000-000000000001"
    store = ClusterCache(given)
    store.apply_watch_event(
        "namespaces", "ADDED", {"metadata": {"name": "kube-system", "uid": uid}}
    )
    assert store.snapshot().cluster == Cluster(name, uid)
    store.apply_watch_event(
        "namespaces",
        "MODIFIED",
        {"metadata": {"name": "kube-system", "uid": uid, "labels": {"a": "b"}}},
    )
    assert store.snapshot().cluster.name == name


def test_cache_refuses_to_return_cluster_state_without_the_kube_system_namespace():
    with pytest.raises(CannotDecideError, match="kube-system"):
        ClusterCache("c").snapshot()


# ── Events from an external source, such as kopf ──


async def test_events_from_kopf_update_the_cache_and_a_relist_catches_missed_events(api, world):
    told = []
    watches = Informer(api, JumpingClock(), stale_after=3, kopf_paths=[NAMESPACES])
    watches.add_listener(
        NAMESPACES, lambda event, document: told.append((event, document["metadata"]["name"]))
    )
    world.create("namespaces", "shop")
    world.create("namespaces", "gone")
    async with run_in_background(watches.run()):
        await wait_until(lambda: NAMESPACES in watches.synced_paths)
        told.clear()
        watches.handle_kopf_event(
            NAMESPACES, "MODIFIED", {"metadata": {"name": "shop", "resourceVersion": "1"}}
        )
        assert told == [], "older than the list"
        watches.handle_kopf_event(
            NAMESPACES, "MODIFIED", {"metadata": {"name": "shop", "resourceVersion": "1000000"}}
        )
        assert told == [("MODIFIED", "shop")]
        told.clear()
        world.delete("namespaces", "gone")
        await wait_until(lambda: ("DELETED", "gone") in told)


@pytest.mark.parametrize("with_kopf", [False, True])
async def test_spec_that_changes_without_a_new_resource_version_is_sent_once(api, world, with_kopf):
    """That happens when the CRD gains or loses a field."""
    path = informer.get_collection_path("agentidentities")
    watches = Informer(api, JumpingClock(), stale_after=3, kopf_paths=[path] if with_kopf else [])
    specs = []
    watches.add_listener(path, lambda _, document: specs.append(document["spec"]))
    world.create("agentidentities", "kiro", spec={})
    stored = world.objects[build_api_path("agentidentities", "kiro")]
    async with run_in_background(watches.run()):
        await wait_until(lambda: specs)
        stored["spec"] = {"shared": True}
        await wait_until(lambda: len(specs) > 1)
        watches.handle_kopf_event(path, "MODIFIED", stored)
        watches.handle_kopf_event(path, "MODIFIED", {**stored, "spec": {}})
    assert specs == [{}, {"shared": True}, {}]


async def test_watch_of_kopf_has_stopped_while_it_misses_changes(api, server, world, monkeypatch):
    clock = JumpingClock()
    watches = Informer(api, clock, stale_after=3000, kopf_paths=[NAMESPACES])
    monkeypatch.setattr(watches, "_watch_seconds", 0.02)
    watches.add_listener(NAMESPACES, lambda *_: None)
    shop = world.create("namespaces", "shop")
    async with run_in_background(watches.run()):
        await wait_until(lambda: len(server.asked) > 2)
        clock.jump += 3001
        await wait_until(lambda: "kopf" in "".join(watches.list_stopped_watches()))
        watches.handle_kopf_event(NAMESPACES, "MODIFIED", shop)
        await wait_until(lambda: not watches.list_stopped_watches())


async def test_relist_does_not_overwrite_events_received_meanwhile(api, world):
    """Otherwise an agent that is registered during a list would be missing until the next list."""
    told = []
    watches = Informer(api, JumpingClock(), stale_after=3, kopf_paths=[NAMESPACES])

    def hear(event, document):
        name = get_string(document, "metadata", "name")
        told.append((event, name))
        if name == "first":
            watches.handle_kopf_event(
                NAMESPACES,
                "MODIFIED",
                {"metadata": {"name": "second", "resourceVersion": "1000000"}},
            )
            watches.handle_kopf_event(
                NAMESPACES, "ADDED", {"metadata": {"name": "third", "resourceVersion": "1000001"}}
            )

    watches.add_listener(NAMESPACES, hear)
    world.create("namespaces", "first")
    world.create("namespaces", "second")
    async with run_in_background(watches.run()):
        await wait_until(lambda: NAMESPACES in watches.synced_paths)
        assert [event for event in told if event[1] in ("second", "third")] == [
            ("MODIFIED", "second"),
            ("ADDED", "third"),
        ]


async def test_operator_cache_resyncs_namespaces_when_a_selector_uses_a_new_label(
    api, server, world
):
    """Otherwise the operator would remove protection labels that namespaces should keep."""
    watches = Informer(api, JumpingClock(), stale_after=30)
    state = WatchedState(watches, ClusterCache("c"), whole=True)
    async with run_in_background(watches.run()):
        await wait_until(lambda: len(watches.synced_paths) == 6)
        server.queue_response(NAMESPACES, 429, build_status_body(429), times=3)
        world.create(
            "protectedenvironments",
            "gold",
            spec={**ENVIRONMENT, "namespaces": {"selector": {"matchLabels": {"new": "key"}}}},
        )
        await wait_until(lambda: len(watches.synced_paths) == 5)
        assert "namespaces are not synced" in get_snapshot_error(state)
        await wait_until(lambda: len(watches.synced_paths) == 6)
        assert "gold" in state.snapshot().environments


async def test_metadata_only_collections_request_partial_object_metadata(api, server, world):
    world.create("persistentvolumeclaims", "old", namespace="shop", spec={})
    watches, heard = Informer(api, JumpingClock(), stale_after=30), list[str]()
    watches.add_listener(
        "/api/v1/persistentvolumeclaims",
        lambda _, claim: heard.append(claim["metadata"]["name"]),
        metadata=True,
    )
    async with run_in_background(watches.run()):
        await wait_until(lambda: server.watching == 1)
        world.create("persistentvolumeclaims", "new", namespace="shop", spec={})
        await wait_until(lambda: heard == ["old", "new"])
    listing, watching = (asked.headers["Accept"] for asked in server.asked)
    assert "as=PartialObjectMetadataList;" in listing
    assert "as=PartialObjectMetadata;" in watching


async def test_whole_objects_are_fetched_if_one_listener_needs_them(api, server):
    watches = Informer(api, JumpingClock(), stale_after=30)
    for metadata in (True, False, True):
        watches.add_listener("/api/v1/persistentvolumeclaims", lambda *_: None, metadata=metadata)
    async with run_in_background(watches.run()):
        await wait_until(lambda: server.watching == 1)
    assert {asked.headers["Accept"] for asked in server.asked} == {"application/json"}


@pytest.mark.parametrize(
    ("status", "body", "lists"),
    [
        pytest.param(200, b"", 2, id="ends early"),
        pytest.param(200, BOOKMARK, 2, id="ends after a bookmark"),
        pytest.param(200, b'{"type": "ADD', 2, id="half an event"),
        pytest.param(500, build_status_body(500), 2, id="server error"),
        pytest.param(429, build_status_body(429), 1, id="throttled"),
    ],
)
async def test_stuck_watch_lists_again_once_in_an_interval(api, server, status, body, lists):
    server.queue_response("watch=true", status, body, times=10**9)
    clock = JumpingClock()
    watches = Informer(api, clock, stale_after=3000)
    watches.add_listener(NAMESPACES, lambda *_: None)
    async with run_in_background(watches.run()):
        await wait_until(lambda: count_requests(server, watch=True) > 3)
        clock.jump += 5
        before = count_requests(server, watch=True)
        await wait_until(lambda: count_requests(server, watch=True) > before + 6)
        assert count_requests(server, watch=False) == lists
