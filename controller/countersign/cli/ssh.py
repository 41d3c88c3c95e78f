"""A person's SSH keys, and ssh-keygen, which signs with them. Private keys are never read here."""

import os
import shutil
import subprocess
import sys
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Final, NamedTuple

from countersign.api.names import MANUAL
from countersign.cli.saved_keys import MOST_BYTES, key_lines
from countersign.kube.errors import CountersignError
from countersign.presentation.printable import printable

_KEYS_THEMSELVES: Final = ("key::", "ssh-", "sk-", "ecdsa-")
"""Git's setting may hold a key instead of the name of a file.

Then ssh-agent has the private half.
"""

_HOSTS: Final = ("github.com", "localhost")
"""ssh's configuration depends on the host.

People set up their agent for all hosts, or for the forge that has their key.
"""

_USUAL_AGENT: Final = "SSH_AUTH_SOCK"
"""In ssh's configuration, this word stands for the agent in the variable of the same name."""

_SECONDS: Final = 5.0


class OwnKey(NamedTuple):  # dataclasses would take 20 ms to load
    line: str
    """The public key, as in a .pub file."""
    file: Path | None = None
    """The private key on this disk."""
    agent: str = ""
    """The address of an ssh-agent that has it."""

    @property
    def data(self) -> str:
        """The key itself, without its type and comment."""
        return data_of(self.line)

    @property
    def is_hardware(self) -> bool:
        return self.line.startswith("sk-")

    @property
    def can_sign(self) -> bool:
        return bool(self.file or self.agent)


class OwnKeys(NamedTuple):
    """`unread` says which files could not be read, and why."""

    keys: Sequence[OwnKey]
    unread: Sequence[str] = ()


def data_of(line: str) -> str:
    """The second word of a public key's line, which tells it from all others."""
    return next(iter(line.split()[1:]), "")


def own_keys() -> OwnKeys:
    """The person's keys: those that ssh or git would use, those in ~/.ssh, and those that only an
    ssh-agent has.
    """
    settings = _ssh_settings()
    keys: dict[str, OwnKey] = {}
    unread = []
    for file in dict.fromkeys(_private_halves(settings)):
        try:
            key = _key_in(file)
        except CountersignError as error:
            unread.append(str(error))
        else:
            keys.setdefault(key.data, key)
    return OwnKeys(list(_with_agents(keys, settings).values()), unread)


def own_key(file: Path) -> OwnKey:
    """The key in a file with its private or public half. Raises CountersignError."""
    key = _key_in(_private_half(str(file)))
    return _with_agents({key.data: key}, _ssh_settings())[key.data]


def _with_agents(
    keys: Mapping[str, OwnKey], settings: Sequence[tuple[str, str]]
) -> dict[str, OwnKey]:
    """The given keys and the keys of every ssh-agent, by their data."""
    found = dict(keys)
    agents = [
        _USUAL_AGENT,
        *(value for name, value in settings if name == "identityagent" and value != "none"),
    ]
    for agent in dict.fromkeys(agents):
        for line in _answer("ssh-add", "-L", environment=_reaching(agent)).splitlines():
            key = found.get(data_of(line), OwnKey(line))
            found[key.data] = key if key.agent else key._replace(agent=agent)
    return found


def _ssh_settings() -> list[tuple[str, str]]:
    """The settings that ssh reads from its configuration. This command connects to no host."""
    answers = [
        _answer("ssh", "-G", "-o", "CanonicalizeHostname=no", *_configuration(), host)
        for host in _HOSTS
    ]
    return [
        (name, value)
        for answer in answers
        for name, _, value in (line.partition(" ") for line in answer.splitlines())
    ]


def _configuration() -> Sequence[str]:
    """The ssh programs use the account's home folder.

    If HOME is another one, these flags tell them.
    """
    try:
        import pwd  # noqa: PLC0415  # Windows has none, and no such difference

        if Path(pwd.getpwuid(os.getuid()).pw_dir) == Path.home():
            return ()
    except (ImportError, KeyError):
        return ()
    file = Path.home() / ".ssh/config"
    return ("-F", str(file) if _is_file(file) else "none")


def _private_halves(settings: Sequence[tuple[str, str]]) -> Iterator[Path]:
    """The private half's file of each pair, if either half exists."""
    yield from map(_private_half, map(str, sorted((Path.home() / ".ssh").glob("*.pub"))))
    signs_commits = _answer("git", "config", "user.signingkey").strip()
    named = [value for name, value in settings if name == "identityfile"]
    for file in (signs_commits, *named):
        if file and not file.startswith(_KEYS_THEMSELVES):
            half = _private_half(file)
            if _is_file(half) or _is_file(_public_half(half)):
                yield half


def _private_half(file: str) -> Path:
    return Path(os.path.expanduser(file).removesuffix(".pub"))  # noqa: PTH111  # pathlib fails for ~NOBODY


def _public_half(file: Path) -> Path:
    return Path(f"{file}.pub")


def _key_in(file: Path) -> OwnKey:
    """`file`: the private half, which need not be there. Raises CountersignError."""
    public = _public_half(file)
    private = file if _is_file(file) else None
    if not (private or os.path.lexists(public)):
        raise CountersignError(
            f"There is no key file {file}. Specify an SSH key file, such as ~/.ssh/id_ed25519."
        )
    lines, fault = [], "it is empty"
    try:
        lines = key_lines(_content(public))
    except OSError as error:
        fault = error.strerror or str(error)
    # Most private keys tell the public half without their passphrase, and `-P` keeps ssh-keygen
    # from asking.
    if private and not lines:
        lines = key_lines(_answer("ssh-keygen", "-e", "-P", "", "-f", str(private)).encode())
    if not lines:
        remedy = f" To create it, run: ssh-keygen -y -f {file} > {public}" if private else ""
        raise CountersignError(f"{public} cannot be read: {fault}.{remedy}")
    return OwnKey(lines[0], private)


def _content(file: Path) -> bytes:
    """Raises OSError, also for a pipe, which might never end."""
    if file.exists() and not file.is_file():
        raise OSError(0, "it is not a regular file")
    with file.open("rb") as stream:
        content = stream.read(MOST_BYTES + 1)
    if len(content) > MOST_BYTES:
        raise OSError(0, f"it is longer than {MOST_BYTES // 1024} KiB")
    return content


def _is_file(path: Path) -> bool:
    return os.path.isfile(path)  # noqa: PTH113  # pathlib fails if it may not look


def sign(statement: str, namespace: str, key: OwnKey) -> str:
    """An armored SSHSIG. ssh-keygen itself asks for a passphrase or a PIN, and says what went
    wrong. Raises CountersignError.

    ssh-keygen signs a file here. With the statement as its input, it could not ask for a passphrase
    if DISPLAY is set.
    """
    from tempfile import TemporaryDirectory  # noqa: PLC0415  # it takes long to load, and people first read what they sign

    from countersign.cli.child_process import ending_in_order  # noqa: PLC0415  # as above

    program = shutil.which("ssh-keygen")
    if program is None:
        raise CountersignError("There is no ssh-keygen in the PATH. Install OpenSSH's client.")
    if not key.can_sign:
        raise CountersignError(
            "The private key is neither on this machine nor in an ssh-agent. Load it with ssh-add, or choose another key with --key FILE."
        )
    try:
        with ending_in_order(), TemporaryDirectory(prefix="countersign-") as folder:
            signature = _signed_in(Path(folder), program, statement, namespace, key)
    except OSError as error:
        raise CountersignError(
            f"Cannot create a temporary file for the text to sign: {error}. Free some space, or set TMPDIR to another folder."
        ) from None
    if not signature and _lacks_signing(program):
        raise CountersignError(
            f"{program} is too old to sign, so nothing was sent. Install OpenSSH 8.2 or newer (`ssh -V` shows yours), "
            f"or approve in the web UI: {MANUAL}page.md"
        )
    if not signature:
        raise CountersignError(
            "ssh-keygen did not sign, so nothing was sent. Try again, or choose another key with --key FILE."
        )
    return signature


def _lacks_signing(program: str) -> bool:
    """Whether it rejects -Y, as before OpenSSH 8.1. Hardware keys need 8.2."""
    done = subprocess.run(  # noqa: S603  # ssh-keygen by its full path, with arguments and no shell
        [program, "-Y", "sign"], stdin=subprocess.DEVNULL, capture_output=True, check=False
    )
    return b"option -- Y" in done.stderr.replace(b"'", b"")


def _signed_in(folder: Path, program: str, statement: str, namespace: str, key: OwnKey) -> str:
    """The signature, or "" if ssh-keygen makes none. Raises OSError."""
    text, public = folder / "statement", folder / "key.pub"
    text.write_bytes(statement.encode("ascii"))
    public.write_text(key.line, encoding="utf-8", errors="replace")
    ways = []
    if key.agent:
        ways.append((public, key.agent))
    # While an agent has the key, ssh-keygen looks at no file, even if that agent refuses.
    if key.file:
        ways.append((key.file, f"{folder}/none"))
    for half, agent in ways:
        if key.agent and half == key.file:
            sys.stderr.write(printable(f"Your ssh-agent did not sign, so {half} is used.\n"))
        command = [program, "-q", "-Y", "sign", "-n", namespace, "-f", str(half), str(text)]
        with subprocess.Popen(command, env=_reaching(agent)) as keygen:  # noqa: S603  # ssh-keygen by its full path, with arguments and no shell
            try:
                status = keygen.wait()
            except SystemExit:  # a signal ends us
                keygen.terminate()  # so that the terminal shows again what is typed
                raise
        if status == 0:
            return (folder / "statement.sig").read_text(encoding="ascii")
    return ""


def _reaching(agent: str) -> Mapping[str, str]:
    """The environment in which the ssh programs use this agent.

    Its address may be in a variable, as ssh_config(5) says.
    """
    if agent == _USUAL_AGENT:
        return os.environ
    return {
        **os.environ,
        "SSH_AUTH_SOCK": os.environ.get(agent[1:], "") if agent.startswith("$") else agent,
    }


def _answer(program: str, *arguments: str, environment: Mapping[str, str] = os.environ) -> str:
    """What a program prints, or nothing if it fails, hangs or does not exist."""
    path = shutil.which(program)
    if path is None:
        return ""
    try:
        done = subprocess.run(  # noqa: S603  # as above
            [path, *arguments],
            stdin=subprocess.DEVNULL,
            capture_output=True,
            env=environment,
            encoding="utf-8",
            errors="replace",
            check=False,
            timeout=_SECONDS,
        )
    except subprocess.TimeoutExpired:
        return ""
    return done.stdout if done.returncode == 0 else ""
