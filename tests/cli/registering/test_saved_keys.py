"""Reading public keys in every format in which people save them."""

import subprocess

import pytest

from countersign.cli.registering.saved_keys import extract_key_lines
from tests.support.sshkeygen import ACCEPTED, get_key_pair

KEY = "ssh-ed25519 AAAA Jörg's laptop"


@pytest.mark.parametrize("newline", ["\n", "\r\n"])
@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_key_files_with_bom_utf_16_or_crlf_are_read(encoding, newline):
    assert extract_key_lines(newline.join(("# mine", "", KEY, f" {KEY} ")).encode(encoding)) == [
        KEY,
        KEY,
    ]


@pytest.mark.parametrize("kind", ACCEPTED)
def test_putty_rfc_4716_key_is_converted_to_an_openssh_line(kind):
    """`ssh-keygen -e` writes the same format as PuTTY."""
    made = get_key_pair(kind)
    exported = subprocess.run(
        ["ssh-keygen", "-e", "-f", made.path], check=True, capture_output=True
    ).stdout
    [line] = extract_key_lines(exported)
    assert line.split()[:2] == made.public_key.split()[:2]
    assert "from OpenSSH" in line


def test_rfc_4716_header_with_a_continuation_line_is_parsed():
    """RFC 4716, section 3.3: a backslash at the end of a line continues the header on the next
    line.
    """
    data = get_key_pair("ed25519").public_key.split()[1]
    saved = f'---- BEGIN SSH2 PUBLIC KEY ----\nSubject: me\nComment: "a long \\\nname"\n{data[:50]}\n{data[50:]}\n---- END SSH2 PUBLIC KEY ----\n'
    assert extract_key_lines(f"{saved}{KEY}\n".encode()) == [f"ssh-ed25519 {data} a long name", KEY]


@pytest.mark.parametrize("data", ["", "AAAA", "no base64"])
def test_malformed_rfc_4716_key_is_returned_unchanged(data):
    saved = ["---- BEGIN SSH2 PUBLIC KEY ----", data, "---- END SSH2 PUBLIC KEY ----"]
    assert extract_key_lines("\n".join(saved).encode()) == [line for line in saved if line]


def test_invisible_characters_from_chat_apps_do_not_break_a_key():
    pasted = "\u200bssh-ed25519\u00a0AAAA\u00adC3\u202fdana@laptop\u200e"
    assert extract_key_lines(pasted.encode()) == ["ssh-ed25519 AAAAC3 dana@laptop"]
