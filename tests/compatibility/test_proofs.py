"""A log with proofs stays provable.

The webhook wrote stored/proofs/decisions.log on a real API server. It has an approval, a rejection,
a signature over a list of two, and the approval of a scale to zero. Never edit it.
"""

from countersign.__main__ import main
from tests.compatibility._stored import STORED

LOG = str(STORED / "proofs/decisions.log")


def test_stored_proofs_verify(capsys):
    assert main(["log", "verify", LOG]) == 0
    output = capsys.readouterr().out
    assert "bob: 3 signed with SHA256:oInETjKxVQj7Ezy+ZCSOqAC3pxsE+TE9qEjrp/vDp2w" in output
    assert "carol: 1 signed with SHA256:cu0mzLEdSL3homgfi6CG4zHwIPjfQbm/yKXvj92PCZA" in output
    assert "Unproven votes: 1 of 5." in output
