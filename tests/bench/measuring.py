"""Starts the servers to benchmark, and reads the CPU and memory usage of processes."""

import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

import httpx

from tests.controlplane.paths import ROOT
from tests.support.pems import FakeCertificateAuthority, generate_ec_key
from tests.support.person import ShellUser

START_WITHIN = 60.0  # The server first loads tens of thousands of objects.
# A child's peak memory begins at its parent's, so a small process starts the command.
_LAUNCHER = """
import os, sys
_, status, usage = os.wait4(os.posix_spawnp(sys.argv[1], sys.argv[1:], os.environ), 0)
print(usage.ru_utime + usage.ru_stime, usage.ru_maxrss / 1024)
sys.exit(status != 0)
"""


class BenchError(Exception):
    """The benchmark cannot run. The message says why, and what to do."""


@dataclass(frozen=True, slots=True)
class Server:
    process: int
    client: httpx.Client


@contextmanager
def start_server(name: str, folder: Path) -> Iterator[Server]:
    """Starts tests/bench/target.py in its own process, with a persistent connection to it. `name`
    is `null` or a size from world.py.
    """
    issued = FakeCertificateAuthority().issue(generate_ec_key())
    (folder / "tls.crt").write_bytes(issued.chain)
    (folder / "tls.key").write_bytes(issued.key)
    with (folder / f"{name}.out").open("wb") as out:
        process = subprocess.Popen(
            [sys.executable, "-m", "tests.bench.target", name, str(folder)], stdout=out, cwd=ROOT
        )
    try:
        port = _wait_for_port(folder / f"{name}.port", process)
        with httpx.Client(
            base_url=f"https://127.0.0.1:{port}", verify=False, trust_env=False, timeout=30
        ) as client:
            yield Server(process.pid, client)
    finally:
        process.terminate()
        process.wait(20)


def _wait_for_port(file: Path, process: subprocess.Popen[bytes]) -> str:
    deadline = time.monotonic() + START_WITHIN
    while time.monotonic() < deadline and process.poll() is None:
        if file.exists():
            return file.read_text()
        time.sleep(0.02)
    raise BenchError(f"{file.stem} did not start within {START_WITHIN:.0f} s: see above")


@dataclass(frozen=True, slots=True)
class MeasuredCommand:
    output: str
    seconds: float
    cpu_seconds: float
    """This includes the processes that it has started."""
    megabytes: float
    """The peak memory of the largest of them."""


def measure_command(person: ShellUser, *command: str) -> MeasuredCommand:
    began = time.monotonic()
    done = subprocess.run(
        [sys.executable, "-S", "-c", _LAUNCHER, *command],
        cwd=person.folder,
        env=person.environment,
        capture_output=True,
        text=True,
        check=False,
    )
    if done.returncode:
        raise BenchError(f"{' '.join(command)} has failed:\n{(done.stdout + done.stderr)[-2000:]}")
    cpu, megabytes = map(float, done.stdout.splitlines()[-1].split())
    return MeasuredCommand(done.stdout, time.monotonic() - began, cpu, megabytes)


def cpu_seconds(process: int) -> float:
    """Returns the CPU seconds that a process has used, summed over its threads."""
    threads = Path(f"/proc/{process}/task").glob("*/schedstat")
    return sum(int(thread.read_text().split()[0]) for thread in threads) / 1e9


def resident_megabytes(process: int) -> float:
    """Returns the resident memory, including library pages that processes of the same image share."""
    status = Path(f"/proc/{process}/status").read_text()
    return int(status.partition("VmRSS:")[2].split()[0]) / 1024


def peak_megabytes(process: int) -> float:
    """Returns the peak resident memory since the process started."""
    status = Path(f"/proc/{process}/status").read_text()
    return int(status.partition("VmHWM:")[2].split()[0]) / 1024


def misses_ratio(what: str, ratio: float, most: float, baseline: str) -> bool:
    """Prints a ratio to a baseline from the same run, and returns True if it is too high.

    A time may fail a benchmark only as such a ratio, because it depends on the machine.
    """
    verdict = "MISSES" if ratio > most else "within"
    print(f"  {what}: {ratio:.2f} times {baseline}, {verdict} the limit of {most}")
    return ratio > most


def report_figure(what: str, value: float, goal: float, unit: str) -> None:
    """Prints a figure that depends on the machine, beside its goal."""
    verdict = "above" if value > goal else "within"
    print(f"  {what}: {value:.2f} {unit}, {verdict} the goal of {goal} (reported only)")
