"""`make fuzz SECONDS=60` divides the time between the random scenarios and the parser fuzzers, and
reports the findings and how much was tried.
"""

import argparse
import os
import re
import subprocess
import sys
from collections.abc import Sequence
from importlib.util import find_spec
from pathlib import Path
from typing import Final

from tests.fuzz import asking, decision, seeds
from tests.fuzz.readers import TARGETS

ROOT: Final = Path(__file__).parents[2]
WORK: Final = ROOT / ".fuzz"
"""The corpus that the fuzzers have built up. The next run continues from it."""

DECISION: Final = "decision"
LIVES_SHARE: Final = 0.4
RED, PLAIN = ("\033[31m", "\033[0m") if sys.stdout.isatty() else ("", "")
ON_EACH_INPUT: Final = ("-timeout=10", "-rss_limit_mb=2048", "-max_len=16384")


def fuzz_decisions(seconds: float) -> str:
    """Returns the finding, or an empty string."""
    number, fault = decision.run(seconds)
    shown = ", ".join(f"{count} {reason}" for reason, count in asking.seen.most_common())
    print(f"  {number} lives, {asking.seen.total()} decisions: {shown}", flush=True)
    return fault


def fuzz_parser(target: str, seconds: float) -> str:
    """Runs one libFuzzer target. Returns the finding, or an empty string."""
    first, found = WORK / "first" / target, WORK / target
    for folder in (first, found):
        folder.mkdir(parents=True, exist_ok=True)
    for name, data in seeds.load_seed_inputs(target).items():
        (first / name).write_bytes(data)
    options = [
        *ON_EACH_INPUT,
        f"-max_total_time={max(int(seconds), 1)}",
        "-print_final_stats=1",
        f"-dict={Path(__file__).parent / 'dictionaries' / target}.dict",
        f"-artifact_prefix={WORK}/finding-{target}-",
    ]
    command = [sys.executable, "-m", "tests.fuzz.readers", target, *options, found, first]
    log = WORK / f"{target}.log"
    with log.open("w") as output:
        status = subprocess.run(
            command, cwd=ROOT, stdout=output, stderr=subprocess.STDOUT, check=False
        ).returncode
    text = log.read_text(errors="replace")
    tried, covered = (
        re.findall(pattern, text) or ["0"]
        for pattern in (r"stat::number_of_executed_units: (\d+)", r"cov: (\d+)")
    )
    print(f"  {tried[-1]} inputs tried, {covered[-1]} edges covered", flush=True)
    return "" if status == 0 else _describe_finding(text, log)


def _describe_finding(text: str, log: Path) -> str:
    why = re.search(r"=== Uncaught Python exception: ===\n(.*)", text)
    file = re.search(r"Test unit written to (\S+)", text)
    place = (
        f"the input: {file[1]}. Mend it, and keep the input in tests/fuzz/corpus under a name that says what it is"
        if file
        else f"see {log}"
    )
    return f"{why[1] if why else 'it ended before its time'}\n    {place}"


def run(targets: Sequence[str], seconds: float) -> int:
    """Runs the fuzz targets and returns the exit code."""
    readers = [target for target in targets if target != DECISION]
    missing = readers if find_spec("atheris") is None else []
    readers = [target for target in readers if target not in missing]
    findings: dict[str, str] = {}
    share = 0.0
    if DECISION in targets:
        share = seconds * LIVES_SHARE if readers else seconds
        print(
            f"== {DECISION}: random lives of a cluster, each decision held against an oracle ({share:.0f} s)",
            flush=True,
        )
        findings[DECISION] = fuzz_decisions(share)
    for target in readers:
        each = (seconds - share) / len(readers)
        print(f"== {target}: {TARGETS[target]} ({each:.0f} s)", flush=True)
        findings[target] = fuzz_parser(target, each)
    for target, finding in findings.items():
        if finding:
            print(f"\n{RED}FOUND in {target}: {finding}{PLAIN}")
    if missing:
        print(
            f"\n{RED}NOT FUZZED: {', '.join(missing)}. atheris has wheels only for Linux on x86_64, and this is "
            f"{os.uname().machine}. What is known is read by `make unit` all the same.{PLAIN}"
        )
    return 1 if any(findings.values()) else 0


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.fuzz", description=__doc__)
    parser.add_argument(
        "targets", nargs="*", help=f"some of {DECISION}, {', '.join(TARGETS)}; left out: all"
    )
    parser.add_argument("--seconds", type=float, default=60.0, help="for all of them together (60)")
    arguments = parser.parse_args()
    unknown = [target for target in arguments.targets if target not in (DECISION, *TARGETS)]
    if unknown:
        parser.error(f"there is no target {', '.join(unknown)}")
    targets = arguments.targets or [DECISION, *TARGETS]
    WORK.mkdir(exist_ok=True)
    return run(targets, arguments.seconds)


if __name__ == "__main__":
    sys.exit(main())
