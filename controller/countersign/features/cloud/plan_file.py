"""Determines which state a Terraform or OpenTofu command works on.

`show -json` names neither the backend nor the workspace, so they are read from the saved plan: a
ZIP file whose member `tfplan` is a protobuf message (Terraform's planfile.proto). Only the settings
that locate a state leave this module, since a backend's other settings contain credentials.
"""

import json
import re
import zlib
from collections.abc import Iterator, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Final
from zipfile import BadZipFile, ZipFile

from countersign.kube.document import get_mapping, get_string

_STATE_LOCATION_KEYS: Final = (
    *("hostname", "organization", "name", "address", "storage_account_name", "container_name"),
    *("bucket", "workspace_key_prefix", "prefix", "key", "path", "workspace_dir"),
    *("namespace", "secret_suffix", "schema_name"),
)
# Matches `user:password@` and `?token=x` in `https://user:password@host/state?token=x`.
_URL_SECRETS: Final = re.compile(r"(?<=://)[^/]*@|\?.*")
# protobuf field numbers in Terraform's Plan and Backend messages
_BACKEND, _TYPE, _CONFIG, _WORKSPACE = 13, 1, 2, 3
_VARINT, _BYTES, _MORE = 0, 2, 0x80  # protobuf's wire types, and the continuation bit
_READ_ERRORS: Final = (OSError, ValueError, LookupError, BadZipFile, zlib.error, RuntimeError)


def is_saved_plan(file: Path) -> bool:
    """Returns whether the file is a saved plan.

    OpenTofu's encrypted plans count, although they cannot be distinguished from its encrypted state
    files.
    """
    with suppress(*_READ_ERRORS):
        if not file.is_file():
            return False
        with file.open("rb") as stream:
            if stream.read(22) == b'{"meta":{"key_provider':
                return True
        with ZipFile(file) as archive:
            return "tfplan" in archive.namelist()
    return False


def read_state_location_from_plan(file: Path) -> dict[str, str]:
    """Returns the plan's workspace, backend and lineage.

    Returns {} if the plan is encrypted or in an unknown format.
    """
    with suppress(*_READ_ERRORS), ZipFile(file) as archive:
        backend = dict(
            _iter_protobuf_fields(dict(_iter_protobuf_fields(archive.read("tfplan")))[_BACKEND])
        )
        config = backend.get(_CONFIG, b"")
        settings = {name: _find_msgpack_string(config, name) for name in _STATE_LOCATION_KEYS}
        lineage = get_string(json.loads(archive.read("tfstate")), "lineage")
        return {
            "workspace": backend[_WORKSPACE].decode(),
            "backend": _describe_backend(backend[_TYPE].decode(), settings),
            **({"lineage": lineage} if lineage else {}),
        }
    return {}


def read_state_location_from_dir(folder: Path, environment: Mapping[str, str]) -> dict[str, str]:
    """Returns the selected workspace, and the backend that `terraform init` has configured.

    Unset values are omitted.
    """
    data = folder / environment.get("TF_DATA_DIR", ".terraform")
    found = {"workspace": environment.get("TF_WORKSPACE", "")}
    with suppress(OSError, ValueError):
        found["workspace"] = found["workspace"] or (data / "environment").read_text("utf-8").strip()
    with suppress(OSError, ValueError):
        backend = get_mapping(json.loads((data / "terraform.tfstate").read_bytes()), "backend")
        config = {**get_mapping(backend, "config", "workspaces"), **get_mapping(backend, "config")}
        settings = {name: get_string(config, name) for name in _STATE_LOCATION_KEYS}
        found["backend"] = _describe_backend(get_string(backend, "type"), settings)
    return {key: value for key, value in found.items() if value}


def _describe_backend(backend_type: str, settings: Mapping[str, str]) -> str:
    named = (f"{name}={_URL_SECRETS.sub('', value)}" for name, value in settings.items() if value)
    return " ".join((backend_type, *named))


def _iter_protobuf_fields(message: bytes) -> Iterator[tuple[int, bytes]]:
    """The length-delimited fields of a protobuf message. Raises LookupError or ValueError."""
    at = 0

    def read_varint() -> int:
        nonlocal at
        value, shift = 0, 0
        while True:
            byte, at = message[at], at + 1
            value, shift = value | (byte & ~_MORE) << shift, shift + 7
            if byte < _MORE:
                return value

    while at < len(message):
        number, wire_type = divmod(read_varint(), 8)
        value = read_varint()
        if wire_type == _BYTES:
            yield number, message[at : at + value]
            at += value
        elif wire_type != _VARINT:
            raise ValueError(wire_type)


def _find_msgpack_string(packed: bytes, key: str) -> str:
    """The string under this key in MessagePack, at any depth; "" if there is none."""
    # A string of up to 31 bytes begins with the byte 0xA0 + its length. A longer one begins with
    # 0xD9 and one byte of length, or with 0xDA and two. A map's value directly follows its key.
    name = re.escape(bytes([0xA0 + len(key)]) + key.encode())
    found = re.search(name + rb"(?:([\xa0-\xbf])|\xd9(.)|\xda(..))", packed, re.DOTALL)
    if not found:
        return ""
    length = found[1][0] - 0xA0 if found[1] else int.from_bytes(found[2] or found[3])
    return packed[found.end() : found.end() + length].decode(errors="replace")
