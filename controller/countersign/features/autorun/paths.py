"""Where `autorun` keeps its own files."""

import os
import sys
import sysconfig
from pathlib import Path
from typing import Final

from countersign.api.names import MANUAL

PAGE: Final = f"{MANUAL}autorun.md"
PLUGIN: Final = "kubectl-countersign"
IN_HOME: Final = ".kube/countersign"
MANAGED: Final = Path("/etc/countersign")
"""The same files for everybody, where a company rolls them out."""
KUBECONFIG, EXPORTS, SCRIPT, RECORD = "kubeconfig", "exports.sh", "login.sh", "autorun.json"


def own_folder() -> Path:
    return Path.home() / IN_HOME


def plugin() -> str:
    """The full path of this program: an editor's PATH often lacks it."""
    started = Path(sys.argv[0]).absolute()
    return str(started if started.name == PLUGIN else Path(sysconfig.get_path("scripts"), PLUGIN))


def is_agents(kubeconfig: str) -> bool:
    return os.path.realpath(kubeconfig) in (
        os.path.realpath(folder / KUBECONFIG) for folder in (own_folder(), MANAGED)
    )


def short(path: Path) -> str:
    return f"~/{path.relative_to(Path.home())}" if path.is_relative_to(Path.home()) else str(path)
