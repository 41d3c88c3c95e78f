"""Public keys as people save them: with PowerShell's encodings, or with PuTTY, which writes RFC
4716.
"""

import re
from typing import Final

from countersign.signatures.ssh_wire import Reader, WireFault, decode_base64

MOST_BYTES: Final = 64 * 1024
"""No file or page of public keys is longer."""

_RFC_4716: Final = re.compile(
    r"^---- BEGIN SSH2 PUBLIC KEY ----\n((?:(?!----).*\n)*)---- END SSH2 PUBLIC KEY ----$",
    re.MULTILINE,
)


def key_lines(saved: bytes) -> list[str]:
    """Each key as a line `TYPE BASE64 [comment]`, and all other lines except comments."""
    encoding = "utf-16" if saved.startswith((b"\xff\xfe", b"\xfe\xff")) else "utf-8-sig"
    written = "\n".join(map(str.strip, _plain(saved.decode(encoding, "replace")).splitlines()))
    return [
        line
        for line in _RFC_4716.sub(_as_line, written).splitlines()
        if line and not line.startswith("#")
    ]


def _plain(pasted: str) -> str:
    """Chats, wikis and mail programs insert no-break spaces and invisible characters.

    Joiners stay, since Persian and Indic names need them.
    """
    visible = re.sub("[\u00ad\u200b\u200e\u200f\u202a-\u202e\u2060\u2066-\u2069\ufeff]", "", pasted)
    return re.sub("[\u00a0\u2000-\u200a\u202f\u205f\u3000]", " ", visible)


def _as_line(found: re.Match[str]) -> str:
    """The block itself if it holds no key. The caller then reports it."""
    body = found[1].replace("\\\n", "")  # a header may go on in the next line
    comment = re.search(r'^comment: *"?(.*?)"?$', body, re.IGNORECASE | re.MULTILINE)
    data = "".join(line for line in body.splitlines() if ":" not in line)
    try:
        kind = Reader(decode_base64(data)).text()
    except WireFault:
        return found[0]
    return f"{kind} {data} {comment[1] if comment else ''}".strip()
