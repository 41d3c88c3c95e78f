"""Runs the real `ssh-keygen` to generate keys, sign and verify for the tests.

A call takes a few milliseconds, and each key is generated once per process.

Only the RSA primes are hard-coded, because finding new ones takes seconds.
"""

import atexit
import os
import shutil
import subprocess
import tempfile
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from typing import Final

from cryptography.hazmat.primitives.asymmetric import rsa
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

PRINCIPAL: Final = "someone@example.com"

# Maps a key pair's name to the ssh-keygen arguments that generate it: first the types that we
# accept, then those that we reject.
ACCEPTED: Final[Mapping[str, tuple[str, ...]]] = {
    "ed25519": ("-t", "ed25519"),
    "ecdsa-256": ("-t", "ecdsa", "-b", "256"),
    "ecdsa-384": ("-t", "ecdsa", "-b", "384"),
    "ecdsa-521": ("-t", "ecdsa", "-b", "521"),
    "rsa-3072": (),
}
REFUSED: Final[Mapping[str, tuple[str, ...]]] = {"rsa-2048": (), "dsa": ("-t", "dsa")}
# The largest primes below 2**1536 and 2**1024.
_PRIMES: Final[Mapping[str, tuple[int, int]]] = {
    "rsa-3072": (2**1536 - 3453, 2**1536 - 4977),
    "rsa-2048": (2**1024 - 105, 2**1024 - 179),
}


@dataclass(frozen=True)
class KeyPair:
    """A private key file. `public_key` is the line in its .pub file."""

    path: Path
    public_key: str

    def sign(self, message: bytes, namespace: str, hash_algorithm: str = "sha512") -> str:
        """Runs `ssh-keygen -Y sign`, and returns the armored signature as it appears in a .sig
        file.
        """
        done = _run_ssh_keygen(
            "-Y",
            "sign",
            "-n",
            namespace,
            "-O",
            f"hashalg={hash_algorithm}",
            "-f",
            str(self.path),
            stdin=message,
        )
        return _get_checked_stdout(done)


@cache
def get_key_pair(name: str) -> KeyPair:
    """Returns the key pair with that name (from ACCEPTED or REFUSED). Add a suffix for another key
    of the same type: `get_key_pair("ed25519/other")`.
    """
    kind = name.partition("/")[0]
    if name in _PRIMES:
        return _build_rsa_pair_from_primes(get_key_folder() / name, *_PRIMES[name])
    return generate_key_pair(
        get_key_folder() / name.replace("/", "-"), *{**ACCEPTED, **REFUSED}[kind]
    )


def generate_key_pair(path: Path, *arguments: str) -> KeyPair:
    _get_checked_stdout(
        _run_ssh_keygen(
            "-q", "-N", "", "-C", f"{path.name} of the tests", "-f", str(path), *arguments
        )
    )
    return KeyPair(path, path.with_name(f"{path.name}.pub").read_text())


def _build_rsa_pair_from_primes(path: Path, p: int, q: int) -> KeyPair:
    d = rsa.rsa_recover_private_exponent(65537, p, q)
    halves = (rsa.rsa_crt_dmp1(d, p), rsa.rsa_crt_dmq1(d, q), rsa.rsa_crt_iqmp(p, q))
    key = rsa.RSAPrivateNumbers(p, q, d, *halves, rsa.RSAPublicNumbers(65537, p * q)).private_key(
        unsafe_skip_rsa_key_validation=True
    )
    path.touch(mode=0o600)
    path.write_bytes(key.private_bytes(Encoding.PEM, PrivateFormat.OpenSSH, NoEncryption()))
    return KeyPair(path, _get_checked_stdout(_run_ssh_keygen("-y", "-f", str(path))))


def issue_user_certificate(subject: KeyPair, authority: KeyPair) -> str:
    """Returns the public key line of an SSH user certificate for the subject's key."""
    copy = get_key_folder() / f"{subject.path.name}-certified.pub"
    copy.write_text(subject.public_key)
    _get_checked_stdout(
        _run_ssh_keygen("-q", "-s", str(authority.path), "-I", "tests", "-n", PRINCIPAL, str(copy))
    )
    return copy.with_name(f"{copy.stem}-cert.pub").read_text()


def is_accepted_by_ssh_keygen(
    public_key: str, message: bytes, armored: str, namespace: str
) -> bool:
    """Runs `ssh-keygen -Y verify` with this key as the only allowed signer, for any namespace."""
    with tempfile.TemporaryDirectory(dir=get_key_folder()) as name:
        allowed, signature = Path(name, "allowed_signers"), Path(name, "signature")
        allowed.write_text(f"{PRINCIPAL} {public_key.strip()}\n")
        signature.write_bytes(armored.encode("utf-8", "surrogatepass"))
        arguments = (
            "-Y",
            "verify",
            "-f",
            str(allowed),
            "-I",
            PRINCIPAL,
            "-n",
            namespace,
            "-s",
            str(signature),
        )
        return _run_ssh_keygen(*arguments, stdin=message).returncode == 0


def list_fingerprints(public_keys: Iterable[str]) -> list[str]:
    """Runs `ssh-keygen -l` once on all the lines. Returns a fingerprint for each line that it can
    read, and skips the others.
    """
    with tempfile.NamedTemporaryFile("w", dir=get_key_folder(), suffix=".pub") as file:
        file.writelines(f"{line.strip()}\n" for line in public_keys)
        file.flush()
        return [
            line.split()[1]
            for line in _run_ssh_keygen("-l", "-f", file.name).stdout.decode().splitlines()
        ]


@cache
def get_key_folder() -> Path:
    """Returns a private temporary folder that is deleted when the process exits."""
    path = Path(tempfile.mkdtemp(prefix="countersign-sshkeygen-"))
    atexit.register(shutil.rmtree, path, ignore_errors=True)
    return path


def _run_ssh_keygen(*arguments: str, stdin: bytes = b"") -> subprocess.CompletedProcess[bytes]:
    program = shutil.which("ssh-keygen")
    assert program is not None, "these tests need ssh-keygen: install the OpenSSH client"
    # Ignore the ssh-agent and the SSH configuration of whoever runs the tests.
    environment = {"PATH": os.environ["PATH"], "HOME": str(get_key_folder()), "LC_ALL": "C"}
    return subprocess.run(
        [program, *arguments],
        input=stdin,
        capture_output=True,
        env=environment,
        check=False,
        timeout=60,
    )


def _get_checked_stdout(done: subprocess.CompletedProcess[bytes]) -> str:
    assert done.returncode == 0, done.stderr.decode()
    return done.stdout.decode()
