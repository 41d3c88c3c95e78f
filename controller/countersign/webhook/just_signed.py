"""Change requests that somebody has just signed."""

from typing import Final

from countersign.kube.api import Clock

_JUST: Final = 1.0
"""Seconds. A watch delivers an Approval within milliseconds."""


class JustSigned:
    """Memory may not have a new Approval yet.

    So the webhook looks live at these requests before it refuses the change again.
    """

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._signed: dict[str, float] = {}

    def add(self, request: str) -> None:
        now = self._clock.monotonic()
        self._signed = {name: at for name, at in self._signed.items() if now - at < _JUST} | {
            request: now
        }

    def __contains__(self, request: str) -> bool:
        return self._clock.monotonic() - self._signed.get(request, float("-inf")) < _JUST
