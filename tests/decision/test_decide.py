"""Tests for the decision function: every case in which it allows a change, and that it denies all
others.
"""

from dataclasses import replace
from datetime import timedelta

import pytest

from countersign.api.outcomes import ReviewerVerdict
from countersign.api.types import (
    Change,
    Losses,
    Meta,
    Mode,
    Requester,
    Selector,
    Target,
)
from countersign.decision.classify import ConfigResourceWrite, Deletion, NamespaceRelabel
from countersign.decision.coverage import ApplicableEnvironments
from countersign.decision.decide import (
    DecisionFacts,
    decide_admission,
    find_environments_requiring_approval,
    find_latest_change_request,
)
from countersign.decision.identify import Agent, Human
from countersign.decision.request import Operation
from countersign.decision.response import Reason
from countersign.decision.verdict import (
    AllowVerdict,
    AwaitingApproval,
    DenyVerdict,
    Forbidden,
    NeedsChangeRequest,
    Rejected,
)
from countersign.signatures.statement import compute_act_digest
from tests.support.objects import (
    HOUR,
    KIRO,
    MINUTE,
    NOW,
    build_approval,
    build_change_request,
    build_environment,
    build_namespace,
    build_person,
    build_snapshot,
    build_user_info,
)

AGENT = Agent(KIRO, ("kiro",), ("alice",), KIRO)
DEFAULT = build_environment()
HOME = build_namespace("payments", uid="6b1f0000-0000-4000-8000-000000000001")
OLD = HOME.digest
REQUEST = build_change_request(change=Change(old=OLD))
LATER = NOW + 30 * MINUTE
NAMESPACE = Deletion(REQUEST.target, Change(old=OLD), {}, {}, "")
CLAIM = Deletion(
    Target("", "v1", "persistentvolumeclaims", "data", "payments", "claim-1"),
    Change(old="sha256:c"),
    {},
    {},
    "payments",
)


def build_facts(change=NAMESPACE, *objects, **fields):
    world = build_snapshot(*objects)
    held = fields.pop("applicable", ApplicableEnvironments(tuple(world.environments.values()), ()))
    plain = DecisionFacts(
        who=AGENT,
        change=change,
        snapshot=world,
        now=LATER,
        cool_off=HOUR,
        applicable=held,
        namespace=HOME if isinstance(change, Deletion) and change.target.namespace else None,
        losses={REQUEST.target: Losses(2, 1)},
    )
    return replace(plain, **fields)


def build_losses_field(volumes, balancers):
    return {"losses": {REQUEST.target: Losses(volumes, balancers)}}


def assert_allowed(decision):
    assert isinstance(decision, AllowVerdict)
    return decision.reason


def assert_denied(decision):
    assert isinstance(decision, DenyVerdict)
    return decision


# ── Steps 1 and 2: our custom resources, and changes that need no approval ──

SETTING = ConfigResourceWrite(
    Target("kube-countersign.dev", "v1alpha1", "reviewers", "erin"),
    Change(new="sha256:n"),
    Operation.CREATE,
)


def test_agents_cannot_write_our_custom_resources_even_with_approval():
    signed = build_change_request(operation="CREATE", target=SETTING.target, change=SETTING.digests)
    for held in (
        ApplicableEnvironments((), ()),
        ApplicableEnvironments((), (DEFAULT,)),
        ApplicableEnvironments((DEFAULT,), ()),
    ):
        assert (
            assert_denied(
                decide_admission(
                    build_facts(SETTING, signed, build_approval(signed), applicable=held)
                )
            ).reason
            is Reason.FORBIDDEN
        )


def test_change_is_allowed_if_no_environment_requires_approval():
    assert (
        assert_allowed(decide_admission(build_facts(applicable=ApplicableEnvironments((), ()))))
        is Reason.NOT_HELD
    )
    assert (
        assert_allowed(
            decide_admission(build_facts(applicable=ApplicableEnvironments((), (DEFAULT,))))
        )
        is Reason.EXCEPTED
    )
    assert (
        assert_denied(
            decide_admission(
                build_facts(
                    applicable=ApplicableEnvironments((DEFAULT,), (build_environment("x"),))
                )
            )
        ).reason
        is Reason.PENDING
    )


def test_environment_lookup_rejects_changes_to_our_own_resources():
    with pytest.raises(TypeError):
        find_environments_requiring_approval(
            SETTING, AGENT, build_user_info(KIRO), build_snapshot()
        )


def test_deletion_involves_all_of_a_namespaces_environments_but_relabelling_only_those_it_leaves():
    prod = build_environment("prod", selector=Selector({"tier": "prod"}))
    world = build_snapshot(DEFAULT, prod)
    deletion = replace(NAMESPACE, labels={"tier": "prod"})
    relabelling = NamespaceRelabel(REQUEST.target, Change(), {"tier": "prod"}, {})
    assert find_environments_requiring_approval(
        deletion, AGENT, build_user_info(KIRO), world
    ).environments == (DEFAULT, prod)
    assert find_environments_requiring_approval(
        relabelling, AGENT, build_user_info(KIRO), world
    ).environments == (prod,)


# ── 3: own work ───────────────────────────────────────────────────────────────────────────────────

MINE = replace(NAMESPACE, annotations={"kube-countersign.dev/created-by": KIRO})
FRESH = build_environment(own_work=HOUR)
NOTHING = {"losses": {REQUEST.target: Losses(0, 5, creators=frozenset())}}


@pytest.mark.parametrize(
    ("fields", "passes"),
    [
        ({}, True),
        (build_losses_field(1, 0), False),
        (build_losses_field(None, None), False),
        ({"created": NOW - HOUR}, False),
        ({"created": None}, False),
        ({"who": replace(AGENT, username="system:serviceaccount:agents:rogue")}, False),
        ({"change": NAMESPACE}, False),
        ({"applicable": ApplicableEnvironments((FRESH, build_environment("strict")), ())}, False),
        (
            {
                "applicable": ApplicableEnvironments(
                    (FRESH, build_environment("also", own_work=2 * HOUR)), ()
                )
            },
            True,
        ),
        (
            {
                "applicable": ApplicableEnvironments(
                    (FRESH, build_environment("audit", mode=Mode.AUDIT)), ()
                )
            },
            True,
        ),
        ({"change": NamespaceRelabel(MINE.target, Change(), {"a": "b"}, {})}, False),
    ],
)
def test_agent_may_delete_what_it_created_without_approval_only_if_every_condition_is_met(
    fields, passes
):
    found = decide_admission(replace(build_facts(MINE, FRESH, **NOTHING, created=NOW), **fields))
    if not passes:
        assert assert_denied(found).reason is Reason.PENDING
    else:
        assert assert_allowed(found) in (Reason.OWN_WORK, Reason.AUDIT)


# ── Step 4: approved ──


OTHERS = [
    ("another agent", {"who": replace(AGENT, key="system:serviceaccount:agents:rogue")}),
    ("a human", {"who": Human("alice@example.com", "alice")}),
    ("another object of that name", {"change": replace(NAMESPACE, target=replace(NAMESPACE.target, uid="new"))}),
    ("another name", {"change": replace(NAMESPACE, target=replace(NAMESPACE.target, name="orders"))}),
    ("another kind", {"change": replace(NAMESPACE, target=replace(NAMESPACE.target, resource="persistentvolumes"))}),
    ("another group", {"change": replace(NAMESPACE, target=replace(NAMESPACE.target, group="example.com"))}),
    ("another content", {"change": replace(NAMESPACE, digests=Change(old="sha256:other"))}),
    ("another operation", {"change": NamespaceRelabel(NAMESPACE.target, NAMESPACE.digests, {"a": "b"}, {})}),
    ("too late", {"now": NOW + 2 * HOUR}),
    ("expired", {"now": REQUEST.expires_at}),
    ("more volumes to lose", build_losses_field(3, 1)),
    ("more load balancers to lose", build_losses_field(2, 2)),
    ("an environment more that nobody signed enough for", {"applicable": ApplicableEnvironments((DEFAULT, build_environment("strict", required=2)), ())}),
    ("the signer sponsors the agent now", {"who": replace(AGENT, sponsors=("alice", "bob"))}),
]  # fmt: skip


@pytest.mark.parametrize("fields", [pytest.param(row[1], id=row[0]) for row in OTHERS])
def test_approval_covers_only_the_same_requester_and_change(fields):
    signed = build_facts(NAMESPACE, REQUEST, build_approval(REQUEST))
    assert assert_allowed(decide_admission(signed)) is Reason.APPROVED
    assert assert_denied(decide_admission(replace(signed, **fields))).reason is Reason.PENDING


def test_only_approvals_of_the_newest_request_for_a_change_count():
    second = replace(
        build_change_request(change=Change(old=OLD), round=2), meta=Meta("second", created=NOW)
    )
    world = (REQUEST, build_approval(REQUEST), second)
    found = assert_denied(decide_admission(build_facts(NAMESPACE, *world)))
    assert (type(found), found.change_request) == (AwaitingApproval, second)
    assert (
        assert_allowed(
            decide_admission(build_facts(NAMESPACE, *world, build_approval(second, "carol")))
        )
        is Reason.APPROVED
    )
    assert find_latest_change_request(compute_act_digest(REQUEST), build_snapshot(*world)) == second
    assert find_latest_change_request("unknown", build_snapshot(*world)) is None


def test_approved_namespace_update_is_allowed_however_much_data_the_namespace_contains():
    change = NamespaceRelabel(
        NAMESPACE.target, Change(old="sha256:o", new="sha256:n"), {"a": "b"}, {}
    )
    request = build_change_request(operation="UPDATE", change=change.digests, losses=Losses())
    assert (
        assert_allowed(
            decide_admission(
                build_facts(change, request, build_approval(request), **build_losses_field(9, 9))
            )
        )
        is Reason.APPROVED
    )


def test_approval_from_before_an_upgrade_stays_valid_though_it_counted_no_load_balancer():
    service = replace(
        NAMESPACE,
        target=Target("", "v1", "services", "web", "payments", "service-1"),
        protecting_namespace="payments",
    )
    request = build_change_request(
        target=service.target, change=service.digests, losses=Losses(volumes=0)
    )
    found = build_facts(
        service, request, build_approval(request), losses={service.target: Losses(0, 1)}
    )
    assert assert_allowed(decide_admission(found)) is Reason.APPROVED


# ── Step 4: covered by an approved namespace deletion ──


def test_approved_namespace_deletion_covers_deletions_inside_it():
    found = decide_admission(build_facts(CLAIM, REQUEST, build_approval(REQUEST)))
    assert isinstance(found, AllowVerdict)
    assert (found.reason, found.change_request) == (Reason.COVERED, REQUEST)


NOT_COVERED = [
    ("outside", {"change": replace(CLAIM, target=replace(CLAIM.target, namespace="orders")), "namespace": build_namespace("orders")}),
    ("a namespace of that name that came after", {"namespace": build_namespace("payments", uid="new")}),
    ("a namespace that has got a cascade", {"namespace": replace(HOME, digest="sha256:d")}),
    ("a namespace that is gone", {"namespace": None}),
    ("what belongs to the cluster", {"change": replace(CLAIM, target=replace(CLAIM.target, namespace="", resource="persistentvolumes"))}),
    ("another requester", {"who": replace(AGENT, key="system:serviceaccount:agents:rogue")}),
    ("before the quorum", {"snapshot": build_snapshot(REQUEST)}),
    ("after the window", {"now": NOW + 2 * HOUR}),
    ("the signer sponsors the agent now", {"who": replace(AGENT, sponsors=("alice", "bob"))}),
    ("after a rejection", {"snapshot": build_snapshot(REQUEST, build_approval(REQUEST), build_approval(REQUEST, "carol", verdict=ReviewerVerdict.REJECT))}),
    ("more to lose in the namespace", build_losses_field(3, 1)),
    ("an environment more that nobody signed enough for", {"applicable": ApplicableEnvironments((DEFAULT, build_environment("strict", required=2)), ())}),
    ("an update inside", {"change": NamespaceRelabel(CLAIM.target, CLAIM.digests, {}, {})}),
]  # fmt: skip


@pytest.mark.parametrize("fields", [pytest.param(row[1], id=row[0]) for row in NOT_COVERED])
def test_approved_namespace_deletion_covers_nothing_else(fields):
    signed = build_facts(CLAIM, REQUEST, build_approval(REQUEST))
    assert assert_allowed(decide_admission(signed)) is Reason.COVERED
    assert assert_denied(decide_admission(replace(signed, **fields))).reason is Reason.PENDING


def test_approved_pvc_deletion_does_not_cover_its_namespace():
    claim = build_change_request(
        target=CLAIM.target, change=CLAIM.digests, losses=Losses(volumes=1)
    )
    assert (
        assert_allowed(decide_admission(build_facts(CLAIM, claim, build_approval(claim))))
        is Reason.APPROVED
    )
    assert (
        assert_denied(decide_admission(build_facts(NAMESPACE, claim, build_approval(claim)))).reason
        is Reason.PENDING
    )
    assert build_facts(NAMESPACE).namespace_deletion is None


# ── 5: audit ──────────────────────────────────────────────────────────────────────────────────────

AUDIT = build_environment("audit", mode=Mode.AUDIT, required=5)


def test_change_covered_only_by_an_environment_in_audit_mode_is_allowed():
    found = decide_admission(build_facts(applicable=ApplicableEnvironments((AUDIT,), ())))
    assert isinstance(found, AllowVerdict)
    assert (found.reason, found.environments) == (Reason.AUDIT, (AUDIT,))


def test_environment_in_audit_mode_does_not_affect_environments_in_enforce_mode():
    waiting = assert_denied(
        decide_admission(build_facts(applicable=ApplicableEnvironments((AUDIT, DEFAULT), ())))
    )
    assert waiting.environments == (DEFAULT,)
    assert (
        assert_allowed(
            decide_admission(
                build_facts(
                    NAMESPACE,
                    REQUEST,
                    build_approval(REQUEST),
                    applicable=ApplicableEnvironments((AUDIT, DEFAULT), ()),
                )
            )
        )
        is Reason.APPROVED
    )


# ── Step 6: denied ──

REJECTED_AT = NOW + 10 * MINUTE
NO = build_approval(REQUEST, "carol", at=REJECTED_AT, verdict=ReviewerVerdict.REJECT)


@pytest.mark.parametrize(
    ("signed", "now", "kind"),
    [
        pytest.param((), LATER, AwaitingApproval, id="waits"),
        pytest.param(
            (), REQUEST.expires_at, NeedsChangeRequest, id="expired: the next round opens"
        ),
        pytest.param(
            (build_approval(REQUEST, at=NOW),),
            NOW + HOUR,
            NeedsChangeRequest,
            id="not used in time: the next round opens",
        ),
        pytest.param((build_approval(REQUEST), NO), LATER, Rejected, id="rejected"),
        pytest.param(
            (NO,),
            REJECTED_AT + HOUR - timedelta(seconds=1),
            Rejected,
            id="rejected, within the cool-off",
        ),
        pytest.param(
            (NO,),
            REJECTED_AT + HOUR,
            NeedsChangeRequest,
            id="after the cool-off the next round opens",
        ),
        pytest.param((NO,), REQUEST.expires_at + HOUR, NeedsChangeRequest, id="long after"),
        pytest.param(
            (replace(NO, meta=Meta("no"), counted=True),),
            REQUEST.expires_at + HOUR,
            Rejected,
            id="a rejection without a time stands",
        ),
    ],
)
def test_new_change_request_opens_after_the_old_one_expires_or_an_hour_after_its_rejection(
    signed, now, kind
):
    found = assert_denied(decide_admission(build_facts(NAMESPACE, REQUEST, *signed, now=now)))
    assert (type(found), found.change_request) == (kind, REQUEST)
    assert found.reason is (Reason.REJECTED if kind is Rejected else Reason.PENDING)
    if kind is NeedsChangeRequest:
        assert found.next_round == 2
    if kind is Rejected:
        assert found.until == (signed[-1].meta.created or now) + HOUR


def test_first_denial_of_a_change_opens_its_first_change_request():
    found = assert_denied(decide_admission(build_facts()))
    assert (found.reason, found.next_round, found.change_request, found.environments) == (
        Reason.PENDING,
        1,
        None,
        (DEFAULT,),
    )


def test_creation_with_generate_name_cannot_be_approved():
    human = Human("erin@example.com", "")
    found = assert_denied(
        decide_admission(build_facts(replace(SETTING, generated=True), who=human))
    )
    assert (type(found), found.reason) == (Forbidden, Reason.FORBIDDEN)
    assert "metadata.name" in found.sentence
    assert assert_denied(decide_admission(build_facts(SETTING, who=human))).reason is Reason.PENDING
    assert (
        assert_allowed(
            decide_admission(
                build_facts(
                    replace(SETTING, generated=True),
                    who=human,
                    applicable=ApplicableEnvironments((), ()),
                )
            )
        )
        is Reason.NOT_HELD
    )


def test_shared_admin_account_needs_an_extra_approval_even_via_its_agent():
    """An agent and the human who runs it may have the same username, and so share one act."""
    request = build_change_request(
        change=Change(old=OLD), requester=Requester("admin", "admin", ("kiro",), ("alice",))
    )
    agent, human = Agent("admin", ("kiro",), ("alice",), "admin"), Human("admin", "")
    world = (request, build_approval(request))
    assert (
        assert_allowed(decide_admission(build_facts(NAMESPACE, *world, who=agent)))
        is Reason.APPROVED
    )
    assert (
        assert_denied(decide_admission(build_facts(NAMESPACE, *world, who=human))).reason
        is Reason.PENDING
    )


def test_requester_cannot_approve_own_change_under_another_username():
    request = build_change_request(
        change=Change(old=OLD), requester=Requester("bob@example.com", "bob@example.com")
    )
    bob = Human("bob@example.com", "bob")
    people = (build_person("bob", usernames=("bob@example.com", "oidc:bob")), build_person("carol"))
    assert (
        assert_denied(
            decide_admission(
                build_facts(NAMESPACE, request, build_approval(request), *people, who=bob)
            )
        ).reason
        is Reason.PENDING
    )
    assert (
        assert_allowed(
            decide_admission(
                build_facts(NAMESPACE, request, build_approval(request, "carol"), *people, who=bob)
            )
        )
        is Reason.APPROVED
    )


def test_each_environment_needs_its_own_quorum():
    sre, web = build_environment("sre", teams=("sre",)), build_environment("web", teams=("web",))
    request = build_change_request(change=Change(old=OLD), environments=("sre", "web"))
    people = (build_person("bob", teams=("sre",)), build_person("carol", teams=("web",)))
    both = (sre, web)
    assert (
        assert_denied(
            decide_admission(
                build_facts(NAMESPACE, request, build_approval(request), *both, *people)
            )
        ).reason
        is Reason.PENDING
    )
    assert (
        assert_allowed(
            decide_admission(
                build_facts(
                    NAMESPACE,
                    request,
                    build_approval(request),
                    build_approval(request, "carol"),
                    *both,
                    *people,
                )
            )
        )
        is Reason.APPROVED
    )
