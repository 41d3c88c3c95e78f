"""Tests decoding the API server's AdmissionReview and encoding the response.

Each case is a folder: request.json is the body, and expected.json is the decoded result.
"""

import hashlib
import json
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from countersign.api.digests import compute_write_digest
from countersign.decision.response import AdmissionAnswer, Reason
from countersign.http.admission_review import (
    API_VERSION,
    KIND,
    MAX_WARNING,
    MAX_WARNINGS,
    InvalidReviewError,
    decode_admission_review,
    encode_admission_response,
)
from countersign.kube.document import (
    get_list,
    get_mapping,
    get_string,
    get_string_map,
    parse_json,
    render_canonical_json,
)
from tests.support.oddities import MANAGED_FIELDS, nest, plant

CASES = sorted(path.name for path in (Path(__file__).parent / "cases").iterdir())


def load_case(case):
    folder = Path(__file__).parent / "cases" / case
    return (folder / "request.json").read_bytes(), json.loads(
        (folder / "expected.json").read_text()
    )


def summarize_request(request):
    return {
        "uid": request.uid,
        "operation": request.operation.value,
        "group": request.group,
        "version": request.version,
        "resource": request.resource,
        "subresource": request.subresource,
        "namespace": request.namespace,
        "name": request.name,
        "user": {
            "username": request.user.username,
            "uid": request.user.uid,
            "groups": sorted(request.user.groups),
            "extra": {key: list(values) for key, values in request.user.extra.items()},
        },
        "dry_run": request.dry_run,
        "target_name": request.target_name,
        "target_uid": request.target_uid,
    }


@pytest.mark.parametrize("case", CASES)
def test_admission_review_decodes_as_expected(case):
    body, expected = load_case(case)
    if "refused" in expected:
        with pytest.raises(InvalidReviewError) as caught:
            decode_admission_review(body)
        assert caught.value.status == expected["refused"]["status"]
        for words in expected["refused"]["says"]:
            assert words in str(caught.value)
        return
    request = decode_admission_review(body)
    assert summarize_request(request) == expected["read"]
    sent = parse_json(body)["request"]
    for field, got in (("object", request.object), ("oldObject", request.old_object)):
        if sent.get(field) is None:
            assert got is None
        else:
            assert render_canonical_json(got) == render_canonical_json(sent[field])


def build_review_body(document, *, group=""):
    resource = {"group": group, "version": "v1", "resource": "things"}
    review = {
        "apiVersion": API_VERSION,
        "kind": KIND,
        "request": {
            "uid": "u",
            "resource": resource,
            "operation": "UPDATE",
            "userInfo": {"username": "alice"},
            "object": "HERE",
        },
    }
    return json.dumps(review).replace('"HERE"', document).encode()


LEAVES = (
    st.none()
    | st.booleans()
    | st.integers()
    | st.floats(allow_nan=False, allow_infinity=False)
    | st.text(max_size=8)
)
TREES = (
    LEAVES | st.lists(LEAVES, max_size=4) | st.dictionaries(st.text(max_size=8), LEAVES, max_size=4)
)
MEMBERS = TREES | st.dictionaries(
    st.sampled_from(["labels", "name", "uid", "managedFields"]), TREES
)


@given(
    st.dictionaries(st.sampled_from(["metadata", "spec", "status", "data"]), MEMBERS), st.booleans()
)
def test_decoded_objects_equal_those_of_the_core_json_parser(document, ours):
    written = json.dumps(document)
    got = decode_admission_review(
        build_review_body(written, group="kube-countersign.dev" if ours else "apps")
    ).object
    assert got is not None
    assert render_canonical_json(got) == render_canonical_json(parse_json(written))
    assert set(got) == set(document)
    assert all(key in got for key in document)
    assert "absent" not in got


def test_json_accessors_work_on_decoded_objects_that_are_not_our_custom_resources():
    document = '{"metadata":{"name":"n","labels":{"a":"b","c":null},"ownerReferences":[{"uid":"o"}]},"spec":null}'
    got = decode_admission_review(build_review_body(document)).object
    assert get_string(got, "metadata", "name") == "n"
    assert get_string_map(got, "metadata", "labels") == {"a": "b"}
    assert get_list(got, "metadata", "ownerReferences") == [{"uid": "o"}]
    assert get_mapping(got, "spec") == {}
    assert get_string(got, "metadata", "missing", "deeper") == ""


def test_our_custom_resources_decode_to_plain_dicts():
    assert (
        type(
            decode_admission_review(
                build_review_body('{"metadata":{"name":"n"}}', group="kube-countersign.dev")
            ).object
        )
        is dict
    )


@pytest.mark.parametrize("document", ["{", '{"a":}', '{"metadata":{"name":"\x01"}}'])
def test_malformed_object_raises_instead_of_yielding_a_value(document):
    """The error may come at decoding or when the field is read, but a wrong value is never
    returned.
    """
    with pytest.raises((InvalidReviewError, ValueError)):
        render_canonical_json(decode_admission_review(build_review_body(document)).object)


@pytest.mark.parametrize("managers", [b"{}", nest(600)], ids=len)
@pytest.mark.parametrize("spec", [nest(300), b"[1.50,1e999,%s]" % (b"9" * 5000)], ids=len)
def test_digest_is_that_of_the_stored_object_as_long_as_it_can_be_computed(spec, managers):
    raw = plant({"spec": "SPEC"}, MANAGED_FIELDS, managers).replace(b'"SPEC"', spec)
    request = decode_admission_review(build_review_body(raw.decode()))
    expected = hashlib.sha256(b'{"metadata":{},"spec":%s}' % spec).hexdigest()
    assert compute_write_digest(request.object) == f"sha256:{expected}"
    assert request.alterations == ()


def test_invalid_utf8_in_a_username_is_rejected():
    with pytest.raises(InvalidReviewError):
        decode_admission_review(build_review_body("{}").replace(b"alice", b"al\xffce"))


# --- encoding the response


def encode_response(answer):
    tree = json.loads(encode_admission_response("the-uid", answer))
    assert (tree["apiVersion"], tree["kind"]) == ("admission.k8s.io/v1", "AdmissionReview")
    assert set(tree) == {"apiVersion", "kind", "response"}
    inner = tree["response"]
    assert inner["uid"] == "the-uid"
    assert "patch" not in inner
    return inner


def test_denial_response_has_code_reason_message_and_causes():
    answer = AdmissionAnswer(
        allowed=False,
        reason=Reason.PENDING,
        message="WAITING\nfor two",
        causes=(("outcome", "Pending"), ("changeRequest", "delete-x")),
        audit={"decision": "Refuse"},
    )
    assert encode_response(answer) == {
        "uid": "the-uid",
        "allowed": False,
        "status": {
            "status": "Failure",
            "code": 403,
            "reason": "Forbidden",
            "message": "WAITING\nfor two",
            "details": {
                "causes": [
                    {"reason": "outcome", "message": "Pending"},
                    {"reason": "changeRequest", "message": "delete-x"},
                ]
            },
        },
        "auditAnnotations": {"decision": "Refuse"},
    }


def test_allow_response_has_no_status():
    assert encode_response(
        AdmissionAnswer(
            allowed=True, reason=Reason.APPROVED, message="not shown", warnings=("seen",)
        )
    ) == {
        "uid": "the-uid",
        "allowed": True,
        "warnings": ["seen"],
    }


@pytest.mark.parametrize(
    ("code", "reason"),
    [
        (400, "BadRequest"),
        (403, "Forbidden"),
        (422, "Invalid"),
        (500, "InternalError"),
        (503, "ServiceUnavailable"),
    ],
)
def test_status_reason_is_the_standard_one_for_the_code(code, reason):
    status = encode_response(
        AdmissionAnswer(allowed=False, reason=Reason.UNABLE, message="m", code=code)
    )["status"]
    assert (status["code"], status["reason"]) == (code, reason)


def test_invalid_response_omits_details_so_kubectl_shows_the_message():
    status = encode_response(
        AdmissionAnswer(
            allowed=False,
            reason=Reason.INVALID,
            message="the reason",
            code=422,
            causes=(("outcome", "Invalid"),),
        )
    )["status"]
    assert status["message"] == "the reason"
    assert "details" not in status, "of causes it would show `* : Invalid`, and not the message"


@pytest.mark.parametrize(
    "key", ["kube-countersign.dev/reason", "", "a" * 64, "with space", "ключ", "-a"]
)
def test_invalid_audit_annotation_key_raises(key):
    with pytest.raises(ValueError, match="audit annotation"):
        encode_admission_response(
            "u", AdmissionAnswer(allowed=True, reason=Reason.ACCEPTED, audit={key: "v"})
        )


def test_warnings_are_single_line_deduplicated_and_truncated():
    given_warnings = ("one\nline\x7f", "again", "again", "", "é" * 300)
    got = encode_response(
        AdmissionAnswer(allowed=True, reason=Reason.ACCEPTED, warnings=given_warnings)
    )["warnings"]
    assert got == ["one line", "again", "é" * (MAX_WARNING - 1) + "…"]


def test_denial_message_never_contains_the_phrases_not_found_or_already_exists():
    """A well-known MCP server reports a namespace as deleted if the error contains "not found",
    whoever wrote those words.
    """
    told = 'run by "Not  found"; service "y" not found; "x" already exists; not-found-1'
    answer = encode_response(
        AdmissionAnswer(allowed=False, reason=Reason.PENDING, message=told, warnings=(told,))
    )
    assert (
        answer["status"]["message"]
        == 'run by "missing"; service "y" missing; "x" is there; not-found-1'
    )
    assert answer["warnings"] == [answer["status"]["message"]]


@given(st.lists(st.text(max_size=400), max_size=60))
def test_warnings_stay_within_the_api_server_limits(warnings):
    got = encode_response(
        AdmissionAnswer(allowed=True, reason=Reason.ACCEPTED, warnings=tuple(warnings))
    ).get("warnings", [])
    assert sum(map(len, got)) <= MAX_WARNINGS
    assert len(set(got)) == len(got)
    assert all(0 < len(warning) <= MAX_WARNING and "\n" not in warning for warning in got)


@given(st.text(min_size=1), st.text())
def test_any_uid_and_message_survive_encoding(uid, message):
    tree = json.loads(
        encode_admission_response(
            uid, AdmissionAnswer(allowed=False, reason=Reason.FORBIDDEN, message=message)
        )
    )
    assert tree["response"]["uid"] == uid
    assert tree["response"]["status"]["message"] == message
    assert tree["response"]["allowed"] is False


def test_name_of_any_length_is_read_and_cut():
    tree = json.loads(load_case("a-namespace-is-deleted")[0])
    tree["request"]["name"] = "x" * 5000
    assert decode_admission_review(json.dumps(tree).encode()).name == "x" * 4096


@pytest.mark.parametrize(
    ("field", "longest"),
    [
        (("uid",), 256),
        (("namespace",), 4096),
        (("userInfo", "username"), 4096),
        (("resource", "group"), 4096),
    ],
)
def test_logged_admission_review_fields_have_a_length_limit(field, longest):
    """Otherwise a forged review could fill the decision log."""
    tree = json.loads(load_case("a-namespace-is-deleted")[0])
    *way, last = field
    part = tree["request"]
    for step in way:
        part = part[step]
    part[last] = "x" * longest
    assert decode_admission_review(json.dumps(tree).encode()).uid
    part[last] = "x" * (longest + 1)
    with pytest.raises(InvalidReviewError, match=f"Expected `str` of length <= {longest}"):
        decode_admission_review(json.dumps(tree).encode())
