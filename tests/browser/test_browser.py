"""Tests for the browser harness that the web UI tests rely on: ssh-keygen accepts a browser's
signature, and the page checks detect problems.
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
from tests.browser.measuring import (
    find_accessibility_violations,
    measure_page_load,
    take_screenshots,
)
from tests.browser.people import HOST, PHONE
from tests.controlplane.errors import HarnessError
from tests.controlplane.progress import Progress
from tests.support import sshkeygen
from tests.support.authenticator import (
    Sshsig,
    build_signed_data,
    encode_ssh_mpint,
    encode_ssh_string,
    format_public_key_line,
)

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
        body = b"<!doctype html><body>" if self.path == "/blank" else PAGE
        self.send_response(200)
        self.send_header("Content-Type", "text/html")
        self.send_header("Content-Security-Policy", "default-src 'none'")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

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


def _sign_with_passkey(person, point: bytes, message: bytes) -> tuple[str, str]:
    """Returns the public key line and the armored signature, as specified in PROTOCOL.sshsig and
    PROTOCOL.u2f.
    """
    challenge = b64encode(build_signed_data(message, "tests")).decode()
    data, client, signature = map(b64decode, person.page.evaluate(SIGN, [HOST, challenge]))
    r, s = decode_dss_signature(signature)
    fields = [
        encode_ssh_string(encode_ssh_mpint(r) + encode_ssh_mpint(s)),
        data[32:37],
        encode_ssh_string(URL.rstrip("/")),
        encode_ssh_string(client),
        encode_ssh_string(data[37:]),
    ]
    key = b"".join(
        map(encode_ssh_string, (b"sk-ecdsa-sha2-nistp256@openssh.com", b"nistp256", point, HOST))
    )
    inner = encode_ssh_string("webauthn-sk-ecdsa-sha2-nistp256@openssh.com") + b"".join(fields)
    return format_public_key_line(key), Sshsig(key, inner, "tests").armored()


def test_ssh_keygen_accepts_passkey_signatures_of_two_concurrent_users(person) -> None:
    alice, bob = person(transport="usb"), person(PHONE, synced=True)
    for somebody in (alice, bob):
        somebody.page.goto(URL)
    points = [b64decode(somebody.page.evaluate(REGISTER, HOST)) for somebody in (alice, bob)]
    (key, armor), (other_key, _) = [
        _sign_with_passkey(somebody, point, b"yes")
        for somebody, point in zip((alice, bob), points, strict=True)
    ]
    assert sshkeygen.is_accepted_by_ssh_keygen(key, b"yes", armor, "tests")
    assert not sshkeygen.is_accepted_by_ssh_keygen(key, b"no", armor, "tests")
    assert not sshkeygen.is_accepted_by_ssh_keygen(other_key, b"yes", armor, "tests")
    assert [
        passkey["backupState"]
        for somebody in (alice, bob)
        for passkey in somebody.authenticator.passkeys()
    ] == [False, True]


def test_passkey_signing_requires_touch_and_user_verification(person) -> None:
    bob = person()
    bob.page.goto(URL)
    point = b64decode(bob.page.evaluate(REGISTER, HOST))
    bob.authenticator.set_user_presence(False)
    with pytest.raises(Error, match="NotAllowedError"):
        _sign_with_passkey(bob, point, b"yes")
    bob.authenticator.set_user_presence(True)
    bob.authenticator.set_user_verified(False)
    with pytest.raises(Error, match="NotAllowedError"):
        _sign_with_passkey(bob, point, b"yes")
    bob.authenticator.set_user_verified(True)
    assert _sign_with_passkey(bob, point, b"yes")


def test_browser_reaches_no_host_except_the_fake_ingress(person) -> None:
    answer = person().page.goto("https://example.org/")
    assert (answer.status, answer.server_addr()["ipAddress"]) == (502, "127.0.0.1")


def test_harness_measures_page_size_and_accessibility_and_takes_screenshots(
    person, tmp_path: Path
) -> None:
    page = person().page
    page.goto(URL)
    measured = measure_page_load(page)
    assert measured.transferred == len(PAGE) + 300
    assert 0 < measured.first_paint < 10_000
    assert find_accessibility_violations(page) == []
    page.evaluate("document.querySelector('main').append(document.createElement('button'))")
    assert find_accessibility_violations(page) == [
        "Buttons must have discernible text (button-name, critical): <button></button>"
    ]
    take_screenshots(page, tmp_path, "sign")
    # Bytes 17 to 24 of a PNG hold its width and height.
    sizes = {
        file.name: struct.unpack(">II", file.read_bytes()[16:24]) for file in tmp_path.iterdir()
    }
    assert sizes == {"sign-phone.png": (390, 844), "sign-desk.png": (1280, 800)}


def test_first_paint_is_awaited_despite_the_content_security_policy(person) -> None:
    page = person().page
    page.goto(f"{URL}blank")
    page.evaluate("setTimeout(() => document.body.append('Sign'), 300)")
    assert measure_page_load(page).first_paint >= 300


def test_missing_chromium_error_says_how_to_install_it(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("COUNTERSIGN_CHROMIUM", raising=False)
    monkeypatch.setattr(chromium, "NAMES", ())
    monkeypatch.setattr(chromium.platform, "machine", lambda: "riscv64")
    with pytest.raises(
        HarnessError, match=r"riscv64\. Install Chromium .* in COUNTERSIGN_CHROMIUM\.$"
    ):
        chromium.find_chromium(Progress(quiet=True))
