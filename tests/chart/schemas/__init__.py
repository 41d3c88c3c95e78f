"""Validates objects against strict JSON schemas of the Kubernetes API, which
tests/chart/make_schemas.py generates.

The schemas are for the oldest and the newest supported version. The versions in between accept
whatever both accept.
"""

import json
from functools import cache
from pathlib import Path
from typing import Any, Final

from jsonschema import Draft7Validator

Json = dict[str, Any]

FOLDER: Final = Path(__file__).parent
VERSIONS: Final = ("1.34", "1.36")
EXTENSIONS: Final = FOLDER / "extensions.json"


@cache
def _read_json(file: Path) -> Json:
    content: Json = json.loads(file.read_text())
    return content


@cache
def _load_definitions(version: str) -> Json:
    """Returns all definitions of a version: those of the oldest version, with each later version's
    changes applied. Null means removed.
    """
    found = dict(_read_json(EXTENSIONS)["definitions"])
    for each in VERSIONS[: VERSIONS.index(version) + 1]:
        found |= _read_json(FOLDER / f"{each}.json")["definitions"]
    return {name: body for name, body in found.items() if body is not None}


@cache
def _build_validator(version: str, kind: str) -> Draft7Validator | None:
    kinds = {**_read_json(FOLDER / f"{version}.json")["kinds"], **_read_json(EXTENSIONS)["kinds"]}
    if kind not in kinds:
        return None
    return Draft7Validator(
        {"$ref": f"#/definitions/{kinds[kind]}", "definitions": _load_definitions(version)}
    )


def find_schema_errors(version: str, document: Json, custom: Json | None = None) -> list[str]:
    """Returns what that version's API server would reject in the document, as PATH: REASON.
    `custom` holds the schemas of custom resources by GROUP/VERSION/KIND.
    """
    kind = f"{document['apiVersion']}/{document['kind']}"
    validator = (
        Draft7Validator(custom[kind])
        if custom and kind in custom
        else _build_validator(version, kind)
    )
    name = f"{document['kind']} {document['metadata']['name']}"
    if validator is None:
        return [f"{name}: Kubernetes {version} serves no {kind}, or it is not in make_schemas.py"]
    return [
        f"{name} {error.json_path}: {error.message}" for error in validator.iter_errors(document)
    ]
