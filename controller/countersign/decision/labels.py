"""Which of our labels and annotations an object gets when somebody writes it.

The labelling webhook answers by these rules. The mutating policy (policies/metadata.py, label.py) has
the same rules in CEL, and tests/policies/test_label_webhook.py compares the two.
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from countersign.api.names import (
    ALL_AGENTS,
    ANNOTATION_CREATED_BY,
    LABEL_ACCOUNTS,
    LABEL_AGENT,
    LABEL_PERSON,
    LABEL_PROTECTED,
    PERSON,
)
from countersign.api.protected_kinds import DELETIONS, NAMESPACES, NOTED, SECRETS
from countersign.api.types import GroupResource, Protect, ProtectedEnvironment, ProtectFrom
from countersign.decision.identify import SERVICE_ACCOUNT, names_a_machine
from countersign.decision.request import Operation, Request, UserInfo
from countersign.decision.snapshot import Snapshot
from countersign.kube.document import Json, JsonObject, mapping, strings

KEPT: Final = [row.resource for row in DELETIONS if not row.runs]
"""Kinds whose finalizers agents may not remove."""

# A label has at most 63 characters, and a letter or digit at its end.
_LABEL_VALUE: Final = re.compile(r".{0,62}[A-Za-z0-9]")


@dataclass(frozen=True, slots=True)
class Circumstances:
    """What the rules need besides the request."""

    agent: str
    """The name of the requester's AgentIdentity; "" if the requester is no agent."""
    environments: Sequence[ProtectedEnvironment]
    namespace_labels: Mapping[str, str] | None
    """Of the namespace that holds the object; None if there is none."""
    operator: str
    """The operator's username."""
    secrets: bool
    """Whether Secrets get a creator."""


def kinds_with_creator(*, secrets: bool) -> frozenset[GroupResource]:
    return NOTED | {SECRETS} if secrets else NOTED


def holds_people(environment: ProtectedEnvironment) -> bool:
    return environment.protect_from is not ProtectFrom.AGENTS


def noting_people(environments: Sequence[ProtectedEnvironment]) -> list[ProtectedEnvironment]:
    """The environments in which people's objects get a label and a creator.

    Elsewhere, Countersign writes nothing on them.
    """
    return [
        each
        for each in environments
        if holds_people(each) and each.protect is Protect.EVERYTHING and each.own_work
    ]


def account_among_agents(user: UserInfo, snapshot: Snapshot, own_namespace: str) -> str:
    """The name of a ServiceAccount in a namespace whose accounts are all agents, else "".

    It counts as an agent even without an AgentIdentity.
    """
    if not user.username.startswith(SERVICE_ACCOUNT):
        return ""
    home, _, account = user.username.removeprefix(SERVICE_ACCOUNT).partition(":")
    namespace = snapshot.namespaces.get(home)
    if namespace is None or home == own_namespace or home.startswith("kube-"):
        return ""
    return account if namespace.labels.get(LABEL_ACCOUNTS) == ALL_AGENTS else ""


def label_patch(request: Request, given: Circumstances) -> list[Json]:
    """The JSON patch that corrects our labels and annotations; empty if they are right."""
    new, old = request.object or {}, request.old_object or {}
    labels, old_labels = (strings(each, "metadata", "labels") for each in (new, old))
    is_namespace = request.kind == NAMESPACES
    writer = _agent_label(request, given.agent)
    by_person = _is_persons_creation(request, given)
    creator = _creator(request, given, gets_label=bool(writer) or by_person)
    # A creator counts only beside a label, so they come back together.
    restored = old_labels if not is_namespace and creator not in ("", _creator_of(new)) else {}
    keeps_level = is_namespace and request.user.username != given.operator
    wanted = {
        LABEL_PROTECTED: (old_labels if keeps_level else labels).get(LABEL_PROTECTED, ""),
        **{key: labels.get(key) or restored.get(key, "") for key in (LABEL_AGENT, LABEL_PERSON)},
        **({LABEL_AGENT: writer} if writer else {}),
        **({LABEL_PERSON: "person"} if by_person and not is_namespace else {}),
    }
    return [
        *_patch(new, "labels", wanted),
        *_patch(new, "annotations", {ANNOTATION_CREATED_BY: creator}),
        *(_keep_finalizers(request) if writer else ()),
    ]


def _agent_label(request: Request, agent: str) -> str:
    """The label for an agent's change; "" if the request is none."""
    value = _LABEL_VALUE.match(agent)
    return value[0] if value and not request.subresource and not _changes_nothing(request) else ""


def _is_persons_creation(request: Request, given: Circumstances) -> bool:
    """Whether a person creates something that may become their own work."""
    if (
        request.operation is not Operation.CREATE
        or given.agent
        or names_a_machine(request.user.username)
    ):
        return False
    if request.kind == NAMESPACES:
        return any(map(holds_people, given.environments))
    labels = given.namespace_labels
    return (
        _has_creator(request, given)
        and labels is not None
        and any(
            each.covers(request.namespace, labels) for each in noting_people(given.environments)
        )
    )


def _has_creator(request: Request, given: Circumstances) -> bool:
    return any(
        kind.resource == request.resource for kind in kinds_with_creator(secrets=given.secrets)
    )


def _creator(request: Request, given: Circumstances, *, gets_label: bool) -> str:
    """The annotation `created-by` as it should be; "" for none."""
    new, old = request.object or {}, request.old_object or {}
    is_namespace, sent = request.kind == NAMESPACES, _creator_of(new)
    has_label = gets_label or _is_labelled(new) or _is_labelled(old)
    if not (is_namespace or (has_label and _has_creator(request, given))):
        return sent  # without a label it counts for nothing
    requester = ("" if given.agent else PERSON) + request.user.username
    if request.operation is Operation.CREATE:
        is_true = bool(given.agent) or gets_label or (not is_namespace and sent == requester)
        return requester if is_true else ""
    stored = _creator_of(old) if is_namespace or _is_labelled(old) else ""
    # A client that sends a file sends no UID. Terraform changes the stored object instead: it may
    # remove the annotation, so that its plan is empty.
    from_own_file = "uid" not in mapping(new, "metadata") and stored == requester
    return stored if is_namespace or sent or from_own_file else ""


def _creator_of(document: JsonObject) -> str:
    return strings(document, "metadata", "annotations").get(ANNOTATION_CREATED_BY, "")


def _is_labelled(document: JsonObject) -> bool:
    labels = strings(document, "metadata", "labels")
    return LABEL_AGENT in labels or LABEL_PERSON in labels


def _changes_nothing(request: Request) -> bool:
    """Whether an update changes nothing, apart from removing our label or annotation."""
    new, old = request.object or {}, request.old_object or {}
    now, before = mapping(new, "metadata"), mapping(old, "metadata")
    return (
        request.operation is Operation.UPDATE
        and {**new, "metadata": None} == {**old, "metadata": None}
        and all(now.get(key) == before.get(key) for key in ("finalizers", "ownerReferences"))
        and all(
            strings(now, member) in (stored := strings(before, member), _without(stored, ours))
            for member, ours in (("labels", LABEL_AGENT), ("annotations", ANNOTATION_CREATED_BY))
        )
    )


def _without(entries: Mapping[str, str], key: str) -> Mapping[str, str]:
    return {each: value for each, value in entries.items() if each != key}


def _patch(document: JsonObject, member: str, wanted: Mapping[str, str]) -> Iterator[Json]:
    """The operations that set these labels or annotations, and remove those whose value is ""."""
    present = strings(document, "metadata", member)
    if not present and any(wanted.values()):
        yield {"op": "add", "path": f"/metadata/{member}", "value": {}}
    for key, value in wanted.items():
        if present.get(key, "") != value:
            path = f"/metadata/{member}/{key.replace('/', '~1')}"
            yield (
                {"op": "add", "path": path, "value": value}
                if value
                else {"op": "remove", "path": path}
            )


def _keep_finalizers(request: Request) -> Iterator[Json]:
    """Keep the finalizers of an object that a client replaces from a file without any.

    While the object is being deleted, the client removes them on purpose, and the agent rules deny
    that.
    """
    now, before = (mapping(each, "metadata") for each in (request.object, request.old_object))
    if (
        any(kind.resource == request.resource for kind in KEPT)
        and "finalizers" not in now
        and "finalizers" in before
        and "deletionTimestamp" not in before
    ):
        yield {"op": "add", "path": "/metadata/finalizers", "value": before["finalizers"]}
