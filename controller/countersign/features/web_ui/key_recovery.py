"""Which keys can have made a passkey's signature (SEC 1, section 4.1.6).

So a sign-in checks one registered passkey, however many there are.

The browser also names the passkey's id, but people register plain SSH keys, which have none. What
is found here proves nothing: the key must still verify the signature.
"""

from collections.abc import Sequence
from hashlib import sha256
from typing import Final

from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.asymmetric.utils import decode_dss_signature

from countersign.signatures.passkey import Answer

_CURVE: Final = ec.SECP256R1()
_ORDER: Final = _CURVE.group_order
_PRIME: Final = 2**256 - 2**224 + 2**192 + 2**96 - 1


def possible_keys(answer: Answer) -> Sequence[bytes]:
    """Two points of P-256, uncompressed, as a key's wire form has them; none if the answer is no
    signature.
    """
    signed = answer.authenticator_data + sha256(answer.client_data).digest()
    digest = int.from_bytes(sha256(signed).digest(), "big")
    try:
        r, s = decode_dss_signature(answer.signature)
        inverse = pow(r, -1, _ORDER)
        # The signer chose a point with this x. Times s/r, less the digest's part, it is the key.
        # Either y fits, so there are two.
        chosen = ec.derive_private_key(s * inverse % _ORDER, _CURVE).exchange(
            ec.ECDH(), _point(r.to_bytes(32, "big"))
        )
        ours = (
            ec.derive_private_key(-digest * inverse % _ORDER, _CURVE).public_key().public_numbers()
        )
        theirs = _point(chosen).public_numbers()
        return [_sum(ours, theirs.x, y) for y in (theirs.y, _PRIME - theirs.y)]
    except (ValueError, OverflowError):
        return []


def _point(x: bytes) -> ec.EllipticCurvePublicKey:
    return ec.EllipticCurvePublicKey.from_encoded_point(_CURVE, b"\2" + x)


def _sum(one: ec.EllipticCurvePublicNumbers, x: int, y: int) -> bytes:
    """Raises ValueError for two points with the same x, which no signature made by a passkey
    has.
    """
    slope = (y - one.y) * pow(x - one.x, -1, _PRIME)
    third = (slope * slope - one.x - x) % _PRIME
    return (
        b"\4"
        + third.to_bytes(32, "big")
        + ((slope * (one.x - third) - one.y) % _PRIME).to_bytes(32, "big")
    )
