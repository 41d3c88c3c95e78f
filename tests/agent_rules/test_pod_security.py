"""An agent needs approval to change the Pod Security level that a namespace enforces."""

from dataclasses import replace

import pytest

from countersign.agent_rules.pod_security import evaluate_label_change
from countersign.agent_rules.rule import RuleContext
from countersign.decision.request import Operation, Request, UserInfo
from tests.agent_rules._escalating import POLICIES_ONLY
from tests.policies._cluster import AGENT_LABELS, AGENTS_ONLY, ALICE, DEFAULT, KIRO
from tests.support.admission import SimulatedRequest, collect_denials, list_called_rule_webhooks
from tests.support.agent_rules import REQUIRES_APPROVAL_PREFIX
from tests.support.objects import build_snapshot

LEVEL = "pod-security.kubernetes.io/enforce"
VERSION = "pod-security.kubernetes.io/enforce-version"
RESTRICTED = {LEVEL: "restricted"}
PRIVILEGED = {LEVEL: "privileged"}
PINNED = {**RESTRICTED, VERSION: "v1.33"}


def build_namespace(labels):
    return {"metadata": {"name": "payments", "uid": "u1", "labels": labels}}


def build_update(old, new, *, by=KIRO):
    after = build_namespace({**new, **AGENT_LABELS})
    return SimulatedRequest(
        by,
        "UPDATE",
        "namespaces",
        after,
        build_namespace(old),
        namespace="payments",
        name="payments",
    )


def build_creation(labels, *, by=KIRO):
    return replace(build_update({}, labels, by=by), operation="CREATE", old=None)


def evaluate(old, new):
    """Returns the AccessRequest that reviewers must approve for kiro's change of these labels."""
    request = Request(
        uid="1",
        operation=Operation.UPDATE,
        group="",
        version="v1",
        resource="namespaces",
        subresource="",
        namespace="payments",
        name="payments",
        user=UserInfo(KIRO),
        object=build_namespace(new),
        old_object=build_namespace(old),
        dry_run=False,
    )
    context = RuleContext(
        request, who=None, snapshot=build_snapshot(DEFAULT), privileged_accounts=None
    )
    return evaluate_label_change(context)


@pytest.mark.parametrize(
    ("old", "new"),
    [
        (RESTRICTED, {LEVEL: "privileged"}),
        (RESTRICTED, {}),
        (RESTRICTED, {**RESTRICTED, VERSION: "v1.0"}),
        (PINNED, {**RESTRICTED, VERSION: "v1.0"}),
        (PINNED, RESTRICTED),
        ({VERSION: "v1.33"}, {}),
        ({}, PRIVILEGED),
        ({}, {**PRIVILEGED, VERSION: "latest"}),
        ({VERSION: "v1.33"}, {**PRIVILEGED, VERSION: "v1.33"}),
    ],
)
def test_adding_privileged_or_changing_an_enforced_level_or_version_requires_approval(old, new):
    [said] = collect_denials(AGENTS_ONLY, build_update(old, new))
    assert said.startswith(f"{REQUIRES_APPROVAL_PREFIX} With a lower level")


@pytest.mark.parametrize(
    "update",
    [
        build_update({}, PINNED),
        build_update({}, {LEVEL: "baseline"}),
        build_update({}, {VERSION: "v1.0"}),
        build_update({}, {"pod-security.kubernetes.io/warn": "privileged"}),
        build_update(PRIVILEGED, {**PRIVILEGED, "team": "shop"}),
        build_creation({}),
        build_creation({LEVEL: "baseline"}),
        build_creation(PINNED),
        build_creation(PRIVILEGED, by=ALICE),
        build_update(PINNED, {**PINNED, "team": "shop"}),
        build_update({**PINNED, "pod-security.kubernetes.io/warn": "restricted"}, PINNED),
        build_update(RESTRICTED, {}, by=ALICE),
    ],
)
def test_safe_first_labels_other_labels_and_peoples_changes_do_not_reach_the_webhook(update):
    assert list_called_rule_webhooks(AGENTS_ONLY, update) == []
    assert collect_denials(AGENTS_ONLY, update) == []


def test_agent_is_told_to_create_the_namespace_without_the_privileged_label_and_then_add_it():
    """An approval names the namespace by its UID, so the namespace must exist first."""
    [said] = collect_denials(AGENTS_ONLY, build_creation(PRIVILEGED))
    assert "Create the namespace without that label, and then add it" in said


@pytest.mark.parametrize("built", POLICIES_ONLY)
@pytest.mark.parametrize("write", [build_creation(PRIVILEGED), build_update({}, PRIVILEGED)])
def test_policies_that_replace_the_webhook_deny_privileged_and_promise_no_approval(built, write):
    """Only the webhook can open a change request. So where policies enforce the rule instead, their
    message says that the write needs an approval "which Countersign cannot request now".
    """
    [said] = collect_denials(built, write)
    assert "Countersign cannot request now" in said


def test_approval_covers_the_old_and_new_values_and_no_other_label():
    baseline = evaluate(RESTRICTED, {LEVEL: "baseline"})
    assert evaluate(RESTRICTED, {LEVEL: "baseline", "team": "shop"}) == baseline
    assert evaluate(RESTRICTED, {LEVEL: "privileged"}).digests.new != baseline.digests.new
    assert evaluate(PINNED, {LEVEL: "baseline"}).digests.new != baseline.digests.new
    # `lines` is what reviewers read. The first line is a fixed warning.
    assert baseline.digests.lines[1:] == (f'metadata.labels."{LEVEL}": "restricted" -> "baseline"',)


def test_hash_of_a_request_to_remove_the_level_matches_the_known_test_vector():
    """Never change this digest, because existing signatures cannot be migrated."""
    # The update removes the label. "namespaces/relabel" is the target of this kind of request.
    access = evaluate(RESTRICTED, {})
    assert (access.target.resource, access.target.uid) == ("namespaces/relabel", "u1")
    assert (
        access.digests.new
        == "sha256:4d33a159cb6206b5b708ad7d97416408983525fdab2862c94632880027962a06"
    )
