"""The error message for a reviewer who signed a text other than the statement.

The causes come from public bug reports. The suggested fix must produce a different file.
"""

import json
from datetime import timedelta

import pytest

from countersign.api.types import ChangeRequest, Meta
from countersign.decision.new_approval import validate_new_approval
from countersign.decision.votes import ApprovalFault, ApprovalRefused
from tests.support.objects import (
    MINUTE,
    NOW,
    build_approval,
    build_change_request,
    build_snapshot,
    build_user_info,
)

REQUEST = build_change_request()
TEXT = REQUEST.statement


def get_rejection_message(signed: bytes | str, *others: ChangeRequest) -> str:
    with pytest.raises(ApprovalRefused) as caught:
        validate_new_approval(
            build_approval(REQUEST, text=signed),
            REQUEST,
            build_user_info("bob@example.com"),
            build_snapshot(REQUEST, *others),
            NOW + MINUTE,
        )
    assert (caught.value.fault, caught.value.signature) == (ApprovalFault.SIGNATURE, "BadSignature")
    assert str(caught.value).startswith(
        f"The signature does not match the text of {REQUEST.meta.name}"
    )
    return str(caught.value)


@pytest.mark.parametrize(
    ("signed", "words", "windows"),
    [
        pytest.param(b"\xff\xfe" + TEXT.replace("\n", "\r\n").encode("utf-16-le"), "UTF-16 (PowerShell does that) and with Windows line ends", True, id="PowerShell 5"),
        pytest.param(b"\xfe\xff" + TEXT.encode("utf-16-be"), "UTF-16", True, id="UTF-16, the other way round"),
        pytest.param(TEXT.replace("\n", "\r\n"), "Windows line ends (CR LF)", True, id="PowerShell 7"),
        pytest.param(b"\xef\xbb\xbf" + TEXT.encode(), "byte order mark", True, id="Notepad"),
        pytest.param(TEXT + "\n", "one newline too many", False, id="jq -r"),
        pytest.param(TEXT.removesuffix("\n"), "without its last newline", False, id="$(…)"),
        pytest.param(TEXT.removesuffix("\n").replace("\n", "\r\n"), "CR LF) and without its last newline", True, id="copied on Windows"),
        pytest.param(json.dumps(TEXT) + "\n", "jq needs -r", False, id="jq"),
    ],
)  # fmt: skip
def test_error_explains_how_saving_the_text_to_a_file_altered_it_before_signing(
    signed: bytes | str, words: str, windows: bool
) -> None:
    sentence = get_rejection_message(signed)
    assert words in sentence
    assert f"{REQUEST.meta.name} -o jsonpath=" in sentence
    assert ("cmd /c" in sentence) is windows, "a shell that changes no byte"


def test_error_recognises_the_signature_of_an_earlier_request() -> None:
    """ssh-keygen asks before it overwrites statement.txt.sig. A reviewer who answers no submits the
    old signature.
    """
    earlier = build_change_request(
        round=7, meta=Meta("delete-namespace-shop-1", created=NOW - timedelta(days=1))
    )
    sentence = get_rejection_message(earlier.statement, earlier)
    assert "made for delete-namespace-shop-1" in sentence
    assert "Delete the .sig file" in sentence


def test_signature_of_an_unknown_text_gets_the_generic_explanation() -> None:
    sentence = get_rejection_message("something else")
    assert (
        "another text was signed, or the .sig file is left over from an earlier request" in sentence
    )
    assert f"{REQUEST.meta.name} -o jsonpath='{{.spec.statement}}' > statement.txt" in sentence
