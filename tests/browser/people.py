"""Simulated browser users. Each has their own page and WebAuthn authenticator."""

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from typing import Any, Final, Literal

from playwright.sync_api import Browser, Page, sync_playwright

from tests.browser import chromium
from tests.browser.ingress import Ingress
from tests.controlplane.progress import Progress

HOST: Final = "countersign.example.com"
PHONE: Final = {
    "viewport": {"width": 390, "height": 844},
    "color_scheme": "dark",
    "is_mobile": True,
    "has_touch": True,
}
DESK: Final = {"viewport": {"width": 1280, "height": 800}, "color_scheme": "light"}


class Authenticator:
    """A virtual WebAuthn authenticator for one page. With `verified`, the user passes its
    fingerprint or PIN check. With `synced`, it copies its passkeys to other devices.
    """

    def __init__(
        self,
        page: Page,
        transport: Literal["internal", "usb"] = "internal",
        *,
        verified: bool = True,
        synced: bool = False,
    ) -> None:
        self._devtools = page.context.new_cdp_session(page)
        self._devtools.send("WebAuthn.enable")
        options = {
            "protocol": "ctap2",
            "transport": transport,
            "hasResidentKey": True,
            "hasUserVerification": True,
            "isUserVerified": verified,
            "defaultBackupEligibility": synced,
            "defaultBackupState": synced,
        }
        self._id = self._devtools.send("WebAuthn.addVirtualAuthenticator", {"options": options})[
            "authenticatorId"
        ]

    def set_user_presence(self, somebody: bool) -> None:
        """Sets whether a user touches the authenticator from now on.

        Without a touch, the page waits until its own timeout.
        """
        self._send("setAutomaticPresenceSimulation", enabled=somebody)

    def set_user_verified(self, verified: bool) -> None:
        self._send("setUserVerified", isUserVerified=verified)

    def passkeys(self) -> list[dict[str, Any]]:
        return self._send("getCredentials")["credentials"]

    def _send(self, command: str, **arguments: Any) -> dict[str, Any]:
        return self._devtools.send(
            f"WebAuthn.{command}", {"authenticatorId": self._id, **arguments}
        )


class Person:
    """`screen` is DESK or PHONE, and may hold any other setting of Playwright's browser contexts.

    The other arguments go to the Authenticator.
    """

    def __init__(
        self, browser: Browser, screen: Mapping[str, Any] = DESK, **authenticator: Any
    ) -> None:
        self.page = browser.new_context(**screen).new_page()
        self.authenticator = Authenticator(self.page, **authenticator)


@contextmanager
def launch_browser(ingress: Ingress) -> Iterator[Browser]:
    """Launches a browser that resolves every host name to this Ingress, so it reaches no other
    host.

    `localhost` is still this machine.
    """
    rules = f"MAP * 127.0.0.1:{ingress.server_address[1]}, EXCLUDE localhost"
    arguments = [
        f"--host-resolver-rules={rules}",
        f"--ignore-certificate-errors-spki-list={ingress.fingerprint}",
        "--disable-quic",
    ]
    program = chromium.find_chromium(Progress())
    with (
        sync_playwright() as driver,
        driver.chromium.launch(executable_path=program, args=arguments) as browser,
    ):
        yield browser
