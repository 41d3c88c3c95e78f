"""Extracts Countersign's public interface from the code. `python -m tests.compatibility.offered`
records what is new.

The record is offered.json. Everything in it must keep working (docs/reference/compatibility.md), so nothing is ever
removed from it automatically.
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
from typing import Any, Final

import yaml

from countersign import __main__ as program
from countersign.api import crds, names
from countersign.cli.commands.doctor.command import Finding
from countersign.config import settings
from countersign.decision.response import Reason
from tests.chart.reference import CHART, SCHEMA, format_compact_json, resolve_ref
from tests.compatibility.values import collect_values
from tests.controlplane.paths import ROOT
from tests.docs import metrics
from tests.support.objects import build_user_info
from tests.support.proofs import sign_requests, submit
from tests.support.replicas import WebhookScenario, get_change_request_name
from tests.support.source import load_source

NOTE: Final = Path(__file__).with_name("offered.json")
_SOURCE: Final = ROOT / "controller" / "countersign"
# Schema limits that may only rise (_MOST), and limits that may only fall (_LEAST).
_MOST: Final = ("maxItems", "maxLength", "maxProperties", "maximum")
_LEAST: Final = ("minItems", "minLength", "minProperties", "minimum")

type Limits = Mapping[str, Any]
type Offered = dict[str, dict[str, Limits]]


def collect_public_interface() -> Offered:
    """Returns each public name with its constraints, by category (`commands`, `chart values`, …)."""
    refusal = WebhookScenario().delete()
    named: dict[str, Iterable[str]] = {
        "commands": _list_commands(),
        "fields of -o json": _list_output_fields(),
        "environment variables": _list_environment_variables(),
        "columns and names of kinds": _list_kubectl_names(),
        "labels and annotations": _list_labels_and_annotations(),
        "conditions": _search_source(r'Condition\(\s*"([A-Za-z]+)"'),
        "metrics": metrics.list_metric_names(),
        "alerts": re.findall(r"alert: (\w+)", (CHART / "files" / "alerts.yaml").read_text()),
        "fields of the decision log": _list_decision_log_fields(),
        "reasons of decisions": map(str, Reason),
        "annotations of the API server's audit log": refusal.audit,
        "what agents read in a refusal": [refusal.message.partition(":")[0], *dict(refusal.causes)],
        "HTTP paths": _search_source(r'(?m)(?:^PATH: Final = |(?:app|web)\.get\()"(/[a-z]+)"'),
        "objects of the chart": _list_chart_objects(),
        "scripts": [
            f"deploy/{file.name}"
            for file in (ROOT / "deploy").iterdir()
            if file.is_file() and file.stat().st_mode & 0o100
        ],
        "values of status fields": _list_status_values(),
        **collect_values(load_source()),
    }
    return {
        "chart values": dict(_list_chart_values(json.loads(SCHEMA.read_text()))),
        "fields": {
            path: limits
            for made in (*crds.build_crds(), crds.build_log_segment_crd())
            for path, limits in _list_crd_fields(made)
        },
        **{kind: {name: {} for name in found} for kind, found in named.items()},
    }


def find_breaking_changes(before: Offered, now: Offered) -> list[str]:
    """Returns what has been removed from the interface, or now accepts less than before."""
    lost = []
    for kind, things in before.items():
        for name, limits in things.items():
            if name not in now.get(kind, {}):
                lost.append(f"{kind}: {name}")
            elif fault := _describe_narrowing(limits, now[kind][name]):
                lost.append(f"{kind}: {name} {fault}")
    return lost


def _get_schema_types(limits: Limits) -> set[str]:
    named = limits.get("type", "anything")
    return {named} if isinstance(named, str) else set(named)


def _describe_narrowing(before: Limits, now: Limits) -> str:
    for limit in _MOST:
        if limit in now and now[limit] < before.get(limit, float("inf")):
            return f"has {limit} {now[limit]}, and had {before.get(limit, 'none')}"
    for limit in _LEAST:
        if now.get(limit, 0) > before.get(limit, 0):
            return f"has {limit} {now[limit]}, and had {before.get(limit, 'none')}"
    if "type" in now and not _get_schema_types(before) <= _get_schema_types(now):
        return f"is {now['type']}, and was {before.get('type', 'anything')}"
    if "enum" in now and not set(before.get("enum", [None])) <= set(now["enum"]):
        return f"takes {now['enum']}, and took {before.get('enum', 'anything')}"
    if more := set(now.get("required", ())) - set(before.get("required", ())):
        return f"requires {', '.join(sorted(more))}"
    return ""


def _list_commands() -> Iterator[str]:
    """Yields each command, with its options and their choices.

    Positional arguments are omitted, because users never type their names.
    """
    for command in program._NAMES:
        for words in [
            [command],
            *([command, word] for word in program._SUBCOMMANDS.get(command, ())),
        ]:
            called = " ".join(words)
            yield called
            for action in _capture_parser(words)._actions:
                for option in action.option_strings if action.dest != "help" else ():
                    yield f"{called} {option}"
                    yield from (f"{called} {option} {choice}" for choice in action.choices or ())


def _list_output_fields() -> Iterator[str]:
    """Yields the fields of the output documents that we generate ourselves."""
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
    with (
        contextlib.redirect_stdout(io.StringIO()) as rows,
        contextlib.redirect_stderr(io.StringIO()),
    ):
        program.main(
            ["log", "deletions", "-o", "json", str(NOTE.parent / "stored/proofs/decisions.log")]
        )
    yield from (f"log deletions: {name}" for name in json.loads(rows.getvalue().splitlines()[0]))
    yield from (f"doctor: findings.{field.name}" for field in fields(Finding))


# A BaseException, so that no command catches it as its own error.
class _ParserCaptured(BaseException):
    def __init__(self, parser: argparse.ArgumentParser) -> None:
        self.parser = parser


def _capture_parser(words: list[str]) -> argparse.ArgumentParser:
    """Returns the command's ArgumentParser, or an empty parser if the command uses none."""

    def stop(parser: argparse.ArgumentParser, *_: object, **__: object) -> None:
        raise _ParserCaptured(parser)

    kept, argparse.ArgumentParser.print_help = argparse.ArgumentParser.print_help, stop
    try:
        with contextlib.redirect_stderr(io.StringIO()), contextlib.redirect_stdout(io.StringIO()):
            program.main([*words, "--help"])
    except _ParserCaptured as stopped:
        return stopped.parser
    finally:
        argparse.ArgumentParser.print_help = kept
    return argparse.ArgumentParser(add_help=False)


def _list_environment_variables() -> list[str]:
    read = [str(field.validation_alias) for field in settings.Settings.model_fields.values()]
    return sorted(read)


def _list_chart_values(schema: Mapping[str, Any]) -> Iterator[tuple[str, Limits]]:
    """Yields each value in the chart's schema, with its constraints."""
    return _walk_schema(schema, "", lambda node: resolve_ref(node, dict(schema)))


def _list_crd_fields(definition: Mapping[str, Any]) -> Iterator[tuple[str, Limits]]:
    """Yields the spec fields with their constraints, and the status fields."""
    plural = definition["spec"]["names"]["plural"]
    for version in definition["spec"]["versions"]:
        parts = version["schema"]["openAPIV3Schema"]["properties"]
        for part in sorted(parts.keys() & {"spec", "status"}):
            for path, limits in _walk_schema(parts[part], f"{plural}.{part}", lambda node: node):
                yield path, limits if part == "spec" else {}


def _list_status_values() -> Iterator[str]:
    for made in crds.build_crds():
        plural = made["spec"]["names"]["plural"]
        for version in made["spec"]["versions"]:
            status = version["schema"]["openAPIV3Schema"]["properties"]["status"]
            for path, limits in _walk_schema(status, f"{plural}.status", lambda node: node):
                yield from (f"{path}: {value}" for value in limits.get("enum", ()))


def _walk_schema(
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
        yield from _walk_schema(inner, f"{path}.{name}".lstrip("."), follow)
    for inside in ("items", "additionalProperties"):
        if isinstance(node.get(inside), Mapping):
            yield from _walk_schema(node[inside], f"{path}[]", follow)


def _list_kubectl_names() -> Iterator[str]:
    for made in crds.build_crds():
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


def _list_labels_and_annotations() -> list[str]:
    """This includes those that appear only in the chart's templates."""
    ours = {
        value
        for value in vars(names).values()
        if isinstance(value, str) and value.startswith(f"{names.GROUP}/")
    }
    templates = "".join(file.read_text() for file in (CHART / "templates").glob("*.*"))
    return sorted(
        ours - {names.API_VERSION, names.EXTRA_QUESTION}
        | set(re.findall(rf'{re.escape(names.GROUP)}/[a-z-]+(?=[:"])', templates))
    )


def _search_source(pattern: str) -> list[str]:
    return sorted(
        {found for file in _SOURCE.rglob("*.py") for found in re.findall(pattern, file.read_text())}
    )


def _list_decision_log_fields() -> list[str]:
    """Returns the fields that the webhook logs for an agent's denied, approved and allowed
    deletion, for a signature over a list, for a human's deletion in a trial, for the deletion
    of a terminating object, and for the update of an environment.
    """
    story = WebhookScenario()
    story.add_namespace("shop")
    requests = [get_change_request_name(story.delete(name)) for name in ("payments", "shop")]
    submit(story, sign_requests(story, requests)[1])
    story.sign(requests[0])
    story.delete()
    story.add_environment("trial", protectFrom="People", mode="Audit")
    alice = build_user_info("alice@example.com")
    story.delete(by=alice)
    story.write("protectedenvironments", "trial", lambda old: old["spec"].pop("mode"), by=alice)
    terminating = {"deletionTimestamp": "2026-11-22T21:00:00Z"}
    story.world.update("namespaces", "payments", lambda old: old["metadata"].update(terminating))
    story.delete()
    return sorted(
        {path for line in story.main.log.lines for path in _list_field_paths(json.loads(line))}
    )


def _list_field_paths(record: Mapping[str, Any], path: str = "") -> Iterable[str]:
    for name, value in record.items():
        yield path + name
        if isinstance(value, dict):
            yield from _list_field_paths(value, f"{path}{name}.")


def _list_chart_objects() -> list[str]:
    """Returns the objects that users bind, fill or read. The objects that the operator creates are
    internal.
    """
    rendered = yaml.load_all(
        (ROOT / "deploy" / "manifests" / "countersign.yaml").read_text(), yaml.CSafeLoader
    )
    kinds = ("ClusterRole", "Deployment", "Service", "ServiceAccount", "ProtectedEnvironment")
    return sorted(
        f"{each['kind']} {each['metadata']['name']}" for each in rendered if each["kind"] in kinds
    )


def load_recorded_interface() -> Offered:
    read: Offered = json.loads(NOTE.read_text()) if NOTE.exists() else {}
    return read


def extend_record(before: Offered, now: Offered) -> Offered:
    """Adds what is new. What is gone or narrower keeps its old entry, so that the test fails."""
    record = {kind: dict(things) for kind, things in now.items()}
    for kind, things in before.items():
        current = record.setdefault(kind, {})
        for name, limits in things.items():
            if name not in current or _describe_narrowing(limits, current[name]):
                current[name] = limits
    return {kind: dict(sorted(things.items())) for kind, things in record.items()}


def main() -> int:
    record = extend_record(load_recorded_interface(), collect_public_interface())
    NOTE.write_text(format_compact_json(record) + "\n")
    return 0


if __name__ == "__main__":
    sys.exit(main())
