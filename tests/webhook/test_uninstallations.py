"""An agent's `helm uninstall` deletes all of a release or nothing, whichever replica answers."""

import asyncio
import re
import threading
import time
from copy import deepcopy
from dataclasses import replace
from functools import partial

import pytest
import yaml

from countersign.api.helm import KEEP_ANNOTATION, build_release_annotations
from countersign.decision.response import Reason
from countersign.features.undo.history.shares import SHARES, build_shares_config_map
from countersign.http.admission_review import decode_admission_review
from countersign.kube.api import ApiError
from countersign.kube.document import parse_json
from countersign.presentation.batches import describe_batch
from countersign.presentation.request_view import parse_change_request_view
from countersign.webhook import uninstallation_verdicts, uninstallations
from tests.features.undo.cli._history import build_helm_revision
from tests.features.undo.history._recorded import STORE, HistoryHarness
from tests.operator._rounds import reconcile_requests
from tests.support.objects import HOUR, KIRO, MINUTE
from tests.support.operator import OperatorHarness
from tests.support.replicas import KIRO_USER, get_change_request_name
from tests.support.world import build_api_path
from tests.support.write_access import PRODUCTION, require_access
from tests.webhook._emergency import start_lockdown
from tests.webhook._workloads import build_creator_metadata, create_object, request_deletion

KINDS = {
    "configmaps": ("v1", "ConfigMap"),
    "deployments": ("apps/v1", "Deployment"),
    "jobs": ("batch/v1", "Job"),
    "secrets": ("v1", "Secret"),
    "validatingwebhookconfigurations": (
        "admissionregistration.k8s.io/v1",
        "ValidatingWebhookConfiguration",
    ),
}
ALICE = "alice@example.com"


class Release:
    """A release in payments. `uninstall` sends what Helm does, each time to the other replica."""

    def __init__(self, harness, name="shop"):
        self.harness, self.story, self.world = harness, harness.story, harness.world
        self.name = name
        self.objects, self.manifest, self.hooks = [], [], []
        self.first = harness.endpoint
        self.settings = harness.replica.services.context.settings
        self.replica = harness.story.add_replica(
            history=self.settings.history, history_secrets=self.settings.history_secrets
        )
        self.second = self.replica.services.writes
        for version, _ in KINDS.values():
            served = [
                {"name": plural, "kind": kind, "namespaced": True}
                for plural, (of, kind) in KINDS.items()
                if of == version
            ]
            self.world.put(
                "/api/v1" if version == "v1" else f"/apis/{version}", {"resources": served}
            )
        self.permit({"resources": ["*"]})
        self.is_record_own = False
        self.story.update_spec("protectedenvironments", "default", ownWork="24h")
        harness.report_in_force()

    def permit(self, *rules):
        """Sets all that RBAC lets the agent do. A rule is for all groups, and by default all verbs."""
        root = "/apis/rbac.authorization.k8s.io/v1"
        rules = [{"apiGroups": ["*"], "verbs": ["*"]} | rule for rule in rules]
        self.world.put(f"{root}/clusterroles/kiro", {"rules": rules})
        role = {"kind": "ClusterRole", "name": "kiro"}
        binding = {"roleRef": role, "subjects": [{"kind": "User", "name": KIRO}]}
        self.world.put(f"{root}/clusterrolebindings/kiro", binding)

    def add(self, plural, name, *, is_own=False, namespace="payments", **annotations):
        marks = build_creator_metadata(KIRO_USER) if is_own else {"annotations": {}}
        marks["annotations"] |= build_release_annotations(f"payments/{self.name}")
        marks |= {"data": {"key": "dmFsdWU="}} if plural == "secrets" else {"spec": {}}
        made = self.world.create(plural, name, namespace=namespace, **marks)
        if is_own:
            self.harness.send_review("CREATE", plural, None, made, namespace=namespace)
        version, kind = KINDS[plural]
        metadata = {"name": name, "namespace": namespace, "annotations": annotations}
        self.manifest.append({"apiVersion": version, "kind": kind, "metadata": metadata})
        if not annotations:
            self.objects.append((plural, name, namespace))
        return self

    def build_record(self, status, revision=1):
        manifest = yaml.dump_all(self.manifest, Dumper=yaml.CSafeDumper)
        hooks = [
            {
                "name": name,
                "events": ["pre-delete"],
                "manifest": f"{{apiVersion: batch/v1, kind: Job, metadata: {{name: '{name}'}}}}",
            }
            for name in self.hooks
        ]
        record = build_helm_revision(revision, status, self.name, manifest=manifest, hooks=hooks)
        record["metadata"] |= {"uid": f"record-{self.name}", "namespace": "payments"}
        if self.is_record_own:
            marks = build_creator_metadata(KIRO_USER)
            record["metadata"]["labels"] |= marks["labels"]
            record["metadata"]["annotations"] = marks["annotations"]
        return record

    def begin(self, status="deployed"):
        old, new = self.build_record(status), self.build_record("uninstalling")
        return self.harness.send_review("UPDATE", "secrets", old, new)

    def send_to_other_replica(self, *review, **more):
        self.harness.endpoint = self.second
        try:
            return self.harness.send_review(*review, **more)
        finally:
            self.harness.endpoint = self.first

    def create_hook(self, name, plural="jobs", events="pre-delete", within="payments", **metadata):
        metadata |= {"name": name, "uid": name, "annotations": {"helm.sh/hook": events}}
        new = {"metadata": metadata}
        return self.send_to_other_replica("CREATE", plural, None, new, namespace=within)

    def may_delete(self, plural, name, namespace="payments"):
        live = self.world.get(plural, name, namespace=namespace)
        answer = self.send_to_other_replica("DELETE", plural, live, None, namespace=namespace)
        request = self.world.build_deletion_request(KIRO_USER, plural, name, namespace=namespace)
        request = replace(request, options={"propagationPolicy": "Background"})
        if plural == "deployments":
            return self.story.main.ask(request).allowed and answer["allowed"]
        if plural == "secrets" and not self.settings.history_secrets:
            return self.replica.ask(request, rules=True).allowed and answer["allowed"]
        return answer["allowed"]

    def uninstall(self):
        """Returns "gone" or "whole", and fails for anything between. It deletes nothing."""
        steps = [self.begin()["allowed"]]
        steps += [self.create_hook(name)["allowed"] for name in self.hooks]
        steps += [self.may_delete(*each) for each in self.objects]
        assert len(set(steps)) == 1, steps
        return "gone" if steps[0] else "whole"

    def list_requests(self, outcome="Pending"):
        reconcile_requests(OperatorHarness(self.world))
        views = map(parse_change_request_view, self.world.list_objects("changerequests"))
        return [each for each in views if each.uninstallation and each.outcome == outcome]

    def approve(self):
        for request in self.list_requests():
            assert self.story.sign(request.name).allowed

    def may_work(self, release="shop"):
        """Whether the agent may add an object to a release."""
        annotations = build_release_annotations(f"payments/{release}")
        new = {"metadata": {"name": "new", "uid": "new", "annotations": annotations}}
        return self.harness.send_review("CREATE", "configmaps", None, new)["allowed"]


def build_shop(harness):
    """Alice's release, to which the agent has added objects, one in another namespace."""
    harness.story.add_namespace("edge")
    release = Release(harness)
    release.hooks = ["backup"]
    release.add("configmaps", "settings").add("deployments", "web").add("deployments", "worker")
    release.add("deployments", "own", is_own=True)
    return release.add("configmaps", "route", is_own=True, namespace="edge")


@pytest.fixture
def shop(harness):
    return build_shop(harness)


def test_release_of_own_work_and_unprotected_objects_needs_no_approval(harness):
    release = Release(harness).add("deployments", "web", is_own=True).add("configmaps", "settings")
    assert release.uninstall() == "gone"
    assert not harness.world.list_change_requests()


def test_nothing_goes_until_all_requests_are_approved(shop):
    assert shop.uninstall() == "whole"
    first, second = shop.list_requests()
    assert {first.target.name, second.target.name} == {"web", "worker"}
    assert first.uninstallation == second.uninstallation
    assert not shop.may_work()

    shop.story.sign(first.name)
    assert shop.uninstall() == "whole"
    shop.story.wait(2 * MINUTE)
    assert not any(shop.may_delete(*each) for each in shop.objects), "not one by one either"

    shop.story.sign(second.name)
    assert shop.uninstall() == "gone"


def test_denial_names_the_release_and_one_of_its_requests(shop):
    warnings = shop.begin()["warnings"]
    assert 'Not uninstalled: Helm release "payments/shop"' in warnings[1]
    for message in (warnings[0], shop.create_hook("backup")["status"]["message"]):
        assert any(request.name in message for request in shop.list_requests())


def test_review_counts_the_objects_without_a_request(shop):
    shop.begin()
    batch = describe_batch(shop.list_requests(), shop.world.now)
    assert batch.title == "Uninstall Helm release payments/shop"
    assert "Helm: Also runs hooks, and deletes 2 ConfigMap, 1 Deployment." in [
        fact.sentence for fact in batch.shared
    ]


def test_approval_says_that_the_command_needs_all_requests(shop):
    shop.begin()
    shop.story.sign(shop.list_requests()[0].name)
    [approved] = shop.list_requests("Approved")
    assert "Once all requests of the release are approved" in approved.message


def test_pending_uninstallation_stops_only_its_release_and_delete_hooks(shop):
    shop.harness.create("hers")
    shop.begin()
    shop.story.wait(2 * MINUTE)
    other = Release(shop.harness, "other")
    upgrade = other.build_record("pending-upgrade", 2)
    assert shop.harness.send_review("CREATE", "secrets", None, upgrade)["allowed"]
    assert shop.may_work("other")
    assert shop.create_hook("migrate", events="pre-upgrade")["allowed"]

    assert not shop.may_work("shop")
    upgrade = shop.build_record("pending-upgrade", 2)
    message = shop.harness.send_review("CREATE", "secrets", None, upgrade)["status"]["message"]
    assert message.startswith("BLOCKED BY ANOTHER REQUEST: ")
    assert "you may not change the Helm release payments/shop" in message
    assert not shop.create_hook("backup", events="pre-upgrade,pre-delete")["allowed"]
    assert not shop.may_delete("configmaps", "hers")


def test_what_helm_keeps_has_a_request_of_its_own_which_its_denial_names(shop):
    annotations = build_release_annotations("payments/shop") | {KEEP_ANNOTATION: "keep"}
    create_object(shop.story, "deployments", "kept", by=None, annotations=annotations)
    shop.harness.create("kept", annotations=annotations)
    shop.begin()
    live = shop.world.get("deployments", "kept", namespace="payments")
    assert shop.harness.send_review("DELETE", "deployments", live, None)["allowed"]
    kept = get_change_request_name(request_deletion(shop.story, "deployments", "kept"))
    assert kept not in [request.name for request in shop.list_requests()]
    assert not shop.may_delete("configmaps", "kept"), "its manifest may lack that annotation"

    shop.story.sign(kept, verdict="Reject")
    assert len(shop.list_requests()) == 2


def test_only_the_first_denial_of_an_uninstallation_has_warnings(shop):
    assert request_deletion(shop.story, "deployments").warnings
    assert shop.begin()["warnings"]
    assert not request_deletion(shop.story, "deployments").warnings
    shop.story.wait(MINUTE)
    assert request_deletion(shop.story, "deployments").warnings


@pytest.mark.parametrize("rejected", ["namespace", "part"])
def test_overlapping_rejection_ends_an_uninstallation_that_has_begun(shop, rejected):
    namespace = get_change_request_name(shop.story.delete())
    shop.begin()
    web, worker = sorted(shop.list_requests(), key=lambda each: each.target.name)
    shop.approve()
    assert shop.begin()["allowed"]
    shop.world.delete("deployments", "web", namespace="payments")
    shop.story.wait(MINUTE)
    assert [each.name for each in shop.list_requests("Executed")] == [web.name]

    shop.story.sign(namespace if rejected == "namespace" else worker.name, verdict="Reject")
    assert not shop.may_delete("deployments", "worker")
    assert not shop.may_delete("configmaps", "settings")
    assert not shop.create_hook("backup")["allowed"]


def test_other_rejection_lets_an_uninstallation_finish(shop):
    create_object(shop.story, "services", by=None)
    service = get_change_request_name(request_deletion(shop.story, "services"))
    shop.begin()
    shop.approve()
    assert shop.begin()["allowed"]
    shop.story.sign(service, verdict="Reject")
    assert shop.uninstall() == "gone"


def test_no_request_opens_for_a_release_with_a_rejected_part(shop):
    web = get_change_request_name(request_deletion(shop.story, "deployments"))
    shop.story.sign(web, verdict="Reject")
    shop.story.wait(MINUTE)
    assert shop.uninstall() == "whole"
    assert shop.begin()["status"]["message"].startswith(f"REJECTED BY A HUMAN: {web}. ")
    assert len(shop.world.list_change_requests()) == 1


def test_rejected_release_cools_off_with_each_part_and_its_namespace(shop):
    shop.begin()
    rejected, other = shop.list_requests()
    shop.story.sign(rejected.name, verdict="Reject")
    shop.story.wait(MINUTE)
    shop.add("deployments", "later")
    assert shop.uninstall() == "whole"
    shop.story.wait(MINUTE)
    assert request_deletion(shop.story, "deployments", other.target.name).reason is Reason.REJECTED
    assert shop.story.delete().reason is Reason.REJECTED
    assert len(shop.world.list_change_requests()) == 2


def test_denial_explains_that_a_failed_installation_stays_pending(shop):
    assert "stays pending" in shop.begin("pending-install")["warnings"][-1]
    assert "stays pending" not in shop.begin()["warnings"][-1]


def test_older_request_is_marked_too(shop):
    older = get_change_request_name(request_deletion(shop.story, "deployments"))
    shop.begin()
    assert older in [request.name for request in shop.list_requests()]


def test_approval_of_one_object_does_not_become_one_of_its_release(harness):
    release = Release(harness).add("deployments", "web").add("configmaps", "settings")
    harness.story.sign(get_change_request_name(request_deletion(harness.story, "deployments")))
    harness.story.sign(get_change_request_name(harness.story.delete()), verdict="Reject")
    assert [release.uninstall(), release.uninstall()] == ["whole", "whole"]


def test_approved_release_goes_and_returns_whatever_else_was_rejected(shop):
    namespace = get_change_request_name(shop.story.delete())
    shop.begin()
    shop.story.sign(namespace, verdict="Reject")
    assert not shop.list_requests()
    shop.story.wait(MINUTE)
    assert shop.uninstall() == "whole"
    shop.approve()
    assert shop.uninstall() == "gone"
    assert not shop.may_work("other")

    hook = {"name": "migrate", "annotations": {"helm.sh/hook": "pre-install"}}
    settings = shop.world.get("configmaps", "settings", namespace="payments")
    for plural, new in (
        ("secrets", shop.build_record("pending-install")),
        ("jobs", {"metadata": hook}),
        ("configmaps", settings),
    ):
        assert shop.harness.send_review("CREATE", plural, None, new)["allowed"]


@pytest.mark.parametrize("is_approved", [True, False])
def test_one_rejection_ends_all_and_the_release_stays_whole_in_the_cool_off(shop, is_approved):
    shop.begin()
    rejected, other = shop.list_requests()
    if is_approved:
        shop.story.sign(other.name)
    shop.story.sign(rejected.name, verdict="Reject", comment="no")
    messages = {each.name: each.message for each in shop.list_requests("Rejected")}
    assert messages[other.name] == f'bob rejected it together with {rejected.name}: "no"'

    shop.story.withdraw(other.name, ALICE)
    assert shop.may_work()
    assert shop.uninstall() == "whole"
    assert not shop.list_requests()

    shop.story.wait(HOUR)
    assert shop.uninstall() == "whole"
    assert len(shop.list_requests()) == 2


def test_cool_off_ends_although_the_rejected_companion_was_cleaned_up(shop):
    shop.begin()
    rejected, other = shop.list_requests()
    shop.story.sign(rejected.name, verdict="Reject")
    assert len(shop.list_requests("Rejected")) == 2
    [rejection] = shop.world.list_objects("approvals")
    shop.world.delete("approvals", rejection["metadata"]["name"])
    shop.world.delete("changerequests", rejected.name)
    shop.story.wait(25 * HOUR)
    answer = request_deletion(shop.story, "deployments", other.target.name)
    assert answer.message.startswith("WAITING FOR HUMAN SIGNATURES")


@pytest.mark.parametrize("by", [ALICE, KIRO])
def test_one_withdrawal_ends_all_but_not_the_next_attempt(shop, by):
    shop.begin()
    operator = OperatorHarness(shop.world)
    reconcile_requests(operator)
    shop.story.withdraw(shop.list_requests()[0].name, by)
    reconcile_requests(operator)
    stored = map(parse_change_request_view, shop.world.list_objects("changerequests"))
    assert [request.state for request in stored] == ["Withdrawn", "Withdrawn"]
    assert shop.may_work() == (by == ALICE)

    assert shop.uninstall() == "whole"
    shop.approve()
    assert shop.uninstall() == "gone"


def test_release_stays_whole_in_a_lockdown(shop):
    start_lockdown(shop.story)
    assert shop.uninstall() == "whole"
    assert shop.begin()["status"]["message"].startswith("LOCKED DOWN")


def test_release_stays_whole_at_the_limit_of_requests():
    shop = build_shop(HistoryHarness(max_open_requests=1))
    shop.story.delete("edge")
    shop.objects = [each for each in shop.objects if each[0] == "configmaps"]
    assert shop.uninstall() == "whole"
    assert not shop.list_requests()
    assert shop.begin()["status"]["message"].startswith("TOO MANY OPEN CHANGE REQUESTS")


@pytest.mark.parametrize("stopped_in", ["payments", "edge"])
def test_own_release_stays_whole_if_the_agent_is_stopped_where_any_part_is(harness, stopped_in):
    harness.story.add_namespace("edge")
    release = Release(harness).add("deployments", "web", is_own=True)
    release.add("configmaps", "route", is_own=True, namespace="edge")
    harness.story.delete(stopped_in)
    assert release.uninstall() == "whole"


def test_release_stays_whole_if_a_part_would_get_a_follow_up_denial(harness):
    release = Release(harness).add("deployments", "own", is_own=True).add("configmaps", "hers")
    create_object(harness.story, "deployments", by=None)
    request_deletion(harness.story, "deployments")
    assert release.uninstall() == "whole"


def test_write_access_is_requested_together_with_the_deletions(shop):
    require_access(shop.story)
    shop.world.update("namespaces", "payments", lambda it: it["metadata"].update(labels=PRODUCTION))
    assert shop.uninstall() == "whole"
    assert sum(request.is_write_access for request in shop.list_requests()) == 1
    shop.approve()
    assert shop.uninstall() == "gone"


def test_replica_whose_cache_lags_follows_the_verdict(shop):
    shop.replica.state.freeze()
    assert shop.uninstall() == "whole"
    shop.replica.state.thaw()
    for replica in (shop.replica, shop.story.main):
        replica.state.freeze()
    for request in shop.list_requests():
        shop.story.sign(request.name, at=shop.harness.replica)
    assert shop.uninstall() == "gone"
    again = shop.build_record("uninstalling")
    assert shop.send_to_other_replica("UPDATE", "secrets", again, deepcopy(again))["allowed"]


def test_denial_does_not_outlast_helms_next_command_or_a_minute(shop):
    start_lockdown(shop.story)
    shop.begin()
    assert not shop.may_delete("configmaps", "settings")
    upgrade = shop.build_record("pending-upgrade", revision=2)
    assert shop.harness.send_review("CREATE", "secrets", None, upgrade)["allowed"]
    assert shop.may_delete("configmaps", "settings")

    shop.begin()
    shop.story.wait(MINUTE)
    assert shop.may_delete("configmaps", "settings")


def test_each_hook_follows_the_verdict_on_its_own_release(shop):
    own = Release(shop.harness, "preview")
    own.hooks = ["farewell"]
    shop.hooks.append("")
    start_lockdown(shop.story)
    assert (shop.begin()["allowed"], own.begin()["allowed"]) == (False, True)
    assert shop.create_hook("farewell")["allowed"]
    assert not shop.create_hook("backup")["allowed"]
    assert not shop.create_hook("dump-x7k2p", generateName="dump-")["allowed"]


@pytest.mark.parametrize("policy", ["keep", "anything"])
def test_objects_that_helm_keeps_need_no_approval(harness, policy):
    release = Release(harness).add("deployments", "web", **{"helm.sh/resource-policy": policy})
    assert release.uninstall() == "gone"


def test_object_of_an_unreadable_kind_is_judged_by_its_place(harness):
    harness.story.add_namespace("edge")
    release = Release(harness).add("secrets", "key", namespace="edge")
    assert release.uninstall() == "gone"
    harness.story.delete("edge")
    assert release.uninstall() == "whole"


@pytest.mark.parametrize("is_listed", [True, False])
def test_secret_is_read_only_if_secrets_are_listed_and_may_be_forbidden(harness, is_listed):
    if is_listed:
        listed = [{"group": "", "resource": "secrets"}]
        harness.story.update_spec("protectedenvironments", "default", resources=listed)
    read = ("GET", build_api_path("secrets", "key", namespace="payments"))
    harness.api.failing[read] = ApiError(403, "forbidden")
    assert Release(harness).add("secrets", "key").begin()["allowed"]
    assert (read in harness.api.calls) == is_listed


@pytest.mark.parametrize(
    "path", ["/apis/apps/v1", build_api_path("deployments", "web", namespace="payments")]
)
def test_failed_read_denies_the_whole_uninstallation(harness, path):
    release = Release(harness).add("deployments", "web", is_own=True)
    harness.api.failing["GET", path] = ApiError(500, "broken")
    assert release.uninstall() == "whole"


def test_one_request_holds_the_release_when_time_runs_out_and_later_ones_join_it(shop, monkeypatch):
    real_get = shop.harness.api.get

    async def get(path, **options):
        if path.endswith("/worker"):
            await asyncio.Event().wait()
        return await real_get(path, **options)

    monkeypatch.setattr(uninstallations, "_SECONDS_TO_JUDGE", 2)
    monkeypatch.setattr(shop.harness.api, "get", get)
    assert shop.uninstall() == "whole"
    shop.story.wait(MINUTE)
    assert not shop.may_delete("deployments", "worker")
    assert len({request.uninstallation for request in shop.list_requests()}) == 1
    assert len(shop.list_requests()) == 2


def test_pending_requests_hold_the_release_if_the_verdict_cannot_be_stored(shop):
    path = build_api_path("configmaps", "uninstallations", namespace=STORE)
    shop.harness.api.failing["PATCH", path] = ApiError(403, "exceeded quota")
    assert shop.uninstall() == "whole"


def test_expired_verdicts_are_removed(shop):
    shop.begin()
    shop.story.wait(MINUTE)
    Release(shop.harness, "other").begin()
    assert len(shop.world.get("configmaps", "uninstallations", namespace=STORE)["data"]) == 1


def set_audit_mode(harness):
    harness.story.update_spec("protectedenvironments", "default", mode="Audit")


def make_too_large(release, _monkeypatch):
    release.manifest[0]["data"] = {"padding": "x" * 9 * 2**20}


def make_too_slow(release, monkeypatch):
    async def hang(*_, **__):
        await asyncio.Event().wait()

    monkeypatch.setattr(uninstallations, "_SECONDS_TO_JUDGE", 0.5)
    monkeypatch.setattr(release.harness.replica.live, "read_target", hang, raising=False)


def take_permission(release, _monkeypatch):
    release.permit({"resources": ["secrets", "jobs"]})


def break_reads(release, _monkeypatch):
    release.harness.api.failing["GET", "/api/v1"] = ApiError(500, "broken")


@pytest.fixture
def preview(harness):
    """A release that needs no approval."""
    release = Release(harness).add("configmaps", "settings")
    release.hooks = ["backup"]
    return release


@pytest.mark.parametrize("hinder", [make_too_large, make_too_slow, take_permission, break_reads])
def test_release_that_cannot_be_cleared_stays_whole_except_in_audit_mode(
    preview, hinder, monkeypatch
):
    hinder(preview, monkeypatch)
    assert preview.uninstall() == "whole"
    assert not preview.create_hook("backup", events="pre-install,pre-delete")["allowed"]
    set_audit_mode(preview.harness)
    assert preview.uninstall() == "gone"


def test_denial_of_an_unread_release_outlasts_helms_deletions(preview):
    make_too_large(preview, None)
    assert "A person must uninstall this release" in preview.begin()["warnings"][0]
    preview.story.wait(15 * MINUTE)
    assert not preview.may_delete("configmaps", "settings")


def delay_reading(_release, monkeypatch):
    monkeypatch.setattr(uninstallations, "_SECONDS_TO_JUDGE", 0.5)
    monkeypatch.setattr(uninstallations, "read_uninstall_plan", lambda *_: time.sleep(0.6))


@pytest.mark.parametrize("hinder", [make_too_slow, delay_reading, take_permission, break_reads])
def test_begun_uninstallation_finishes_for_an_hour(preview, hinder, monkeypatch):
    assert preview.begin()["allowed"]
    hinder(preview, monkeypatch)
    preview.story.wait(50 * MINUTE)
    assert preview.uninstall() == "gone"
    preview.story.wait(HOUR)
    assert not preview.begin("uninstalling")["allowed"], "the label proves nothing"


def test_record_with_other_objects_has_not_begun(preview):
    assert preview.begin()["allowed"]
    preview.add("deployments", "web")
    preview.permit({"resources": ["secrets", "jobs", "configmaps"]})
    assert "You may not delete Deployment" in preview.begin("uninstalling")["warnings"][0]
    assert not preview.world.list_change_requests()


@pytest.mark.parametrize(
    ("rule", "lacking"),
    [
        ({"resources": ["secrets", "jobs"]}, 'delete configmaps "payments/settings"'),
        ({"resources": ["configmaps", "jobs"]}, "delete Secret|delete secrets"),
        ({"resources": ["configmaps", "secrets"]}, 'delete jobs "payments/backup"'),
        ({"resources": ["*"], "verbs": ["delete"]}, 'create jobs "payments/backup"'),
    ],
)
def test_no_request_opens_if_rbac_denies_a_part(shop, rule, lacking):
    shop.permit({"resources": ["deployments"]}, rule)
    assert re.search(
        f"A person must uninstall .* You may not ({lacking})", shop.begin()["warnings"][0]
    )
    assert not shop.world.list_change_requests()
    assert not shop.may_delete("configmaps", "settings")


def test_rbac_is_asked_once_for_each_kind_and_after_a_no_for_each_name(harness):
    release = Release(harness).add("configmaps", "one").add("configmaps", "two")
    assert release.uninstall() == "gone"
    assert sum("subjectaccessreviews" in path for _, path in harness.api.calls) == 2

    named = Release(harness, "named").add("configmaps", "three").add("configmaps", "four")
    named.permit({"resources": ["secrets"]}, {"resources": ["*"], "resourceNames": ["three"]})
    assert named.uninstall() == "whole"
    named.permit(
        {"resources": ["secrets"]}, {"resources": ["*"], "resourceNames": ["three", "four"]}
    )
    assert named.uninstall() == "gone"


def test_kind_that_a_policy_denies_to_agents_needs_a_person(preview):
    version, kind = KINDS["validatingwebhookconfigurations"]
    preview.manifest.append({"apiVersion": version, "kind": kind, "metadata": {"name": "shop"}})
    assert preview.uninstall() == "whole"


def test_posed_record_in_an_unprotected_namespace_opens_no_request_elsewhere(harness):
    harness.story.add_namespace("theirs")
    release = Release(harness).add("deployments", "plans", namespace="theirs")
    harness.story.update_spec(
        "protectedenvironments", "default", namespaces={"exclude": ["payments"]}
    )
    release.permit({"resources": ["secrets"]})
    assert release.begin()["allowed"]
    assert not harness.world.list_change_requests()


def test_release_stays_whole_if_the_agents_share_is_full():
    harness = HistoryHarness()
    own = Release(harness, "own").add("configmaps", "mine", is_own=True)
    approved = Release(harness, "approved").add("deployments", "web")
    shop = Release(harness).add("secrets", "key")
    approved.begin()
    approved.approve()
    shares = build_api_path("configmaps", SHARES, namespace=STORE)
    harness.world.put(shares, build_shares_config_map(["kiro"]))
    harness.replica.clock.forward(MINUTE)
    assert "share of the history is full" in shop.begin()["status"]["message"]
    assert (own.uninstall(), approved.uninstall()) == ("gone", "gone")


def test_secret_that_needs_approval_belongs_to_the_release():
    harness = HistoryHarness(history=False, history_secrets=False)
    shop = Release(harness).add("deployments", "web").add("secrets", "key")
    shop.is_record_own = True  # The agent has upgraded Alice's release.
    assert shop.uninstall() == "whole"
    deployment, secret = sorted(shop.list_requests(), key=lambda each: each.target.resource)
    assert len(harness.world.list_change_requests()) == 2
    shop.story.sign(deployment.name)
    assert shop.uninstall() == "whole"
    shop.story.sign(secret.name)
    assert shop.uninstall() == "gone"

    harness.world.delete("secrets", "key", namespace="payments")
    shop.add("secrets", "key")
    assert not shop.may_delete("secrets", "key"), "the approval is not for a later Secret"


def test_secret_of_the_agents_own_release_needs_no_approval():
    harness = HistoryHarness(history=False, history_secrets=False)
    own = Release(harness).add("deployments", "web", is_own=True).add("secrets", "key", is_own=True)
    own.is_record_own = True
    assert own.uninstall() == "gone"


@pytest.mark.parametrize(
    ("finalizer", "result"), [("example.com/wait", "gone"), ("orphan", "whole")]
)
def test_terminating_object_is_no_obstacle_unless_it_orphans(harness, finalizer, result):
    release = Release(harness).add("deployments", "web").add("configmaps", "settings")
    ending = {"deletionTimestamp": "2026-01-01T00:00:00Z", "finalizers": [finalizer]}
    harness.world.update(
        "deployments", "web", lambda it: it["metadata"].update(ending), namespace="payments"
    )
    assert release.uninstall() == result


def test_object_that_another_release_has_taken_over_is_skipped(harness):
    release = Release(harness).add("deployments", "web")
    taken = {"annotations": build_release_annotations("payments/other")}
    harness.world.update(
        "deployments", "web", lambda it: it["metadata"].update(taken), namespace="payments"
    )
    assert release.begin()["allowed"]
    assert not harness.world.list_change_requests()


@pytest.mark.parametrize(
    ("plural", "events", "within", "is_allowed"),
    [
        ("secrets", "pre-install,pre-delete", "payments", True),
        ("configmaps", "pre-delete, post-upgrade", "payments", True),
        ("serviceaccounts", "pre-install,pre-delete", "payments", True),
        ("secrets", "pre-delete,post-delete", "payments", False),
        ("jobs", "pre-install,pre-delete", "payments", False),
        ("secrets", "pre-install,pre-delete", "edge", False),
    ],
)
def test_denied_uninstallation_recreates_only_a_hook_that_pods_may_need(
    shop, plural, events, within, is_allowed
):
    shop.begin()
    assert shop.create_hook("backup", plural, events, within)["allowed"] is is_allowed


@pytest.mark.parametrize("stop", ["rejection", "namespace"])
def test_hook_is_not_recreated_after_a_rejection_or_while_the_namespace_is_pending(shop, stop):
    shop.begin()
    if stop == "rejection":
        shop.story.sign(shop.list_requests()[0].name, verdict="Reject")
    else:
        shop.story.delete()
    assert not shop.create_hook("backup", "secrets", "pre-install,pre-delete")["allowed"]


def test_creating_a_delete_hook_needs_a_stored_allow_and_deleting_one_does_not(preview):
    for events in ("pre-delete", "Post-Delete", "pre-delete, post-delete"):
        message = preview.create_hook("backup", events=events)["status"]["message"]
        assert "only in a helm uninstall that Countersign has allowed" in message
    assert preview.create_hook("backup", events="pre-upgrade,pre-delete")["allowed"]
    preview.harness.create("backup", annotations={"helm.sh/hook": "pre-delete"})
    assert preview.may_delete("configmaps", "backup")

    preview.hooks += [f"step-{number}" for number in range(50)]
    assert preview.uninstall() == "gone"
    assert not preview.create_hook("unlisted")["allowed"]
    set_audit_mode(preview.harness)
    assert preview.create_hook("unlisted")["allowed"]


def test_allow_lifts_no_stop_in_another_namespace(preview):
    preview.story.add_namespace("edge")
    assert preview.begin()["allowed"]
    preview.story.delete("edge")
    preview.story.delete("payments")
    preview.add("configmaps", "route", namespace="edge")
    assert preview.create_hook("backup")["allowed"]
    assert not preview.create_hook("backup", within="edge")["allowed"]
    assert not preview.may_delete("configmaps", "route", "edge")


def test_release_object_is_not_deleted_while_its_verdict_cannot_be_read(preview):
    path = build_api_path("configmaps", "uninstallations", namespace=STORE)
    preview.replica.api.failing["GET", path] = ApiError(500, "broken")
    assert not preview.may_delete("configmaps", "settings")
    set_audit_mode(preview.harness)
    assert preview.may_delete("configmaps", "settings")


def decode_update(release, by=KIRO):
    old, new = release.build_record("deployed"), release.build_record("uninstalling")
    return decode_admission_review(release.harness.render_review("UPDATE", "secrets", old, new, by))


async def is_allowed_at(endpoint, request):
    return parse_json((await endpoint.answer_review(request)).body)["response"]["allowed"]


@pytest.mark.parametrize("is_permitted", [True, False])
def test_call_that_fails_closed_only_waits_for_the_verdict(preview, is_permitted, monkeypatch):
    if not is_permitted:
        take_permission(preview, None)
    wait = partial(is_allowed_at, preview.replica.services.waiting)
    update = decode_update(preview)

    async def send_both():
        return await asyncio.gather(wait(update), is_allowed_at(preview.first, update))

    assert asyncio.run(send_both()) == [is_permitted, is_permitted]

    monkeypatch.setattr(uninstallations, "_SECONDS_TO_WAIT", 0.1)
    preview.add("configmaps", "more")
    assert not asyncio.run(wait(decode_update(preview))), "that verdict is on another update"
    upgrade = preview.build_record("pending-upgrade", revision=2)
    review = preview.harness.render_review("CREATE", "secrets", None, upgrade, KIRO)
    assert asyncio.run(wait(decode_admission_review(review)))
    assert preview.replica.api.writes() == []


def test_one_agents_records_do_not_delay_anothers(preview, monkeypatch):
    loud = preview.story.add_agent("loud").username
    posed = Release(preview.harness, "posed")
    released = threading.Event()
    real_read = uninstallations.read_uninstall_plan

    def read(place, *more):
        if "posed" in place.name:
            released.wait(30)
        return real_read(place, *more)

    async def send():
        flood = [is_allowed_at(preview.first, decode_update(posed, loud)) for _ in range(40)]
        flooding = asyncio.gather(*flood)
        await asyncio.sleep(0.1)
        is_allowed = await is_allowed_at(preview.first, decode_update(preview))
        released.set()
        await flooding
        return is_allowed

    monkeypatch.setattr(uninstallations, "read_uninstall_plan", read)
    assert asyncio.run(send())


@pytest.mark.parametrize("field", ["name", "namespace"])
def test_long_name_in_a_posed_record_does_not_fill_the_store_of_verdicts(preview, field):
    preview.manifest[0]["metadata"][field] = "x" * 500_000
    take_permission(preview, None)
    assert not preview.begin()["allowed"]
    [stored] = preview.world.get("configmaps", "uninstallations", namespace=STORE)["data"].values()
    assert len(stored) < 2000


def test_one_agents_verdicts_do_not_displace_anothers(preview, monkeypatch):
    monkeypatch.setattr(uninstallation_verdicts, "_MAX_VERDICTS", 3)
    loud = preview.story.add_agent("loud").username
    assert preview.begin()["allowed"]
    for number in range(5):
        preview.story.wait(MINUTE / 60)
        posed = Release(preview.harness, f"posed-{number}")
        asyncio.run(is_allowed_at(preview.first, decode_update(posed, loud)))
    assert preview.create_hook("backup")["allowed"]


def test_only_the_name_makes_a_record_and_only_an_agents_update_is_judged(shop):
    old, new = shop.build_record("deployed"), shop.build_record("uninstalling")
    assert shop.harness.send_review("UPDATE", "secrets", old, new, ALICE)["allowed"]
    assert shop.harness.send_review("UPDATE", "secrets", old, new, dryRun=True)["allowed"]
    old["metadata"]["name"] = new["metadata"]["name"] = "pretender"
    assert shop.harness.send_review("UPDATE", "secrets", old, new)["allowed"]
    assert not shop.world.list_change_requests()


@pytest.mark.parametrize(
    ("name", "status", "is_allowed"),
    [
        ("sh.helm.release.v1.shop.v1", "superseded", True),
        ("sh.helm.release.v1.shop.v1", "uninstalling", True),
        ("sh.helm.release.v1.shop.v1", "deployed", False),
        ("password", "superseded", False),
    ],
)
def test_listing_secrets_protects_only_a_deployed_record(harness, name, status, is_allowed):
    listed = [{"group": "", "resource": "secrets"}]
    harness.story.update_spec("protectedenvironments", "default", resources=listed)
    harness.create(name, "secrets", labels={"owner": "helm", "status": status})
    assert request_deletion(harness.story, "secrets", name).allowed == is_allowed
