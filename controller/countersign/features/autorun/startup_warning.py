"""Warns before a command if the coding tools may no longer use the agent's credentials."""

import os
import sys
from contextlib import suppress


def warn_of_replaced_credentials() -> None:
    """Prints the warnings of `autorun`.

    It looks for them only if a credential plugin is wrapped, or if the agent's kubeconfig changed
    after `autorun` ran. Checking this first saves all other users the time for the imports.
    """
    written = {}
    with suppress(OSError), os.scandir(os.path.expanduser("~/.kube/countersign")) as files:  # noqa: PTH111  # Avoids pathlib, which takes 10 ms to import
        written = {file.name: file.stat().st_mtime for file in files}
    if "login.sh" in written or written.get("kubeconfig", 0) > written.get("autorun.json", 0):
        from countersign.features.autorun.tool_identities import list_autorun_warnings  # noqa: PLC0415  # imported lazily, because it is rarely needed

        for warning in list_autorun_warnings():
            sys.stderr.write(f"Warning: {warning}\n")
