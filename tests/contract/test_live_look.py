"""Tests for live reads against a simulated API server: what they fetch, and that any failed call
fails the whole read.
"""

import asyncio
from datetime import UTC, datetime, timedelta
from functools import partial

import pytest

from countersign.api.types import Target
from countersign.api.v1alpha1 import render_change_request
from countersign.cache.live_read import ApiLiveReader
from countersign.cache.views import LiveReadQuery
from countersign.decision.quorum import MAX_APPROVALS
from countersign.kube.client import (
    MAX_PAGE_OBJECTS,
    KubernetesApi,
    _build_status_error,
    _parse_response,
)
from countersign.kube.document import ALTERED
from countersign.kube.errors import CannotDecideError
from countersign.signatures.statement import compute_act_digest
from tests.contract._apis import NAMESPACES, RUBBISH, build_status_body
from tests.support.contracts import ENVIRONMENT
from tests.support.objects import build_change_request
from tests.support.world import InMemoryCluster, ManualClock, MemoryApi

SPACE = Target("", "v1", "namespaces", "payments")


@pytest.fixture
def look(api, world):
    world.create("namespaces", "payments")
    world.create("protectedenvironments", "default", spec=ENVIRONMENT)
    return ApiLiveReader(api, world.snapshot)


ASKED = LiveReadQuery(
    ("delete-namespace-payments-00000000",), namespace="payments", losses=(SPACE,)
)


async def test_live_read_uses_consistent_reads_and_metadata_only_lists(look, server):
    found = await look.read_live(ASKED, timeout=5)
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


async def test_resources_that_a_denied_deletion_would_destroy_are_listed_from_the_api_server_cache(
    look, server, world
):
    """Only the first page of a list may specify a resourceVersion."""
    for number in range(MAX_PAGE_OBJECTS + 1):
        world.create("persistentvolumeclaims", f"data-{number}", namespace="payments", spec={})
    assert (await look.count_losses(SPACE, timeout=5)).volumes == MAX_PAGE_OBJECTS + 1
    parts = [
        asked.query for asked in server.asked if asked.path.endswith("/persistentvolumeclaims")
    ]
    assert [("continue" in part, part.get("resourceVersionMatch")) for part in parts] == [
        (False, "NotOlderThan"),
        (True, None),
    ]


async def test_live_read_fails_if_clock_skew_exceeds_five_minutes(world):
    """Expiry is checked against our clock, but signatures carry the API server's time. The API
    server sends its time with every response.
    """
    for minutes, sentence in (
        (4, ""),
        (-4, ""),
        (6, "360 s ahead of"),
        (-6, "360 s behind"),
        (-1800, "108000 s behind"),
    ):
        look = ApiLiveReader(
            MemoryApi(world=world), world.snapshot, clock_ahead=partial(timedelta, minutes=minutes)
        )
        if sentence:
            with pytest.raises(CannotDecideError, match=f"{sentence} the API server's"):
                await look.read_live(LiveReadQuery(), timeout=5)
        else:
            await look.read_live(LiveReadQuery(), timeout=5)


async def test_clock_skew_is_measured_from_the_api_servers_date_header(server):
    clock = ManualClock(skew=datetime.now(UTC) - InMemoryCluster().now + timedelta(minutes=6))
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
        api._update_clock_skew(date)
        assert api.clock_ahead == heard, "a date that is none says nothing"


async def test_live_read_fails_if_a_request_has_too_many_approvals(look, server, world):
    """Approvals are read in one page, which the API server limits, so that nobody can exhaust our
    memory with them.
    """
    request = build_change_request()
    for number in range(2 * MAX_APPROVALS + 1):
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
    with pytest.raises(CannotDecideError, match=f"more than {2 * MAX_APPROVALS} approvals"):
        await look.read_live(LiveReadQuery((request.meta.name,)), timeout=5)
    assert all(
        asked.query["limit"] == str(2 * MAX_APPROVALS)
        for asked in server.asked
        if asked.path.endswith("/approvals")
    )
    world.delete("approvals", "a-0")
    found = await look.read_live(LiveReadQuery((request.meta.name,)), timeout=5)
    assert len(found.snapshot.approvals[request.meta.name]) == 2 * MAX_APPROVALS


async def test_live_read_fails_if_any_of_its_api_calls_fails(world):
    """Otherwise a proxy's generic 200 response would mean that there are no agents, no environments
    and no losses.
    """
    api, [request] = MemoryApi(world=world), ASKED.requests
    look = ApiLiveReader(api, world.snapshot)
    await look.read_live(ASKED, timeout=5)
    paths = dict.fromkeys(path for _, path in api.calls)
    assert len(paths) == 8
    for path in paths:
        is_list = not path.endswith(("/payments", request))
        for code in (401, 403, 410, 429, 500, 503, *([404] if is_list else [])):
            api.failing = {("GET", path): _build_status_error(build_status_body(code))}
            with pytest.raises(CannotDecideError):
                await look.read_live(ASKED, timeout=5)
        api.failing = {}
        for body in RUBBISH if is_list else ():
            api.answers = {
                path.rpartition("/")[2]: partial(lambda raw, _: _parse_response(raw), body)
            }
            with pytest.raises(CannotDecideError):
                await look.read_live(ASKED, timeout=5)
        api.answers = {}
    await look.read_live(ASKED, timeout=5)


async def test_live_read_fetches_only_objects_that_differ_from_the_cache(look, server, world):
    memory = world.snapshot()
    kept = ApiLiveReader(look._api, lambda: memory)
    await kept.read_live(LiveReadQuery(), timeout=5)
    assert not any(asked.path.endswith("/default") for asked in server.asked)
    world.update("protectedenvironments", "default", lambda doc: doc["spec"].update(mode="Audit"))
    found = await kept.read_live(LiveReadQuery(), timeout=5)
    assert found.snapshot.environments["default"].mode == "Audit"
    world.delete("protectedenvironments", "default")
    world.create("protectedenvironments", "default", spec=ENVIRONMENT)
    assert (await kept.read_live(LiveReadQuery(), timeout=5)).snapshot.environments[
        "default"
    ].mode == "Enforce"


async def test_live_read_finds_a_change_request_missing_from_the_cache(look, world):
    memory = world.snapshot()
    request = build_change_request()
    world.create("changerequests", request.meta.name, spec=render_change_request(request)["spec"])
    found = (await ApiLiveReader(look._api, lambda: memory).read_live(ASKED, timeout=5)).snapshot
    assert [each.meta.name for each in found.rounds[compute_act_digest(request)]] == [
        request.meta.name
    ]
    assert found.namespaces.keys() == {"payments", "kube-system"}
    memory = world.snapshot()
    world.delete("changerequests", request.meta.name)
    world.delete("namespaces", "payments")
    found = (await ApiLiveReader(look._api, lambda: memory).read_live(ASKED, timeout=5)).snapshot
    assert request.meta.name not in found.requests
    assert tuple(found.rounds.get(compute_act_digest(request), ())) == ()
    assert "payments" not in found.namespaces
    assert "kube-system" in found.namespaces


async def test_live_read_fails_on_an_unparsable_protected_environment(look, world):
    memory = world.snapshot()
    world.update(
        "protectedenvironments", "default", lambda doc: doc["spec"].update(protectFrom="Somebody")
    )
    with pytest.raises(CannotDecideError):
        await ApiLiveReader(look._api, lambda: memory).read_live(LiveReadQuery(), timeout=5)


async def test_live_read_fails_on_an_unparsable_approval(look, world):
    world.create("approvals", "x", spec={"changeRequest": ASKED.requests[0], "decision": "Maybe"})
    memory = InMemoryCluster().snapshot()
    with pytest.raises(CannotDecideError):
        await ApiLiveReader(look._api, lambda: memory).read_live(ASKED, timeout=5)


async def test_unreadable_reviewer_stops_only_the_request_that_they_may_have_rejected(look, world):
    reader = ApiLiveReader(look._api, InMemoryCluster().snapshot)
    world.create("reviewers", "odd", spec={"what": "ever"})
    assert (await reader.read_live(ASKED, timeout=5)).snapshot.reviewers["odd"].keys == ()
    rejection = {"reviewer": "odd", "decision": "Reject", "signature": "any"}
    world.create("approvals", "x", spec={"changeRequest": ASKED.requests[0], **rejection})
    with pytest.raises(CannotDecideError, match="may have rejected"):
        await reader.read_live(ASKED, timeout=5)
    await reader.read_live(LiveReadQuery(requests=("another",)), timeout=5)


async def test_live_read_fails_on_an_altered_approval(look, world):
    spec = {"reviewer": "bob", "decision": "Approve", "signature": "any"}
    world.create("approvals", "x", spec={"changeRequest": ASKED.requests[0], **spec})
    world.update("approvals", "x", lambda doc: doc["metadata"].update({ALTERED: "it is deep"}))
    with pytest.raises(CannotDecideError, match="approvals/x: it is deep"):
        await ApiLiveReader(look._api, InMemoryCluster().snapshot).read_live(ASKED, timeout=5)


async def test_live_read_respects_its_timeout(look, server, monkeypatch):
    server.delay = 3600
    timeouts = []
    limit = asyncio.timeout

    def record(seconds):
        timeouts.append(seconds)
        return limit(seconds)

    monkeypatch.setattr(asyncio, "timeout", record)
    for reading in (
        look.read_live(ASKED, timeout=0.1),
        look.count_losses(SPACE, timeout=0.1),
        look.read_target(SPACE, timeout=0.1),
    ):
        with pytest.raises(CannotDecideError):
            await reading
        assert min(filter(None, timeouts)) <= 0.1
        timeouts.clear()


@pytest.mark.parametrize("plural", ["persistentvolumeclaims", "services"])
@pytest.mark.parametrize("code", [403, 500])
async def test_counting_what_a_deletion_destroys_fails_if_pvcs_or_services_cannot_be_listed(
    look, server, plural, code
):
    server.queue_response(f"/{plural}", code, build_status_body(code))
    with pytest.raises(CannotDecideError, match="counting the losses failed"):
        await look.count_losses(SPACE, timeout=5)


async def test_forbidden_read_of_the_target_object_says_how_to_grant_the_permission(look, server):
    server.queue_response("/applications/", 403, build_status_body(403))
    with pytest.raises(
        CannotDecideError,
        match=r'An administrator must grant it `get` on them, .*aggregate-to-webhook: "true"',
    ):
        await look.read_target(
            Target("argoproj.io", "v1alpha1", "applications", "web", "argocd"), timeout=5
        )
    assert server.asked[-1].path == "/apis/argoproj.io/v1alpha1/namespaces/argocd/applications/web"


@pytest.mark.parametrize("name", ["payments?watch=true", "payments#x", "p a", "system:x"])
async def test_special_characters_in_a_target_name_cannot_alter_the_url(look, server, name):
    await look.read_target(Target("", "v1", "persistentvolumeclaims", name, "payments"), timeout=5)
    assert server.asked[-1].query == {}


@pytest.mark.parametrize("name", ["payments/status", "..", ".", "payments%2fstatus"])
async def test_invalid_target_name_is_never_sent_to_the_api_server(look, server, name):
    assert await look.read_target(Target("", "v1", "namespaces", name), timeout=5) is None
    assert server.asked == []


async def test_live_read_pages_through_all_change_requests_when_asked_to(look, world):
    for number in range(MAX_PAGE_OBJECTS + 5):
        world.create(
            "changerequests",
            f"r-{number}",
            spec=render_change_request(build_change_request())["spec"],
        )
    found = await look.read_live(LiveReadQuery(all_requests=True), timeout=10)
    assert len(found.snapshot.requests) == MAX_PAGE_OBJECTS + 5
