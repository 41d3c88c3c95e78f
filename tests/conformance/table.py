"""Compares the conformance runs of several configurations."""

from collections.abc import Sequence

from tests.conformance.specs import EXPECTED, ConformanceRun


def format_runs_table(runs: Sequence[ConformanceRun]) -> str:
    head = ("| configuration | specs | passed | failed | seconds |", "|---|---|---|---|---|")
    rows = (
        f"| {run.configuration} | {len(run.specs)} | {len(run.passed)} | {len(run.failed)} | {run.seconds:.0f} |"
        for run in runs
    )
    return "\n".join((*head, *rows)) + "\n"


def find_regressions(runs: Sequence[ConformanceRun]) -> list[str]:
    """Returns one sentence for each problem. The first run is the baseline without Countersign:
    each spec that passes there must pass in every run.
    """
    baseline, *others = runs
    found = []
    if len(baseline.specs) < EXPECTED:
        found.append(
            f"Only {len(baseline.specs)} specs ran without Countersign, and there are {EXPECTED}: the comparison would say too little."
        )
    found += [
        f"{baseline.configuration}: {spec.name} fails without Countersign as well: {_shorten_message(spec.message)}"
        for spec in baseline.failed
    ]
    for run in others:
        messages = {spec.name: spec.message for spec in run.specs}
        for name in sorted(baseline.passed - run.passed):
            found.append(
                f"{run.configuration}: {name} is not green any more: {_shorten_message(messages.get(name, 'it did not run'))}"
            )
    return found


def _shorten_message(message: str) -> str:
    return " ".join(message.split())[:400]
