"""Describes tampering with an admission policy or webhook configuration.

The description lists the differences between the object's desired and observed state.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from enum import StrEnum
from hashlib import sha256
from typing import Any, Final

from countersign.kube.document import JsonObject, get_list, get_string, render_canonical_json
from countersign.kube.words import truncate_list

OWN_FIELD_MANAGER_PREFIX: Final = "countersign-operator"
MAX_DIFF_LINES: Final = 20
_MAX_VALUE_LENGTH: Final = 70  # the maximum length of each value in a diff line
_ABSENT: Final = object()


class TamperingKind(StrEnum):
    CHANGED = "changed"
    DELETED = "deleted"


@dataclass(frozen=True, slots=True)
class Repair:
    """A report about one admission object that the operator restored.

    `lines` are differences as `path: desired -> observed`. `by` is the field manager of the last
    write, which a client can fake.

    `seconds` is the time from the watch event until the object was restored.
    """

    kind: str
    name: str
    collection: str
    what: TamperingKind
    lines: tuple[str, ...]
    by: str
    seconds: float

    @property
    def kind_and_name(self) -> str:
        return f"{self.kind}/{self.name}"

    @property
    def event_message(self) -> str:
        """A short description, for an Event."""
        who = f" (field manager {self.by!r}, unverified)" if self.by else ""
        return f"Somebody {self.what} Countersign's admission object {self.kind_and_name}{who}. The operator restored it in {self.seconds * 1000:.0f} ms. {self._summarize_differences()}"

    def _summarize_differences(self) -> str:
        if not self.lines:
            return "Look up who did it in the API server's audit log."
        return f"{'; '.join(self.lines[:3])}{'; and more' if len(self.lines) > 3 else ''}. Look up who did it in the API server's audit log."  # noqa: PLR2004  # three differences are enough for an Event


def list_differences(desired: Any, observed: Any) -> tuple[str, ...]:
    """Returns one `path: desired -> observed` line for each leaf that differs.

    After MAX_DIFF_LINES lines, one more line says how many were left out.
    """
    lines = [
        f"{path or 'all of it'}: {_format_diff_value(one)} -> {_format_diff_value(other)}"
        for path, one, other in _iter_differing_leaves(desired, observed, "")
    ]
    return tuple(truncate_list(lines, MAX_DIFF_LINES, "places"))


def list_missing_fields(desired: Any, observed: Any) -> tuple[str, ...]:
    """Returns diff lines for the desired fields that are missing or different.

    Fields that the API server adds are ignored, except in a selector, where each one narrows it.
    """
    lines = [
        f"{path}: {_format_diff_value(one)} -> {_format_diff_value(other)}"
        for path, one, other in _iter_differing_leaves(desired, observed, "", only_desired=True)
    ]
    return tuple(lines[:MAX_DIFF_LINES])


def find_last_foreign_field_manager(document: JsonObject, own_manager_prefix: str) -> str:
    """Returns the field manager of the newest write that was not the operator's.

    Returns "" if managedFields names none.
    """
    newest = ("", "")
    for entry in get_list(document, "metadata", "managedFields"):
        manager = get_string(entry, "manager")
        if (
            manager
            and not manager.startswith(own_manager_prefix)
            and not get_string(entry, "subresource")
        ):  # controllers write the status, which is not tampering
            newest = max(newest, (get_string(entry, "time"), manager))
    return newest[1]


def _iter_differing_leaves(
    desired: Any, observed: Any, path: str, *, only_desired: bool = False
) -> Iterator[tuple[str, Any, Any]]:
    """Yields the path, the desired value and the observed value wherever two JSON values differ.

    A path looks like `webhooks[NAME].failurePolicy`. A value that one side lacks is `_ABSENT`.

    `only_desired` ignores what the API server does to a stored object: it adds fields, and omits
    empty ones. An added field of a selector still counts, since it narrows the selector.
    """
    if isinstance(desired, Mapping) and isinstance(observed, Mapping):
        keys = sorted(desired.keys() | observed.keys())
        if only_desired and not path.endswith("Selector"):
            keys = list(desired)
        for key in keys:
            field_path = f"{path}.{key}" if path else str(key)
            yield from _iter_differing_leaves(
                desired.get(key, _ABSENT),
                observed.get(key, _ABSENT),
                field_path,
                only_desired=only_desired,
            )
    elif _is_list(desired) and _is_list(observed):
        desired_items = _index_list_items(desired)
        observed_items = _index_list_items(observed)
        # an item that was added to a list always counts as a difference
        for key in dict.fromkeys((*desired_items, *observed_items)):
            yield from _iter_differing_leaves(
                desired_items.get(key, _ABSENT),
                observed_items.get(key, _ABSENT),
                f"{path}[{key}]",
                only_desired=only_desired,
            )
    elif only_desired and observed is _ABSENT and _is_empty(desired):
        return  # the API server omits empty fields
    elif not _is_same_value(desired, observed):
        yield path, desired, observed


def _is_empty(value: Any) -> bool:
    """Whether a JSON value is null, "", [] or {}. False and 0 are not empty."""
    return not value and value is not False and value != 0


def _is_same_value(desired: Any, observed: Any) -> bool:
    if desired is _ABSENT or observed is _ABSENT:
        return False
    return render_canonical_json(desired) == render_canonical_json(observed)


def _is_list(value: Any) -> bool:
    return isinstance(value, Sequence) and not isinstance(value, str)


def _index_list_items(values: Sequence[Any]) -> dict[str, Any]:
    """Key list items by name if each has a unique name, and otherwise by position."""
    names = [get_string(value, "name") if isinstance(value, Mapping) else "" for value in values]
    keys = (
        names
        if all(names) and len(set(names)) == len(names)
        else [str(index) for index in range(len(values))]
    )
    return dict(zip(keys, values, strict=True))


def _format_diff_value(value: Any) -> str:
    if value is _ABSENT:
        return "absent"
    written = render_canonical_json(value)
    if len(written) <= _MAX_VALUE_LENGTH:
        return written
    return f"{written[: _MAX_VALUE_LENGTH - 20]}… ({len(written)} letters, {sha256(written.encode()).hexdigest()[:8]})"
