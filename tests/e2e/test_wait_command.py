"""`kubectl countersign wait`, as an agent runs it: with its own login, and nobody at a terminal."""

from concurrent.futures import ThreadPoolExecutor

import pytest

from countersign.cli.commands.wait import REJECTED
from tests.controlplane.api import path
from tests.demo.person import Person


@pytest.mark.parametrize("agrees", [True, False])
def test_people_decide_while_it_waits(cluster, tmp_path, agrees):
    namespace = cluster.namespace()
    kiro = Person.at(cluster.paths, "kiro", tmp_path)
    request = cluster.delete_namespace("kiro", namespace).held()
    with ThreadPoolExecutor(1) as pool:
        waiting = pool.submit(
            kiro.run,
            f"kubectl countersign wait {request} -- kubectl delete namespace {namespace} --wait=false 2>&1 | cat",
        )
        cluster.sign_off(request, "bob", reject="" if agrees else "billing is live").passed()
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
    assert again.code == (1 if agrees else REJECTED), again.text
