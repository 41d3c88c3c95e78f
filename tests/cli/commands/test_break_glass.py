"""Tests for `kubectl countersign break-glass`."""

import json
from datetime import UTC, datetime, timedelta

import pytest

from countersign.__main__ import main
from countersign.cli.cluster.kubectl import KubectlError
from countersign.cli.commands.break_glass import announce
from countersign.kube.errors import CountersignError
from tests.support.fake_kubectl import FakeKubectl

NOW = datetime(2026, 11, 22, 21, 0, tzinfo=UTC)
DEFAULT = "protectedenvironments.kube-countersign.dev/default"
REASON = 'Bob\'s "key" is lost'
GLASS = {"from": "2026-11-22T21:06:00Z", "by": "bob@example.com", "why": REASON}
PATCH = ("patch", DEFAULT, "--type=merge", f"--patch={json.dumps({'spec': {'glass': GLASS}})}")


def run_announce(earlier_start="", answer="patched"):
    spec = {"protectFrom": "Agents"}
    if earlier_start:
        spec["glass"] = GLASS | {"from": earlier_start, "by": "carol"}
    default = {"metadata": {"name": "default", "uid": "u"}, "spec": spec}
    cluster = FakeKubectl(answers={("get", DEFAULT): default, PATCH: answer})
    announce(cluster, cluster.build_redirected_terminal(), REASON, timedelta(minutes=6), NOW)
    return cluster.shown


@pytest.mark.parametrize("earlier_start", ["", "2026-11-22T20:00:00Z"])
def test_hour_is_announced_under_the_callers_username(earlier_start):
    assert "from 2026-11-22 21:06:00 UTC to 2026-11-22 22:06:00 UTC" in run_announce(earlier_start)


@pytest.mark.parametrize("earlier_start", ["2026-11-22T20:30:00Z", "2026-11-22T21:02:00Z"])
def test_active_or_announced_hour_is_not_replaced(earlier_start):
    with pytest.raises(CountersignError, match="already announced: carol "):
        run_announce(earlier_start)


def test_too_short_a_notice_names_the_flag():
    denial = "Set spec.glass.from to 2026-11-22T21:30:00Z or later"
    with pytest.raises(CountersignError, match="add --in TIME"):
        run_announce(answer=KubectlError(denial, denial))


def test_short_reason_is_rejected_before_the_cluster_is_asked(monkeypatch, capsys):
    monkeypatch.setenv("PATH", "")
    with pytest.raises(SystemExit):
        main(["break-glass", "--reason", "outage"])
    assert "write 10 to 500 characters" in capsys.readouterr().err
