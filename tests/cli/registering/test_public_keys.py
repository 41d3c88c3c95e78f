"""Reading public keys from files and from Git hosting sites, with a real HTTPS server on loopback."""

import ssl
import threading
from datetime import UTC, datetime
from http.server import BaseHTTPRequestHandler, HTTPServer

import pytest

from countersign.cli.registering import public_keys
from countersign.cli.registering.public_keys import (
    KeyExpiry,
    build_new_key_entries,
    load_public_keys,
)
from countersign.kube.errors import CountersignError
from tests.support.authenticator import SoftwareAuthenticator
from tests.support.pems import FakeCertificateAuthority, generate_ec_key
from tests.support.sshkeygen import get_key_pair

BOB = get_key_pair("ed25519").public_key.split()
WORK = get_key_pair("ecdsa-256").public_key.split()
WEAK = get_key_pair("rsa-2048").public_key


def format_keys_without_comments(*parts):
    """Formats keys as Git hosting sites serve them, without comments."""
    return "".join(f"{' '.join(words[:2])}\n" for words in parts)


class GitHostHandler(BaseHTTPRequestHandler):
    def do_GET(self):
        match self.path:
            case "/bob.keys":
                self._send_response(200, format_keys_without_comments(BOB, WORK) + WEAK)
            case "/moved":
                self._send_response(302, "", Location="/bob.keys")
            case "/plain":
                self._send_response(302, "", Location="http://127.0.0.1:9/bob.keys")
            case "/large":
                self._send_response(200, "x" * 10**6)
            case "/login":
                self._send_response(200, "<!DOCTYPE html>\n<html>")
            case _:
                self._send_response(404, "")

    def _send_response(self, status, body, **headers):
        self.send_response(status)
        for name, value in headers.items():
            self.send_header(name, value)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        try:
            self.wfile.write(body.encode())
        except OSError:
            return  # the client disconnected because the response was too large

    def log_message(self, *_):
        """Suppresses the request log."""


@pytest.fixture
def forge(tmp_path, monkeypatch):
    issued = FakeCertificateAuthority().issue(generate_ec_key())
    (tmp_path / "server.pem").write_bytes(issued.chain + issued.key)
    (tmp_path / "authority.pem").write_bytes(issued.authority)
    monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "authority.pem"))
    monkeypatch.delenv("HTTPS_PROXY", raising=False)
    monkeypatch.delenv("https_proxy", raising=False)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(tmp_path / "server.pem")
    with HTTPServer(("127.0.0.1", 0), GitHostHandler) as server:
        server.socket = context.wrap_socket(server.socket, server_side=True)
        thread = threading.Thread(target=server.serve_forever, kwargs={"poll_interval": 0.01})
        thread.start()
        yield f"https://127.0.0.1:{server.server_port}"
        server.shutdown()
        thread.join()


@pytest.mark.parametrize("path", ["/bob.keys", "/moved"])
def test_keys_are_fetched_from_a_git_hosts_url_and_weak_ones_rejected(forge, path):
    found = load_public_keys(forge + path)
    assert [key.type for _, key in found.keys] == [BOB[0], WORK[0]]
    assert ["2048 bits" in sentence for sentence in found.errors] == [True]


@pytest.mark.parametrize(
    ("path", "says"),
    [
        ("/nobody.keys", "returned 404 .* Check the URL"),
        ("/plain", "which must use https"),
        ("/large", "longer than 64 KiB"),
        ("/login", "is a web page, perhaps one that asks for a login"),
    ],
)
def test_url_that_serves_no_keys_raises_a_specific_error(forge, path, says):
    with pytest.raises(CountersignError, match=says):
        load_public_keys(forge + path)


def test_fetching_keys_times_out(forge, monkeypatch):
    monkeypatch.setattr(public_keys, "_FETCH_TIMEOUT", 0.0001)
    with pytest.raises(CountersignError, match="cannot be read"):
        load_public_keys(f"{forge}/bob.keys")


def test_fetching_keys_from_a_server_with_an_untrusted_certificate_fails(forge, monkeypatch):
    monkeypatch.delenv("SSL_CERT_FILE")
    with pytest.raises(CountersignError, match="certificate verify failed"):
        load_public_keys(f"{forge}/bob.keys")


@pytest.mark.parametrize(
    "url", ["http://127.0.0.1:9/bob.keys", "file:///etc/passwd", "ftp://127.0.0.1/x"]
)
def test_keys_are_fetched_only_over_https(url):
    with pytest.raises(CountersignError, match="which must use https"):
        load_public_keys(url)


def test_key_file_is_deduplicated_and_the_key_is_named_after_its_comment(tmp_path):
    file = tmp_path / "bob.pub"
    file.write_text(
        f"# my keys\n\n{' '.join(BOB[:2])} bob's laptop (work)\n{format_keys_without_comments(BOB)}"
    )
    (only,) = load_public_keys(str(file)).keys
    assert build_new_key_entries([only], [], KeyExpiry("", "")) == [
        {"name": "bob-s-laptop-work", "publicKey": " ".join(BOB[:2])}
    ]


def test_missing_or_private_key_file_raises_a_clear_error(tmp_path):
    with pytest.raises(CountersignError, match="cannot be read: No such file"):
        load_public_keys(str(tmp_path / "absent"))
    with pytest.raises(CountersignError, match=r"~nobody1/bob\.pub cannot be read: No such file"):
        load_public_keys("~nobody1/bob.pub")
    with pytest.raises(
        CountersignError,
        match=r"ed25519 is a private key. Specify the public key instead: .*ed25519\.pub",
    ):
        load_public_keys(str(get_key_pair("ed25519").path))


@pytest.mark.parametrize(
    ("written", "says"),
    [
        ("", "there is no public key in it"),
        (f"{get_key_pair('ed25519').public_key}" * 1000, "is longer than 64 KiB"),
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
def test_content_commonly_mistaken_for_a_public_key_gets_a_specific_error(tmp_path, written, says):
    (tmp_path / "file").write_text(written)
    with pytest.raises(CountersignError, match=says):
        load_public_keys(str(tmp_path / "file"))


def test_registered_keys_are_skipped_and_new_keys_get_unique_names(tmp_path):
    file = tmp_path / "keys"
    file.write_text(
        format_keys_without_comments(BOB, WORK, get_key_pair("ed25519/other").public_key.split())
    )
    found = load_public_keys(str(file)).keys
    registered = [{"name": "ssh-ed25519", "publicKey": f"{' '.join(BOB[:2])} some comment"}]
    assert [
        each["name"] for each in build_new_key_entries(found, registered, KeyExpiry("", ""))
    ] == [
        "ecdsa-sha2-nistp256",
        "ssh-ed25519-2",
    ]


def test_passkey_is_given_as_a_key_line_and_gets_an_expiry_date():
    line = SoftwareAuthenticator("ecdsa", "countersign.example.com").public_key.replace(
        "ecdsa-sk of the tests", "passkey-bob"
    )
    (phone,) = build_new_key_entries(
        load_public_keys(line).keys,
        [],
        KeyExpiry.from_lifetime(None, datetime(2026, 12, 22, 7, 30, tzinfo=UTC)),
    )
    assert phone == {
        "name": "passkey-bob",
        "publicKey": " ".join(line.split()[:2]),
        "notAfter": "2027-03-22T00:00:00Z",
    }


def test_empty_key_list_error_points_to_the_signing_keys_url(monkeypatch):
    monkeypatch.setattr(public_keys, "_download_keys", lambda _: b"")
    with pytest.raises(CountersignError, match="ssh_signing_keys"):
        load_public_keys("https://forge.example/bob.keys")


@pytest.mark.parametrize("between", ["", " bob@laptop", " ", ",", "\\n"])
def test_two_keys_on_one_line_are_an_error(tmp_path, between):
    (tmp_path / "keys").write_text(" ".join(BOB[:2]) + between + " ".join(WORK[:2]))
    with pytest.raises(CountersignError, match="one line has several keys"):
        load_public_keys(str(tmp_path / "keys"))
