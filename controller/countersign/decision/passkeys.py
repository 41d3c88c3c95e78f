"""Checks passkeys: only those created for this cluster's web UI are valid.

See docs/administration/set-up-web-ui.md.
"""

from collections.abc import Iterator
from dataclasses import dataclass
from datetime import datetime, timedelta

from countersign.api.types import ReviewerKey
from countersign.kube.durations import render_duration
from countersign.signatures.ssh_key import PublicKey


@dataclass(frozen=True, slots=True)
class WebUiConfig:
    host: str
    """The web UI's host name. Each passkey is bound to it."""
    username: str
    """The username of the web UI's ServiceAccount."""
    max_passkey_lifetime: timedelta
    """How far in the future a passkey's `notAfter` may be when it is registered or renewed."""


def explain_foreign_passkey(key: PublicKey, web_ui: WebUiConfig | None) -> str:
    """Why this passkey is not valid for this cluster; "" if it is, or if the key is no passkey."""
    if not key.site:
        return ""
    if web_ui is None:
        ours = "this cluster has no web UI. Use an SSH key"
    elif web_ui.host != key.site:
        ours = f"this cluster's web UI is at {web_ui.host}. Create a new passkey there"
    else:
        return ""
    return f"it is a passkey for {key.site}, but {ours}."


def validate_new_passkey(
    reviewer_key: ReviewerKey,
    public_key: PublicKey,
    web_ui: WebUiConfig | None,
    now: datetime,
) -> Iterator[str]:
    """Yields the errors of one key of a Reviewer that is being written, if it is a passkey.

    A reviewer who approves with kubectl loses that ability with their cluster credentials. A
    passkey needs no cluster credentials, so it must expire.
    """
    if fault := explain_foreign_passkey(public_key, web_ui):
        yield f"The key {reviewer_key.name!r} cannot be registered: {fault}"
        return
    if web_ui is None or not public_key.site:
        return
    if reviewer_key.not_after is None or reviewer_key.not_after > now + web_ui.max_passkey_lifetime:
        yield (
            f"The key {reviewer_key.name!r} is a passkey, which works without cluster credentials, so it must expire. "
            f"Set notAfter to a time within {render_duration(web_ui.max_passkey_lifetime)}, and renew it while this person still works with you."
        )
