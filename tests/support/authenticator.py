"""A software FIDO2 authenticator, and a builder for SSHSIG blobs of any shape.

The authenticator produces the two `sk-` key types and their signatures as hardware does
(PROTOCOL.u2f; `ssh-keygen -Y verify` accepts them). Unlike hardware, it can also sign without a
touch, or set any flag. It shares no code with the code under test.
"""

import hashlib
import struct
from base64 import b64decode, b64encode, urlsafe_b64encode
from dataclasses import dataclass, field
from typing import Any, Final, Literal

from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.asymmetric.utils import decode_dss_signature
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

USER_PRESENT: Final = 0x01
USER_VERIFIED: Final = 0x04


def encode_ssh_string(data: bytes | str) -> bytes:
    raw = data.encode() if isinstance(data, str) else data
    return struct.pack(">I", len(raw)) + raw


def encode_ssh_mpint(number: int) -> bytes:
    return encode_ssh_string(
        number.to_bytes(number.bit_length() // 8 + 1, "big") if number else b""
    )


def format_public_key_line(blob: bytes) -> str:
    """Formats a wire-format key as a public key line, using whichever type the blob declares."""
    (size,) = struct.unpack(">I", blob[:4])
    return f"{blob[4 : 4 + size].decode()} {b64encode(blob).decode()}"


def decode_public_key_blob(public_key: str) -> bytes:
    return b64decode(public_key.split()[1])


def armor(blob: bytes, width: int = 70) -> str:
    text = b64encode(blob).decode()
    lines = (text[start : start + width] for start in range(0, len(text), width))
    return "\n".join(["-----BEGIN SSH SIGNATURE-----", *lines, "-----END SSH SIGNATURE-----", ""])


def dearmor(armored: str) -> bytes:
    return b64decode("".join(armored.split("\n")[1:-2]))


def build_signed_data(message: bytes, namespace: str, hash_algorithm: str = "sha512") -> bytes:
    """Returns the bytes that a key signs (PROTOCOL.sshsig, section 3)."""
    digest = hashlib.new(hash_algorithm, message).digest()
    return (
        b"SSHSIG"
        + encode_ssh_string(namespace)
        + encode_ssh_string(b"")
        + encode_ssh_string(hash_algorithm)
        + encode_ssh_string(digest)
    )


@dataclass(frozen=True)
class Sshsig:
    """The fields of an SSHSIG. Tests may set any of them to an invalid value.

    `inner` is the raw signature together with its algorithm name.
    """

    key: bytes
    inner: bytes
    namespace: bytes | str
    hash_algorithm: bytes | str = "sha512"
    reserved: bytes = b""
    version: int = 1
    magic: bytes = b"SSHSIG"
    tail: bytes = b""

    def blob(self) -> bytes:
        fields = (self.key, self.namespace, self.reserved, self.hash_algorithm, self.inner)
        return (
            self.magic
            + struct.pack(">I", self.version)
            + b"".join(map(encode_ssh_string, fields))
            + self.tail
        )

    def armored(self) -> str:
        return armor(self.blob())


def split_sshsig(armored: str) -> Sshsig:
    """Splits a valid SSHSIG into its fields."""
    rest = dearmor(armored)[10:]
    fields = []
    for _ in range(5):
        (size,) = struct.unpack(">I", rest[:4])
        fields.append(rest[4 : 4 + size])
        rest = rest[4 + size :]
    key, namespace, reserved, hash_algorithm, inner = fields
    return Sshsig(key, inner, namespace, hash_algorithm, reserved, tail=rest)


@dataclass
class SoftwareAuthenticator:
    """One key on one authenticator.

    `application` is the FIDO relying party, which ssh-keygen takes from `-O application=`.
    """

    kind: Literal["ed25519", "ecdsa"] = "ed25519"
    application: str = "ssh:"
    counter: int = 0
    _ed25519: Ed25519PrivateKey = field(default_factory=Ed25519PrivateKey.generate, repr=False)
    _ecdsa: ec.EllipticCurvePrivateKey = field(
        default_factory=lambda: ec.generate_private_key(ec.SECP256R1()), repr=False
    )

    @property
    def type(self) -> str:
        return (
            "sk-ssh-ed25519@openssh.com"
            if self.kind == "ed25519"
            else "sk-ecdsa-sha2-nistp256@openssh.com"
        )

    @property
    def blob(self) -> bytes:
        if self.kind == "ed25519":
            point = encode_ssh_string(
                self._ed25519.public_key().public_bytes(Encoding.Raw, PublicFormat.Raw)
            )
        else:
            encoded = self._ecdsa.public_key().public_bytes(
                Encoding.X962, PublicFormat.UncompressedPoint
            )
            point = encode_ssh_string("nistp256") + encode_ssh_string(encoded)
        return encode_ssh_string(self.type) + point + encode_ssh_string(self.application)

    @property
    def public_key(self) -> str:
        """The public key as a line of a .pub file."""
        return f"{format_public_key_line(self.blob)} {self.kind}-sk of the tests\n"

    def sign(
        self,
        message: bytes,
        namespace: str,
        hash_algorithm: str = "sha512",
        *,
        flags: int = USER_PRESENT,
    ) -> str:
        """Returns the armored SSHSIG, and increments the signature counter. `flags` are the
        authenticator's flags (bit 0: the user touched it).
        """
        self.counter += 1
        answer = struct.pack(">BI", flags, self.counter)
        inner = (
            encode_ssh_string(self.type)
            + encode_ssh_string(
                self._sign_raw(build_signed_data(message, namespace, hash_algorithm), answer)
            )
            + answer
        )
        return Sshsig(self.blob, inner, namespace, hash_algorithm).armored()

    def build_webauthn_assertion(
        self,
        challenge: bytes,
        *,
        flags: int = USER_PRESENT | USER_VERIFIED,
        origin: str = "",
        more: str = "",
    ) -> tuple[bytes, bytes, bytes]:
        """Returns a passkey assertion as a browser does: clientDataJSON, authenticatorData, and the
        DER signature. `more` adds members to the JSON.
        """
        self.counter += 1
        asked = urlsafe_b64encode(challenge).decode().rstrip("=")
        origin = origin or f"https://{self.application}"
        document = (
            f'{{"type":"webauthn.get","challenge":"{asked}","origin":"{origin}"{more}}}'.encode()
        )
        data = hashlib.sha256(self.application.encode()).digest() + struct.pack(
            ">BI", flags, self.counter
        )
        return (
            document,
            data,
            self._ecdsa.sign(data + hashlib.sha256(document).digest(), ec.ECDSA(hashes.SHA256())),
        )

    def sign_in_browser(
        self, message: bytes, namespace: str, *, extensions: bytes = b"", **asked: Any
    ) -> str:
        """Returns the SSHSIG that the web UI builds from a browser's assertion."""
        document, data, signature = self.build_webauthn_assertion(
            build_signed_data(message, namespace), **asked
        )
        r, s = decode_dss_signature(signature)
        value = encode_ssh_string(encode_ssh_mpint(r) + encode_ssh_mpint(s)) + data[32:]
        said = map(
            encode_ssh_string,
            (asked.get("origin") or f"https://{self.application}", document, extensions),
        )
        return Sshsig(
            self.blob,
            encode_ssh_string("webauthn-sk-ecdsa-sha2-nistp256@openssh.com")
            + value
            + b"".join(said),
            namespace,
        ).armored()

    def _sign_raw(self, data: bytes, answer: bytes) -> bytes:
        signed = (
            hashlib.sha256(self.application.encode()).digest()
            + answer
            + hashlib.sha256(data).digest()
        )
        if self.kind == "ed25519":
            return self._ed25519.sign(signed)
        r, s = decode_dss_signature(self._ecdsa.sign(signed, ec.ECDSA(hashes.SHA256())))
        return encode_ssh_mpint(r) + encode_ssh_mpint(s)
