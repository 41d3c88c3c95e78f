"""Sends notifications with apprise, which supports about 150 services.

apprise is imported only if an address is configured, because the import takes 0.3 s and 10 MB.
"""

import logging
import re
from typing import TYPE_CHECKING, Final
from urllib.parse import unquote

from countersign.operator.reports import Notification

if TYPE_CHECKING:
    from apprise import NotifyBase

# The timeout for sending one notification. The apprise library gives up earlier if a server is
# silent for 4 s.
_SEND_TIMEOUT_SECONDS: Final = 10.0
_UNKNOWN_SERVICE_ERROR: Final = (
    "is not a URL that apprise supports (https://appriseit.com/services)"
)
_UNESCAPED_CREDENTIALS_ERROR: Final = (
    "has a special character in its username or password, so another server might get the password: "
    "write @ as %40, / as %2F, # as %23, ? as %3F, : as %3A and % as %25"
)
# Matches a URL whose password has an unescaped delimiter: USER:PASS/WORD@HOST.
_UNESCAPED_CREDENTIALS: Final = re.compile(r"[^/?#@:]*:[^/?#@]*[/?#][^=]*[^/=]@(?P<host>[^/?#:=]*)")
# Matches a valid mail URL that only looks like one with an unescaped password:
# HOST:PORT/SOMEBODY@ELSEWHERE.
_MAIL_URL_WITH_PORT: Final = re.compile(r"mailtos?://[^/?#@:]*:(25|465|587|2525)/", re.IGNORECASE)
# Teams takes 28 kB. JSON's escapes can triple the text's size in UTF-8, and the title needs 3 kB.
_MAX_TEAMS_TEXT_BYTES: Final = 8000
# Only our own addresses look like this, because `escape_markup` replaces the colon in others' text.
_LINK_LINE: Final = re.compile(r"https://\S+")


class AppriseSender:
    """Implements `NotificationSender` with apprise."""

    def __init__(self) -> None:
        # Both libraries may log URLs that contain passwords: apprise logs URLs that it cannot
        # parse, and urllib3 logs all URLs at debug level.
        logging.getLogger("apprise").propagate = False
        logging.getLogger("urllib3").setLevel(logging.INFO)

    def check_url(self, url: str) -> str:
        service = self._build_apprise_service(url)
        if _has_unescaped_credentials(url, service.host if service else ""):
            return _UNESCAPED_CREDENTIALS_ERROR
        return "" if service else _UNKNOWN_SERVICE_ERROR

    def send(self, url: str, notification: Notification) -> str:
        from apprise import Apprise, NotifyFormat, NotifyType  # noqa: PLC0415  # Imported lazily: needed only if an address is configured

        service, fault = self._build_apprise_service(url), self.check_url(url)
        if service is None or fault:
            return fault
        sender = Apprise(asset=service.asset)
        sender.add(service)
        kind = NotifyType.WARNING if notification.is_warning else NotifyType(notification.tone)
        body = notification.text
        body_format = NotifyFormat.TEXT
        if _is_teams(service) and service.notify_format is NotifyFormat.MARKDOWN:
            body = _format_for_teams(body)
            body_format = NotifyFormat.MARKDOWN
        result = sender.notify(
            title=notification.title, body=body, notify_type=kind, body_format=body_format
        )
        return (
            ""
            if result
            else _redact_url_secrets(
                " ".join(entry.message for entry in result.logs()), url, service
            )
        )

    def _build_apprise_service(self, url: str) -> NotifyBase | None:
        from apprise import Apprise, AppriseAsset, OverflowMode  # noqa: PLC0415  # Imported lazily: needed only if an address is configured

        asset = AppriseAsset(
            app_id="Countersign",
            app_desc="Countersign",
            storage_mode="memory",
            service_timeout=_SEND_TIMEOUT_SECONDS,
        )
        service = Apprise.instantiate(url, asset=asset)
        if service is not None and service.overflow_mode is OverflowMode.UPSTREAM:
            # Some services reject messages that are too long
            service.overflow_mode = OverflowMode.TRUNCATE
            if _is_teams(service):
                service.overflow_mode = OverflowMode.SPLIT
                service.body_maxlen = _MAX_TEAMS_TEXT_BYTES
                service.maxlen_in_bytes = True
        return service


def _is_teams(service: NotifyBase) -> bool:
    from apprise.plugins.workflows import NotifyWorkflows  # noqa: PLC0415  # Imported lazily: needed only if an address is configured

    return isinstance(service, NotifyWorkflows)


def _format_for_teams(text: str) -> str:
    """Writes the text as Markdown for a card, which needs `[text](address)` and empty lines.

    apprise would escape the text with backslashes, which Teams shows on phones. It needs none,
    because `escape_markup` has made others' text inert.
    """
    lines = filter(None, text.splitlines())
    return "\n\n".join(
        f"[{line}]({line})" if _LINK_LINE.fullmatch(line) else line for line in lines
    )


def _has_unescaped_credentials(url: str, host: str | None) -> bool:
    """Returns whether the username or password contains an unescaped URL delimiter.

    apprise would then treat part of the password as the `host` (RFC 3986, section 3.2).
    """
    rest = url.partition("://")[2]
    login, at, _ = re.split("[/?#]", rest, maxsplit=1)[0].rpartition("@")
    if at:
        return "@" in login or login.count(":") > 1
    cut = _UNESCAPED_CREDENTIALS.match(rest)
    return cut is not None and cut["host"] != host and not _MAIL_URL_WITH_PORT.match(url)


def _redact_url_secrets(text: str, url: str, service: NotifyBase) -> str:
    """Removes from the text every part of the URL that apprise itself masks."""
    redacted_url = service.url(privacy=True)  # type: ignore[no-untyped-call]  # apprise has no type annotation for this method
    for part in re.findall(r"[^\s/:@?&=,]{4,}", url):
        if part not in redacted_url:
            text = text.replace(part, "…").replace(unquote(part), "…")
    return text or "no reason given"
