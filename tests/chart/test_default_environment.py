"""The ProtectedEnvironment that is there from the first minute."""

from datetime import timedelta
from typing import Any

import pytest

from countersign.api.types import ApprovalRules, Mode, Protect, ProtectFrom, Registration
from countersign.api.v1alpha1 import parse_environment
from tests.chart.rendering import NAMED, Chart


def default(chart: Chart, **values: Any) -> dict[str, Any]:
    return chart.find("ProtectedEnvironment", "default", {**NAMED, "default": values})


def test_what_the_chart_installs_is_what_the_rules_say(chart: Chart) -> None:
    environment = parse_environment(default(chart))
    assert environment.mode is Mode.ENFORCE
    assert environment.protect_from is ProtectFrom.AGENTS
    assert environment.approvals == ApprovalRules()
    assert environment.own_work is not None
    assert environment.own_work.total_seconds() == 24 * 3600
    assert environment.covers("payments", {})
    assert environment.covers("default", {})
    assert environment.covers("countersign", {})


@pytest.mark.parametrize("level", ProtectFrom)
def test_agents_are_always_held_in_the_clusters_own_namespaces_and_nobody_else(
    chart: Chart, level: ProtectFrom
) -> None:
    """Claims lie in them too; but storage drivers and other add-ons work there, and are held under
    `Everyone`.
    """
    values = {
        "protectFrom": level.value,
        "exclude": ["sandbox"],
        "selector": {"matchLabels": {"tier": "prod"}},
    }
    documents = chart.objects({**NAMED, "default": values})
    environments = [
        parse_environment(each) for each in documents if each["kind"] == "ProtectedEnvironment"
    ]
    for name in ("kube-system", "kube-public", "kube-node-lease"):
        labels = {"kubernetes.io/metadata.name": name, "tier": "prod"}
        [covering] = [each for each in environments if each.covers(name, labels)]
        assert covering.protect_from is ProtectFrom.AGENTS
        assert not any(each.covers(name, {**labels, "tier": "test"}) for each in environments)
    for name, levels in (("payments", [level]), ("sandbox", [])):
        labels = {"kubernetes.io/metadata.name": name, "tier": "prod"}
        assert [each.protect_from for each in environments if each.covers(name, labels)] == levels


def test_the_clusters_own_namespaces_are_covered_before_default_leaves_them_out(
    chart: Chart,
) -> None:
    """Helm applies objects of one kind in this order.

    Otherwise an upgrade would lose protection for a moment, and warn of it.
    """
    documents = chart.objects({**NAMED, "default": {"protectFrom": "People"}})
    assert [
        each["metadata"]["name"] for each in documents if each["kind"] == "ProtectedEnvironment"
    ] == ["system-namespaces", "default"]


def test_registration_is_the_operators_unless_the_installer_closes_it(chart: Chart) -> None:
    """Helm applies what it renders: were the field there, the next upgrade would try to open what
    the operator has closed.
    """
    assert "registration" not in default(chart)["spec"]
    assert (
        parse_environment(default(chart, registration="Closed")).registration is Registration.CLOSED
    )


def test_own_work_can_be_left_out(chart: Chart) -> None:
    assert parse_environment(default(chart, ownWork="")).own_work is None


def test_how_long_deleted_data_is_kept(chart: Chart) -> None:
    """The default is not written: pods from before an upgrade refuse fields that they do not
    know.
    """
    assert "keepDeleted" not in default(chart)["spec"]
    assert parse_environment(default(chart)).keep_deleted == timedelta(days=7)
    assert parse_environment(default(chart, keepDeleted="0s")).keep_deleted == timedelta()


def test_an_installation_keeps_the_old_rule_by_one_value(chart: Chart) -> None:
    assert parse_environment(default(chart)).protect is Protect.EVERYTHING
    assert parse_environment(default(chart, protect="Data")).protect is Protect.DATA
    trial = parse_environment(
        chart.find(
            "ProtectedEnvironment",
            "trial",
            {**NAMED, "default": {"protect": "Data"}, "trial": {"protectFrom": "Agents"}},
        )
    )
    assert (trial.protect, trial.mode, trial.protect_from) == (
        Protect.EVERYTHING,
        Mode.AUDIT,
        ProtectFrom.AGENTS,
    )


def test_values_reach_the_environment(chart: Chart) -> None:
    same: dict[str, Any] = {
        "mode": "Audit",
        "protectFrom": "People",
        "except": [{"kind": "User", "name": "x"}],
        "resources": [{"group": "", "resource": "configmaps"}],
        "approvals": {"required": 3, "teams": ["a"], "hardwareKeysOnly": True, "useWithin": "10s"},
    }
    selector = {"matchLabels": {"a": "b"}}
    obj = default(chart, **same, selector=selector)
    assert {name: obj["spec"][name] for name in same} == same
    assert obj["spec"]["namespaces"] == {
        "selector": selector,
        "exclude": ["kube-system", "kube-public", "kube-node-lease"],
    }
    assert parse_environment(obj).meta.name == "default"


def test_people_confirm_where_they_are_held_back(chart):
    values = {**NAMED, "default": {"protectFrom": "People", "peopleConfirm": True}}
    assert chart.find("ProtectedEnvironment", "default", values)["spec"]["peopleConfirm"] is True
    assert "peopleConfirm" not in chart.find("ProtectedEnvironment", "default")["spec"], (
        "pods from before an upgrade would refuse it"
    )
    assert "people are not held back" in chart.refusal({"default": {"peopleConfirm": True}})
