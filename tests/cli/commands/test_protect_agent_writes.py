"""`protect --agent-writes` sets the field, and says what it does and does not prevent."""

import pytest
import yaml

from countersign.__main__ import main
from countersign.api.names import GROUP, RBAC
from countersign.api.v1alpha1 import parse_environment
from countersign.cli.cluster.kubectl import KubectlError
from countersign.cli.commands.protect import build_environment_manifest
from countersign.decision.write_access_selectors import list_label_selectors
from tests.cli.commands._team import (
    build_binding,
    build_environment,
    build_role,
    build_team,
    get_spec,
)

FLAG = "--agent-writes=OnApproval"


@pytest.fixture
def cluster():
    labels = {"kubernetes.io/metadata.name": "shop", "tier": "gold"}
    return build_team({"kind": "Namespace", "metadata": {"name": "shop", "labels": labels}})


@pytest.fixture
def protect(cluster, monkeypatch, capsys):
    for module in ("commands.protect", "registering.apply"):
        monkeypatch.setattr(f"countersign.cli.{module}.build_kubectl", lambda _: cluster)

    def run(*arguments, status=0):
        assert main(["protect", *arguments, "--required=1", "--yes"]) == status
        return "".join(capsys.readouterr())

    return run


def build_stored(**condition):
    stored = build_environment_manifest("shop", 1, agent_writes="OnApproval")
    return stored | {"status": {"conditions": [{"type": "InForce", **condition}]}}


def test_named_namespace_uses_up_no_label_selector(protect):
    made = parse_environment(yaml.safe_load(protect("shop", FLAG, "--dry-run=client")))
    assert made.requires_write_access
    assert list_label_selectors([made]) == []


def test_field_is_written_only_when_asked_for_and_then_stays(protect, cluster):
    assert "agentWrites" not in protect("shop")
    assert "one person can remove agentWrites" in protect("shop", FLAG)
    assert "Nothing to do" in protect("shop", FLAG)
    assert "one person can remove" not in protect("shop", "--from=People")
    assert get_spec(cluster, "protectedenvironments", "shop")["agentWrites"] == "OnApproval"


def test_summary_qualifies_own_work_and_other_quorums(protect, cluster):
    cluster.put(build_environment("default", 2, ownWork="1h"))
    said = protect("gold", "--selector=tier=gold", FLAG)
    assert "an agent that has access needs no further approval" in said
    assert "default still requires 2 approvals, but not for access" in said


def test_summary_names_another_environment_with_the_field(protect, cluster):
    cluster.put(build_stored(status="True"))
    assert "shop still requires approval before an agent writes" in protect("gold", "-ltier=gold")


def test_audit_mode_promises_nothing(protect, cluster):
    stored = build_stored(status="True")
    stored["spec"]["mode"] = "Audit"
    cluster.put(stored)
    said = protect("shop", FLAG)
    assert "has no effect" in said
    assert "can write or exec only" not in said


def test_protect_succeeds_and_names_an_agent_that_could_bypass_it(protect, cluster):
    kiro = {"kind": "ServiceAccount", "namespace": "agents", "name": "kiro"}
    cluster.put(build_role("binder", "create", "clusterrolebindings", RBAC))
    cluster.put(build_binding("wide", "binder", kiro))
    assert "kiro: It may create clusterrolebindings" in protect("shop", FLAG)


def test_older_crd_is_named(protect, cluster):
    error = KubectlError("no", 'strict decoding error: unknown field "spec.agentWrites"')
    cluster.answers["try", "ProtectedEnvironment"] = error
    assert "does not support spec.agentWrites" in protect("shop", FLAG, status=1)


def test_unsupported_selector_fails_after_the_first_wait(protect, cluster):
    cluster.put(build_stored(status="False", reason="UnsupportedSelector", message="No room."))
    wait = ("wait", "--for=condition=InForce", f"protectedenvironments.{GROUP}/shop")
    cluster.answers[*wait, "--timeout=5s"] = KubectlError("", "error: timed out waiting")
    said = protect("shop", FLAG, status=1)
    assert "is not in force: No room." in said
    assert "now apply" not in said
