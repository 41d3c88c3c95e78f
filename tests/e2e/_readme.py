"""Sets up an agent and its namespace with `add agent` and `protect`."""

from contextlib import contextmanager

from tests.controlplane import waiting
from tests.controlplane.api import path
from tests.controlplane.people import AGENTS


@contextmanager
def register_agent_and_protect(cluster, alice):
    """Yields the one name of the agent, its user, its namespace and its environment.

    `protect` also sets the two values of the README's installation, which this cluster lacks.
    """
    name = cluster.namespace()
    try:
        for command in (
            f"add agent {name} --sponsor alice -n {name}",
            f"protect {name} --required 1 --retain-volumes Always --record-deletions Always",
        ):
            ran = alice.run(f"kubectl countersign {command}", answers=[("[y/N] ", "y")])
            assert ran.code == 0, ran.text
        cluster.new_service_account(name, namespace=AGENTS)
        waiting.until(
            lambda: cluster.delete_namespace(name, name, dry_run=True).would_wait,
            "the agent's deletion was to require approval",
        )
        yield name
    finally:
        cluster.remove_environment(name)
        cluster.remove(path("namespaces", name))
        cluster.remove(path("serviceaccounts", name, namespace=AGENTS))
        cluster.remove(path("agentidentities", name))
