"""What a browser signs with a passkey: the SSHSIG inside a small JSON document (WebAuthn, section
5.8.1; OpenSSH's PROTOCOL.u2f).

`ssh-keygen -Y verify` accepts all that is accepted here, and more: any origin, any extension, and
what a foreign page asked for in a frame.
"""

import json
from base64 import urlsafe_b64encode
from typing import Any, Final, NamedTuple

from cryptography.hazmat.primitives.asymmetric.utils import decode_dss_signature

from countersign.signatures.ssh_wire import Reader, WireFault, mpint, string

ALGORITHM: Final = "webauthn-sk-ecdsa-sha2-nistp256@openssh.com"
_AUTHENTICATOR_DATA: Final = 32 + 1 + 4  # the hash of the site's name, flags, counter


def read_client_data(reader: Reader, site: str) -> bytes:
    """The document as the browser wrote it.

    Raises WireFault unless it comes from a page of this site itself.
    """
    origin, document, extensions = reader.text(), reader.string(), reader.string()
    if origin != f"https://{site}":
        raise WireFault(
            f"it was made at {origin[:64]!a}, and the passkey belongs to https://{site}"
        )
    if extensions:
        raise WireFault("the passkey signed WebAuthn extensions, which are not supported")
    try:
        fields = json.loads(document, object_pairs_hook=_unique)
    except (ValueError, RecursionError):
        raise WireFault("what the browser signed is not JSON") from None
    if (
        not isinstance(fields, dict)
        or fields.get("crossOrigin", False) is not False
        or "topOrigin" in fields
    ):
        raise WireFault("it was created inside a frame of another site")
    return document


def is_over(document: bytes, site: str, signed: bytes) -> bool:
    """Whether the document asks for a signature over these bytes, with its fields in the order that
    `ssh-keygen` demands.
    """
    challenge = urlsafe_b64encode(signed).decode("ascii").rstrip("=")
    beginning = (
        f'{{"type":"webauthn.get","challenge":"{challenge}","origin":"https://{site}"'.encode(
            "ascii"
        )
    )
    return document.startswith(beginning) and document[len(beginning) : len(beginning) + 1] in (
        b",",
        b"}",
    )


class Answer(NamedTuple):
    """What `navigator.credentials.get` returned: clientDataJSON, authenticatorData and the
    signature in DER.
    """

    client_data: bytes
    authenticator_data: bytes
    signature: bytes


def inner(answer: Answer, site: str) -> bytes:
    """The signature proper of an SSHSIG. Raises WireFault."""
    data = answer.authenticator_data
    if len(data) != _AUTHENTICATOR_DATA:
        raise WireFault("the passkey's response has extensions, or is truncated")
    try:
        r, s = decode_dss_signature(answer.signature)
    except ValueError:
        raise WireFault("the passkey's signature is not in DER") from None
    flags_and_counter = data[32:]
    value = string(mpint(r) + mpint(s))
    return (
        string(ALGORITHM.encode("ascii"))
        + value
        + flags_and_counter
        + b"".join(map(string, (f"https://{site}".encode(), answer.client_data, b"")))
    )


def _unique(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    fields = dict(pairs)
    if len(fields) < len(pairs):
        raise ValueError("it has a duplicate field")
    return fields
