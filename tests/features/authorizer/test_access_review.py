"""SubjectAccessReview v1 both ways, and the rule in CEL: what it lets through to us is what the
domain may deny, and nothing else.
"""

import json
import re

import pytest
from hypothesis import given
from hypothesis import strategies as st

from countersign.decision.identify import matches
from countersign.decision.request import UserInfo
from countersign.features.authorizer.access_review import decode, encode
from countersign.features.authorizer.rule import (
    Access,
    Deny,
    NoOpinion,
    authorize,
    match_condition,
)
from countersign.http.admission_review import ReviewRefused
from countersign.policies.matching import ACCESS
from countersign.policies.shards import deal
from countersign.rbac.bypasses import Ground
from tests.decision._subject_cases import MATCHES
from tests.features.authorizer._access_cases import DENIED, KIRO, ORDINARY
from tests.support.cel import evaluate
from tests.support.objects import identity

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


def review(**spec):
    """The review with other members of its spec; None takes one away."""
    changed = {**REVIEW["spec"], **spec}
    return json.dumps(
        {**REVIEW, "spec": {key: value for key, value in changed.items() if value is not None}}
    ).encode()


def test_a_review_as_the_api_server_sends_it():
    assert decode(review()) == (
        UserInfo(
            "system:serviceaccount:agents:kiro",
            "the-uid",
            frozenset({"system:serviceaccounts", "system:authenticated"}),
            {"authentication.kubernetes.io/pod-name": ("kiro-0",)},
        ),
        Access("list", "apps", "deployments", "v1", "", "payments", ""),
    )


def test_what_the_api_server_leaves_out_is_empty():
    spec = {"user": "kiro", "resourceAttributes": {"verb": "impersonate", "resource": "users"}}
    assert decode(json.dumps({**REVIEW, "spec": spec}).encode()) == (
        UserInfo("kiro"),
        Access("impersonate", "", "users"),
    )


def test_a_path_is_no_resource():
    asked = review(
        resourceAttributes=None, nonResourceAttributes={"path": "/metrics", "verb": "get"}
    )
    assert decode(asked)[1] == Access("get")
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
    "no user": (review(user=None), "`user`"),
    "an empty user": (review(user=""), "user"),
    "a misspelt user": (review(user=None, username="kiro"), "`user`"),
    "groups that are a text": (review(groups="system:masters"), "groups"),
    "extra with a text": (review(extra={"k": "v"}), "extra"),
    "no verb": (review(resourceAttributes={"resource": "users"}), "`verb`"),
    "neither attributes": (review(resourceAttributes=None), "spec.resourceAttributes"),
    "both attributes": (
        review(nonResourceAttributes={"path": "/", "verb": "get"}),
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
    "two reviews": (review() + review(), "trailing"),
    "half a character": (review(user="x").replace(b'"x"', b'"\xff"'), "utf-8|UTF-8"),
}


@pytest.mark.parametrize("what", BAD)
def test_what_is_no_review_is_an_error_with_a_sentence(what):
    body, words = BAD[what]
    with pytest.raises(ReviewRefused) as refused:
        decode(body)
    assert refused.value.status == 400
    assert re.search(words, str(refused.value))
    assert re.fullmatch(r"[A-Z][^\n]*\.", str(refused.value))


def test_a_denial():
    assert json.loads(encode(Deny(Ground.IMPERSONATION, 'it says "no"'))) == {
        "apiVersion": "authorization.k8s.io/v1",
        "kind": "SubjectAccessReview",
        "status": {"allowed": False, "denied": True, "reason": 'it says "no"'},
    }


@pytest.mark.parametrize("ground", [Ground.ORDINARY, Ground.NO_AGENT])
def test_no_opinion(ground):
    assert json.loads(encode(NoOpinion(ground)))["status"] == {"allowed": False}


# --- the same in CEL ------------------------------------------------------------------------------

CONDITION = match_condition("countersign")


def asked_about(access):
    """`request` as the API server gives it to an expression: every text is there (apiserver
    pkg/authorization/cel/compile.go).
    """
    names = ("verb", "group", "version", "resource", "subresource", "namespace", "name")
    return {"user": "x", "resourceAttributes": {name: getattr(access, name) for name in names}}


def test_what_may_be_denied_reaches_us_and_ordinary_work_does_not():
    for _, access in DENIED:
        assert evaluate(CONDITION, request=asked_about(access)) is True, access
    for ordinary in ORDINARY:
        assert evaluate(CONDITION, request=asked_about(ordinary)) is False, ordinary


some = st.sampled_from
accesses = st.builds(
    Access,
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
def test_exactly_what_is_denied_reaches_us(access):
    assert evaluate(CONDITION, request=asked_about(access)) is isinstance(
        authorize(access, KIRO, "countersign"), Deny
    )


@pytest.mark.parametrize("where", ["countersign", "o'brien", 'a"b'])
def test_our_namespace_is_a_literal(where):
    access = Access("get", "", "secrets", namespace=where, name="x")
    assert evaluate(match_condition(where), request=asked_about(access)) is True
    assert evaluate(match_condition("elsewhere"), request=asked_about(access)) is False


@pytest.mark.parametrize(
    ("subject", "who", "expected"), [pytest.param(*row[1:], id=row[0]) for row in MATCHES]
)
def test_agents_are_known_in_a_subject_access_review(subject, who, expected):
    [shard] = deal([identity("kiro", subject)], ACCESS).shards
    request = {
        "user": who.username,
        "groups": sorted(who.groups),
        "extra": {key: list(values) for key, values in who.extra.items()},
    }
    assert evaluate(shard.matches, request=request) is expected is matches(subject, who)
