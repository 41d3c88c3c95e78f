"""What a reviewer reads about the use of a target, and about who made it."""

import pytest

from countersign.api.names import ANNOTATION_CREATED_BY, LABEL_PERSON
from countersign.api.types import ProtectFrom, Target
from countersign.cache.live_read import ApiLiveLook
from countersign.cache.targets import target_path
from countersign.kube.api import ApiError
from countersign.operator.change_request.impact import ApiImpact
from tests.support.objects import NOW, change_request, environment, snapshot
from tests.support.world import MemoryApi, World

GROUPS = {
    "deployments": "apps",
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


def mounting(claim):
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
    "pods/db-0": {**mounting("data"), "status": READY},
    "pods/done": {**mounting("old"), "status": {"phase": "Succeeded"}},
    "deployments/blue": {"spec": {"replicas": 0, "template": mounting("blue")}},
    "cronjobs/backup": {
        "spec": {"schedule": "0 3 * * *", "jobTemplate": {"spec": {"template": mounting("dumps")}}}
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


def target(called, uid=""):
    plural, name = called.split("/")
    return Target(
        GROUPS.get(plural, ""),
        "v1",
        plural,
        name,
        "" if plural in ("namespaces", "persistentvolumes") else "shop",
        uid,
    )


async def review(called, document=None, *, failing=None, environments=()):
    world = World()
    objects = {called: document or {}, **SHOP}
    made = {
        name: world.put(target_path(target(name)), {"metadata": {}, **each})
        for name, each in objects.items()
    }
    api = MemoryApi(world=world)
    api.failing = failing or {}
    request = change_request(
        target=target(called, made[called]["metadata"]["uid"]), environments=("prod",)
    )
    return await ApiImpact(api, ApiLiveLook(api, world.snapshot)).review(
        request, snapshot(*environments), NOW
    )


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
            "Unused",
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
async def test_whether_it_is_in_use(called, document, use, words):
    found = await review(called, document)
    assert (found["use"], found["inUse"][: len(words)]) == (use, words)


async def test_what_cannot_be_read_is_not_called_unused():
    found = await review(
        "persistentvolumeclaims/data",
        failing={("GET", "/api/v1/namespaces/shop/pods"): ApiError(500, "no")},
    )
    assert ("use" in found, "madeAt" in found) == (False, True)


async def test_the_objects_of_a_namespace_are_named():
    names = (await review("namespaces/shop"))["objectNames"]
    assert (names["deployments"], names["services"], len(names["pods"])) == (["blue"], ["web"], 4)


async def test_secrets_are_named_without_reading_them():
    assert (await review("namespaces/shop"))["secrets"] == ["login", "tls"]


@pytest.mark.parametrize(
    ("called", "labels", "by"),
    [
        ("deployments/a", {LABEL_PERSON: "a"}, "dave"),
        ("deployments/a", {}, None),
        ("widgets/a", {LABEL_PERSON: "a"}, None),
    ],
)
async def test_only_a_note_that_the_api_server_checks_names_the_creator(called, labels, by):
    found = await review(
        called,
        {"metadata": {"labels": labels, "annotations": {ANNOTATION_CREATED_BY: "person:dave"}}},
    )
    assert found.get("madeBy") == by


@pytest.mark.parametrize("level", ProtectFrom)
async def test_whether_it_is_protected_from_people(level):
    found = await review("namespaces/shop", environments=[environment("prod", protect_from=level)])
    assert found["protectedFromPeople"] == (level is not ProtectFrom.AGENTS)
