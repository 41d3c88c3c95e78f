"""Normalizes public key files as people save them.

A file may be in one of PowerShell's encodings, or in the RFC 4716 format that PuTTY writes.
"""

import io
import re
from typing import Final

from countersign.kube.encodings import open_as_text
from countersign.signatures.ssh_wire import SshWireReader, WireFault, decode_base64

MAX_KEY_FILE_BYTES: Final = 64 * 1024
"""The size limit for a file or download of public keys."""

_RFC_4716: Final = re.compile(
    r"^---- BEGIN SSH2 PUBLIC KEY ----\n((?:(?!----).*\n)*)---- END SSH2 PUBLIC KEY ----$",
    re.MULTILINE,
)


def extract_key_lines(data: bytes) -> list[str]:
    """Returns all lines that are neither empty nor comments.

    Each key becomes one line of the form `TYPE BASE64 [comment]`.
    """
    text = open_as_text(io.BufferedReader(io.BytesIO(data))).read()
    written = "\n".join(map(str.strip, _strip_invisible_characters(text).splitlines()))
    return [
        line
        for line in _RFC_4716.sub(_convert_rfc4716_block, written).splitlines()
        if line and not line.startswith("#")
    ]


def _strip_invisible_characters(pasted_text: str) -> str:
    """Removes the invisible characters that chats, wikis and mail programs insert.

    No-break spaces and other special spaces become plain spaces. Zero-width joiners stay, since
    Persian and Indic names need them.
    """
    visible = re.sub(
        "[\u00ad\u200b\u200e\u200f\u202a-\u202e\u2060\u2066-\u2069\ufeff]", "", pasted_text
    )
    return re.sub("[\u00a0\u2000-\u200a\u202f\u205f\u3000]", " ", visible)


def _convert_rfc4716_block(block: re.Match[str]) -> str:
    """Converts an RFC 4716 block to one OpenSSH line.

    A block without a valid key is returned unchanged, so that the caller reports it.
    """
    # a header of an RFC 4716 key file may continue on the next line
    body = block[1].replace("\\\n", "")
    comment = re.search(r'^comment: *"?(.*?)"?$', body, re.IGNORECASE | re.MULTILINE)
    data = "".join(line for line in body.splitlines() if ":" not in line)
    try:
        kind = SshWireReader(decode_base64(data)).read_name()
    except WireFault:
        return block[0]
    return f"{kind} {data} {comment[1] if comment else ''}".strip()
