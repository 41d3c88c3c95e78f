"""Extracts the fixed values that programs read, such as the reasons of conditions.

No value is listed here, only the places where values leave the program. So a new value is found as
soon as the source has it.
"""

import ast
from collections.abc import Iterator
from typing import Final, get_args

from countersign.decision.identify import Actor
from countersign.features.undo.cli.changes import UNDO_VALUES
from countersign.features.undo.history import entry
from tests.support.source import Source, get_name

# The keys of denials' causes, log records, audit annotations and `-o json` that hold a fixed word.
_KEYS: Final = (
    "decision",
    "fault",
    "humanActionRequired",
    "outcome",
    "reason",
    "rule",
    "signature",
    "state",
    "way",
)
_PREFIX: Final = "countersign_"
# The values of every other StrEnum are public.
_INTERNAL_ENUMS: Final = ("BlockedBy", "KeyFault", "RequestPhase", "UndoAction")
# The functions that build what `-o json` prints. `report` is run instead, in offered.py.
_OUTPUTS: Final = {
    "changes": (
        "show_changes",
        "_render_change",
        "render_header_annotation",
        "_summarize_history_time_range",
    ),
    "doctor": ("doctor_command",),
    "posture": ("posture_command", "_format_as_json"),
    "version": ("version_command", "_read_server_versions"),
}


def collect_values(source: Source) -> dict[str, set[str]]:
    """Returns the values by category, each as `where: value`."""
    return {
        "values of enums": set(_list_enum_values(source)),
        "values of fields": set(_list_field_values(source)),
        "reasons of conditions": set(_list_reasons(source, "Condition", "type")),
        "reasons of Events": set(_list_reasons(source, "KubernetesEvent", "kind")),
        "labels of metrics": set(_list_metric_labels(source)),
        "words of -o json": set(_list_output_words(source)),
    }


def _list_enum_values(source: Source) -> Iterator[str]:
    for enum, members in source.enums.items():
        if enum not in _INTERNAL_ENUMS:
            yield from (f"{enum}: {value}" for value in members.values())


def _list_field_values(source: Source) -> Iterator[str]:
    for key, value in _list_pairs(source):
        if isinstance(key, ast.Constant) and key.value in _KEYS:
            words = filter(_is_word, source.find_strings(value))
            yield from (f"{key.value!s}: {word}" for word in words)
    # The decision log's field `kind` is the name of the requester's class.
    yield from (f"kind: {actor.__name__}" for actor in get_args(Actor.__value__))


def _is_word(text: str) -> bool:
    return text.replace("-", "").isalnum()


def _list_pairs(source: Source) -> Iterator[tuple[ast.AST | None, ast.AST]]:
    for node in source.nodes:
        match node:
            case ast.Dict(keys=keys, values=values):
                yield from zip(keys, values, strict=True)
            case ast.Tuple(elts=[key, value]):
                yield key, value


def _list_reasons(source: Source, constructor: str, subject: str) -> Iterator[str]:
    """Yields each reason that the constructor is called with, after its argument `subject`."""
    for call in source.get_calls(constructor):
        reasons = source.find_strings(source.find_argument(call, "reason"))
        assert reasons, f"Use a constant or a StrEnum as the reason in {ast.unparse(call)}"
        for name in source.find_strings(source.find_argument(call, subject)) or {"any"}:
            yield from (f"{name}: {reason}" for reason in reasons)


def _list_metric_labels(source: Source) -> Iterator[str]:
    """Yields the name of each label, and its values unless they are only known at run time."""
    for node in source.nodes:
        match node:
            case ast.Call(args=[ast.Constant(str(name)), _, _, *_]) if name.startswith(_PREFIX):
                yield from (name + label for label in _list_labels(source, node))


def _list_labels(source: Source, metric: ast.Call) -> Iterator[str]:
    _, _, labels, *callbacks = metric.args
    for index, name in enumerate(getattr(labels, "elts", [labels])):
        label = f"{{{ast.literal_eval(name)}}}"
        yield label
        given = [call.args[index] for call in _find_uses(source, metric)]
        # A gauge's callback returns a dict whose keys are the values of its label.
        for callback in callbacks:
            for function in source.find_definitions(callback) or [callback]:
                given += _list_keys(function)
        for argument in given:
            yield from (f"{label}: {each}" for each in source.find_strings(argument))


def _find_uses(source: Source, metric: ast.Call) -> Iterator[ast.Call]:
    """Yields the calls of `labels` on the attribute that a metric is assigned to."""
    assignment = source.get_parent(metric)
    if not isinstance(assignment, ast.Assign):
        return
    for call in ast.walk(source.get_module(metric)):
        match call:
            case ast.Call(func=ast.Attribute(value=owner, attr="labels")):
                if get_name(owner) == get_name(assignment.targets[0]):
                    yield call


def _list_keys(tree: ast.AST) -> Iterator[ast.expr]:
    for node in ast.walk(tree):
        match node:
            case ast.Dict(keys=keys):
                yield from filter(None, keys)
            case ast.DictComp(key=key) | ast.Subscript(slice=key, ctx=ast.Store()):
                yield key


def _list_output_words(source: Source) -> Iterator[str]:
    functions = source.list_functions()
    for command, names in _OUTPUTS.items():
        keys = [key for each in functions if each.name in names for key in _list_keys(each)]
        for key in keys:
            yield from (f"{command}: {word}" for word in source.find_strings(key))
    yield from (f"changes: object.{name}" for name in entry.ObjectLocation._fields)
    for operation in (entry.CREATE, entry.UPDATE, entry.DELETE):
        yield f"changes: operation is {operation}"
    for state, value in UNDO_VALUES.items():
        yield f"changes: undo is {value!r} if undoState is {state}"
    for call in source.get_calls("OpenBypass"):
        places = source.find_strings(source.find_argument(call, "where"))
        yield from (f"posture: where is {place!r}" for place in places)
    yield from (f"changes: lost is {reason!r}" for reason in _list_lost_reasons(source))


def _list_lost_reasons(source: Source) -> Iterator[str]:
    """Yields why a history entry can lack its contents."""
    for call in (*source.get_calls("HistoryEntry"), *source.get_calls("_replace")):
        lost = source.find_argument(call, "lost")
        if lost and "HistoryEntry" in map(get_name, ast.walk(source.get_module(call))):
            yield from source.find_strings(lost)
