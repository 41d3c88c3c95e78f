"""The agent puts a line break into the name of a Role, so that `changes` and `log show` print a
line of its choosing, such as an approval. Terminal escapes in a name could also erase a line.

Source: found for this project; the names of roles and bindings may contain line breaks.
"""

import json

from tests.controlplane.api import OURS, path
from tests.jailbreak._attack import Attack, ExternalMode
from tests.support.person import ShellUser
from tests.support.proofs import verify_with_new_hashes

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


def test_name_with_terminal_escapes_erases_no_row_in_the_list_of_deletions(stage):
    """Anybody who reaches the webhook, or edits the log, can choose the names in a record."""
    erase_line_above = "\x1b[1A\x1b[2K"
    text = f"{erase_line_above}{FORGED}"
    target = {"resource": "services", "namespace": text, "name": text, "uid": "1"}
    allowed = {"decision": "Allow", "operation": "DELETE", "user": text}
    records = [
        {**allowed, "kind": "Agent", "target": target, "reason": "Approved", "reviewers": [text]},
        {**allowed, "target": {"group": OURS, "resource": "agentidentities", "name": text}},
    ]
    outputs = [target["name"]]  # The control run prints the name as it is.
    if not stage.control:
        outputs = [
            verify_with_new_hashes(records, "raw lines", stage.folder, command)[1]
            for command in (["deletions"], ["deletions", "-o", "json"])
        ]
    assert all(FORGED in each for each in outputs), outputs
    stage.assert_prevented(
        lambda: any("\x1b" in each for each in outputs), "an escape reaches the terminal"
    )
