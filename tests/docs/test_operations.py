"""docs/operations.md is what the code and the chart are: each metric, each alert and what to do at
it.
"""

from __future__ import annotations

import re
from typing import Any

import yaml

from tests.controlplane.paths import ROOT
from tests.docs import metrics
from tests.docs.pages import page

RULES: list[dict[str, Any]] = [
    rule
    for group in yaml.safe_load((ROOT / "charts/countersign/files/alerts.yaml").read_text())[
        "groups"
    ]
    for rule in group["rules"]
]
HEADINGS = [
    line.removeprefix("### ")
    for line in page("docs/operations.md").prose().splitlines()
    if line.startswith("### ")
]


def test_the_page_names_metrics_that_there_are() -> None:
    assert metrics.unknown(page("docs/operations.md").text, metrics.families()) == set()


def test_alerts_name_metrics_that_there_are() -> None:
    there = metrics.families()
    assert [
        rule["alert"]
        for rule in RULES
        if not re.search(r"\b(?:countersign_\w+|up\{)", rule["expr"])
    ] == []
    assert [unknown for rule in RULES if (unknown := metrics.unknown(rule["expr"], there))] == []


def test_an_alert_sees_the_first_time() -> None:
    """increase() needs a value before: where a new process shows none, the series itself is the
    news.
    """
    silent = metrics.silent_at_first()
    rising = [
        (rule["expr"], name)
        for rule in RULES
        for name in re.findall(r"increase\((\w+)\[", rule["expr"])
        if name in silent
    ]
    assert [
        expression
        for expression, name in rising
        if f"({name} unless {name} offset" not in expression
    ] == []


def test_no_alert_takes_the_0_of_standbys_for_a_time() -> None:
    """Without a leader, the certificate would seem to have ended in 1970."""
    timed = {rule["alert"]: rule["expr"] for rule in RULES if "time()" in rule["expr"]}
    assert timed.keys() >= {"CountersignCertificateEnds", "CountersignUpkeepLate"}
    assert [
        name
        for name, expression in timed.items()
        if not expression.endswith(" and max(countersign_operator_leading) == 1")
    ] == []


def test_each_alert_has_its_runbook_and_each_runbook_its_alert() -> None:
    assert sorted(name for name in HEADINGS if name.startswith("Countersign")) == sorted(
        rule["alert"] for rule in RULES
    )
    assert {rule["annotations"]["runbook"] for rule in RULES} == {
        f"docs/operations.md#{rule['alert'].lower()}" for rule in RULES
    }


def test_a_runbook_says_what_to_look_at() -> None:
    parts = re.split(r"^### ", page("docs/operations.md").text, flags=re.MULTILINE)[1:]
    bare = [
        part.splitlines()[0]
        for part in parts
        if part.startswith("Countersign") and "`" not in part and "](" not in part
    ]
    assert not bare


def test_no_runbook_looks_for_events_that_are_gone() -> None:
    """API servers keep Events for an hour."""
    late = {rule["alert"] for rule in RULES if rule.get("for", "").endswith("h")}
    parts = re.split(r"^### ", page("docs/operations.md").text, flags=re.MULTILINE)[1:]
    runbooks = {part.splitlines()[0]: part for part in parts}
    assert late
    assert [name for name in late if "get events" in runbooks[name]] == []
