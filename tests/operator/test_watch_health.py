"""A stopped watch is reported, and no status goes on claiming what depends on it."""

from datetime import timedelta

import pytest

from countersign.api.names import STOPPED_WATCHES_WARNING
from countersign.api.status import read_conditions
from countersign.kube.times import render_time
from countersign.operator.reports import Condition, StatusReport
from tests.support.metrics import read_metric_samples
from tests.support.operator import OperatorHarness
from tests.support.replicas import WebhookScenario, run_sync

ENVIRONMENTS = "protectedenvironments"


@pytest.fixture
def operator():
    operator = OperatorHarness(WebhookScenario().world, page_host="approve.example.com")
    claim_retention(operator)
    run_sync(operator.outage.probe_webhook())
    operator.reconcile_once(operator.protection)
    return operator


def claim_retention(operator):
    meta = operator.world.snapshot().default_environment.meta
    retained = Condition("VolumesRetained", holds=True, reason="Retained", message="They stay.")
    claims = StatusReport(ENVIRONMENTS, meta, (retained,), {"strongerAccounts": ["ci/deployer"]})
    run_sync(operator.statuses.write_status(claims))


def get_status(operator, plural=ENVIRONMENTS, name="default"):
    return operator.world.get(plural, name)["status"]


def report(operator):
    """Returns the conditions of `default` afterwards, and checks that the metric agrees."""
    run_sync(operator.watch_health.report())
    conditions = read_conditions(get_status(operator))
    is_stopped = read_metric_samples(operator.metrics)["countersign_watch_stopped"] == 1
    assert is_stopped == ("WatchesRunning" in conditions)
    return conditions


def test_stopped_watch_withdraws_claims_until_it_recovers(operator):
    assert report(operator)["InForce"].status == "True"
    operator.watches.stopped = ["roles (forbidden)"]
    assert report(operator)["VolumesRetained"].status == "Unknown"
    assert (
        read_conditions(get_status(operator, "agentidentities", "kiro"))["InForce"].status
        == "Unknown"
    )

    claim_retention(operator)  # Reconcilers that still run must not bring the claims back.
    assert not get_status(operator).get("strongerAccounts")
    written = len(operator.world.events)
    conditions = report(operator)
    assert len(operator.world.events) == written
    assert conditions["VolumesRetained"].status == conditions["InForce"].status == "Unknown"
    assert "roles (forbidden)" in conditions["WatchesRunning"].message

    operator.watches.stopped = []
    assert "WatchesRunning" not in report(operator)
    claim_retention(operator)
    assert report(operator)["VolumesRetained"].status == "True"
    assert get_status(operator)["strongerAccounts"] == ["ci/deployer"]


def test_stopped_watch_leaves_a_false_condition_false(operator):
    operator.watches.stopped = ["roles (forbidden)"]
    assert report(operator)["VolumesRetained"].status == "Unknown"
    meta = operator.world.snapshot().default_environment.meta
    failed = Condition("VolumesRetained", holds=False, reason="Reset", message="One is on Delete.")
    run_sync(operator.statuses.write_status(StatusReport(ENVIRONMENTS, meta, (failed,), {})))
    condition = report(operator)["VolumesRetained"]
    assert (condition.status, condition.message) == ("False", "One is on Delete.")


def test_stopped_watch_is_reported_if_environments_have_never_synced(operator):
    operator.statuses.handle_watch_event(ENVIRONMENTS, "DELETED", {"metadata": {"name": "default"}})
    operator.watches.stopped = ["protectedenvironments (forbidden)"]
    assert report(operator)["InForce"].status == "Unknown"


def test_cache_that_stays_unusable_withdraws_claims(operator):
    operator.memory.unable = "it cannot read odd."
    assert report(operator)["VolumesRetained"].status == "True"
    operator.clock.forward(timedelta(seconds=61))
    assert "it cannot read odd." in report(operator)["VolumesRetained"].message


def test_stopped_watch_of_one_webhook_replica_is_reported_although_another_answers(operator):
    healthy = operator.api.warnings
    for warnings in ((*healthy, f'299 - "{STOPPED_WATCHES_WARNING}roles (403)"'), healthy):
        operator.api.warnings = warnings
        run_sync(operator.outage.probe_webhook())
        assert "of the webhook have stopped: roles (403)" in report(operator)["InForce"].message
    for _ in range(5):
        run_sync(operator.outage.probe_webhook())
    assert "WatchesRunning" not in report(operator)


def test_web_ui_that_stays_unready_is_reported_but_withdraws_nothing(operator):
    since = render_time(operator.clock.now())
    unready = {"type": "Available", "status": "False", "lastTransitionTime": since}
    operator.world.create(
        "deployments", "countersign-page", namespace="countersign", status={"conditions": [unready]}
    )
    assert "WatchesRunning" not in report(operator)
    operator.clock.forward(timedelta(seconds=61))
    conditions = report(operator)
    assert "The web UI is not ready" in conditions["WatchesRunning"].message
    assert conditions["InForce"].status == "True"


def test_only_a_few_unreadable_objects_are_named_and_they_withdraw_nothing(operator):
    operator.watches.unreadable = [f"roles shop/{number} (it is deep)" for number in range(1000)]
    conditions = report(operator)
    assert conditions["ObjectsReadable"].message.endswith("shop/4 (it is deep) and 995 more.")
    assert conditions["InForce"].status == "True"
    operator.watches.unreadable = []
    assert "ObjectsReadable" not in report(operator)
