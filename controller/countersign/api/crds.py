"""The CRDs, generated from the models of api/v1alpha1; tests/chart/manifests.py writes them
into the chart.

They are structural and closed: the API server drops unknown fields, or refuses them under strict
field validation.
"""

from collections.abc import Mapping
from typing import Any, Final

from countersign.api.names import GROUP, VERSION
from countersign.api.v1alpha1 import KINDS, Kind
from countersign.api.v1alpha1.base import SHAPES, rule
from countersign.kube.cel import literal

_CATEGORY: Final = "countersign"
_DROPPED: Final = frozenset({"title", "$defs", "$ref", "anyOf", "const"})

Schema = dict[str, Any]

# GitOps tools create a missing CRD, and never delete one: that would delete every signature
# (docs/gitops.md).
_LEFT_TO_THE_OPERATOR: Final = {
    "argocd.argoproj.io/sync-options": "Prune=false,Delete=false",
    "kustomize.toolkit.fluxcd.io/prune": "disabled",
    "kustomize.toolkit.fluxcd.io/ssa": "IfNotPresent",
}


def manifests() -> list[Schema]:
    """The CRDs. The chart installs them, and the operator keeps them up to date."""
    return [_manifest(kind) for kind in KINDS]


def _manifest(kind: Kind) -> Schema:
    return {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {
            "name": kind.resource,
            "annotations": dict(_LEFT_TO_THE_OPERATOR),
            "labels": {
                "app.kubernetes.io/name": "countersign",
                "app.kubernetes.io/part-of": "countersign",
            },
        },
        "spec": {
            "group": GROUP,
            "names": {
                "kind": kind.kind,
                "listKind": f"{kind.kind}List",
                "plural": kind.plural,
                "singular": kind.kind.lower(),
                "shortNames": [kind.short],
                "categories": [_CATEGORY],
            },
            "scope": "Cluster",
            "versions": [_version(kind)],
            "conversion": {"strategy": "None"},
        },
    }


def _version(kind: Kind) -> Schema:
    version: Schema = {
        "name": VERSION,
        "served": True,
        "storage": True,
        "schema": {"openAPIV3Schema": _root(kind)},
        "subresources": {"status": {}},
        "additionalPrinterColumns": [
            {
                "name": column.name,
                "type": column.type,
                "jsonPath": column.path,
                "description": column.description,
                **({"priority": 1} if column.wide else {}),
            }
            for column in kind.columns
        ],
    }
    if kind.selectable:
        version["selectableFields"] = [{"jsonPath": path} for path in kind.selectable]
    return version


def _root(kind: Kind) -> Schema:
    spec = kind.spec.model_json_schema(by_alias=True)
    models = kind.status.model_json_schema(by_alias=True)
    status = _structural(models, models.get("$defs", {}))
    if any("default" in field for field in status["properties"].values()):
        status["default"] = {}  # the API server fills a missing status with these defaults
    root: Schema = {
        "type": "object",
        "description": kind.description,
        "required": ["spec"],
        "properties": {
            "apiVersion": {
                "type": "string",
                "maxLength": 128,
                "description": f"{GROUP}/{VERSION}.",
            },
            "kind": {"type": "string", "maxLength": 64, "description": kind.kind},
            "metadata": {"type": "object"},
            "spec": _structural(spec, spec.get("$defs", {})) | kind.spec_extra,
            "status": status,
        },
    }
    if kind.rules:
        root["x-kubernetes-validations"] = list(kind.rules)
    return root


def _structural(schema: Mapping[str, Any], defs: Mapping[str, Schema]) -> Schema:
    """One level of JSON schema in the API server's dialect: no references, no null."""
    schema = _resolved(schema, defs)
    result: Schema = {}
    shape: list[dict[str, str]] = []
    for key, value in schema.items():
        match key:
            case "properties":
                result[key] = {name: _structural(each, defs) for name, each in value.items()}
            case "items":
                result[key] = _structural(value, defs)
            case "additionalProperties":
                if value is not False:
                    result[key] = _structural(value, defs)
            case "default":
                result |= _default(value)
            case "pattern":
                shape = [rule(f"self.matches({literal(value)})", SHAPES[value])]
            case "description":
                result[key] = " ".join(str(value).split())
            case _ if key in _DROPPED:
                pass
            case _:
                result[key] = value
    if "const" in schema:
        result["enum"] = [schema["const"]]
    if shape:  # in words, since the API server shows people the raw `pattern`
        result["x-kubernetes-validations"] = [*shape, *result.get("x-kubernetes-validations", [])]
    return result


def _resolved(schema: Mapping[str, Any], defs: Mapping[str, Schema]) -> Schema:
    """References and `X | None` replaced by what they stand for; what stands beside them wins."""
    if "$ref" in schema:
        target = defs[schema["$ref"].removeprefix("#/$defs/")]
        return _resolved(target, defs) | {
            key: value for key, value in schema.items() if key != "$ref"
        }
    if "anyOf" in schema:
        (only,) = (option for option in schema["anyOf"] if option.get("type") != "null")
        return _resolved(only, defs) | {
            key: value for key, value in schema.items() if key != "anyOf"
        }
    return dict(schema)


def _default(value: object) -> Schema:
    """An object defaults to {}: the defaults of its own fields fill it.

    What is empty or absent needs none.
    """
    if isinstance(value, Mapping):
        return {"default": {}}
    return {} if value is None or value in ("", [], ()) else {"default": value}
