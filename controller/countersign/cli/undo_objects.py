"""Creates deleted objects again."""

from collections.abc import Collection, Iterable, Sequence
from functools import partial
from typing import Final

from countersign.cli.kept import (
    present,
)
from countersign.kube.document import JsonObject, items, mapping, text
from countersign.reviewing.change_requests import name_of
from countersign.workstation.kubectl import Cluster, KubectlError, at_once
from countersign.workstation.terminal import Terminal, red

_TAKEN: Final = "is already allocated"  # the API server's words for the address or port of another Service


def create(cluster: Cluster, terminal: Terminal, documents: Sequence[JsonObject]) -> bool:
    """Create the missing objects. Returns whether all of them exist now. If some fail, each is tried again alone, to get its error."""
    created = {
        (namespace, name)
        for namespace in {text(each, "metadata", "namespace") for each in documents}
        for name in cluster.create([each for each in documents if text(each, "metadata", "namespace") == namespace])
    }
    rest = [each for each in documents if _key(each) not in created]
    there = _existing(cluster, rest)
    existed, rest = [full_name(each) for each in rest if _key(each) in there], [each for each in rest if _key(each) not in there]
    answers = at_once(*(partial(_create_one, cluster, each) for each in rest)) if rest else []
    answers = [
        _create_elsewhere(cluster, terminal, each) if answer and _TAKEN in answer.answer else answer
        for each, answer in zip(rest, answers, strict=True)
    ]
    existed += [full_name(each) for each, answer in zip(rest, answers, strict=True) if answer and answer.conflict]
    failed = [(full_name(each), answer) for each, answer in zip(rest, answers, strict=True) if answer and not answer.conflict]
    if existed:
        terminal.say(f"Not changed, since they already exist: {', '.join(existed)}")
    for name, answer in failed:
        terminal.say(red(f"Not created: {name}."), f" {answer.answer.splitlines()[-1] if answer.not_permitted else answer}")
    return not failed


def _existing(cluster: Cluster, documents: Iterable[JsonObject]) -> Collection[tuple[str, str]]:
    """The keys of those that exist. Reads each kind once."""
    names: dict[tuple[str, str], list[str]] = {}
    for namespace, name in map(_key, documents):
        kind, _, own = name.partition("/")
        names.setdefault((namespace, kind), []).append(own)

    def look(kind: str, own: Sequence[str], namespace: str) -> Sequence[JsonObject]:
        try:
            return present(cluster, kind, own, namespace)
        except KubectlError as error:
            if error.forbidden:
                return ()  # this person may still create them
            raise

    found = at_once(*(partial(look, kind, own, namespace) for (namespace, kind), own in names.items())) if names else []
    return {(namespace, f"{kind}/{name_of(each)}") for (namespace, kind), some in zip(names, found, strict=True) for each in some}


def _create_one(cluster: Cluster, document: JsonObject) -> KubectlError | None:
    try:
        cluster.write("create", document)
    except KubectlError as error:
        return error
    return None


def _create_elsewhere(cluster: Cluster, terminal: Terminal, service: JsonObject) -> KubectlError | None:
    """Create a Service although other Services have its cluster IP or its node ports. It keeps what is still free."""
    spec, error = mapping(service, "spec"), None
    ports = [{key: value for key, value in port.items() if key != "nodePort"} for port in items(spec, "ports")]
    for what, changed in (
        ("a new cluster IP", {"clusterIP": None, "clusterIPs": None}),
        ("new node ports", {"ports": ports, "healthCheckNodePort": None}),
        ("a new cluster IP and new node ports", {"clusterIP": None, "clusterIPs": None, "ports": ports, "healthCheckNodePort": None}),
    ):
        error = _create_one(cluster, {**service, "spec": {**spec, **changed}})
        if error is None:
            terminal.say(f"{full_name(service)} has {what}, since another Service has the old.")
        if error is None or _TAKEN not in error.answer:
            break
    return error


def _key(document: JsonObject) -> tuple[str, str]:
    return text(document, "metadata", "namespace"), full_name(document)


def full_name(document: JsonObject) -> str:
    """As `kubectl create -o name` prints it."""
    group = text(document, "apiVersion").rpartition("/")[0]
    return f"{text(document, 'kind').lower()}{group and f'.{group}'}/{name_of(document)}"
