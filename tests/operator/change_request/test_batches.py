"""Which change requests the operator reconciles at the same time."""

import asyncio

import pytest

from countersign.api.types import Target
from countersign.kube.api import ApiError
from countersign.operator.change_request.batches import split_into_batches
from tests.operator._rounds import SECOND, list_event_reasons, reconcile_requests
from tests.support.objects import build_change_request
from tests.support.operator import OperatorHarness
from tests.support.replicas import get_change_request_name
from tests.support.world import build_api_path
from tests.webhook._workloads import create_object, request_deletion


def watch_overlaps(monkeypatch, owner, method):
    """Slows a method down. Returns a list that gets, at each call, the first arguments under way."""
    running, overlaps = [], []
    real = getattr(owner, method)

    async def call_slowly(first, *rest, **options):
        running.append(first)
        overlaps.append(list(running))
        # Unlike a timer, turns of the event loop give the same order each time.
        for _ in range(20):
            await asyncio.sleep(0)
        try:
            return await real(first, *rest, **options)
        finally:
            running.remove(first)

    monkeypatch.setattr(owner, method, call_slowly)
    return overlaps


def request_namespace(story, name):
    story.add_namespace(name)
    return get_change_request_name(story.delete(name))


def request_object(story, plural, name, within):
    create_object(story, plural, name, within=within, by=None)
    return get_change_request_name(request_deletion(story, plural, name, within=within))


def review_and_approve(story, operator, requests):
    reconcile_requests(operator)
    for request in requests:
        assert story.sign(request).allowed


def test_approved_requests_run_together_but_new_ones_are_analysed_alone(
    story, operator, monkeypatch
):
    overlaps = watch_overlaps(monkeypatch, operator.lifecycle, "_reconcile_request")
    review_and_approve(story, operator, [request_namespace(story, name) for name in "abcdefghijkl"])
    reconcile_requests(operator)
    assert list(map(len, overlaps)) == [*[1] * 12, *range(1, 11), 1, 2]


def test_requests_in_one_namespace_and_its_own_deletion_take_turns(story, operator, monkeypatch):
    story.add_namespace("shop")
    requests = [request_object(story, "persistentvolumeclaims", name, "shop") for name in "ab"]
    requests += [get_change_request_name(story.delete(name)) for name in ("shop", "payments")]
    review_and_approve(story, operator, requests)
    overlaps = watch_overlaps(monkeypatch, operator.lifecycle, "_reconcile_request")
    reconcile_requests(operator)
    names = [[request.target.name for request in each] for each in overlaps]
    assert names == [["payments"], ["payments", "shop"], ["b"], ["a"]]


def test_deletion_of_a_namespace_waits_for_an_earlier_request_inside_it():
    targets = [
        Target("", "v1", "persistentvolumeclaims", "data", "shop"),
        Target("", "v1", "namespaces", "shop"),
        Target("", "v1", "namespaces", "payments"),
    ]
    pvc, shop, payments = (build_change_request(target=target) for target in targets)
    batches = split_into_batches([pvc, shop, payments], lambda _: True)
    assert list(batches) == [[pvc], [shop, payments]]


def test_deletion_of_a_cluster_scoped_target_runs_alone(story, operator, monkeypatch):
    requests = [request_namespace(story, name) for name in "ab"]
    requests.append(request_object(story, "persistentvolumes", "disk", ""))
    requests.append(request_namespace(story, "c"))
    review_and_approve(story, operator, requests)
    overlaps = watch_overlaps(monkeypatch, operator.lifecycle, "_reconcile_request")
    reconcile_requests(operator)
    names = [[request.target.name for request in each] for each in overlaps]
    assert names == [["c"], ["disk"], ["b"], ["b", "a"]]


@pytest.mark.parametrize("error", [ApiError(500, "no"), RuntimeError("a bug")])
def test_failure_is_raised_once_the_rest_of_its_batch_is_done(story, operator, monkeypatch, error):
    healthy, failing = (request_namespace(story, name) for name in "ab")
    review_and_approve(story, operator, [healthy, failing])
    operator.api.failing["PATCH", build_api_path("changerequests", f"{failing}/status")] = error
    operator.take_new_events()
    watch_overlaps(monkeypatch, operator.api, "create")  # The healthy request's Event takes time.
    with pytest.raises(type(error)):
        reconcile_requests(operator)
    assert list_event_reasons(operator) == ["Approved"]


def test_failed_request_is_retried_only_after_a_pause(story, operator):
    request = request_namespace(story, "shop")
    write = ("PATCH", build_api_path("changerequests", f"{request}/status"))
    operator.api.failing[write] = ApiError(500, "no")
    snapshot = story.world.snapshot()  # Another snapshot would make every request due.
    with pytest.raises(ApiError):
        operator.reconcile_once(operator.lifecycle, snapshot)
    del operator.api.failing[write]

    due = operator.reconcile_once(operator.lifecycle, snapshot)
    assert operator.api.calls.count(write) == 1
    assert due == operator.clock.now() + SECOND

    operator.clock.forward(SECOND)
    operator.reconcile_once(operator.lifecycle, snapshot)
    assert operator.api.calls.count(write) == 2


def test_inventories_share_a_limit_on_concurrent_lists(story, monkeypatch):
    operator = OperatorHarness(story.world, history=True)
    review_and_approve(story, operator, [request_namespace(story, name) for name in "abc"])
    overlaps = watch_overlaps(monkeypatch, operator.api, "get")
    reconcile_requests(operator)
    lists = [[url for url in each if url.endswith("s")] for each in overlaps]
    assert max(map(len, lists)) == 25


@pytest.mark.parametrize(
    ("group", "plural", "sizes"),
    [("apps", "statefulsets", [2]), ("postgresql.cnpg.io", "clusters", [1, 1])],
)
def test_workloads_run_together_and_custom_resources_alone(group, plural, sizes):
    targets = [Target(group, "v1", plural, "db", namespace) for namespace in "ab"]
    requests = [build_change_request(target=target) for target in targets]
    assert list(map(len, split_into_batches(requests, lambda _: True))) == sizes
