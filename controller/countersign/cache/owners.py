"""Finds the owners of claims and namespaces, and the owners of these owners.

When an owner is deleted, the garbage collector deletes the data.

https://kubernetes.io/docs/concepts/architecture/garbage-collection/
"""

import re
from collections.abc import Awaitable, Callable, Iterable, Sequence
from dataclasses import dataclass, field
from typing import Final

from countersign.api.data_owners import DATA_OWNERS
from countersign.api.names import ANNOTATION_CREATED_BY, LABEL_AGENT, LABEL_PERSON
from countersign.api.types import GroupResource, Losses, Target
from countersign.kube.api import Api, ApiError
from countersign.kube.document import (
    JsonObject,
    items,
    mapping,
    name_of,
    namespace_of,
    strings,
    text,
    uid_of,
)
from countersign.kube.errors import UnableError

# The most owners above one object, so that nobody can keep us busy with a longer chain.
_MOST: Final = 20
_API_VERSION: Final = re.compile(r"([a-z0-9][a-z0-9.-]*/)?[a-z][a-z0-9-]*")
"""Valid API versions, which may become part of a path.

Anybody may write ownerReferences, and an encoded slash would read a whole collection.
"""

_SCRATCH: Final = frozenset(
    {"Pod", "Job.batch", "PipelineRun.tekton.dev", "TaskRun.tekton.dev", "Workflow.argoproj.io"}
)
"""Claims of these kinds are temporary."""

_KEPT: Final = (
    *sorted({owner.label for owner in DATA_OWNERS.values()} - {""}),
    LABEL_AGENT,
    LABEL_PERSON,
    ANNOTATION_CREATED_BY,
)


@dataclass(frozen=True, slots=True)
class Above:
    """The owners of an object, and their owners."""

    owners: tuple[Target, ...] = ()
    tops: tuple[tuple[GroupResource, JsonObject], ...] = ()
    """The owners that nothing owns, with their kinds."""
    unclear: tuple[str, ...] = ()
    """Describes owners that could not be read."""


@dataclass(frozen=True, slots=True)
class _Owner:
    target: Target | None = None
    """None if the owner no longer exists."""
    document: JsonObject = field(default_factory=dict)
    """The owner's metadata, with its own owners."""
    unclear: str = ""


class Ancestry:
    """Follows ownerReferences upwards.

    It reads each object once: create a new instance for a new look.
    """

    def __init__(self, api: Api, read: Callable[[Target], Awaitable[JsonObject | None]]) -> None:
        """`read`: returns the live object, or None if it no longer exists. Raises UnableError."""
        self._api = api
        self._read = read
        self._served: dict[str, Sequence[JsonObject]] = {}
        self._known: dict[str, _Owner] = {}

    async def above(self, document: JsonObject) -> Above:
        """Unreadable owners end up in `unclear`; nothing is raised."""
        found: dict[str, _Owner] = {}
        waiting = [document]
        while waiting:
            dependant = waiting.pop()
            for reference in items(dependant, "metadata", "ownerReferences"):
                uid = text(reference, "uid")
                if uid in found or _is_temporary(reference):
                    continue
                if len(found) >= _MOST:
                    found[""] = _Owner(unclear=f"more than {_MOST} owners")
                    break
                if uid not in self._known:
                    self._known[uid] = await self._owner(reference, namespace_of(dependant))
                found[uid] = self._known[uid]
                waiting.append(found[uid].document)
        owners = tuple(each.target for each in found.values() if each.target is not None)
        tops = tuple(
            (each.target.kind, each.document)
            for each in found.values()
            if each.target
            and each.document
            and not items(each.document, "metadata", "ownerReferences")
        )
        return Above(owners, tops, tuple(each.unclear for each in found.values() if each.unclear))

    async def _owner(self, reference: JsonObject, namespace: str) -> _Owner:
        try:
            target = await self._target(reference, namespace)
        except ApiError as error:
            return _Owner(
                unclear=f"{text(reference, 'kind')} of {text(reference, 'apiVersion')} ({error})"
            )
        try:
            live = await self._read(target)
        except UnableError:
            return _Owner(target, unclear=str(target.kind))
        return (
            _Owner(target, what_owns(live))
            if live is not None and uid_of(live) == target.uid
            else _Owner()
        )

    async def _target(self, reference: JsonObject, namespace: str) -> Target:
        """The target of a reference.

        It needs the plural name of the kind, which the API server knows. Raises ApiError.
        """
        served_in, kind = text(reference, "apiVersion"), text(reference, "kind")
        if not _API_VERSION.fullmatch(served_in):
            raise ApiError(0, "not an API version")
        group, _, version = served_in.rpartition("/")
        if served_in not in self._served:
            self._served[served_in] = items(
                await self._api.get(f"/apis/{served_in}" if group else f"/api/{served_in}"),
                "resources",
            )
        for served in self._served[served_in]:
            if text(served, "kind") == kind and "/" not in (plural := text(served, "name")):
                within = namespace if served.get("namespaced") else ""
                return Target(
                    group, version, plural, text(reference, "name"), within, text(reference, "uid")
                )
        raise ApiError(0, "not served")


def is_scratch(claim: JsonObject) -> bool:
    """Whether it is a temporary claim, as those of Pods and Jobs are."""
    return any(
        _is_temporary(reference) for reference in items(claim, "metadata", "ownerReferences")
    )


def _is_temporary(owner: JsonObject) -> bool:
    return (
        ".".join(filter(None, (text(owner, "kind"), text(owner, "apiVersion").rpartition("/")[0])))
        in _SCRATCH
    )


def what_owns(document: JsonObject) -> JsonObject:
    """The parts of an object that `claims_under` and `Makers` need.

    The other parts may be very large.
    """
    metadata = mapping(document, "metadata")
    kept = {
        key: metadata[key]
        for key in ("name", "namespace", "uid", "ownerReferences", "creationTimestamp")
        if key in metadata
    }
    texts = {member: strings(metadata, member) for member in ("labels", "annotations")}
    volume = text(document, "spec", "volumeName")
    return {
        "metadata": {
            **kept,
            **{
                member: {key: found[key] for key in _KEPT if key in found}
                for member, found in texts.items()
            },
        },
        **({"spec": {"volumeName": volume}} if volume else {}),
    }


async def claims_under(
    target: Target,
    namespaces: Iterable[JsonObject],
    claims: Iterable[JsonObject],
    ancestry: Ancestry,
) -> Losses:
    """The claims that would be deleted with an object, or with a namespace that the object owns.

    An owner that cannot be read counts as this object.

    `volumes` is None instead of 0 if a namespace would be deleted, or if the object's controller
    may delete claims that we cannot find.
    """
    known, owners = DATA_OWNERS.get(target.kind), set[str]()

    async def is_owned(document: JsonObject) -> bool:
        above = await ancestry.above(document)
        owners.update(owner.uid for owner in above.owners)
        return bool(above.unclear) or any(owner.uid == target.uid for owner in above.owners)

    # An OpenShift project is another form of its namespace, with the same UID.
    deleted = {
        name_of(each) for each in namespaces if uid_of(each) == target.uid or await is_owned(each)
    }
    going, touched = [], {*deleted}
    for claim in claims:
        namespace, name = namespace_of(claim), name_of(claim)
        labelled = (
            known is not None
            and strings(claim, "metadata", "labels").get(known.label) == target.name
        )
        if labelled or namespace in deleted or await is_owned(claim):
            going.append(name if target.namespace else f"{namespace}/{name}")
            touched.add(namespace)
    return Losses(
        volumes=len(going) or (None if known or deleted else 0),
        claims=tuple(sorted(going)),
        namespaces=tuple(sorted(touched)),
        owns_surely=target.uid in owners,
    )
