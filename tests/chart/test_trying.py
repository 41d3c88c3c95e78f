"""Tests for the chart's trial options: Audit mode, the `trial` environment, and the presets of
exempt accounts.
"""

from typing import Any

import pytest
import yaml

from countersign.api.types import Mode, ProtectedEnvironment, ProtectFrom, SubjectKind
from countersign.api.v1alpha1 import parse_environment
from countersign.decision.identify import subject_matches_user
from countersign.decision.request import UserInfo
from tests.chart.rendering import CHART, NAMED, Chart

PRESETS: dict[str, list[dict[str, str]]] = yaml.safe_load(
    (CHART / "files" / "presets.yaml").read_text()
)
ARGO = "system:serviceaccount:argocd:argocd-application-controller"
OWN = {"kind": "User", "name": "deployer@example.com"}


def render_environment(chart: Chart, name: str, **values: Any) -> ProtectedEnvironment:
    return parse_environment(chart.find("ProtectedEnvironment", name, {**NAMED, **values}))


def is_exempt(environment: ProtectedEnvironment, username: str) -> bool:
    return any(
        subject_matches_user(subject, UserInfo(username)) for subject in environment.exceptions
    )


@pytest.mark.parametrize("level", ["People", "Everyone"])
def test_trial_environment_covers_the_default_environments_namespaces_in_audit_mode(
    chart: Chart, level: str
) -> None:
    wide = {
        "exclude": ["sandbox"],
        "selector": {"matchLabels": {"tier": "prod"}},
        "except": [OWN],
        "presets": ["argo-cd"],
    }
    default = render_environment(chart, "default", default=wide, trial={"protectFrom": level})
    trial = render_environment(chart, "trial", default=wide, trial={"protectFrom": level})
    assert (default.mode, default.protect_from) == (Mode.ENFORCE, ProtectFrom.AGENTS), (
        "agents are held meanwhile"
    )
    assert (trial.mode, trial.protect_from) == (Mode.AUDIT, ProtectFrom(level))
    assert (trial.selector, trial.resources) == (default.selector, default.resources)
    assert {*trial.exclude} == {*default.exclude, "kube-system", "kube-public", "kube-node-lease"}
    assert is_exempt(trial, ARGO)
    assert is_exempt(trial, "deployer@example.com")


def test_exemption_preset_exempts_nobody_when_only_agents_require_approval(chart: Chart) -> None:
    """Anyone listed in default.spec.except may register reviewers, so needless exceptions are a
    risk.
    """
    assert render_environment(chart, "default", default={"presets": ["argo-cd"]}).exceptions == ()
    assert is_exempt(
        render_environment(
            chart, "default", default={"presets": ["argo-cd"], "protectFrom": "Everyone"}
        ),
        ARGO,
    )


def test_exemption_presets_name_individual_accounts(chart: Chart) -> None:
    found = render_environment(
        chart, "default", default={"presets": [*PRESETS], "protectFrom": "Everyone"}
    ).exceptions
    assert [(each.namespace, each.name) for each in found] == [
        (row.get("namespace", ""), row["name"]) for rows in PRESETS.values() for row in rows
    ]
    assert all(
        (each.namespace or each.kind is SubjectKind.USER) and "*" not in each.name for each in found
    )
