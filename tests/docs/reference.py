"""The pages that are made from the CRDs and from the attacks: `python -m tests.docs.reference`
writes them.
"""

from __future__ import annotations

import importlib
import json
import re
from collections.abc import Iterator, Mapping
from typing import Any

import yaml

from tests.controlplane.paths import ROOT
from tests.jailbreak._attack import Attack

_GENERATED = "<!-- Written by `make generate`: do not edit. -->"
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


def _cell(text: str) -> str:
    """Outside of backticks, Markdown would take `*` for emphasis and `<` for a tag."""
    return re.sub(
        r"(`[^`]*`)|[*<]", lambda found: found[1] or "\\" + found[0], " ".join(text.split())
    ).replace("|", "\\|")


def generated() -> dict[str, str]:
    return {
        name: "\n".join(lines) + "\n"
        for name, lines in (("docs/fields.md", _fields()), ("docs/attacks.md", _attacks()))
    }


if __name__ == "__main__":
    for page, made in generated().items():
        (ROOT / page).write_text(made)
