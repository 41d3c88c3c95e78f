"""`kubectl countersign agent-login`: the login program in the kubeconfigs that `autorun` writes.

They outlive an upgrade, so its arguments stay.
"""

import argparse
import json
import os
import sys
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from time import time

from countersign.cli.agent_token import EXEC_API
from countersign.cli.child_process import end_in_order
from countersign.cli.program_name import program
from countersign.cli.terminal import Terminal, write_document
from countersign.features.autorun.credential import Wanted, fetch
from countersign.features.autorun.paths import PAGE
from countersign.features.autorun.token_cache import answer
from countersign.features.autorun.tool_detection import ANY_TOOL, tool_in
from countersign.kube.document import text


def login_command(arguments: Sequence[str]) -> int:
    parser = argparse.ArgumentParser(
        prog=f"{program()} agent-login",
        description="Print an agent's credential. This is the credential plugin that `autorun` configures; kubectl and other clients run it for you.",
        allow_abbrev=False,
    )
    parser.add_argument("agent", metavar="AGENT", help="name of an AgentIdentity")
    parser.add_argument(
        "--server", required=True, metavar="URL", help="the API server that will get the credential"
    )
    parser.add_argument(
        "--context",
        default="",
        metavar="NAME",
        help="the person's context to use, if several have that server",
    )
    parser.add_argument(
        "--from",
        dest="files",
        action="append",
        metavar="FILE",
        help="the person's kubeconfig (repeatable)",
    )
    parser.add_argument(
        "--each",
        action="store_true",
        help="append the person's name to AGENT, as `add agent --each` does",
    )
    options = parser.parse_args(arguments)
    end_in_order()
    files = options.files or (
        os.environ.get("COUNTERSIGN_OWN_KUBECONFIG") or str(Path.home() / ".kube/config")
    ).split(os.pathsep)
    got, is_repeated = answer(
        Wanted(options.agent, options.server, options.context, tuple(files), options.each),
        _asker(),
        fetch,
        time,
    )
    if not is_repeated:
        said = f"Authenticated as agent {got.agent}, because this shell was started by {tool_in(os.environ) or ANY_TOOL}."
        Terminal(sys.stderr).say(
            f"No login for {got.agent}. {got.failure}" if got.failure else said, f" {PAGE}"
        )
    if got.failure:
        return 1
    write_document(
        json.dumps({"apiVersion": _version(), "kind": "ExecCredential", "status": got.status})
    )
    return 0


def _version() -> str:
    """Clients take only the version that they asked for, and clouds' entries ask for v1beta1."""
    with suppress(ValueError):
        return (
            text(json.loads(os.environ.get("KUBERNETES_EXEC_INFO", "")), "apiVersion") or EXEC_API
        )
    return EXEC_API


def _asker() -> str:
    """The client's process.

    In sandboxes on Linux each has the same number, so its start time is added (proc_pid_stat(5),
    field 22).
    """
    with suppress(OSError):
        return f"{os.getppid()} {int(Path(f'/proc/{os.getppid()}/stat').read_bytes().rpartition(b')')[2].split()[19])}"
    return str(os.getppid())
