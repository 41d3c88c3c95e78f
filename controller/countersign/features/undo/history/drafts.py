"""Builds the history entry for a write, before anything is stored."""

import logging
from collections.abc import Container, Mapping
from datetime import datetime, timedelta
from typing import Final, NamedTuple

from countersign.agent_rules.deployer_suspensions import build_sync_suspension_history_name
from countersign.api.ephemeral import is_ephemeral_object, is_recorded_kind
from countersign.api.history import build_history_name_for_creation
from countersign.api.names import LABEL_HISTORY
from countersign.api.protected_kinds import SECRETS
from countersign.decision.identify import Agent
from countersign.decision.request import Operation, Request
from countersign.decision.snapshot import Snapshot
from countersign.features.undo.history.bodies import build_history_entry_body, pack_body
from countersign.features.undo.history.destruction import find_environments, locate_object
from countersign.features.undo.history.entry import ALWAYS, NAME_TOO_LONG, HistoryEntry
from countersign.features.undo.history.fields import WEBHOOK_DIFF_BYTES, TooManyChangesError
from countersign.features.undo.history.kinds import must_store_history_in_secret
from countersign.features.undo.history.object_limits import MAX_UID_LENGTH
from countersign.features.undo.history.storage import HELM_LABELS, generate_entry_name
from countersign.features.undo.history.validation import MALFORMED_DATA_ERRORS
from countersign.http.admission_review import MAX_NAME_LENGTH
from countersign.kube.document import get_list, get_name, get_string, get_string_map, get_uid
from countersign.kube.times import parse_optional_time

_log: Final = logging.getLogger(__name__)

TOO_LARGE: Final = "it is too large to keep"
_SECRETS_OMITTED: Final = "the contents of Secrets are not kept"
# How long history entries are stored if no ProtectedEnvironment sets a period. An approved deletion
# may extend this time.
_FALLBACK_RETENTION: Final = timedelta(days=1)
# The operator holds every header in memory. The body has all owners.
_MAX_OWNERS_IN_HEADER: Final = 100


class Draft(NamedTuple):
    """An entry with its compressed body, the names of its environments, and additional labels."""

    entry: HistoryEntry
    body: bytes
    environments: str
    labels: Mapping[str, str]


def mark_as_always_recorded(draft: Draft) -> Draft:
    entry = draft.entry._replace(always=True)
    return draft._replace(entry=entry, labels={**draft.labels, LABEL_HISTORY: ALWAYS})


def is_recordable(
    request: Request, excluded_namespaces: Container[str], *, even_if_ephemeral: bool = False
) -> bool:
    """Whether the history records this object at all, whoever makes the request."""
    place = locate_object(request)
    subject = request.old_object or request.object or {}
    return not (
        place.effective_namespace in excluded_namespaces
        or not is_recorded_kind(place)
        or (is_ephemeral_object(place, subject) and not even_if_ephemeral)
        or get_string(subject, "metadata", "deletionTimestamp")
    )


def draft_entry(
    request: Request, snapshot: Snapshot, now: datetime, *, with_secrets: bool
) -> Draft | None:
    """Build the draft of a write's entry, or return None for an update that changes nothing.

    If the object cannot be copied, the entry records that loss. `with_secrets` says whether the
    contents of Secrets are recorded.
    """
    copy = _pack_or_omit_body(request, with_secrets=with_secrets)
    if copy is None:
        return None
    packed, lost = copy

    place = locate_object(request)
    subject = request.old_object or request.object or {}
    who = snapshot.identify(request.user)
    agents = who.identities if isinstance(who, Agent) else ()
    environments = find_environments(place, snapshot)
    span = max((environment.keep_deleted for environment in environments), default=timedelta())
    namespace = snapshot.namespaces.get(place.namespace)
    references = get_list(subject, "metadata", "ownerReferences")
    uids = (get_string(reference, "uid") for reference in references)
    owners = [uid for uid in uids if len(uid) <= MAX_UID_LENGTH]  # No object has a longer UID.
    created = parse_optional_time(get_string(subject, "metadata", "creationTimestamp"))
    entry = HistoryEntry(
        name=_choose_entry_name(request, get_uid(subject)),
        at=now,
        until=now + (span or _FALLBACK_RETENTION),
        operation=request.operation.value,
        place=place._replace(name=place.name[:MAX_NAME_LENGTH]),
        uid=get_uid(subject),
        agents=agents,
        username=request.user.username,
        based_on=get_string(request.old_object, "metadata", "resourceVersion"),
        namespace_uid=namespace.meta.uid if namespace else "",
        owners=tuple(owners[:_MAX_OWNERS_IN_HEADER]),
        size=len(packed),
        sealed=bool(packed) and must_store_history_in_secret(place),
        lost=lost,
        subresource=request.subresource if request.operation is Operation.CONNECT else "",
        created=created if request.operation is Operation.DELETE else None,
    )
    is_from_helm = HELM_LABELS.items() <= get_string_map(subject, "metadata", "labels").items()
    environment_names = ",".join(environment.meta.name for environment in environments)
    return Draft(entry, packed, environment_names, HELM_LABELS if is_from_helm else {})


def _pack_or_omit_body(request: Request, *, with_secrets: bool) -> tuple[bytes, str] | None:
    """Return the compressed body, and why it is lost, or "" if it is not.

    Return None for an update that changes nothing.
    """
    if request.operation is Operation.CONNECT:
        return b"", ""  # Such an entry needs no body.
    if request.alterations:
        return b"", request.alterations[0]
    if len(get_name(request.old_object or request.object)) > MAX_NAME_LENGTH:
        return b"", NAME_TOO_LONG
    try:
        body = build_history_entry_body(
            request.operation.value,
            locate_object(request),
            request.old_object or {},
            request.object or {},
            subresource=request.subresource,
            max_bytes=WEBHOOK_DIFF_BYTES,
        )
        if body is None:
            return None
        if request.kind == SECRETS and not with_secrets:
            return b"", _SECRETS_OMITTED
        packed = pack_body(body)
    except TooManyChangesError:
        return b"", TOO_LARGE
    except MALFORMED_DATA_ERRORS as error:
        _log.error("review %s: copying failed: %s", request.uid, type(error).__name__)
        return b"", "copying it failed"
    return packed, "" if packed else TOO_LARGE


def _choose_entry_name(request: Request, uid: str) -> str:
    """Return the name for the write's entry, which is usually random.

    The entry of a creation, or of suspending a GitOps sync, is looked up later by its name. So
    those names are derived from the request.
    """
    if request.operation is Operation.CREATE and uid:
        return build_history_name_for_creation(uid, request.user.username)
    return build_sync_suspension_history_name(request) or generate_entry_name()
