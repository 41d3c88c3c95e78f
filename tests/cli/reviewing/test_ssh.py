"""Finding a user's SSH keys and signing with them, using the real OpenSSH programs."""

import os
import signal
import socket
import subprocess
import sys
from contextlib import contextmanager
from pathlib import Path

import pytest

from countersign.cli.reviewing import ssh
from countersign.cli.reviewing.ssh import (
    LocalSshKey,
    extract_key_data,
    find_local_keys,
    load_local_key,
    sign_request_text,
)
from countersign.kube.errors import CountersignError
from tests.support import sshkeygen
from tests.support.conversation import run_in_terminal
from tests.support.sshkeygen import generate_key_pair, get_key_pair

NAMESPACE = "approve@kube-countersign.dev"


@pytest.fixture
def home(tmp_path, monkeypatch):
    (tmp_path / ".ssh").mkdir()
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.delenv("SSH_AUTH_SOCK", raising=False)
    return tmp_path


@contextmanager
def run_ssh_agent(address, *added):
    """Runs an ssh-agent with these keys. If `-c` is among the arguments, it asks for confirmation
    before signing, and nobody answers.
    """
    environment = {"PATH": os.environ["PATH"], "SSH_ASKPASS": "/bin/false"}
    with subprocess.Popen(
        ["ssh-agent", "-D", "-a", address], stdout=subprocess.PIPE, env=environment
    ) as process:
        try:
            process.stdout.readline()  # the agent is listening now
            subprocess.run(
                ["ssh-add", "-q", *added],
                check=True,
                env={**environment, "SSH_AUTH_SOCK": str(address)},
            )
            yield address
        finally:
            process.terminate()


def can_sign(key):
    return sshkeygen.is_accepted_by_ssh_keygen(
        key.line, b"text\n", sign_request_text("text\n", NAMESPACE, key), NAMESPACE
    )


def test_keys_are_found_in_the_ssh_folder_and_in_git_config(home):
    generate_key_pair(home / ".ssh/id_ed25519", "-t", "ed25519")
    generate_key_pair(home / "work", "-t", "ed25519")
    (home / ".gitconfig").write_text("[user]\n  signingkey = ~/work\n")
    assert [key.file for key in find_local_keys().keys] == [home / ".ssh/id_ed25519", home / "work"]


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
def test_git_signing_key_that_is_not_a_file_is_ignored(home, key):
    (home / ".gitconfig").write_text(f"[user]\n  signingkey = {key}\n")
    assert find_local_keys() == ([], [])


@pytest.mark.usefixtures("home")
def test_without_openssh_no_keys_are_found_and_signing_says_to_install_it(monkeypatch):
    monkeypatch.setenv("PATH", "")
    assert find_local_keys() == ([], [])
    with pytest.raises(CountersignError, match="Install OpenSSH"):
        sign_request_text("text", NAMESPACE, LocalSshKey("", Path("any")))


def test_unreadable_key_files_are_skipped_and_reported(home):
    folder = home / ".ssh"
    good = generate_key_pair(folder / "id_ed25519", "-t", "ed25519")
    (folder / "a-link.pub").symlink_to("/Volumes/backup/id_old.pub")
    (folder / "b-folder.pub").mkdir()
    os.mkfifo(folder / "c-pipe.pub")
    (folder / "d-huge.pub").write_bytes(b"x" * 100_000)
    (folder / "e-empty.pub").touch()
    with socket.socket(socket.AF_UNIX) as listening:
        listening.bind(str(folder / "f-socket.pub"))
        found = find_local_keys()
    assert [key.line for key in found.keys] == [good.public_key.strip()]
    assert [each.removeprefix(f"{folder}/") for each in found.unread] == [
        "a-link.pub cannot be read: No such file or directory.",
        "b-folder.pub cannot be read: it is not a regular file.",
        "c-pipe.pub cannot be read: it is not a regular file.",
        "d-huge.pub cannot be read: it is longer than 64 KiB.",
        "e-empty.pub cannot be read: it is empty.",
        "f-socket.pub cannot be read: it is not a regular file.",
    ]


def test_key_that_exists_only_in_the_ssh_agent_can_sign(home, monkeypatch):
    made = generate_key_pair(home / "gone", "-t", "ed25519")
    with run_ssh_agent(home / "agent", made.path) as address:
        monkeypatch.setenv("SSH_AUTH_SOCK", str(address))
        made.path.unlink()
        [key] = find_local_keys().keys
        assert key.file is None
        assert can_sign(key)


@pytest.mark.parametrize(
    "configuration",
    [
        'Host *\n  IdentityAgent "{folder}/its agent"\n',
        'Match all\nInclude "{folder}/more"\n',
        "Host github.com\n  IdentityAgent ${{FOLDER}}/its\\ agent\n",
        "Host github.com\n  IdentityAgent none\nHost *\n  IdentityAgent $ITS_AGENT\n",
    ],
)
def test_ssh_agent_is_found_through_the_identity_agent_option_in_ssh_config(
    home, monkeypatch, configuration
):
    """1Password and Secretive tell their users to configure it this way."""
    made = generate_key_pair(home / "gone", "-t", "ed25519")
    (home / ".ssh/config").write_text(configuration.format(folder=home))
    (home / "more").write_text(f'IdentityAgent "{home}/its agent"\n')
    monkeypatch.setenv("FOLDER", str(home))
    monkeypatch.setenv("ITS_AGENT", f"{home}/its agent")
    monkeypatch.setenv("SSH_AUTH_SOCK", str(home / "nobody-listens"))
    with run_ssh_agent(home / "its agent", made.path):
        made.path.unlink()
        [key] = find_local_keys().keys
        assert can_sign(key)
        assert can_sign(load_local_key(home / "gone.pub"))


def test_signing_falls_back_to_the_key_file_when_the_ssh_agent_refuses(home, monkeypatch, capsys):
    made = generate_key_pair(home / ".ssh/id_ed25519", "-t", "ed25519")
    with run_ssh_agent(home / "agent", "-c", made.path) as address:
        monkeypatch.setenv("SSH_AUTH_SOCK", str(address))
        [key] = find_local_keys().keys
        assert key.agent
        assert can_sign(key)
        assert capsys.readouterr().err == f"Your ssh-agent did not sign, so {made.path} is used.\n"
        with pytest.raises(CountersignError, match="did not sign"):
            can_sign(key._replace(file=None))


def test_key_discovery_times_out_if_ssh_config_hangs(home, monkeypatch):
    generate_key_pair(home / "work", "-t", "ed25519")
    (home / ".ssh/config").write_text('Match exec "sleep 2"\n  IdentityFile ~/work\n')
    monkeypatch.setattr(ssh, "_COMMAND_TIMEOUT", 0.1)
    assert find_local_keys() == ([], [])


@pytest.mark.parametrize("half", ["", ".pub"])
@pytest.mark.parametrize("kind", ["ed25519", "ecdsa-256", "rsa-3072"])
def test_key_can_be_given_by_its_private_or_public_file(kind, half):
    made = get_key_pair(kind)
    made.path.with_name(f"{made.path.name}.pub").write_text(made.public_key)
    key = load_local_key(Path(f"{made.path}{half}"))
    assert key.data == extract_key_data(made.public_key)
    assert can_sign(key)


@pytest.mark.parametrize("passphrase", ["", "secret"])
def test_private_key_without_a_pub_file_is_found(home, passphrase):
    """Somebody who moved to another machine may have copied only the private key."""
    made = generate_key_pair(home / ".ssh/id_ed25519", "-t", "ed25519")
    subprocess.run(
        ["ssh-keygen", "-q", "-p", "-N", passphrase, "-f", made.path],
        check=True,
        stdout=subprocess.DEVNULL,
    )
    (home / ".ssh/id_ed25519.pub").unlink()
    assert [key.data for key in find_local_keys().keys] == [extract_key_data(made.public_key)]


def test_encrypted_pem_key_without_a_pub_file_gets_a_command_to_create_it(home):
    made = generate_key_pair(home / "old", "-t", "ecdsa", "-m", "PEM")
    subprocess.run(
        ["ssh-keygen", "-q", "-p", "-m", "PEM", "-N", "secret", "-f", made.path],
        check=True,
        stdout=subprocess.DEVNULL,
    )
    (home / "old.pub").unlink()
    with pytest.raises(
        CountersignError, match=r"To create it, run: ssh-keygen -y -f \S+/old > \S+/old.pub$"
    ):
        load_local_key(made.path)


def test_signing_without_a_usable_temp_folder_suggests_setting_tmpdir(home, monkeypatch):
    made = generate_key_pair(home / "key", "-t", "ed25519")
    monkeypatch.setattr("tempfile.tempdir", str(home / "nothing"))
    with pytest.raises(
        CountersignError, match=r"temporary file for the text to sign: .*set TMPDIR"
    ):
        sign_request_text("text", NAMESPACE, load_local_key(made.path))


@pytest.mark.usefixtures("home")
@pytest.mark.parametrize("file", ["", "/", "~nobody1/key", "id_ed25519"])
def test_missing_key_file_raises_a_clear_error(file):
    with pytest.raises(CountersignError, match="There is no key file"):
        load_local_key(Path(file))


def test_signing_without_the_private_key_raises_a_clear_error(home):
    made = generate_key_pair(home / "halved", "-t", "ed25519")
    made.path.unlink()
    with pytest.raises(
        CountersignError, match="private key is neither on this machine nor in an ssh-agent"
    ):
        can_sign(load_local_key(Path(f"{made.path}.pub")))


def test_hardware_keys_are_recognised_by_their_key_type():
    assert LocalSshKey("sk-ssh-ed25519@openssh.com AAAA").is_hardware
    assert not LocalSshKey("ssh-ed25519 AAAA sk-").is_hardware


@pytest.mark.parametrize(("number", "status"), [(signal.SIGTERM, 143), (signal.SIGHUP, 129)])
def test_signal_at_the_passphrase_prompt_removes_temp_files_and_restores_echo(home, number, status):
    made = generate_key_pair(home / "key", "-t", "ed25519")
    subprocess.run(
        ["ssh-keygen", "-q", "-p", "-N", "secret", "-f", made.path],
        check=True,
        stdout=subprocess.DEVNULL,
    )
    (home / "tmp").mkdir()
    # Another program sends the signal once the prompt has appeared. The terminal must then echo
    # input again.
    script = f"""
import os, pathlib, subprocess, sys
from countersign.cli.reviewing.ssh import load_local_key, sign_request_text
subprocess.Popen(["sh", "-c", "until stty -a | grep -q -- -echo\\ ; do sleep 0.1; done; kill -{int(number)} $0", str(os.getpid())])
sign_request_text("text", "{NAMESPACE}", load_local_key(pathlib.Path("{made.path}")))
"""
    then = '"$0" -c "$1"; echo "status $?"; stty -a'
    ran = run_in_terminal(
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
def test_outdated_openssh_is_named_as_the_cause_of_a_signing_error(home, monkeypatch, said, told):
    key = load_local_key(generate_key_pair(home / "key", "-t", "ed25519").path)
    (home / "ssh-keygen").write_text(f"#!/bin/sh\necho '{said}' >&2\nexit 1\n")
    (home / "ssh-keygen").chmod(0o755)
    monkeypatch.setenv("PATH", str(home))
    with pytest.raises(CountersignError, match=told):
        sign_request_text("statement", NAMESPACE, key)


def test_termination_is_repeated_if_ssh_keygen_misses_the_first_signal(home, monkeypatch):
    key = load_local_key(generate_key_pair(home / "key", "-t", "ed25519").path)
    script = f"""#!/bin/sh
trap 'trap - TERM' TERM
/bin/sleep 1
kill $PPID
for each in $(/usr/bin/seq 300); do /bin/sleep 0.1; done
: > {home}/waited
"""
    (home / "ssh-keygen").write_text(script)
    (home / "ssh-keygen").chmod(0o755)
    monkeypatch.setenv("PATH", str(home))
    with pytest.raises(SystemExit):
        sign_request_text("statement", NAMESPACE, key)
    assert not (home / "waited").exists()
