"""Public keys in every form in which people save them."""

import subprocess

import pytest

from countersign.cli.saved_keys import key_lines
from tests.support.sshkeygen import ACCEPTED, pair

KEY = "ssh-ed25519 AAAA Jörg's laptop"


@pytest.mark.parametrize("newline", ["\n", "\r\n"])
@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_what_editors_and_powershell_write(encoding, newline):
    assert key_lines(newline.join(("# mine", "", KEY, f" {KEY} ")).encode(encoding)) == [KEY, KEY]


@pytest.mark.parametrize("kind", ACCEPTED)
def test_what_putty_writes(kind):
    """`ssh-keygen -e` writes the same."""
    made = pair(kind)
    exported = subprocess.run(
        ["ssh-keygen", "-e", "-f", made.path], check=True, capture_output=True
    ).stdout
    [line] = key_lines(exported)
    assert line.split()[:2] == made.public_key.split()[:2]
    assert "from OpenSSH" in line


def test_a_long_header_of_putty_s():
    """RFC 4716, section 3.3: a backslash ends a line that goes on."""
    data = pair("ed25519").public_key.split()[1]
    saved = f'---- BEGIN SSH2 PUBLIC KEY ----\nSubject: me\nComment: "a long \\\nname"\n{data[:50]}\n{data[50:]}\n---- END SSH2 PUBLIC KEY ----\n'
    assert key_lines(f"{saved}{KEY}\n".encode()) == [f"ssh-ed25519 {data} a long name", KEY]


@pytest.mark.parametrize("data", ["", "AAAA", "no base64"])
def test_a_broken_one_of_putty_s_stays_as_it_is(data):
    saved = ["---- BEGIN SSH2 PUBLIC KEY ----", data, "---- END SSH2 PUBLIC KEY ----"]
    assert key_lines("\n".join(saved).encode()) == [line for line in saved if line]


def test_spaces_that_a_chat_has_inserted_do_not_break_a_key():
    pasted = "\u200bssh-ed25519\u00a0AAAA\u00adC3\u202fdana@laptop\u200e"
    assert key_lines(pasted.encode()) == ["ssh-ed25519 AAAAC3 dana@laptop"]
