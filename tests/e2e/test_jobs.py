"""Agents' everyday tasks are allowed, and tasks that would harm others need one approval
(tests/support/jobs.py).
"""

import shlex

import pytest
import yaml

from tests.controlplane.api import path
from tests.support.jobs import EXISTING_OBJECTS, FILES, JOBS


@pytest.fixture(scope="module")
def shop(cluster):
    """A namespace with workloads that humans created."""
    namespace = cluster.namespace("shop")
    made = cluster.kubectl(
        "admin", "apply", "-n", namespace, "-f", "-", stdin=yaml.safe_dump_all(EXISTING_OBJECTS)
    )
    assert made.returncode == 0, made.stderr
    yield namespace
    cluster.api.delete(path("namespaces", namespace))


def test_nine_in_ten_everyday_tasks_need_no_approval():
    held = [job for job in JOBS if job.signatures]
    assert len(JOBS) == 40
    assert len(held) <= len(JOBS) // 10
    assert all(job.signatures == 1 for job in held)


@pytest.mark.parametrize("job", JOBS, ids=lambda job: job.title)
def test_agent_completes_everyday_task_with_the_expected_approvals(cluster, shop, job):
    for step in job.steps:
        command, _, file = step.removeprefix("?").replace("{ns}", shop).partition(" <")
        ran = cluster.kubectl(
            "kiro", "--namespace", shop, *shlex.split(command), stdin=FILES[file] if file else None
        )
        if step.startswith("?"):
            assert "WAITING FOR HUMAN SIGNATURES" in ran.stderr, f"{step}: {ran.stdout}{ran.stderr}"
        else:
            assert ran.returncode == 0, f"{step}: {ran.stderr}"
