"""What people have agents do every day passes, and what would harm others waits for one signature
(tests/support/jobs.py).
"""

import shlex

import pytest
import yaml

from tests.controlplane.api import path
from tests.support.jobs import FILES, JOBS, PEOPLES


@pytest.fixture(scope="module")
def shop(cluster):
    """A namespace that people run."""
    namespace = cluster.namespace("shop")
    made = cluster.kubectl(
        "admin", "apply", "-n", namespace, "-f", "-", stdin=yaml.safe_dump_all(PEOPLES)
    )
    assert made.returncode == 0, made.stderr
    yield namespace
    cluster.api.delete(path("namespaces", namespace))


def test_nine_in_ten_pass_without_anybody():
    held = [job for job in JOBS if job.signatures]
    assert len(JOBS) == 40
    assert len(held) <= len(JOBS) // 10
    assert all(job.signatures == 1 for job in held)


@pytest.mark.parametrize("job", JOBS, ids=lambda job: job.title)
def test_the_agent_does_it(cluster, shop, job):
    for step in job.steps:
        command, _, file = step.removeprefix("?").replace("{ns}", shop).partition(" <")
        ran = cluster.kubectl(
            "kiro", "--namespace", shop, *shlex.split(command), stdin=FILES[file] if file else None
        )
        if step.startswith("?"):
            assert "WAITING FOR HUMAN SIGNATURES" in ran.stderr, f"{step}: {ran.stdout}{ran.stderr}"
        else:
            assert ran.returncode == 0, f"{step}: {ran.stderr}"
