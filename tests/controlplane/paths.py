"""The paths of the checkout, and of one cluster's state folder in it."""

import hashlib
import os
from pathlib import Path
from typing import Self

ROOT = Path(__file__).resolve().parents[2]
HERE = Path(__file__).resolve().parent


class Layout:
    """The state folder of one cluster: `.cluster`, or the folder that COUNTERSIGN_STATE names.
    `make down` removes it completely.
    """

    def __init__(self, state: Path) -> None:
        self.state = state
        self.state_file = state / "state.json"
        self.kubeconfig = state / "kubeconfig"  # The admin's kubeconfig.
        self.users = state / "users"
        self.ssh = state / "ssh"
        self.bin = state / "bin"
        self.pki = state / "pki"
        self.tokens = state / "tokens"
        self.run = state / "run"  # One file for each of our processes, with its PID and start time.
        # The API server's authorization configuration, which it reloads on change.
        self.authorization = state / "authorization"
        self.values_file = state / "values.json"  # The installed Helm values.
        self.logs = state / "logs"
        self.decisions_log = self.logs / "decisions.jsonl"
        self.audit_log = self.logs / "audit.log"
        # The name is derived from the path, so that two checkouts never share a cluster.
        self.kind_name = f"countersign-{hashlib.sha256(str(state).encode()).hexdigest()[:8]}"

    @classmethod
    def from_environment(cls) -> Self:
        return cls((ROOT / os.environ.get("COUNTERSIGN_STATE", ".cluster")).resolve())

    def user(self, name: str) -> Path:
        """Returns the path of a user's kubeconfig. `admin` is the cluster administrator."""
        return self.kubeconfig if name == "admin" else self.users / f"{name}.kubeconfig"

    def make(self) -> None:
        for folder in (
            self.state,
            self.users,
            self.ssh,
            self.bin,
            self.logs,
            self.pki,
            self.run,
            self.tokens,
        ):
            folder.mkdir(mode=0o700, parents=True, exist_ok=True)
