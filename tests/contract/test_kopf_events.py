"""Tests that kopf's own connection to the API server delivers the same events as our client would."""

import asyncio
from collections.abc import Collection

import kopf
import pytest

from countersign.api.protected_kinds import CONFIG_KINDS
from countersign.cache.kopf_events import KopfWatcher
from countersign.kube.document import get_string
from countersign.operator import handlers
from tests.support.background import run_in_background
from tests.support.kinds import GROUP, KINDS, build_api_path
from tests.support.oddities import MANAGED_FIELDS, ODDITIES, plant
from tests.support.simulated_api import wait_until

PLURALS = sorted(kind.resource for kind in CONFIG_KINDS)


class EventCounter(dict[str, int]):
    """Counts the events received for each object name."""

    kopf_paths: Collection[str] = tuple(map(build_api_path, PLURALS))
    synced_paths = kopf_paths

    def handle_kopf_event(self, path, _event, document):
        name = get_string(document, "metadata", "name")
        assert path == build_api_path(name if name in PLURALS else "reviewers")
        self[name] = self.get(name, 0) + 1


def _build_api_resource(plural, kind):
    return {
        "name": plural,
        "singularName": kind.lower(),
        "kind": kind,
        "namespaced": False,
        "verbs": ["get", "list", "watch"],
    }


@pytest.fixture(autouse=True)
def close_connections(monkeypatch):
    """kopf would close its event loop while its TLS connections still wait for the server's end."""
    run = kopf.run

    def run_and_linger(**options):
        with asyncio.Runner() as runner:
            run(loop=runner.get_loop(), **options)
            runner.run(asyncio.sleep(0.2))

    monkeypatch.setattr(kopf, "run", run_and_linger)


@pytest.fixture
async def heard(server, strict):  # With `strict`, kopf verifies certificates as a new Python does.
    version = {"groupVersion": f"{GROUP}/v1alpha1", "version": "v1alpha1"}
    server.queue_response(r"/api$", 200, {"versions": ["v1"]})
    server.queue_response(
        r"/api/v1$",
        200,
        {
            "resources": [
                _build_api_resource("namespaces", "Namespace"),
                _build_api_resource("events", "Event"),
            ]
        },
    )
    server.queue_response(
        r"/apis$",
        200,
        {"groups": [{"name": GROUP, "versions": [version], "preferredVersion": version}]},
    )
    server.queue_response(
        r"/v1alpha1$",
        200,
        {"resources": [_build_api_resource(plural, KINDS[plural]) for plural in PLURALS]},
    )
    heard = EventCounter()
    events = KopfWatcher(
        heard,
        handlers.registry,
        api_server=server.url,
        ca_file=server.ca_file,
        token_file=server.token_file,
        identity="tests",
    )
    async with run_in_background(events.run()):
        yield heard


async def test_kopf_receives_a_maximum_size_object_from_a_cluster_with_an_older_ca(
    heard, server, world
):
    await wait_until(lambda: server.watching == len(PLURALS))
    world.create("reviewers", "large", spec={"x": "y" * 9_000_000})
    await wait_until(lambda: "large" in heard)


@pytest.mark.parametrize(
    ("request_pattern", "envelope"),
    [
        ("reviewers(?!.*watch=true)", b'{"metadata":{"resourceVersion":"1"},"items":[%s]}'),
        ("reviewers.*watch=true", b'{"type":"ADDED","object":%s}\n'),
    ],
    ids=["list", "watch"],
)
@pytest.mark.parametrize("oddity", ["byte", "deeper"])
async def test_kopf_reads_an_odd_object(heard, server, request_pattern, envelope, oddity):
    reviewer = {"metadata": {"name": "odd", "uid": "1", "resourceVersion": "1"}}
    raw = plant(reviewer, MANAGED_FIELDS, ODDITIES[oddity])
    server.queue_response(request_pattern, 200, envelope % raw)
    await wait_until(lambda: "odd" in heard)


async def test_kopf_does_not_relist_in_a_tight_loop_when_watches_always_expire(
    heard, server, world
):
    server.forgets = 10**9
    world.create("reviewers", "there", spec={})
    await wait_until(lambda: "there" in heard)
    await asyncio.sleep(1)
    assert heard["there"] == 1


async def test_each_kind_that_the_informer_leaves_to_kopf_has_a_handler(heard, world):
    for plural in PLURALS:
        world.create(plural, plural, spec={})
    await wait_until(lambda: sorted(heard) == PLURALS)
