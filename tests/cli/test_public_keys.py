"""Keys from files, and from the pages of forges: a real HTTPS server on loopback."""

import ssl
import threading
from datetime import UTC, datetime
from http.server import BaseHTTPRequestHandler, HTTPServer

import pytest

from countersign.cli import public_keys
from countersign.cli.public_keys import Expiry, entries, keys_at
from countersign.kube.errors import CountersignError
from tests.support.authenticator import SoftwareAuthenticator
from tests.support.pems import Authority, ec_key
from tests.support.sshkeygen import pair

BOB = pair("ed25519").public_key.split()
WORK = pair("ecdsa-256").public_key.split()
WEAK = pair("rsa-2048").public_key


def bare(*parts):
    """As forges serve them, without comments."""
    return "".join(f"{' '.join(words[:2])}\n" for words in parts)


class Forge(BaseHTTPRequestHandler):
    def do_GET(self):
        match self.path:
            case "/bob.keys":
                self._answer(200, bare(BOB, WORK) + WEAK)
            case "/moved":
                self._answer(302, "", Location="/bob.keys")
            case "/plain":
                self._answer(302, "", Location="http://127.0.0.1:9/bob.keys")
            case "/large":
                self._answer(200, "x" * 10**6)
            case "/login":
                self._answer(200, "<!DOCTYPE html>\n<html>")
            case _:
                self._answer(404, "")

    def _answer(self, status, body, **headers):
        self.send_response(status)
        for name, value in headers.items():
            self.send_header(name, value)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        try:
            self.wfile.write(body.encode())
        except OSError:
            return  # whoever asked has gone: the page was too large

    def log_message(self, *_):
        """Say nothing: the tests do."""


@pytest.fixture
def forge(tmp_path, monkeypatch):
    issued = Authority().issue(ec_key())
    (tmp_path / "server.pem").write_bytes(issued.chain + issued.key)
    (tmp_path / "authority.pem").write_bytes(issued.authority)
    monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "authority.pem"))
    monkeypatch.delenv("HTTPS_PROXY", raising=False)
    monkeypatch.delenv("https_proxy", raising=False)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(tmp_path / "server.pem")
    with HTTPServer(("127.0.0.1", 0), Forge) as server:
        server.socket = context.wrap_socket(server.socket, server_side=True)
        thread = threading.Thread(target=server.serve_forever, kwargs={"poll_interval": 0.01})
        thread.start()
        yield f"https://127.0.0.1:{server.server_port}"
        server.shutdown()
        thread.join()


@pytest.mark.parametrize("path", ["/bob.keys", "/moved"])
def test_the_page_of_a_forge(forge, path):
    found = keys_at(forge + path)
    assert [key.type for _, key in found.keys] == [BOB[0], WORK[0]]
    assert ["2048 bits" in sentence for sentence in found.refused] == [True]


@pytest.mark.parametrize(
    ("path", "says"),
    [
        ("/nobody.keys", "returned 404 .* Check the URL"),
        ("/plain", "which must use https"),
        ("/large", "longer than 64 KiB"),
        ("/login", "is a web page, perhaps one that asks for a login"),
    ],
)
def test_what_is_no_page_of_keys(forge, path, says):
    with pytest.raises(CountersignError, match=says):
        keys_at(forge + path)


def test_a_page_that_never_ends(forge, monkeypatch):
    monkeypatch.setattr(public_keys, "_SECONDS", 0.0001)
    with pytest.raises(CountersignError, match="cannot be read"):
        keys_at(f"{forge}/bob.keys")


def test_a_server_that_nobody_vouches_for(forge, monkeypatch):
    monkeypatch.delenv("SSL_CERT_FILE")
    with pytest.raises(CountersignError, match="certificate verify failed"):
        keys_at(f"{forge}/bob.keys")


@pytest.mark.parametrize(
    "url", ["http://127.0.0.1:9/bob.keys", "file:///etc/passwd", "ftp://127.0.0.1/x"]
)
def test_only_https_is_read(url):
    with pytest.raises(CountersignError, match="which must use https"):
        keys_at(url)


def test_a_file(tmp_path):
    file = tmp_path / "bob.pub"
    file.write_text(f"# my keys\n\n{' '.join(BOB[:2])} bob's laptop (work)\n{bare(BOB)}")
    (only,) = keys_at(str(file)).keys
    assert entries([only], [], Expiry("", "")) == [
        {"name": "bob-s-laptop-work", "publicKey": " ".join(BOB[:2])}
    ]


def test_a_file_without_keys(tmp_path):
    with pytest.raises(CountersignError, match="cannot be read: No such file"):
        keys_at(str(tmp_path / "absent"))
    with pytest.raises(CountersignError, match=r"~nobody1/bob\.pub cannot be read: No such file"):
        keys_at("~nobody1/bob.pub")
    with pytest.raises(
        CountersignError,
        match=r"ed25519 is a private key. Specify the public key instead: .*ed25519\.pub",
    ):
        keys_at(str(pair("ed25519").path))


@pytest.mark.parametrize(
    ("written", "says"),
    [
        ("", "there is no public key in it"),
        (f"{pair('ed25519').public_key}" * 1000, "is longer than 64 KiB"),
        ("<!DOCTYPE html>\n<html>", "is a web page"),
        (
            "PuTTY-User-Key-File-3: ssh-ed25519\nEncryption: none\n",
            "is a private key. Open it in PuTTYgen",
        ),
        (
            "-----BEGIN PUBLIC KEY-----\nMIIB\n-----END PUBLIC KEY-----\n",
            "`ssh-keygen -i -f FILE` prints the line .of a PEM file with -m PKCS8",
        ),
        ("-----BEGIN PGP PUBLIC KEY BLOCK-----\n\nmDME\n", "this is a PGP key"),
    ],
)
def test_what_else_people_take_for_a_public_key(tmp_path, written, says):
    (tmp_path / "file").write_text(written)
    with pytest.raises(CountersignError, match=says):
        keys_at(str(tmp_path / "file"))


def test_keys_are_registered_once_and_under_names_of_their_own(tmp_path):
    file = tmp_path / "keys"
    file.write_text(bare(BOB, WORK, pair("ed25519/other").public_key.split()))
    found = keys_at(str(file)).keys
    registered = [{"name": "ssh-ed25519", "publicKey": f"{' '.join(BOB[:2])} some comment"}]
    assert [each["name"] for each in entries(found, registered, Expiry("", ""))] == [
        "ecdsa-sha2-nistp256",
        "ssh-ed25519-2",
    ]


def test_a_passkey_comes_as_a_line_and_expires():
    line = SoftwareAuthenticator("ecdsa", "countersign.example.com").public_key.replace(
        "ecdsa-sk of the tests", "passkey-bob"
    )
    (phone,) = entries(
        keys_at(line).keys, [], Expiry.of(None, datetime(2026, 12, 22, 7, 30, tzinfo=UTC))
    )
    assert phone == {
        "name": "passkey-bob",
        "publicKey": " ".join(line.split()[:2]),
        "notAfter": "2027-03-22T00:00:00Z",
    }


def test_an_empty_page_names_where_signing_keys_are(monkeypatch):
    monkeypatch.setattr(public_keys, "_fetched", lambda _: b"")
    with pytest.raises(CountersignError, match="ssh_signing_keys"):
        keys_at("https://forge.example/bob.keys")
