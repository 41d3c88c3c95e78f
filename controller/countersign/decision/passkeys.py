"""Which passkeys count: those of the page on which this cluster's reviewers sign (docs/page.md)."""

from collections.abc import Iterator
from dataclasses import dataclass
from datetime import datetime, timedelta

from countersign.api.types import ReviewerKey
from countersign.kube.durations import render_duration
from countersign.signatures.ssh_key import PublicKey


@dataclass(frozen=True, slots=True)
class Page:
    host: str
    """Each passkey is made for this host name."""
    username: str
    """Of the page's ServiceAccount."""
    keys_last: timedelta
    """The longest time for which a passkey is registered."""


def site_fault(key: PublicKey, page: Page | None) -> str:
    """Why this passkey does not count here; "" if it does, or if it is no passkey."""
    if not key.site or (page is not None and page.host == key.site):
        return ""
    ours = (
        f"this cluster's web UI is at {page.host}. Create a new passkey there"
        if page
        else "this cluster has no web UI. Use an SSH key"
    )
    return f"it is a passkey for {key.site}, but {ours}."


def passkey_errors(
    key: ReviewerKey, public: PublicKey, page: Page | None, now: datetime
) -> Iterator[str]:
    """What a Reviewer's new key must satisfy.

    With kubectl, signing ends when somebody's login does. A passkey needs no login, so it must
    expire.
    """
    if fault := site_fault(public, page):
        yield f"The key {key.name!r} cannot be registered: {fault}"
    elif (
        page is not None
        and public.site
        and (key.not_after is None or key.not_after > now + page.keys_last)
    ):
        yield (
            f"The key {key.name!r} is a passkey, which works without cluster credentials, so it must expire. "
            f"Set notAfter to a time within {render_duration(page.keys_last)}, and renew it while this person still works with you."
        )
