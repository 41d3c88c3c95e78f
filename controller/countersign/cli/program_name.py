"""What people typed to start us."""

import os.path
import sys


def program() -> str:
    """Kubectl runs its plugins by their file's name."""
    name = os.path.basename(sys.argv[0])  # noqa: PTH119  # pathlib takes 10 ms to load
    return "kubectl countersign" if name.startswith("kubectl-") else "countersign"
