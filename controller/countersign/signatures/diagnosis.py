"""Explains why a signature does not match the statement, and how to fix that.

Without this, the reviewer would repeat the same steps and fail again.

This module never accepts a signature: only one over the exact statement counts
(invariant "current keys").
"""

import json
from collections.abc import Iterable, Iterator
from itertools import islice
from typing import Final

from countersign.api.names import GROUP
from countersign.api.types import ChangeRequest
from countersign.signatures.ssh_signature import (
    InvalidSshSignatureError,
    Signature,
    verify_signature,
)
from countersign.signatures.statement import render_text_to_sign

_MAX_COMPARED_REQUESTS: Final = 100  # the number of recent requests to compare a signature with

# Each row has words for the message, an encoding, and the byte order mark that begins the file.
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


def explain_signature_mismatch(
    signature: Signature, request: ChangeRequest, other_requests: Iterable[ChangeRequest]
) -> str:
    """Returns the cause of the mismatch and its remedy, for the reviewer who signed.

    `other_requests` may include the request itself.
    """
    beginning = f"The signature does not match the text of {request.meta.name}"
    for how, windows, signed in _generate_wrongly_saved_variants(_get_text_to_sign(request)):
        if _is_signature_valid_for(signature, signed):
            return f"{beginning}: the statement was saved {how}. {_format_save_instructions(request, is_windows=windows)}"
    latest = sorted(
        other_requests,
        key=lambda other: (other.meta.created is not None, other.meta.created, other.meta.name),
        reverse=True,
    )
    for other in islice(
        (other for other in latest if other.meta.name != request.meta.name), _MAX_COMPARED_REQUESTS
    ):
        if _is_signature_valid_for(signature, _get_text_to_sign(other).encode("ascii", "replace")):
            return (
                f"{beginning}: it is the signature that was made for {other.meta.name}. ssh-keygen keeps an old .sig file unless you let it "
                "overwrite the file. Delete the .sig file, save this request's statement, read it, and sign it."
            )
    return f"{beginning}: another text was signed, or the .sig file is left over from an earlier request. {_format_save_instructions(request)}"


def explain_list_signature_mismatch(request: ChangeRequest) -> str:
    """The explanation if the signature covers several change requests."""
    return (
        f"The signature does not match the list in spec.statements, or {request.meta.name} was not in the signed list as it is now. "
        "Write every line of the signed list there. If a statement has changed, create the list again, read it, and sign it again."
    )


def _get_text_to_sign(request: ChangeRequest) -> str:
    return render_text_to_sign(request) if request.statement is None else request.statement


def _generate_wrongly_saved_variants(text_to_sign: str) -> Iterator[tuple[str, bool, bytes]]:
    """Yields each way in which the statement may have been saved wrongly.

    Each item has a description, whether it suggests Windows, and the resulting bytes.
    """
    body = text_to_sign.removesuffix("\n")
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
            (json.dumps(text_to_sign) + last).encode(),
        )


def _format_save_instructions(request: ChangeRequest, *, is_windows: bool = False) -> str:
    get = f"kubectl get changerequests.{GROUP} {request.meta.name} -o jsonpath="
    save = (
        f'cmd /c "{get}{{.spec.statement}} > statement.txt"'
        if is_windows
        else f"{get}'{{.spec.statement}}' > statement.txt"
    )
    return f"Save it with `{save}`{' (in PowerShell too)' if is_windows else ''}, read it, and sign that file as it is."


def _is_signature_valid_for(signature: Signature, text: bytes) -> bool:
    try:
        verify_signature(signature, text, signature.namespace)
    except InvalidSshSignatureError:
        return False
    return True
