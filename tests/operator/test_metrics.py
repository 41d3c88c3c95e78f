"""The operator's small adapters, which write status, CRDs and Events."""

from datetime import timedelta

import pytest

from countersign.api.crds import build_crds
from countersign.api.types import Meta, Target
from countersign.kube.api import ApiError
from countersign.operator.crds import CrdReconciler
from countersign.operator.events import ApiEventRecorder
from countersign.operator.metrics import OperatorMetrics
from countersign.operator.reports import Condition, KubernetesEvent, StatusReport
from countersign.operator.status import StatusWriter
from tests.support.metrics import read_metric_samples
from tests.support.world import ManualClock, MemoryApi

BOB = "/apis/kube-countersign.dev/v1alpha1/reviewers/bob"
DEFINITIONS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"


def build_status_report(*, holds=True, uid="u", generation=3, message="Signs."):
    return StatusReport(
        "reviewers",
        Meta("bob", uid=uid, resource_version="2", generation=generation),
        (Condition("CanSign", holds, "HasKey", message),),
        {"x": 1},
    )


class TestStatusWriter:
    def build_status_writer(self):
        api, clock = (
            MemoryApi((BOB, {"metadata": {"uid": "u"}, "spec": {"usernames": ["bob"]}})),
            ManualClock(),
        )
        return api, clock, StatusWriter(api, clock)

    async def test_status_writer_writes_the_conditions_and_changes_no_other_field(self):
        api, _, board = self.build_status_writer()
        assert await board.write_status(build_status_report())
        tree = api.objects[BOB]
        assert tree["spec"] == {"usernames": ["bob"]}
        assert tree["status"] == {
            "x": 1,
            "observedGeneration": 3,
            "conditions": [
                {
                    "type": "CanSign",
                    "status": "True",
                    "reason": "HasKey",
                    "message": "Signs.",
                    "lastTransitionTime": "2026-11-22T12:00:00Z",
                    "observedGeneration": 3,
                }
            ],
        }
        assert api.writes() == [("PATCH", f"{BOB}/status")]

    async def test_unchanged_status_is_not_rewritten_after_a_restart(self):
        api, clock, board = self.build_status_writer()
        await board.write_status(build_status_report())
        again = StatusWriter(api, clock)
        again.handle_watch_event("reviewers", "ADDED", api.objects[BOB])
        assert not await again.write_status(build_status_report())

    async def test_last_transition_time_changes_only_with_the_condition_status(self):
        api, clock, board = self.build_status_writer()
        await board.write_status(build_status_report())
        clock.forward(timedelta(hours=1))
        await board.write_status(build_status_report(message="Signs with another."))
        assert (
            api.objects[BOB]["status"]["conditions"][0]["lastTransitionTime"]
            == "2026-11-22T12:00:00Z"
        )
        await board.write_status(build_status_report(holds=False))
        assert (
            api.objects[BOB]["status"]["conditions"][0]["lastTransitionTime"]
            == "2026-11-22T13:00:00Z"
        )
        await board.write_status(build_status_report(holds=None))
        assert api.objects[BOB]["status"]["conditions"][0]["status"] == "Unknown"

    async def test_new_generation_updates_observed_generation(self):
        api, _, board = self.build_status_writer()
        await board.write_status(build_status_report())
        assert await board.write_status(build_status_report(generation=4))
        assert api.objects[BOB]["status"]["observedGeneration"] == 4

    async def test_status_is_not_written_to_a_recreated_object_with_the_same_name(self):
        api, _, board = self.build_status_writer()
        assert not await board.write_status(build_status_report(uid="older"))
        assert "status" not in api.objects[BOB]

    async def test_status_is_not_written_to_a_deleted_object(self):
        api, _, board = self.build_status_writer()
        del api.objects[BOB]
        assert not await board.write_status(build_status_report())

    async def test_cached_status_of_an_object_with_another_uid_is_ignored(self):
        _, _, board = self.build_status_writer()
        board.handle_watch_event(
            "reviewers",
            "ADDED",
            {"metadata": {"name": "bob", "uid": "older"}, "status": {"outcome": "Executed"}},
        )
        assert board.get_cached_status("reviewers", "bob", "u") == {}
        assert board.get_cached_status("reviewers", "bob", "older") == {"outcome": "Executed"}
        board.handle_watch_event("reviewers", "DELETED", {"metadata": {"name": "bob"}})
        assert board.get_cached_status("reviewers", "bob", "older") == {}


class TestCrdReconciler:
    async def test_missing_crds_are_created_and_current_ones_are_not_rewritten(self):
        api = MemoryApi()
        definitions = CrdReconciler(api, ManualClock())
        await definitions.ensure_crds()
        assert len(api.writes()) == 6
        await definitions.ensure_crds()
        await CrdReconciler(api, ManualClock()).ensure_crds()
        assert len(api.writes()) == 6

    async def test_differing_crd_is_updated_to_the_packaged_version_and_keeps_its_metadata(self):
        """The leading operator's version wins, whether the stored CRD is older or newer, edited by
        hand or written by another release.
        """
        api = MemoryApi()
        await CrdReconciler(api, ManualClock()).ensure_crds()
        path = f"{DEFINITIONS}/reviewers.kube-countersign.dev"
        fields = api.objects[path]["spec"]["versions"][0]["schema"]["openAPIV3Schema"][
            "properties"
        ]["spec"]["properties"]
        fields["later"] = {"type": "string", "maxLength": 9}
        api.objects[path]["metadata"]["annotations"] = {"helm": "x"}
        await CrdReconciler(api, ManualClock()).ensure_crds()
        wanted = next(
            manifest
            for manifest in build_crds()
            if manifest["metadata"]["name"] == "reviewers.kube-countersign.dev"
        )
        assert api.objects[path]["spec"] == wanted["spec"]
        assert api.objects[path]["metadata"]["annotations"] == {
            "helm": "x",
            **wanted["metadata"]["annotations"],
        }

    async def test_crds_are_checked_again_after_a_minute(self):
        api, clock = MemoryApi(), ManualClock()
        definitions = CrdReconciler(api, clock)
        await definitions.ensure_crds()
        del api.objects[f"{DEFINITIONS}/reviewers.kube-countersign.dev"]
        clock.forward(timedelta(seconds=59))
        await definitions.ensure_crds()
        assert f"{DEFINITIONS}/reviewers.kube-countersign.dev" not in api.objects
        clock.forward(timedelta(seconds=1))
        await definitions.ensure_crds()
        assert f"{DEFINITIONS}/reviewers.kube-countersign.dev" in api.objects


class TestEventRecorder:
    @pytest.mark.parametrize(("namespace", "home"), [("", "default"), ("payments", "payments")])
    async def test_event_is_created_in_the_objects_namespace_or_else_in_default(
        self, namespace, home
    ):
        api = MemoryApi()
        about = Target(
            group="kube-countersign.dev",
            version="v1alpha1",
            resource="changerequests",
            name="one",
            namespace=namespace,
            uid="u",
        )
        await ApiEventRecorder(api, ManualClock()).record_event(
            KubernetesEvent("ChangeRequest", about, "Rejected", "m" * 2000, warning=True)
        )
        [(path, event)] = [(path, each) for path, each in api.objects.items() if "/events/" in path]
        assert path.startswith(f"/api/v1/namespaces/{home}/events/one.")
        assert event["involvedObject"]["apiVersion"] == "kube-countersign.dev/v1alpha1"
        assert event["involvedObject"].get("namespace", "") == namespace
        assert (event["type"], event["reason"], len(event["message"])) == (
            "Warning",
            "Rejected",
            1024,
        )

    async def test_failure_to_create_an_event_is_only_logged(self, caplog):
        api = MemoryApi()
        api.failing["POST", "/api/v1/namespaces/default/events"] = ApiError(403, "no")
        about = Target(group="", version="v1", resource="namespaces", name="payments", uid="u")
        await ApiEventRecorder(api, ManualClock()).record_event(
            KubernetesEvent("Namespace", about, "LeftEnvironment", "m")
        )
        assert "failed: no" in caplog.text


def test_certificate_validity_metric_follows_the_expiry_time():
    metrics = OperatorMetrics(version="0")
    for ends, good in ((1.8e9, 1.0), (0, 0.0)):
        metrics.set_certificate_expiry(ends)
        assert read_metric_samples(metrics)["countersign_certificate_good"] == good
