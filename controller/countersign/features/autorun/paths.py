"""The paths of the files that `autorun` writes."""

import os
import sys
import sysconfig
from pathlib import Path
from typing import Final

from countersign.api.names import MANUAL

AUTORUN_DOCS: Final = f"{MANUAL}agents/coding-tools.md"
PLUGIN: Final = "kubectl-countersign"
AUTORUN_HOME_DIR: Final = ".kube/countersign"
MANAGED_DIR: Final = Path("/etc/countersign")
"""The directory of the same files when a company rolls them out to all users."""
KUBECONFIG, EXPORTS, SCRIPT, RECORD = "kubeconfig", "exports.sh", "login.sh", "autorun.json"


def get_autorun_dir() -> Path:
    return Path.home() / AUTORUN_HOME_DIR


def get_plugin_path() -> str:
    """Returns the absolute path of this kubectl plugin, which is often not in an editor's PATH."""
    started = Path(sys.argv[0]).absolute()
    return str(started if started.name == PLUGIN else Path(sysconfig.get_path("scripts"), PLUGIN))


def is_agent_kubeconfig(kubeconfig: str) -> bool:
    return os.path.realpath(kubeconfig) in (
        os.path.realpath(folder / KUBECONFIG) for folder in (get_autorun_dir(), MANAGED_DIR)
    )


def abbreviate_home_path(path: Path) -> str:
    return f"~/{path.relative_to(Path.home())}" if path.is_relative_to(Path.home()) else str(path)
