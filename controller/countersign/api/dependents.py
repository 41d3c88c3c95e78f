"""The protected objects that are deleted with a target, as its change request lists them.

The list is an annotation, because the signed fields can never change. Only the webhook can write
it (policies/resource_writers.py). Each line is `RESOURCE.VERSION.GROUP NAMESPACE/NAME UID`, and a
last line `+N` counts the objects that did not fit.
"""

import re
from collections.abc import Mapping
from typing import Final, NamedTuple

from countersign.api.names import ANNOTATION_DEPENDENTS

MAX_LISTED: Final = 100
_OBJECT_LINE: Final = re.compile(
    r"(?P<resource>[^. ]+)\.(?P<version>[^. ]+)\.(?P<group>\S*) (?P<namespace>\S*)/(?P<name>\S+) (?P<uid>\S+)"
)
_OMITTED_LINE: Final = re.compile(r"\+[0-9]{1,9}")


class Dependent(NamedTuple):
    """An object that is deleted together with its owner.

    It has the fields of `Target`, whose module is too slow for the plugin to import.
    """

    group: str
    version: str
    resource: str
    name: str
    namespace: str
    uid: str


class Dependents(NamedTuple):
    listed: tuple[Dependent, ...] = ()
    omitted: int = 0

    @property
    def besides_pvcs(self) -> list[Dependent]:
        """PVCs are counted, shown and retained as data, so most code needs only the others."""
        return [each for each in self.listed if each.resource != "persistentvolumeclaims"]

    def exceed(self, shown: Dependents) -> bool:
        """Whether one of these was not among those that reviewers were shown."""
        unseen = {each.uid for each in self.listed} - {each.uid for each in shown.listed}
        return len(unseen) + self.omitted > shown.omitted


def render_dependents(dependents: Dependents) -> str:
    lines = [
        f"{each.resource}.{each.version}.{each.group} {each.namespace}/{each.name} {each.uid}"
        for each in dependents.listed[:MAX_LISTED]
    ]
    if omitted := len(dependents.listed) - len(lines) + dependents.omitted:
        lines.append(f"+{omitted}")
    return "\n".join(lines)


def parse_dependents(annotations: Mapping[str, str]) -> Dependents | None:
    """Returns the dependents that a change request's annotation lists, or None without one.

    A change request has no such annotation if it predates lists of dependents, or if another
    webhook has dropped it. Its approval then covers none.

    An unreadable line is skipped, so the approval does not cover its object.
    """
    if ANNOTATION_DEPENDENTS not in annotations:
        return None
    listed = []
    omitted = 0
    for line in annotations[ANNOTATION_DEPENDENTS].splitlines():
        if match := _OBJECT_LINE.fullmatch(line):
            listed.append(Dependent(**match.groupdict()))
        elif _OMITTED_LINE.fullmatch(line):
            omitted = int(line)
    return Dependents(tuple(listed), omitted)
