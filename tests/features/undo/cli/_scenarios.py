"""Random events in the namespace `shop` of a HistoryCluster, and unrelated ones in `bank`.

Each event has a time and numbers of its own, so `shop` looks the same with and without the others.
"""

import re
from datetime import timedelta
from itertools import count
from typing import NamedTuple

from countersign.kube.errors import CountersignError
from tests.features.undo.cli._deletions import attempt, delete
from tests.features.undo.cli._history import build, build_binding, refer_to
from tests.features.undo.history._recorded import COLLECTOR
from tests.support.objects import KIRO, NOW

NAMES = ("db", "web", "key")
COMMANDS = (
    {"by": "kiro"},
    {"by": "kiro", "since": NOW},
    {"namespace": "shop"},
    {"namespace": "shop", "by": "erin", "since": NOW},
    {"namespace": "shop", "since": NOW, "all_deletions": True},
    *({"names": [name]} for name in ("shop", "shop/db", "shop/web", "shop/key")),
    {"names": ["cm/key"], "namespace": "shop"},
)
REJECTED = "Error from server (BadRequest): no"


class Event(NamedTuple):
    namespace: str
    action: str
    name: str
    pause: int
    """The minutes before it."""


def _create(cluster, kind, name, namespace, **parts):
    document = build(kind, name, namespace, **parts)
    return cluster.read(document) or cluster.create(document)


def _create_workload(cluster, name, namespace):
    pod = {"volumes": [{"configMap": {"name": "key"}}]}
    _create(cluster, "ConfigMap", "key", namespace, data={"a": "1"})
    return _create(cluster, "Deployment", name, namespace, spec={"template": {"spec": pod}})


def _delete_as_agent(cluster, namespace, name):
    cluster.delete(_create(cluster, "ConfigMap", name, namespace, data={"a": "1"}))


def _delete_as_person(cluster, namespace, name):
    delete(cluster, _create(cluster, "ConfigMap", name, namespace, data={"a": "1"}), "erin")


def _delete_with_approval(cluster, namespace, name):
    service = _create(cluster, "Service", name, namespace)
    cluster.approve_deletion(service)
    cluster.delete(service)


def _delete_owner(cluster, namespace, name):
    workload = _create_workload(cluster, name, namespace)
    owned = {"ownerReferences": [refer_to(workload)]}
    secret = _create(cluster, "Secret", name, namespace, metadata=owned)
    cluster.delete(workload)
    delete(cluster, secret, COLLECTOR)


def _delete_binding(cluster, namespace, name):
    binding = build_binding(name, namespace=namespace)
    delete(cluster, cluster.read(binding) or cluster.create(binding), "erin")


def _delete_namespace(cluster, namespace, by):
    _create(cluster, "ServiceAccount", "default", namespace)
    _create(cluster, "ConfigMap", "key", namespace, data={"a": "1"})
    document = build("Namespace", namespace, "")
    if by == KIRO:
        cluster.record("DELETE", cluster.read(document), {})
    else:
        attempt(cluster, document, by)
    for key, content in list(cluster.objects.items()):
        if key[1] == namespace:
            delete(cluster, content, COLLECTOR)
    cluster.delete(document, by="")


DELETIONS = {
    "agent deletes": _delete_as_agent,
    "person deletes": _delete_as_person,
    "approved deletion": _delete_with_approval,
    "agent deletes an owner": _delete_owner,
    "person deletes a binding": _delete_binding,
    "agent deletes the namespace": lambda cluster, name, _: _delete_namespace(cluster, name, KIRO),
    "person deletes the namespace": lambda cluster, name, _: _delete_namespace(
        cluster, name, "erin"
    ),
}


def _update_as_agent(cluster, namespace, name):
    settings = _create(cluster, "ConfigMap", name, namespace, data={"a": "1"})
    cluster.update(settings, data={"a": str(cluster.time)})


ACTIONS = {**DELETIONS, "agent updates": _update_as_agent}


def play(cluster, events, *, without=""):
    """Leaves out the events of the namespace `without`."""
    time = NOW
    for number, event in enumerate([*events, None], 1):
        time += timedelta(minutes=event.pause if event else 0, seconds=40)
        cluster.time = time
        cluster._numbers = count(1000 * number)
        if event and event.namespace != without:
            _create(cluster, "Namespace", event.namespace, "")
            ACTIONS[event.action](cluster, event.namespace, event.name)


def run(cluster, command, **options):
    """Returns the exit status or the error, and the printed lines."""
    filters = {key: value for key, value in command.items() if key != "names"}
    try:
        status = cluster.undo(*command.get("names", ()), **filters, **options)
    except CountersignError as error:
        status = str(error)
    shown = re.sub(r"undo-[0-9a-f]{12}", "RUN", cluster.shown)
    shown = re.sub(r"\b[0-9]+s ago", "SECONDS ago", shown)  # Each write advances the fake's clock.
    return status, [" ".join(line.split()) for line in shown.splitlines()]
