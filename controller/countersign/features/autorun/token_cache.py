"""Caches an agent's credential between its commands, and briefly caches a failure to fetch it."""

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

from countersign.features.autorun.credential import CredentialRequest, NoCredentialError
from countersign.features.autorun.paths import get_autorun_dir
from countersign.features.autorun.plan import hash_content
from countersign.kube.document import Json
from countersign.kube.times import parse_time

# how many seconds a failure to get a token is cached; the next two are also in seconds
_RETRY_WINDOW: Final = 10.0
_EXPIRY_MARGIN: Final = 120.0
_MAX_CACHE_AGE: Final = 1800.0


@dataclass(slots=True)
class CachedCredential:
    """A cached credential, or the reason why none could be fetched. Times are Unix timestamps."""

    agent: str = ""
    status: Json = field(default_factory=dict)
    """The `status` of the ExecCredential."""
    failure: str = ""
    since: float = 0
    until: float = 0
    askers: dict[str, float] = field(default_factory=dict)
    """The processes that received this entry recently, each with the time."""


def get_cached_credential(
    request: CredentialRequest,
    caller_id: str,
    fetch_credential: Callable[[CredentialRequest], tuple[str, Json]],
    now: Callable[[], float],
) -> tuple[CachedCredential, bool]:
    """Returns the cached or newly fetched credential, and whether the result is a repetition.

    It is a repetition if this caller has just received a success too, or the same failure. kubectl
    calls five times after a failure. It also calls again if the API server rejects a token, for
    example after the ServiceAccount was recreated.

    If several processes call at once, only one fetches.
    """
    with _open_locked_cache_file(hash_content(repr(request))) as file:
        known = CachedCredential()
        with suppress(ValueError, TypeError):  # a newly created cache file is empty
            known = CachedCredential(**json.loads(file.read() if file else ""))
        askers = {each: at for each, at in known.askers.items() if now() - at < _RETRY_WINDOW}
        previous_failure = known.failure
        # Fetch if the entry has expired, or if a caller asks again: its token may have been
        # rejected. For a repeated call, an entry that was only just fetched is not fetched again.
        if not known.since <= now() < known.until or (
            caller_id in askers and now() - known.since > _RETRY_WINDOW
        ):
            known = _fetch_cache_entry(request, fetch_credential, now)
        known.askers = {**askers, caller_id: now()}
        if file:
            # if the disk is full, the next command fetches its own credential
            with suppress(OSError):
                file.truncate(0)
                file.write(json.dumps(asdict(known)).encode())
        return known, caller_id in askers and previous_failure == known.failure


def clear_credential_cache() -> None:
    for folder in _list_cache_dirs():
        shutil.rmtree(folder, ignore_errors=True)


def _fetch_cache_entry(
    request: CredentialRequest,
    fetch_credential: Callable[[CredentialRequest], tuple[str, Json]],
    now: Callable[[], float],
) -> CachedCredential:
    try:
        agent, status = fetch_credential(request)
    except NoCredentialError as error:
        return CachedCredential(request.agent, {}, str(error), now(), now() + _RETRY_WINDOW)
    ends = (
        parse_time(status["expirationTimestamp"]).timestamp()
        if status.get("expirationTimestamp")
        else float("inf")
    )
    return CachedCredential(
        agent, status, "", now(), min(ends - _EXPIRY_MARGIN, now() + _MAX_CACHE_AGE)
    )


def _list_cache_dirs() -> Iterator[Path]:
    """Yields a cache directory in the home directory, then a temporary one.

    A coding tool's sandbox may allow only the second, or neither.
    """
    yield get_autorun_dir() / "tokens"
    with suppress(FileNotFoundError):
        yield Path(tempfile.gettempdir(), f"countersign-tokens-{os.getuid()}")


@contextmanager
def _open_locked_cache_file(name: str) -> Iterator[IO[bytes] | None]:
    """Yields a locked file in a directory that only this user can access.

    Yields None if there is no such directory.
    """
    import fcntl  # noqa: PLC0415  # Windows has no fcntl, and `autorun` must still start there to report that it is unsupported

    for folder in _list_cache_dirs():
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
