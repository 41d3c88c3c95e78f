"""Lists the requests that turn one person's objects into those that the roster wants.

A request that takes something away adds nothing, so it never waits for the approval of an addition.
"""

from collections.abc import Generator, Iterator, Sequence
from enum import IntEnum, auto
from typing import Any, Final, NamedTuple

from countersign.api.names import API_VERSION, LABEL_ROSTER
from countersign.cli.console.manifest_lines import format_item, format_object
from countersign.cli.registering.agent_setup import AGENT_ROLE, READ_ROLE, SECRETS_ROLE
from countersign.cli.registering.apply import merge_key_lists
from countersign.cli.registering.removal import get_object_key
from countersign.cli.registering.roster_file import KEY_FIELDS
from countersign.cli.registering.roster_objects import PersonObjects, get_roster_name
from countersign.decision.weakening import strip_key_comment
from countersign.kube.document import Json, JsonObject, get_list, get_namespace, get_string


class Phase(IntEnum):
    """The phases run in this order. Within one, no step depends on another."""

    REVOKE = auto()
    """Keys, teams and permissions go."""
    UNREGISTER = auto()
    """Usernames, sponsors and AgentIdentities go. They restrict people, so that can need approval."""
    CREATE_NAMESPACE = auto()
    REGISTER = auto()
    AWAIT_AGENT = auto()
    CREATE_ROLES = auto()
    BIND = auto()


class Change(NamedTuple):
    """A part of a person's line in the plan, such as "remove keys" and "laptop"."""

    action: str
    item: str


class Step(NamedTuple):
    phase: Phase
    person: str
    verb: str
    """One of create, patch, delete and wait."""
    target: JsonObject
    changes: Sequence[Change] = ()
    body: JsonObject | None = None

    @property
    def takes_away(self) -> bool:
        return self.phase <= Phase.UNREGISTER


class _KindRule(NamedTuple):
    adding_phase: Phase
    fields: tuple[str, ...] = ()
    """The lists that the roster sets. An agent's `shared`, and further subjects, only protect."""


_RULES: Final = {
    "Reviewer": _KindRule(Phase.REGISTER, (*KEY_FIELDS, "teams", "usernames")),
    "AgentIdentity": _KindRule(Phase.REGISTER, ("sponsors",)),
    "ServiceAccount": _KindRule(Phase.CREATE_ROLES),
    "Role": _KindRule(Phase.CREATE_ROLES, ("rules",)),
    "ClusterRole": _KindRule(Phase.CREATE_ROLES, ("rules",)),
    "RoleBinding": _KindRule(Phase.BIND, ("subjects",)),
    "ClusterRoleBinding": _KindRule(Phase.BIND, ("subjects",)),
}
_ROLE_DESCRIPTIONS: Final = {
    AGENT_ROLE: "permissions in",
    SECRETS_ROLE: "Helm in",
    READ_ROLE: "read access in",
}


def list_steps(person: PersonObjects, roster_name: str) -> list[Step]:
    existing = {get_object_key(document): document for document in person.existing}
    steps: list[Step] = []
    for manifest in person.wanted:
        live = existing.pop(get_object_key(manifest), None)
        steps += _plan_object(person.name, live, manifest, roster_name)
    for live in existing.values():
        phase = Phase.UNREGISTER if live["kind"] == "AgentIdentity" else Phase.REVOKE
        steps.append(Step(phase, person.name, "delete", live, _describe_object("remove", live)))
    if person.conflict:
        return [step for step in steps if step.takes_away]
    if any(step.phase > Phase.AWAIT_AGENT for step in steps):
        [identity] = (each for each in person.wanted if each["kind"] == "AgentIdentity")
        steps.append(Step(Phase.AWAIT_AGENT, person.name, "wait", identity))
    return steps


def _plan_object(
    person: str, live: JsonObject | None, manifest: JsonObject, roster_name: str
) -> Iterator[Step]:
    phase, fields = _RULES[manifest["kind"]]
    label = {"labels": {LABEL_ROSTER: roster_name}} if phase is Phase.REGISTER else {}
    if live is None:
        body = {**manifest, "metadata": manifest["metadata"] | label}
        lists = {field: _get_entries(body, field) for field in fields if field != "subjects"}
        created = _describe_object("add", body) + _describe_lists("set", lists)
        yield Step(phase, person, "create", body, created, body)
        return
    if label and get_roster_name(live) != roster_name:
        labelling = [Change("label", format_object(live))]
        yield Step(Phase.REVOKE, person, "patch", live, labelling, {"metadata": label})

    # All additions to an object are one request, so that one approval covers them.
    changes = {}
    for field in fields:
        wanted = _get_entries(manifest, field)
        remaining = yield from _plan_removals(person, live, field, wanted)
        if not _have_same_entries(remaining, wanted):
            changes[field] = wanted
    if manifest["kind"] == "AgentIdentity":
        subjects = _get_entries(live, "subjects")
        if (merged := merge_key_lists(subjects, _get_entries(manifest, "subjects"))) != subjects:
            changes["subjects"] = merged
    if changes:
        description = _describe_lists("set", changes)
        yield Step(phase, person, "patch", live, description, _build_patch(live, changes))


def _plan_removals(
    person: str, live: JsonObject, field: str, wanted: list[Any]
) -> Generator[Step, None, list[Any]]:
    """Yields the steps that take away what `wanted` lacks, and returns the entries that remain.

    Each list gets a request of its own: one that only removes keys passes while the webhook is down.
    """
    entries = _get_entries(live, field)
    wanted_ids = list(map(_identify_entry, wanted))
    remaining = [entry for entry in entries if _identify_entry(entry) in wanted_ids]
    is_names = field in ("usernames", "sponsors")
    if is_names and not remaining:
        return entries  # These lists cannot be empty, so the last name can only be replaced.
    if removed := [entry for entry in entries if entry not in remaining]:
        phase = Phase.UNREGISTER if is_names else Phase.REVOKE
        description = _describe_lists("remove", {field: removed})
        patch = _build_patch(live, {field: remaining})
        yield Step(phase, person, "patch", live, description, patch)
    if field not in KEY_FIELDS:
        return remaining
    shortened = [_shorten_key(key, wanted) for key in remaining]
    if changed := [key for key in shortened if key not in remaining]:
        description = _describe_lists("shorten the validity of", {field: changed})
        patch = _build_patch(live, {field: shortened})
        yield Step(Phase.UNREGISTER, person, "patch", live, description, patch)
    return shortened


def _identify_entry(entry: object) -> object:
    """A key stays the same key if its name, comment or expiry changes."""
    return strip_key_comment(get_string(entry, "publicKey")) or entry


def _shorten_key(key: JsonObject, wanted_keys: list[JsonObject]) -> JsonObject:
    """Returns the key with the roster's expiry, if that is earlier. Times in UTC sort as text."""
    [wanted] = (each for each in wanted_keys if _identify_entry(each) == _identify_entry(key))
    if expiries := [each["notAfter"] for each in (key, wanted) if "notAfter" in each]:
        return {**key, "notAfter": min(expiries)}
    return key


def _have_same_entries(first: list[Any], second: list[Any]) -> bool:
    return all(entry in second for entry in first) and all(entry in first for entry in second)


def _get_entries(document: JsonObject, field: str) -> list[Any]:
    """Our own kinds have their lists in `spec`, and RBAC's kinds at the top."""
    return list(get_list(document.get("spec", document), field))


def _build_patch(live: JsonObject, lists: Json) -> Json:
    return {"spec": lists} if live["apiVersion"] == API_VERSION else lists


def _describe_object(verb: str, document: JsonObject) -> list[Change]:
    """The plan leaves out the ServiceAccount, roles and bindings that everybody gets."""
    if document["apiVersion"] == API_VERSION:
        return [Change(verb, format_object(document))]
    if permission := _ROLE_DESCRIPTIONS.get(get_string(document, "roleRef", "name")):
        return [Change(f"{verb} {permission}", get_namespace(document) or "all namespaces")]
    return []


def _describe_lists(verb: str, lists: Json) -> list[Change]:
    """The plan leaves out a role's rules, which follow from the namespaces."""
    fields = [field for field in lists if field != "rules"]
    return [
        Change(f"{verb} {field}", format_item(entry)) for field in fields for entry in lists[field]
    ]
