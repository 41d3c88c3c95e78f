"""The CEL that enforces suspensions, and that limits who writes them."""

from dataclasses import replace

import pytest

from countersign.api.names import GROUP
from countersign.api.suspension import ANNOTATION_RESUMED, POLICY
from countersign.api.types import Subject, SubjectKind, Suspension
from countersign.policies.suspension import build_suspension_policies
from tests.policies._cluster import (
    ALICE,
    ALL,
    COLLECTOR,
    KIRO,
    OPERATOR,
    ROGUE,
    SITE,
    build_object,
    find_webhook_configuration,
)
from tests.support.admission import SimulatedRequest, collect_denials, list_called_webhooks
from tests.support.objects import NOW, build_identity

BY_BOB = Suspension("3f9a1c2e", "bob", NOW, 'deletes "all"\nof\u202e shop')
POLICY_FOR_KIRO = build_suspension_policies(
    SITE, [build_identity(suspension=BY_BOB), build_identity("rogue")]
)


def build_configmap_write(user, **more):
    return SimulatedRequest(
        user,
        "CREATE",
        "configmaps",
        build_object(),
        namespace="shop",
        **more,
    )


def test_no_suspension_policy_exists_while_no_agent_is_suspended():
    assert (
        build_suspension_policies(
            SITE, [build_identity(), build_identity("x", ended_suspension=BY_BOB)]
        )
        == []
    )
    assert POLICY not in {guard.name for guard in ALL}


def test_suspension_denial_says_who_suspended_the_agent_and_why_in_one_line():
    [said] = collect_denials(POLICY_FOR_KIRO, build_configmap_write(KIRO))
    assert said.startswith("AGENT SUSPENDED by bob at 2026-")
    assert '"deletes "all" of shop"' in said
    assert collect_denials(POLICY_FOR_KIRO, build_configmap_write(ROGUE)) == []


def test_each_suspended_agent_is_denied_with_its_own_reason():
    other = replace(BY_BOB, id="other", reason="too loud")
    made = build_suspension_policies(
        SITE, [build_identity(suspension=BY_BOB), build_identity("rogue", suspension=other)]
    )
    assert ["too loud" in each for each in collect_denials(made, build_configmap_write(ROGUE))] == [
        True
    ]
    assert ["too loud" in each for each in collect_denials(made, build_configmap_write(KIRO))] == [
        False
    ]


def test_suspending_an_agent_matched_by_group_affects_neither_the_person_nor_controllers():
    marked = build_identity("laptop", Subject(SubjectKind.GROUP, "via-agent"), suspension=BY_BOB)
    made = build_suspension_policies(SITE, [marked])
    assert collect_denials(made, build_configmap_write(ALICE, groups=("via-agent",)))
    assert not collect_denials(made, build_configmap_write(ALICE))
    assert not collect_denials(made, build_configmap_write(COLLECTOR, groups=("via-agent",)))


def test_thousands_of_suspended_agents_fit_the_cel_expression_size_limit():
    many = [build_identity(f"agent-{number}", suspension=BY_BOB) for number in range(3200)]
    made = build_suspension_policies(SITE, many)
    validations = made[0].body["spec"]["validations"]
    assert max(len(each["expression"]) for each in validations) < 100_000
    assert collect_denials(made, build_configmap_write("system:serviceaccount:agents:agent-3199"))
    assert not collect_denials(made, build_configmap_write(ALICE))


def test_suspension_is_enforced_whatever_permissions_the_operator_has():
    write = replace(build_configmap_write(KIRO), permissions=frozenset())
    assert collect_denials(POLICY_FOR_KIRO, write)


def build_identity_document(by="", resumed="", number="one", subjects=("a",), **status):
    suspension = {"suspension": {"id": number, "by": by}} if by else {}
    notes = {ANNOTATION_RESUMED: resumed} if resumed else {}
    return build_object("kiro", {"subjects": list(subjects)}, annotations=notes) | {
        "status": {"bypasses": ["open"], **suspension, **status}
    }


def build_identity_update(user, old, new, resource="agentidentities/status"):
    return SimulatedRequest(
        user,
        "UPDATE",
        resource,
        new,
        old,
        GROUP,
        name="kiro",
    )


@pytest.mark.parametrize(
    ("user", "old", "new", "allowed"),
    [
        pytest.param(
            ALICE, build_identity_document(), build_identity_document(ALICE), True, id="suspend"
        ),
        pytest.param(
            ROGUE,
            build_identity_document(),
            build_identity_document(ROGUE),
            False,
            id="by an agent",
        ),
        pytest.param(
            ALICE,
            build_identity_document(),
            build_identity_document("bob"),
            False,
            id="in another name",
        ),
        pytest.param(
            ALICE,
            build_identity_document(),
            build_identity_document(ALICE, bypasses=[]),
            False,
            id="with another field",
        ),
        pytest.param(
            ALICE,
            build_identity_document("bob"),
            build_identity_document(ALICE),
            False,
            id="take over",
        ),
        pytest.param(
            ALICE, build_identity_document(ALICE), build_identity_document(), False, id="remove"
        ),
        pytest.param(
            OPERATOR,
            build_identity_document(ALICE),
            build_identity_document(),
            False,
            id="remove as the operator",
        ),
        pytest.param(
            OPERATOR,
            build_identity_document(ALICE, "one"),
            build_identity_document("", "one"),
            True,
            id="clean up",
        ),
        pytest.param(
            ALICE,
            build_identity_document("", "one"),
            build_identity_document(ALICE, "one"),
            False,
            id="ended before",
        ),
        pytest.param(
            ALICE,
            build_identity_document("bob", "one"),
            build_identity_document(ALICE, "one", "two"),
            True,
            id="again",
        ),
    ],
)
def test_only_authorized_users_may_write_a_suspension_to_an_identitys_status(
    user, old, new, allowed
):
    said = collect_denials(ALL, build_identity_update(user, old, new))
    assert (not said) == allowed
    assert not any("ERROR" in each for each in said)


@pytest.mark.parametrize(
    ("old", "new", "asked"),
    [
        (build_identity_document(ALICE), build_identity_document(ALICE, "one"), ["own"]),
        (build_identity_document(ALICE), build_identity_document(ALICE, "another"), []),
        (build_identity_document(), build_identity_document(), []),
        (build_identity_document(ALICE, "one"), build_identity_document(ALICE, "one"), []),
    ],
)
def test_agent_identity_annotation_change_reaches_the_webhook_only_if_it_resumes_the_agent(
    old, new, asked
):
    assert (
        list_called_webhooks(
            find_webhook_configuration(), build_identity_update(ALICE, old, new, "agentidentities")
        )
        == asked
    )


def test_subjects_of_a_suspended_agent_can_be_added_but_not_removed():
    def get_denials_for_subjects(*subjects):
        ask = build_identity_update(
            ALICE,
            build_identity_document(ALICE),
            build_identity_document(ALICE, subjects=subjects),
            "agentidentities",
        )
        return collect_denials(POLICY_FOR_KIRO, ask)

    assert get_denials_for_subjects("a", "b") == []
    assert "This agent is suspended" in get_denials_for_subjects("b")[0]
