"""Warns before a command if the coding tools may no longer use the agent's credentials."""

import os
import sys
from contextlib import suppress


def warn_of_replaced_credentials() -> None:
    """Only if a login is wrapped or the agent's kubeconfig was changed after `autorun`.

    Nobody else waits for the imports.
    """
    written = {}
    with suppress(OSError), os.scandir(os.path.expanduser("~/.kube/countersign")) as files:  # noqa: PTH111  # pathlib takes 10 ms to load
        written = {file.name: file.stat().st_mtime for file in files}
    if "login.sh" in written or written.get("kubeconfig", 0) > written.get("autorun.json", 0):
        from countersign.features.autorun.tool_identities import warnings  # noqa: PLC0415  # only needed in this rare case

        for warning in warnings():
            sys.stderr.write(f"Warning: {warning}\n")
