"""Tests what the authorizer denies to agents before RBAC, and above all that it denies neither
other users nor an agent's ordinary work.
"""

from typing import get_args

import pytest

from countersign.decision.identify import Human, Machine
from countersign.features.authorizer.rule import DenyOpinion, NoOpinion, Opinion, authorize
from countersign.rbac.bypasses import AuthorizerReason
from tests.features.authorizer._access_cases import (
    DENIED,
    KIRO,
    ORDINARY,
    OURS,
    build_access,
)

OTHERS = [
    Human("alice@example.com", "alice"),
    Machine("system:serviceaccount:ci:deployer", builtin=False),
    Machine("system:node:a", builtin=False),
]


def format_access(access):
    return " ".join(
        str(getattr(access, part)) for part in access.__slots__ if getattr(access, part)
    )


@pytest.mark.parametrize(
    ("ground", "access"), DENIED, ids=[format_access(access) for _, access in DENIED]
)
def test_authorizer_denies_an_agent_with_a_one_line_reason(ground, access):
    opinion = authorize(access, KIRO, OURS)
    assert isinstance(opinion, DenyOpinion)
    assert opinion.ground is ground
    assert opinion.sentence.startswith("countersign authorizer: agents ")
    assert opinion.sentence.endswith("Ask the person you work for to do it.")
    assert "\n" not in opinion.sentence


def test_secret_denial_names_the_restricted_namespaces():
    said = authorize(build_access("list", "secrets"), KIRO, OURS).sentence
    assert (
        "may not access Secrets in all namespaces at once or in countersign or in countersign-history or in kube-system."
        in said
    )


@pytest.mark.parametrize("access", ORDINARY, ids=format_access)
def test_authorizer_returns_no_opinion_for_an_agents_ordinary_requests(access):
    assert authorize(access, KIRO, OURS) == NoOpinion(AuthorizerReason.ORDINARY)


@pytest.mark.parametrize("who", OTHERS, ids=lambda who: type(who).__name__)
def test_non_agents_always_get_no_opinion(who):
    for access in (*(access for _, access in DENIED), *ORDINARY):
        assert authorize(access, who, OURS) == NoOpinion(AuthorizerReason.NO_AGENT), access


def test_every_denial_reason_has_a_test_case():
    assert {ground for ground, _ in DENIED} == set(AuthorizerReason) - {
        AuthorizerReason.ORDINARY,
        AuthorizerReason.NO_AGENT,
    }


def test_authorizer_result_type_cannot_express_an_allow():
    assert get_args(Opinion.__value__) == (DenyOpinion, NoOpinion)
