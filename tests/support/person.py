"""Simulates a user at a shell prompt.

The demo and the docs' commands run through this, so the command shown is exactly what bash runs.
"""

import os
import shutil
import subprocess
import sys
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from tests.controlplane.paths import Layout
from tests.support.conversation import TerminalResult, run_in_terminal


@dataclass(frozen=True, slots=True)
class ShellUser:
    """One cluster user, with a folder as home and working directory. The kubeconfig is set, and
    kubectl and `python` are in the PATH.
    """

    name: str
    folder: Path
    environment: Mapping[str, str]

    @classmethod
    def at(cls, layout: Layout, name: str, folder: Path) -> ShellUser:
        """`name` must have a kubeconfig in the cluster's state folder. If there is an SSH key of
        that name, it becomes the key in ~/.ssh.
        """
        ssh = folder / ".ssh"
        ssh.mkdir(mode=0o700, parents=True, exist_ok=True)
        for source in (layout.ssh / name, layout.ssh / f"{name}.pub"):
            if source.exists():
                copy = ssh / f"id_ed25519{source.suffix}"
                shutil.copyfile(source, copy)
                copy.chmod(0o600)
        path = [layout.bin, Path(sys.executable).parent, os.environ["PATH"]]
        environment = {
            "PATH": os.pathsep.join(map(str, path)),
            "HOME": str(folder),
            "KUBECONFIG": str(layout.user(name)),
            # kubectl must not confuse this cluster with another one on the same port.
            "KUBECACHEDIR": str(layout.state / "kubecache"),
            "LC_ALL": "C.UTF-8",
            "NO_COLOR": "1",
        }
        return cls(name, folder, environment)

    def run(
        self,
        command: str,
        *,
        answers: Sequence[tuple[str, str]] = (),
        terminal: bool = False,
        timeout: float = 120,
    ) -> TerminalResult:
        """Runs a command. It uses a terminal if requested, or if there are (question, answer) pairs
        to type.

        Raises: subprocess.TimeoutExpired, TimeoutError
        """
        shell = ["bash", "-c", f"set -o pipefail\n{command}"]
        if answers or terminal:
            return run_in_terminal(
                shell, answers, folder=self.folder, env=self.environment, timeout=timeout
            )
        done = subprocess.run(
            shell,
            cwd=self.folder,
            env=dict(self.environment),
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            errors="replace",
            timeout=timeout,
            check=False,
        )
        return TerminalResult(done.stdout, done.returncode)
