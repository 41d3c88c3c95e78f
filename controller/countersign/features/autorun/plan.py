"""Changes to a person's files: shown first, written all or not at all, and recorded so that they
can be taken out.
"""

import json
import os
import tempfile
from collections.abc import Iterable
from contextlib import ExitStack
from dataclasses import asdict, dataclass, field
from hashlib import sha256
from pathlib import Path
from typing import Any

from countersign.features.autorun.paths import RECORD, own_folder, short
from countersign.kube.errors import CountersignError


@dataclass(frozen=True, slots=True)
class Edit:
    """What we did to one file. `values`: in settings, the keys, our value and the earlier one."""

    before: str | None
    digest: str
    values: list[Any] = field(default_factory=list)


@dataclass(slots=True)
class Record:
    """What the last `autorun` did."""

    agent: str = ""
    line: str = ""
    """Its arguments."""
    kubeconfigs: list[str] = field(default_factory=list)
    servers: list[str] = field(default_factory=list)
    wrapped: list[str] = field(default_factory=list)
    """Contexts, with --wrap-login. The same holds for `unwrapped`."""
    unwrapped: list[str] = field(default_factory=list)
    edits: dict[str, Edit] = field(default_factory=dict)

    def text(self) -> str:
        return json.dumps(asdict(self), indent=2)


def recorded() -> Record:
    """Empty if there is none. Raises CountersignError."""
    file = own_folder() / RECORD
    try:
        stored = json.loads(content(file) or "{}")
        return Record(
            **{
                **stored,
                "edits": {name: Edit(**edit) for name, edit in stored.get("edits", {}).items()},
            }
        )
    except (ValueError, TypeError, AttributeError):
        raise CountersignError(
            f"{short(file)} is damaged, or a newer plugin wrote it. Delete it, then run autorun again."
        ) from None


def content(file: Path) -> str | None:
    """None if there is no such file. Every byte can be written back. Raises CountersignError."""
    try:
        return file.read_bytes().decode(errors="surrogateescape")
    except (FileNotFoundError, NotADirectoryError):
        return None
    except OSError as error:
        raise CountersignError(
            f"{short(file)} cannot be read: {error.strerror}. Make it readable, then run autorun again."
        ) from None


def digest(text: str | None) -> str:
    return sha256((text or "").encode(errors="surrogateescape")).hexdigest()


class Plan:
    """The files as they will be. None stands for no file."""

    def __init__(self) -> None:
        self._found: dict[Path, str | None] = {}
        self._wanted: dict[Path, str | None] = {}
        self._told: dict[Path, list[str]] = {}

    def read(self, file: Path) -> str | None:
        if file not in self._found:
            self._found[file] = content(file)
        return self._wanted.get(file, self._found[file])

    def write(self, file: Path, text: str | None, told: Iterable[str]) -> None:
        """`told`: the change for the person. A diff would show the keys and tokens beside it."""
        self.read(file)
        self._wanted[file], self._told[file] = text, list(told)

    def changes(self) -> dict[Path, list[str]]:
        """In an order in which no setting ever names a missing file of ours."""
        files = [file for file, text in self._wanted.items() if text != self._found[file]]
        files.sort(
            key=lambda file: (
                0 if file.parent != own_folder() else 1 if self._wanted[file] is None else -1
            )
        )
        return {file: self._told[file] for file in files}

    def apply(self) -> None:
        """Raises CountersignError, after it has put back what it had written."""
        with ExitStack() as back:
            for file in self.changes():
                if content(file) != self._found[file]:
                    raise CountersignError(
                        f"Another program has just changed {short(file)}. Nothing was changed. Run autorun again."
                    )
                try:
                    _store(file, self._wanted[file])
                except OSError as error:
                    raise CountersignError(
                        f"{short(file)} cannot be written: {error.strerror}. Nothing was changed. Make it writable, then run autorun again."
                    ) from None
                back.callback(_store, file, self._found[file])
            back.pop_all()


def _store(file: Path, text: str | None) -> None:
    """In one step. A link stays a link, and a file keeps its mode; only the person can read a new
    one.
    """
    file = file.resolve()
    if text is None:
        file.unlink()
        return
    file.parent.mkdir(0o700, parents=True, exist_ok=True)
    handle, name = tempfile.mkstemp(dir=file.parent)
    try:
        with os.fdopen(handle, "wb") as stream:
            stream.write(text.encode(errors="surrogateescape"))
            stream.flush()
            os.fsync(handle)
        if file.exists():
            Path(name).chmod(file.stat().st_mode)
        Path(name).replace(file)
    finally:
        Path(name).unlink(missing_ok=True)
