"""A person's keys, found and used by the real ssh programs."""

import os
import signal
import socket
import subprocess
import sys
from contextlib import contextmanager
from pathlib import Path

import pytest

from countersign.cli import ssh
from countersign.cli.ssh import OwnKey, data_of, own_key, own_keys, sign
from countersign.kube.errors import CountersignError
from tests.support import sshkeygen
from tests.support.conversation import converse
from tests.support.sshkeygen import make_pair, pair

NAMESPACE = "approve@kube-countersign.dev"


@pytest.fixture
def home(tmp_path, monkeypatch):
    (tmp_path / ".ssh").mkdir()
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.delenv("SSH_AUTH_SOCK", raising=False)
    return tmp_path


@contextmanager
def ssh_agent(address, *added):
    """One that has these keys. `-c` among them: it asks before it signs, and nobody answers."""
    environment = {"PATH": os.environ["PATH"], "SSH_ASKPASS": "/bin/false"}
    with subprocess.Popen(
        ["ssh-agent", "-D", "-a", address], stdout=subprocess.PIPE, env=environment
    ) as process:
        try:
            process.stdout.readline()  # it listens now
            subprocess.run(
                ["ssh-add", "-q", *added],
                check=True,
                env={**environment, "SSH_AUTH_SOCK": str(address)},
            )
            yield address
        finally:
            process.terminate()


def signs(key):
    return sshkeygen.verifies(key.line, b"text\n", sign("text\n", NAMESPACE, key), NAMESPACE)


def test_keys_of_the_home_folder_and_of_git(home):
    make_pair(home / ".ssh/id_ed25519", "-t", "ed25519")
    make_pair(home / "work", "-t", "ed25519")
    (home / ".gitconfig").write_text("[user]\n  signingkey = ~/work\n")
    assert [key.file for key in own_keys().keys] == [home / ".ssh/id_ed25519", home / "work"]


@pytest.mark.parametrize(
    "key",
    [
        "key::ssh-ed25519 AAAA",
        f"ssh-rsa {'A' * 400} me",
        "0A1B2C3D",
        "~/.ssh/nothing.pub",
        "~nobody1/key",
        "A" * 5000,
    ],
)
def test_git_may_name_no_file(home, key):
    (home / ".gitconfig").write_text(f"[user]\n  signingkey = {key}\n")
    assert own_keys() == ([], [])


@pytest.mark.usefixtures("home")
def test_nobody_has_to_have_keys_git_or_an_agent(monkeypatch):
    monkeypatch.setenv("PATH", "")
    assert own_keys() == ([], [])
    with pytest.raises(CountersignError, match="Install OpenSSH"):
        sign("text", NAMESPACE, OwnKey("", Path("any")))


def test_what_cannot_be_read_is_passed_over(home):
    folder = home / ".ssh"
    good = make_pair(folder / "id_ed25519", "-t", "ed25519")
    (folder / "a-link.pub").symlink_to("/Volumes/backup/id_old.pub")
    (folder / "b-folder.pub").mkdir()
    os.mkfifo(folder / "c-pipe.pub")
    (folder / "d-huge.pub").write_bytes(b"x" * 100_000)
    (folder / "e-empty.pub").touch()
    with socket.socket(socket.AF_UNIX) as listening:
        listening.bind(str(folder / "f-socket.pub"))
        found = own_keys()
    assert [key.line for key in found.keys] == [good.public_key.strip()]
    assert [each.removeprefix(f"{folder}/") for each in found.unread] == [
        "a-link.pub cannot be read: No such file or directory.",
        "b-folder.pub cannot be read: it is not a regular file.",
        "c-pipe.pub cannot be read: it is not a regular file.",
        "d-huge.pub cannot be read: it is longer than 64 KiB.",
        "e-empty.pub cannot be read: it is empty.",
        "f-socket.pub cannot be read: it is not a regular file.",
    ]


def test_a_key_that_only_the_agent_has(home, monkeypatch):
    made = make_pair(home / "gone", "-t", "ed25519")
    with ssh_agent(home / "agent", made.path) as address:
        monkeypatch.setenv("SSH_AUTH_SOCK", str(address))
        made.path.unlink()
        [key] = own_keys().keys
        assert key.file is None
        assert signs(key)


@pytest.mark.parametrize(
    "configuration",
    [
        'Host *\n  IdentityAgent "{folder}/its agent"\n',
        'Match all\nInclude "{folder}/more"\n',
        "Host github.com\n  IdentityAgent ${{FOLDER}}/its\\ agent\n",
        "Host github.com\n  IdentityAgent none\nHost *\n  IdentityAgent $ITS_AGENT\n",
    ],
)
def test_an_agent_that_only_ssh_s_configuration_names(home, monkeypatch, configuration):
    """As 1Password and Secretive tell people to set it up."""
    made = make_pair(home / "gone", "-t", "ed25519")
    (home / ".ssh/config").write_text(configuration.format(folder=home))
    (home / "more").write_text(f'IdentityAgent "{home}/its agent"\n')
    monkeypatch.setenv("FOLDER", str(home))
    monkeypatch.setenv("ITS_AGENT", f"{home}/its agent")
    monkeypatch.setenv("SSH_AUTH_SOCK", str(home / "nobody-listens"))
    with ssh_agent(home / "its agent", made.path):
        made.path.unlink()
        [key] = own_keys().keys
        assert signs(key)
        assert signs(own_key(home / "gone.pub"))


def test_the_file_signs_where_the_agent_refuses(home, monkeypatch, capsys):
    made = make_pair(home / ".ssh/id_ed25519", "-t", "ed25519")
    with ssh_agent(home / "agent", "-c", made.path) as address:
        monkeypatch.setenv("SSH_AUTH_SOCK", str(address))
        [key] = own_keys().keys
        assert key.agent
        assert signs(key)
        assert capsys.readouterr().err == f"Your ssh-agent did not sign, so {made.path} is used.\n"
        with pytest.raises(CountersignError, match="did not sign"):
            signs(key._replace(file=None))


def test_a_configuration_that_hangs(home, monkeypatch):
    make_pair(home / "work", "-t", "ed25519")
    (home / ".ssh/config").write_text('Match exec "sleep 2"\n  IdentityFile ~/work\n')
    monkeypatch.setattr(ssh, "_SECONDS", 0.1)
    assert own_keys() == ([], [])


@pytest.mark.parametrize("half", ["", ".pub"])
@pytest.mark.parametrize("kind", ["ed25519", "ecdsa-256", "rsa-3072"])
def test_either_half_s_file_signs(kind, half):
    made = pair(kind)
    made.path.with_name(f"{made.path.name}.pub").write_text(made.public_key)
    key = own_key(Path(f"{made.path}{half}"))
    assert key.data == data_of(made.public_key)
    assert signs(key)


@pytest.mark.parametrize("passphrase", ["", "secret"])
def test_a_private_half_alone(home, passphrase):
    """Whoever moved to another machine may have copied no more."""
    made = make_pair(home / ".ssh/id_ed25519", "-t", "ed25519")
    subprocess.run(
        ["ssh-keygen", "-q", "-p", "-N", passphrase, "-f", made.path],
        check=True,
        stdout=subprocess.DEVNULL,
    )
    (home / ".ssh/id_ed25519.pub").unlink()
    assert [key.data for key in own_keys().keys] == [data_of(made.public_key)]


def test_an_old_private_half_that_does_not_tell_its_key(home):
    made = make_pair(home / "old", "-t", "ecdsa", "-m", "PEM")
    subprocess.run(
        ["ssh-keygen", "-q", "-p", "-m", "PEM", "-N", "secret", "-f", made.path],
        check=True,
        stdout=subprocess.DEVNULL,
    )
    (home / "old.pub").unlink()
    with pytest.raises(
        CountersignError, match=r"To create it, run: ssh-keygen -y -f \S+/old > \S+/old.pub$"
    ):
        own_key(made.path)


def test_no_room_for_temporary_files(home, monkeypatch):
    made = make_pair(home / "key", "-t", "ed25519")
    monkeypatch.setattr("tempfile.tempdir", str(home / "nothing"))
    with pytest.raises(
        CountersignError, match=r"temporary file for the text to sign: .*set TMPDIR"
    ):
        sign("text", NAMESPACE, own_key(made.path))


@pytest.mark.usefixtures("home")
@pytest.mark.parametrize("file", ["", "/", "~nobody1/key", "id_ed25519"])
def test_no_key_file(file):
    with pytest.raises(CountersignError, match="There is no key file"):
        own_key(Path(file))


def test_a_key_that_cannot_sign(home):
    made = make_pair(home / "halved", "-t", "ed25519")
    made.path.unlink()
    with pytest.raises(
        CountersignError, match="private key is neither on this machine nor in an ssh-agent"
    ):
        signs(own_key(Path(f"{made.path}.pub")))


def test_hardware_keys_are_told_by_their_type():
    assert OwnKey("sk-ssh-ed25519@openssh.com AAAA").is_hardware
    assert not OwnKey("ssh-ed25519 AAAA sk-").is_hardware


@pytest.mark.parametrize(("number", "status"), [(signal.SIGTERM, 143), (signal.SIGHUP, 129)])
def test_a_signal_while_it_waits_for_the_passphrase_leaves_nothing(home, number, status):
    made = make_pair(home / "key", "-t", "ed25519")
    subprocess.run(
        ["ssh-keygen", "-q", "-p", "-N", "secret", "-f", made.path],
        check=True,
        stdout=subprocess.DEVNULL,
    )
    (home / "tmp").mkdir()
    # Another program ends it when it has asked. The terminal then shows again what is typed.
    script = f"""
import os, pathlib, subprocess, sys
from countersign.cli.ssh import own_key, sign
subprocess.Popen(["sh", "-c", "until stty -a | grep -q -- -echo\\ ; do sleep 0.1; done; kill -{int(number)} $0", str(os.getpid())])
sign("text", "{NAMESPACE}", own_key(pathlib.Path("{made.path}")))
"""
    then = '"$0" -c "$1"; echo "status $?"; stty -a'
    ran = converse(
        ["sh", "-c", then, sys.executable, script],
        [],
        folder=home,
        env={**os.environ, "TMPDIR": str(home / "tmp")},
    )
    assert f"status {status}" in ran.text
    assert " echo " in ran.text
    assert list((home / "tmp").iterdir()) == []


@pytest.mark.parametrize(
    ("said", "told"),
    [("unknown option -- Y", r"OpenSSH 8\.2"), ("incorrect passphrase", "did not sign")],
)
def test_an_openssh_that_is_too_old_is_named(home, monkeypatch, said, told):
    key = own_key(make_pair(home / "key", "-t", "ed25519").path)
    (home / "ssh-keygen").write_text(f"#!/bin/sh\necho '{said}' >&2\nexit 1\n")
    (home / "ssh-keygen").chmod(0o755)
    monkeypatch.setenv("PATH", str(home))
    with pytest.raises(CountersignError, match=told):
        sign("statement", NAMESPACE, key)
