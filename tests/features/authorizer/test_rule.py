"""What agents are denied before RBAC is asked, and above all what nobody else is, nor an agent's
ordinary work.
"""

from typing import get_args

import pytest

from countersign.decision.identify import Human, Machine
from countersign.features.authorizer.rule import Deny, NoOpinion, Opinion, authorize
from countersign.rbac.bypasses import Ground
from tests.features.authorizer._access_cases import (
    DENIED,
    KIRO,
    ORDINARY,
    OURS,
    on,
)

OTHERS = [
    Human("alice@example.com", "alice"),
    Machine("system:serviceaccount:ci:deployer", builtin=False),
    Machine("system:node:a", builtin=False),
]


def name_of(access):
    return " ".join(
        str(getattr(access, part)) for part in access.__slots__ if getattr(access, part)
    )


@pytest.mark.parametrize(
    ("ground", "access"), DENIED, ids=[name_of(access) for _, access in DENIED]
)
def test_an_agent_is_denied(ground, access):
    opinion = authorize(access, KIRO, OURS)
    assert isinstance(opinion, Deny)
    assert opinion.ground is ground
    assert opinion.sentence.startswith("countersign authorizer: agents ")
    assert opinion.sentence.endswith("Ask the person you work for to do it.")
    assert "\n" not in opinion.sentence


def test_a_denial_that_depends_on_the_namespace_says_so():
    said = authorize(on("list", "secrets"), KIRO, OURS).sentence
    assert (
        "may not access Secrets in all namespaces at once or in countersign or in countersign-history or in kube-system."
        in said
    )


@pytest.mark.parametrize("access", ORDINARY, ids=name_of)
def test_ordinary_work_is_nobody_elses_business(access):
    assert authorize(access, KIRO, OURS) == NoOpinion(Ground.ORDINARY)


@pytest.mark.parametrize("who", OTHERS, ids=lambda who: type(who).__name__)
def test_nobody_else_is_denied_anything(who):
    for access in (*(access for _, access in DENIED), *ORDINARY):
        assert authorize(access, who, OURS) == NoOpinion(Ground.NO_AGENT), access


def test_every_ground_of_a_denial_has_a_row():
    assert {ground for ground, _ in DENIED} == set(Ground) - {Ground.ORDINARY, Ground.NO_AGENT}


def test_there_is_no_way_to_say_yes():
    assert get_args(Opinion) == (Deny, NoOpinion)
