"""Helpers that wait until the history records, mostly for `recordDeletions: Always`."""

from contextlib import contextmanager
from datetime import UTC, datetime

from countersign.features.undo.history.coverage import (
    RENEWAL_INTERVAL,
    Coverage,
    Period,
    build_coverage_config_map,
    parse_coverage,
)
from countersign.kube.times import render_time
from tests.controlplane import waiting
from tests.controlplane.api import path
from tests.controlplane.objects import DEFAULT
from tests.controlplane.sentinel import wait_for_admission_reload

EVIDENCE = path("configmaps", "coverage", namespace="countersign-history")
_CONFIGURATION = path("validatingwebhookconfigurations", "countersign-history")


def wait_until_group_is_recorded(cluster, group):
    """The history learns of a new API group within seconds, and misses its writes until then."""

    def is_selected():
        entries = cluster.api.get(_CONFIGURATION)["webhooks"]
        writes = next(each for each in entries if each["name"].startswith("writes-"))
        return any(group in rule["apiGroups"] for rule in writes["rules"])

    waiting.until(is_selected, f"the history was to know the API group {group}")
    wait_for_admission_reload(cluster.api)


def find_webhook_entry(cluster):
    configuration = cluster.api.get(_CONFIGURATION)
    entries = (each for each in configuration["webhooks"] if each["name"].startswith("always."))
    return next(entries, None)


def wait_until_recording(cluster, namespace, *, is_recording=True):
    def is_selected():
        entry = find_webhook_entry(cluster)
        if entry is None:
            return False
        [term] = entry["namespaceSelector"]["matchExpressions"]
        return (namespace in term["values"]) == (term["operator"] == "In")

    waiting.until(
        lambda: is_selected() == is_recording, f"recording in {namespace} was to be {is_recording}"
    )
    wait_for_admission_reload(cluster.api)


def wait_for_evidence(cluster):
    """Waits for a new renewal that lies after all gaps, and returns a value for `--since`."""
    begun = datetime.now(UTC)

    def find_obstacle():
        stored = cluster.api.get(EVIDENCE) if cluster.api.exists(EVIDENCE) else {}
        coverage = parse_coverage(stored, begun)
        if not coverage.served or coverage.served[-1].end <= begun:
            return "no replica has renewed the evidence"
        renewed = coverage.served[-1].end.replace(microsecond=0)  # `--since` has whole seconds.
        if not coverage.is_known(Period(renewed, renewed)):
            return "no evidence is kept"
        # Replicas renew at different times.
        gaps = [*coverage.gaps, *coverage.infer_gaps(renewed - RENEWAL_INTERVAL)]
        return "; ".join(f"until {gap.end}: {gap.cause}" for gap in gaps if gap.end >= renewed)

    waiting.until_no_obstacle(find_obstacle, "the webhook was to be recording", timeout=150)
    return render_time(datetime.now(UTC))


def forget_gaps(cluster):
    """Empties the evidence. An outage would otherwise fail the `undo` of later tests."""
    if cluster.api.exists(EVIDENCE):
        cluster.api.patch(EVIDENCE, {"data": build_coverage_config_map(Coverage(), {})["data"]})


@contextmanager
def recording_by_default(cluster):
    """The environment `default` records deletions, so cluster-scoped objects are copied too."""
    cluster.api.patch(DEFAULT, {"spec": {"recordDeletions": "Always"}})
    wait_until_recording(cluster, "default")
    yield
    cluster.api.patch(DEFAULT, {"spec": {"recordDeletions": None}})
    waiting.until(lambda: not find_webhook_entry(cluster), "the entry was to go", timeout=60)


@contextmanager
def webhook_dead(cluster):
    cluster.stop_webhook()
    try:
        yield
    finally:
        cluster.start_webhook()


def webhook_frozen(cluster):
    return cluster.paused("webhook")
