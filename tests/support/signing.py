"""Keys that sign like `ssh-keygen -Y sign`, but without a subprocess, because the state-machine
tests sign thousands of times.
"""

import hashlib
from dataclasses import dataclass

from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

from tests.support.authenticator import (
    SoftwareAuthenticator,
    Sshsig,
    build_signed_data,
    encode_ssh_string,
    format_public_key_line,
)

_TYPE = "ssh-ed25519"


@dataclass(frozen=True)
class SoftwareKey:
    """An Ed25519 key that is derived from a seed, so it is the same in every run."""

    private: Ed25519PrivateKey

    @classmethod
    def from_seed(cls, seed: str) -> SoftwareKey:
        return cls(Ed25519PrivateKey.from_private_bytes(hashlib.sha256(seed.encode()).digest()))

    @property
    def blob(self) -> bytes:
        return encode_ssh_string(_TYPE) + encode_ssh_string(
            self.private.public_key().public_bytes(Encoding.Raw, PublicFormat.Raw)
        )

    @property
    def public_key(self) -> str:
        return format_public_key_line(self.blob)

    def sign(self, message: bytes, namespace: str) -> str:
        inner = encode_ssh_string(_TYPE) + encode_ssh_string(
            self.private.sign(build_signed_data(message, namespace))
        )
        return Sshsig(self.blob, inner, namespace).armored()


Key = SoftwareKey | SoftwareAuthenticator
