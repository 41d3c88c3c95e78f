"""Remembers an agent's credential between its commands, and a failure for a moment."""

import json
import os
import shutil
import stat
import tempfile
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import IO, Final

from countersign.features.autorun.credential import NoLoginError, Wanted
from countersign.features.autorun.paths import own_folder
from countersign.features.autorun.plan import digest
from countersign.kube.document import Json
from countersign.kube.times import parse_time

_MOMENT: Final = 10.0  # seconds, as the next two
_MARGIN: Final = 120.0
_LONGEST: Final = 1800.0


@dataclass(slots=True)
class Answer:
    """A credential, or why there is none. Times are Unix times."""

    agent: str = ""
    status: Json = field(default_factory=dict)
    """The credential."""
    failure: str = ""
    since: float = 0
    until: float = 0
    askers: dict[str, float] = field(default_factory=dict)
    """The processes that got it lately."""


def answer(
    wanted: Wanted,
    asker: str,
    fetch: Callable[[Wanted], tuple[str, Json]],
    now: Callable[[], float],
) -> tuple[Answer, bool]:
    """The answer, and whether this process has just got the same one.

    Of many that ask at once, one fetches.

    kubectl asks five times after a failure. It also asks again if the API server refuses a token,
    such as one of a recreated account.
    """
    with _locked(digest(repr(wanted))) as file:
        known = Answer()
        with suppress(ValueError, TypeError):  # a new file is empty
            known = Answer(**json.loads(file.read() if file else ""))
        askers = {each: at for each, at in known.askers.items() if now() - at < _MOMENT}
        told = known.failure
        if not known.since <= now() < known.until or (
            asker in askers and now() - known.since > _MOMENT
        ):
            known = _fetched(wanted, fetch, now)
        known.askers = {**askers, asker: now()}
        if file:
            with suppress(OSError):  # with a full disk, the next command fetches its own
                file.truncate(0)
                file.write(json.dumps(asdict(known)).encode())
        return known, asker in askers and told == known.failure


def forget() -> None:
    for folder in _folders():
        shutil.rmtree(folder, ignore_errors=True)


def _fetched(
    wanted: Wanted, fetch: Callable[[Wanted], tuple[str, Json]], now: Callable[[], float]
) -> Answer:
    try:
        agent, status = fetch(wanted)
    except NoLoginError as error:
        return Answer(wanted.agent, {}, str(error), now(), now() + _MOMENT)
    ends = (
        parse_time(status["expirationTimestamp"]).timestamp()
        if status.get("expirationTimestamp")
        else float("inf")
    )
    return Answer(agent, status, "", now(), min(ends - _MARGIN, now() + _LONGEST))


def _folders() -> Iterator[Path]:
    """A tool's sandbox may allow only the second, or neither."""
    yield own_folder() / "tokens"
    with suppress(FileNotFoundError):
        yield Path(tempfile.gettempdir(), f"countersign-tokens-{os.getuid()}")


@contextmanager
def _locked(name: str) -> Iterator[IO[bytes] | None]:
    """A file in a folder that only this user can enter. None if there is no such place."""
    import fcntl  # noqa: PLC0415  # Windows lacks it, and `autorun` has to say so there

    for folder in _folders():
        try:
            folder.mkdir(0o700, exist_ok=True)
            found = folder.lstat()
            if (
                not stat.S_ISDIR(found.st_mode)
                or found.st_uid != os.getuid()
                or found.st_mode & 0o077
            ):
                continue
            handle = os.open(folder / name, os.O_RDWR | os.O_CREAT | os.O_APPEND, 0o600)
        except OSError:
            continue
        with os.fdopen(handle, "r+b", buffering=0) as file:
            fcntl.flock(file, fcntl.LOCK_EX)
            yield file
        return
    yield None
