"""`status.kept` of a change request: what can be restored after a deletion, and what is lost.

The status holds it as a sentence, which released plugins parse. Only this module writes and reads
that sentence, and its wording must not change.
"""

import re
from datetime import date
from typing import Final, NamedTuple

HISTORY_WRITABLE: Final = "HistoryWritable"
"""A condition of the environment `default`, and of a deletion that met a failing trial write."""
NEVER_PROMISED: Final = "NeverPromised"
"""Its reason on a change request whose reviewers were never told that objects can be restored."""

_LOST: Final = "Lost for good: "
_RETAINED: Final = re.compile(
    r"Kept (?:for (?P<span>(?:\d{1,5}[dhms]){1,4}) after the deletion"
    r"|until (?P<day>\d{4}-\d\d-\d\d)): (?P<what>.*)\."
)
_VOLUMES: Final = re.compile(r"\d+ volumes?, ")
_ALL_OBJECTS: Final = ("every object", "the object and")
_RESTORED: Final = "Brought back"


class Retention(NamedTuple):  # dataclasses would take the plugin 20 ms to load
    span: str = ""
    """Before the approval: for how long data is retained after the deletion, such as `7d`."""
    until: date | None = None
    """After the approval: the last day."""
    volumes: str = ""
    """The retained volumes, such as `2 volumes, 100 GiB`."""
    objects: str = ""
    """What the history records."""
    lost: tuple[str, ...] = ()
    ended: str = ""
    """A sentence that says what became of the retained data."""

    @property
    def restorable(self) -> tuple[str, ...]:
        if not (self.span or self.until):
            return ()
        return tuple(filter(None, (self.volumes, *self.objects.split("; "))))

    @property
    def is_restored(self) -> bool:
        return self.ended.startswith(_RESTORED)

    @property
    def covers_all_objects(self) -> bool:
        """Whether it says of all objects what becomes of them.

        An operator without a history copied only workloads, and was silent about the others.
        """
        return any(each.startswith(_ALL_OBJECTS) for each in (*self.restorable, *self.lost))

    def render(self) -> str:
        when = (
            f"until {self.until.isoformat()}"
            if self.until
            else f"for {self.span} after the deletion"
        )
        first = f"Kept {when}: {'; '.join(self.restorable)}." if self.restorable else self.ended
        return f"{first} {_LOST}{'; '.join(self.lost)}.".lstrip() if self.lost else first


def restored_at(time: str) -> Retention:
    return Retention(ended=f"{_RESTORED} at {time}.")


def released_at(time: str) -> Retention:
    return Retention(ended=f"No longer kept since {time}.")


def parse_retention(sentence: str) -> Retention:
    """A beginning that this version does not know promises nothing, and becomes `ended`."""
    first, _, rest = sentence.partition(_LOST)
    lost = tuple(rest.removesuffix(".").split("; ")) if rest else ()
    found = _RETAINED.fullmatch(first.strip())
    if found is None:
        return Retention(lost=lost, ended=first.strip())
    volumes, _, objects = found["what"].partition("; ")
    if not _VOLUMES.match(volumes):
        volumes, objects = "", found["what"]
    try:
        until = date.fromisoformat(found["day"]) if found["day"] else None
    except ValueError:
        return Retention(lost=lost, ended=first.strip())
    return Retention(found["span"] or "", until, volumes, objects, lost)
