"""A namespace is not own work while it holds a custom resource with a protecting finalizer."""

import asyncio
from dataclasses import replace

import pytest

from countersign.api.data_owners import DATA_OWNERS
from countersign.api.names import ANNOTATION_CREATED_BY, LABEL_AGENT
from countersign.api.types import GroupResource, Target
from countersign.cache.custom_contents import CustomContents, ListSlots
from countersign.cache.live_read import ApiLiveReader
from countersign.cache.views import LiveReadQuery
from countersign.decision.response import Reason
from countersign.kube.api import ApiError, ListPage
from countersign.kube.errors import CannotDecideError
from tests.support.objects import KIRO
from tests.support.replicas import KIRO_USER, get_change_request_name, run_sync
from tests.support.world import build_api_path, let_countersign_list

FINALIZER = "example.com/delete-instance"
THINGS = build_api_path("things", namespace="preview")
ROLES = "/apis/rbac.authorization.k8s.io/v1/clusterroles"
UNLISTED = "It may contain things.example.com, which Countersign could not list."
CREATED = {ANNOTATION_CREATED_BY: KIRO}


@pytest.fixture(autouse=True)
def _preview(story):
    story.update_spec("protectedenvironments", "default", ownWork="24h")
    story.world.create("namespaces", "preview", annotations=CREATED)
    story.world.create("things", "harmless", namespace="preview", finalizers=["orphan"])
    let_countersign_list(story.world)


def add_database(story):
    story.world.create("things", "orders", namespace="preview", finalizers=[FINALIZER])


def delete(story):
    return story.main.ask(story.world.build_deletion_request(KIRO_USER, "namespaces", "preview"))


@pytest.mark.parametrize("protect", ["Everything", "Data"])
def test_database_needs_an_approval_which_then_lists_nothing(story, protect):
    story.update_spec("protectedenvironments", "default", protect=protect)
    assert delete(story).reason is Reason.OWN_WORK
    add_database(story)
    denial = delete(story)
    assert '"orders" is deleted with it' in denial.message
    story.sign(get_change_request_name(denial))
    story.main.api.calls.clear()
    assert delete(story).reason is Reason.APPROVED
    assert ("GET", THINGS) not in story.main.api.calls


def test_own_work_is_checked_if_the_live_read_finds_the_approval_insufficient(story):
    add_database(story)
    name = get_change_request_name(delete(story))
    story.sign(name)
    own = {"labels": {LABEL_AGENT: "kiro"}, "annotations": CREATED}
    story.world.create("services", "web", namespace="preview", spec={"type": "LoadBalancer"}, **own)
    story.world.delete("things", "orders", namespace="preview")
    story.withdraw(name, "alice@example.com")
    assert delete(story).reason is Reason.OWN_WORK


@pytest.mark.parametrize(
    ("rule", "reason"),
    [
        ({"apiGroups": ["*"]}, Reason.PENDING),
        ({"resources": ["*"]}, Reason.PENDING),
        ({"apiGroups": ["*"], "resources": ["*"], "verbs": ["*"]}, Reason.PENDING),
        ({"verbs": ["get"]}, Reason.OWN_WORK),
        ({"resourceNames": ["orders"]}, Reason.OWN_WORK),
        ({"resources": ["uninstalled"]}, Reason.OWN_WORK),
    ],
)
def test_role_says_which_kinds_count(story, rule, reason):
    let_countersign_list(story.world, **rule)
    assert delete(story).reason is Reason.OWN_WORK
    add_database(story)
    assert delete(story).reason is reason


def test_kind_is_found_in_a_later_version_than_a_view_that_cannot_be_deleted(story):
    let_countersign_list(story.world, resources=["*"])
    api = story.main.api
    versions = [{"groupVersion": f"example.com/{version}"} for version in ("v9", "v1")]
    api.answers["apis"] = lambda _: {"groups": [{"name": "example.com", "versions": versions}]}
    view = {"name": "views", "namespaced": True, "verbs": ["list"]}
    api.answers["v9"] = lambda _: {"resources": [view]}
    api.answers["views"] = lambda _: {}
    assert delete(story).reason is Reason.OWN_WORK
    add_database(story)
    assert delete(story).reason is Reason.PENDING


@pytest.mark.parametrize("exempt", [FINALIZER, "*"])
def test_exempt_finalizer_does_not_count(story, exempt):
    add_database(story)
    snapshot = replace(story.main.state.snapshot(), exempt_finalizers=(exempt,))
    target = Target("", "v1", "namespaces", "preview")
    query = LiveReadQuery(losses=(target,), with_creators=True)
    result = run_sync(ApiLiveReader(story.main.api, lambda: snapshot).read_live(query, timeout=5))
    assert result.losses[target].creators == frozenset()


@pytest.mark.parametrize("status", [0, 403, 404, 429, 503])
@pytest.mark.parametrize("path", [THINGS, "/apis/example.com/v1"])
def test_kind_that_cannot_be_listed_needs_an_approval(story, path, status):
    story.main.api.failing["GET", path] = ApiError(status, "no")
    denial = delete(story)
    assert UNLISTED in denial.message
    story.sign(get_change_request_name(denial))
    assert delete(story).reason is Reason.APPROVED


@pytest.mark.parametrize(
    ("group", "reason"),
    [
        ("metrics.k8s.io", Reason.OWN_WORK),
        ("external.metrics.k8s.io", Reason.OWN_WORK),
        ("biometrics.k8s.io", Reason.PENDING),
    ],
)
def test_metrics_api_that_is_down_needs_no_approval(story, group, reason):
    let_countersign_list(story.world, apiGroups=["*"], resources=["*"])
    groups = [{"name": group, "versions": [{"groupVersion": f"{group}/v1"}]}]
    story.main.api.answers["apis"] = lambda _: {"groups": groups}
    story.main.api.failing["GET", f"/apis/{group}/v1"] = ApiError(503, "down")
    assert delete(story).reason is reason


@pytest.mark.parametrize("status", [403, 500])
def test_role_that_cannot_be_read_never_allows(story, status):
    story.main.api.failing["GET", ROLES] = ApiError(status, "no")
    assert not delete(story).allowed


def test_kind_that_hangs_leaves_time_for_a_change_request(story, monkeypatch):
    get = story.main.api.get

    async def hang(path, **options):
        if path == THINGS:
            await asyncio.Event().wait()
        return await get(path, **options)

    monkeypatch.setattr(story.main.api, "get", hang)
    denial = delete(story)
    assert denial.reason is Reason.PENDING
    assert UNLISTED in denial.message


class ManyKinds:
    """An API server whose lists never answer in the namespace `stuck`."""

    def __init__(self, count):
        self.kinds = [GroupResource("example.com", f"things{n}") for n in range(count)]
        self.is_stuck = asyncio.Event()

    async def get(self, path, **_):
        if path == "/apis":
            versions = [{"groupVersion": "example.com/v1"}]
            return {"groups": [{"name": "example.com", "versions": versions}]}
        served = {"namespaced": True, "verbs": ["list", "delete"]}
        return {"resources": [{"name": kind.resource, **served} for kind in self.kinds]}

    async def list_pages(self, path, **_):
        if "/stuck/" in path:
            self.is_stuck.set()
            await asyncio.Event().wait()
        yield ListPage([], "1")

    def build_search(self, namespace, slots):
        return CustomContents(self, namespace, ["*"], self.kinds, slots)


async def test_search_that_waits_for_another_until_its_time_is_up_asks_for_a_retry():
    api, slots = ManyKinds(100), ListSlots()
    other = asyncio.create_task(api.build_search("stuck", slots).search(60))
    await api.is_stuck.wait()
    with pytest.raises(CannotDecideError, match="too many namespaces are being checked at once"):
        await api.build_search("preview", slots).search(0.05)

    other.cancel()
    await asyncio.wait([other])
    retry = api.build_search("preview", slots)
    await retry.search(60)
    assert retry.unread == set()
    assert slots.running_searches == 0


@pytest.mark.parametrize(
    ("kinds", "searches"), [(100, 1), (3, 2)], ids=["waits only for itself", "waits for nobody"]
)
async def test_search_that_had_its_whole_time_names_the_kinds_that_hang(kinds, searches):
    api, slots = ManyKinds(kinds), ListSlots()
    running = [api.build_search("stuck", slots) for _ in range(searches)]
    await asyncio.gather(*(search.search(0.05) for search in running))
    for search in running:
        assert search.unread == set(api.kinds)


def test_charts_own_rules_cause_no_list(story):
    for kind in DATA_OWNERS:
        let_countersign_list(story.world, apiGroups=[kind.group], resources=[kind.resource])
        story.main.api.calls.clear()
        run_sync(CustomContents(story.main.api, "preview", ()).search(5))
        assert story.main.api.calls == [("GET", ROLES)]
