"""Runs `kubectl countersign wait` as an agent does: with its own credentials and without a
terminal.
"""

from concurrent.futures import ThreadPoolExecutor

import pytest

from countersign.cli.commands.wait import EXIT_REJECTED
from tests.controlplane.api import path
from tests.support.person import ShellUser


@pytest.mark.parametrize("agrees", [True, False])
def test_wait_returns_when_reviewers_approve_or_reject(cluster, tmp_path, agrees):
    namespace = cluster.namespace()
    kiro = ShellUser.at(cluster.paths, "kiro", tmp_path)
    request = cluster.delete_namespace("kiro", namespace).held()
    with ThreadPoolExecutor(1) as pool:
        waiting = pool.submit(
            kiro.run,
            f"kubectl countersign wait {request} -- kubectl delete namespace {namespace} --wait=false 2>&1 | cat",
        )
        cluster.sign_and_submit(request, "bob", reject="" if agrees else "billing is live").passed()
        ran = waiting.result(timeout=60)
    assert (
        f'namespace "{namespace}" deleted' in ran.text
        if agrees
        else 'bob rejected it: "billing is live"' in ran.text
    ), ran.text
    there = cluster.api.request("GET", path("namespaces", namespace))
    assert (there.ok and "deletionTimestamp" not in there.body["metadata"]) is not agrees
    again = kiro.run(
        f"kubectl countersign wait {request} -- kubectl delete namespace {namespace} --wait=false"
    )
    assert again.code == (1 if agrees else EXIT_REJECTED), again.text
