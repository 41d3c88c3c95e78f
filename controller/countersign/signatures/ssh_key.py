"""Parses OpenSSH public keys, and decides which ones a reviewer may register and sign with.

`ssh-keygen` accepts every key that this module accepts, but not the reverse. Wire formats: RFC 4253
(rsa), RFC 5656 (ecdsa), RFC 8709 (ed25519), OpenSSH's PROTOCOL.u2f (the `sk-` types).
"""

import hashlib
import re
from base64 import b64encode
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from enum import StrEnum
from functools import lru_cache, partial
from typing import Final, NoReturn

from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PublicKey
from cryptography.hazmat.primitives.asymmetric.rsa import RSAPublicKey, RSAPublicNumbers

from countersign.kube.errors import CountersignError
from countersign.signatures.ssh_wire import SshWireReader, WireFault, decode_base64

MAX_LINE: Final = 16 * 1024
MIN_RSA_BITS: Final = 3072
MAX_RSA_BITS: Final = 16384
# OpenSSL rejects larger exponents for keys of more than 3072 bits, and they are slow to verify.
MAX_RSA_EXPONENT_BITS: Final = 64

_NEW_KEY_HINT: Final = "make one with `ssh-keygen -t ed25519` (or `-t ed25519-sk` for a hardware key) and register that"


_MISTAKES: Final[Mapping[str, str]] = {
    "AAAA": "the key type before AAAA is missing",
    "(SHA256|MD5):": "this is a fingerprint, not the key itself",
    r"\S+\.pub$": "this is a file name, not the file's contents",
    "-+ ?BEGIN PGP": "this is a PGP key, and only SSH keys are supported",
    "-+ ?BEGIN": "it is in another format, and `ssh-keygen -i -f FILE` prints the line (of a PEM file with -m PKCS8)",
}
"""Patterns for what people commonly paste instead of a public key, each with an explanation."""


class KeyFault(StrEnum):
    UNREADABLE = "Unreadable"
    UNSUPPORTED = "Unsupported"
    WEAK = "Weak"


class InvalidKeyError(CountersignError):
    """A public key is unreadable, unsupported or weak.

    `str()` says what to change, and `reason` is machine-readable.
    """

    def __init__(self, reason: KeyFault, sentence: str) -> None:
        super().__init__(sentence)
        self.reason = reason


@dataclass(frozen=True, slots=True)
class PublicKey:
    """A public key that `load_key` accepted, from a .pub line or from inside a signature."""

    type: str
    blob: bytes
    """The key in SSH wire format. Two keys count as the same if their blobs are equal.

    The same point with another key type or FIDO application counts as another key.
    """
    hardware: bool
    """True for an `sk-` key that is not a passkey.

    Its type says that the private key is on a FIDO authenticator. This is not verified, since there
    is no attestation.
    """
    site: str = ""
    """For a passkey, its host; otherwise empty. A passkey may be synced, so it is no `hardware`."""

    @property
    def requires_touch(self) -> bool:
        """Whether `verify_signature` accepts only those of its signatures that report a touch."""
        return self.hardware or bool(self.site)

    @property
    def fingerprint(self) -> str:
        """As `ssh-keygen -l` shows it: "SHA256:" and unpadded base64."""
        return "SHA256:" + b64encode(hashlib.sha256(self.blob).digest()).decode("ascii").rstrip("=")


type Verifier = Ed25519PublicKey | ec.EllipticCurvePublicKey | RSAPublicKey


@dataclass(frozen=True, slots=True)
class LoadedKey:
    """A key with what verification needs of it.

    `application` is the FIDO relying party of an `sk-` key, else None.
    """

    key: PublicKey
    verifier: Verifier
    application: bytes | None


def parse_public_key(text: str) -> PublicKey:
    """Parse one `TYPE BASE64 [comment]` line, as in a .pub file, ignoring white space around it.

    Raises InvalidKeyError for any other text, and for unsupported or weak keys.
    """
    if len(text) > MAX_LINE:
        _raise_unreadable_key(f"it is longer than {MAX_LINE} characters")
    if re.search(r"-----BEGIN [A-Z ]*PRIVATE KEY-----", text):
        _raise_unreadable_key(
            "it is a private key, which must now count as leaked: make a new pair, and keep its private half to yourself"
        )
    line = text.strip(" \t\r\n")
    if len(line.splitlines()) != 1:
        _raise_unreadable_key("it is not one line")
    declared, *rest = re.split(r"[ \t]+", line, maxsplit=2)
    if declared not in _READERS:
        _reject_common_paste_mistakes(line)
    _check_key_type_supported(declared)
    if not rest:
        _raise_unreadable_key("it has only the key type")
    try:
        key = load_key(decode_base64(rest[0])).key
    except WireFault as fault:
        _raise_unreadable_key(str(fault))
    if key.type != declared:
        _raise_unreadable_key(f"the line calls it {declared}, but inside it is {key.type}")
    return key


def load_key(blob: bytes) -> LoadedKey:
    """Validate a key blob in SSH wire format, and load it for verification.

    Raises InvalidKeyError.
    """
    reader = SshWireReader(blob)
    try:
        kind = reader.read_name()
        _check_key_type_supported(kind)
        verifier, application = _READERS[kind](reader)
        reader.expect_end()
    except WireFault as fault:
        _raise_unreadable_key(str(fault))
    except UnsupportedAlgorithm:
        sentence = "Keys of this type cannot be used with this build of OpenSSL: register a key of another type."
        raise InvalidKeyError(KeyFault.UNSUPPORTED, sentence) from None
    site = ""
    if application is not None and not application.startswith(_SSH_APPLICATION_PREFIX):
        site = application.decode("ascii")
    key = PublicKey(kind, blob, hardware=application is not None and not site, site=site)
    return LoadedKey(key, verifier, application)


def _raise_unreadable_key(reason: str) -> NoReturn:
    sentence = f"The public key cannot be read: {reason}. Give the one line of the .pub file, `TYPE BASE64 [comment]`, unchanged."
    raise InvalidKeyError(KeyFault.UNREADABLE, sentence)


def _reject_common_paste_mistakes(line: str) -> None:
    """Raise InvalidKeyError with a specific hint if the line shows a common copying mistake."""
    # A key in the middle of the line, as in known_hosts: `example.com ssh-ed25519 AAAA…`
    if key := re.search(rf"(?<![\w.@-])({'|'.join(map(re.escape, _READERS))})[ \t]+AAAA", line):
        before = line[: key.start()].strip()
        _raise_unreadable_key(
            f"{before[:64]!a} precedes the key, but options, hosts and users are not supported; begin with {key[1]}"
        )
    for beginning, why in _MISTAKES.items():
        if re.match(beginning, line):
            _raise_unreadable_key(why)


def _check_key_type_supported(key_type: str) -> None:
    if key_type in _READERS:
        return
    if key_type == "ssh-dss":
        raise InvalidKeyError(
            KeyFault.WEAK, f"DSA keys are too weak to sign with: {_NEW_KEY_HINT}."
        )
    if re.fullmatch(r"[a-z0-9@.-]+-cert-v\d\d@openssh\.com", key_type):
        raise InvalidKeyError(
            KeyFault.UNSUPPORTED,
            "Certificates are not accepted: register the plain public key that it certifies.",
        )
    known = ", ".join(_READERS)
    raise InvalidKeyError(
        KeyFault.UNSUPPORTED,
        f"The key type {key_type[:64]!a} is not accepted (only {known}): {_NEW_KEY_HINT}.",
    )


# --- One parser for each key type. Each advances the reader past the bytes that it consumed.

type _ParsedKey = tuple[Verifier, bytes | None]


def _read_ed25519(reader: SshWireReader) -> _ParsedKey:
    return _read_ed25519_point(reader), None


def _read_ed25519_security_key(reader: SshWireReader) -> _ParsedKey:
    point = _read_ed25519_point(reader)
    application = _read_fido_application(reader)
    if not application.startswith(_SSH_APPLICATION_PREFIX):
        raise InvalidKeyError(
            KeyFault.UNSUPPORTED,
            "OpenSSH does not support passkeys of this type. Create one in Countersign's web UI, and register that.",
        )
    return point, application


def _read_ecdsa(reader: SshWireReader, *, curve: ec.EllipticCurve, name: str) -> _ParsedKey:
    return _read_ecdsa_point(reader, curve, name), None


def _read_ecdsa_security_key(reader: SshWireReader) -> _ParsedKey:
    point = _read_ecdsa_point(reader, ec.SECP256R1(), "nistp256")
    application = _read_fido_application(reader)
    return point, application


def _read_rsa(reader: SshWireReader) -> _ParsedKey:
    exponent = reader.read_positive_mpint()
    modulus = reader.read_positive_mpint()
    bits = modulus.bit_length()
    if bits < MIN_RSA_BITS:
        raise InvalidKeyError(
            KeyFault.WEAK,
            f"This RSA key has {bits} bits, and the minimum is {MIN_RSA_BITS}: {_NEW_KEY_HINT}.",
        )
    if bits > MAX_RSA_BITS:
        raise InvalidKeyError(
            KeyFault.UNSUPPORTED,
            f"This RSA key has {bits} bits, and the maximum is {MAX_RSA_BITS}: {_NEW_KEY_HINT}.",
        )
    if (
        modulus % 2 == 0
        or exponent % 2 == 0
        or exponent == 1
        or exponent.bit_length() > MAX_RSA_EXPONENT_BITS
    ):
        raise InvalidKeyError(
            KeyFault.WEAK,
            f"This RSA key is invalid (an even modulus or a bad exponent): {_NEW_KEY_HINT}.",
        )
    return RSAPublicNumbers(exponent, modulus).public_key(), None


_READERS: Final[Mapping[str, Callable[[SshWireReader], _ParsedKey]]] = {
    "ssh-ed25519": _read_ed25519,
    "sk-ssh-ed25519@openssh.com": _read_ed25519_security_key,
    "sk-ecdsa-sha2-nistp256@openssh.com": _read_ecdsa_security_key,
    "ecdsa-sha2-nistp256": partial(_read_ecdsa, curve=ec.SECP256R1(), name="nistp256"),
    "ecdsa-sha2-nistp384": partial(_read_ecdsa, curve=ec.SECP384R1(), name="nistp384"),
    "ecdsa-sha2-nistp521": partial(_read_ecdsa, curve=ec.SECP521R1(), name="nistp521"),
    "ssh-rsa": _read_rsa,
}


_SSH_APPLICATION_PREFIX: Final = b"ssh:"
# A host name in lower case with at least one dot, such as `approve.example.com`
_HOST: Final = re.compile(
    rb"(?=.{1,253}$)[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?(\.[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?)+"
)


def _read_fido_application(reader: SshWireReader) -> bytes:
    """Read what the authenticator created the key for: SSH, or the web site of a passkey.

    The `decision` package checks whether that site is Countersign's web UI.
    """
    application = reader.read_string()
    if not application.startswith(_SSH_APPLICATION_PREFIX) and not _HOST.fullmatch(application):
        sentence = 'This hardware key was made neither for SSH (its FIDO application does not begin with "ssh:") nor for a web site: '
        raise InvalidKeyError(
            KeyFault.UNSUPPORTED,
            sentence + "make one with `ssh-keygen -t ed25519-sk` and register that.",
        )
    if b"\0" in application:
        raise WireFault("its FIDO application holds a NUL")
    return application


def _read_ecdsa_point(
    reader: SshWireReader, curve: ec.EllipticCurve, name: str
) -> ec.EllipticCurvePublicKey:
    if reader.read_name() != name:
        raise WireFault("its curve is not that of its type")
    point = reader.read_string()
    width = (curve.key_size + 7) // 8
    if len(point) != 1 + 2 * width or point[0] != 4:  # noqa: PLR2004  (SEC 1, section 2.3.3: 4 marks an uncompressed point)
        raise WireFault("its point is not an uncompressed one of its curve")
    # These are the bounds that OpenSSH checks (sshkey_ec_validate_public). A randomly generated key
    # is extremely unlikely to be outside them.
    coordinates = (
        int.from_bytes(point[1 : 1 + width], "big"),
        int.from_bytes(point[1 + width :], "big"),
    )
    order = curve.group_order
    if any(
        number.bit_length() <= order.bit_length() // 2 or number >= order - 1
        for number in coordinates
    ):
        raise InvalidKeyError(
            KeyFault.WEAK,
            f"This ECDSA key's point is outside the valid range: {_NEW_KEY_HINT}.",
        )
    try:
        return ec.EllipticCurvePublicKey.from_encoded_point(curve, point)
    except ValueError:
        raise WireFault("its point is not on its curve") from None


# --- edwards25519 (RFC 8032, section 5.1). OpenSSL accepts any 32 bytes as a key, so the point is
# validated here.

_P: Final = 2**255 - 19
_D: Final = -121665 * pow(121666, -1, _P) % _P
_ORDER_8: Final = 0x05FC536D880238B13933C6D305ACDFD5F098EFF289F4C345B027B2C28F95E826
# The y coordinates of the eight points whose order divides the cofactor. Anybody can forge
# signatures for such a key.
_LOW_ORDER: Final = frozenset({0, 1, _P - 1, _ORDER_8, _P - _ORDER_8})


def _read_ed25519_point(reader: SshWireReader) -> Ed25519PublicKey:
    encoded = reader.read_string()
    if len(encoded) != 32:  # noqa: PLR2004  (RFC 8709, section 4)
        raise WireFault("its point is not 32 bytes long")
    y = int.from_bytes(encoded, "little") & (2**255 - 1)  # the topmost bit is the sign of x
    if y >= _P or not _is_on_edwards25519(y):
        raise WireFault("its point is not on its curve")
    if y in _LOW_ORDER:
        raise InvalidKeyError(
            KeyFault.WEAK,
            f"This Ed25519 key is a point of low order, for which anybody can forge signatures: {_NEW_KEY_HINT}.",
        )
    return Ed25519PublicKey.from_public_bytes(encoded)


# Parsing a signature validates its key, so the same few keys are validated again and again.
@lru_cache(maxsize=1024)
def _is_on_edwards25519(y: int) -> bool:
    """Whether x² = (y² - 1) / (d·y² + 1) has a root.

    The quotient is a square exactly if the product is. Euler's criterion tests the product.
    """
    square = y * y % _P
    product = (square - 1) * (_D * square + 1)
    return pow(product, (_P - 1) // 2, _P) in {0, 1}
