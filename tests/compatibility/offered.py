"""What Countersign offers to people and their programs, read from the code: `python -m
tests.compatibility.offered` notes what is new.

offered.json is the note. What stands in it stays (docs/upgrade.md), so nothing is taken out of it
by itself.
"""

import argparse
import contextlib
import io
import json
import re
import sys
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import fields
from pathlib import Path
from typing import Any, Final, TypeAlias

import yaml

from countersign import __main__ as program
from countersign.api import crds, names
from countersign.cli.commands.doctor import Finding
from countersign.config import settings
from countersign.decision.response import Reason
from tests.chart.reference import CHART, SCHEMA, resolved, written
from tests.controlplane.paths import ROOT
from tests.docs import metrics
from tests.support.objects import user
from tests.support.replicas import Story, request_in

NOTE: Final = Path(__file__).with_name("offered.json")
_SOURCE: Final = ROOT / "controller" / "countersign"
# Of a schema: what may only become more, and what may only become less.
_MOST: Final = ("maxItems", "maxLength", "maxProperties", "maximum")
_LEAST: Final = ("minItems", "minLength", "minProperties", "minimum")

Limits: TypeAlias = Mapping[str, Any]
Offered: TypeAlias = dict[str, dict[str, Limits]]


def offered() -> Offered:
    """By what it is (`commands`, `chart values`, …), each name with what limits it."""
    refusal = Story().delete()
    named: dict[str, Iterable[str]] = {
        "commands": _commands(),
        "fields of -o json": _outputs(),
        "environment variables": _variables(),
        "columns and names of kinds": _kubectl(),
        "labels and annotations": _marks(),
        "conditions": _found(r'Condition\(\s*"([A-Za-z]+)"'),
        "metrics": metrics.families(),
        "alerts": re.findall(r"alert: (\w+)", (CHART / "files" / "alerts.yaml").read_text()),
        "fields of the decision log": _log(),
        "reasons of decisions": map(str, Reason),
        "annotations of the API server's audit log": refusal.audit,
        "what agents read in a refusal": [refusal.message.partition(":")[0], *dict(refusal.causes)],
        "HTTP paths": _found(r'(?m)(?:^PATH: Final = |(?:app|web)\.get\()"(/[a-z]+)"'),
        "objects of the chart": _objects(),
        "scripts": [
            f"deploy/{file.name}"
            for file in (ROOT / "deploy").iterdir()
            if file.is_file() and file.stat().st_mode & 0o100
        ],
    }
    return {
        "chart values": dict(_parts(json.loads(SCHEMA.read_text()))),
        "fields": {path: limits for made in crds.manifests() for path, limits in _fields(made)},
        **{kind: {name: {} for name in found} for kind, found in named.items()},
    }


def gone(before: Offered, now: Offered) -> list[str]:
    """What was offered and is not any more, or takes less than it took."""
    lost = []
    for kind, things in before.items():
        for name, limits in things.items():
            if name not in now.get(kind, {}):
                lost.append(f"{kind}: {name}")
            elif fault := _narrowed(limits, now[kind][name]):
                lost.append(f"{kind}: {name} {fault}")
    return lost


def _types(limits: Limits) -> set[str]:
    named = limits.get("type", "anything")
    return {named} if isinstance(named, str) else set(named)


def _narrowed(before: Limits, now: Limits) -> str:
    for limit in _MOST:
        if limit in now and now[limit] < before.get(limit, float("inf")):
            return f"has {limit} {now[limit]}, and had {before.get(limit, 'none')}"
    for limit in _LEAST:
        if now.get(limit, 0) > before.get(limit, 0):
            return f"has {limit} {now[limit]}, and had {before.get(limit, 'none')}"
    if "type" in now and not _types(before) <= _types(now):
        return f"is {now['type']}, and was {before.get('type', 'anything')}"
    if "enum" in now and not set(before.get("enum", [None])) <= set(now["enum"]):
        return f"takes {now['enum']}, and took {before.get('enum', 'anything')}"
    if more := set(now.get("required", ())) - set(before.get("required", ())):
        return f"requires {', '.join(sorted(more))}"
    return ""


def _commands() -> Iterator[str]:
    """Each command, with its options and their choices.

    Other arguments have no names that anybody types.
    """
    for command in program._NAMES:
        for words in [[command], *([command, word] for word in program._PARTS.get(command, ()))]:
            called = " ".join(words)
            yield called
            for action in _parser(words)._actions:
                for option in action.option_strings if action.dest != "help" else ():
                    yield f"{called} {option}"
                    yield from (f"{called} {option} {choice}" for choice in action.choices or ())


def _outputs() -> Iterator[str]:
    """Where we make the documents ourselves."""
    with contextlib.redirect_stdout(io.TextIOWrapper(io.BytesIO(), write_through=True)) as printed:
        program.main(
            [
                "report",
                "-o",
                "json",
                "--since",
                "36500d",
                "--log",
                str(NOTE.parent / "stored/0fcfe43/decisions.log"),
            ]
        )
    yield from (f"report: {name}" for name in json.loads(printed.buffer.getvalue())[0])
    yield from (f"doctor: findings.{field.name}" for field in fields(Finding))


class _Parsed(BaseException):  # so that no command takes it for an error of its own
    def __init__(self, parser: argparse.ArgumentParser) -> None:
        self.parser = parser


def _parser(words: list[str]) -> argparse.ArgumentParser:
    """Of a command that reads its arguments with one; else an empty one."""

    def stop(parser: argparse.ArgumentParser, *_: object, **__: object) -> None:
        raise _Parsed(parser)

    kept, argparse.ArgumentParser.parse_known_args = argparse.ArgumentParser.parse_known_args, stop
    try:
        with contextlib.redirect_stderr(io.StringIO()), contextlib.redirect_stdout(io.StringIO()):
            program.main([*words, "--help"])
    except _Parsed as stopped:
        return stopped.parser
    finally:
        argparse.ArgumentParser.parse_known_args = kept
    return argparse.ArgumentParser(add_help=False)


def _variables() -> list[str]:
    read = [str(field.validation_alias) for field in settings.Settings.model_fields.values()]
    return sorted([*read, *(f"COUNTERSIGN_{name}" for name in settings._WITHOUT_EFFECT)])


def _parts(schema: Mapping[str, Any]) -> Iterator[tuple[str, Limits]]:
    """Of the chart's schema."""
    return _walk(schema, "", lambda node: resolved(node, dict(schema)))


def _fields(definition: Mapping[str, Any]) -> Iterator[tuple[str, Limits]]:
    """What people write, with its limits, and what they read in the status."""
    plural = definition["spec"]["names"]["plural"]
    for version in definition["spec"]["versions"]:
        for part in ("spec", "status"):
            for path, limits in _walk(
                version["schema"]["openAPIV3Schema"]["properties"][part],
                f"{plural}.{part}",
                lambda node: node,
            ):
                yield path, limits if part == "spec" else {}


def _walk(
    node: Mapping[str, Any], path: str, follow: Callable[[Any], Any]
) -> Iterator[tuple[str, Limits]]:
    node = follow(node)
    if path:
        yield (
            path,
            {
                key: node[key]
                for key in (*_MOST, *_LEAST, "type", "enum", "required")
                if key in node
            },
        )
    for name, inner in node.get("properties", {}).items():
        yield from _walk(inner, f"{path}.{name}".lstrip("."), follow)
    for inside in ("items", "additionalProperties"):
        if isinstance(node.get(inside), Mapping):
            yield from _walk(node[inside], f"{path}[]", follow)


def _kubectl() -> Iterator[str]:
    for made in crds.manifests():
        spec = made["spec"]
        yield from (
            f"{spec['names']['plural']}: {name}"
            for name in (*spec["names"]["shortNames"], *spec["names"]["categories"])
        )
        for version in spec["versions"]:
            yield f"{spec['names']['plural']}: {version['name']}"
            yield from (
                f"{spec['names']['plural']}: column {column['name']}"
                for column in version["additionalPrinterColumns"]
            )
            yield from (
                f"{spec['names']['plural']}: selected by {field['jsonPath']}"
                for field in version.get("selectableFields", ())
            )


def _marks() -> list[str]:
    """Also those that only the chart's templates have."""
    ours = {
        value
        for value in vars(names).values()
        if isinstance(value, str) and value.startswith(f"{names.GROUP}/")
    }
    templates = "".join(file.read_text() for file in (CHART / "templates").glob("*.yaml"))
    return sorted(
        ours - {names.API_VERSION, names.EXTRA_QUESTION}
        | set(re.findall(rf"{re.escape(names.GROUP)}/[a-z-]+(?=:)", templates))
    )


def _found(pattern: str) -> list[str]:
    return sorted(
        {found for file in _SOURCE.rglob("*.py") for found in re.findall(pattern, file.read_text())}
    )


def _log() -> list[str]:
    """As the webhook writes them for an agent's refused, signed and allowed deletion, and for a
    person's in a trial.
    """
    story = Story()
    story.sign(request_in(story.delete()))
    story.delete()
    story.environment("trial", protectFrom="People", mode="Audit")
    story.delete(by=user("alice@example.com"))
    return sorted({path for line in story.main.log.lines for path in _members(json.loads(line))})


def _members(record: Mapping[str, Any], path: str = "") -> Iterable[str]:
    for name, value in record.items():
        yield path + name
        if isinstance(value, dict):
            yield from _members(value, f"{path}{name}.")


def _objects() -> list[str]:
    """What people bind, fill or read. What the operator makes is its own."""
    rendered = yaml.load_all(
        (ROOT / "deploy" / "manifests" / "countersign.yaml").read_text(), yaml.CSafeLoader
    )
    kinds = ("ClusterRole", "Deployment", "Service", "ServiceAccount", "ProtectedEnvironment")
    return sorted(
        f"{each['kind']} {each['metadata']['name']}" for each in rendered if each["kind"] in kinds
    )


def noted() -> Offered:
    read: Offered = json.loads(NOTE.read_text()) if NOTE.exists() else {}
    return read


def main() -> int:
    before, now = noted(), offered()
    for kind, things in before.items():
        for name, limits in things.items():
            if name not in now.setdefault(kind, {}) or _narrowed(limits, now[kind][name]):
                now[kind][name] = limits  # the test says what to do about it
    NOTE.write_text(
        written({kind: dict(sorted(things.items())) for kind, things in now.items()}) + "\n"
    )
    return 0


if __name__ == "__main__":
    sys.exit(main())
