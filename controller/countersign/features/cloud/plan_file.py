"""Which state a Terraform or OpenTofu command works on.

`show -json` names neither backend nor workspace, so they are read from the saved plan: a ZIP file
whose member `tfplan` is a protobuf message (Terraform's planfile.proto). Only settings that locate a
state leave this module, since a backend's other settings hold credentials.
"""

import json
import re
import zlib
from collections.abc import Iterator, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Final
from zipfile import BadZipFile, ZipFile

from countersign.kube.document import mapping, text

_LOCATING: Final = (
    *("hostname", "organization", "name", "address", "storage_account_name", "container_name"),
    *("bucket", "workspace_key_prefix", "prefix", "key", "path", "workspace_dir"),
    *("namespace", "secret_suffix", "schema_name"),
)
_URL_SECRETS: Final = re.compile(r"(?<=://)[^/]*@|\?.*")
_BACKEND, _TYPE, _CONFIG, _WORKSPACE = 13, 1, 2, 3  # field numbers of Plan and of Backend
_VARINT, _BYTES, _MORE = 0, 2, 0x80  # protobuf's wire types, and the continuation bit
_UNREADABLE: Final = (OSError, ValueError, LookupError, BadZipFile, zlib.error, RuntimeError)


def is_saved_plan(file: Path) -> bool:
    """OpenTofu's encrypted plans count, although they look like its encrypted states."""
    with suppress(*_UNREADABLE):
        if not file.is_file():
            return False
        with file.open("rb") as stream:
            if stream.read(22) == b'{"meta":{"key_provider':
                return True
        with ZipFile(file) as archive:
            return "tfplan" in archive.namelist()
    return False


def state_in_plan(file: Path) -> dict[str, str]:
    """Workspace, backend and lineage. Empty if the plan is encrypted, or in an unknown format."""
    with suppress(*_UNREADABLE), ZipFile(file) as archive:
        backend = dict(_fields(dict(_fields(archive.read("tfplan")))[_BACKEND]))
        config = backend.get(_CONFIG, b"")
        settings = {name: _packed_text(config, name) for name in _LOCATING}
        lineage = text(json.loads(archive.read("tfstate")), "lineage")
        return {
            "workspace": backend[_WORKSPACE].decode(),
            "backend": _describe(backend[_TYPE].decode(), settings),
            **({"lineage": lineage} if lineage else {}),
        }
    return {}


def state_in_folder(folder: Path, environment: Mapping[str, str]) -> dict[str, str]:
    """The selected workspace, and the backend that `init` has configured; each only if it is set."""
    data = folder / environment.get("TF_DATA_DIR", ".terraform")
    found = {"workspace": environment.get("TF_WORKSPACE", "")}
    with suppress(OSError, ValueError):
        found["workspace"] = found["workspace"] or (data / "environment").read_text("utf-8").strip()
    with suppress(OSError, ValueError):
        backend = mapping(json.loads((data / "terraform.tfstate").read_bytes()), "backend")
        config = {**mapping(backend, "config", "workspaces"), **mapping(backend, "config")}
        settings = {name: text(config, name) for name in _LOCATING}
        found["backend"] = _describe(text(backend, "type"), settings)
    return {key: value for key, value in found.items() if value}


def _describe(kind: str, settings: Mapping[str, str]) -> str:
    named = (f"{name}={_URL_SECRETS.sub('', value)}" for name, value in settings.items() if value)
    return " ".join((kind, *named))


def _fields(message: bytes) -> Iterator[tuple[int, bytes]]:
    """The length-delimited fields of a protobuf message. Raises LookupError or ValueError."""
    at = 0

    def varint() -> int:
        nonlocal at
        value, shift = 0, 0
        while True:
            byte, at = message[at], at + 1
            value, shift = value | (byte & ~_MORE) << shift, shift + 7
            if byte < _MORE:
                return value

    while at < len(message):
        number, wire_type = divmod(varint(), 8)
        value = varint()
        if wire_type == _BYTES:
            yield number, message[at : at + value]
            at += value
        elif wire_type != _VARINT:
            raise ValueError(wire_type)


def _packed_text(packed: bytes, key: str) -> str:
    """The string under this key in MessagePack, at any depth; "" if there is none."""
    name = re.escape(bytes([0xA0 + len(key)]) + key.encode())
    found = re.search(name + rb"(?:([\xa0-\xbf])|\xd9(.)|\xda(..))", packed, re.DOTALL)
    if not found:
        return ""
    length = found[1][0] - 0xA0 if found[1] else int.from_bytes(found[2] or found[3])
    return packed[found.end() : found.end() + length].decode(errors="replace")
