"""Parses and strictly verifies SSHSIG signatures, which `ssh-keygen -Y sign` creates.

The format is OpenSSH's PROTOCOL.sshsig. The signatures inside follow RFC 8709 (ed25519), RFC 5656
(ecdsa), RFC 8332 (rsa) and PROTOCOL.u2f (the `sk-` types). `ssh-keygen -Y verify` accepts
everything that this module accepts, once white space around the lines is removed. This module is
stricter:

- The base64 must be canonical, and there may be no reserved data (which `ssh-keygen` ignores) and
  no trailing data.
- An RSA key has at least 3072 bits, and its signature is as long as the modulus (RFC 8332 would
  allow a shorter one).
- A hardware key's signature needs the user-presence flag, which `ssh-keygen` does not require, and
  may have no other flag except user verification.
- A passkey's signature needs both flags, and must come from the passkey's own site (passkey.py). It
  may also have the backup flags, so the passkey may be a synced copy on another device.

The bytes of a signature do not identify it. From an ECDSA signature (r, s), anybody can compute
(r, n - s), which is also valid (`ssh-keygen` creates and accepts both). It proves the same text
with the same key, so this is harmless as long as different bytes only make us verify a signature
again, as they do for rejections (decision/votes.py).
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
    InvalidKeyError,
    KeyFault,
    LoadedKey,
    PublicKey,
    Verifier,
    load_key,
)
from countersign.signatures.ssh_wire import SshWireReader, WireFault, decode_base64, encode_string

APPROVE: Final = f"approve@{GROUP}"
REJECT: Final = f"reject@{GROUP}"
APPROVE_LIST: Final = f"approve-list@{GROUP}"
REJECT_LIST: Final = f"reject-list@{GROUP}"
CONFIRM: Final = f"confirm@{GROUP}"
CONFIRM_LIST: Final = f"confirm-list@{GROUP}"

MAX_ARMORED: Final = 16 * 1024

_BEGIN: Final = "-----BEGIN SSH SIGNATURE-----"
_END: Final = "-----END SSH SIGNATURE-----"
_WHITESPACE: Final = " \t\r\n"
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

# Flags in a FIDO authenticator's response (WebAuthn, section 6.1). The backup flags mean that the
# key can leave its device. The remaining flags are reserved, or mean that more data was signed than
# an SSH signature carries.
_USER_PRESENT: Final = 0x01
_USER_VERIFIED: Final = 0x04
_BACKUP_FLAGS: Final = 0x08 | 0x10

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


class InvalidSshSignatureError(CountersignError):
    """An SSHSIG is malformed, unsupported or does not verify.

    `str()` says how to fix it, and `reason` is machine-readable.
    """

    def __init__(self, reason: SignatureFault, sentence: str) -> None:
        super().__init__(sentence)
        self.reason = reason


@dataclass(frozen=True, slots=True)
class Signature:
    """A well-formed SSHSIG from `parse_signature`.

    It must not be trusted until `verify_signature` has succeeded.
    """

    loaded: LoadedKey
    namespace: str
    hash_algorithm: str
    algorithm: str
    """The algorithm of the inner signature, such as rsa-sha2-512."""
    value: bytes
    """The raw signature value; DER-encoded for ECDSA."""
    flags: int
    """The FIDO authenticator's flags. Like `counter`, this is 0 for other keys."""
    counter: int
    client_data: bytes = b""
    """For a passkey, the clientDataJSON that the browser signed; otherwise empty."""

    @property
    def key(self) -> PublicKey:
        """The public key embedded in the signature.

        The caller must compare `key.blob` with the registered keys, ideally before calling the
        slower `verify_signature`.
        """
        return self.loaded.key


def parse_signature(armored: str) -> Signature:
    """Parse an armored signature, including its BEGIN and END lines. Lines may have any width.

    Raises InvalidSshSignatureError: MALFORMED, UNSUPPORTED, WEAK.
    """
    try:
        return _parse_sshsig_blob(_decode_armor(armored))
    except WireFault as fault:
        _raise_malformed(str(fault))
    except InvalidKeyError as error:
        sentence = f"The signature was made with a key that is not accepted. {error}"
        raise InvalidSshSignatureError(_FAULT_OF_KEY[error.reason], sentence) from error


def verify_signature(signature: Signature, message: bytes, namespace: str) -> None:
    """Verify that `signature.key` signed the message for this signature namespace.

    The caller must check that it is the expected key. The checks here are:

    1. The signature namespace matches.
    2. The signature is valid for the key and the message.
    3. A hardware key or passkey reports that it was touched, and sets no unsupported flag. A
       passkey also reports that it has verified its user.

    Raises InvalidSshSignatureError: WRONG_NAMESPACE, BAD_SIGNATURE, NO_USER_PRESENCE, UNSUPPORTED.
    """
    # Check 1: the signature namespace
    if signature.namespace != namespace:
        raise InvalidSshSignatureError(
            SignatureFault.WRONG_NAMESPACE,
            f"The signature was made for {signature.namespace[:64]!a}, not for {namespace}: "
            f"delete the .sig file, and sign again with `ssh-keygen -Y sign -n {namespace}`.",
        )

    # Check 2: the signature value
    try:
        signed = _reconstruct_signed_bytes(signature, message)
        _verify_signature_value(signature, signed)
    except UnsupportedAlgorithm:
        _raise_unsupported(
            f"{signature.algorithm} cannot be verified with this build of OpenSSL: sign with a key of another type."
        )
    except InvalidSignature:
        raise InvalidSshSignatureError(
            SignatureFault.BAD_SIGNATURE,
            "The signature does not match the text. Save the change request's current statement, read it, and sign that file unchanged.",
        ) from None

    # Check 3: user presence
    if signature.loaded.application is not None:
        _check_user_presence(signature)


def armor_passkey_signature(
    key: PublicKey, namespace: str, assertion: passkey.PasskeyAssertion
) -> str:
    """Build an armored SSHSIG from a browser's WebAuthn assertion over `build_sshsig_payload`.

    Raises WireFault if the assertion is malformed. The result must still be checked with
    `verify_signature`.
    """
    fields = (
        key.blob,
        namespace.encode("ascii"),
        b"",
        b"sha512",
        passkey.encode_passkey_signature(assertion, key.site),
    )
    blob = _MAGIC + _VERSION.to_bytes(4, "big") + b"".join(map(encode_string, fields))
    return _encode_armor(blob)


def normalize_armor(armored: str) -> str:
    """The signature as `ssh-keygen` writes it, without the white space that only we accept.

    `parse_signature` must have accepted it.
    """
    return _encode_armor(_decode_armor(armored))


def _encode_armor(blob: bytes) -> str:
    return "\n".join([_BEGIN, *wrap_text(b64encode(blob).decode("ascii"), 70), _END, ""])


# --- Parsing


def _decode_armor(armored: str) -> bytes:
    if len(armored) > MAX_ARMORED:
        _raise_malformed(f"it is longer than {MAX_ARMORED} characters")
    lines = [line.strip(_WHITESPACE) for line in armored.strip(_WHITESPACE).split("\n")]
    if lines[0] != _BEGIN or lines[-1] != _END:
        _raise_malformed(
            f"it does not begin with {_BEGIN} and end with {_END}, each alone on its line (in YAML write `signature: |`)"
        )
    body = lines[1:-1]
    if not all(body):
        _raise_malformed("it has an empty line")
    return decode_base64("".join(body))


def _parse_sshsig_blob(blob: bytes) -> Signature:
    reader = SshWireReader(blob)
    if reader.read_bytes(len(_MAGIC)) != _MAGIC:
        _raise_malformed("it is not an SSHSIG")
    version = reader.read_uint32()
    if version != _VERSION:
        _raise_unsupported(
            f"SSHSIG version {version} is not accepted, only {_VERSION}: sign with the `ssh-keygen` of OpenSSH."
        )
    key_blob = reader.read_string()
    namespace = reader.read_name()
    reserved = reader.read_string()
    hash_algorithm = reader.read_name()
    inner = reader.read_string()
    reader.expect_end()
    if not namespace:
        _raise_malformed("it has no namespace")
    if reserved:
        _raise_unsupported(
            f"The signature has data in its reserved field, which is not supported: {_SIGN_AGAIN}."
        )
    if hash_algorithm not in _DIGESTS:
        _raise_unsupported(
            f"The hash {hash_algorithm[:64]!a} is not accepted, only sha256 and sha512: {_SIGN_AGAIN}."
        )
    return _parse_inner_signature(inner, load_key(key_blob), namespace, hash_algorithm)


def _parse_inner_signature(
    signature_blob: bytes, loaded: LoadedKey, namespace: str, hash_algorithm: str
) -> Signature:
    """Parse the algorithm and the value, and what a hardware key or a passkey adds to them."""
    reader = SshWireReader(signature_blob)
    algorithm = reader.read_name()
    _check_algorithm_matches_key(algorithm, loaded.key)
    value = _parse_signature_value(reader.read_string(), loaded.verifier)
    flags = 0
    counter = 0
    if loaded.application is not None:
        flags = reader.read_byte()
        counter = reader.read_uint32()
    client_data = b""
    if loaded.key.site:
        client_data = passkey.read_client_data(reader, loaded.key.site)
    reader.expect_end()
    return Signature(
        loaded, namespace, hash_algorithm, algorithm, value, flags, counter, client_data
    )


def _check_algorithm_matches_key(algorithm: str, key: PublicKey) -> None:
    if key.type == "ssh-rsa":
        if algorithm == "ssh-rsa":
            sentence = f"The signature uses SHA-1 (ssh-rsa), which can be forged: {_SIGN_AGAIN} (OpenSSH 8.2 or newer). You can keep the same key."
            raise InvalidSshSignatureError(SignatureFault.WEAK, sentence)
        accepted = tuple(_RSA_HASHES)
    elif key.site:
        accepted = (passkey.ALGORITHM,)
    else:
        accepted = (key.type,)
    if algorithm not in accepted:
        known = " or ".join(accepted)
        _raise_unsupported(
            f"A {key.type} key signs with {known}, and this signature says {algorithm[:64]!a}: {_SIGN_AGAIN}."
        )


def _parse_signature_value(raw: bytes, verifier: Verifier) -> bytes:
    match verifier:
        case Ed25519PublicKey():
            if len(raw) != _ED25519_SIZE:
                _raise_malformed("an Ed25519 signature has 64 bytes")
            return raw
        case RSAPublicKey():
            if len(raw) != (verifier.key_size + 7) // 8:
                _raise_malformed(
                    "it is not as long as the RSA key (some agents drop leading zeros: sign with the key file, without the agent)"
                )
            return raw
        case ec.EllipticCurvePublicKey():
            return _parse_ecdsa_signature(raw, verifier.curve.group_order)
        case _:
            assert_never(verifier)


def _parse_ecdsa_signature(raw: bytes, order: int) -> bytes:
    reader = SshWireReader(raw)
    r = reader.read_positive_mpint()
    s = reader.read_positive_mpint()
    reader.expect_end()
    if r >= order or s >= order:
        _raise_malformed("a number in it is not below the order of the curve")
    return encode_dss_signature(r, s)


def _raise_malformed(reason: str) -> NoReturn:
    raise InvalidSshSignatureError(
        SignatureFault.MALFORMED,
        f"The signature cannot be read: {reason}. To correct this, {_SIGN_AGAIN}.",
    )


def _raise_unsupported(message: str) -> NoReturn:
    raise InvalidSshSignatureError(SignatureFault.UNSUPPORTED, message)


# --- Verification


def build_sshsig_payload(message: bytes, namespace: str, hash_algorithm: str = "sha512") -> bytes:
    """Return the bytes that a key signs for a message (PROTOCOL.sshsig, section 3).

    They are also the challenge for a passkey.
    """
    digest = hashlib.new(hash_algorithm, message).digest()
    reserved = b""
    fields = (namespace.encode("ascii"), reserved, hash_algorithm.encode("ascii"), digest)
    return _MAGIC + b"".join(map(encode_string, fields))


def _reconstruct_signed_bytes(signature: Signature, message: bytes) -> bytes:
    """Return the exact bytes that the key signed.

    A software key signs the SSHSIG payload. A hardware key signs the hashes of its application and
    of the payload, together with the flags and the counter (PROTOCOL.u2f). For a passkey, the
    browser's client data takes the payload's place, so this raises InvalidSignature unless the
    payload is its challenge.
    """
    payload = build_sshsig_payload(message, signature.namespace, signature.hash_algorithm)
    if signature.loaded.application is None:
        return payload
    if signature.key.site:
        if not passkey.has_matching_challenge(signature.client_data, signature.key.site, payload):
            raise InvalidSignature
        payload = signature.client_data
    return (
        hashlib.sha256(signature.loaded.application).digest()
        + signature.flags.to_bytes(1, "big")
        + signature.counter.to_bytes(4, "big")
        + hashlib.sha256(payload).digest()
    )


def _verify_signature_value(signature: Signature, signed: bytes) -> None:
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


def _check_user_presence(signature: Signature) -> None:
    flags = signature.flags
    is_passkey = bool(signature.key.site)
    if not flags & _USER_PRESENT:
        raise InvalidSshSignatureError(
            SignatureFault.NO_USER_PRESENCE,
            "The hardware key signed without a touch: create a new key without `-O no-touch-required`, register that and sign again.",
        )
    if is_passkey and not flags & _USER_VERIFIED:
        raise InvalidSshSignatureError(
            SignatureFault.NO_USER_PRESENCE,
            "The passkey did not verify its user. Set up a PIN, fingerprint or face recognition on its device, and try again.",
        )
    accepted = _USER_PRESENT | _USER_VERIFIED
    if is_passkey:
        accepted |= _BACKUP_FLAGS
    if flags & ~accepted:
        _raise_unsupported(
            f"The hardware key answered with flags {flags:#04x}, of which only user presence and user verification are accepted "
            "(it may be a passkey that can leave its device): sign with a dedicated FIDO2 security key."
        )
