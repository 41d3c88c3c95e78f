"""The operator's small adapters: status, definitions, notices."""

from datetime import timedelta

import pytest

from countersign.api.crds import manifests
from countersign.api.types import Meta, Target
from countersign.kube.api import ApiError
from countersign.operator.crds import PackagedDefinitions
from countersign.operator.events import ApiNotices
from countersign.operator.metrics import OperatorMetrics
from countersign.operator.reports import Condition, Notice, Report
from countersign.operator.status import StatusBoard
from tests.support.metrics import shown
from tests.support.world import HandClock, MemoryApi

BOB = "/apis/kube-countersign.dev/v1alpha1/reviewers/bob"
DEFINITIONS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"


def report(*, holds=True, uid="u", generation=3, message="Signs."):
    return Report(
        "reviewers",
        Meta("bob", uid=uid, generation=generation),
        (Condition("CanSign", holds, "HasKey", message),),
        {"x": 1},
    )


class TestStatusBoard:
    def world(self):
        api, clock = (
            MemoryApi((BOB, {"metadata": {"uid": "u"}, "spec": {"usernames": ["bob"]}})),
            HandClock(),
        )
        return api, clock, StatusBoard(api, clock)

    async def test_a_report_becomes_the_status_and_nothing_else_changes(self):
        api, _, board = self.world()
        assert await board.report(report())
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

    async def test_nor_after_a_restart_that_has_seen_it(self):
        api, clock, board = self.world()
        await board.report(report())
        again = StatusBoard(api, clock)
        again.observe("reviewers", "ADDED", api.objects[BOB])
        assert not await again.report(report())

    async def test_the_transition_time_moves_with_the_status_alone(self):
        api, clock, board = self.world()
        await board.report(report())
        clock.forward(timedelta(hours=1))
        await board.report(report(message="Signs with another."))
        assert (
            api.objects[BOB]["status"]["conditions"][0]["lastTransitionTime"]
            == "2026-11-22T12:00:00Z"
        )
        await board.report(report(holds=False))
        assert (
            api.objects[BOB]["status"]["conditions"][0]["lastTransitionTime"]
            == "2026-11-22T13:00:00Z"
        )
        await board.report(report(holds=None))
        assert api.objects[BOB]["status"]["conditions"][0]["status"] == "Unknown"

    async def test_a_new_generation_is_news(self):
        api, _, board = self.world()
        await board.report(report())
        assert await board.report(report(generation=4))
        assert api.objects[BOB]["status"]["observedGeneration"] == 4

    async def test_another_object_of_the_name_is_left_alone(self):
        api, _, board = self.world()
        assert not await board.report(report(uid="older"))
        assert "status" not in api.objects[BOB]

    async def test_one_that_is_gone_too(self):
        api, _, board = self.world()
        del api.objects[BOB]
        assert not await board.report(report())

    async def test_what_was_seen_of_an_older_object_says_nothing(self):
        _, _, board = self.world()
        board.observe(
            "reviewers",
            "ADDED",
            {"metadata": {"name": "bob", "uid": "older"}, "status": {"outcome": "Executed"}},
        )
        assert board.current("reviewers", "bob", "u") == {}
        assert board.current("reviewers", "bob", "older") == {"outcome": "Executed"}
        board.observe("reviewers", "DELETED", {"metadata": {"name": "bob"}})
        assert board.current("reviewers", "bob", "older") == {}


class TestDefinitions:
    async def test_missing_ones_are_made_and_right_ones_left(self):
        api = MemoryApi()
        definitions = PackagedDefinitions(api, HandClock())
        await definitions.ensure()
        assert len(api.writes()) == 5
        await definitions.ensure()
        await PackagedDefinitions(api, HandClock()).ensure()
        assert len(api.writes()) == 5

    async def test_what_differs_is_brought_to_this_image_and_keeps_its_metadata(self):
        """Older or newer, made by hand or by another release: the operator that leads decides."""
        api = MemoryApi()
        await PackagedDefinitions(api, HandClock()).ensure()
        path = f"{DEFINITIONS}/reviewers.kube-countersign.dev"
        fields = api.objects[path]["spec"]["versions"][0]["schema"]["openAPIV3Schema"][
            "properties"
        ]["spec"]["properties"]
        fields["later"] = {"type": "string", "maxLength": 9}
        api.objects[path]["metadata"]["annotations"] = {"helm": "x"}
        await PackagedDefinitions(api, HandClock()).ensure()
        wanted = next(
            manifest
            for manifest in manifests()
            if manifest["metadata"]["name"] == "reviewers.kube-countersign.dev"
        )
        assert api.objects[path]["spec"] == wanted["spec"]
        assert api.objects[path]["metadata"]["annotations"] == {
            "helm": "x",
            **wanted["metadata"]["annotations"],
        }

    async def test_it_looks_again_after_ten_seconds(self):
        api, clock = MemoryApi(), HandClock()
        definitions = PackagedDefinitions(api, clock)
        await definitions.ensure()
        del api.objects[f"{DEFINITIONS}/reviewers.kube-countersign.dev"]
        await definitions.ensure()
        assert f"{DEFINITIONS}/reviewers.kube-countersign.dev" not in api.objects
        clock.forward(timedelta(seconds=10))
        await definitions.ensure()
        assert f"{DEFINITIONS}/reviewers.kube-countersign.dev" in api.objects


class TestNotices:
    @pytest.mark.parametrize(("namespace", "home"), [("", "default"), ("payments", "payments")])
    async def test_an_event_where_the_api_server_wants_it(self, namespace, home):
        api = MemoryApi()
        about = Target(
            group="kube-countersign.dev",
            version="v1alpha1",
            resource="changerequests",
            name="one",
            namespace=namespace,
            uid="u",
        )
        await ApiNotices(api, HandClock()).tell(
            Notice("ChangeRequest", about, "Rejected", "m" * 2000, warning=True)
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

    async def test_what_cannot_be_told_stops_nothing(self, caplog):
        api = MemoryApi()
        api.failing["POST", "/api/v1/namespaces/default/events"] = ApiError(403, "no")
        about = Target(group="", version="v1", resource="namespaces", name="payments", uid="u")
        await ApiNotices(api, HandClock()).tell(Notice("Namespace", about, "LeftEnvironment", "m"))
        assert "failed: no" in caplog.text


def test_a_certificate_is_good_until_it_ends():
    metrics = OperatorMetrics(version="0")
    for ends, good in ((1.8e9, 1.0), (0, 0.0)):
        metrics.certificate(ends)
        assert shown(metrics)["countersign_certificate_good"] == good
