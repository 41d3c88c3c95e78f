"""Helpers for the tests of `undo`."""

from tests.controlplane import waiting
from tests.controlplane.api import path
from tests.e2e._undo_output import LIST_ALL, list_rows


def run_plugin(person, command, code=0):
    """Runs `kubectl countersign COMMAND`, asserts its exit status, and returns its output."""
    ran = person.run(f"kubectl countersign {command}")
    assert ran.code == code, ran.text
    return ran.text


def run_listed_commands(person, operator, listing=LIST_ALL):
    """Runs the command of each row about the operator or its application. Returns their results."""
    results = {}
    while True:  # Some rows appear only when others are done.
        listed = person.run(listing)
        print(f"$ {listing}\n{listed.text}")
        assert listed.code == 0
        rows = list_rows(listed.text, [operator.application.token])
        untried = [command for command in rows if command not in results]
        if not untried or operator.has_deleted_data:
            return list(results.values())
        command = operator.application.dice.choice(untried)
        ran = person.run(f"{command} --yes --privileged", timeout=300)
        print(f"$ {command}\n{ran.text}exit status {ran.code}")
        results[command] = ran
        operator.reconcile()


def wait_for_entries(cluster, namespace, count):
    store, label = path("configmaps", namespace="countersign-history"), "kube-countersign.dev"
    waiting.until(
        lambda: (
            len(cluster.api.list(store, labelSelector=f"{label}/namespace={namespace}")) >= count
        ),
        "the changes were to be recorded",
    )
