"""The pages that are made from the code, the chart and the tests.

`python -m tests.docs.reference` writes them.
"""

from __future__ import annotations

import importlib
import json
import re
from collections.abc import Iterable, Iterator, Mapping
from typing import Any

import yaml

from countersign.agent_rules.table import RULES
from countersign.api.data_owners import DATA_OWNERS, DEPLOYERS, NAMESPACE_FOUNDERS
from countersign.api.protected_kinds import DELETIONS, RUNNING, SHARED
from countersign.api.types import GroupResource
from countersign.rbac.bypasses import BYPASSES, Bypass, Refused
from tests.controlplane.paths import ROOT
from tests.docs import metrics, refusals
from tests.docs.pages import anchor
from tests.jailbreak._attack import Attack
from tests.support import daily, jobs

_GENERATED = "<!-- Written by `make generate`: do not edit. -->"
_SEVERITIES = ("critical", "warning", "info")
_KINDS = ("agentidentities", "reviewers", "protectedenvironments", "changerequests", "approvals")


def attacks() -> dict[str, Attack]:
    """By the name of their file, in the order of their numbers."""
    files = (ROOT / "tests/jailbreak").glob("test_[0-9]*.py")
    found = {
        file.name: importlib.import_module(f"tests.jailbreak.{file.stem}").ATTACK for file in files
    }
    return dict(sorted(found.items(), key=lambda each: each[1].number))


def _attacks() -> Iterator[str]:
    yield f"# Attacks\n\n{_GENERATED}\n"
    yield "Each links to its test. The [threat model](threat-model.md#the-attacks) says what holds, and how to run them.\n"
    yield "| number | attack | answer | with |\n|---|---|---|---|"
    for file, each in attacks().items():
        yield f"| {each.number} | [{_cell(each.title)}](../tests/jailbreak/{file}) | {each.answer} | {each.profile} |"


def _fields() -> Iterator[str]:
    yield f"# Fields\n\n{_GENERATED}\n"
    yield "All kinds are of `kube-countersign.dev/v1alpha1`. `kubectl explain` shows the same for your cluster's version."
    for plural in _KINDS:
        spec = yaml.safe_load((ROOT / f"charts/countersign/crds/{plural}.yaml").read_text())["spec"]
        [schema] = [version["schema"]["openAPIV3Schema"] for version in spec["versions"]]
        yield f"\n## {spec['names']['kind']}\n\n{_cell(schema['description'])}\n"
        yield "| field | type | meaning |\n|---|---|---|"
        for part in ("spec", "status"):
            yield from _rows(part, schema["properties"][part])


def _rows(path: str, schema: Mapping[str, Any]) -> Iterator[str]:
    for name, field in schema.get("properties", {}).items():
        item = field.get("items", field)
        place = f"{path}.{name}{'' if item is field else '[]'}"
        form = [" or ".join(f"`{each}`" for each in item.get("enum", ())) or item["type"]]
        if name in schema.get("required", ()):
            form.append("required")
        if field.get("default", {}) != {}:
            form.append(f"default `{json.dumps(field['default'])}`")
        yield f"| `{place}` | {', '.join(form)} | {_cell(field['description'])} |"
        if name != "conditions":  # they have the same fields as everywhere in Kubernetes
            yield from _rows(place, item)


def _guarded() -> Iterator[str]:
    yield f"# Kinds, rules and bypasses\n\n{_GENERATED}\n"
    yield "The tables behind [the rules](rules.md), as the code has them.\n"
    yield "## Guarded kinds\n\n| group | kinds |\n|---|---|"
    yield f"| data | {_kinds(row.resource for row in DELETIONS if not row.runs)} |"
    yield f"| workloads and their Services | {_kinds(RUNNING)} |"
    yield f"| Nodes and classes | {_kinds(SHARED)} |"
    yield "\n## Owners of data\n\n| kind | what it is |\n|---|---|"
    for kind in sorted(DATA_OWNERS, key=lambda kind: (kind in DEPLOYERS, kind.group)):
        yield f"| {_kinds([kind])} | {DATA_OWNERS[kind].words} |"
    yield "\n## Owners of namespaces\n"
    yield from (f"- `{kind}`" for kind in NAMESPACE_FOUNDERS)
    yield "\n## The table for agents\n\n| rule | in Audit mode | refusal |\n|---|---|---|"
    for row in RULES:
        yield f"| `{row.name}` | {'refuses' if row.in_audit else 'warns'} | {_cell(row.says)} |"
    yield "\n## Daily work\n\nThese jobs need one signature:\n"
    yield from (f"- {job.title}" for job in jobs.JOBS if job.signatures)
    yield "\nThese need a person:\n\n| an agent cannot | a person |\n|---|---|"
    yield from (f"| {job.title} | {job.person} |" for job in daily.JOBS if job.person)
    for title, is_direct in (("Direct", True), ("Indirect", False)):
        yield f"\n## {title} bypasses\n"
        yield "| bypass | lets an agent | stopped by | remedy |\n|---|---|---|---|"
        for each in BYPASSES:
            if each.direct is is_direct:
                yield f"| `{each.name}` | {each.lets} | {_stopped_by(each)} | {each.remedy} |"


def _kinds(kinds: Iterable[GroupResource]) -> str:
    return ", ".join(sorted(f"`{kind.resource}.{kind.group}`".replace(".`", "`") for kind in kinds))


def _stopped_by(bypass: Bypass) -> str:
    found = [] if bypass.refused is Refused.NOWHERE else [bypass.refused.value]
    if bypass.denied:
        is_partly = all(denied.namespaces for denied in bypass.denied)
        found.append("the authorizer, in some namespaces" if is_partly else "the authorizer")
    return "; ".join(found) or "nothing"


def _messages() -> Iterator[str]:
    yield f"# Refusals\n\n{_GENERATED}\n"
    yield "Search for a few words of your refusal. Names and numbers are examples."
    for heading, quotes in refusals.INDEX.items():
        yield f"\n## {heading}\n\n[What to do](refused.md#{anchor(heading)})\n"
        found = [said for said in refusals.SAID if any(refusals.says(said, q) for q in quotes)]
        # A policy's message may be an expression, which begins with its fixed text.
        texts = (said.split('"')[1] + " …" if said[0] == '"' else said for said in found)
        yield from (f"- {_cell(text)}" for text in dict.fromkeys(texts))


def _monitoring() -> Iterator[str]:
    yield f"# Alerts and metrics\n\n{_GENERATED}\n"
    yield "## Alerts\n\nEach links to its runbook.\n"
    yield "| alert | severity | meaning |\n|---|---|---|"
    groups = yaml.safe_load((ROOT / "charts/countersign/files/alerts.yaml").read_text())["groups"]
    rules = [rule for group in groups for rule in group["rules"]]
    for rule in sorted(rules, key=lambda rule: _SEVERITIES.index(rule["labels"]["severity"])):
        name, said = rule["alert"], rule["annotations"]
        meaning = re.sub(r"\{\{ \$(?:labels\.)?(\w+).*?\}\}", _placeholder, said["summary"])
        yield (
            f"| [{name}](operations.md#{name.lower()}) | {rule['labels']['severity']} "
            f"| {_cell(meaning)}. {_cell(said['description'])} |"
        )
    yield "\n## Metrics\n\n| metric | meaning |\n|---|---|"
    yield from (f"| `{name}` | {_cell(text)} |" for name, text in sorted(metrics.helps().items()))


def _placeholder(found: re.Match[str]) -> str:
    return found[1].upper()


def _cell(text: str) -> str:
    """Outside of backticks, Markdown would take `*` for emphasis and `<` for a tag."""
    return re.sub(
        r"(`[^`]*`)|[*<]", lambda found: found[1] or "\\" + found[0], " ".join(text.split())
    ).replace("|", "\\|")


def generated() -> dict[str, str]:
    pages = {
        "fields": _fields(),
        "attacks": _attacks(),
        "guarded": _guarded(),
        "messages": _messages(),
        "monitoring": _monitoring(),
    }
    return {f"docs/{name}.md": "\n".join(lines) + "\n" for name, lines in pages.items()}


if __name__ == "__main__":
    for page, made in generated().items():
        (ROOT / page).write_text(made)
