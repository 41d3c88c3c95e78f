"""Recovers the public keys that can have made a passkey's ECDSA signature (SEC 1, section 4.1.6).

So a sign-in verifies only one registered passkey, however many there are.

The browser also sends the passkey's credential ID, but people register plain SSH keys, which have
none. A recovered key proves nothing: it must still verify the signature.
"""

from collections.abc import Sequence
from hashlib import sha256
from typing import Final

from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.asymmetric.utils import decode_dss_signature

from countersign.signatures.passkey import PasskeyAssertion

_CURVE: Final = ec.SECP256R1()
_ORDER: Final = _CURVE.group_order
_PRIME: Final = 2**256 - 2**224 + 2**192 + 2**96 - 1


def recover_public_keys(assertion: PasskeyAssertion) -> Sequence[bytes]:
    """Returns the two candidate P-256 points, uncompressed as in an SSH key's wire format.

    The list is empty if the assertion has no well-formed signature.
    """
    signed = assertion.authenticator_data + sha256(assertion.client_data).digest()
    digest = int.from_bytes(sha256(signed).digest(), "big")
    try:
        r, s = decode_dss_signature(assertion.signature)
        inverse = pow(r, -1, _ORDER)
        # ECDSA public key recovery: the signer chose a curve point R whose x coordinate is r, and
        # the public key is (s/r)·R - (digest/r)·G. R has two possible y coordinates, so there are
        # two candidate keys.
        chosen = ec.derive_private_key(s * inverse % _ORDER, _CURVE).exchange(
            ec.ECDH(), _decompress_point(r.to_bytes(32, "big"))
        )
        ours = (
            ec.derive_private_key(-digest * inverse % _ORDER, _CURVE).public_key().public_numbers()
        )
        theirs = _decompress_point(chosen).public_numbers()
        return [_add_points(ours, theirs.x, y) for y in (theirs.y, _PRIME - theirs.y)]
    except ValueError, OverflowError:
        return []


def _decompress_point(x: bytes) -> ec.EllipticCurvePublicKey:
    return ec.EllipticCurvePublicKey.from_encoded_point(_CURVE, b"\2" + x)


def _add_points(point: ec.EllipticCurvePublicNumbers, x: int, y: int) -> bytes:
    """Adds two curve points.

    Raises ValueError if they have the same x, which never happens for a real passkey's signature.
    """
    slope = (y - point.y) * pow(x - point.x, -1, _PRIME)
    third = (slope * slope - point.x - x) % _PRIME
    return (
        b"\4"
        + third.to_bytes(32, "big")
        + ((slope * (point.x - third) - point.y) % _PRIME).to_bytes(32, "big")
    )
