"""`python -m tests.bench sync` measures `sync` for a roster of 40 people, and then of 400.

Each team has ten people and two namespaces, and four of its people are reviewers.
"""

import sys
from contextlib import ExitStack, closing
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory

import yaml

from tests.bench import large
from tests.bench.bystanders import start_control_plane
from tests.bench.listing import count_reads
from tests.bench.measuring import BenchError, measure_command, misses_ratio, report_figure
from tests.controlplane import processes
from tests.controlplane.api import Json
from tests.controlplane.cluster import Cluster
from tests.controlplane.progress import Progress
from tests.support.objects import get_software_key
from tests.support.person import ShellUser

_TEAM_SIZE = 10
_REVIEWERS_PER_TEAM = 4
_ROUNDS = 3
_GOAL = 10  # seconds
_SYNC = ("kubectl", "countersign", "sync", "roster.yaml", "--yes")


def main() -> int:
    with ExitStack() as stack:
        stack.enter_context(start_control_plane("countersign", Progress(sys.stderr), agents=0))
        cluster = stack.enter_context(closing(Cluster.current(large.LAYOUT)))
        folder = Path(stack.enter_context(TemporaryDirectory()))
        alice = ShellUser.at(cluster.paths, "alice", folder)
        processes.stop(large.LAYOUT.run / "kube-controller-manager")
        teams: list[Json] = []
        requests = []
        for size in (40, 400):
            print(f"\nA roster of {size} people\n")
            while len(teams) * _TEAM_SIZE < size:
                teams.append(_build_team(cluster, f"team-{len(teams)}"))
            _save_roster(alice, teams)
            print(f"  adding the new ones: {measure_command(alice, *_SYNC).seconds:.0f} s")
            requests.append(_measure_unchanged(cluster, alice))
        teams[0]["people"].pop(0)
        _save_roster(alice, teams)
        print(f"  removing a reviewer: {measure_command(alice, *_SYNC).seconds:.1f} s")
    return int(misses_ratio("requests", requests[1] / requests[0], 1, "those for 40 people"))


def _build_team(cluster: Cluster, team: str) -> Json:
    people = []
    for number in range(_TEAM_SIZE):
        name = f"{team}-{number}"
        person: Json = {"name": name, "usernames": [f"{name}@example.com"]}
        if number < _REVIEWERS_PER_TEAM:
            person["keys"] = [get_software_key(name).public_key]
        people.append(person)
    namespaces = [cluster.namespace(name=f"{team}-{stage}") for stage in ("dev", "staging")]
    return {"name": team, "namespaces": namespaces, "people": people}


def _save_roster(alice: ShellUser, teams: list[Json]) -> None:
    roster = {"name": "company", "agent": "claude", "teams": teams}
    (alice.folder / "roster.yaml").write_text(yaml.safe_dump(roster))


def _measure_unchanged(cluster: Cluster, alice: ShellUser) -> float:
    """Returns the number of requests. Countersign is stopped, so that its own are not counted."""
    cluster.stop_operator()
    cluster.stop_webhook()
    seconds = []
    reads = []
    for _ in range(_ROUNDS):
        before = count_reads(cluster)
        run = measure_command(alice, *_SYNC)
        if not run.output.startswith("The cluster matches"):
            raise BenchError(f"sync has found something to change:\n{run.output[:3000]}")
        seconds.append(run.seconds)
        reads.append(count_reads(cluster) - before)
    cluster.start_operator()
    cluster.start_webhook()
    report_figure(f"a run without changes ({min(reads)} requests)", median(seconds), _GOAL, "s")
    return min(reads)
