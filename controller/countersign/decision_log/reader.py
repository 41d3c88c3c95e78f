"""Reads decision logs for people. `verify` in record.py checks whether a log is complete."""

from collections.abc import Callable, Iterable, Iterator
from datetime import UTC, datetime
from typing import Final

from countersign.decision_log.collector_formats import found_in, moment_of
from countersign.kube.document import JsonObject, canonical, items, mapping, text

EVER: Final = datetime.min.replace(tzinfo=UTC)
_CHAIN: Final = frozenset({"time", "replica", "process", "seq", "prev", "hash"})


def records_in(
    entries: Iterable[str],
    since: datetime = EVER,
    *,
    held: bool = False,
    torn: Callable[[int], None] | None = None,
) -> Iterator[JsonObject]:
    """The records from `since` (UTC) on.

    `held`: only what was held, or would have been, and its signatures.

    `torn` hears at the end how many lines could not be read, if any. Raises NoRecordError.
    """
    earliest = since.isoformat()[:19]

    def skip(line: str) -> bool:
        """Whether to skip a line, without parsing it.

        This is safe, since quotes in text from agents are escaped.
        """
        if (
            held
            and '"changeRequest":""' in line
            and '"reason":"WouldRefuse"' not in line
            and '"rule":"' not in line
        ):
            return True
        time = line.rfind('"time":"') + len('"time":"')
        return (
            line[time : time + 19] < earliest
            and line[time + 10 : time + 11] == "T"
            and line[line.find('"', time) - 1] == "Z"
        )

    unread = 0
    for found in found_in(entries, skip):
        if not found.members:
            unread += 1
        elif since == EVER or (moment_of(text(found.members, "time")) or since) >= since:
            yield found.members
    if unread and torn:
        torn(unread)


def readable(record: JsonObject) -> str:
    """One line: when (UTC), what was decided and why, who asked, for what, and who signed."""
    moment = moment_of(text(record, "time"))
    time = moment.isoformat(" ")[:19] if moment else f"{text(record, 'time')} (?)"
    dry = " (dry run)" if record.get("dryRun") else ""
    if record.get("attempted"):
        return f"{time}  {'Attempted':<19}  {_who(record)}: {_what(record)}{dry}"
    if not text(record, "decision"):
        return f"{time}  {canonical({key: value for key, value in record.items() if key not in _CHAIN})}"
    reason = text(record, "fault") or text(record, "reason")
    signed = (
        f", approved by {_listed(record, 'reviewers')}"
        if text(record, "reason") == "Approved"
        else ""
    )
    return f"{time}  {text(record, 'decision'):<6}  {reason:<11}  {_who(record)}: {_what(record)}{dry}{signed}"


def _who(record: JsonObject) -> str:
    agents = _listed(record, "agents")
    return f"{agents} (run by {_listed(record, 'sponsors')})" if agents else text(record, "user")


def _what(record: JsonObject) -> str:
    request = text(record, "changeRequest")
    if verdict := text(record, "verdict"):
        return f"{verdict} {request}"
    # Denials of the authorizer have `access` instead of `target`.
    target = mapping(record, "target") or mapping(record, "access")
    resource = text(target, "resource") or text(target, "path")
    # The API server gives a Namespace its own name as its namespace.
    where = (
        f"{text(target, 'namespace')}/"
        if text(target, "namespace") and resource != "namespaces"
        else ""
    )
    asked = f"{text(record, 'operation') or text(target, 'verb')} {resource} {where}{text(target, 'name')}".strip()
    return f"{asked} ({why})" if (why := request or text(record, "rule")) else asked


def _listed(record: JsonObject, key: str) -> str:
    return ", ".join(map(str, items(record, key)))
