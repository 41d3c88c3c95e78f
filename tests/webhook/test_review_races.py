"""Replicas with a stale cache, and changes that happen between the cached decision and the live
read.
"""

from collections.abc import Callable
from copy import deepcopy
from dataclasses import replace

import pytest

from countersign.api.names import ANNOTATION_WITHDRAWN
from countersign.api.v1alpha1 import render_change_request
from countersign.decision.response import Reason
from countersign.signatures.statement import (
    list_request_names,
    render_text_to_sign,
)
from countersign.webhook.live_decision import CONTENDED
from tests.support.objects import MINUTE, build_user_info, get_software_key
from tests.support.replicas import (
    KIRO_USER,
    WebhookScenario,
    build_reviewer_spec,
    get_change_request_name,
)
from tests.webhook._reviews import request_and_approve_deletion
from tests.webhook._workloads import request_deletion

ADMIN = build_user_info("erin@example.com")


@pytest.fixture
def behind(story):
    """A replica whose cache receives no more updates once `freeze` is called on its state."""
    return story.add_replica()


# ── a replica with a stale cache never allows based on outdated state ─────────────────────────────

Change = Callable[[WebhookScenario, str], object]


def build_approval_rules_change(**approvals):
    return lambda story, _: story.update_spec(
        "protectedenvironments", "default", approvals=approvals
    )


def delay_change(change):
    """Returns the same change, made five minutes later."""

    def wait_first(story, request):
        story.wait(5 * MINUTE)
        change(story, request)

    return wait_first


EVERY_AGENT = [{"kind": "ServiceAccount", "namespace": "agents", "name": "*"}]
INVALIDATING_CHANGES = [
    ("a key is revoked", lambda story, _: story.update_spec("reviewers", "bob", keys=[])),
    ("the reviewer is removed", lambda story, _: story.world.delete("reviewers", "bob")),
    (
        "the signature is withdrawn",
        lambda story, request: story.sign(request, "carol", verdict="Reject"),
    ),
    (
        "the signer becomes a sponsor",
        lambda story, _: story.update_spec("agentidentities", "kiro", sponsors=["alice", "bob"]),
    ),
    (
        "a second identity is sponsored by the signer",
        lambda story, _: story.add_agent("second", sponsors=("bob",), subjects=EVERY_AGENT),
    ),
    ("the environment asks for two", build_approval_rules_change(required=2)),
    (
        "an environment is added",
        lambda story, _: story.add_environment("strict", approvals={"required": 2}),
    ),
    ("hardware keys only", build_approval_rules_change(hardwareKeysOnly=True)),
    ("the window shrinks", delay_change(build_approval_rules_change(useWithin="1m"))),
    (
        "a volume appears",
        lambda story, _: story.world.create(
            "persistentvolumeclaims", "late", namespace="payments", spec={}
        ),
    ),
    (
        "the operator has cleaned up",
        delay_change(lambda story, request: story.world.delete("changerequests", request)),
    ),
]


@pytest.mark.parametrize("undo", [pytest.param(row[1], id=row[0]) for row in INVALIDATING_CHANGES])
def test_stale_replica_denies_once_the_approval_is_no_longer_valid(story, behind, undo):
    request = request_and_approve_deletion(story)
    behind.state.freeze()
    behind.api.cache = deepcopy(story.world)
    assert story.delete(at=behind).allowed
    undo(story, request)
    assert not story.delete(at=behind).allowed
    assert not story.delete().allowed


def mark_namespace_as_own_work(story, _):
    marks = {"kube-countersign.dev/created-by": KIRO_USER.username}
    story.update_spec("protectedenvironments", "default", ownWork="1h")
    story.world.update(
        "namespaces", "payments", lambda doc: doc["metadata"].update(annotations=marks)
    )


WEAKER_PROTECTIONS = [
    ("an agent was no agent", lambda story, _: story.world.delete("agentidentities", "kiro")),
    (
        "a namespace was not protected",
        lambda story, _: story.update_spec("protectedenvironments", "default", mode="Audit"),
    ),
    (
        "it was excluded",
        lambda story, _: story.update_spec(
            "protectedenvironments", "default", namespaces={"exclude": ["payments"]}
        ),
    ),
    ("it was the agent's own", mark_namespace_as_own_work),
]


@pytest.mark.parametrize("loosen", [pytest.param(row[1], id=row[0]) for row in WEAKER_PROTECTIONS])
def test_stale_replica_enforces_protection_that_its_cache_lacks(story, behind, loosen):
    strict = deepcopy(story.world.objects)
    loosen(story, "")
    behind.state.freeze()
    assert story.delete(at=behind).allowed
    for path, document in strict.items():
        if path.startswith("/apis/"):
            story.world.put(path, document)
    story.world.create("persistentvolumeclaims", "data", namespace="payments", spec={})
    assert not story.delete(at=behind).allowed


def test_stale_replica_protects_a_namespace_newly_labelled_into_an_environment(story, behind):
    story.update_spec(
        "protectedenvironments",
        "default",
        namespaces={"selector": {"matchLabels": {"tier": "prod"}}},
    )
    story.world.create("persistentvolumeclaims", "data", namespace="payments", spec={})
    behind.state.freeze()
    asked = story.world.build_deletion_request(
        KIRO_USER, "persistentvolumeclaims", "data", namespace="payments"
    )
    assert behind.ask(asked).allowed
    story.world.update(
        "namespaces", "payments", lambda doc: doc["metadata"].update(labels={"tier": "prod"})
    )
    assert not behind.ask(asked).allowed


@pytest.mark.parametrize("plural", ["persistentvolumeclaims", "deployments", "services"])
def test_stale_replica_opens_a_change_request_in_a_namespace_that_it_has_not_seen(
    story, behind, plural
):
    behind.state.freeze()
    story.add_namespace("new")
    story.world.create(plural, "web", namespace="new", spec={})
    asked = story.world.build_deletion_request(KIRO_USER, plural, "web", namespace="new")
    assert behind.ask(asked).reason is Reason.PENDING


def test_deletion_in_a_namespace_that_does_not_exist_is_denied(story):
    story.world.create("persistentvolumeclaims", "data", namespace="invented", spec={})
    asked = story.world.build_deletion_request(
        KIRO_USER, "persistentvolumeclaims", "data", namespace="invented"
    )
    assert story.main.ask(asked).reason is Reason.UNABLE


# ── a replica with a stale cache does not block approved changes ──────────────────────────────────


def test_stale_replica_finds_the_request_that_another_replica_opened(story, behind):
    behind.state.freeze()
    request = get_change_request_name(story.delete())
    answer = story.delete(at=behind)
    assert (answer.reason, get_change_request_name(answer)) == (Reason.PENDING, request)
    story.sign(request)
    assert story.delete(at=behind).reason is Reason.APPROVED
    assert len(story.world.list_change_requests()) == 1


def test_approval_of_an_earlier_change_request_does_not_count_once_a_newer_one_replaces_it(
    story, behind
):
    """Round 2 was opened because the losses had grown, and was rejected. The extra PVC has been
    deleted since.
    """
    request_and_approve_deletion(story)
    behind.state.freeze()
    story.world.create("persistentvolumeclaims", "late", namespace="payments", spec={})
    second = get_change_request_name(story.delete())
    assert story.sign(second, "carol", verdict="Reject").allowed
    story.world.delete("persistentvolumeclaims", "late", namespace="payments")
    assert story.delete().reason is Reason.REJECTED
    assert story.delete(at=behind).reason is Reason.REJECTED


# ── name collisions ───────────────────────────────────────────────────────────────────────────────


def occupy_request_names(story, digits):
    """Creates change requests for other changes under the first names that this change's request
    could use.
    """
    probe = WebhookScenario()
    probe.delete()
    (request,) = probe.world.list_change_requests()
    held = list(list_request_names(request))[:digits]
    other = replace(request, requester=replace(request.requester, key="another"))
    other = replace(other, statement=render_text_to_sign(other))
    for name in held:
        story.world.create("changerequests", name, spec=render_change_request(other)["spec"])
    return held


@pytest.mark.parametrize("taken", [1, 2, 3])
def test_request_gets_a_longer_name_when_the_short_one_is_taken(story, behind, taken):
    held = occupy_request_names(story, taken)
    behind.state.freeze()
    answer = story.delete()
    request = get_change_request_name(answer)
    assert request not in held
    assert len(request.rpartition("-")[2]) == (16, 32, 64)[taken - 1]
    assert story.sign(request).allowed
    assert story.delete().reason is Reason.APPROVED
    assert story.delete(at=behind).reason is Reason.APPROVED
    assert len(story.world.list_change_requests()) == taken + 1


def test_stale_replica_finds_a_newer_change_request_under_a_longer_name(story, behind):
    first = request_and_approve_deletion(story)
    behind.state.freeze()
    (request,) = story.world.list_change_requests()
    other = replace(request, requester=replace(request.requester, key="another"))
    second = next(list_request_names(replace(request, round=2)))
    story.world.create(
        "changerequests",
        second,
        spec=render_change_request(replace(other, statement=render_text_to_sign(other)))["spec"],
    )
    story.world.create("persistentvolumeclaims", "late", namespace="payments", spec={})
    longer = get_change_request_name(story.delete())
    assert longer not in (first, second)
    story.sign(longer, "carol", verdict="Reject")
    story.world.delete("persistentvolumeclaims", "late", namespace="payments")
    assert story.delete(at=behind).reason is Reason.REJECTED


def test_deletion_is_denied_when_all_possible_change_request_names_are_taken(story):
    occupy_request_names(story, 4)
    answer = story.delete()
    assert answer.reason is Reason.UNABLE
    assert "All possible names" in answer.message


# ── changes during a review ───────────────────────────────────────────────────────────────────────


@pytest.mark.parametrize(
    "undo", [pytest.param(row[1], id=row[0]) for row in INVALIDATING_CHANGES[:5]]
)
def test_change_just_before_the_live_read_is_taken_into_account(story, undo):
    request = request_and_approve_deletion(story)
    done = []

    def change_before_live_read(what):
        if what == "read_live" and not done:
            done.append(what)
            undo(story, request)

    story.main.live.meanwhile = change_before_live_read
    assert not story.delete().allowed


def test_namespace_approval_covers_a_pvc_deletion_only_after_an_uncached_read_confirms_it(
    story, behind
):
    """The cache receives the approved namespace deletion only while the live read for the PVC's own
    request is running.
    """
    story.world.create("persistentvolumeclaims", "data", namespace="payments", spec={})
    asked = story.world.build_deletion_request(
        KIRO_USER, "persistentvolumeclaims", "data", namespace="payments"
    )
    own = get_change_request_name(story.main.ask(asked))
    story.sign(own)
    behind.state.freeze()
    whole = request_and_approve_deletion(story)

    def change_during_live_read(what):
        if what == "read_live" and len(behind.live.asked) == 1:
            behind.state.thaw()
            behind.state.freeze()
            for request in (whole, own):
                assert story.sign(request, "carol", verdict="Reject").allowed

    behind.live.meanwhile = change_during_live_read
    assert behind.ask(asked).reason is Reason.REJECTED


def test_namespace_approval_covers_no_pvc_once_the_namespace_has_more_of_them(story):
    story.add_namespace("shop", claims=1)
    request_and_approve_deletion(story, "shop")
    claim = ("persistentvolumeclaims", "data-0")
    assert request_deletion(story, *claim, within="shop").reason is Reason.COVERED
    story.world.create("persistentvolumeclaims", "late", namespace="shop", spec={})
    assert request_deletion(story, *claim, within="shop").reason is Reason.PENDING


@pytest.mark.parametrize("port", ["live", "requests"])
def test_webhook_gives_up_and_denies_if_every_read_or_write_meets_a_newer_round(story, port):
    def open_and_withdraw_a_round(_=""):
        request = get_change_request_name(story.delete(at=story.add_replica()))
        withdrawn = {"annotations": {ANNOTATION_WITHDRAWN: KIRO_USER.username}}
        story.world.update("changerequests", request, lambda it: it["metadata"].update(withdrawn))

    story.main.state.freeze()
    open_and_withdraw_a_round()
    getattr(story.main, port).meanwhile = open_and_withdraw_a_round
    answer = story.delete()
    assert answer.reason is Reason.UNABLE
    assert CONTENDED in answer.message


# ── registration ──────────────────────────────────────────────────────────────────────────────────


def test_stale_replica_detects_that_adding_reviewers_now_requires_approval(story, behind):
    behind.state.freeze()
    assert story.write(
        "reviewers", "dave", build_reviewer_spec("dave"), by=ADMIN, at=behind
    ).allowed
    request_and_approve_deletion(story)
    assert (
        story.write(
            "reviewers", "mallory", build_reviewer_spec("mallory"), by=ADMIN, at=behind
        ).reason
        is Reason.PENDING
    )


def test_stale_replica_detects_a_key_that_another_reviewer_already_has(story, behind):
    behind.state.freeze()
    story.world.create("reviewers", "dave", spec=build_reviewer_spec("dave"))
    twin = {
        "usernames": ["twin"],
        "keys": [{"name": "k", "publicKey": get_software_key("dave").public_key}],
    }
    assert story.write("reviewers", "twin", twin, by=ADMIN, at=behind).reason is Reason.INVALID


def test_new_approvals_are_validated_against_live_state(story, behind):
    behind.state.freeze()
    request = get_change_request_name(story.delete())
    assert story.sign(request, at=behind).allowed
    story.update_spec("reviewers", "carol", keys=[])
    assert not story.sign(request, "carol", at=behind).allowed
