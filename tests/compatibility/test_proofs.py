"""A log with proofs stays provable, and the plugin from before proofs still reads it.

The webhook wrote stored/proofs/decisions.log on a real API server. It has an approval, a rejection,
a signature over a list of two, and the approval of a scale to zero. Never edit it.
"""

import subprocess
import sys

from countersign.__main__ import main
from tests.compatibility._stored import STORED
from tests.compatibility.released import unpack

LOG = str(STORED / "proofs/decisions.log")


def test_stored_proofs_verify(capsys):
    assert main(["log", "verify", LOG]) == 0
    output = capsys.readouterr().out
    assert "bob: 3 signed with SHA256:oInETjKxVQj7Ezy+ZCSOqAC3pxsE+TE9qEjrp/vDp2w" in output
    assert "carol: 1 signed with SHA256:cu0mzLEdSL3homgfi6CG4zHwIPjfQbm/yKXvj92PCZA" in output
    assert "Unproven votes: 1 of 5." in output


def test_plugin_from_before_proofs_shows_and_verifies_them(tmp_path):
    env = {"PYTHONPATH": str(unpack("68731625", tmp_path) / "controller")}

    def run(subcommand):
        command = [sys.executable, "-m", "countersign", "log", subcommand, LOG]
        return subprocess.check_output(command, env=env, text=True)

    assert run("show").count("Allow   Submitted") == 5
    verified = run("verify")
    assert verified.startswith("23 records of 1 process verified")
    assert "votes" not in verified, "the current plugin has run"
