"""SSHSIG: the signatures that `ssh-keygen -Y sign` makes, verified strictly.

The format is OpenSSH's PROTOCOL.sshsig; the signatures inside are those of RFC 8709 (ed25519), RFC
5656 (ecdsa), RFC 8332 (rsa) and PROTOCOL.u2f (the `sk-` types). Everything accepted here is
accepted by `ssh-keygen -Y verify` too, once white space around its lines is gone. The reverse does
not hold: here

- every byte is accounted for: one spelling of base64, no reserved data (which `ssh-keygen`
  ignores), nothing after the end;
- RSA has 3072 bits or more, and a signature as long as its modulus (RFC 8332 would let us take a
  shorter one);
- a FIDO signature needs the user-presence flag, which `ssh-keygen` does not ask for, and no flag
  but that and user verification;
- a passkey signs only on its own site (passkey.py), and only after it has checked who uses it. It
  may be a copy on another device.

The bytes of a signature do not identify it. From an ECDSA signature (r, s), everybody can compute
(r, n - s), which is valid too (`ssh-keygen` makes and accepts both). It proves the same text with
the same key, so this is harmless if no code compares the bytes of signatures.
"""

import hashlib
from base64 import b64encode
from collections.abc import Mapping
from dataclasses import dataclass
from enum import StrEnum
from textwrap import wrap as wrap_text
from typing import Final, NoReturn, assert_never

from cryptography.exceptions import InvalidSignature, UnsupportedAlgorithm
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PublicKey
from cryptography.hazmat.primitives.asymmetric.padding import PKCS1v15
from cryptography.hazmat.primitives.asymmetric.rsa import RSAPublicKey
from cryptography.hazmat.primitives.asymmetric.utils import encode_dss_signature

from countersign.api.names import GROUP
from countersign.kube.errors import CountersignError
from countersign.signatures import passkey
from countersign.signatures.ssh_key import (
    KeyFault,
    KeyRefused,
    LoadedKey,
    PublicKey,
    Verifier,
    load_key,
)
from countersign.signatures.ssh_wire import Reader, WireFault, decode_base64, string

APPROVE: Final = f"approve@{GROUP}"
REJECT: Final = f"reject@{GROUP}"
APPROVE_LIST: Final = f"approve-list@{GROUP}"
REJECT_LIST: Final = f"reject-list@{GROUP}"
CONFIRM: Final = f"confirm@{GROUP}"
CONFIRM_LIST: Final = f"confirm-list@{GROUP}"

MAX_ARMORED: Final = 16 * 1024

_BEGIN: Final = "-----BEGIN SSH SIGNATURE-----"
_END: Final = "-----END SSH SIGNATURE-----"
_WHITE: Final = " \t\r\n"
_MAGIC: Final = b"SSHSIG"
_VERSION: Final = 1
_DIGESTS: Final = frozenset({"sha256", "sha512"})
_RSA_HASHES: Final[Mapping[str, hashes.HashAlgorithm]] = {
    "rsa-sha2-256": hashes.SHA256(),
    "rsa-sha2-512": hashes.SHA512(),
}
_CURVE_HASHES: Final[Mapping[str, hashes.HashAlgorithm]] = {  # RFC 5656, section 6.2.1
    "secp256r1": hashes.SHA256(),
    "secp384r1": hashes.SHA384(),
    "secp521r1": hashes.SHA512(),
}
_ED25519_SIZE: Final = 64

# Flags of a FIDO authenticator's answer (WebAuthn, section 6.1). Backup flags would mean that the
# key can leave its device, the others that more was signed than an SSH signature carries.
_USER_PRESENT: Final = 0x01
_USER_VERIFIED: Final = 0x04
_BACKUP: Final = 0x08 | 0x10

_SIGN_AGAIN: Final = "sign again with `ssh-keygen -Y sign` and give the .sig file unchanged"


class SignatureFault(StrEnum):
    MALFORMED = "Malformed"
    UNSUPPORTED = "Unsupported"
    WRONG_NAMESPACE = "WrongNamespace"
    WEAK = "Weak"
    NO_USER_PRESENCE = "NoUserPresence"
    BAD_SIGNATURE = "BadSignature"


_FAULT_OF_KEY: Final = {
    KeyFault.UNREADABLE: SignatureFault.MALFORMED,
    KeyFault.UNSUPPORTED: SignatureFault.UNSUPPORTED,
    KeyFault.WEAK: SignatureFault.WEAK,
}


class SignatureRefused(CountersignError):
    """An SSHSIG that proves nothing; `str()` says what to do about it, `reason` is for machines."""

    def __init__(self, reason: SignatureFault, sentence: str) -> None:
        super().__init__(sentence)
        self.reason = reason


@dataclass(frozen=True, slots=True)
class Signature:
    """A well-formed SSHSIG from `parse_signature`. It proves nothing before `verify`."""

    loaded: LoadedKey
    namespace: str
    hash_algorithm: str
    algorithm: str
    """Of the inner signature, such as rsa-sha2-512."""
    value: bytes
    """What the algorithm yields; DER for ECDSA."""
    flags: int
    """From a FIDO authenticator, like `counter`; else 0."""
    counter: int
    client_data: bytes = b""
    """What the browser signed with a passkey, else empty."""

    @property
    def key(self) -> PublicKey:
        """The key inside the signature.

        The caller must compare `key.blob` with the registered keys, best before `verify`, which is
        slower.
        """
        return self.loaded.key


def parse_signature(armored: str) -> Signature:
    """Read the text between (and with) the BEGIN and END lines. The width of its lines is free.

    Raises SignatureRefused: MALFORMED, UNSUPPORTED, WEAK.
    """
    try:
        return _parse_blob(_dearmor(armored))
    except WireFault as fault:
        _malformed(str(fault))
    except KeyRefused as refused:
        sentence = f"The signature was made with a key that is not accepted. {refused}"
        raise SignatureRefused(_FAULT_OF_KEY[refused.reason], sentence) from refused


def verify(signature: Signature, message: bytes, namespace: str) -> None:
    """Prove that `signature.key` signed these bytes for this namespace.

    The caller must check that this is the expected key.

    1. The signature was made for the namespace. 2. It is the key's, over the message. 3. A hardware
       key or passkey says that it was touched.

    Raises SignatureRefused: WRONG_NAMESPACE, BAD_SIGNATURE, NO_USER_PRESENCE, UNSUPPORTED.
    """
    if signature.namespace != namespace:  # 1
        raise SignatureRefused(
            SignatureFault.WRONG_NAMESPACE,
            f"The signature was made for {signature.namespace[:64]!a}, not for {namespace}: "
            f"delete the .sig file, and sign again with `ssh-keygen -Y sign -n {namespace}`.",
        )
    try:
        _check_value(signature, _signed_bytes(signature, message))  # 2
    except UnsupportedAlgorithm:
        _unsupported(
            f"{signature.algorithm} cannot be verified with this build of OpenSSL: sign with a key of another type."
        )
    except InvalidSignature:
        raise SignatureRefused(
            SignatureFault.BAD_SIGNATURE,
            "The signature does not match the text.",
        ) from None
    if signature.loaded.application is not None:
        _check_presence(signature)  # 3


def armored_passkey(key: PublicKey, namespace: str, answer: passkey.Answer) -> str:
    """The SSHSIG that a browser's answer to `wrap` makes.

    Raises WireFault if it is no such answer. It proves nothing before `verify`.
    """
    fields = (key.blob, namespace.encode("ascii"), b"", b"sha512", passkey.inner(answer, key.site))
    blob = _MAGIC + _VERSION.to_bytes(4, "big") + b"".join(map(string, fields))
    return "\n".join([_BEGIN, *wrap_text(b64encode(blob).decode("ascii"), 70), _END, ""])


# --- reading


def _dearmor(armored: str) -> bytes:
    if len(armored) > MAX_ARMORED:
        _malformed(f"it is longer than {MAX_ARMORED} characters")
    lines = [line.strip(_WHITE) for line in armored.strip(_WHITE).split("\n")]
    if lines[0] != _BEGIN or lines[-1] != _END:
        _malformed(
            f"it does not begin with {_BEGIN} and end with {_END}, each alone on its line (in YAML write `signature: |`)"
        )
    body = lines[1:-1]
    if not all(body):
        _malformed("it has an empty line")
    return decode_base64("".join(body))


def _parse_blob(blob: bytes) -> Signature:
    reader = Reader(blob)
    if reader.take(len(_MAGIC)) != _MAGIC:
        _malformed("it is not an SSHSIG")
    version = reader.uint32()
    if version != _VERSION:
        _unsupported(
            f"SSHSIG version {version} is not accepted, only {_VERSION}: sign with the `ssh-keygen` of OpenSSH."
        )
    key_blob, namespace, reserved, hash_algorithm, inner = (
        reader.string(),
        reader.text(),
        reader.string(),
        reader.text(),
        reader.string(),
    )
    reader.end()
    if not namespace:
        _malformed("it has no namespace")
    if reserved:
        _unsupported(
            f"The signature has data in its reserved field, which is not supported: {_SIGN_AGAIN}."
        )
    if hash_algorithm not in _DIGESTS:
        _unsupported(
            f"The hash {hash_algorithm[:64]!a} is not accepted, only sha256 and sha512: {_SIGN_AGAIN}."
        )
    return _parse_inner(inner, load_key(key_blob), namespace, hash_algorithm)


def _parse_inner(inner: bytes, loaded: LoadedKey, namespace: str, hash_algorithm: str) -> Signature:
    """The signature proper: its algorithm, its value, and of a FIDO authenticator the flags and the
    counter.
    """
    reader = Reader(inner)
    algorithm = reader.text()
    _check_algorithm(algorithm, loaded.key)
    value = _parse_value(reader.string(), loaded.verifier)
    flags, counter = (0, 0) if loaded.application is None else (reader.byte(), reader.uint32())
    client_data = passkey.read_client_data(reader, loaded.key.site) if loaded.key.site else b""
    reader.end()
    return Signature(
        loaded, namespace, hash_algorithm, algorithm, value, flags, counter, client_data
    )


def _check_algorithm(algorithm: str, key: PublicKey) -> None:
    if key.type == "ssh-rsa":
        if algorithm == "ssh-rsa":
            sentence = f"The signature uses SHA-1 (ssh-rsa), which can be forged: {_SIGN_AGAIN} (OpenSSH 8.2 or newer)."
            raise SignatureRefused(SignatureFault.WEAK, sentence)
        accepted = tuple(_RSA_HASHES)
    else:
        accepted = (passkey.ALGORITHM if key.site else key.type,)
    if algorithm not in accepted:
        known = " or ".join(accepted)
        _unsupported(
            f"A {key.type} key signs with {known}, and this signature says {algorithm[:64]!a}: {_SIGN_AGAIN}."
        )


def _parse_value(raw: bytes, verifier: Verifier) -> bytes:
    match verifier:
        case Ed25519PublicKey():
            if len(raw) != _ED25519_SIZE:
                _malformed("an Ed25519 signature has 64 bytes")
            return raw
        case RSAPublicKey():
            if len(raw) != (verifier.key_size + 7) // 8:
                _malformed(
                    "it is not as long as the RSA key (some agents drop leading zeros: sign with the key file, without the agent)"
                )
            return raw
        case ec.EllipticCurvePublicKey():
            return _parse_ecdsa(raw, verifier.curve.group_order)
        case _:
            assert_never(verifier)


def _parse_ecdsa(raw: bytes, order: int) -> bytes:
    reader = Reader(raw)
    r, s = reader.positive(), reader.positive()
    reader.end()
    if r >= order or s >= order:
        _malformed("a number in it is not below the order of the curve")
    return encode_dss_signature(r, s)


def _malformed(why: str) -> NoReturn:
    raise SignatureRefused(
        SignatureFault.MALFORMED,
        f"The signature cannot be read: {why}. To correct this, {_SIGN_AGAIN}.",
    )


def _unsupported(sentence: str) -> NoReturn:
    raise SignatureRefused(SignatureFault.UNSUPPORTED, sentence)


# --- proving


def wrap(message: bytes, namespace: str, hash_algorithm: str = "sha512") -> bytes:
    """What a key signs for a message (PROTOCOL.sshsig, section 3), and so the challenge for a
    passkey.
    """
    digest = hashlib.new(hash_algorithm, message).digest()
    return _MAGIC + b"".join(
        map(string, (namespace.encode("ascii"), b"", hash_algorithm.encode("ascii"), digest))
    )


def _signed_bytes(signature: Signature, message: bytes) -> bytes:
    """What the key signed. A hardware key wraps it once more (PROTOCOL.u2f)."""
    wrapped = wrap(message, signature.namespace, signature.hash_algorithm)
    if signature.loaded.application is None:
        return wrapped
    if signature.key.site:
        if not passkey.is_over(signature.client_data, signature.key.site, wrapped):
            raise InvalidSignature
        wrapped = signature.client_data
    flags_and_counter = signature.flags.to_bytes(1, "big") + signature.counter.to_bytes(4, "big")
    return (
        hashlib.sha256(signature.loaded.application).digest()
        + flags_and_counter
        + hashlib.sha256(wrapped).digest()
    )


def _check_value(signature: Signature, signed: bytes) -> None:
    verifier = signature.loaded.verifier
    match verifier:
        case Ed25519PublicKey():
            verifier.verify(signature.value, signed)
        case RSAPublicKey():
            verifier.verify(signature.value, signed, PKCS1v15(), _RSA_HASHES[signature.algorithm])
        case ec.EllipticCurvePublicKey():
            verifier.verify(signature.value, signed, ec.ECDSA(_CURVE_HASHES[verifier.curve.name]))
        case _:
            assert_never(verifier)


def _check_presence(signature: Signature) -> None:
    flags, site = signature.flags, signature.key.site
    if not flags & _USER_PRESENT:
        raise SignatureRefused(
            SignatureFault.NO_USER_PRESENCE,
            "The hardware key signed without a touch: create a new key without `-O no-touch-required`, register that and sign again.",
        )
    if site and not flags & _USER_VERIFIED:
        raise SignatureRefused(
            SignatureFault.NO_USER_PRESENCE,
            "The passkey did not verify its user. Set up a PIN, fingerprint or face recognition on its device, and try again.",
        )
    if flags & ~(_USER_PRESENT | _USER_VERIFIED | (_BACKUP if site else 0)):
        _unsupported(
            f"The hardware key answered with flags {flags:#04x}, of which only user presence and user verification are accepted "
            "(it may be a passkey that can leave its device): sign with a dedicated FIDO2 security key."
        )
