"""Generates the overview of the custom resources, and the field tables on their pages."""

import json
from collections.abc import Iterator, Mapping
from typing import Any

import yaml

from tests.controlplane.paths import ROOT
from tests.docs.markdown import GENERATED, escape, fill_sections, format_table
from tests.docs.pages import load_page

_CREATORS = {
    "agentidentities": "An administrator, usually with `kubectl countersign add agent`",
    "reviewers": "An administrator, usually with `kubectl countersign add reviewer`",
    "protectedenvironments": "The Helm chart, or an administrator with `kubectl countersign protect`",
    "changerequests": "Only the webhook",
    "approvals": "A reviewer, with `kubectl countersign approve`, the web UI or kubectl",
}
_SAME_FIELDS_AS = {
    "spec.confirmingKeys[]": "`spec.keys[]`",
    "spec.except[]": "an AgentIdentity's [`spec.subjects[]`](agentidentity.md#spec)",
    "spec.namespaces.selector": "any label selector: `matchLabels` and `matchExpressions`",
}
_USAGE = """\
## Read them with kubectl

```sh
kubectl get countersign      # the objects of these five kinds
kubectl get chreq            # change requests, by their short name
kubectl explain penv.spec    # the fields of the version that your cluster runs
```

In scripts, write the full name, such as `changerequests.kube-countersign.dev`, because other products may define a kind with the same name.

Durations are written like `7d`, `1h30m` or `90s`. Times are written in RFC 3339, such as `2027-01-31T12:00:00Z`. The [decision rules](decision-rules.md#who-may-write-what) say who may change each kind.
"""


def load_example(kind: str) -> dict[str, Any]:
    """The commented YAML with which the page of this kind begins."""
    return yaml.safe_load(load_page(f"docs/reference/{kind.lower()}.md").blocks("yaml")[0].text)


def _load_definition(plural: str) -> dict[str, Any]:
    return yaml.safe_load((ROOT / f"charts/countersign/crds/{plural}.yaml").read_text())["spec"]


def _find_schema(definition: Mapping[str, Any]) -> dict[str, Any]:
    [version] = definition["versions"]
    return version["schema"]["openAPIV3Schema"]


def _list_fields(path: str, schema: Mapping[str, Any]) -> Iterator[tuple[str, str, str]]:
    for name, field in schema.get("properties", {}).items():
        item = field.get("items", field)
        place = f"{path}.{name}{'' if item is field else '[]'}"
        form = [" or ".join(f"`{each}`" for each in item.get("enum", ())) or item["type"]]
        if name in schema.get("required", ()):
            form.append("required")
        if field.get("default", {}) != {}:
            form.append(f"default `{json.dumps(field['default'])}`")
        description = escape(field["description"])
        if place in _SAME_FIELDS_AS:
            description += f" It has the same fields as {_SAME_FIELDS_AS[place]}."
        yield f"`{place}`", ", ".join(form), description
        # Conditions have the same fields as everywhere in Kubernetes.
        if name != "conditions" and place not in _SAME_FIELDS_AS:
            yield from _list_fields(place, item)


def _render_overview() -> str:
    rows = []
    for plural, creator in _CREATORS.items():
        definition = _load_definition(plural)
        names = definition["names"]
        rows.append(
            (
                f"[{names['kind']}]({names['singular']}.md)",
                ", ".join(f"`{name}`" for name in names["shortNames"]),
                escape(_find_schema(definition)["description"]),
                creator,
            )
        )
    parts = (
        "# Custom resources\n",
        f"{GENERATED}\n",
        "Countersign adds six cluster-scoped kinds in the API group `kube-countersign.dev`, version `v1alpha1`. DecisionLogSegment holds [the stored log](decision-log.md#the-stored-log). You work with the other five:\n",
        format_table(("Kind", "Short name", "What it describes", "Who creates it"), rows) + "\n",
        _USAGE,
    )
    return "\n".join(parts)


def render_resource_pages() -> dict[str, str]:
    rendered = {"docs/reference/custom-resources.md": _render_overview()}
    for plural in _CREATORS:
        definition = _load_definition(plural)
        name, parts = f"docs/reference/{definition['names']['singular']}.md", ("spec", "status")
        schema = _find_schema(definition)["properties"]
        tables = {
            part: format_table(("Field", "Type", "Description"), _list_fields(part, schema[part]))
            for part in parts
        }
        rendered[name] = fill_sections(name, tables)
    return rendered
