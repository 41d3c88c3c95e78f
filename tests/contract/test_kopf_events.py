"""kopf's own connection to the API server: it passes on what ours would."""

import asyncio
from collections.abc import Collection

import pytest

from countersign.api.protected_kinds import SETTINGS
from countersign.cache.kopf_events import KopfEvents
from countersign.kube.document import text
from countersign.operator import handlers
from tests.support.background import running
from tests.support.kinds import GROUP, KINDS, path_of
from tests.support.simulated_api import until

PLURALS = sorted(kind.resource for kind in SETTINGS)


class Heard(dict[str, int]):
    """Names, and how often each was heard."""

    brought: Collection[str] = tuple(map(path_of, PLURALS))
    listed = brought

    def heard(self, path, _event, document):
        name = text(document, "metadata", "name")
        assert path == path_of(name if name in PLURALS else "reviewers")
        self[name] = self.get(name, 0) + 1


def _served(plural, kind):
    return {
        "name": plural,
        "singularName": kind.lower(),
        "kind": kind,
        "namespaced": False,
        "verbs": ["get", "list", "watch"],
    }


@pytest.fixture
async def heard(server, strict):  # kopf checks as a new Python does
    version = {"groupVersion": f"{GROUP}/v1alpha1", "version": "v1alpha1"}
    server.answer(r"/api$", 200, {"versions": ["v1"]})
    server.answer(
        r"/api/v1$",
        200,
        {"resources": [_served("namespaces", "Namespace"), _served("events", "Event")]},
    )
    server.answer(
        r"/apis$",
        200,
        {"groups": [{"name": GROUP, "versions": [version], "preferredVersion": version}]},
    )
    server.answer(
        r"/v1alpha1$", 200, {"resources": [_served(plural, KINDS[plural]) for plural in PLURALS]}
    )
    heard = Heard()
    events = KopfEvents(
        heard,
        handlers.registry,
        api_server=server.url,
        ca_file=server.ca_file,
        token_file=server.token_file,
        identity="tests",
    )
    async with running(events.run()):
        yield heard


async def test_it_hears_the_largest_object_of_a_cluster_with_an_older_authority(
    heard, server, world
):
    await until(lambda: server.watching == len(PLURALS))
    world.create("reviewers", "large", spec={"x": "y" * 9_000_000})
    await until(lambda: "large" in heard)


async def test_a_watch_that_is_always_too_old_does_not_list_without_a_pause(heard, server, world):
    server.forgets = 10**9
    world.create("reviewers", "there", spec={})
    await until(lambda: "there" in heard)
    await asyncio.sleep(1)
    assert heard["there"] == 1


async def test_each_kind_that_the_informer_leaves_to_kopf_has_a_handler(heard, world):
    for plural in PLURALS:
        world.create(plural, plural, spec={})
    await until(lambda: sorted(heard) == PLURALS)
