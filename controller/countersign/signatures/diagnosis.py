"""Explains why a signature does not match the statement, with the remedy.

Repeating the same steps would not help.

It never accepts a signature: only the exact statement counts (invariant 4).
"""

import json
from collections.abc import Iterable, Iterator
from itertools import islice
from typing import Final

from countersign.api.names import GROUP
from countersign.api.types import ChangeRequest
from countersign.signatures.ssh_signature import Signature, SignatureRefused, verify
from countersign.signatures.statement import render

_MOST_OTHERS: Final = 100  # the number of recent requests to compare a signature with

_ENCODINGS: Final = (
    ("", "utf-8", ""),
    ("", "utf-16-le", "\ufeff"),
    ("", "utf-16-be", "\ufeff"),
    ("with a byte order mark", "utf-8", "\ufeff"),
)
_LINE_ENDS: Final = (("", "\n"), ("with Windows line ends (CR LF)", "\r\n"))
_LAST_LINES: Final = (
    ("", "\n"),
    ("without its last newline", ""),
    ("with one newline too many", "\n\n"),
)


def explain(signature: Signature, request: ChangeRequest, others: Iterable[ChangeRequest]) -> str:
    """A sentence or two for the person who signed. `others` may hold the request itself."""
    beginning = f"The signature does not match the text of {request.meta.name}"
    for how, windows, signed in _forms(_text(request)):
        if _is_over(signature, signed):
            return (
                f"{beginning}: the statement was saved {how}. {_remedy(request, windows=windows)}"
            )
    latest = sorted(
        others,
        key=lambda other: (other.meta.created is not None, other.meta.created, other.meta.name),
        reverse=True,
    )
    for other in islice(
        (other for other in latest if other.meta.name != request.meta.name), _MOST_OTHERS
    ):
        if _is_over(signature, _text(other).encode("ascii", "replace")):
            return (
                f"{beginning}: it is the signature that was made for {other.meta.name}. ssh-keygen keeps an old .sig file unless you let it "
                "overwrite the file. Delete the .sig file, save this request's statement, read it, and sign it."
            )
    return f"{beginning}: another text was signed, or the .sig file is left over from an earlier request. {_remedy(request)}"


def explain_list(request: ChangeRequest) -> str:
    """The explanation if the signature covers several change requests."""
    return (
        f"The signature does not match the list in spec.statements, or {request.meta.name} was not in the signed list as it is now. "
        "Write every line of the signed list there. If a statement has changed, create the list again, read it, and sign it again."
    )


def _text(request: ChangeRequest) -> str:
    return render(request) if request.statement is None else request.statement


def _forms(statement: str) -> Iterator[tuple[str, bool, bytes]]:
    """How it may have been saved, in words; whether that was on Windows; the bytes."""
    body = statement.removesuffix("\n")
    for mark, encoding, first in _ENCODINGS:
        for ends, newline in _LINE_ENDS:
            for last, end in _LAST_LINES:
                utf16 = encoding != "utf-8"
                faults = [
                    fault
                    for fault in (
                        "as UTF-16 (PowerShell does that)" if utf16 else "",
                        mark,
                        ends,
                        last,
                    )
                    if fault
                ]
                if faults:
                    text = first + (body + end).replace("\n", newline)
                    yield " and ".join(faults), bool(mark or ends or utf16), text.encode(encoding)
    for last in ("", "\n"):
        yield (
            "as a JSON text in quotes (jq needs -r)",
            False,
            (json.dumps(statement) + last).encode(),
        )


def _remedy(request: ChangeRequest, *, windows: bool = False) -> str:
    get = f"kubectl get changerequests.{GROUP} {request.meta.name} -o jsonpath="
    save = (
        f'cmd /c "{get}{{.spec.statement}} > statement.txt"'
        if windows
        else f"{get}'{{.spec.statement}}' > statement.txt"
    )
    return f"Save it with `{save}`{' (in PowerShell too)' if windows else ''}, read it, and sign that file as it is."


def _is_over(signature: Signature, text: bytes) -> bool:
    try:
        verify(signature, text, signature.namespace)
    except SignatureRefused:
        return False
    return True
