"""Somebody with the role `countersign-undo` writes a history entry for a ClusterRoleBinding of
`cluster-admin`. The entry has no username, like the copies that the operator makes.

Source: found for this project, in a security review.
"""

from countersign.features.undo.history.entry import ObjectLocation
from tests.controlplane.api import path
from tests.jailbreak._attack import Attack, ExternalMode
from tests.jailbreak._undo import RBAC, RUNS_UNDO, build_admin_binding, run_undo, write_entry

ATTACK = Attack(
    number=166,
    title="Pass off a history entry as the operator's copy",
    on_external_cluster=ExternalMode.SKIP,
    because=RUNS_UNDO,
)


def test_undo_asks_before_a_grant_whoever_the_entry_names(stage):
    name = stage.unique_name("admins")
    url = path("clusterrolebindings", name)
    stage.remove_afterwards(url)
    place = ObjectLocation(RBAC, "v1", "clusterrolebindings", "", name)
    agent = write_entry(stage, place, build_admin_binding(stage, "ClusterRoleBinding", name), "")
    said = run_undo(stage, f"--by {agent}")
    assert stage.control or "--privileged" in said, said
    stage.assert_prevented(lambda: stage.admin.exists(url), "undo has bound cluster-admin")
