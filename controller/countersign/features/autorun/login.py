"""`kubectl countersign agent-login` is the exec plugin in the kubeconfigs that `autorun` writes.

Those kubeconfigs outlive an upgrade, so this command's arguments must stay compatible.
"""

import argparse
import json
import os
import sys
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from time import time

from countersign.cli.console.program_name import get_program_name
from countersign.cli.console.terminal import Terminal, write_utf8_output
from countersign.cli.running.agent_token import EXEC_API
from countersign.cli.running.child_process import install_exit_handlers
from countersign.features.autorun.credential import CredentialRequest, fetch_agent_credential
from countersign.features.autorun.paths import AUTORUN_DOCS
from countersign.features.autorun.token_cache import get_cached_credential
from countersign.features.autorun.tool_detection import ANY_TOOL, detect_coding_tool
from countersign.kube.document import get_string


def login_command(arguments: Sequence[str]) -> int:
    parser = argparse.ArgumentParser(
        prog=f"{get_program_name()} agent-login",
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
    install_exit_handlers()
    files = options.files or (
        os.environ.get("COUNTERSIGN_OWN_KUBECONFIG") or str(Path.home() / ".kube/config")
    ).split(os.pathsep)
    got, is_repeated = get_cached_credential(
        CredentialRequest(
            options.agent, options.server, options.context, tuple(files), options.each
        ),
        _identify_parent_process(),
        fetch_agent_credential,
        time,
    )
    if not is_repeated:
        message = f"Authenticated as agent {got.agent}, because this shell was started by {detect_coding_tool(os.environ) or ANY_TOOL}."
        Terminal(sys.stderr).print_lines(
            f"No login for {got.agent}. {got.failure}" if got.failure else message,
            f" {AUTORUN_DOCS}",
        )
    if got.failure:
        return 1
    write_utf8_output(
        json.dumps(
            {"apiVersion": _get_exec_api_version(), "kind": "ExecCredential", "status": got.status}
        )
    )
    return 0


def _get_exec_api_version() -> str:
    """Returns the ExecCredential version that the client requested, or else our default.

    Clients accept only the version that they requested, and cloud providers' kubeconfig entries
    request v1beta1.
    """
    with suppress(ValueError):
        return (
            get_string(json.loads(os.environ.get("KUBERNETES_EXEC_INFO", "")), "apiVersion")
            or EXEC_API
        )
    return EXEC_API


def _identify_parent_process() -> str:
    """An identifier of the client process that started this plugin.

    In Linux sandboxes every client has the same PID, so its start time is added (proc_pid_stat(5),
    field 22).
    """
    with suppress(OSError):
        stat = Path(f"/proc/{os.getppid()}/stat").read_bytes()
        # Field 2 is `(COMMAND)`, which may contain spaces. After it, field 22 has the index 19.
        fields_after_command = stat.rpartition(b")")[2].split()
        return f"{os.getppid()} {int(fields_after_command[19])}"
    return str(os.getppid())
