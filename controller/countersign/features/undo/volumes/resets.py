"""Keeps the operator from retaining the same volume in an endless loop.

Another program may keep undoing the retention (a *reset*), or the API server may reject the write.
The operator retains a volume three times. If that does not last, it tries once an hour. After a
rejected write, it waits 30 seconds.
"""

from collections.abc import Collection
from datetime import datetime, timedelta
from typing import Final, NamedTuple

from countersign.api.retained_volumes import Volume

_MAX_ATTEMPTS: Final = 3
_PAUSE_AFTER_RESETS: Final = timedelta(hours=1)
_PAUSE_AFTER_ERROR: Final = timedelta(seconds=30)


class _Attempts(NamedTuple):
    number: int
    last: datetime
    error: str = ""


class ResetTracker:
    def __init__(self) -> None:
        self._attempts: dict[str, _Attempts] = {}  # by the volume's UID

    def count_attempt(self, volume: Volume, now: datetime) -> None:
        self._attempts[volume.uid] = _Attempts(self._get_number(volume) + 1, now)

    def record_error(self, volume: Volume, error: str, now: datetime) -> None:
        self._attempts[volume.uid] = _Attempts(self._get_number(volume), now, error)

    def is_paused_after_error(self, volume: Volume, now: datetime) -> bool:
        attempts = self._attempts.get(volume.uid)
        return bool(attempts and attempts.error and now - attempts.last < _PAUSE_AFTER_ERROR)

    def is_paused_after_resets(self, volume: Volume, now: datetime) -> bool:
        attempts = self._attempts.get(volume.uid)
        if attempts is None or attempts.error:
            return False
        return attempts.number >= _MAX_ATTEMPTS and now - attempts.last < _PAUSE_AFTER_RESETS

    def explain_why_unretained(self, volume: Volume) -> str:
        """Why an unretained volume is not retained; "" if the operator has yet to try."""
        attempts = self._attempts.get(volume.uid)
        if attempts is None:
            return ""
        if attempts.error:
            return f"the API server rejected the change: {attempts.error}"
        if attempts.number < _MAX_ATTEMPTS:
            return ""
        return "another program keeps removing Countersign's label or annotation"

    def forget_old_attempts(self, unretained_uids: Collection[str], now: datetime) -> None:
        """Forget the volumes that have stayed retained for an hour, or that need no retaining."""
        self._attempts = {
            uid: attempts
            for uid, attempts in self._attempts.items()
            if uid in unretained_uids or now - attempts.last < _PAUSE_AFTER_RESETS
        }

    def _get_number(self, volume: Volume) -> int:
        attempts = self._attempts.get(volume.uid)
        if attempts is None:
            return 0
        return attempts.number
