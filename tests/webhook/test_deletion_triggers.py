"""An agent's update after which another tool may delete data is judged like the deletion."""

import asyncio
import json
from copy import deepcopy
from dataclasses import replace

import pytest

from countersign.api.deletion_triggers import DeletionTrigger
from countersign.config.settings import _parse_deletion_triggers
from countersign.decision.request import Operation
from countersign.decision.response import Reason
from countersign.presentation.batches import can_be_approved_in_batch
from countersign.presentation.facts import describe_changes
from countersign.presentation.request_view import parse_change_request_view
from countersign.presentation.warnings import list_warnings
from tests.agent_rules._approved_access import grant_permission
from tests.agent_rules._escalating import (
    ALL,
    POLICIES_ONLY,
    assert_allowed_everywhere,
    build_labelled_request,
)
from tests.features.undo.history._recorded import APPROVED, HistoryHarness
from tests.features.undo.volumes._retaining import (
    DAY,
    create_bound_pvc,
    delete_pvc,
    get_retention_state,
    read_record,
    reconcile_with_retention,
    settle,
)
from tests.policies import _hardened as hardened
from tests.support.admission import list_called_rule_webhooks
from tests.support.agent_rules import compile_admission_objects
from tests.support.objects import HOUR, MINUTE
from tests.support.operator import OperatorHarness
from tests.support.replicas import KIRO_USER, get_change_request_name
from tests.webhook._workloads import (
    ERIN,
    build_creator_metadata,
    build_scale_request,
    create_object,
    request_deletion,
)

PVCS = "persistentvolumeclaims"
TRACKED = {"annotations": {"argocd.argoproj.io/tracking-id": "blog:/X:payments/web"}}
DELETES_PVCS = {"replicas": 3, "persistentVolumeClaimRetentionPolicy": {"whenDeleted": "Delete"}}


def build_update(story, plural, name, added, *, by=KIRO_USER, spec=None):
    within = "" if plural in ("namespaces", "persistentvolumes") else "payments"
    old = story.world.get(plural, name, namespace=within)
    new = deepcopy(old)
    for member, values in added.items():
        new["metadata"].setdefault(member, {}).update(values)
    if spec:
        new["spec"].update(spec)
    return story.world.build_admission_request(
        by, Operation.UPDATE, plural, name, namespace=within, old=old, new=new
    )


def update(story, *about, **how):
    return story.main.ask(build_update(story, *about, **how), rules=True)


def create_owner_of_a_pvc(story, plural="statefulsets", kind="StatefulSet"):
    create_object(story, plural, by=None, spec=DELETES_PVCS)
    uid = story.world.get(plural, "web", namespace="payments")["metadata"]["uid"]
    owner = {"apiVersion": "apps/v1", "kind": kind, "name": "web", "uid": uid}
    create_object(story, PVCS, by=None)
    story.world.update(
        PVCS,
        "web",
        lambda pvc: pvc["metadata"].update(ownerReferences=[owner]),
        namespace="payments",
    )


def test_update_waits_for_an_approval_and_for_the_volume_to_be_retained(story):
    operator = OperatorHarness(story.world)
    volume = create_bound_pvc(story.world)
    denied = update(story, PVCS, "ledger", TRACKED)
    assert denied.reason is Reason.PENDING
    assert "Argo CD may then prune it" in denied.message
    assert story.sign(get_change_request_name(denied)).allowed
    assert update(story, PVCS, "ledger", TRACKED).reason is Reason.NOT_KEPT
    assert reconcile_with_retention(operator)["outcome"] == "Approved"
    assert update(story, PVCS, "ledger", TRACKED).reason is Reason.APPROVED

    # The tool may act days after the approval has expired.
    assert reconcile_with_retention(operator, after=2 * HOUR)["outcome"] == "Expired"
    reconcile_with_retention(operator, after=5 * MINUTE)
    reconcile_with_retention(operator, after=DAY)
    assert get_retention_state(story.world, volume) == ("Retain", True)
    reconcile_with_retention(operator, after=7 * DAY)
    assert get_retention_state(story.world, volume) == ("Delete", False)


def test_pvc_is_saved_without_the_annotation_that_had_it_deleted(story):
    operator = OperatorHarness(story.world)
    volume = create_bound_pvc(story.world)
    trigger = {"annotations": {"argocd.argoproj.io/sync-options": "Force=true"}}
    story.sign(get_change_request_name(update(story, PVCS, "ledger", trigger)))
    reconcile_with_retention(operator)
    story.world.update(
        PVCS, "ledger", lambda pvc: pvc["metadata"].update(trigger), namespace="payments"
    )
    delete_pvc(story.world, volume)
    settle(operator)
    _, [claim] = read_record(story.world)
    assert "annotations" not in claim["metadata"]


def test_namespace_waits_until_the_history_would_record_its_objects():
    harness = HistoryHarness()
    story = harness.story
    name = get_change_request_name(update(story, "namespaces", "payments", TRACKED))
    assert story.sign(name).allowed
    asked = build_update(story, "namespaces", "payments", TRACKED)
    request = story.world.snapshot().requests[name]
    assert not asyncio.run(harness.recorder.record_approved_deletion(asked, request, APPROVED))


def test_reviewers_read_what_follows_and_what_changes(story):
    name = get_change_request_name(update(story, "namespaces", "payments", TRACKED))
    view = parse_change_request_view(story.world.get("changerequests", name))
    [warning] = list_warnings(view, story.world.now)
    assert "Argo CD may then prune it" in "".join(warning.line)
    assert "blog:/X:payments/web" in str(describe_changes(view))
    assert not can_be_approved_in_batch(view)


@pytest.mark.parametrize("plural", [PVCS, "statefulsets"])
def test_approval_covers_neither_another_value_nor_the_agents_own_deletion(story, plural):
    create_owner_of_a_pvc(story)
    assert story.sign(get_change_request_name(update(story, plural, "web", TRACKED))).allowed
    assert update(story, plural, "web", TRACKED).reason is Reason.APPROVED
    other = {"annotations": {**TRACKED["annotations"], "janitor/ttl": "1m"}}
    assert update(story, plural, "web", other).reason is Reason.PENDING
    assert request_deletion(story, plural).reason is Reason.PENDING


def test_log_names_the_agent_rule_that_required_an_approval(story):
    create_owner_of_a_pvc(story)
    assert update(story, "statefulsets", "web", TRACKED).log_fields["rule"] == "DeletionTrigger"
    assert "rule" not in request_deletion(story, "statefulsets").log_fields


def test_approval_to_scale_to_zero_does_not_cover_an_annotation_in_the_same_update(story):
    create_owner_of_a_pvc(story)
    scale = build_scale_request(story, "statefulsets", 0)
    assert story.sign(get_change_request_name(story.main.ask(scale))).allowed
    both = build_update(story, "statefulsets", "web", TRACKED, spec={"replicas": 0})
    assert story.main.ask(both).allowed
    assert story.main.ask(both, rules=True).reason is Reason.PENDING


def test_one_approval_does_not_cover_a_privileged_workload_and_an_annotation(story):
    grant_permission(story, "persistentvolumeclaims", "delete")
    create_owner_of_a_pvc(story)
    template = {"template": {"spec": {"serviceAccountName": "cleaner"}}}
    assert update(story, "statefulsets", "web", {}, spec=template).reason is Reason.PENDING
    both = update(story, "statefulsets", "web", TRACKED, spec=template)
    assert both.reason is Reason.FORBIDDEN
    assert "one after the other" in both.message


def test_own_work_people_and_objects_without_data_need_no_approval(story):
    story.update_spec("protectedenvironments", "default", ownWork="1h")
    story.add_namespace("preview", **build_creator_metadata(KIRO_USER))
    assert update(story, "namespaces", "preview", TRACKED).reason is Reason.OWN_WORK
    assert update(story, "namespaces", "payments", TRACKED, by=ERIN).allowed
    for plural in ("deployments", "statefulsets"):
        create_object(story, plural, by=None)
        assert update(story, plural, "web", TRACKED).reason is Reason.NOT_GUARDED


def test_any_object_that_owns_a_pvc_counts(story):
    create_owner_of_a_pvc(story, "deployments", "Deployment")
    assert update(story, "deployments", "web", TRACKED).reason is Reason.PENDING


@pytest.mark.parametrize(
    ("value", "reason"),
    [
        ("my-release", Reason.NOT_GUARDED),
        ("blog", Reason.PENDING),
        ("team_blog", Reason.PENDING),
        ("a" * 62, Reason.PENDING),
    ],
)
def test_instance_label_counts_only_if_it_names_an_application(story, value, reason):
    labelled = {"labels": {"app.kubernetes.io/instance": value}}
    assert update(story, "namespaces", "payments", labelled).allowed
    for name in ("blog", "a" * 62 + "-truncated"):
        story.world.create("applications", name, namespace="team")
    assert update(story, "namespaces", "payments", labelled).reason is reason


def test_instance_label_is_denied_if_the_applications_cannot_be_listed(story):
    story.main.live.broken = "list_application_labels"
    labelled = {"labels": {"app.kubernetes.io/instance": "blog"}}
    assert update(story, "namespaces", "payments", labelled).reason is Reason.UNABLE


def test_administrators_can_add_rows(story):
    rows = [{"tool": "reaper", "annotation": "example.com/expires", "deletes": ["*"]}]
    replica = story.add_replica(deletion_triggers=_parse_deletion_triggers(json.dumps(rows)))
    asked = build_update(
        story, "namespaces", "payments", {"annotations": {"example.com/expires": "1"}}
    )
    assert "reaper may then delete it" in replica.ask(asked, rules=True).message


@pytest.mark.parametrize(
    "text",
    [
        "reaper",
        '[{"tool": "a", "label": "b"}]',
        '[{"tool": "a", "deletes": ["*"]}]',
        '[{"tool": "a", "label": "b", "annotation": "c", "deletes": ["*"]}]',
        '[{"tool": "a", "label": "b", "delete": ["*"]}]',
    ],
)
def test_incomplete_row_is_rejected_with_the_remedy(text):
    with pytest.raises(ValueError, match="either `label` or `annotation`"):
        _parse_deletion_triggers(text)


# --- what the API server sends to the webhook ---


def build_api_request(group, resource, added, spec=None):
    old = hardened.build_object(spec=spec or {})
    new = {**old, "metadata": {**old["metadata"], **added}}
    return build_labelled_request("UPDATE", resource, new, old, group=group)


@pytest.mark.parametrize(
    ("group", "resource", "spec"),
    [
        ("", "namespaces", {}),
        ("", PVCS, {}),
        ("", "persistentvolumes", {}),
        ("apiextensions.k8s.io", "customresourcedefinitions", {}),
        ("postgresql.cnpg.io", "clusters", {}),
        ("apps", "statefulsets", DELETES_PVCS),
    ],
)
def test_update_of_data_reaches_the_webhook_or_a_fallback_policy(group, resource, spec):
    asked = build_api_request(group, resource, TRACKED, spec)
    assert list_called_rule_webhooks(ALL, asked)
    hardened.assert_denied(asked, "another tool", built=POLICIES_ONLY[0])
    note = {"annotations": {"example.com/note": "x", "helm.sh/resource-policy": "keep"}}
    assert_allowed_everywhere(build_api_request(group, resource, note, spec))


@pytest.mark.parametrize("resource", ["deployments", "statefulsets"])
def test_update_of_a_workload_without_data_does_not_need_the_webhook(resource):
    assert_allowed_everywhere(build_api_request("apps", resource, TRACKED))


def test_administrators_row_is_compiled():
    row = DeletionTrigger("reaper", "annotations", "example.com/expires", ("*",))
    site = replace(hardened.SITE, deletion_triggers=(row,))
    compiled = compile_admission_objects(site, hardened.IDENTITIES, (hardened.DEFAULT,))
    asked = build_api_request("", PVCS, {"annotations": {row.key: "1"}})
    assert list_called_rule_webhooks(compiled, asked)
    assert not list_called_rule_webhooks(ALL, asked)
