"""Runs an additional Countersign process beside the installed ones: a webhook whose view of the
cluster a test can disrupt, or the web UI.
"""

import os
import signal
from pathlib import Path
from typing import Any, Self

import httpx

from tests.controlplane import jsonlines, processes, waiting
from tests.controlplane.errors import format_file_tail
from tests.controlplane.localbackend import fetch, is_ready


class ExtraProcess:
    """A process that is already running. Use it as a context manager, or call `stop()`."""

    def __init__(self, base: str, record: Path, output: Path, errors: Path) -> None:
        self.base = base
        self.url = f"{base}/validate"
        self.local = ""
        self._record, self._output, self._errors = record, output, errors

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()

    def review(self, admission_review: dict[str, Any]) -> dict[str, Any]:
        """Returns the process's response to an AdmissionReview, as the API server would receive it.

        Raises: httpx.HTTPStatusError: the API server would not accept this response.
        """
        answer = httpx.post(
            self.url, json=admission_review, verify=False, timeout=15, trust_env=False
        )
        decoded: dict[str, Any] = answer.raise_for_status().json()
        return decoded

    def ready(self) -> bool:
        return is_ready(self.base)

    def wait_ready(self) -> None:
        waiting.until(
            self.ready,
            "another process was to become ready",
            explain=lambda: format_file_tail(self._errors),
            give_up=lambda: not processes.is_alive(self._record),
        )

    def metrics(self) -> str:
        return fetch(f"{self.base}/metrics")

    def decisions(self) -> list[dict[str, Any]]:
        return jsonlines.read(self._output)

    def kill(self) -> None:
        os.kill(processes.read_pid_file(self._record).pid, signal.SIGKILL)

    def stop(self) -> None:
        processes.stop(self._record)
