"""Names objects as people do, such as `RoleBinding shop/reader`, and reads such names back."""

import re
from collections import Counter
from collections.abc import Callable, Iterable
from typing import Final

from countersign.features.undo.history.entry import ObjectLocation
from countersign.features.undo.history.kind_names import BUILT_IN_KINDS, may_be_kind_of
from countersign.kube.document import JsonObject, get_string
from countersign.presentation.printable import sanitize_line

_KIND: Final = r"[A-Z][A-Za-z0-9]*(\.[-.a-z0-9]+)?"
_RESOURCE: Final = r"[a-z0-9]+s(\.[-.a-z0-9]+)?"


class ObjectNames:
    """Names objects for messages: by kind if that is known, and otherwise by resource.

    It knows the built-in kinds, and those of the given objects. If two kinds share a name, a custom
    one gets its group, as in `Service.serving.knative.dev shop/web`.
    """

    def __init__(self, objects: Iterable[tuple[ObjectLocation, JsonObject]] = ()) -> None:
        self._kinds: dict[tuple[str, str], str] = {}
        resources = set(BUILT_IN_KINDS)
        for place, document in objects:
            resource = (place.group, place.resource)
            resources.add(resource)
            kind = get_string(document, "kind")
            # A forged copy may claim any kind.
            is_plausible = re.fullmatch(_KIND, kind) and may_be_kind_of(kind, place.resource)
            if is_plausible and resource not in BUILT_IN_KINDS:
                self._kinds[resource] = kind
        self._groups_per_plural = Counter(plural for _, plural in resources)

    def describe(self, place: ObjectLocation) -> str:
        kind = self._kinds.get((place.group, place.resource))
        if kind is None:
            return place.display_name
        if self._groups_per_plural[place.resource] > 1 or kind in BUILT_IN_KINDS.values():
            kind = f"{kind}.{place.group}"
        return sanitize_line(f"{kind} {place.namespaced_name}")


def is_printed_name_of(name: str, place: ObjectLocation) -> bool:
    """Whether `name` is one of the ways in which a message names the object.

    `Service shop/web` never means a custom resource, since that is printed with its group.
    """
    qualified_kind, _, namespaced_name = name.partition(" ")
    if namespaced_name != place.namespaced_name:
        return False
    if name in (place.key, place.display_name):
        return True
    kind, _, group = qualified_kind.partition(".")
    if not may_be_kind_of(kind, place.resource):
        return False
    if group:
        return group == place.group
    return bool(re.fullmatch(_KIND, kind)) and kind not in BUILT_IN_KINDS.values()


def is_one_name(first: str, second: str) -> bool:
    """Whether two arguments are spelled like one printed name that was typed without quotes.

    Examples are `Namespace shop`, `secrets shop/db` and `widgets.example.com big`.
    """
    if second.startswith("-"):
        return False
    if re.fullmatch(_KIND, first):
        return True
    return bool(re.fullmatch(_RESOURCE, first)) and ("/" in second or "." in first)


def join_printed_names(
    arguments: Iterable[str], are_two_names: Callable[[str, str], bool]
) -> list[str]:
    """Returns the arguments, with pairs such as `Secret` and `shop/db` joined into one name.

    A plain word in lower case is not taken for a kind, because it may be a namespace. A pair also
    stays apart if `are_two_names`, which looks it up in the history, says so.
    """
    names: list[str] = []
    for word in arguments:
        previous = names[-1] if names else ""
        is_resource = previous.count(".") > 1 and "/" in word  # As in `dbs.example.com shop/db`
        may_be_kind = previous[:1].isupper() or is_resource
        if may_be_kind and is_one_name(previous, word) and not are_two_names(previous, word):
            names[-1] += f" {word}"
        else:
            names.append(word)
    return names
