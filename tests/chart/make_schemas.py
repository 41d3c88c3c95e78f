"""Regenerates tests/chart/schemas: the parts of Kubernetes' OpenAPI documents, and of two
operators' CRDs, against which the chart's objects are validated.

Run it with `python -m tests.chart.make_schemas` (make schemas). Each file comes from a Go module,
whose content Go's checksum database verifies: k8s.io/kubernetes has the API server's OpenAPI in
api/openapi-spec/v3. Descriptions, and kinds that we never write, are omitted. The remaining schemas
forbid unknown fields, so a field that the API server would drop or reject is an error. The oldest
version is stored in full, and the newest as a difference.
"""

import json
import re
import subprocess
import sys
import zipfile
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any, Final

import yaml

from tests.chart.schemas import EXTENSIONS, FOLDER, VERSIONS, Json
from tests.controlplane import gotoolchain
from tests.controlplane.binaries import KUBERNETES_VERSION
from tests.controlplane.progress import Progress

KUBERNETES: Final[Mapping[str, str]] = {"1.34": "v1.34.10", "1.36": KUBERNETES_VERSION}
DEFINITIONS: Final = (
    (
        "github.com/prometheus-operator/prometheus-operator",
        "v0.85.0",
        "example/prometheus-operator-crd/",
    ),
    ("github.com/cert-manager/cert-manager", "v1.21.2", "deploy/crds/"),
)
GROUPS: Final = {
    "": ("ConfigMap", "Namespace", "Pod", "ResourceQuota", "Secret", "Service", "ServiceAccount"),
    "admissionregistration.k8s.io": (
        "MutatingAdmissionPolicy",
        "MutatingAdmissionPolicyBinding",
        "MutatingWebhookConfiguration",
        "ValidatingAdmissionPolicy",
        "ValidatingAdmissionPolicyBinding",
        "ValidatingWebhookConfiguration",
    ),
    "apiextensions.k8s.io": ("CustomResourceDefinition",),
    "apps": ("Deployment",),
    "autoscaling": ("HorizontalPodAutoscaler",),
    "batch": ("Job",),
    "flowcontrol.apiserver.k8s.io": ("FlowSchema", "PriorityLevelConfiguration"),
    "networking.k8s.io": ("NetworkPolicy",),
    "policy": ("PodDisruptionBudget",),
    "rbac.authorization.k8s.io": ("ClusterRole", "ClusterRoleBinding", "Role", "RoleBinding"),
    "monitoring.coreos.com": ("PodMonitor", "PrometheusRule", "ServiceMonitor"),
    "cert-manager.io": (
        "Certificate",
        "Issuer",
    ),  # Used by the examples in docs/operations/webhook-certificate.md.
}
STABLE: Final = re.compile(r"v[1-9][0-9]*")
REFERENCE: Final = "#/components/schemas/"
# The keywords that JSON Schema also has. The others are documentation, or are only for the API
# server.
KEPT: Final = (
    "additionalProperties",
    "allOf",
    "anyOf",
    "enum",
    "items",
    "maximum",
    "maxItems",
    "minimum",
    "minItems",
    "not",
    "oneOf",
    "pattern",
    "required",
    "type",
)


class _Loader(yaml.CSafeLoader):
    """YAML 1.1 gives a lone "=" its own type, and "=" is one of the operators of Alertmanager's
    matchers.
    """


_Loader.add_constructor("tag:yaml.org,2002:value", lambda _, node: node.value)


def main() -> int:
    go = gotoolchain.find_go(Progress())
    FOLDER.mkdir(exist_ok=True)
    before: dict[str, Json] = {}
    for version in VERSIONS:
        archive, source = _download_go_module(go, "k8s.io/kubernetes", KUBERNETES[version])
        kinds, definitions = _extract_kubernetes_schemas(archive)
        changed: dict[str, Json | None] = {
            name: body for name, body in definitions.items() if before.get(name) != body
        }
        changed |= dict.fromkeys(before.keys() - definitions.keys())
        _write_schema_file(
            FOLDER / f"{version}.json", {"source": source, "kinds": kinds, "definitions": changed}
        )
        before = definitions
    sources, kinds, definitions = [], {}, {}
    for module, version, folder in DEFINITIONS:
        archive, source = _download_go_module(go, module, version)
        sources.append(source)
        for key, body in _extract_crd_schemas(archive, folder).items():
            kinds[key] = definitions_name = key.replace("/", ".")
            definitions[definitions_name] = body
    _write_schema_file(
        EXTENSIONS, {"source": "; ".join(sources), "kinds": kinds, "definitions": definitions}
    )
    return 0


def _download_go_module(go: Path, name: str, version: str) -> tuple[Path, str]:
    answer = subprocess.run(
        [go, "mod", "download", "-json", f"{name}@{version}"],
        cwd="/",
        capture_output=True,
        text=True,
        check=False,
    )
    told = json.loads(answer.stdout or "{}")
    if answer.returncode or "Zip" not in told:
        raise SystemExit(f"go mod download {name}@{version}: {told.get('Error') or answer.stderr}")
    return Path(told["Zip"]), f"{name}@{version} {told['Sum']}"


def _write_schema_file(file: Path, content: Json) -> None:
    """Writes one definition per line, so that a diff shows only the definitions that a new version
    changes.
    """
    parts = [
        f'"{key}": {json.dumps(value, sort_keys=True)}'
        for key, value in content.items()
        if key != "definitions"
    ]
    lines = [
        f"{json.dumps(name)}: {json.dumps(body, sort_keys=True, separators=(',', ':'))}"
        for name, body in sorted(content["definitions"].items())
    ]
    file.write_text(
        "{\n" + ",\n".join([*parts, '"definitions": {\n' + ",\n".join(lines) + "\n}"]) + "\n}\n"
    )
    print(f"{file}: {len(lines)} definitions, {file.stat().st_size // 1024} KiB")


def _extract_kubernetes_schemas(archive: Path) -> tuple[dict[str, str], dict[str, Json]]:
    schemas: dict[str, Json] = {}
    with zipfile.ZipFile(archive) as files:
        for name in files.namelist():
            if "/api/openapi-spec/v3/" in name and name.endswith("_openapi.json"):
                schemas |= json.loads(files.read(name)).get("components", {}).get("schemas", {})
    kinds = {
        f"{made['group']}/{made['version']}/{made['kind']}".lstrip("/"): name
        for name, schema in schemas.items()
        for made in schema.get("x-kubernetes-group-version-kind", [])
        if made["kind"] in GROUPS.get(made["group"], ()) and STABLE.fullmatch(made["version"])
    }
    closed: dict[str, Json] = {}
    waiting = sorted(kinds.values())
    while waiting:
        name = waiting.pop()
        if name not in closed:
            closed[name] = _make_strict(schemas[name])
            waiting += _find_references(closed[name])
    return dict(sorted(kinds.items())), closed


def _find_references(node: Any) -> Iterable[str]:
    if isinstance(node, list):
        return [name for item in node for name in _find_references(item)]
    if not isinstance(node, dict):
        return []
    here = [node["$ref"].rpartition("/")[2]] if isinstance(node.get("$ref"), str) else []
    return [*here, *(name for item in node.values() for name in _find_references(item))]


def _extract_crd_schemas(archive: Path, folder: str) -> dict[str, Json]:
    """Returns the strict schemas of custom resources, by GROUP/VERSION/KIND."""
    found: dict[str, Json] = {}
    with zipfile.ZipFile(archive) as files:
        for name in files.namelist():
            if not (name.partition("/" + folder)[1] and name.endswith((".yaml", ".yml"))):
                continue
            for made in yaml.load_all(files.read(name), _Loader):
                spec = (made or {}).get("spec", {})
                if (
                    made
                    and made.get("kind") == "CustomResourceDefinition"
                    and spec["names"]["kind"] in GROUPS.get(spec["group"], ())
                ):
                    for version in spec["versions"]:
                        if version["served"] and STABLE.fullmatch(version["name"]):
                            found[f"{spec['group']}/{version['name']}/{spec['names']['kind']}"] = (
                                build_strict_crd_schema(version["schema"]["openAPIV3Schema"])
                            )
    return found


def build_strict_crd_schema(schema: Json) -> Json:
    """Makes a CRD's schema forbid unknown fields, except in `metadata`."""
    closed = _make_strict(schema)
    return {**closed, "properties": {**closed["properties"], "metadata": {"type": "object"}}}


def _make_strict(schema: Any) -> Any:
    """Converts a schema into a JSON schema for strict validation.

    An object may have only the listed fields, unless its schema says otherwise.
    """
    if not isinstance(schema, dict):
        return schema
    if "$ref" in schema:
        return {"$ref": "#/definitions/" + schema["$ref"].removeprefix(REFERENCE)}
    only = schema.get("allOf", [])
    if len(only) == 1 and "$ref" in only[0] and "properties" not in schema:
        # OpenAPI 3.0 wraps a reference in this way to give it a description.
        return _make_strict(only[0])
    if schema.get("x-kubernetes-int-or-string"):
        return {"type": ["integer", "string"]}
    kept: Json = {}
    for word in KEPT:
        if word in schema:
            value = schema[word]
            kept[word] = (
                [_make_strict(each) for each in value]
                if word in ("allOf", "anyOf", "oneOf")
                else value
            )
            if word in ("items", "not", "additionalProperties"):
                kept[word] = _make_strict(value)
    if schema.get("nullable") and isinstance(kept.get("type"), str):
        kept["type"] = [kept["type"], "null"]
    if "properties" in schema:
        kept["properties"] = {
            name: _make_strict(body) for name, body in schema["properties"].items()
        }
        if not schema.get("x-kubernetes-preserve-unknown-fields"):
            kept.setdefault("additionalProperties", False)
    return kept


if __name__ == "__main__":
    sys.exit(main())
