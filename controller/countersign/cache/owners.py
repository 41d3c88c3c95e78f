"""Follows the ownerReferences of PVCs and namespaces up to their top-level owners.

When an owner is deleted, the garbage collector deletes the data.

https://kubernetes.io/docs/concepts/architecture/garbage-collection/
"""

import re
from collections.abc import Awaitable, Callable, Iterable
from dataclasses import dataclass, field, replace
from http import HTTPStatus
from typing import Final

from countersign.api.data_owners import DATA_OWNERS, EPHEMERAL_OWNER_KINDS
from countersign.api.dependents import Dependent, Dependents
from countersign.api.names import (
    ANNOTATION_CREATED_AS,
    ANNOTATION_CREATED_BY,
    LABEL_AGENT,
    LABEL_PERSON,
)
from countersign.api.types import GroupResource, Losses, Target
from countersign.kube.api import Api, ApiError, NotFoundError
from countersign.kube.document import (
    ALTERED,
    JsonObject,
    get_list,
    get_mapping,
    get_name,
    get_namespace,
    get_owner_uids,
    get_string,
    get_string_map,
    get_uid,
)
from countersign.kube.errors import CannotDecideError, ForbiddenKindError
from countersign.kube.owner_references import OwnerReference, list_owners

# The maximum number of owners to follow from one object, so that nobody can overload the webhook
# with a long chain.
MAX_OWNERS: Final = 20
_MAX_REFERENCE_CHARACTERS: Final = 1024
_OVERSIZED_REFERENCE: Final = OwnerReference("", "oversized reference", "owner", "", "oversized")
_API_VERSION: Final = re.compile(r"([a-z0-9][a-z0-9.-]*/)?[a-z][a-z0-9-]*")
"""Valid API versions, which may become part of a path.

Anybody may write ownerReferences, and an encoded slash would read a whole collection.
"""

_RELEVANT_METADATA_KEYS: Final = (
    *sorted({owner.label for owner in DATA_OWNERS.values()} - {""}),
    LABEL_AGENT,
    LABEL_PERSON,
    ANNOTATION_CREATED_BY,
    ANNOTATION_CREATED_AS,
)


@dataclass(frozen=True, slots=True)
class OwnerChain:
    """The owners of an object, and their owners."""

    owners: tuple[Target, ...] = ()
    top_owners: tuple[tuple[GroupResource, JsonObject], ...] = ()
    """The owners that have no owner themselves, with their kinds."""
    unreadable: tuple[str, ...] = ()
    """Describes owners that could not be read."""
    is_worth_retrying: bool = False
    """Whether one of those may be readable later, as after a timeout."""
    is_too_long: bool = False
    """Whether there are more than `MAX_OWNERS` owners, so that the others were not read."""

    @property
    def is_incomplete(self) -> bool:
        return bool(self.unreadable) or self.is_too_long

    def is_assumed_to_reach(self, target: Target) -> bool:
        """Whether an owner that could not be read counts as the target.

        For a cluster-scoped target, that would apply to every team's objects. So only an owner
        counts that a later read may still prove to be the target's.
        """
        if target.namespace:
            return self.is_incomplete
        return self.is_worth_retrying


@dataclass(frozen=True, slots=True)
class _ResolvedOwner:
    target: Target | None = None
    """None if the owner no longer exists, or if the reference to it was not resolved."""
    document: JsonObject = field(default_factory=dict)
    """The owner's metadata, with its own owners."""
    unclear: str = ""
    """Describes an owner that could not be read, for `OwnerChain.unreadable`; otherwise ""."""
    is_worth_retrying: bool = False


class OwnerResolver:
    """Follows ownerReferences upwards.

    It caches each owner, so create a new instance for each live read.
    """

    def __init__(self, api: Api, read: Callable[[Target], Awaitable[JsonObject | None]]) -> None:
        """`read` returns the live object, or None if it no longer exists.

        It raises ForbiddenKindError, or another CannotDecideError.
        """
        self._api = api
        self._read = read
        self._served: dict[tuple[str, str], JsonObject | None] = {}  # by API version and kind
        self._known: dict[tuple[str, OwnerReference], _ResolvedOwner] = {}  # with the namespace
        # A cluster-scoped owner is read once, whatever the namespaces of its dependents.
        self._targets: dict[Target, _ResolvedOwner] = {}

    async def find_owners(self, document: JsonObject) -> OwnerChain:
        """Find the object's owners, their owners, and so on, except ephemeral ones such as Jobs.

        Owners that cannot be read are listed in the result's `unreadable`; nothing is raised. The
        search stops after `MAX_OWNERS` owners.
        """
        found: dict[tuple[str, OwnerReference], _ResolvedOwner] = {}
        waiting = [document]
        while waiting:
            dependant = waiting.pop()
            namespace = get_namespace(dependant)
            for reference in list_owners(dependant):
                key = (namespace, reference)
                if key in found or is_ephemeral_owner(reference):
                    continue
                if len(found) >= MAX_OWNERS:
                    return replace(_build_owner_chain(found.values()), is_too_long=True)
                if key not in self._known:
                    self._known[key] = await self._read_owner(reference, namespace)
                found[key] = self._known[key]
                waiting.append(found[key].document)
        return _build_owner_chain(found.values())

    async def _read_owner(self, reference: OwnerReference, namespace: str) -> _ResolvedOwner:
        try:
            target = await self.resolve_reference(reference, namespace)
        except ApiError as error:
            kind = f"{reference.kind} of {reference.api_version}"
            return _ResolvedOwner(unclear=f"{kind} ({error})", is_worth_retrying=error.is_transient)
        if target not in self._targets:
            self._targets[target] = await self._read_target(target)
        return self._targets[target]

    async def _read_target(self, target: Target) -> _ResolvedOwner:
        try:
            live = await self._read(target)
        except ForbiddenKindError:
            return _ResolvedOwner(target, unclear=str(target.kind))
        except CannotDecideError:
            return _ResolvedOwner(target, unclear=str(target.kind), is_worth_retrying=True)
        return (
            _ResolvedOwner(target, trim_to_followed_owners(live))
            if live is not None and get_uid(live) == target.uid
            else _ResolvedOwner()
        )

    async def resolve_reference(self, reference: OwnerReference, namespace: str) -> Target:
        """Converts an ownerReference of an object in this namespace into a Target.

        It looks up the kind's plural name with API discovery. Like the garbage collector, it
        accepts a kind in lower case. Raises ApiError.
        """
        if not _API_VERSION.fullmatch(reference.api_version):
            raise NotFoundError(HTTPStatus.NOT_FOUND, "not an API version")
        key = (reference.api_version, reference.kind)
        if key not in self._served:  # Its CRD may be newer than the last discovery.
            await self._discover(reference.api_version)
        served = self._served.setdefault(key, None)
        if served is None:
            raise NotFoundError(HTTPStatus.NOT_FOUND, "not served")
        return Target(
            reference.group,
            reference.version,
            get_string(served, "name"),
            reference.name,
            namespace if served.get("namespaced") else "",
            reference.uid,
        )

    async def _discover(self, api_version: str) -> None:
        root = "/apis" if "/" in api_version else "/api"
        resources = get_list(await self._api.get(f"{root}/{api_version}"), "resources")
        for served in reversed(resources):  # Of several with one kind, the first counts.
            if "/" not in get_string(served, "name"):
                kind = get_string(served, "kind")
                self._served[api_version, kind] = served
                self._served[api_version, kind.lower()] = served


def _build_owner_chain(resolved_owners: Iterable[_ResolvedOwner]) -> OwnerChain:
    owners = []
    top_owners = []
    unreadable = []
    is_worth_retrying = False
    for owner in resolved_owners:
        if owner.target is not None:
            owners.append(owner.target)
            # An owner that could not be read has no document, and may have owners of its own.
            if owner.document and not get_list(owner.document, "metadata", "ownerReferences"):
                top_owners.append((owner.target.kind, owner.document))
        if owner.unclear:
            unreadable.append(owner.unclear)
        if owner.is_worth_retrying:
            is_worth_retrying = True
    return OwnerChain(tuple(owners), tuple(top_owners), tuple(unreadable), is_worth_retrying)


def build_pvc_dependent(pvc: JsonObject) -> Dependent:
    namespace = get_namespace(pvc)
    return Dependent("", "v1", "persistentvolumeclaims", get_name(pvc), namespace, get_uid(pvc))


def is_ephemeral_pvc(pvc: JsonObject) -> bool:
    """Whether the PVC is ephemeral, as those owned by Pods and Jobs are."""
    return any(map(is_ephemeral_owner, list_owners(pvc)))


def is_ephemeral_owner(owner: OwnerReference) -> bool:
    return owner.qualified_kind.lower() in EPHEMERAL_OWNER_KINDS


def trim_to_ownership_fields(document: JsonObject) -> JsonObject:
    """The parts of an object that `find_owned_pvcs` and `CreatorFinder` need.

    The other parts may be very large.
    """
    metadata = get_mapping(document, "metadata")
    remaining = {
        key: metadata[key]
        for key in ("name", "namespace", "uid", "ownerReferences", "creationTimestamp", ALTERED)
        if key in metadata
    }
    texts = {member: get_string_map(metadata, member) for member in ("labels", "annotations")}
    volume = get_string(document, "spec", "volumeName")
    return {
        "metadata": {
            **remaining,
            **{
                member: {key: found[key] for key in _RELEVANT_METADATA_KEYS if key in found}
                for member, found in texts.items()
            },
        },
        **({"spec": {"volumeName": volume}} if volume else {}),
    }


def trim_to_followed_owners(document: JsonObject) -> JsonObject:
    """Like `trim_to_ownership_fields`, with only the ownerReferences that `find_owners` reads.

    One object may have a megabyte of them. An oversized one becomes one that cannot be resolved.
    """
    owners = list_owners(document)
    lasting = [owner for owner in owners if not is_ephemeral_owner(owner)]
    followed: dict[OwnerReference, JsonObject] = {}
    # An ephemeral owner is not followed, but shows that the object is no top-level owner.
    for named in lasting or owners[:1]:
        is_oversized = sum(map(len, named)) > _MAX_REFERENCE_CHARACTERS
        owner = _OVERSIZED_REFERENCE if is_oversized else named
        followed[owner] = {
            "apiVersion": owner.api_version,
            "kind": owner.kind,
            "name": owner.name,
            "uid": owner.uid,
        }
        if len(followed) > MAX_OWNERS:
            break
    metadata = {**get_mapping(document, "metadata"), "ownerReferences": list(followed.values())}
    return trim_to_ownership_fields({**document, "metadata": metadata})


async def find_owned_pvcs(
    target: Target,
    namespaces: Iterable[JsonObject],
    pvcs: Iterable[JsonObject],
    owner_resolver: OwnerResolver,
) -> Losses:
    """The PVCs that would be deleted with the target, or with a namespace that the target owns.

    An owner that cannot be read may count as the target (`OwnerChain.is_assumed_to_reach`). Where
    it does not, the target is still protected as if it had data in that namespace.

    `volumes` is None instead of 0 if a namespace would be deleted, or if the target's controller
    may delete PVCs that we cannot find.
    """
    known, owners = DATA_OWNERS.get(target.kind), set[str]()
    unclear_namespaces: set[str] = set()

    async def is_owned_by_target(document: JsonObject) -> bool:
        above = await owner_resolver.find_owners(document)
        owners.update(owner.uid for owner in above.owners)
        if above.is_incomplete:
            unclear_namespaces.add(get_namespace(document) or get_name(document))
            if above.is_assumed_to_reach(target) or target.uid in get_owner_uids(document):
                return True
        return any(owner.uid == target.uid for owner in above.owners)

    # An OpenShift Project is the same object as its Namespace, with the same UID.
    deleted = {
        get_name(each): get_uid(each)
        for each in namespaces
        if get_uid(each) == target.uid or await is_owned_by_target(each)
    }
    going = []
    dependents = [
        Dependent("", "v1", "namespaces", name, "", uid)
        for name, uid in deleted.items()
        if uid != target.uid
    ]
    touched = {*deleted}
    for claim in pvcs:
        namespace, name = get_namespace(claim), get_name(claim)
        # Some operators link a PVC to their resource by a label with its name (`DATA_OWNERS`).
        labelled = (
            known is not None
            and get_string_map(claim, "metadata", "labels").get(known.label) == target.name
        )
        if labelled or namespace in deleted or await is_owned_by_target(claim):
            going.append(name if target.namespace else f"{namespace}/{name}")
            dependents.append(build_pvc_dependent(claim))
            touched.add(namespace)
    return Losses(
        volumes=len(going) or (None if known or deleted or unclear_namespaces else 0),
        pvcs=tuple(sorted(going)),
        dependents=Dependents(tuple(dependents)),
        namespaces=tuple(sorted(touched | unclear_namespaces)),
        is_confirmed_owner=target.uid in owners,
        is_uncertain=bool(unclear_namespaces),
    )
