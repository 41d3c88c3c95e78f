"""What a signature covers if it opens a ServiceAccount to an agent (docs/rules.md, What a signature
can open).

Signatures cannot be migrated: never change the digests that this module computes.
"""

from collections.abc import Iterator
from typing import Final

from countersign.agent_rules.pods import CONTAINERS, NOTES, POD, RESTARTED
from countersign.agent_rules.rule import Case, variables
from countersign.api.deployers import FLUX
from countersign.api.digests import sha256
from countersign.api.pod_kinds import BUILT_IN
from countersign.api.types import Change, Target
from countersign.decision.classify import Access
from countersign.kube.document import Json, JsonObject, canonical, items, mapping, text, uid_of
from countersign.signatures.statement import change_lines, value_lines

HOUR: Final = 3600
_RUN: Final = ("image", "command", "args", "workingDir", "lifecycle", "securityContext")
_PROBES: Final = ("livenessProbe", "readinessProbe", "startupProbe")


def entering(case: Case) -> Access:
    """`exec` and `attach` are one act, whatever the command."""
    uid = uid_of(case.read)
    sentence = f"For up to an hour, the agent could run any command in this pod, read or change its data, and act as {_account(case)}."
    return access(case, "exec", change("exec", {"pod": uid}, (sentence,)), uid)


def token(case: Case) -> Access:
    audiences = sorted(items(case.request.object, "spec", "audiences"))
    sentence = f"For up to an hour, the agent could get tokens that last one more hour, and act as {_account(case)}."
    bound = {"account": case.account, "audiences": audiences, "seconds": HOUR}
    return access(
        case, "token", change("token", bound, (sentence, *value_lines([("audiences", audiences)])))
    )


def running(case: Case) -> Access:
    """Creating the workload and changing it to the same content are one act."""
    bound, lines = workload(case)
    sentence = f"This workload would run the agent's program as {_account(case)}."
    if case.request.kind in FLUX:
        sentence = f"Flux would apply and prune by this object as {_account(case)}."
    return access(case, "run", change("run", bound, (sentence, *lines)))


def workload(case: Case) -> tuple[Json, tuple[str, ...]]:
    """What is signed, and the same for people. Of a custom kind, it is the whole spec."""
    request = case.request
    if request.resource not in BUILT_IN.get(request.group, ()):
        spec = {"spec": mapping(request.object, "spec")}
        return spec, change_lines({}, spec)
    pod = POD.of(variables(request))
    # Without their names: the API server and other webhooks give what they add a random one.
    sources = {text(each, "name"): _nameless(each) for each in items(pod, "volumes")}
    volumes = sorted(sources.values(), key=canonical)
    containers = [_program(each) for each in _containers(pod)]
    bound: Json = {
        "account": case.account,
        "containers": containers,
        "volumes": volumes,
        "privileges": mapping(pod, "securityContext"),
    }
    shown = [pair for each in containers for pair in each.items()] + [
        ("volume", part) for each in volumes for part in _parts(each)
    ]
    shown += [("securityContext", bound["privileges"])] if bound["privileges"] else []
    mounts = [
        [
            [_nameless(mount), sources.get(text(mount, "name"))]
            for mount in items(each, "volumeMounts")
        ]
        for each in _containers(pod)
    ]
    if any(mounts):  # a mount can put another program in the place of the signed one
        bound["mounts"] = mounts
        shown += [
            ("mounts", [text(mount, "mountPath") for mount, _ in each]) for each in mounts if each
        ]
    bound["environment"] = [
        [*items(each, "env"), *items(each, "envFrom")] for each in _containers(pod)
    ]
    # Values may be secret.
    shown += [
        ("env", [each.get("name", each) for each in given])
        for given in bound["environment"]
        if given
    ]
    if notes := {
        key: value for key, value in NOTES.of(variables(request)).items() if key != RESTARTED
    }:
        bound["annotations"] = notes
        shown += [("annotation", {key: notes[key]}) for key in sorted(notes)]
    return bound, value_lines(shown)


def has_secrets(pod: JsonObject) -> bool:
    """Whether a pod has a Secret in its files or its environment.

    It may be the token of another account.
    """
    mounted = any(
        "secret" in part or "csi" in part
        for volume in items(pod, "volumes")
        for part in _parts(volume)
    )
    given = (
        source
        for each in _containers(pod)
        for source in (*items(each, "env"), *items(each, "envFrom"))
    )
    return mounted or any(
        "secretRef" in source or "secretKeyRef" in mapping(source, "valueFrom") for source in given
    )


def _nameless(part: JsonObject) -> Json:
    return {key: value for key, value in part.items() if key != "name"}


def _containers(pod: JsonObject) -> Iterator[JsonObject]:
    return (each for kind in CONTAINERS for each in items(pod, kind))


def _parts(volume: JsonObject) -> list[JsonObject]:
    return list(items(volume, "projected", "sources")) or [volume]


def _program(container: JsonObject) -> Json:
    parts = {key: container.get(key) for key in _RUN} | {
        probe: items(container, probe, "exec", "command") for probe in _PROBES
    }
    return {key: value for key, value in parts.items() if value}


def _account(case: Case) -> str:
    home = case.request.namespace
    right = next(
        (
            each.right
            for each in case.strength.found
            if each.account in ((home, case.account), (home, "*"))
        ),
        None,
    )
    may = (
        f", which may {right.verbs[0]} {right.resources[0]} in {home} without signatures"
        if right
        else ""
    )
    return f"the ServiceAccount {case.account[:200]}{may}"


def change(deed: str, bound: JsonObject, lines: tuple[str, ...]) -> Change:
    return Change(new=f"sha256:{sha256({deed: bound})}", lines=lines)


def access(case: Case, deed: str, signed: Change, uid: str = "") -> Access:
    request = case.request
    target = Target(
        request.group,
        request.version,
        f"{request.resource}/{deed}",
        request.target_name,
        request.namespace,
        uid,
    )
    return Access(target, signed)
