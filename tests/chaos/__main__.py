"""`make chaos` runs Countersign with the chart's defaults on a three-node kind cluster, and injects
faults under load.

It prints a table, and exits with 1 if a guarantee was violated. The logs of all pods, including
replaced ones, are saved in build/logs-kind-chaos.

`make chaos CHAOS='frozen drain'` runs the faults whose names contain one of these words. `outages`
selects the part in which Countersign is completely down.
"""

import argparse
import os
import sys
import time
from collections.abc import Callable, Sequence
from contextlib import suppress

from tests.chaos import report
from tests.chaos.deletions import Deletions
from tests.chaos.faults import FAULTS, ChaosCluster, Fault
from tests.chaos.ledger import Ledger, ResponseVerdict
from tests.chaos.load import PRECIOUS, WORKPLACE, LoadClient, LoadGenerator
from tests.chaos.nodes import Nodes
from tests.chaos.outages import OutageScenarios
from tests.chaos.podlogs import keep_pod_logs
from tests.chaos.report import FaultResult, OutageCheck
from tests.controlplane import people
from tests.controlplane.api import path
from tests.controlplane.cluster import Cluster, running_cluster
from tests.controlplane.errors import HarnessError
from tests.controlplane.kindbackend import WORKERS_VARIABLE
from tests.controlplane.paths import ROOT
from tests.controlplane.progress import Progress

OUTAGES = "outages"
RESULTS = ROOT / "build" / "chaos"
WORKERS = "2"
LEAD = 2.0
"""Seconds of load before a fault, and after its recovery."""


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.chaos", description=__doc__)
    parser.add_argument(
        "words",
        nargs="*",
        help=f"some of the faults, by words of their names, or {OUTAGES}; left out: all",
    )
    words: list[str] = parser.parse_args().words
    wanted = [fault for fault in FAULTS if not words or any(word in fault.name for word in words)]
    if not wanted and OUTAGES not in words:
        parser.error(f"there is no such fault: {', '.join(fault.name for fault in FAULTS)}")
    os.environ.setdefault(WORKERS_VARIABLE, WORKERS)
    os.environ.setdefault("COUNTERSIGN_STATE", ".cluster-chaos")
    progress = Progress()
    try:
        with (
            running_cluster("kind", values={}) as cluster,
            keep_pod_logs(Nodes(cluster), cluster.paths, progress),
        ):
            return run_faults(cluster, wanted, progress, outages=not words or OUTAGES in words)
    except HarnessError as error:
        print(f"\n{error}", file=sys.stderr)
        return 1
    except KeyboardInterrupt:
        print("\nInterrupted.", file=sys.stderr)
        return 130


def run_faults(
    cluster: Cluster, faults: Sequence[Fault], progress: Progress, *, outages: bool
) -> int:
    """Runs the faults, and returns the exit code. Raises HarnessError."""
    begun = time.monotonic()
    stage = ChaosCluster(cluster, Nodes(cluster))
    if len(stage.nodes.workers) < int(WORKERS):
        raise HarnessError(
            "the cluster that is up has too few nodes: `make down` in its state folder, then again"
        )
    uids = create_users_and_namespaces(cluster)
    rows = [run_fault_and_undo(fault, stage, progress) for fault in faults]
    checks: list[OutageCheck] = []
    if outages:
        parts = OutageScenarios(stage, progress)
        parts.run()
        checks = parts.checks
    for name, uid in uids.items():
        if not _is_namespace_intact(cluster, name, uid):
            checks.append(
                OutageCheck(
                    "afterwards",
                    f"the namespace {name} is the one that it was",
                    0.0,
                    "it is gone, and nobody had signed",
                )
            )
    tables = "\n".join(
        [
            *([report.format_faults_table(rows)] if rows else []),
            *([report.format_outages_table(checks)] if checks else []),
        ]
    )
    RESULTS.mkdir(parents=True, exist_ok=True)
    (RESULTS / "table.md").write_text(tables)
    progress.say(f"\n{tables}")
    broken = report.list_violations(rows, checks)
    for complaint in broken:
        progress.say(f"BROKEN: {complaint}")
    progress.say(
        f"make chaos {'FAILED' if broken else 'passed'} in {time.monotonic() - begun:.0f} s; see {RESULTS}"
    )
    return 1 if broken else 0


def create_users_and_namespaces(cluster: Cluster) -> dict[str, str]:
    """Creates the users and namespaces for the load. Returns the UIDs of the namespaces that must
    survive, by name.
    """
    cluster.new_human("dave@example.com", role="cluster-admin")
    for name in (WORKPLACE, *PRECIOUS):
        people.create_namespace(cluster.api, name)
    return {
        name: str(cluster.api.get(path("namespaces", name))["metadata"]["uid"]) for name in PRECIOUS
    }


def _is_namespace_intact(cluster: Cluster, name: str, uid: str) -> bool:
    answer = cluster.api.request("GET", path("namespaces", name))
    return (
        answer.ok
        and answer.body["metadata"]["uid"] == uid
        and "deletionTimestamp" not in answer.body["metadata"]
    )


def run_fault_and_undo(fault: Fault, stage: ChaosCluster, progress: Progress) -> FaultResult:
    """Adds deletions that need no approval to the load, and undoes them after the fault."""
    deletions = Deletions(stage.cluster)
    row = run_fault_under_load(
        fault, stage, progress, deletions.delete_as_person, deletions.delete_as_agent
    )
    result = deletions.undo()
    row.cells.update(result.summarize())
    row.complaints.extend(result.list_violations(gentle=fault.gentle))
    _save_log(f"{fault.name} undo", result.output)
    return row


def run_fault_under_load(
    fault: Fault, stage: ChaosCluster, progress: Progress, *more_work: Callable[[LoadClient], None]
) -> FaultResult:
    """Injects one fault under load, and waits for full recovery."""
    ledger = Ledger(touches_server=fault.touches_server)
    whole: float | None = None
    failed = ""
    load = LoadGenerator(stage.cluster, ledger, *more_work, patience=fault.patience)
    with progress.step(fault.name), load:
        time.sleep(LEAD)
        begun = time.monotonic()
        try:
            fault.act(stage)
            stage.wait_until_healthy()
            stage.wait_for_operator()
            whole = time.monotonic() - begun
        except HarnessError as error:
            failed = str(error)
        time.sleep(LEAD)
    if fault.touches_server:
        server, ours = (
            max((each.ended for each in ledger.asked if each.verdict is verdict), default=0)
            for verdict in (ResponseVerdict.SERVER, ResponseVerdict.UNABLE)
        )
        progress.say(
            f"  guarded requests were decided again {max(0, ours - (server or begun)):.1f} s after the API server was back"
        )
    row = report.summarize_fault(
        fault.name, ledger, begun=begun, whole=whole, gentle=fault.gentle, within=fault.within
    )
    row.complaints.extend([*load.failures, *([failed] if failed else [])])
    _save_unexpected_responses(fault, ledger, begun)
    return row


def _save_unexpected_responses(fault: Fault, ledger: Ledger, begun: float) -> None:
    """Writes every unexpected response to a file, for later investigation."""
    lines = [
        f"{each.begun - begun:7.2f} {each.ended - begun:7.2f} {each.verdict:<13} {each.who}: {each.what}: {each.said}"
        for each in ledger.asked
        if each.verdict != "right"
    ]
    _save_log(fault.name, "\n".join(lines) + "\n")


def _save_log(title: str, text: str) -> None:
    RESULTS.mkdir(parents=True, exist_ok=True)
    with suppress(OSError):
        (RESULTS / f"{'-'.join(title.replace('/', ' ').split())}.log").write_text(text)


if __name__ == "__main__":
    sys.exit(main())
