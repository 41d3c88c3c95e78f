"""The manual's sample output: checks it against real output, or replaces it.

The tests that play the manual compare by default. With REFRESH_SAMPLES=1 (`make samples`), they
write what the commands printed into the pages instead.
"""

import os
import re
from collections.abc import Sequence
from dataclasses import dataclass, field

from tests.docs.comparing import describe_difference
from tests.docs.pages import DocsPage

# The width of the terminal in which the samples are taken.
COLUMNS = "100"
# These need incidents, so test_undo_pages.py plays them instead of test_commands.py. The first one
# lists all accidents of the cluster.
UNDO_PAGES = (
    "docs/operations/undo.md",
    "docs/reference/restoring.md",
    "docs/reference/retained-volumes.md",
    "docs/reference/change-history.md",
)
_ANSWERED = re.compile(r"(\[y/N\] |\b[Tt]ype [^:\n]*: )(\S+)$")
# Helm's Kubernetes client logs this now and then.
_HELM_NOISE = re.compile(r"(?m)^[IW]\d{4} .* reflector\.go:\d+\] .*watch ended with error.*\n")


@dataclass(frozen=True, slots=True)
class Sample:
    """The output that a page shows. `line` is the number of its first line, counted from 1."""

    line: int
    lines: tuple[str, ...]


def find_answers(shown: Sequence[str]) -> list[tuple[str, str]]:
    """The prompts in a sample, each with what the reader types."""
    return [(found[1], found[2]) for line in shown if (found := _ANSWERED.search(line))]


def replace_samples(page: DocsPage, changes: Sequence[tuple[Sample, Sequence[str]]]) -> str:
    """The page's text, with new lines in place of each sample."""
    lines = page.text.splitlines()
    for sample, new in sorted(changes, key=lambda change: -change[0].line):
        lines[sample.line - 1 : sample.line - 1 + len(sample.lines)] = new
    return "\n".join(lines) + "\n"


@dataclass(slots=True)
class SampleChecker:
    """Collects the real output for each sample of one page."""

    page: DocsPage
    _outputs: list[tuple[Sample, list[str]]] = field(default_factory=list)

    def add(self, sample: Sample, output: str) -> None:
        output = _HELM_NOISE.sub("", output)
        self._outputs.append((sample, [line.rstrip() for line in output.strip("\n").splitlines()]))

    def finish(self) -> None:
        """Fails if a sample is outdated.

        With REFRESH_SAMPLES, it replaces all samples of the page instead, so that their generated
        names agree.
        """
        faults = [
            f"{self.page.name}:{sample.line}: {fault}"
            for sample, printed in self._outputs
            if (fault := describe_difference(sample.lines, printed))
        ]
        if faults and os.environ.get("REFRESH_SAMPLES"):
            self.page.path.write_text(replace_samples(self.page, self._outputs))
        else:
            assert not faults, "\n".join([*faults, "If the output is right, run `make samples`."])
