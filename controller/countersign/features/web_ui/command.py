"""`kubectl countersign page` serves the web UI read-only on a local port.

The user needs the permission to port-forward to Countersign's pods.
"""

import re
import subprocess
from collections.abc import Sequence
from typing import Final

from countersign.api.names import MANUAL
from countersign.cli.arguments import build_command_parser, build_kubectl
from countersign.cli.console.terminal import Terminal
from countersign.cli.running import child_process
from countersign.kube.document import get_list, get_namespace
from countersign.kube.errors import CountersignError

_DEPLOYMENT_NAME: Final = "countersign-page"
_PORT: Final = 8081
"""The port on which the web UI's pods accept forwarded connections (COUNTERSIGN_PAGE_LOCAL)."""

_EXAMPLES: Final = """\
  {program} page
  {program} page --port 8080"""


def page_command(arguments: Sequence[str]) -> int:
    parser = build_command_parser(
        "page",
        "Open the web UI read-only through kubectl port-forward. To approve, reviewers use its public address.",
        _EXAMPLES,
    )
    parser.add_argument(
        "--port",
        type=int,
        default=0,
        metavar="NUMBER",
        help="the local port (default: any free one)",
    )
    options = parser.parse_args(arguments)
    kubectl, terminal = build_kubectl(options), Terminal()
    found = get_list(
        kubectl.run_json(
            "get",
            "deployments.apps",
            "--all-namespaces",
            f"--field-selector=metadata.name={_DEPLOYMENT_NAME}",
        ),
        "items",
    )
    if not found:
        raise CountersignError(
            f"The web UI is not enabled in this cluster. To enable it, upgrade the chart with --set page.host=countersign.example.com ({MANUAL}administration/set-up-web-ui.md). "
            "To list pending requests in a terminal, run: kubectl countersign"
        )
    namespace = get_namespace(found[0])
    child_process.install_exit_handlers()
    forward = (
        "port-forward",
        f"--namespace={namespace}",
        f"deployment/{_DEPLOYMENT_NAME}",
        f"{options.port or ''}:{_PORT}",
    )
    with subprocess.Popen(  # noqa: S603  # the subprocess is always kubectl
        kubectl.build_command_line(*forward), stdout=subprocess.PIPE, text=True
    ) as forwarding:
        assert forwarding.stdout is not None
        try:
            for line in forwarding.stdout:
                if port := re.match(r"Forwarding from 127\.0\.0\.1:(\d+)", line):
                    terminal.print_line(
                        f"Open http://localhost:{port[1]} in your browser. Press Ctrl-C to stop."
                    )
            return forwarding.wait()
        except KeyboardInterrupt:
            return 0
        finally:
            forwarding.terminate()
