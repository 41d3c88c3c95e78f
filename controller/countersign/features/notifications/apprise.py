"""Sends messages with apprise, which knows about 150 services.

It is only imported if there is an address, since that takes 0.3 s and 10 MB.
"""

import logging
import re
from typing import TYPE_CHECKING, Final
from urllib.parse import unquote

from countersign.operator.reports import News

if TYPE_CHECKING:
    from apprise import NotifyBase

_SECONDS: Final = 10.0  # for one message; apprise gives up earlier if a server is silent for 4 s
_UNKNOWN: Final = "is not a URL that apprise supports (https://appriseit.com/services)"
_ENDS_EARLY: Final = (
    "has a special character in its username or password, so another server might get the password: "
    "write @ as %40, / as %2F, # as %23, ? as %3F, : as %3A and % as %25"
)
# USER:PASS/WORD@HOST.
_CUT_LOGIN: Final = re.compile(r"[^/?#@:]*:[^/?#@]*[/?#][^=]*[^/=]@(?P<host>[^/?#:=]*)")
# HOST:PORT/SOMEBODY@ELSEWHERE.
_MAIL_TO: Final = re.compile(r"mailtos?://[^/?#@:]*:(25|465|587|2525)/", re.IGNORECASE)


class ApprisePost:
    """The `Post` port."""

    def __init__(self) -> None:
        # Both libraries may log URLs with passwords: apprise those that it cannot read, urllib3 all
        # of them on the level debug.
        logging.getLogger("apprise").propagate = False
        logging.getLogger("urllib3").setLevel(logging.INFO)

    def fault(self, url: str) -> str:
        service = self._service(url)
        if _ends_early(url, service.host if service else ""):
            return _ENDS_EARLY
        return "" if service else _UNKNOWN

    def send(self, url: str, news: News) -> str:
        from apprise import Apprise, NotifyFormat, NotifyType  # noqa: PLC0415  # needed only if there is an address

        service, fault = self._service(url), self.fault(url)
        if service is None or fault:
            return fault
        sender = Apprise(asset=service.asset)
        sender.add(service)
        kind = NotifyType.WARNING if news.waits else NotifyType.SUCCESS
        result = sender.notify(
            title=news.title, body=news.text, notify_type=kind, body_format=NotifyFormat.TEXT
        )
        return (
            ""
            if result
            else _without_secrets(" ".join(entry.message for entry in result.logs()), url, service)
        )

    def _service(self, url: str) -> "NotifyBase | None":
        from apprise import Apprise, AppriseAsset, OverflowMode  # noqa: PLC0415  # as above

        asset = AppriseAsset(
            app_id="Countersign",
            app_desc="Countersign",
            storage_mode="memory",
            service_timeout=_SECONDS,
        )
        service = Apprise.instantiate(url, asset=asset)
        if service is not None and service.overflow_mode is OverflowMode.UPSTREAM:
            service.overflow_mode = OverflowMode.TRUNCATE  # some services refuse what is too long
        return service


def _ends_early(url: str, host: str | None) -> bool:
    """Whether the username or password has a character that ends it (RFC 3986, section 3.2).
    apprise would take a part of the password for the `host`.
    """
    rest = url.partition("://")[2]
    login, at, _ = re.split("[/?#]", rest, maxsplit=1)[0].rpartition("@")
    if at:
        return "@" in login or login.count(":") > 1
    cut = _CUT_LOGIN.match(rest)
    return cut is not None and cut["host"] != host and not _MAIL_TO.match(url)


def _without_secrets(text: str, url: str, service: "NotifyBase") -> str:
    """Leaves out every part of the URL that apprise itself hides."""
    shown = service.url(privacy=True)  # type: ignore[no-untyped-call]  # apprise has no type there
    for part in re.findall(r"[^\s/:@?&=,]{4,}", url):
        if part not in shown:
            text = text.replace(part, "…").replace(unquote(part), "…")
    return text or "no reason given"
