"""The command name with which the user started this program."""

import os.path
import sys


def get_program_name() -> str:
    """Returns `kubectl countersign` or `countersign`.

    kubectl starts a plugin by its file name, which begins with `kubectl-`.
    """
    name = os.path.basename(sys.argv[0])  # noqa: PTH119  # avoids pathlib, which takes 10 ms to import
    return "kubectl countersign" if name.startswith("kubectl-") else "countersign"
