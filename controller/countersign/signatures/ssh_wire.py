"""Reads the SSH wire encoding (RFC 4251, section 5), and accepts one encoding for each value.

OpenSSH accepts more, such as a trailing NUL in a name. But Countersign compares keys by their
bytes, so it would treat two encodings of one key as two different keys.
"""

from base64 import b64decode, b64encode
from typing import Final

_PRINTABLE_ASCII: Final = range(0x20, 0x7F)
_SIGN_BIT: Final = 0x80


class WireFault(ValueError):
    """The bytes are not valid SSH wire encoding, or not an acceptable passkey signature.

    The parsers in `ssh_key` and `ssh_signature` convert this into their own errors.
    """


class SshWireReader:
    """A cursor over one encoded structure.

    Every method raises WireFault when the bytes are not what is asked for.
    """

    __slots__ = ("_data", "_position")

    def __init__(self, data: bytes) -> None:
        self._data = data
        self._position = 0

    def read_bytes(self, size: int) -> bytes:
        end = self._position + size
        if end > len(self._data):
            raise WireFault("it ends too early")
        taken = self._data[self._position : end]
        self._position = end
        return taken

    def read_byte(self) -> int:
        return self.read_bytes(1)[0]

    def read_uint32(self) -> int:
        return int.from_bytes(self.read_bytes(4), "big")

    def read_string(self) -> bytes:
        return self.read_bytes(self.read_uint32())

    def read_name(self) -> str:
        """Read a string that must be printable ASCII, such as an algorithm name."""
        raw = self.read_string()
        if not all(byte in _PRINTABLE_ASCII for byte in raw):
            raise WireFault("a name in it is not printable ASCII")
        return raw.decode("ascii")

    def read_positive_mpint(self) -> int:
        """An mpint greater than zero, without needless leading zeros."""
        raw = self.read_string()
        if not raw or raw[0] & _SIGN_BIT:
            raise WireFault("a number in it is not positive")
        if raw[0] == 0 and (len(raw) == 1 or not raw[1] & _SIGN_BIT):
            raise WireFault("a number in it has needless leading zeros")
        return int.from_bytes(raw, "big")

    def expect_end(self) -> None:
        if self._position != len(self._data):
            raise WireFault("it has trailing data")


def encode_string(data: bytes) -> bytes:
    """Encode an SSH string: its length as a uint32, followed by the data."""
    return len(data).to_bytes(4, "big") + data


def encode_mpint(number: int) -> bytes:
    """Encode a non-negative integer as an SSH mpint."""
    return encode_string(number.to_bytes(number.bit_length() // 8 + 1, "big") if number else b"")


def decode_base64(text: str) -> bytes:
    """Base64 with padding (RFC 4648, section 4), no white space, unused bits zero.

    Raises WireFault.
    """
    try:
        data = b64decode(text.encode("ascii"), validate=True)
    except ValueError:
        raise WireFault("it is not base64") from None
    if b64encode(data).decode("ascii") != text:
        raise WireFault("its base64 is not canonical")
    return data
