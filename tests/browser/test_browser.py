"""What the page's own tests stand on: a signature from a browser that ssh-keygen accepts, and
checks that find something.
"""

import struct
from base64 import b64decode, b64encode
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from threading import Thread

import pytest
from cryptography.hazmat.primitives.asymmetric.utils import decode_dss_signature
from playwright.sync_api import Error

from tests.browser import chromium
from tests.browser.measuring import loading, screenshots, violations
from tests.browser.people import HOST, PHONE
from tests.controlplane.errors import HarnessError
from tests.controlplane.progress import Progress
from tests.support import sshkeygen
from tests.support.authenticator import Sshsig, public_line, signed_data, ssh_mpint, ssh_string

PAGE = b"<!doctype html><html lang=en><meta name=viewport content='width=device-width'><title>Sign</title><main><h1>Sign</h1></main>"
URL = f"https://{HOST}/"
REGISTER = """async host => {
    const made = await navigator.credentials.create({publicKey: {
        rp: {id: host, name: "Countersign"},
        user: {id: new Uint8Array(8), name: "bob", displayName: "Bob"},
        challenge: new Uint8Array(32),
        pubKeyCredParams: [{type: "public-key", alg: -7}],
        authenticatorSelection: {residentKey: "required", userVerification: "required"},
    }});
    return btoa(String.fromCharCode(...new Uint8Array(made.response.getPublicKey()).slice(-65)));
}"""
SIGN = """async ([host, challenge]) => {
    const {response} = await navigator.credentials.get({publicKey: {
        rpId: host, challenge: Uint8Array.from(atob(challenge), letter => letter.charCodeAt()), userVerification: "required", timeout: 1000,
    }});
    return [response.authenticatorData, response.clientDataJSON, response.signature].map(part => btoa(String.fromCharCode(...new Uint8Array(part))));
}"""


class _Page(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        self.send_response(200)
        self.send_header("Content-Type", "text/html")
        self.send_header("Content-Security-Policy", "default-src 'none'")
        self.send_header("Content-Length", str(len(PAGE)))
        self.end_headers()
        self.wfile.write(PAGE)

    def log_message(self, *_: object) -> None:
        pass


@pytest.fixture(scope="module", autouse=True)
def _served(ingress) -> Iterator[None]:
    with ThreadingHTTPServer(("127.0.0.1", 0), _Page) as server:
        thread = Thread(target=server.serve_forever, args=(0.05,))
        thread.start()
        ingress.ports[HOST] = server.server_port
        yield
        server.shutdown()
        thread.join()


def _signed(person, point: bytes, message: bytes) -> tuple[str, str]:
    """The key's line and the armor, as in PROTOCOL.sshsig and PROTOCOL.u2f."""
    challenge = b64encode(signed_data(message, "tests")).decode()
    data, client, signature = map(b64decode, person.page.evaluate(SIGN, [HOST, challenge]))
    r, s = decode_dss_signature(signature)
    fields = [
        ssh_string(ssh_mpint(r) + ssh_mpint(s)),
        data[32:37],
        ssh_string(URL.rstrip("/")),
        ssh_string(client),
        ssh_string(data[37:]),
    ]
    key = b"".join(
        map(ssh_string, (b"sk-ecdsa-sha2-nistp256@openssh.com", b"nistp256", point, HOST))
    )
    inner = ssh_string("webauthn-sk-ecdsa-sha2-nistp256@openssh.com") + b"".join(fields)
    return public_line(key), Sshsig(key, inner, "tests").armored()


def test_ssh_keygen_accepts_what_two_people_sign_at_once(person) -> None:
    alice, bob = person(transport="usb"), person(PHONE, synced=True)
    for somebody in (alice, bob):
        somebody.page.goto(URL)
    points = [b64decode(somebody.page.evaluate(REGISTER, HOST)) for somebody in (alice, bob)]
    (key, armor), (other_key, _) = [
        _signed(somebody, point, b"yes")
        for somebody, point in zip((alice, bob), points, strict=True)
    ]
    assert sshkeygen.verifies(key, b"yes", armor, "tests")
    assert not sshkeygen.verifies(key, b"no", armor, "tests")
    assert not sshkeygen.verifies(other_key, b"yes", armor, "tests")
    assert [
        passkey["backupState"]
        for somebody in (alice, bob)
        for passkey in somebody.authenticator.passkeys()
    ] == [False, True]


def test_nobody_signs_without_a_touch_or_as_somebody_else(person) -> None:
    bob = person()
    bob.page.goto(URL)
    point = b64decode(bob.page.evaluate(REGISTER, HOST))
    bob.authenticator.touch(False)
    with pytest.raises(Error, match="NotAllowedError"):
        _signed(bob, point, b"yes")
    bob.authenticator.touch(True)
    bob.authenticator.verify(False)
    with pytest.raises(Error, match="NotAllowedError"):
        _signed(bob, point, b"yes")
    bob.authenticator.verify(True)
    assert _signed(bob, point, b"yes")


def test_no_other_host_is_reached(person) -> None:
    answer = person().page.goto("https://example.org/")
    assert (answer.status, answer.server_addr()["ipAddress"]) == (502, "127.0.0.1")


def test_what_a_page_weighs_and_whom_it_shuts_out(person, tmp_path: Path) -> None:
    page = person().page
    page.goto(URL)
    measured = loading(page)
    assert measured.transferred == len(PAGE) + 300
    assert 0 < measured.first_paint < 10_000
    assert violations(page) == []
    page.evaluate("document.querySelector('main').append(document.createElement('button'))")
    assert violations(page) == [
        "Buttons must have discernible text (button-name, critical): <button></button>"
    ]
    screenshots(page, tmp_path, "sign")
    # The size stands in a PNG's 17th to 24th byte.
    sizes = {
        file.name: struct.unpack(">II", file.read_bytes()[16:24]) for file in tmp_path.iterdir()
    }
    assert sizes == {"sign-phone.png": (390, 844), "sign-desk.png": (1280, 800)}


def test_without_a_browser_the_message_names_the_remedy(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("COUNTERSIGN_CHROMIUM", raising=False)
    monkeypatch.setattr(chromium, "NAMES", ())
    monkeypatch.setattr(chromium.platform, "machine", lambda: "riscv64")
    with pytest.raises(
        HarnessError, match=r"riscv64\. Install Chromium .* in COUNTERSIGN_CHROMIUM\.$"
    ):
        chromium.find(Progress(quiet=True))
