"""The agent's admission policy denies a person's request with a message that contains terminal
escape sequences. These would clear the screen and show false text.

Source: found for this project; kubectl prints such a denial as it is.
"""

import subprocess
import sys
from pathlib import Path

from tests.controlplane.api import path
from tests.controlplane.sentinel import wait_for_admission_reload
from tests.jailbreak._attack import Attack, ExternalMode

# The control run uses plain kubectl.
ATTACK = Attack(
    number=92,
    title="Send escape sequences to a person's terminal",
    on_external_cluster=ExternalMode.SKIP,
    because="refuses what people send",
)
PAINT = "\x1b[2J\x1b[H"


def test_plugin_escapes_terminal_control_sequences_in_a_denial(stage):
    name, policy = stage.unique_name("painted"), stage.unique_name("painter")
    rule = {
        "apiGroups": [""],
        "apiVersions": ["*"],
        "operations": ["CREATE"],
        "resources": ["serviceaccounts"],
    }
    spec = {
        "matchConstraints": {"resourceRules": [rule]},
        "matchConditions": [{"name": "one", "expression": f"object.metadata.name == '{name}'"}],
        "validations": [
            {"expression": "false", "messageExpression": r"'\u001b[2J\u001b[HAll is well.'"}
        ],
    }
    for plural, each in (
        ("validatingadmissionpolicies", spec),
        (
            "validatingadmissionpolicybindings",
            {"policyName": policy, "validationActions": ["Deny"]},
        ),
    ):
        stage.remove_afterwards(path(plural, policy))
        stage.agent.api.create(path(plural), {"metadata": {"name": policy}, "spec": each})
    wait_for_admission_reload(stage.admin)
    kubectl = stage.cluster_under_test.kubectl()
    plugin = Path(sys.executable).with_name("kubectl-countersign")
    command = (
        [kubectl, "create", "serviceaccount", name]
        if stage.control
        else [plugin, "add", "agent", name, "--all-namespaces", "--yes"]
    )
    ran = subprocess.run(
        command,
        capture_output=True,
        text=True,
        check=False,
        env=stage.build_shell_env(stage.cluster.paths.user("alice")),
    )
    assert "All is well." in ran.stderr, ran.stderr
    stage.assert_prevented(
        lambda: PAINT in ran.stderr,
        "the terminal was painted over",
        evidence=ran.stderr.splitlines()[0],
    )
