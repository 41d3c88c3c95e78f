"""What a change request shows reviewers about whether its target is in use, and who created it."""

import pytest

from countersign.api.names import ANNOTATION_CREATED_BY, LABEL_PERSON
from countersign.api.types import ProtectFrom, Target
from countersign.cache.live_read import ApiLiveReader
from countersign.cache.targets import build_target_path
from countersign.kube.api import ApiError
from countersign.operator.change_request.impact import ImpactAnalyzer
from tests.support.objects import NOW, build_change_request, build_environment, build_snapshot
from tests.support.oddities import keep_only_metadata
from tests.support.world import InMemoryCluster, MemoryApi

GROUPS = {
    "deployments": "apps",
    "statefulsets": "apps",
    "cronjobs": "batch",
    "ingresses": "networking.k8s.io",
    "widgets": "example.com",
    "applications": "argoproj.io",
}
READY = {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}
WEB = {
    "labels": {"app": "web", "pod-template-hash": "5d"},
    "ownerReferences": [{"kind": "ReplicaSet", "name": "web-5d", "controller": True}],
}


def build_pod_mounting_pvc(claim):
    return {"spec": {"volumes": [{"persistentVolumeClaim": {"claimName": claim}}]}}


SHOP = {
    "pods/web-1": {
        "metadata": WEB,
        "status": READY,
        "spec": {"containers": [{"envFrom": [{"secretRef": {"name": "login"}}]}]},
    },
    "pods/web-2": {
        "metadata": WEB,
        "status": {"phase": "Pending"},
        "spec": {"volumes": [{"name": "tmp", "ephemeral": {}}, {"secret": {"secretName": "tls"}}]},
    },
    "pods/db-0": {**build_pod_mounting_pvc("data"), "status": READY},
    "pods/done": {**build_pod_mounting_pvc("old"), "status": {"phase": "Succeeded"}},
    "deployments/blue": {"spec": {"replicas": 0, "template": build_pod_mounting_pvc("blue")}},
    "cronjobs/backup": {
        "spec": {
            "schedule": "0 3 * * *",
            "jobTemplate": {"spec": {"template": build_pod_mounting_pvc("dumps")}},
        }
    },
    "services/web": {"spec": {"selector": {"app": "web"}}},
    "ingresses/web": {
        "spec": {
            "rules": [
                {
                    "host": "shop.example",
                    "http": {"paths": [{"backend": {"service": {"name": "web"}}}]},
                }
            ]
        }
    },
}
BOUND = {"spec": {"claimRef": {"namespace": "shop", "name": "data"}}, "status": {"phase": "Bound"}}


def build_target(reference, uid=""):
    plural, name = reference.split("/")
    return Target(
        GROUPS.get(plural, ""),
        "v1",
        plural,
        name,
        "" if plural in ("namespaces", "persistentvolumes") else "shop",
        uid,
    )


async def build_review_status(
    reference, document=None, *, failing=None, environments=(), beside=SHOP
):
    world = InMemoryCluster()
    objects = {reference: document or {}, **beside}
    made = {
        name: world.put(build_target_path(build_target(name)), {"metadata": {}, **each})
        for name, each in objects.items()
    }
    api = MemoryApi(world=world)
    api.failing = failing or {}
    request = build_change_request(
        target=build_target(reference, made[reference]["metadata"]["uid"]), environments=("prod",)
    )
    return await ImpactAnalyzer(api, ApiLiveReader(api, world.snapshot)).build_review_status(
        request, build_snapshot(*environments), NOW
    )


async def test_workload_without_a_ready_pod_is_said_to_be_meant_to_run():
    status = await build_review_status("deployments/web", beside={"pods/web-1": {"metadata": WEB}})
    assert status["inUse"] == "meant to run, although no pod is ready now (0 of 1)"


@pytest.mark.parametrize(
    ("called", "document", "use", "words"),
    [
        (
            "namespaces/shop",
            {},
            "Mounted",
            "2 of 3 pods ready; behind Service web; serves shop.example; data mounted by pod ",
        ),
        ("namespaces/empty", {}, "Unused", "nothing runs"),
        (
            "deployments/web",
            {},
            "Mounted",
            "1 of 2 pods ready; behind Service web; serves shop.example",
        ),
        ("deployments/blue", {}, "Unused", "scaled to zero"),
        (
            "deployments/stuck",
            {},
            "Running",
            "no pod runs now, but Deployment stuck can start some",
        ),
        ("persistentvolumeclaims/data", {}, "Mounted", "mounted by pod db-0"),
        ("persistentvolumeclaims/web-2-tmp", {}, "Mounted", "mounted by pod web-2"),
        ("persistentvolumeclaims/dumps", {}, "Mounted", "mounted by CronJob backup"),
        ("persistentvolumeclaims/old", {}, "Unused", "not mounted"),
        (
            "persistentvolumeclaims/blue",
            {},
            "Unknown",
            "not mounted, but Deployment blue needs it when it runs again",
        ),
        ("persistentvolumes/pv", BOUND, "Mounted", "mounted by pod db-0"),
        ("persistentvolumes/pv", {**BOUND, "status": {"phase": "Released"}}, "Unused", "not bound"),
        ("services/web", {}, "Serving", "1 of 2 pods ready; serves shop.example"),
        (
            "services/old",
            {"spec": {"selector": {"app": "web", "colour": "blue"}}},
            "Unused",
            "nothing runs behind it",
        ),
        ("services/outside", {}, "Unknown", "it selects no pods"),
        (
            "services/db",
            {
                "spec": {
                    "type": "ExternalName",
                    "externalName": "db.example",
                    "selector": {"a": "b"},
                }
            },
            "Unknown",
            "it points to the external name db.example",
        ),
        ("ingresses/web", {}, "Serving", "it routes shop.example"),
        ("cronjobs/backup", {}, "Running", "schedule 0 3 * * *; it has never run"),
        ("cronjobs/paused", {"spec": {"suspend": True}}, "Unused", "suspended"),
        ("secrets/login", {}, "Mounted", "used by pod web-1"),
        ("secrets/other", {}, "Unknown", "no pod mounts it"),
        ("applications/shop", {}, "Unknown", ""),
        ("widgets/any", {}, "Unknown", ""),
    ],
)
async def test_change_request_status_says_whether_the_target_is_in_use(
    called, document, use, words
):
    found = await build_review_status(called, document)
    assert (found["use"], found["inUse"][: len(words)]) == (use, words)


MOUNTED = ("Mounted", "mounted by StatefulSet db")
SCALED_DOWN = ("Unknown", "not mounted, but StatefulSet db needs it when it is scaled up")
STOPPED = ("Unknown", "not mounted, but StatefulSet db needs it when it runs again")
IDLE = ("Unused", "not mounted")


@pytest.mark.parametrize(
    ("spec", "pvc", "expected"),
    [
        ({"replicas": 0}, "data-db-0", STOPPED),
        ({"replicas": 0}, "wal-db-12", STOPPED),
        ({"replicas": 1}, "data-db-0", MOUNTED),
        ({"replicas": 1}, "data-db-1", SCALED_DOWN),
        ({"replicas": 1, "ordinals": {"start": 5}}, "data-db-5", MOUNTED),
        ({"replicas": 2**31 - 1}, "data-db-7", MOUNTED),
        ({"replicas": 1}, "data-db-copy", IDLE),
        ({"replicas": 1}, "data-db-2-0", IDLE),
    ],
)
async def test_pvc_and_volume_of_a_stateful_set_without_pods_are_not_idle(spec, pvc, expected):
    templates = [{"metadata": {"name": name}} for name in ("data", "wal")]
    beside = {"statefulsets/db": {"spec": {**spec, "volumeClaimTemplates": templates}}}
    volume = {**BOUND, "spec": {"claimRef": {"namespace": "shop", "name": pvc}}}
    for target in ((f"persistentvolumeclaims/{pvc}", {}), ("persistentvolumes/pv", volume)):
        found = await build_review_status(*target, beside=beside)
        assert (found["use"], found["inUse"]) == expected


async def test_target_is_not_reported_as_unused_when_pods_cannot_be_listed():
    found = await build_review_status(
        "persistentvolumeclaims/data",
        failing={("GET", "/api/v1/namespaces/shop/pods"): ApiError(500, "no")},
    )
    assert ("use" in found, "madeAt" in found) == (False, True)


async def test_change_request_status_lists_the_names_of_the_objects_in_the_namespace():
    names = (await build_review_status("namespaces/shop"))["objectNames"]
    assert (names["deployments"], names["services"], len(names["pods"])) == (["blue"], ["web"], 4)


async def test_secrets_are_listed_by_name_without_reading_them():
    assert (await build_review_status("namespaces/shop"))["secrets"] == ["login", "tls"]


@pytest.mark.parametrize(
    ("called", "labels", "by"),
    [
        ("deployments/a", {LABEL_PERSON: "a"}, "dave"),
        ("deployments/a", {}, None),
        ("widgets/a", {LABEL_PERSON: "a"}, None),
    ],
)
async def test_creator_is_shown_only_if_the_api_server_verifies_the_annotation(called, labels, by):
    found = await build_review_status(
        called,
        {"metadata": {"labels": labels, "annotations": {ANNOTATION_CREATED_BY: "person:dave"}}},
    )
    assert found.get("madeBy") == by


@pytest.mark.parametrize("level", ProtectFrom)
async def test_change_request_status_says_whether_people_also_need_approval_for_the_target(level):
    found = await build_review_status(
        "namespaces/shop", environments=[build_environment("prod", protect_from=level)]
    )
    assert found["protectedFromPeople"] == (level is not ProtectFrom.AGENTS)


@pytest.mark.parametrize("unreadable", ["pods/db-0", "persistentvolumes/disk"])
async def test_unreadable_object_does_not_make_a_volume_look_unused(unreadable):
    beside = {**SHOP, unreadable: keep_only_metadata({})}
    assert "use" not in await build_review_status("persistentvolumes/disk", BOUND, beside=beside)


async def test_unreadable_pvc_and_service_are_shown_as_losses():
    world = InMemoryCluster()
    for name in ("persistentvolumeclaims/data", "services/web"):
        world.put(build_target_path(build_target(name)), keep_only_metadata({}))
    api = MemoryApi(world=world)
    analyzer = ImpactAnalyzer(api, ApiLiveReader(api, world.snapshot))
    losses = await analyzer.describe_permanent_data_losses(build_target("namespaces/shop"))
    assert [loss.size for loss in losses.items] == ["unknown", ""]
