"""Keys of each supported type to sign with."""

from functools import cache

from tests.support import sshkeygen
from tests.support.authenticator import (
    SoftwareAuthenticator,
)


@cache
def hardware(kind: str) -> SoftwareAuthenticator:
    return SoftwareAuthenticator(kind)


SIGNERS = (*sshkeygen.ACCEPTED, "sk-ed25519", "sk-ecdsa")


def signer(name: str) -> SoftwareAuthenticator | sshkeygen.KeyPair:
    return hardware(name.removeprefix("sk-")) if name.startswith("sk-") else sshkeygen.pair(name)
