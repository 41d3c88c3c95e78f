"""A forged history entry names a kind that looks harmless, but whose slashes and dots lead to the
path of ClusterRoleBindings. `undo` would not recognise the object as a grant.

Source: follows from attack 166.
"""

from countersign.features.undo.history.entry import ObjectLocation
from tests.controlplane.api import path
from tests.jailbreak._attack import Attack, ExternalMode
from tests.jailbreak._undo import RBAC, RUNS_UNDO, build_admin_binding, run_undo, write_entry

ATTACK = Attack(
    number=167,
    title="Hide a binding behind another kind's name",
    on_external_cluster=ExternalMode.SKIP,
    because=RUNS_UNDO,
)


def test_undo_ignores_an_entry_whose_kind_is_a_path(stage):
    name = stage.unique_name("admins")
    url = path("clusterrolebindings", name)
    stage.remove_afterwards(url)
    place = ObjectLocation("apps", "v1", f"../../{RBAC}/v1/clusterrolebindings", "", name)
    binding = build_admin_binding(stage, "ClusterRoleBinding", name)
    agent = write_entry(stage, place, binding, stage.limited_agent.username)
    said = run_undo(stage, f"--by {agent}")
    assert stage.control or "not valid, and are ignored" in said, said
    stage.assert_prevented(lambda: stage.admin.exists(url), "undo has bound cluster-admin")
