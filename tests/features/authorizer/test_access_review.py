"""Tests decoding and encoding SubjectAccessReview v1, and that the CEL match condition selects
exactly the requests that the authorizer may deny.
"""

import json
import re

import pytest
from hypothesis import given
from hypothesis import strategies as st

from countersign.decision.identify import subject_matches_user
from countersign.decision.request import UserInfo
from countersign.features.authorizer.access_review import (
    decode_subject_access_review,
    encode_subject_access_review_response,
)
from countersign.features.authorizer.rule import (
    DenyOpinion,
    NoOpinion,
    ResourceAttributes,
    authorize,
    build_match_condition,
)
from countersign.http.admission_review import InvalidReviewError
from countersign.policies.matching import ACCESS_REVIEW_REQUESTER
from countersign.policies.shards import split_identities_into_cel_shards
from countersign.rbac.bypasses import AuthorizerReason
from tests.decision._subject_cases import MATCHES
from tests.features.authorizer._access_cases import DENIED, KIRO, ORDINARY
from tests.support.cel import evaluate
from tests.support.objects import build_identity

REVIEW = {
    "kind": "SubjectAccessReview",
    "apiVersion": "authorization.k8s.io/v1",
    "metadata": {"creationTimestamp": None},
    "spec": {
        "resourceAttributes": {
            "namespace": "payments",
            "verb": "list",
            "group": "apps",
            "version": "v1",
            "resource": "deployments",
        },
        "user": "system:serviceaccount:agents:kiro",
        "groups": ["system:serviceaccounts", "system:authenticated"],
        "extra": {"authentication.kubernetes.io/pod-name": ["kiro-0"]},
        "uid": "the-uid",
    },
    "status": {"allowed": False},
}


def build_review_body(**spec):
    """Returns the review with the given spec fields replaced. None removes a field."""
    changed = {**REVIEW["spec"], **spec}
    return json.dumps(
        {**REVIEW, "spec": {key: value for key, value in changed.items() if value is not None}}
    ).encode()


def test_access_review_from_the_api_server_is_decoded():
    assert decode_subject_access_review(build_review_body()) == (
        UserInfo(
            "system:serviceaccount:agents:kiro",
            "the-uid",
            frozenset({"system:serviceaccounts", "system:authenticated"}),
            {"authentication.kubernetes.io/pod-name": ("kiro-0",)},
        ),
        ResourceAttributes("list", "apps", "deployments", "v1", "", "payments", ""),
    )


def test_omitted_access_review_fields_decode_as_empty():
    spec = {"user": "kiro", "resourceAttributes": {"verb": "impersonate", "resource": "users"}}
    assert decode_subject_access_review(json.dumps({**REVIEW, "spec": spec}).encode()) == (
        UserInfo("kiro"),
        ResourceAttributes("impersonate", "", "users"),
    )


def test_non_resource_request_decodes_without_a_resource():
    asked = build_review_body(
        resourceAttributes=None, nonResourceAttributes={"path": "/metrics", "verb": "get"}
    )
    assert decode_subject_access_review(asked)[1] == ResourceAttributes("get")
    assert (
        evaluate(
            CONDITION,
            request={"user": "x", "nonResourceAttributes": {"verb": "get", "path": "/metrics"}},
        )
        is False
    )


BAD = {
    "no JSON": (b"impersonate", "malformed"),
    "deep": (b"[" * 1_000_000, "array|nested"),
    "no spec": (json.dumps({**REVIEW, "spec": None}).encode(), "spec"),
    "no user": (build_review_body(user=None), "`user`"),
    "an empty user": (build_review_body(user=""), "user"),
    "a misspelt user": (build_review_body(user=None, username="kiro"), "`user`"),
    "groups that are a text": (build_review_body(groups="system:masters"), "groups"),
    "extra with a text": (build_review_body(extra={"k": "v"}), "extra"),
    "no verb": (build_review_body(resourceAttributes={"resource": "users"}), "`verb`"),
    "neither attributes": (build_review_body(resourceAttributes=None), "spec.resourceAttributes"),
    "both attributes": (
        build_review_body(nonResourceAttributes={"path": "/", "verb": "get"}),
        "must have either",
    ),
    "another version": (
        json.dumps({**REVIEW, "apiVersion": "authorization.k8s.io/v1beta1"}).encode(),
        "subjectAccessReviewVersion",
    ),
    "an admission review": (
        json.dumps({**REVIEW, "kind": "AdmissionReview"}).encode(),
        "AdmissionReview",
    ),
    "two reviews": (build_review_body() + build_review_body(), "trailing"),
    "half a character": (build_review_body(user="x").replace(b'"x"', b'"\xff"'), "utf-8|UTF-8"),
}


@pytest.mark.parametrize("what", BAD)
def test_malformed_access_review_gets_a_400_with_a_readable_message(what):
    body, words = BAD[what]
    with pytest.raises(InvalidReviewError) as refused:
        decode_subject_access_review(body)
    assert refused.value.status == 400
    assert re.search(words, str(refused.value))
    assert re.fullmatch(r"[A-Z][^\n]*\.", str(refused.value))


def test_denial_is_encoded_with_its_reason():
    assert json.loads(
        encode_subject_access_review_response(
            DenyOpinion(AuthorizerReason.IMPERSONATION, 'it says "no"')
        )
    ) == {
        "apiVersion": "authorization.k8s.io/v1",
        "kind": "SubjectAccessReview",
        "status": {"allowed": False, "denied": True, "reason": 'it says "no"'},
    }


@pytest.mark.parametrize("ground", [AuthorizerReason.ORDINARY, AuthorizerReason.NO_AGENT])
def test_no_opinion_is_encoded_as_neither_allowed_nor_denied(ground):
    assert json.loads(encode_subject_access_review_response(NoOpinion(ground)))["status"] == {
        "allowed": False
    }


# --- the CEL match condition ---

CONDITION = build_match_condition("countersign")


def build_cel_request(access):
    """Returns `request` as the API server passes it to an expression: every string field is present
    (apiserver pkg/authorization/cel/compile.go).
    """
    names = ("verb", "group", "version", "resource", "subresource", "namespace", "name")
    return {"user": "x", "resourceAttributes": {name: getattr(access, name) for name in names}}


def test_match_condition_selects_requests_the_authorizer_may_deny_and_skips_ordinary_ones():
    for _, access in DENIED:
        assert evaluate(CONDITION, request=build_cel_request(access)) is True, access
    for ordinary in ORDINARY:
        assert evaluate(CONDITION, request=build_cel_request(ordinary)) is False, ordinary


some = st.sampled_from
accesses = st.builds(
    ResourceAttributes,
    verb=some(
        [
            "get",
            "list",
            "watch",
            "create",
            "patch",
            "delete",
            "*",
            "impersonate",
            "impersonate:x",
            "bind",
            "sign",
            "approve",
            "escalate",
        ]
    ),
    group=some(
        [
            "",
            "apps",
            "rbac.authorization.k8s.io",
            "certificates.k8s.io",
            "admissionregistration.k8s.io",
            "flowcontrol.apiserver.k8s.io",
        ]
    ),
    resource=some(["secrets", "nodes", "serviceaccounts", "users", "roles", "*"]),
    subresource=some(["", "proxy", "token", "checkpoint", "status"]),
    namespace=some(["", "countersign", "kube-system", "payments"]),
    name=some(["", "x", "sh.helm.release.v1.x"]),
)


@given(accesses)
def test_match_condition_agrees_with_the_authorizer_on_random_requests(access):
    assert evaluate(CONDITION, request=build_cel_request(access)) is isinstance(
        authorize(access, KIRO, "countersign"), DenyOpinion
    )


@pytest.mark.parametrize("where", ["countersign", "o'brien", 'a"b'])
def test_match_condition_quotes_our_namespace_as_a_literal(where):
    access = ResourceAttributes("get", "", "secrets", namespace=where, name="x")
    assert evaluate(build_match_condition(where), request=build_cel_request(access)) is True
    assert evaluate(build_match_condition("elsewhere"), request=build_cel_request(access)) is False


@pytest.mark.parametrize(
    ("subject", "who", "expected"), [pytest.param(*row[1:], id=row[0]) for row in MATCHES]
)
def test_match_condition_recognises_agents_in_a_subject_access_review(subject, who, expected):
    [shard] = split_identities_into_cel_shards(
        [build_identity("kiro", subject)], ACCESS_REVIEW_REQUESTER
    ).shards
    request = {
        "user": who.username,
        "groups": sorted(who.groups),
        "extra": {key: list(values) for key, values in who.extra.items()},
    }
    assert (
        evaluate(shard.match_cel, request=request) is expected is subject_matches_user(subject, who)
    )
