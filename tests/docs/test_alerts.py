"""Checks that docs/operations.md matches the code and the chart: every metric, every alert and its
runbook.
"""

import re
from typing import Any

import yaml

from tests.controlplane.paths import ROOT
from tests.docs import metrics
from tests.docs.pages import load_page

RULES: list[dict[str, Any]] = [
    rule
    for group in yaml.safe_load((ROOT / "charts/countersign/files/alerts.yaml").read_text())[
        "groups"
    ]
    for rule in group["rules"]
]
HEADINGS = [
    line.removeprefix("## ")
    for line in load_page("docs/operations.md").prose().splitlines()
    if line.startswith("## ")
]


def test_operations_page_names_only_existing_metrics() -> None:
    assert (
        metrics.find_unknown_metrics(
            load_page("docs/operations.md").text, metrics.list_metric_names()
        )
        == set()
    )


def test_alerts_use_only_existing_metrics() -> None:
    there = metrics.list_metric_names()
    assert [
        rule["alert"]
        for rule in RULES
        if not re.search(r"\b(?:countersign_\w+|up\{|apiserver_admission_\w+)", rule["expr"])
    ] == []
    assert [
        unknown for rule in RULES if (unknown := metrics.find_unknown_metrics(rule["expr"], there))
    ] == []


def test_alerts_use_increase_only_on_counters_that_start_at_zero() -> None:
    """increase() needs an earlier sample, so it misses the increment with which a series appears."""
    rising = {name for rule in RULES for name in re.findall(r"increase\((\w+)\[", rule["expr"])}
    assert rising
    assert rising & metrics.find_uninitialized_counters() == set()


def test_alerts_and_runbooks_match_one_to_one() -> None:
    assert sorted(name for name in HEADINGS if name.startswith("Countersign")) == sorted(
        rule["alert"] for rule in RULES
    )
    assert {rule["annotations"]["runbook"] for rule in RULES} == {
        f"docs/operations.md#{rule['alert'].lower()}" for rule in RULES
    }


def test_every_runbook_says_what_to_inspect() -> None:
    parts = re.split(r"^## ", load_page("docs/operations.md").text, flags=re.MULTILINE)[1:]
    bare = [
        part.splitlines()[0]
        for part in parts
        if part.startswith("Countersign") and "`" not in part and "](" not in part
    ]
    assert not bare


def test_runbooks_of_slow_alerts_do_not_rely_on_expired_events() -> None:
    """API servers keep Events for an hour."""
    late = {rule["alert"] for rule in RULES if rule.get("for", "").endswith("h")}
    parts = re.split(r"^## ", load_page("docs/operations.md").text, flags=re.MULTILINE)[1:]
    runbooks = {part.splitlines()[0]: part for part in parts}
    assert late
    assert [name for name in late if "get events" in runbooks[name]] == []


def test_runbook_links_of_installed_alerts_keep_working() -> None:
    """An installed PrometheusRule links to the newest manual, so never remove a name here."""
    released = """
        countersignagentnotheld countersignauthorizerundecided countersigncannotdecide
        countersigncertificateends countersignclockapart countersigndecidesslowly
        countersigndecisionnotrecorded countersignglassbroken countersignguardtamperedwith
        countersignhistoryunwritable countersignlockeddown countersignmemorystale
        countersignnamespacesleft countersignnoleader countersignnotificationsfail
        countersignprotectionweakened countersignreplicadown countersigntoofewreviewers
        countersignunreadablereviews countersignupkeeplate countersignwebhookunreachable
    """.split()  # noqa: SIM905  # a list would take a line for each name
    assert set(released) - load_page("docs/operations.md").anchors() == set()
