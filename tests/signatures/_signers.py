"""Keys of each supported type to sign with."""

from functools import cache

from tests.support import sshkeygen
from tests.support.authenticator import (
    SoftwareAuthenticator,
)


@cache
def get_hardware_key(kind: str) -> SoftwareAuthenticator:
    return SoftwareAuthenticator(kind)


SIGNERS = (*sshkeygen.ACCEPTED, "sk-ed25519", "sk-ecdsa")


def get_signer(name: str) -> SoftwareAuthenticator | sshkeygen.KeyPair:
    return (
        get_hardware_key(name.removeprefix("sk-"))
        if name.startswith("sk-")
        else sshkeygen.get_key_pair(name)
    )
