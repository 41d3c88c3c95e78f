"""The CRDs, generated from the models of api/v1alpha1.

tests/chart/manifests.py writes them into the chart.

They are structural and closed: the API server drops unknown fields, or rejects them under strict
field validation.
"""

from collections.abc import Mapping
from typing import Any, Final

from countersign.api import log_segment
from countersign.api.names import GROUP, VERSION
from countersign.api.v1alpha1 import KINDS, Kind
from countersign.api.v1alpha1.base import PATTERN_HINTS, build_validation_rule
from countersign.kube.cel import quote_string

_CATEGORY: Final = "countersign"
_UNSUPPORTED_KEYWORDS: Final = frozenset({"title", "$defs", "$ref", "anyOf", "const"})

type Schema = dict[str, Any]

# These annotations let GitOps tools create a missing CRD but never delete one, which would delete
# every Approval (docs/installation/flux-or-argo-cd.md).
_GITOPS_ANNOTATIONS: Final = {
    "argocd.argoproj.io/sync-options": "Prune=false,Delete=false",
    "kustomize.toolkit.fluxcd.io/prune": "disabled",
    "kustomize.toolkit.fluxcd.io/ssa": "IfNotPresent",
}


def build_crds() -> list[Schema]:
    """Return the CRD manifests. The chart installs them, and the operator keeps them up to date."""
    return [_build_model_crd(kind) for kind in KINDS]


def _build_model_crd(kind: Kind) -> Schema:
    names = {"shortNames": [kind.short], "categories": [_CATEGORY]}
    return _build_crd(kind.kind, kind.plural, _build_crd_version(kind), names)


def build_log_segment_crd() -> Schema:
    """Return the CRD of DecisionLogSegment, which the operator creates and the chart lacks.

    A running Countersign denies new CRDs in its API group to everybody but the operator, so a
    GitOps tool could not apply an upgrade that adds one.

    It is in no category, because `kubectl get countersign` should not list hundreds of segments.
    """
    version = {
        "name": VERSION,
        "served": True,
        "storage": True,
        "schema": {"openAPIV3Schema": log_segment.SCHEMA},
        "additionalPrinterColumns": list(log_segment.COLUMNS),
    }
    return _build_crd(log_segment.KIND, log_segment.PLURAL, version, {})


def _build_crd(kind: str, plural: str, version: Schema, further_names: Schema) -> Schema:
    return {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {
            "name": f"{plural}.{GROUP}",
            "annotations": dict(_GITOPS_ANNOTATIONS),
            "labels": {
                "app.kubernetes.io/name": "countersign",
                "app.kubernetes.io/part-of": "countersign",
            },
        },
        "spec": {
            "group": GROUP,
            "names": {
                "kind": kind,
                "listKind": f"{kind}List",
                "plural": plural,
                "singular": kind.lower(),
                **further_names,
            },
            "scope": "Cluster",
            "versions": [version],
            "conversion": {"strategy": "None"},
        },
    }


def _build_crd_version(kind: Kind) -> Schema:
    version: Schema = {
        "name": VERSION,
        "served": True,
        "storage": True,
        "schema": {"openAPIV3Schema": _build_root_schema(kind)},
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


def _build_root_schema(kind: Kind) -> Schema:
    spec = kind.spec.model_json_schema(by_alias=True)
    models = kind.status.model_json_schema(by_alias=True)
    status = _to_structural_schema(models, models.get("$defs", {}))
    if any("default" in field for field in status["properties"].values()):
        # makes the API server fill a missing status with its fields' defaults
        status["default"] = {}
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
            "spec": _to_structural_schema(spec, spec.get("$defs", {})) | kind.spec_extra,
            "status": status,
        },
    }
    if kind.rules:
        root["x-kubernetes-validations"] = list(kind.rules)
    return root


def _to_structural_schema(schema: Mapping[str, Any], defs: Mapping[str, Schema]) -> Schema:
    """Convert a JSON schema to a Kubernetes structural schema, without references or null types."""
    schema = _resolve_references(schema, defs)
    result: Schema = {}
    shape: list[dict[str, str]] = []
    for key, value in schema.items():
        match key:
            case "properties":
                result[key] = {
                    name: _to_structural_schema(each, defs) for name, each in value.items()
                }
            case "items":
                result[key] = _to_structural_schema(value, defs)
            case "additionalProperties":
                if value is not False:
                    result[key] = _to_structural_schema(value, defs)
            case "default":
                result |= _build_schema_default(value)
            case "pattern":
                shape = [
                    build_validation_rule(
                        f"self.matches({quote_string(value)})", PATTERN_HINTS[value]
                    )
                ]
            case "description":
                result[key] = " ".join(str(value).split())
            case _ if key in _UNSUPPORTED_KEYWORDS:
                pass
            case _:
                result[key] = value
    if "const" in schema:
        result["enum"] = [schema["const"]]
    # Validate the format with a CEL rule that has a readable message, since with `pattern` the API
    # server would show users the raw regular expression.
    if shape:
        result["x-kubernetes-validations"] = [*shape, *result.get("x-kubernetes-validations", [])]
    return result


def _resolve_references(schema: Mapping[str, Any], defs: Mapping[str, Schema]) -> Schema:
    """Replace `$ref` and `X | None` with the schema that they refer to.

    Sibling keywords take precedence.
    """
    if "$ref" in schema:
        target = defs[schema["$ref"].removeprefix("#/$defs/")]
        return _resolve_references(target, defs) | {
            key: value for key, value in schema.items() if key != "$ref"
        }
    if "anyOf" in schema:
        (only,) = (option for option in schema["anyOf"] if option.get("type") != "null")
        return _resolve_references(only, defs) | {
            key: value for key, value in schema.items() if key != "anyOf"
        }
    return dict(schema)


def _build_schema_default(value: object) -> Schema:
    """Return the `default` keyword for a value, or nothing if the value is empty or absent.

    An object defaults to {}, which the API server fills with the defaults of its fields.
    """
    if isinstance(value, Mapping):
        return {"default": {}}
    return {} if value is None or value in ("", [], ()) else {"default": value}
