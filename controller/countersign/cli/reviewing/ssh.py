"""Finds the user's SSH keys, and signs with them through ssh-keygen.

This module never reads a private key.
"""

import os
import shutil
import subprocess
import sys
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final, NamedTuple

from countersign.api.names import MANUAL
from countersign.cli.registering.saved_keys import MAX_KEY_FILE_BYTES, extract_key_lines
from countersign.kube.errors import CountersignError
from countersign.presentation.printable import sanitize_for_display

_LITERAL_KEY_PREFIXES: Final = ("key::", "ssh-", "sk-", "ecdsa-")
"""Git's user.signingkey may hold a literal public key instead of a file name.

In that case, ssh-agent has the private key.
"""

_HOSTS: Final = ("github.com", "localhost")
"""The hosts whose ssh configuration is read, since it can differ by host.

People configure their ssh-agent either for all hosts, or for the Git service that has their key.
"""

_DEFAULT_SSH_AGENT: Final = "SSH_AUTH_SOCK"
"""The value of ssh's IdentityAgent setting that means the ssh-agent in $SSH_AUTH_SOCK."""

_COMMAND_TIMEOUT: Final = 5.0


class LocalSshKey(NamedTuple):  # a NamedTuple, because importing dataclasses would take 20 ms
    line: str
    """The public key, as in a .pub file."""
    file: Path | None = None
    """The private key file, if it is on this machine."""
    agent: str = ""
    """The socket address of an ssh-agent that holds the private key."""

    @property
    def data(self) -> str:
        """The key's base64 data, without its type and comment."""
        return extract_key_data(self.line)

    @property
    def is_hardware(self) -> bool:
        return self.line.startswith("sk-")

    @property
    def can_sign(self) -> bool:
        return bool(self.file or self.agent)


class LocalSshKeys(NamedTuple):
    """The SSH keys that were found on this machine.

    `unread` says which files could not be read, and why.
    """

    keys: Sequence[LocalSshKey]
    unread: Sequence[str] = ()


def extract_key_data(line: str) -> str:
    """Return the base64 field of a public key line, which uniquely identifies the key."""
    return next(iter(line.split()[1:]), "")


def find_local_keys() -> LocalSshKeys:
    """Returns the user's SSH keys.

    These are the keys that ssh or git would use, those in ~/.ssh, and those that only an ssh-agent
    has.
    """
    settings = _read_ssh_config()
    keys: dict[str, LocalSshKey] = {}
    unread = []
    for file in dict.fromkeys(_find_private_key_paths(settings)):
        try:
            key = _load_key_pair(file)
        except CountersignError as error:
            unread.append(str(error))
        else:
            keys.setdefault(key.data, key)
    return LocalSshKeys(list(_add_ssh_agent_keys(keys, settings).values()), unread)


def load_local_key(file: Path) -> LocalSshKey:
    """Load the SSH key whose private or public key file this is. Raises CountersignError."""
    key = _load_key_pair(_derive_private_key_path(str(file)))
    return _add_ssh_agent_keys({key.data: key}, _read_ssh_config())[key.data]


def _add_ssh_agent_keys(
    keys: Mapping[str, LocalSshKey], settings: Sequence[tuple[str, str]]
) -> dict[str, LocalSshKey]:
    """Return the given keys and the keys of every ssh-agent, indexed by their base64 data."""
    found = dict(keys)
    agents = [
        _DEFAULT_SSH_AGENT,
        *(value for name, value in settings if name == "identityagent" and value != "none"),
    ]
    for agent in dict.fromkeys(agents):
        for line in _capture_output_or_empty(
            "ssh-add", "-L", environment=_build_ssh_agent_environment(agent)
        ).splitlines():
            key = found.get(extract_key_data(line), LocalSshKey(line))
            found[key.data] = key if key.agent else key._replace(agent=agent)
    return found


def _read_ssh_config() -> list[tuple[str, str]]:
    """Return ssh's effective configuration, from `ssh -G`, which connects to no host."""
    answers = [
        _capture_output_or_empty(
            "ssh", "-G", "-o", "CanonicalizeHostname=no", *_build_ssh_config_flags(), host
        )
        for host in _HOSTS
    ]
    return [
        (name, value)
        for answer in answers
        for name, _, value in (line.partition(" ") for line in answer.splitlines())
    ]


def _build_ssh_config_flags() -> Sequence[str]:
    """Return the flags that make ssh read its configuration from HOME.

    They are needed if HOME differs from the account's home directory, which ssh uses by default.
    """
    try:
        import pwd  # noqa: PLC0415  # Windows has no pwd module, and there ssh's home directory does not differ from ours

        if Path(pwd.getpwuid(os.getuid()).pw_dir) == Path.home():
            return ()
    except ImportError, KeyError:
        return ()
    file = Path.home() / ".ssh/config"
    return ("-F", str(file) if file.is_file() else "none")


def _find_private_key_paths(settings: Sequence[tuple[str, str]]) -> Iterator[Path]:
    """Yields the private key path of each key pair whose private or public file exists."""
    with suppress(PermissionError):  # after `su`, HOME may be another user's
        public_files = sorted((Path.home() / ".ssh").glob("*.pub"))
        yield from map(_derive_private_key_path, map(str, public_files))
    signs_commits = _capture_output_or_empty("git", "config", "user.signingkey").strip()
    named = [value for name, value in settings if name == "identityfile"]
    for file in (signs_commits, *named):
        if file and not file.startswith(_LITERAL_KEY_PREFIXES):
            half = _derive_private_key_path(file)
            if half.is_file() or _derive_public_key_path(half).is_file():
                yield half


def _derive_private_key_path(file: str) -> Path:
    return Path(os.path.expanduser(file).removesuffix(".pub"))  # noqa: PTH111  # pathlib raises an error for ~USER if that user does not exist


def _derive_public_key_path(file: Path) -> Path:
    return Path(f"{file}.pub")


def _load_key_pair(private_path: Path) -> LocalSshKey:
    """Loads the key pair at `private_path`.

    The private key file itself need not exist. Raises CountersignError.
    """
    public = _derive_public_key_path(private_path)
    private = private_path if private_path.is_file() else None
    if not (private or os.path.lexists(public)):
        raise CountersignError(
            f"There is no key file {private_path}. Specify an SSH key file, such as ~/.ssh/id_ed25519."
        )
    lines, fault = [], "it is empty"
    try:
        lines = extract_key_lines(_read_public_key_file(public))
    except OSError as error:
        fault = error.strerror or str(error)
    # Most private key files reveal the public key without the passphrase, and `-P` stops ssh-keygen
    # from prompting for it.
    if private and not lines:
        lines = extract_key_lines(
            _capture_output_or_empty("ssh-keygen", "-e", "-P", "", "-f", str(private)).encode()
        )
    if not lines:
        remedy = (
            f" To create it, run: ssh-keygen -y -f {private_path} > {public}" if private else ""
        )
        raise CountersignError(f"{public} cannot be read: {fault}.{remedy}")
    return LocalSshKey(lines[0], private)


def _read_public_key_file(file: Path) -> bytes:
    """Raises OSError, also for a pipe, since reading one might block forever."""
    if file.exists() and not file.is_file():
        raise OSError(0, "it is not a regular file")
    with file.open("rb") as stream:
        content = stream.read(MAX_KEY_FILE_BYTES + 1)
    if len(content) > MAX_KEY_FILE_BYTES:
        raise OSError(0, f"it is longer than {MAX_KEY_FILE_BYTES // 1024} KiB")
    return content


def sign_request_text(request_text: str, signature_namespace: str, key: LocalSshKey) -> str:
    """Signs the statement, and returns an armored SSHSIG.

    ssh-keygen itself prompts for a passphrase or PIN, and reports its errors. Raises
    CountersignError.

    The statement is passed as a file. If it came from stdin, ssh-keygen could not prompt for a
    passphrase while DISPLAY is set.
    """
    from tempfile import TemporaryDirectory  # noqa: PLC0415  # imported lazily: tempfile is slow to import, and is needed only once the reviewer signs

    from countersign.cli.running.child_process import use_exit_handlers  # noqa: PLC0415  # also imported lazily

    program = shutil.which("ssh-keygen")
    if program is None:
        raise CountersignError("There is no ssh-keygen in the PATH. Install OpenSSH's client.")
    if not key.can_sign:
        raise CountersignError(
            "The private key is neither on this machine nor in an ssh-agent. Load it with ssh-add, or choose another key with --key FILE."
        )
    try:
        with use_exit_handlers(), TemporaryDirectory(prefix="countersign-") as folder:
            signature = _run_ssh_keygen_sign(
                Path(folder), program, request_text, signature_namespace, key
            )
    except OSError as error:
        raise CountersignError(
            f"Cannot create a temporary file for the text to sign: {error}. Free some space, or set TMPDIR to another folder."
        ) from None
    if not signature and _is_ssh_keygen_too_old_to_sign(program):
        raise CountersignError(
            f"{program} is too old to sign, so nothing was sent. Install OpenSSH 8.2 or newer (`ssh -V` shows yours), "
            f"or approve in the web UI: {MANUAL}administration/set-up-web-ui.md"
        )
    if not signature:
        raise CountersignError(
            "ssh-keygen did not sign, so nothing was sent. Try again, or choose another key with --key FILE."
        )
    return signature


def _is_ssh_keygen_too_old_to_sign(ssh_keygen: str) -> bool:
    """Whether ssh-keygen rejects -Y, as it did before OpenSSH 8.1. Hardware keys need 8.2."""
    done = subprocess.run(  # noqa: S603  # safe: runs ssh-keygen by its full path, without a shell
        [ssh_keygen, "-Y", "sign"], stdin=subprocess.DEVNULL, capture_output=True, check=False
    )
    return b"option -- Y" in done.stderr.replace(b"'", b"")


def _run_ssh_keygen_sign(
    folder: Path, ssh_keygen: str, request_text: str, signature_namespace: str, key: LocalSshKey
) -> str:
    """Return the signature, or "" if ssh-keygen did not produce one. Raises OSError."""
    text, public = folder / "statement", folder / "key.pub"
    text.write_bytes(request_text.encode("ascii"))
    public.write_text(key.line, encoding="utf-8", errors="replace")
    ways = []
    if key.agent:
        ways.append((public, key.agent))
    # Disable the ssh-agent for this attempt: while an ssh-agent holds the key, ssh-keygen ignores
    # the key file, even if the ssh-agent refuses to sign.
    if key.file:
        ways.append((key.file, f"{folder}/none"))
    for half, agent in ways:
        if key.agent and half == key.file:
            sys.stderr.write(
                sanitize_for_display(f"Your ssh-agent did not sign, so {half} is used.\n")
            )
        command = [
            ssh_keygen,
            "-q",
            "-Y",
            "sign",
            "-n",
            signature_namespace,
            "-f",
            str(half),
            str(text),
        ]
        with subprocess.Popen(command, env=_build_ssh_agent_environment(agent)) as keygen:  # noqa: S603  # safe: runs ssh-keygen by its full path, without a shell
            try:
                status = keygen.wait()
            except SystemExit:  # a signal is terminating this process
                _terminate_ssh_keygen(keygen)
                raise
        if status == 0:
            return (folder / "statement.sig").read_text(encoding="ascii")
    return ""


def _terminate_ssh_keygen(keygen: subprocess.Popen[bytes]) -> None:
    """End it gracefully, so that it turns the terminal's echo back on.

    A signal that arrives just before it reads the passphrase does not end that read, so repeat it.
    """
    while keygen.returncode is None:
        keygen.terminate()
        with suppress(subprocess.TimeoutExpired):
            keygen.wait(timeout=1)


def _build_ssh_agent_environment(agent_address: str) -> Mapping[str, str]:
    """Return the environment in which the ssh programs use this ssh-agent.

    The address may name an environment variable, as described in ssh_config(5).
    """
    if agent_address == _DEFAULT_SSH_AGENT:
        return os.environ
    return {
        **os.environ,
        "SSH_AUTH_SOCK": os.environ.get(agent_address[1:], "")
        if agent_address.startswith("$")
        else agent_address,
    }


def _capture_output_or_empty(
    program: str, *arguments: str, environment: Mapping[str, str] = os.environ
) -> str:
    """Return a program's stdout, or "" if it fails, times out or does not exist."""
    path = shutil.which(program)
    if path is None:
        return ""
    try:
        done = subprocess.run(  # noqa: S603  # the program is run by its full path, with arguments and no shell
            [path, *arguments],
            stdin=subprocess.DEVNULL,
            capture_output=True,
            env=environment,
            encoding="utf-8",
            errors="replace",
            check=False,
            timeout=_COMMAND_TIMEOUT,
        )
    except subprocess.TimeoutExpired:
        return ""
    return done.stdout if done.returncode == 0 else ""
