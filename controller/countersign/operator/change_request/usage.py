"""Says whether the target of a deletion is in use, from the objects around it.

Pure: operator/change_request/impact.py reads them.

A pod counts until it has ended, also if it is not ready: a broken service is just what an agent
wants to delete and recreate.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final

from countersign.api.outcomes import Use
from countersign.kube.document import JsonObject, items, mapping, name_of, strings, text
from countersign.kube.words import listed

_NAMED: Final = 2


@dataclass(frozen=True, slots=True)
class Usage:
    use: Use
    words: str = ""


@dataclass(frozen=True, slots=True)
class Runner:
    """A pod, or a workload that makes pods."""

    kind: str
    name: str
    active: bool
    """It has not ended, and is neither stopped nor suspended."""
    ready: bool
    owner: tuple[str, str]
    """The kind and name of a pod's workload."""
    labels: Mapping[str, str]
    claims: frozenset[str]
    secrets: frozenset[str]


@dataclass(frozen=True, slots=True)
class Door:
    """A Service with its selector, or an Ingress with its hosts and the Services behind it."""

    name: str
    selector: Mapping[str, str]
    hosts: Sequence[str]
    backends: frozenset[str]
    external_name: str = ""
    """The DNS name to which a Service of type ExternalName points. It ignores its selector."""

    def selects(self, runner: Runner) -> bool:
        return bool(self.selector) and self.selector.items() <= runner.labels.items()


def runner_of(kind: str, document: JsonObject) -> Runner:
    name, spec = name_of(document), mapping(document, "spec")
    pod = (
        document
        if kind == "pod"
        else mapping(spec, "template") or mapping(spec, "jobTemplate", "spec", "template")
    )
    labels, volumes = strings(pod, "metadata", "labels"), items(pod, "spec", "volumes")
    above = next(
        (each for each in items(document, "metadata", "ownerReferences") if each.get("controller")),
        None,
    )
    owner = text(above, "kind"), text(above, "name")
    if owner[0] == "ReplicaSet":
        owner = "Deployment", owner[1].removesuffix(f"-{labels.get('pod-template-hash')}")
    claims = {
        f"{name}-{text(each, 'name')}"
        if "ephemeral" in each
        else text(each, "persistentVolumeClaim", "claimName")
        for each in volumes
    }
    return Runner(
        kind=kind,
        name=name,
        active=text(document, "status", "phase") not in ("Succeeded", "Failed")
        and spec.get("replicas") != 0
        and not spec.get("suspend"),
        ready=any(
            (text(each, "type"), text(each, "status")) == ("Ready", "True")
            for each in items(document, "status", "conditions")
        ),
        owner=owner,
        labels=labels,
        claims=frozenset(claims - {""}),
        secrets=frozenset(_named(pod.get("spec"), ("secret", "secretRef", "secretKeyRef"))),
    )


def door_of(document: JsonObject) -> Door:
    """Also of a Gateway or a route, which have hosts."""
    spec = mapping(document, "spec")
    hosts = [*items(spec, "hostnames"), *(text(each, "host") for each in items(spec, "rules"))]
    hosts += [text(each, "hostname") for each in items(spec, "listeners")]
    backends = frozenset(_named(spec, ("service",)))
    external_name = text(spec, "externalName") if text(spec, "type") == "ExternalName" else ""
    return Door(
        name_of(document),
        {} if external_name else strings(spec, "selector"),
        list(dict.fromkeys(filter(None, hosts))),
        backends,
        external_name,
    )


def _named(tree: Any, members: Collection[str]) -> Iterator[str]:
    """The names to which these members refer, however deep in the tree they are."""
    left = [tree]
    while left:
        each = left.pop()
        if isinstance(each, list):
            left += each
        elif isinstance(each, dict):
            for member, value in each.items():
                if member in members and (name := text(value, "name") or text(value, "secretName")):
                    yield name
                elif not isinstance(value, str):
                    left.append(value)


@dataclass(frozen=True, slots=True)
class Surroundings:
    """What one namespace has."""

    runners: Sequence[Runner]
    services: Sequence[Door]
    ingresses: Sequence[Door]

    def namespace(self) -> Usage:
        if running := self._running(self.runners):
            return running
        if outside := [each.name for each in self.services if not each.selector]:
            return Usage(
                Use.UNKNOWN,
                f"no pod runs, but Service {listed(outside, _NAMED)} may route outside the namespace",
            )
        return Usage(Use.UNUSED, "nothing runs")

    def workload(self, kind: str, name: str) -> Usage:
        own = [
            each for each in self.runners if (kind, name) in (each.owner, (each.kind, each.name))
        ]
        return self._running(own) or Usage(Use.UNUSED, "scaled to zero")

    def service(self, door: Door) -> Usage:
        if door.external_name:
            return Usage(Use.UNKNOWN, f"it points to the external name {door.external_name}")
        if not door.selector:
            return Usage(
                Use.UNKNOWN, "it selects no pods, but may have endpoints that are managed by hand"
            )
        behind = [each for each in self.runners if each.active and door.selects(each)]
        if not behind:
            return Usage(Use.UNUSED, "nothing runs behind it")
        return Usage(Use.SERVING, "; ".join([_state(behind), *self._hosts([door.name])]))

    def claims(self, names: Collection[str]) -> Usage:
        users = [each for each in self.runners if not each.claims.isdisjoint(names)]
        if active := [each for each in users if each.active]:
            return Usage(Use.MOUNTED, f"mounted by {_names(_pods(active) or active)}")
        stopped = [each for each in users if each.kind != "pod"]
        return Usage(
            Use.UNUSED,
            "not mounted"
            + (f", but {_names(stopped)} needs it when it runs again" if stopped else ""),
        )

    def secret(self, name: str) -> Usage:
        """Programs also read Secrets through the API, so nobody can say that one is unused."""
        users = [each for each in self.runners if each.active and name in each.secrets]
        return (
            Usage(Use.MOUNTED, f"used by {_names(_pods(users) or users)}")
            if users
            else Usage(Use.UNKNOWN, "no pod mounts it")
        )

    def _running(self, runners: Sequence[Runner]) -> Usage | None:
        active = [each for each in runners if each.active]
        if not active:
            return None
        # Replicas have the same labels.
        differing = {frozenset(each.labels.items()): each for each in active}.values()
        doors = [door.name for door in self.services if any(map(door.selects, differing))]
        mounting = [each for each in active if each.claims]
        words = [
            _state(active),
            *([f"behind Service {listed(doors, _NAMED)}"] if doors else []),
            *self._hosts(doors),
            *([f"data mounted by {_names(_pods(mounting) or mounting)}"] if mounting else []),
        ]
        return Usage(
            Use.MOUNTED if mounting else Use.SERVING if doors else Use.RUNNING, "; ".join(words)
        )

    def _hosts(self, services: Collection[str]) -> list[str]:
        hosts = sorted(
            {
                host
                for each in self.ingresses
                if not each.backends.isdisjoint(services)
                for host in each.hosts
            }
        )
        return [f"serves {listed(hosts, 1)}"] if hosts else []


def of_a_route(document: JsonObject) -> Usage:
    hosts = door_of(document).hosts
    return Usage(Use.SERVING, f"it routes {listed(hosts, _NAMED) or 'traffic'}")


def of_a_cron_job(document: JsonObject) -> Usage:
    last = text(document, "status", "lastScheduleTime")
    ran = f"last run on {last[:10]}" if last else "it has never run"
    if mapping(document, "spec").get("suspend") and not items(document, "status", "active"):
        return Usage(Use.UNUSED, f"suspended; {ran}")
    return Usage(Use.RUNNING, f"schedule {text(document, 'spec', 'schedule')}; {ran}")


def _pods(runners: Sequence[Runner]) -> list[Runner]:
    return [each for each in runners if each.kind == "pod"]


def _state(active: Sequence[Runner]) -> str:
    pods = _pods(active)
    if not pods:
        return f"no pod runs now, but {_names(active)} can start some"
    ready = sum(each.ready for each in pods)
    return f"{ready} of {len(pods)} pods ready"


def _names(runners: Sequence[Runner]) -> str:
    return listed([f"{each.kind} {each.name}" for each in runners], 1)
