"""The Grafana dashboard is rendered only on request, and queries only what the processes expose."""

import json
import re

from tests.chart.rendering import CHART, NAMESPACE
from tests.docs.metrics import collect_metrics

DASHBOARD = json.loads((CHART / "files/dashboard.json").read_text())
NAME = "countersign-dashboard"
_PROMQL_WORDS = {"by", "count", "histogram_quantile", "max", "min", "or", "rate", "sum", "time"}
# Prometheus adds this label to what it scrapes from a PodMonitor.
_TARGET_LABELS = {"pod"}


def list_labels_by_series():
    series = {}
    for name, metric in collect_metrics().items():
        labels = {*metric.labels, *_TARGET_LABELS}
        if metric.family.type == "histogram":
            series[f"{name}_bucket"] = labels | {"le"}
        else:
            series[name] = labels
    return series


def test_every_query_names_only_existing_metrics_and_their_labels():
    series = list_labels_by_series()
    queries = [target for panel in DASHBOARD["panels"] for target in panel["targets"]]
    assert queries
    for query in queries:
        without_values = re.sub(r'"[^"]*"|\[[^]]*\]', "", query["expr"])
        words = set(re.findall(r"[a-zA-Z_]\w*", without_values)) - _PROMQL_WORDS
        metrics = words & series.keys()
        assert metrics, query
        labels = {label for name in metrics for label in series[name]}
        assert words - metrics <= labels, query
        assert set(re.findall(r"\{\{(\w+)\}\}", query.get("legendFormat", ""))) <= words, query


def test_dashboard_is_off_by_default(chart):
    assert ("ConfigMap", NAME) not in chart.names()


def test_config_map_has_the_dashboard_and_the_sidecars_label(chart):
    made = chart.find("ConfigMap", NAME, {"grafanaDashboard": {"enabled": True}})
    assert json.loads(made["data"]["countersign.json"]) == DASHBOARD
    assert made["metadata"]["namespace"] == NAMESPACE
    assert made["metadata"]["labels"]["grafana_dashboard"] == "1"


def test_config_map_takes_a_namespace_labels_and_annotations(chart):
    given = {"namespace": "monitoring", "annotations": {"grafana_folder": "Security"}}
    values = {"grafanaDashboard": {"enabled": True, "labels": {"dashboard": "true"}, **given}}
    metadata = chart.find("ConfigMap", NAME, values)["metadata"]
    assert given.items() <= metadata.items()
    assert metadata["labels"]["dashboard"] == "true"
