"""Plans changes to the user's files.

The changes are shown first, applied all or not at all, and recorded so that they can be reverted.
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

from countersign.features.autorun.paths import RECORD, abbreviate_home_path, get_autorun_dir
from countersign.kube.errors import CountersignError


@dataclass(frozen=True, slots=True)
class RecordedEdit:
    """What `autorun` did to one file.

    For a settings file, `values` lists each key path with the new and the previous value.
    """

    before: str | None
    digest: str
    values: list[Any] = field(default_factory=list)


@dataclass(slots=True)
class AutorunRecord:
    """What the last `autorun` did."""

    agent: str = ""
    line: str = ""
    """The command-line arguments of that `autorun` call."""
    kubeconfigs: list[str] = field(default_factory=list)
    servers: list[str] = field(default_factory=list)
    wrapped: list[str] = field(default_factory=list)
    """The contexts that --wrap-login has wrapped. `unwrapped` lists those that it could not."""
    unwrapped: list[str] = field(default_factory=list)
    edits: dict[str, RecordedEdit] = field(default_factory=dict)

    def to_json(self) -> str:
        return json.dumps(asdict(self), indent=2)


def load_saved_autorun_state() -> AutorunRecord:
    """Returns the record of the last `autorun`, or an empty record if there is none.

    Raises CountersignError.
    """
    file = get_autorun_dir() / RECORD
    try:
        stored = json.loads(read_file_if_exists(file) or "{}")
        return AutorunRecord(
            **{
                **stored,
                "edits": {
                    name: RecordedEdit(**edit) for name, edit in stored.get("edits", {}).items()
                },
            }
        )
    except ValueError, TypeError, AttributeError:
        raise CountersignError(
            f"{abbreviate_home_path(file)} is damaged, or a newer plugin wrote it. Delete it, then run autorun again."
        ) from None


def read_file_if_exists(file: Path) -> str | None:
    """Returns the file's content, or None if the file does not exist.

    The content is decoded losslessly, so that it can be written back. Raises CountersignError.
    """
    try:
        return file.read_bytes().decode(errors="surrogateescape")
    except FileNotFoundError, NotADirectoryError:
        return None
    except OSError as error:
        raise CountersignError(
            f"{abbreviate_home_path(file)} cannot be read: {error.strerror}. Make it readable, then run autorun again."
        ) from None


def hash_content(text: str | None) -> str:
    return sha256((text or "").encode(errors="surrogateescape")).hexdigest()


class FileChangePlan:
    """The planned content of each file. None means that the file does not exist."""

    def __init__(self) -> None:
        self._original: dict[Path, str | None] = {}
        self._planned: dict[Path, str | None] = {}
        self._summaries: dict[Path, list[str]] = {}

    def read_planned_content(self, file: Path) -> str | None:
        if file not in self._original:
            self._original[file] = read_file_if_exists(file)
        return self._planned.get(file, self._original[file])

    def stage_write(self, file: Path, text: str | None, summary: Iterable[str]) -> None:
        """Plans to write the file, or to delete it if `text` is None.

        `summary` describes the change to the user, since a diff would reveal nearby keys and
        tokens.
        """
        self.read_planned_content(file)
        self._planned[file], self._summaries[file] = text, list(summary)

    def list_changes(self) -> dict[Path, list[str]]:
        """Returns the changed files with their summaries, in the order in which to write them.

        In that order, no setting ever refers to a missing `autorun` file.
        """

        def rank(file: Path) -> int:
            if file.parent != get_autorun_dir():
                return 1  # The user's files refer to those of `autorun`.
            is_deleted = self._planned[file] is None
            return 2 if is_deleted else 0

        files = [file for file, text in self._planned.items() if text != self._original[file]]
        files.sort(key=rank)
        return {file: self._summaries[file] for file in files}

    def apply_changes(self) -> None:
        """Writes all planned changes.

        On failure, it restores the files that were already written, and raises CountersignError.
        """
        with ExitStack() as back:
            for file in self.list_changes():
                if read_file_if_exists(file) != self._original[file]:
                    raise CountersignError(
                        f"Another program has just changed {abbreviate_home_path(file)}. Nothing was changed. Run autorun again."
                    )
                try:
                    _write_atomically(file, self._planned[file])
                except OSError as error:
                    raise CountersignError(
                        f"{abbreviate_home_path(file)} cannot be written: {error.strerror}. Nothing was changed. Make it writable, then run autorun again."
                    ) from None
                back.callback(_write_atomically, file, self._original[file])
            back.pop_all()


def _write_atomically(file: Path, text: str | None) -> None:
    """Writes the file atomically, or deletes it if `text` is None.

    Symlinks and file modes are preserved, and a new file is readable only by the user.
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
