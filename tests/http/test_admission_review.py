"""What the API server sends, and what it gets back.

A case is a folder: request.json is the body, expected.json what is made of it.
"""

import json
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from countersign.decision.response import Answer, Reason
from countersign.http.admission_review import (
    API_VERSION,
    KIND,
    MAX_WARNING,
    MAX_WARNINGS,
    ReviewRefused,
    decode,
    encode,
)
from countersign.kube.document import canonical, items, mapping, parse, strings, text

CASES = sorted(path.name for path in (Path(__file__).parent / "cases").iterdir())


def read(case):
    folder = Path(__file__).parent / "cases" / case
    return (folder / "request.json").read_bytes(), json.loads(
        (folder / "expected.json").read_text()
    )


def described(request):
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
def test_case(case):
    body, expected = read(case)
    if "refused" in expected:
        with pytest.raises(ReviewRefused) as caught:
            decode(body)
        assert caught.value.status == expected["refused"]["status"]
        for words in expected["refused"]["says"]:
            assert words in str(caught.value)
        return
    request = decode(body)
    assert described(request) == expected["read"]
    sent = parse(body)["request"]
    for field, got in (("object", request.object), ("oldObject", request.old_object)):
        if sent.get(field) is None:
            assert got is None
        else:
            assert canonical(got) == canonical(sent[field])


def body_with(document, *, group=""):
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
def test_objects_are_read_as_the_core_reads_json(document, ours):
    written = json.dumps(document)
    got = decode(body_with(written, group="kube-countersign.dev" if ours else "apps")).object
    assert got is not None
    assert canonical(got) == canonical(parse(written))
    assert set(got) == set(document)
    assert all(key in got for key in document)
    assert "absent" not in got


def test_foreign_objects_answer_the_helpers_of_the_core():
    document = '{"metadata":{"name":"n","labels":{"a":"b","c":null},"ownerReferences":[{"uid":"o"}]},"spec":null}'
    got = decode(body_with(document)).object
    assert text(got, "metadata", "name") == "n"
    assert strings(got, "metadata", "labels") == {"a": "b"}
    assert items(got, "metadata", "ownerReferences") == [{"uid": "o"}]
    assert mapping(got, "spec") == {}
    assert text(got, "metadata", "missing", "deeper") == ""


def test_our_own_objects_are_plain_dicts():
    assert (
        type(decode(body_with('{"metadata":{"name":"n"}}', group="kube-countersign.dev")).object)
        is dict
    )


@pytest.mark.parametrize(
    "document",
    ["{", '{"a":}', '{"metadata":{"name":"\x01"}}', '{"a":' + "[" * 100_000 + "]" * 100_000 + "}"],
)
def test_malformed_objects_never_pass_for_something(document):
    """At once, or when the member is read: never a value that is not there."""
    with pytest.raises((ReviewRefused, ValueError)):
        canonical(decode(body_with(document)).object)


def test_our_own_malformed_objects_are_refused_at_once():
    deep = '{"a":' + "[" * 100_000 + "]" * 100_000 + "}"
    with pytest.raises(ReviewRefused):
        decode(body_with(deep, group="kube-countersign.dev"))


def test_invalid_utf8_in_a_name_is_no_name():
    with pytest.raises(ReviewRefused):
        decode(body_with("{}").replace(b"alice", b"al\xffce"))


# --- the way back


def response(answer):
    tree = json.loads(encode("the-uid", answer))
    assert (tree["apiVersion"], tree["kind"]) == ("admission.k8s.io/v1", "AdmissionReview")
    assert set(tree) == {"apiVersion", "kind", "response"}
    inner = tree["response"]
    assert inner["uid"] == "the-uid"
    assert "patch" not in inner
    return inner


def test_a_refusal_carries_code_reason_message_and_causes():
    answer = Answer(
        allowed=False,
        reason=Reason.PENDING,
        message="WAITING\nfor two",
        causes=(("outcome", "Pending"), ("changeRequest", "delete-x")),
        audit={"decision": "Refuse"},
    )
    assert response(answer) == {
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


def test_an_allow_has_no_status():
    assert response(
        Answer(allowed=True, reason=Reason.APPROVED, message="not shown", warnings=("seen",))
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
def test_the_reason_is_the_one_that_clients_know(code, reason):
    status = response(Answer(allowed=False, reason=Reason.UNABLE, message="m", code=code))["status"]
    assert (status["code"], status["reason"]) == (code, reason)


def test_what_is_invalid_says_its_message_where_kubectl_looks():
    status = response(
        Answer(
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
def test_an_audit_key_that_would_be_dropped_is_an_error(key):
    with pytest.raises(ValueError, match="audit annotation"):
        encode("u", Answer(allowed=True, reason=Reason.ACCEPTED, audit={key: "v"}))


def test_warnings_are_single_lines_each_once_and_cut_as_the_server_cuts():
    given_warnings = ("one\nline\x7f", "again", "again", "", "é" * 300)
    got = response(Answer(allowed=True, reason=Reason.ACCEPTED, warnings=given_warnings))[
        "warnings"
    ]
    assert got == ["one line", "again", "é" * (MAX_WARNING - 1) + "…"]


def test_no_tool_takes_an_error_for_what_is_done():
    """A well-known MCP server reports a namespace as gone where an error holds "not found", whoever
    wrote the words.
    """
    told = 'run by "Not  found"; service "y" not found; "x" already exists; not-found-1'
    answer = response(Answer(allowed=False, reason=Reason.PENDING, message=told, warnings=(told,)))
    assert (
        answer["status"]["message"]
        == 'run by "missing"; service "y" missing; "x" is there; not-found-1'
    )
    assert answer["warnings"] == [answer["status"]["message"]]


@given(st.lists(st.text(max_size=400), max_size=60))
def test_warnings_stay_within_what_the_server_passes_on(warnings):
    got = response(Answer(allowed=True, reason=Reason.ACCEPTED, warnings=tuple(warnings))).get(
        "warnings", []
    )
    assert sum(map(len, got)) <= MAX_WARNINGS
    assert len(set(got)) == len(got)
    assert all(0 < len(warning) <= MAX_WARNING and "\n" not in warning for warning in got)


@given(st.text(min_size=1), st.text())
def test_any_uid_and_message_come_back_as_they_were(uid, message):
    tree = json.loads(encode(uid, Answer(allowed=False, reason=Reason.FORBIDDEN, message=message)))
    assert tree["response"]["uid"] == uid
    assert tree["response"]["status"]["message"] == message
    assert tree["response"]["allowed"] is False


@pytest.mark.parametrize(
    ("field", "longest"),
    [
        (("uid",), 256),
        (("name",), 4096),
        (("namespace",), 4096),
        (("userInfo", "username"), 4096),
        (("resource", "group"), 4096),
    ],
)
def test_what_is_written_down_is_bounded(field, longest):
    """A forged review could else fill the decision log."""
    tree = json.loads(read("a-namespace-is-deleted")[0])
    *way, last = field
    part = tree["request"]
    for step in way:
        part = part[step]
    part[last] = "x" * longest
    assert decode(json.dumps(tree).encode()).uid
    part[last] = "x" * (longest + 1)
    with pytest.raises(ReviewRefused, match=f"Expected `str` of length <= {longest}"):
        decode(json.dumps(tree).encode())
