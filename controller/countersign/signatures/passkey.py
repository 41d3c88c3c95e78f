"""Handles what a browser signs with a passkey.

That is a small JSON document that wraps the SSHSIG data (WebAuthn, section 5.8.1; OpenSSH's
PROTOCOL.u2f).

`ssh-keygen -Y verify` accepts everything that this module accepts. It also accepts any origin, any
extension, and requests from a cross-origin frame, which this module rejects.
"""

import json
from base64 import urlsafe_b64encode
from typing import Any, Final, NamedTuple

from cryptography.hazmat.primitives.asymmetric.utils import decode_dss_signature

from countersign.signatures.ssh_wire import SshWireReader, WireFault, encode_mpint, encode_string

ALGORITHM: Final = "webauthn-sk-ecdsa-sha2-nistp256@openssh.com"
_AUTHENTICATOR_DATA_LENGTH: Final = 32 + 1 + 4  # relying party ID hash, flags, signature counter


def read_client_data(reader: SshWireReader, host: str) -> bytes:
    """Returns the clientDataJSON exactly as the browser wrote it.

    Raises WireFault unless it is valid JSON from a top-level page of this site, and the passkey
    signed no extensions.
    """
    origin = reader.read_name()
    document = reader.read_string()
    extensions = reader.read_string()
    if origin != f"https://{host}":
        raise WireFault(
            f"it was made at {origin[:64]!a}, and the passkey belongs to https://{host}"
        )
    if extensions:
        raise WireFault("the passkey signed WebAuthn extensions, which are not supported")
    try:
        fields = json.loads(document, object_pairs_hook=_reject_duplicate_fields)
    except ValueError, RecursionError:
        raise WireFault("what the browser signed is not JSON") from None
    if (
        not isinstance(fields, dict)
        or fields.get("crossOrigin", False) is not False
        or "topOrigin" in fields
    ):
        raise WireFault("it was created inside a frame of another site")
    return document


def has_matching_challenge(client_data: bytes, host: str, payload: bytes) -> bool:
    """Whether the client data has the SSHSIG payload as its challenge, and the host as its origin.

    This compares bytes, because `ssh-keygen` requires these fields first and in this order.
    """
    challenge = urlsafe_b64encode(payload).decode("ascii").rstrip("=")
    fields = f'{{"type":"webauthn.get","challenge":"{challenge}","origin":"https://{host}"'
    beginning = fields.encode("ascii")
    return client_data.startswith((beginning + b",", beginning + b"}"))


class PasskeyAssertion(NamedTuple):
    """What `navigator.credentials.get` returned. The signature is in DER."""

    client_data: bytes
    authenticator_data: bytes
    signature: bytes


def encode_passkey_signature(assertion: PasskeyAssertion, host: str) -> bytes:
    """Encodes a WebAuthn assertion as the signature field of an SSHSIG. Raises WireFault."""
    data = assertion.authenticator_data
    if len(data) != _AUTHENTICATOR_DATA_LENGTH:
        raise WireFault("the passkey's response has extensions, or is truncated")
    try:
        r, s = decode_dss_signature(assertion.signature)
    except ValueError:
        raise WireFault("the passkey's signature is not in DER") from None
    flags_and_counter = data[32:]
    value = encode_string(encode_mpint(r) + encode_mpint(s))
    origin = f"https://{host}".encode()
    extensions = b""
    from_browser = b"".join(map(encode_string, (origin, assertion.client_data, extensions)))
    return encode_string(ALGORITHM.encode("ascii")) + value + flags_and_counter + from_browser


def _reject_duplicate_fields(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    fields = dict(pairs)
    if len(fields) < len(pairs):
        raise ValueError("it has a duplicate field")
    return fields
