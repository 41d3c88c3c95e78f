"""`kubectl countersign break-glass` announces or ends an hour in which people need no approval.

The command only writes `spec.glass` of the environment `default`. Who may do that, and how far
ahead, is decided in the cluster (decision/emergency.py).
"""

import json
from collections.abc import Sequence
from datetime import datetime, timedelta
from typing import Final

from countersign.api.names import DEFAULT_ENVIRONMENT, GROUP
from countersign.api.types import BreakGlass
from countersign.api.v1alpha1 import parse_environment
from countersign.cli.arguments import (
    build_command_parser,
    build_kubectl,
    parse_duration_argument,
    parse_text_argument,
)
from countersign.cli.cluster.kubectl import KubectlClient, KubectlError, fetch_username
from countersign.cli.console.program_name import get_program_name
from countersign.cli.console.terminal import Terminal
from countersign.decision.emergency import BREAK_GLASS_DURATION, describe_break_glass
from countersign.kube.clock import SystemClock
from countersign.kube.document import JsonObject
from countersign.kube.errors import CountersignError
from countersign.kube.times import render_time

_ENVIRONMENT: Final = f"protectedenvironments.{GROUP}/{DEFAULT_ENVIRONMENT}"
_DEFAULT_NOTICE: Final = timedelta(minutes=6)
"""The chart's default `glassAhead`, and a minute for a slow login or a clock that is behind."""
_REASON_LENGTHS: Final = range(10, 501)
_EXAMPLES: Final = """\
  {program} break-glass --reason 'all reviewers have left'
  {program} break-glass --reason 'all reviewers have left' --in 31m   if the cluster asks for more notice
  {program} break-glass --end                                         end it, or cancel somebody's announcement"""


def break_glass_command(arguments: Sequence[str]) -> int:
    parser = build_command_parser(
        "break-glass",
        "Announce an hour in which people, but no agents, need no approval. Countersign notifies everybody, so that they can object before it begins.",
        _EXAMPLES,
    )
    what = parser.add_mutually_exclusive_group(required=True)
    what.add_argument(
        "--reason",
        type=parse_text_argument,
        metavar="TEXT",
        help="why you need it; everybody can read this",
    )
    what.add_argument("--end", action="store_true", help="end or cancel the break-glass hour")
    parser.add_argument(
        "--in",
        dest="notice",
        type=parse_duration_argument,
        default=_DEFAULT_NOTICE,
        metavar="TIME",
        help="when the hour begins; at least the Helm value glassAhead (default: 6m)",
    )
    options = parser.parse_args(arguments)
    if options.end:
        _set_glass(build_kubectl(options), None)
        Terminal().print_line("No break-glass hour is announced or active any more.")
        return 0
    if len(options.reason) not in _REASON_LENGTHS:
        parser.error(f"--reason: write {_REASON_LENGTHS[0]} to {_REASON_LENGTHS[-1]} characters")
    announce(
        build_kubectl(options), Terminal(), options.reason, options.notice, SystemClock().now()
    )
    return 0


def announce(
    cluster: KubectlClient, terminal: Terminal, reason: str, notice: timedelta, now: datetime
) -> None:
    """Announces an hour of break-glass, which begins after `notice`. Raises CountersignError."""
    end_command = f"{get_program_name()} break-glass --end"
    old = parse_environment(cluster.run_json("get", _ENVIRONMENT)).glass
    # A new announcement would interrupt or postpone the hour that somebody else relies on.
    if old and now - old.since < BREAK_GLASS_DURATION:
        raise CountersignError(
            f"Break-glass is already announced: {describe_break_glass(old)}\nYou can use that hour too. To announce another instead, first run: {end_command}"
        )
    glass = BreakGlass(now + notice, fetch_username(cluster), reason)
    try:
        _set_glass(cluster, {"from": render_time(glass.since), "by": glass.by, "why": glass.why})
    except KubectlError as error:
        if "spec.glass.from" not in error.answer:
            raise
        raise CountersignError(f"{error}\nTo choose another start, add --in TIME.") from None
    terminal.print_line(f"Announced: {describe_break_glass(glass)}")
    terminal.print_line(
        f"To wait until it begins, run: kubectl wait --for=condition=GlassBroken {_ENVIRONMENT} --timeout=24h"
    )
    terminal.print_line(f"When you are done, run: {end_command}")


def _set_glass(cluster: KubectlClient, glass: JsonObject | None) -> None:
    patch = json.dumps({"spec": {"glass": glass}})
    cluster.run_text("patch", _ENVIRONMENT, "--type=merge", f"--patch={patch}")
