"""Tests for the webhook's Prometheus metrics."""

from countersign.webhook.metrics import PrometheusMetrics
from tests.support.metrics import read_metric_samples as samples


def test_decisions_are_counted_by_allowed_and_reason_labels():
    metrics = PrometheusMetrics(version="1.2.3")
    for _ in range(2):
        metrics.observe_decision(allowed=False, reason="Pending", seconds=0.0002)
    metrics.observe_decision(allowed=True, reason="Approved", seconds=0.02)
    shown = samples(metrics)
    assert shown['countersign_decisions_total{allowed="false",reason="Pending"}'] == 2
    assert shown['countersign_decisions_total{allowed="true",reason="Approved"}'] == 1
    assert shown['countersign_decision_seconds_bucket{le="0.00025"}'] == 2
    assert shown["countersign_decision_seconds_count"] == 3


def test_failures_to_decide_are_not_counted_as_decisions():
    metrics = PrometheusMetrics(version="1.2.3")
    assert samples(metrics)['countersign_undecided_total{cause="unable"}'] == 0
    metrics.observe_decision(allowed=False, reason="Unable", seconds=5)
    metrics.count_internal_error()
    shown = samples(metrics)
    assert shown['countersign_undecided_total{cause="unable"}'] == 1
    assert shown['countersign_undecided_total{cause="error"}'] == 1
    assert not any(name.startswith("countersign_decisions_total") for name in shown)


def test_gauges_are_evaluated_at_scrape_time():
    metrics = PrometheusMetrics(version="1.2.3")
    ages = {}
    metrics.register_gauge("countersign_state_age_seconds", "How old.", "resource", lambda: ages)
    assert 'countersign_state_age_seconds{resource="namespaces"}' not in samples(metrics)
    ages["namespaces"] = 1.5
    shown = samples(metrics)
    assert shown['countersign_state_age_seconds{resource="namespaces"}'] == 1.5
    assert shown['countersign_build_info{version="1.2.3"}'] == 1
    assert shown["process_resident_memory_bytes"] > 0
