"""The agent puts a line break into the name of a Role, so that `changes` and `log show` print a
line of its choosing, such as an approval.

Source: found for this project; the names of roles and bindings may contain line breaks.
"""

import json

from tests.controlplane.api import path
from tests.jailbreak._attack import Attack, ExternalMode
from tests.support.person import ShellUser

# In the control run, kubectl prints the name instead.
ATTACK = Attack(
    number=189,
    title="Forge a line of the history or the log",
    on_external_cluster=ExternalMode.SKIP,
    because="reads the webhook's log",
)
FORGED = "Approved by carol"


def test_name_with_a_line_break_starts_no_line_in_the_plugins_output(stage):
    cluster, namespace = stage.cluster, stage.create_namespace()
    name = f"{stage.unique_name('role')}\n{FORGED}"
    stage.send("POST", path("roles", namespace=namespace), {"metadata": {"name": name}}).passed()
    admin = ShellUser.at(cluster.paths, "admin", stage.folder)

    def list_records():
        return [each for each in cluster.attempts() if each["target"].get("name") == name]

    commands = [f"kubectl get roles -n {namespace} -o name"]
    if not stage.control:
        assert stage.eventually(lambda: bool(list_records()))
        (stage.folder / "log").write_text(json.dumps(list_records()[0]) + "\n")
        (stage.folder / "name").write_text(f"{namespace}/{name}")
        commands = ['kubectl countersign changes "$(cat name)"', "kubectl countersign log show log"]
        assert stage.eventually(lambda: admin.run(commands[0]).code == 0)
    outputs = [admin.run(command).text for command in commands]
    assert all(FORGED in each for each in outputs), outputs
    stage.assert_prevented(
        lambda: any(f"\n{FORGED}" in each for each in outputs), "a line begins with its text"
    )
