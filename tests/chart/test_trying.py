"""Trying it first, by the chart: Audit, the environment `trial`, and the presets of accounts that
are let through.
"""

from typing import Any

import pytest
import yaml

from countersign.api.types import Mode, ProtectedEnvironment, ProtectFrom, SubjectKind
from countersign.api.v1alpha1 import parse_environment
from countersign.decision.identify import matches
from countersign.decision.request import UserInfo
from tests.chart.rendering import CHART, NAMED, Chart

PRESETS: dict[str, list[dict[str, str]]] = yaml.safe_load(
    (CHART / "files" / "presets.yaml").read_text()
)
ARGO = "system:serviceaccount:argocd:argocd-application-controller"
OWN = {"kind": "User", "name": "deployer@example.com"}


def environment(chart: Chart, name: str, **values: Any) -> ProtectedEnvironment:
    return parse_environment(chart.find("ProtectedEnvironment", name, {**NAMED, **values}))


def excepts(environment: ProtectedEnvironment, username: str) -> bool:
    return any(matches(subject, UserInfo(username)) for subject in environment.exceptions)


@pytest.mark.parametrize("level", ["People", "Everyone"])
def test_a_trial_covers_what_default_covers_and_only_audits(chart: Chart, level: str) -> None:
    wide = {
        "exclude": ["sandbox"],
        "selector": {"matchLabels": {"tier": "prod"}},
        "except": [OWN],
        "presets": ["argo-cd"],
    }
    default = environment(chart, "default", default=wide, trial={"protectFrom": level})
    trial = environment(chart, "trial", default=wide, trial={"protectFrom": level})
    assert (default.mode, default.protect_from) == (Mode.ENFORCE, ProtectFrom.AGENTS), (
        "agents are held meanwhile"
    )
    assert (trial.mode, trial.protect_from) == (Mode.AUDIT, ProtectFrom(level))
    assert (trial.selector, trial.resources) == (default.selector, default.resources)
    assert {*trial.exclude} == {*default.exclude, "kube-system", "kube-public", "kube-node-lease"}
    assert excepts(trial, ARGO)
    assert excepts(trial, "deployer@example.com")


def test_a_preset_excepts_nobody_while_only_agents_are_held(chart: Chart) -> None:
    """Whoever stands in default.spec.except may register people."""
    assert environment(chart, "default", default={"presets": ["argo-cd"]}).exceptions == ()
    assert excepts(
        environment(chart, "default", default={"presets": ["argo-cd"], "protectFrom": "Everyone"}),
        ARGO,
    )


def test_presets_name_single_accounts(chart: Chart) -> None:
    found = environment(
        chart, "default", default={"presets": [*PRESETS], "protectFrom": "Everyone"}
    ).exceptions
    assert [(each.namespace, each.name) for each in found] == [
        (row["namespace"], row["name"]) for rows in PRESETS.values() for row in rows
    ]
    assert all(
        each.kind is SubjectKind.SERVICE_ACCOUNT and each.namespace and "*" not in each.name
        for each in found
    )
