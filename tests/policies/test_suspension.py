"""The CEL that enforces suspensions, and that limits who writes them."""

from dataclasses import replace

import pytest

from countersign.api.names import GROUP
from countersign.api.suspension import ANNOTATION_RESUMED, POLICY
from countersign.api.types import Subject, SubjectKind, Suspension
from countersign.policies.suspension import suspension_policies
from tests.policies._cluster import (
    ALICE,
    ALL,
    COLLECTOR,
    KIRO,
    OPERATOR,
    POLICIES,
    ROGUE,
    SITE,
    configuration,
    thing,
)
from tests.support.admission import Ask, reached, refusals
from tests.support.objects import NOW, identity

BY_BOB = Suspension("3f9a1c2e", "bob", NOW, 'deletes "all"\nof\u202e shop')
MAINTAINED = frozenset({(POLICIES, "validatingadmissionpolicies", "delete")})
POLICY_FOR_KIRO = suspension_policies(SITE, [identity(suspension=BY_BOB), identity("rogue")])


def writing(user, **more):
    return Ask(user, "CREATE", "configmaps", thing(), namespace="shop", rights=MAINTAINED, **more)


def test_there_is_no_policy_while_nobody_is_suspended():
    assert suspension_policies(SITE, [identity(), identity("x", ended_suspension=BY_BOB)]) == []
    assert POLICY not in {guard.name for guard in ALL}


def test_the_agent_reads_who_and_why_in_one_line():
    [said] = refusals(POLICY_FOR_KIRO, writing(KIRO))
    assert said.startswith("AGENT SUSPENDED by bob at 2026-")
    assert '"deletes "all" of shop"' in said
    assert refusals(POLICY_FOR_KIRO, writing(ROGUE)) == []


def test_each_agent_reads_its_own_reason():
    other = replace(BY_BOB, id="other", reason="too loud")
    made = suspension_policies(
        SITE, [identity(suspension=BY_BOB), identity("rogue", suspension=other)]
    )
    assert ["too loud" in each for each in refusals(made, writing(ROGUE))] == [True]
    assert ["too loud" in each for each in refusals(made, writing(KIRO))] == [False]


def test_a_mark_suspends_neither_the_person_nor_a_controller():
    marked = identity("laptop", Subject(SubjectKind.GROUP, "via-agent"), suspension=BY_BOB)
    made = suspension_policies(SITE, [marked])
    assert refusals(made, writing(ALICE, groups=("via-agent",)))
    assert not refusals(made, writing(ALICE))
    assert not refusals(made, writing(COLLECTOR, groups=("via-agent",)))


def test_thousands_of_agents_fit_into_the_limit_for_an_expression():
    many = [identity(f"agent-{number}", suspension=BY_BOB) for number in range(3200)]
    made = suspension_policies(SITE, many)
    validations = made[0].body["spec"]["validations"]
    assert max(len(each["expression"]) for each in validations) < 100_000
    assert refusals(made, writing("system:serviceaccount:agents:agent-3199"))
    assert not refusals(made, writing(ALICE))


def test_only_a_definite_no_to_the_operator_turns_the_policy_off():
    assert not refusals(POLICY_FOR_KIRO, replace(writing(KIRO), rights=frozenset()))
    unknown = frozenset({(POLICIES, "validatingadmissionpolicies", "?")})
    assert refusals(POLICY_FOR_KIRO, replace(writing(KIRO), rights=unknown))


@pytest.mark.parametrize(
    ("namespace", "spec", "metadata", "allowed"),
    [
        ("shop", {"renewTime": "later"}, {}, True),
        ("kube-node-lease", {"renewTime": "later"}, {}, False),
        ("shop", {"holderIdentity": "thief"}, {}, False),
        ("shop", {"leaseDurationSeconds": 1}, {}, False),
        ("shop", {}, {"ownerReferences": [{"uid": "gone"}]}, False),
    ],
)
def test_a_lease_can_only_be_renewed(namespace, spec, metadata, allowed):
    held = {"holderIdentity": "kiro-0", "leaseDurationSeconds": 15}
    new, old = thing("leader", held | spec, **metadata), thing("leader", held)
    ask = Ask(KIRO, "UPDATE", "leases", new, old, "coordination.k8s.io", namespace)
    assert (not refusals(POLICY_FOR_KIRO, replace(ask, rights=MAINTAINED))) == allowed


def stored(by="", resumed="", number="one", subjects=("a",), **status):
    suspension = {"suspension": {"id": number, "by": by}} if by else {}
    notes = {ANNOTATION_RESUMED: resumed} if resumed else {}
    return thing("kiro", {"subjects": list(subjects)}, annotations=notes) | {
        "status": {"bypasses": ["open"], **suspension, **status}
    }


def updating(user, old, new, resource="agentidentities/status"):
    return Ask(user, "UPDATE", resource, new, old, GROUP, name="kiro", rights=MAINTAINED)


@pytest.mark.parametrize(
    ("user", "old", "new", "allowed"),
    [
        pytest.param(ALICE, stored(), stored(ALICE), True, id="suspend"),
        pytest.param(ROGUE, stored(), stored(ROGUE), False, id="by an agent"),
        pytest.param(ALICE, stored(), stored("bob"), False, id="in another name"),
        pytest.param(ALICE, stored(), stored(ALICE, bypasses=[]), False, id="with another field"),
        pytest.param(ALICE, stored("bob"), stored(ALICE), False, id="take over"),
        pytest.param(ALICE, stored(ALICE), stored(), False, id="remove"),
        pytest.param(OPERATOR, stored(ALICE), stored(), False, id="remove as the operator"),
        pytest.param(OPERATOR, stored(ALICE, "one"), stored("", "one"), True, id="clean up"),
        pytest.param(ALICE, stored("", "one"), stored(ALICE, "one"), False, id="ended before"),
        pytest.param(ALICE, stored("bob", "one"), stored(ALICE, "one", "two"), True, id="again"),
    ],
)
def test_who_may_write_the_status(user, old, new, allowed):
    said = refusals(ALL, updating(user, old, new))
    assert (not said) == allowed
    assert not any("ERROR" in each for each in said)


@pytest.mark.parametrize(
    ("old", "new", "asked"),
    [
        (stored(ALICE), stored(ALICE, "one"), ["own"]),
        (stored(ALICE), stored(ALICE, "another"), []),
        (stored(), stored(), []),
        (stored(ALICE, "one"), stored(ALICE, "one"), []),
    ],
)
def test_the_webhook_is_asked_only_when_an_annotation_resumes(old, new, asked):
    assert reached(configuration(), updating(ALICE, old, new, "agentidentities")) == asked


def test_subjects_of_a_suspended_agent_can_be_added_but_not_removed():
    def said(*subjects):
        ask = updating(ALICE, stored(ALICE), stored(ALICE, subjects=subjects), "agentidentities")
        return refusals(POLICY_FOR_KIRO, ask)

    assert said("a", "b") == []
    assert "This agent is suspended" in said("b")[0]
