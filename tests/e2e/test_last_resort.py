"""Runs the last resort of docs/operations/break-glass.md as an on-call user, while humans require approval
and the webhook is down.
"""

import pytest

from tests.controlplane import waiting
from tests.controlplane.api import path
from tests.controlplane.chart import CHART, NAMESPACE
from tests.e2e import _life

pytestmark = pytest.mark.local_only(reason="takes all guards away from a control plane of its own")
SELDOM = pytest.mark.nightly(reason="the last resort under other settings")
STATIC = pytest.mark.kubernetes_1_36(reason="static admission manifests")


@pytest.mark.parametrize(
    ("level", "beside"),
    [
        ("People", ""),
        pytest.param("Everyone", "operator", marks=SELDOM),
        pytest.param("Agents", "static manifest", marks=[SELDOM, STATIC]),
    ],
)
def test_emergency_shutoff_unblocks_everybody_and_helm_can_then_restore_or_uninstall(
    tmp_path, level, beside
):
    with _life.bare_cluster(tmp_path / "cluster") as own:
        _life.install(own)
        if beside == "static manifest":
            own.add_static_manifest()
        own.kubectl(
            "admin", "-n", NAMESPACE, "create", "deployment", "countersign-operator", "--image=none"
        ).check_returncode()
        stuck, held = own.namespace("stuck"), "kiro" if level == "Agents" else "alice"
        upgrade = ("upgrade", CHART, "--reuse-values", "--set", f"default.protectFrom={level}")
        _life.run_helm_on_release(own, "alice", *upgrade).check_returncode()

        def run_last_resort():
            waiting.until(
                lambda: own.delete_namespace(held, stuck, dry_run=True).would_wait,
                "the deletion was to wait",
            )
            own.stop_webhook()
            if beside != "operator":
                own.stop_operator()
            assert "failed calling webhook" in own.delete_namespace(held, stuck).message
            # The API server loads a new policy up to a second later than a new webhook.
            role = path("clusterroles", "countersign-operator")
            waiting.until_denied(lambda: own.delete("rogue", role, dry_run=True), "the deletion")
            own.delete("rogue", role).refused()
            _life.run_documented_commands(
                own, "alice", "docs/operations/break-glass.md", section="Turn Countersign off"
            )
            waiting.until(
                lambda: not own.list_admission_objects(), "the guards were to go", timeout=60
            )
            waiting.until_allowed(
                lambda: own.delete_namespace("alice", stuck, dry_run=True), "the deletion"
            )
            assert "cannot delete" in own.delete_namespace("kiro", stuck, dry_run=True).message

        run_last_resort()
        if beside == "operator":
            # People take longer to turn Countersign on again than the operator's Lease lasts.
            waiting.until(lambda: own.count_lost_leases() > 0, "the operator was to lose its Lease")
            _life.run_helm_on_release(own, "alice", *upgrade).check_returncode()
            own.start_webhook()
            own.wait_in_force()
            assert own.api_as("kiro").request("GET", path("namespaces", stuck)).ok
            run_last_resort()
        own.kubectl(
            "alice", "-n", NAMESPACE, "delete", "deployment", "countersign-operator"
        ).check_returncode()
        done = _life.run_helm_on_release(own, "alice", "uninstall")
        assert done.returncode == 0, done.stderr
