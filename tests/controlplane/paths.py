"""Where things lie: the checkout, and the state folder of one cluster in it."""

import hashlib
import os
from pathlib import Path
from typing import Self

ROOT = Path(__file__).resolve().parents[2]
HERE = Path(__file__).resolve().parent


class Layout:
    """The state folder of one cluster (`.cluster`, or what COUNTERSIGN_STATE names); `make down`
    removes it whole.
    """

    def __init__(self, state: Path) -> None:
        self.state = state
        self.state_file = state / "state.json"
        self.kubeconfig = state / "kubeconfig"  # the admin's
        self.users = state / "users"
        self.ssh = state / "ssh"
        self.bin = state / "bin"
        self.pki = state / "pki"
        self.tokens = state / "tokens"
        self.run = state / "run"  # one file per process of ours: its pid and when it started
        # What the API server is told about whom to ask; it reads it again when it changes.
        self.authorization = state / "authorization"
        self.values_file = state / "values.json"  # the helm values in force
        self.logs = state / "logs"
        self.decisions_log = self.logs / "decisions.jsonl"
        self.audit_log = self.logs / "audit.log"
        # Derived from the path, so that two checkouts never meet.
        self.kind_name = f"countersign-{hashlib.sha256(str(state).encode()).hexdigest()[:8]}"

    @classmethod
    def from_environment(cls) -> Self:
        return cls((ROOT / os.environ.get("COUNTERSIGN_STATE", ".cluster")).resolve())

    def user(self, name: str) -> Path:
        """The kubeconfig of a user; `admin` is the cluster's own."""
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
