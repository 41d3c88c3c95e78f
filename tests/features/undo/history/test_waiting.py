"""/ready-to-copy allows a deletion only once /history, on any replica, has stored its copy."""

import asyncio
from datetime import timedelta
from types import SimpleNamespace

import httpx
import pytest

from countersign.api.history import READY_PATH
from countersign.app.webhook_wiring import build_webhook_app
from countersign.features.undo.history import copy_rule, waiting
from countersign.features.undo.history.shares import SHARES, build_shares_config_map
from countersign.kube.api import ApiError
from tests.features.undo.history._always import create_crd, create_store
from tests.features.undo.history._recorded import COLLECTOR, STORE, list_history_entries
from tests.support.objects import KIRO
from tests.support.world import build_api_path

ETCD_FULL = ApiError(500, "etcdserver: mvcc: database space exceeded")
OWNER = {"apiVersion": "v1", "kind": "ConfigMap", "name": "none", "uid": "none"}


@pytest.fixture(autouse=True)
def _short_waits(monkeypatch):
    monkeypatch.setattr(waiting, "_MAX_WAIT", 0.05)
    monkeypatch.setattr(copy_rule, "_WAIT_FOR_DELETION", 0.05)


@pytest.fixture
def endless_waits(monkeypatch):
    """A call that waits for a copy that never comes then hangs, and its test times out."""
    monkeypatch.setattr(waiting, "_MAX_WAIT", 3600)
    monkeypatch.setattr(copy_rule, "_WAIT_FOR_DELETION", 3600)


@pytest.fixture
def other(harness):
    """The replica that gets the call to /ready-to-copy, while the harness's gets /history."""
    return harness.story.add_replica(history=True)


async def post(replica, path, review):
    """Returns the admission response, or the HTTP status of an error."""
    app = build_webhook_app(replica.services)
    connection = SimpleNamespace(
        client_name="", record_activity=lambda: None, web=SimpleNamespace(draining=False)
    )

    async def serve(scope, receive, send):
        await app({**scope, "state": {"connection": connection}}, receive, send)

    async with httpx.AsyncClient(transport=httpx.ASGITransport(serve), base_url="http://x") as http:
        reply = await http.post(path, content=review)
    return reply.json()["response"] if reply.is_success else reply.status_code


def render_deletion(harness, name="settings", plural="configmaps", by=KIRO):
    old = harness.world.get(plural, name, namespace="payments")
    return harness.render_review("DELETE", plural, old, None, by)


def wait(harness, replica, *names, **requester):
    return asyncio.run(post(replica, READY_PATH, render_deletion(harness, *names, **requester)))


def send_both(harness, replica, review):
    """Returns the answers of /ready-to-copy at `replica`, and of /history."""

    async def send():
        return await asyncio.gather(
            post(replica, READY_PATH, review),
            post(harness.replica, harness.endpoint.get_path(), review),
        )

    return asyncio.run(send())


def fail_writes(replica, plural, error):
    replica.api.failing["POST", build_api_path(plural, namespace=STORE)] = error


@pytest.mark.parametrize("plural", ["configmaps", "secrets", "things"])
def test_deletion_passes_only_once_another_replica_has_stored_its_copy(harness, other, plural):
    harness.create("x", plural, data={"a": "1"})
    assert "not stored in time" in wait(harness, other, "x", plural)["status"]["message"]
    assert (list_history_entries(harness), other.log.lines[1:]) == ([], [])
    harness.delete("x", plural, stored=False)
    assert wait(harness, other, "x", plural) == {"uid": "1", "allowed": True}


@pytest.mark.usefixtures("endless_waits")
@pytest.mark.parametrize("is_same_replica", [True, False])
def test_deletion_waits_for_a_slow_write(harness, other, is_same_replica, monkeypatch):
    harness.create(data={"a": "1"})
    create = harness.api.create

    async def create_slowly(*arguments, **options):
        await asyncio.sleep(0.05)
        return await create(*arguments, **options)

    monkeypatch.setattr(harness.api, "create", create_slowly)
    replica = harness.replica if is_same_replica else other
    answers = send_both(harness, replica, render_deletion(harness))
    assert [answer["allowed"] for answer in answers] == [True, True]
    assert len(list_history_entries(harness)) == 1


def test_header_without_its_secret_is_no_copy(harness, other):
    harness.create("key", "secrets", data={"a": "1"})
    fail_writes(harness.replica, "secrets", ApiError(403, "exceeded quota"))
    assert not harness.delete("key", "secrets")["allowed"]
    assert len(list_history_entries(harness)) == 1
    assert not wait(harness, other, "key", "secrets")["allowed"]
    assert harness.world.list_objects("secrets", namespace=STORE) == []


@pytest.mark.parametrize("difference", ["time", "version", "requester"])
def test_entry_of_another_attempt_is_no_copy(harness, other, difference):
    harness.create(data={"a": "1"})
    harness.delete(by=COLLECTOR if difference == "requester" else KIRO, stored=False)
    if difference == "time":
        harness.story.wait(timedelta(minutes=2))
    if difference == "version":
        harness.change(by="", a="2")
    assert not wait(harness, other)["allowed"]


@pytest.mark.parametrize("seconds", [-5, 5])
def test_copy_is_found_if_the_calls_see_different_minutes(harness, other, seconds):
    harness.create()
    full_minute = harness.world.now.replace(second=0) + timedelta(minutes=1)
    harness.world.now = full_minute + timedelta(seconds=seconds)
    harness.delete(stored=False)
    harness.world.now = full_minute - timedelta(seconds=seconds)
    assert wait(harness, other)["allowed"]


def test_own_object_passes_with_a_warning_after_the_wait(harness, other):
    harness.create(by=KIRO)
    answer = wait(harness, other)
    assert answer["allowed"]
    assert "cannot be undone: the history has not answered in time" in answer["warnings"][0]


@pytest.mark.usefixtures("endless_waits")
def test_full_share_is_denied_without_waiting_and_logged_once(harness, other):
    harness.create()
    shares = build_api_path("configmaps", SHARES, namespace=STORE)
    harness.world.put(shares, build_shares_config_map(["kiro"]))
    waited, recorded = send_both(harness, other, render_deletion(harness))
    assert waited["status"] == recorded["status"]
    assert "".join([*harness.replica.log.lines, *other.log.lines]).count('"NoCopy"') == 1


@pytest.mark.usefixtures("endless_waits")
def test_stopped_agent_is_denied_without_waiting_or_writing(harness, other):
    harness.create()
    harness.story.delete()
    assert not wait(harness, other)["allowed"]
    assert (other.api.writes(), other.log.lines[1:]) == ([], [])


@pytest.mark.usefixtures("endless_waits")
def test_deletion_that_validate_records_does_not_wait(harness, other):
    harness.create("web", "deployments", spec={})
    assert wait(harness, other, "web", "deployments")["allowed"]
    assert other.api.calls == []


def test_waiting_for_the_copy_of_a_crd_copies_none_of_its_objects(harness, other):
    create_store(harness, "db")
    deletion = ("DELETE", "customresourcedefinitions", create_crd(harness), None, COLLECTOR)
    review = harness.render_review(*deletion, namespace="")
    assert asyncio.run(post(other, READY_PATH, review)) == 503
    assert list_history_entries(harness) == []
    harness.send_review(*deletion, namespace="")
    assert asyncio.run(post(other, READY_PATH, review))["allowed"]
    assert len(list_history_entries(harness)) == 2


def test_cascade_fails_until_its_copy_is_stored(harness, other):
    harness.create()
    assert wait(harness, other, by=COLLECTOR) == 503
    harness.delete(by=COLLECTOR, stored=False)
    assert wait(harness, other, by=COLLECTOR)["allowed"]


@pytest.mark.usefixtures("endless_waits")
def test_full_etcd_lets_a_cascade_pass_on_every_replica_but_no_agent(harness, other):
    harness.create()
    harness.world.create("configmaps", "kube-root-ca.crt", namespace=STORE)
    fail_writes(other, "configmaps", ETCD_FULL)
    assert "cannot be undone" in wait(harness, other, by=COLLECTOR)["warnings"][0]
    assert not wait(harness, other)["allowed"]

    other.api.failing.clear()
    other.clock.forward(timedelta(seconds=3))
    waited, _ = send_both(harness, other, render_deletion(harness))
    assert waited == {"uid": "1", "allowed": True}


def test_check_for_a_full_etcd_creates_nothing(harness, other, monkeypatch):
    monkeypatch.setattr(waiting, "_MAX_PAUSE", waiting._FIRST_PAUSE)
    harness.create()
    assert wait(harness, other, by=COLLECTOR) == 503
    assert list_history_entries(harness) == []


@pytest.mark.usefixtures("endless_waits")
@pytest.mark.parametrize("is_own", [False, True])
def test_new_owner_of_anothers_object_is_denied_even_if_history_does_not_answer(
    harness, other, is_own
):
    harness.create(by=KIRO if is_own else "")
    old = harness.world.get("configmaps", "settings", namespace="payments")
    new = {**old, "metadata": {**old["metadata"], "ownerReferences": [OWNER]}}
    review = harness.render_review("UPDATE", "configmaps", old, new, KIRO)
    assert asyncio.run(post(other, READY_PATH, review))["allowed"] is is_own
    assert other.api.writes() == []
