"""Evaluates the chart's alerts with Prometheus' own promtool.

A series has one value a minute. `1x9` is ten times 1, `_x9` is nine minutes without a value, and
`stale` is a scrape that failed, or that no longer had the series.
"""

import json
import subprocess

import pytest
import yaml

from tests.controlplane.errors import DownloadFailed
from tests.controlplane.paths import ROOT
from tests.controlplane.promtool import ensure_promtool

# The first test downloads promtool.
pytestmark = pytest.mark.timeout(600)

ALERTS = ROOT / "charts/countersign/files/alerts.yaml"
TARGET = 'job="pods",instance="10.0.0.1:8080"'
UP = f"up{{{TARGET}}}"
STARTED = f"process_start_time_seconds{{{TARGET}}}"
LEADING = "countersign_operator_leading"
EVICTED = "countersign_history_deletion_evicted_timestamp_seconds"
KEYS_EXPIRY = "countersign_environment_keys_expiry_timestamp_seconds"
SKIPPED = 'apiserver_admission_webhook_fail_open_count{name="always.history.kube-countersign.dev"}'
DAY = 86400
# For each alert, series that make it fire.
FAULTS = {
    "AgentNotHeld": {"countersign_agent_held": "0x120"},
    "AuthorizerUndecided": {"countersign_authorizer_undecided_total": "0+1x120"},
    "CannotDecide": {"countersign_undecided_total": "0+1x120"},
    "CertificateEnds": {"countersign_certificate_expiry_timestamp_seconds": "86400x120"},
    "ClockApart": {"countersign_clock_ahead_seconds": "-31x120"},
    "DecidesSlowly": {
        'countersign_decision_seconds_bucket{le="4"}': "0+1x120",
        'countersign_decision_seconds_bucket{le="+Inf"}': "0+1x120",
    },
    "DecisionNotRecorded": {"countersign_decisions_unrecorded_total": "0x59 1x60"},
    "GlassBroken": {"countersign_glass_broken": "1x120"},
    "GuardTamperedWith": {"countersign_guard_repairs_total": "_x60 1x60"},
    "HistoryEvictsDeletions": {EVICTED: "0x59 3600x60"},
    "HistoryShareFilling": {"countersign_history_share_used": "0.6x120"},
    "HistorySkipped": {SKIPPED: "_x60 1x60"},
    "HistoryUnwritable": {"countersign_history_unwritable": "1x120"},
    "LockedDown": {"countersign_locked_down": "1x120"},
    "ManyReleasedVolumes": {"countersign_released_volumes": "51x120"},
    "MemoryStale": {"countersign_state_age_seconds": "46x120"},
    "NamespacesLeft": {"countersign_namespaces_left_total": "_x60 1x60"},
    "NoLeader": {
        LEADING: "0x120",
        # Standby replicas report 0, which no other alert may take for a time in 1970.
        "countersign_certificate_expiry_timestamp_seconds": "0x120",
        "countersign_operator_last_success_timestamp_seconds": "0x120",
        EVICTED: "0x120",
    },
    "NotificationsFail": {"countersign_notification_addresses_failing": "1x120"},
    "ProtectionWeakened": {"countersign_protection_weakened_total": "0x59 1x60"},
    "ReplicaDown": {'up{job="countersign/countersign-webhook"}': "0x120"},
    "RequestWaiting": {"countersign_oldest_pending_request_age_seconds": "14000+60x120"},
    "ReviewerKeysExpire": {KEYS_EXPIRY: f"{14 * DAY}x120"},
    "TooFewReviewers": {"countersign_environment_satisfiable": "0x120"},
    "UnreadableReviews": {"countersign_webhook_unreadable_total": "0+1x120"},
    "UpkeepLate": {"countersign_operator_last_success_timestamp_seconds": "60x120"},
    "WatchStopped": {"countersign_watch_stopped": "1x120"},
    "WebhookUnreachable": {"countersign_webhook_unreachable": "1x120"},
}
# A process exports these counters only from their first increment on.
COUNTERS = {
    "GuardTamperedWith": f'countersign_guard_repairs_total{{{TARGET},guard="g",what="deleted"}}',
    "NamespacesLeft": f'countersign_namespaces_left_total{{{TARGET},environment="e"}}',
}


@pytest.fixture(scope="session")
def promtool():
    try:
        return ensure_promtool()
    except DownloadFailed as error:
        pytest.skip(str(error))


@pytest.fixture
def assert_firing(promtool, tmp_path):
    """Checks that exactly these alerts fire between the minutes 30 and 120, and each only once."""

    def check(series, *alerts):
        firing = 'max by (alertname) (ALERTS{alertstate="firing"})'
        # An alert that already fires in minute 31 counts as starting then.
        earlier = 'max by (alertname) (ALERTS{alertstate="firing"} offset 1m) and on () vector(time()) > 31 * 60'
        starts = {
            "expr": f"count_over_time(({firing} unless ({earlier}))[89m30s:1m])",
            "eval_time": "120m",
            "exp_samples": [
                {"labels": f'{{alertname="Countersign{name}"}}', "value": 1} for name in alerts
            ],
        }
        scraped = {LEADING: "1x120", **series}
        test = {
            "interval": "1m",
            "input_series": [{"series": name, "values": scraped[name]} for name in scraped],
            "promql_expr_test": [starts],
        }
        file = tmp_path / "test.json"
        file.write_text(json.dumps({"rule_files": [str(ALERTS)], "tests": [test]}))
        ran = subprocess.run(
            [promtool, "test", "rules", file], capture_output=True, text=True, check=False
        )
        assert ran.returncode == 0, ran.stdout + ran.stderr

    return check


def test_every_alert_fires_on_its_fault(assert_firing):
    [group] = yaml.safe_load(ALERTS.read_text())["groups"]
    alerts = {rule["alert"].removeprefix("Countersign") for rule in group["rules"]} - {"NoLeader"}
    series = {name: values for alert in alerts for name, values in FAULTS[alert].items()}
    assert_firing(series, *alerts)


def test_only_one_alert_fires_without_a_leader(assert_firing):
    assert_firing(FAULTS["NoLeader"], "NoLeader")


@pytest.mark.parametrize(
    ("counter", "up"),
    [
        pytest.param("1x59 stale 1x59", "1x59 0 1x59", id="one failed scrape"),
        pytest.param("1x39 stale _x39 1x40", "1x39 0x39 1x40", id="many failed scrapes"),
        pytest.param("1x39 _x40 1x40", "1x39 _x40 1x40", id="Prometheus was down"),
    ],
)
def test_an_old_increment_does_not_fire_again(assert_firing, counter, up):
    assert_firing({**dict.fromkeys(COUNTERS.values(), counter), UP: up, STARTED: "0x120"})


@pytest.mark.parametrize(
    ("counter", "up", "started"),
    [
        pytest.param("1x59 2x60", "1x120", "0x120", id="the second"),
        pytest.param("_x60 1 1 stale 1x57", "1x61 0 1x57", "0x120", id="before a failed scrape"),
        pytest.param("1x39 stale _x39 2x40", "1x39 0x39 1x40", "0x120", id="during failed scrapes"),
        pytest.param("1x59 stale 1x59", "1x59 0 1x59", "0x59 stale 3600x59", id="at a restart"),
        pytest.param("1x39 stale _x39 1x40", "1x120", "0x39 2400x80", id="long after a restart"),
    ],
)
def test_a_new_increment_fires_once(assert_firing, counter, up, started):
    series = {**dict.fromkeys(COUNTERS.values(), counter), UP: up, STARTED: started}
    assert_firing(series, *COUNTERS)


def test_no_alert_repeats_when_the_lease_moves(assert_firing):
    """The new leader reports its gauges three minutes after the old one's last report."""
    alerts = [
        *("AgentNotHeld", "CertificateEnds", "GlassBroken", "HistoryShareFilling"),
        *("HistoryUnwritable", "LockedDown", "ManyReleasedVolumes", "NotificationsFail"),
        *("RequestWaiting", "ReviewerKeysExpire", "TooFewReviewers", "WatchStopped"),
        "WebhookUnreachable",
    ]
    series = {}
    for alert in alerts:
        [(gauge, values)] = FAULTS[alert].items()
        value = "15000" if alert == "RequestWaiting" else values.removesuffix("x120")
        series[f'{gauge}{{pod="old"}}'] = f"{value}x69 stale"
        series[f'{gauge}{{pod="new"}}'] = f"_x73 {value}x47"
    assert_firing(series, *alerts)


def test_a_failed_scrape_does_not_repeat_a_lockdown_or_break_glass(assert_firing):
    gauges = ("countersign_locked_down", "countersign_glass_broken")
    assert_firing(dict.fromkeys(gauges, "1x59 stale 1x59"), "LockedDown", "GlassBroken")


@pytest.mark.parametrize("suffixes", [["_count"], ["_count", "_total"], ["_total"]])
def test_only_new_skips_of_the_history_fire(assert_firing, suffixes):
    series = [SKIPPED.replace("_count", suffix) for suffix in suffixes]
    assert_firing(dict.fromkeys(series, "_x60 1x60"), "HistorySkipped")
    assert_firing(dict.fromkeys(series, "1x59 2x60"), "HistorySkipped")
    others = {name.replace("history", "label"): "0+1x120" for name in series}
    others |= {name.replace("always", "namespaces-copy"): "0+1x120" for name in series}
    assert_firing(dict.fromkeys(series, "1x59 stale 1x59") | others)


def test_keys_that_last_longer_than_14_days_fire_nothing(assert_firing):
    assert_firing({KEYS_EXPIRY: f"{14 * DAY + 3 * 3600}x120"})


def test_an_eviction_is_reported_although_the_operator_has_restarted(assert_firing):
    assert_firing({EVICTED: "0x9 600x2 stale 0x106"}, "HistoryEvictsDeletions")


@pytest.mark.parametrize("job", ["countersign", "countersign-operator"])
def test_a_replica_that_never_answered_is_found_by_its_job(assert_firing, job):
    assert_firing({f'up{{job="{job}"}}': "0x120"}, "ReplicaDown")


def test_a_replica_that_stops_answering_is_found_under_any_job(assert_firing):
    series = {UP: "1x59 0x60", f"countersign_build_info{{{TARGET}}}": "1x59 stale"}
    assert_firing(series, "ReplicaDown")


def test_other_pods_are_not_taken_for_replicas(assert_firing):
    assert_firing(
        {
            f'countersign_build_info{{{TARGET},pod="ours"}}': "1x59 stale",
            f'up{{{TARGET},pod="got-the-same-address"}}': "_x60 0x60",
            'up{job="countersign/other"}': "0x120",
        }
    )
