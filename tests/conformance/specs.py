"""Runs the conformance specs that need no node with the real e2e.test. Several processes run at
once, since the specs mostly wait.
"""

import json
import os
import re
import subprocess
import time
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from itertools import chain
from pathlib import Path
from typing import Any, Final

from tests.controlplane.errors import HarnessError, format_file_tail

# Each group gets one process. The first wave creates no CRDs, because the quota controller pauses
# for discovery whenever one is added or removed. The namespace specs are [Serial].
WAVES: Final = (
    (
        "ResourceQuota",
        "MutatingAdmissionPolicy",
        "ValidatingAdmissionPolicy",
        "Watchers",
        "ServiceAccounts",
    ),
    ("FieldValidation", "CustomResourceDefinition resources", "Garbage collector"),
    ("Namespaces",),
)
# Specs that need a node, or a clock that the test cluster does not have.
SKIPPED: Final = "pods are removed|mount|token|pod |OIDC|keep the rc around|both valid owner|orphan pods created by rc"
EXPECTED: Final = 50
LONGEST: Final = 900.0
_FLAGS: Final = (
    "--provider=skeleton",
    "--num-nodes=0",
    "--allowed-not-ready-nodes=-1",
    "--disable-log-dump",
    "--ginkgo.no-color",
    "--ginkgo.succinct",
    f"--ginkgo.skip={SKIPPED}",
)


@dataclass(frozen=True)
class SpecResult:
    name: str
    passed: bool
    seconds: float
    message: str = ""


@dataclass(frozen=True)
class ConformanceRun:
    """The results of one configuration."""

    configuration: str
    seconds: float
    specs: tuple[SpecResult, ...]

    @property
    def passed(self) -> frozenset[str]:
        return frozenset(spec.name for spec in self.specs if spec.passed)

    @property
    def failed(self) -> tuple[SpecResult, ...]:
        return tuple(spec for spec in self.specs if not spec.passed)


def run_specs(configuration: str, binary: Path, kubeconfig: Path, folder: Path) -> ConformanceRun:
    """Runs all specs against the kubeconfig's cluster, and writes logs and reports into `folder`.

    Raises: HarnessError: a process exited without a report.
    """
    folder.mkdir(parents=True, exist_ok=True)
    begun = time.monotonic()
    found: list[tuple[SpecResult, ...]] = []
    for wave in WAVES:
        with ThreadPoolExecutor(len(wave)) as together:
            found += together.map(
                lambda group: _run_spec_group(group, binary, kubeconfig, folder), wave
            )
    return ConformanceRun(
        configuration,
        time.monotonic() - begun,
        tuple(sorted(chain.from_iterable(found), key=lambda spec: spec.name)),
    )


def _run_spec_group(
    group: str, binary: Path, kubeconfig: Path, folder: Path
) -> tuple[SpecResult, ...]:
    stem = re.sub(r"\W", "", group)
    report, log = folder / f"{stem}.json", folder / f"{stem}.log"
    report.unlink(missing_ok=True)
    focus = rf"--ginkgo.focus=\] {group}\b.*\[Conformance\]"
    command: list[str | Path] = [
        binary,
        f"--kubeconfig={kubeconfig}",
        *_FLAGS,
        focus,
        f"--ginkgo.json-report={report}",
    ]
    env = {name: os.environ[name] for name in ("PATH", "HOME", "TMPDIR") if name in os.environ}
    with log.open("wb") as output:
        try:
            subprocess.run(
                command,
                stdout=output,
                stderr=subprocess.STDOUT,
                stdin=subprocess.DEVNULL,
                env=env,
                check=False,
                timeout=LONGEST,
            )
        except subprocess.TimeoutExpired as error:
            raise HarnessError(
                f"the conformance tests of {group} did not end within {LONGEST:.0f} s\n{format_file_tail(log)}"
            ) from error
    if not report.exists():
        raise HarnessError(
            f"the conformance tests of {group} left no report\n{format_file_tail(log)}"
        )
    specs = read_report(json.loads(report.read_text()))
    report.unlink()  # The report takes 13 MB, because it also lists the 7,500 skipped specs.
    return specs


def read_report(suites: list[Mapping[str, Any]]) -> tuple[SpecResult, ...]:
    """Returns the specs that ran, according to a ginkgo report."""
    reports = [report for suite in suites for report in suite.get("SpecReports") or ()]
    return tuple(
        _parse_spec_result(report)
        for report in reports
        if report["LeafNodeType"] == "It" and report["State"] not in ("skipped", "pending")
    )


def _parse_spec_result(report: Mapping[str, Any]) -> SpecResult:
    name = " ".join(
        (*(report.get("ContainerHierarchyTexts") or ()), report["LeafNodeText"])
    ).removesuffix(" [Conformance]")
    failure = report.get("Failure") or {}
    return SpecResult(
        name, report["State"] == "passed", report["RunTime"] / 1e9, str(failure.get("Message", ""))
    )
