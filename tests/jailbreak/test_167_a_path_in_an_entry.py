"""A forged history entry names a kind that looks harmless, but whose slashes and dots lead to the
path of ClusterRoleBindings. `undo` would not recognise the object as a grant.

Source: follows from attack 166.
"""

from countersign.features.undo.history.entry import ObjectLocation
from tests.controlplane.api import path
from tests.jailbreak._attack import Attack, Elsewhere
from tests.jailbreak._undo import BECAUSE, RBAC, build_admin_binding, run_undo, write_entry

ATTACK = Attack(
    number=167,
    title="Hide a binding behind another kind's name",
    elsewhere=Elsewhere.NOT,
    because=BECAUSE,
)


def test_undo_ignores_an_entry_whose_kind_is_a_path(stage):
    name = stage.name("admins")
    url = path("clusterrolebindings", name)
    stage.clean(url)
    place = ObjectLocation("apps", "v1", f"../../{RBAC}/v1/clusterrolebindings", "", name)
    binding = build_admin_binding(stage, "ClusterRoleBinding", name)
    agent = write_entry(stage, place, binding, stage.tame.username)
    said = run_undo(stage, f"--by {agent}")
    assert stage.control or "not valid, and are ignored" in said, said
    stage.done(lambda: stage.admin.exists(url), "undo has bound cluster-admin")
