"""The oracle's rules about single documents: who a requester is, what a change contains, and what
an environment covers.
"""

import json
import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from datetime import timedelta
from typing import Any

from countersign.decision.request import Operation, Request, UserInfo
from tests.fuzz.choices import USERS, parse_timestamp
from tests.support.kinds import GROUP, Json

BUILTIN = frozenset(
    {"system:serviceaccount:kube-system:namespace-controller", "system:kube-controller-manager"}
)
_SERVER_SET = (
    "uid resourceVersion generation creationTimestamp managedFields selfLink deletionTimestamp deletionGracePeriodSeconds".split()  # noqa: SIM905  # as decision-rules.md lists them
)
_STRICTNESS = ("Agents", "People", "Everyone")
_UNITS = {"h": 3600, "m": 60, "s": 1}
# Every namespace that the fuzzer's selectors can distinguish.
_UNIVERSE = [
    (name, {key: value for key, value in (("team", team), ("tier", tier)) if value})
    for name in ("payments", "orders", "elsewhere")
    for team in ("", "orders", "payments", "other")
    for tier in ("", "prod", "test")
]


@dataclass(frozen=True)
class Act:
    """Exactly one change, with its full content."""

    operation: str
    kind: tuple[str, str]
    namespace: str
    name: str
    uid: str
    old: str
    new: str


@dataclass(frozen=True)
class OracleRequester:
    user: UserInfo
    agents: tuple[str, ...]
    sponsors: frozenset[str]
    key: str
    shared: bool = False

    @property
    def is_agent(self) -> bool:
        return bool(self.agents)

    @property
    def is_machine(self) -> bool:
        return not self.agents and self.user.username.startswith("system:")


def identify(user: UserInfo, identities: Iterable[Json]) -> OracleRequester:
    found = [
        (identity, subject)
        for identity in identities
        for subject in identity["spec"]["subjects"]
        if is_subject(subject, user)
    ]
    sponsors = {
        sponsor for identity, _ in found for sponsor in identity["spec"].get("sponsors", [])
    }
    if any(identity["spec"].get("sponsorFrom") == "Username" for identity, _ in found):
        sponsors.add(user.username)
    exact = not found or any(
        subject["kind"] == "ServiceAccount"
        or (subject["kind"] == "User" and not re.search(r"[*?]", subject["name"]))
        for _, subject in found
    )
    matched = sorted(
        {
            f"{identity['metadata']['name']}/{subject['kind']}:{subject['name']}"
            for identity, subject in found
        }
    )
    key = user.username if exact else json.dumps(matched)
    return OracleRequester(
        user,
        tuple(sorted({identity["metadata"]["name"] for identity, _ in found})),
        frozenset(sponsors),
        key,
        any(identity["spec"].get("shared") for identity, _ in found),
    )


def build_act(request: Request) -> Act:
    old, new = to_plain_dict(request.old_object), to_plain_dict(request.object)
    name = request.name or (old or new)["metadata"]["name"]
    ours = request.group == GROUP
    match request.operation:
        case Operation.DELETE:
            before, after = serialize_deleted_content(old, generation=ours), ""
        case Operation.UPDATE:
            before, after = (
                serialize_written_content(old, generation=ours),
                serialize_written_content(new),
            )
        case _:
            before, after = "", serialize_written_content(new)
    namespace = "" if request.resource == "namespaces" else request.namespace
    uid = old["metadata"]["uid"] if old else ""
    return Act(
        request.operation.value,
        (request.group, request.resource),
        namespace,
        name,
        uid,
        before,
        after,
    )


def serialize_deleted_content(document: Json, *, generation: bool = False) -> str:
    metadata = document["metadata"]
    bound = [
        document.get("spec"),
        metadata.get("finalizers"),
        metadata.get("ownerReferences"),
        metadata.get("generation") if generation else None,
    ]
    return json.dumps(bound, sort_keys=True)


def serialize_written_content(document: Json, *, generation: bool = False) -> str:
    metadata = {key: value for key, value in document["metadata"].items() if key not in _SERVER_SET}
    for marks in ("labels", "annotations"):
        metadata[marks] = {
            key: value
            for key, value in metadata.get(marks, {}).items()
            if not key.startswith(f"{GROUP}/")
        }
    rest = {key: value for key, value in document.items() if key not in ("status", "metadata")}
    return json.dumps(
        [rest, metadata, document["metadata"].get("generation") if generation else None],
        sort_keys=True,
    )


def to_plain_dict(document: Mapping[str, Any] | None) -> Json:
    return dict(document) if document is not None else {}


def labels(document: Json) -> dict[str, str]:
    return dict(document["metadata"].get("labels", {}))


def lowercase_names(names: Iterable[str]) -> set[str]:
    """Names that restrict somebody match case-insensitively."""
    return {name.lower() for name in names}


def is_subject(subject: Json, user: UserInfo, *, excepted: bool = False) -> bool:
    match subject["kind"]:
        case "ServiceAccount":
            named = user.username.split(":")[:3] == [
                "system",
                "serviceaccount",
                subject["namespace"],
            ]
            matched = named and subject["name"] in ("*", user.username.split(":")[3])
        case "User" if excepted:
            matched = bool(_glob(subject["name"]).fullmatch(user.username))
        case "User":
            matched = bool(_glob(subject["name"].lower()).fullmatch(user.username.lower()))
        case _:
            matched = subject["name"] in user.groups
    extra = all(
        any(
            _glob(pattern).fullmatch(value)
            for pattern in globs
            for value in user.extra.get(key, ())
        )
        for key, globs in subject.get("extra", {}).items()
    )
    return matched and extra and set(subject.get("groups", [])) <= user.groups


def _glob(pattern: str) -> re.Pattern[str]:
    return re.compile(
        "".join({"*": ".*", "?": "."}.get(char) or re.escape(char) for char in pattern), re.DOTALL
    )


def covers(environment: Json, name: str, labels: Mapping[str, str]) -> bool:
    spaces = environment["spec"].get("namespaces", {})
    selector = spaces.get("selector", {})
    if name in spaces.get("exclude", []):
        return False
    wanted = selector.get("matchLabels", {}).items()
    return all(labels.get(key) == value for key, value in wanted) and all(
        _matches_expression(each, labels) for each in selector.get("matchExpressions", [])
    )


def _matches_expression(term: Json, labels: Mapping[str, str]) -> bool:
    present, value = term["key"] in labels, labels.get(term["key"])
    match term["operator"]:
        case "In":
            return present and value in term["values"]
        case "NotIn":
            return not present or value not in term["values"]
        case "Exists":
            return present
        case _:
            return not present


def protects_from(environment: Json, who: OracleRequester) -> bool:
    scope = environment["spec"]["protectFrom"]
    if who.is_agent:
        return True
    if who.is_machine:
        return scope == "Everyone" and who.user.username not in BUILTIN
    return scope in ("People", "Everyone")


def is_exempt(environment: Json, who: OracleRequester) -> bool:
    return not who.is_agent and any(
        is_subject(subject, who.user, excepted=True)
        for subject in environment["spec"].get("except", [])
    )


def get_approval_rules(environment: Json) -> Json:
    rules: Json = environment["spec"].get("approvals", {})
    return rules


def get_required_approvals(environment: Json) -> int:
    return int(get_approval_rules(environment).get("required", 1))


def mode(environment: Json) -> str:
    return str(environment["spec"].get("mode", "Enforce"))


def get_listed_kinds(environment: Json) -> list[str]:
    return [
        f"{each['resource']}.{each['group']}" for each in environment["spec"].get("resources", [])
    ]


def is_weakened(old: Json, new: Json) -> bool:
    before, after = ({"spec": spec} for spec in (old, new))
    teams, more = (
        set(get_approval_rules(before).get("teams", [])),
        set(get_approval_rules(after).get("teams", [])),
    )
    return any(
        (
            any(
                covers(before, name, labels) and not covers(after, name, labels)
                for name, labels in _UNIVERSE
            ),
            _STRICTNESS.index(new["protectFrom"]) < _STRICTNESS.index(old["protectFrom"]),
            widens_exemptions(before, after),
            parse_time_span(new.get("ownWork", "0s")) > parse_time_span(old.get("ownWork", "0s")),
            parse_time_span(new.get("keepDeleted", "168h"))
            < parse_time_span(old.get("keepDeleted", "168h")),
            old.get("retainVolumes") == "Always" and new.get("retainVolumes") != "Always",
            old.get("recordDeletions") == "Always" and new.get("recordDeletions") != "Always",
            "agentWrites" in old and "agentWrites" not in new,
            new.get("protect") == "Data" and old.get("protect") != "Data",
            (mode(before), mode(after)) == ("Enforce", "Audit"),
            get_required_approvals(after) < get_required_approvals(before),
            bool(teams) and (not more or bool(more - teams)),
            get_approval_rules(before).get("hardwareKeysOnly", False)
            and not get_approval_rules(after).get("hardwareKeysOnly", False),
            parse_time_span(get_approval_rules(after).get("useWithin", "1h"))
            > parse_time_span(get_approval_rules(before).get("useWithin", "1h")),
            bool(set(get_listed_kinds(before)) - set(get_listed_kinds(after))),
            new.get("peopleConfirm", False) and not old.get("peopleConfirm", False),
            old.get("registration") == "Closed" and new.get("registration") != "Closed",
        )
    )


def widens_exemptions(before: Json, after: Json) -> bool:
    """Whether anybody becomes exempt who was not before. `before` may be empty."""
    return any(
        is_exempt(after, each) and not (before and is_exempt(before, each))
        for each in _list_all_requesters()
    )


def weakens_identity(old: Json, new: Json) -> bool:
    if old.get("shared") and not new.get("shared"):
        return True
    sponsors = set(old.get("sponsors", [])) != set(new.get("sponsors", [])) or old.get(
        "sponsorFrom"
    ) != new.get("sponsorFrom")
    before, after = ([{"metadata": {"name": "it"}, "spec": spec}] for spec in (old, new))
    return sponsors or any(
        identify(each.user, before).is_agent and not identify(each.user, after).is_agent
        for each in _list_all_requesters()
    )


def _list_all_requesters() -> list[OracleRequester]:
    return [OracleRequester(each, (), frozenset(), "") for each in USERS.values()]


def needs_registration(old: Json, new: Json) -> bool:
    if not old:
        return True
    lives = {each["publicKey"]: each.get("notAfter") for each in old.get("keys", [])}
    return (
        any(set(new.get(part, [])) - set(old.get(part, [])) for part in ("usernames", "teams"))
        or any(each["publicKey"] not in lives for each in new.get("keys", []))
        or any(
            _expires_later(each.get("notAfter"), lives.get(each["publicKey"]))
            for each in new.get("keys", [])
        )
    )


def extends_confirming_keys(old: Json, new: Json) -> bool:
    """Whether a human can confirm their own changes with another key, for longer, or under another
    username.
    """
    before = {each["publicKey"]: each.get("notAfter") for each in old.get("confirmingKeys", [])}
    after = {each["publicKey"]: each.get("notAfter") for each in new.get("confirmingKeys", [])}
    renamed = bool(old) and bool(set(new["usernames"]) - set(old["usernames"]))
    return any(key not in before or before[key] != ends for key, ends in after.items()) or (
        bool(after) and renamed
    )


def _expires_later(new: str | None, old: str | None) -> bool:
    return old is not None and (new is None or parse_timestamp(new) > parse_timestamp(old))


def parse_time_span(text: str) -> timedelta:
    return timedelta(
        seconds=sum(float(number) * _UNITS[unit] for number, unit in _split_duration(text))
    )


def _split_duration(text: str) -> Iterator[tuple[str, str]]:
    yield from re.findall(r"([0-9.]+)([hms])", text)
