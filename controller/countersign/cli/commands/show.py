"""`kubectl countersign show`: describes a change request, in the order in which a reviewer needs
the facts.
"""

import re
from collections import Counter
from collections.abc import Sequence
from datetime import datetime
from typing import Final

from countersign.cli.arguments import command_parser, kubectl_of
from countersign.cli.kubectl import Cluster, list_all
from countersign.cli.request_names import CHANGE_REQUESTS, each_by_itself, find
from countersign.cli.terminal import Part, Terminal, bold, red
from countersign.kube.clock import SystemClock
from countersign.kube.document import JsonObject, name_of, text
from countersign.presentation.facts import (
    Fact,
    deciding,
    details,
    facts_of_all,
    lost_with_each,
    rows_of,
    title_of,
    title_of_all,
)

_EXAMPLES: Final = """\
  {program} show delete-namespace-payments-3f9a1c2e
  {program} show 3f9a                                 a part of the name is enough"""


def show_command(arguments: Sequence[str]) -> int:
    parser = command_parser(
        "show",
        "Show what a change request is about, and the statement that reviewers sign.",
        _EXAMPLES,
    )
    parser.add_argument(
        "names", nargs="+", metavar="NAME", help="a change request, or a part of its name"
    )
    options = parser.parse_args(arguments)
    return show(kubectl_of(options), Terminal(), options.names, SystemClock().now())


def show(cluster: Cluster, terminal: Terminal, names: Sequence[str], now: datetime) -> int:
    def one(request: JsonObject) -> int:
        username = re.sub(
            r"[\\,=]", r"\\\g<0>", text(request, "spec", "requester", "username")
        )  # as in AWS and LDAP, and special to selectors
        asked = f"--field-selector=spec.requester.username={username}"
        before = [
            each
            for each in list_all(cluster, CHANGE_REQUESTS, asked)
            if name_of(each) != name_of(request)
        ]
        outcomes = Counter(text(each, "status", "outcome") for each in before)
        describe(
            request,
            terminal,
            now,
            before=", ".join(f"{count} {outcome}" for outcome, count in outcomes.items())
            or "nothing",
        )
        terminal.say(f"\n{text(request, 'spec', 'statement')}")
        return 0

    return each_by_itself(find(cluster, names), one)


def describe(request: JsonObject, terminal: Terminal, now: datetime, before: str = "") -> None:
    """`before`: the requester's other requests, in words."""
    terminal.say(bold(title_of(request)))
    terminal.facts(map(_row, [*deciding(request, now), *details(request, now, before)]))


def describe_all(requests: Sequence[JsonObject], terminal: Terminal, now: datetime) -> None:
    terminal.say(bold(title_of_all(requests)))
    terminal.facts(
        (
            f"{place}.",
            [
                f"{row.what}: {'; '.join(row.notes)}" if row.notes else row.what,
                *map(red, row.warnings),
            ],
        )
        for place, row in enumerate(rows_of(requests, now), 1)
    )
    terminal.facts(map(_row, [lost_with_each(requests, now), *facts_of_all(requests, now)]))


def _row(fact: Fact) -> tuple[str, Sequence[Part]]:
    lines = [f"{fact.when}: {line}" if fact.when else line for line in fact.lines]
    return fact.title, [red(line) if fact.grave else line for line in lines]
