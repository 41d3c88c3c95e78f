"""The live look against a simulated API server: what it reads, and that any failure fails it."""

import asyncio
from datetime import UTC, datetime, timedelta
from functools import partial

import pytest

from countersign.api.types import Target
from countersign.api.v1alpha1 import render_change_request
from countersign.cache.live_read import ApiLiveLook
from countersign.cache.views import Question
from countersign.decision.quorum import MOST_APPROVALS
from countersign.kube.client import MOST_OBJECTS, KubernetesApi, _error, _parse
from countersign.kube.errors import UnableError
from countersign.signatures.statement import act_of
from tests.contract._apis import NAMESPACES, RUBBISH, status
from tests.support.contracts import ENVIRONMENT
from tests.support.objects import change_request
from tests.support.world import HandClock, MemoryApi, World

SPACE = Target("", "v1", "namespaces", "payments")


@pytest.fixture
def look(api, world):
    world.create("namespaces", "payments")
    world.create("protectedenvironments", "default", spec=ENVIRONMENT)
    return ApiLiveLook(api, world.snapshot)


ASKED = Question(("delete-namespace-payments-00000000",), "payments", (SPACE,))


async def test_a_sound_look(look, server):
    found = await look.look(ASKED, timeout=5)
    assert set(found.snapshot.environments) == {"default"}
    assert all("resourceVersion" not in asked.query for asked in server.asked), (
        "a consistent read names no version"
    )
    settings = [
        asked
        for asked in server.asked
        if asked.path.endswith(("/reviewers", "/agentidentities", "/protectedenvironments"))
    ]
    assert all("PartialObjectMetadataList" in asked.headers["Accept"] for asked in settings)


async def test_losses_for_a_refusal_are_those_that_the_api_server_has_at_hand(look, server, world):
    """Only the first part of a list may name a version."""
    for number in range(MOST_OBJECTS + 1):
        world.create("persistentvolumeclaims", f"data-{number}", namespace="payments", spec={})
    assert (await look.losses(SPACE, timeout=5)).volumes == MOST_OBJECTS + 1
    parts = [
        asked.query for asked in server.asked if asked.path.endswith("/persistentvolumeclaims")
    ]
    assert [("continue" in part, part.get("resourceVersionMatch")) for part in parts] == [
        (False, "NotOlderThan"),
        (True, None),
    ]


async def test_a_clock_that_was_set_refuses(world):
    """Expiry and windows are by our clock, signatures' times by the API server's, which says what
    it is with every answer.
    """
    for minutes, sentence in (
        (4, ""),
        (-4, ""),
        (6, "360 s ahead of"),
        (-6, "360 s behind"),
        (-1800, "108000 s behind"),
    ):
        look = ApiLiveLook(
            MemoryApi(world=world), world.snapshot, clock_ahead=partial(timedelta, minutes=minutes)
        )
        if sentence:
            with pytest.raises(UnableError, match=f"{sentence} the API server's"):
                await look.look(Question(), timeout=5)
        else:
            await look.look(Question(), timeout=5)


async def test_the_api_server_says_what_time_it_is(server):
    clock = HandClock(skew=datetime.now(UTC) - World().now + timedelta(minutes=6))
    api = KubernetesApi(
        server=server.url,
        ca_file=server.ca_file,
        token_file=server.token_file,
        user_agent="x",
        clock=clock,
    )
    await api.get(NAMESPACES)
    await api.close()
    heard = api.clock_ahead
    assert abs(heard - timedelta(minutes=6)) < timedelta(seconds=3)
    for date in (
        "",
        "yesterday",
        "Sun, 22 Nov 2026 25:61:00 GMT",
        "Sun, 22 Nov 2026 12:00:00 -0000",
    ):
        api._compare_clocks(date)
        assert api.clock_ahead == heard, "a date that is none says nothing"


async def test_more_approvals_than_can_be_looked_at_refuse(look, server, world):
    """In one page, bounded by the API server, so that nobody fills our memory with them."""
    request = change_request()
    for number in range(2 * MOST_APPROVALS + 1):
        world.create(
            "approvals",
            f"a-{number}",
            spec={
                "changeRequest": request.meta.name,
                "reviewer": "bob",
                "decision": "Approve",
                "signature": "x",
            },
        )
    with pytest.raises(UnableError, match=f"more than {2 * MOST_APPROVALS} approvals"):
        await look.look(Question((request.meta.name,)), timeout=5)
    assert all(
        asked.query["limit"] == str(2 * MOST_APPROVALS)
        for asked in server.asked
        if asked.path.endswith("/approvals")
    )
    world.delete("approvals", "a-0")
    found = await look.look(Question((request.meta.name,)), timeout=5)
    assert len(found.snapshot.approvals[request.meta.name]) == 2 * MOST_APPROVALS


async def test_any_read_that_fails_fails_the_look(world):
    """Else a proxy's friendly 200 would mean: no agents, no environments, nothing to lose."""
    api, [request] = MemoryApi(world=world), ASKED.requests
    look = ApiLiveLook(api, world.snapshot)
    await look.look(ASKED, timeout=5)
    paths = dict.fromkeys(path for _, path in api.calls)
    assert len(paths) == 8
    for path in paths:
        is_list = not path.endswith(("/payments", request))
        for code in (401, 403, 410, 429, 500, 503, *([404] if is_list else [])):
            api.failing = {("GET", path): _error(status(code))}
            with pytest.raises(UnableError):
                await look.look(ASKED, timeout=5)
        api.failing = {}
        for body in RUBBISH if is_list else ():
            api.answers = {path.rpartition("/")[2]: partial(lambda raw, _: _parse(raw), body)}
            with pytest.raises(UnableError):
                await look.look(ASKED, timeout=5)
        api.answers = {}
    await look.look(ASKED, timeout=5)


async def test_only_what_has_changed_is_fetched(look, server, world):
    memory = world.snapshot()
    kept = ApiLiveLook(look._api, lambda: memory)
    await kept.look(Question(), timeout=5)
    assert not any(asked.path.endswith("/default") for asked in server.asked)
    world.update("protectedenvironments", "default", lambda doc: doc["spec"].update(mode="Audit"))
    found = await kept.look(Question(), timeout=5)
    assert found.snapshot.environments["default"].mode == "Audit"
    world.delete("protectedenvironments", "default")
    world.create("protectedenvironments", "default", spec=ENVIRONMENT)
    assert (await kept.look(Question(), timeout=5)).snapshot.environments[
        "default"
    ].mode == "Enforce"


async def test_what_memory_has_not_heard_of_is_found_by_its_act(look, world):
    memory = world.snapshot()
    request = change_request()
    world.create("changerequests", request.meta.name, spec=render_change_request(request)["spec"])
    found = (await ApiLiveLook(look._api, lambda: memory).look(ASKED, timeout=5)).snapshot
    assert [each.meta.name for each in found.rounds[act_of(request)]] == [request.meta.name]
    assert found.namespaces.keys() == {"payments", "kube-system"}
    memory = world.snapshot()
    world.delete("changerequests", request.meta.name)
    world.delete("namespaces", "payments")
    found = (await ApiLiveLook(look._api, lambda: memory).look(ASKED, timeout=5)).snapshot
    assert request.meta.name not in found.requests
    assert tuple(found.rounds.get(act_of(request), ())) == ()
    assert "payments" not in found.namespaces
    assert "kube-system" in found.namespaces


async def test_a_setting_that_cannot_be_read_fails_the_look(look, world):
    memory = world.snapshot()
    world.update(
        "protectedenvironments", "default", lambda doc: doc["spec"].update(protectFrom="Somebody")
    )
    with pytest.raises(UnableError):
        await ApiLiveLook(look._api, lambda: memory).look(Question(), timeout=5)


async def test_an_approval_that_cannot_be_read_fails_the_look(look, world):
    world.create("approvals", "x", spec={"changeRequest": ASKED.requests[0], "decision": "Maybe"})
    memory = World().snapshot()
    with pytest.raises(UnableError):
        await ApiLiveLook(look._api, lambda: memory).look(ASKED, timeout=5)


async def test_a_look_keeps_to_its_time(look, server):
    server.delay = 5
    begun = asyncio.get_running_loop().time()
    for reading in (
        look.look(ASKED, timeout=0.1),
        look.losses(SPACE, timeout=0.1),
        look.target(SPACE, timeout=0.1),
    ):
        with pytest.raises(UnableError):
            await reading
    assert asyncio.get_running_loop().time() - begun < 3


@pytest.mark.parametrize("plural", ["persistentvolumeclaims", "services"])
@pytest.mark.parametrize("code", [403, 500])
async def test_a_count_that_fails(look, server, plural, code):
    server.answer(f"/{plural}", code, status(code))
    with pytest.raises(UnableError, match="counting the losses failed"):
        await look.losses(SPACE, timeout=5)


async def test_a_kind_that_may_not_be_read_names_the_role(look, server):
    server.answer("/applications/", 403, status(403))
    with pytest.raises(
        UnableError,
        match=r'An administrator must grant it `get` on them, .*aggregate-to-webhook: "true"',
    ):
        await look.target(
            Target("argoproj.io", "v1alpha1", "applications", "web", "argocd"), timeout=5
        )
    assert server.asked[-1].path == "/apis/argoproj.io/v1alpha1/namespaces/argocd/applications/web"


@pytest.mark.parametrize("name", ["payments?watch=true", "payments#x", "p a", "system:x"])
async def test_a_forged_name_stays_a_name(look, server, name):
    await look.target(Target("", "v1", "persistentvolumeclaims", name, "payments"), timeout=5)
    assert server.asked[-1].query == {}


@pytest.mark.parametrize("name", ["payments/status", "..", ".", "payments%2fstatus"])
async def test_a_name_that_nothing_can_bear_is_not_even_asked_for(look, server, name):
    assert await look.target(Target("", "v1", "namespaces", name), timeout=5) is None
    assert server.asked == []


async def test_every_record_is_read_where_all_are_asked_for(look, world):
    for number in range(MOST_OBJECTS + 5):
        world.create(
            "changerequests", f"r-{number}", spec=render_change_request(change_request())["spec"]
        )
    found = await look.look(Question(all_requests=True), timeout=10)
    assert len(found.snapshot.requests) == MOST_OBJECTS + 5
