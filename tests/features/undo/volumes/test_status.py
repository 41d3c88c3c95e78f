"""What reviewers read about third-party kinds. A kind that cannot be listed costs only that kind."""

import pytest

from countersign.api.deployers import APPLICATIONS
from countersign.api.retained_volumes import parse_volume
from countersign.api.retention import Retention
from countersign.api.status import build_retention_status_fields
from countersign.api.types import Cluster, GroupResource, Target
from countersign.decision.snapshot import Snapshot
from countersign.features.undo.volumes.status import (
    describe_custom_contents,
    describe_unrestorable_objects,
    describe_unretainable_data,
)
from countersign.kube.api import ApiError, ListPage
from countersign.operator.truncate import truncate_status
from tests.support.objects import build_change_request

NAMESPACE = Target("", "v1", "namespaces", "shop")
FINALIZER = "resources-finalizer.argocd.argoproj.io"
UNLISTED = "(Countersign could not list them)"


class ServedKinds:
    """Answers like the API server, which has no Status for a path that it does not serve."""

    def __init__(self, *versions):
        self.answers = {"/apis": {"groups": []}}
        for version in versions:
            self.serve(version)

    def serve(self, version, resource="others", items=(), *, namespaced=True):
        if f"/apis/{version}" not in self.answers:
            groups = self.answers["/apis"]["groups"]
            name = version.partition("/")[0]
            if all(each["name"] != name for each in groups):
                groups.append({"name": name, "versions": []})
            [group] = [each for each in groups if each["name"] == name]
            group["versions"].append({"groupVersion": version})
        listed = self.answers.setdefault(f"/apis/{version}", {"resources": []})
        verbs = ["list", "delete"]
        listed["resources"].append({"name": resource, "namespaced": namespaced, "verbs": verbs})
        if namespaced:
            collection = f"/apis/{version}/namespaces/shop/{resource}"
            self.answers[collection] = {"items": [{"metadata": each} for each in items]}
            for each in items:
                self.answers[f"{collection}/{each['name']}"] = {"metadata": each}

    async def get(self, path, **_):
        answer = self.answers.get(path, ApiError(404, "404 page not found"))
        if isinstance(answer, ApiError):
            raise answer
        return answer

    async def list_pages(self, path, **_):
        answer = self.answers.get(path, {"items": []})
        if isinstance(answer, ApiError):
            raise answer
        yield ListPage(answer["items"], "1")


async def describe_losses(api):
    return [
        *await describe_unretainable_data(api, {}, NAMESPACE),
        *await describe_unrestorable_objects(
            api, build_change_request(target=NAMESPACE), history_enabled=True, secrets=True
        ),
    ]


async def test_review_says_that_a_super_stream_cannot_be_retained():
    target = Target("rabbitmq.com", "v1alpha1", "superstreams", "events", "shop")
    lost = await describe_unretainable_data(ServedKinds(), {}, target)
    assert lost == ("RabbitMQ super stream events",)


async def test_group_that_is_served_without_the_kind_is_no_error():
    api = ServedKinds("argoproj.io/v1alpha1", "tekton.dev/v1", "velero.io/v2alpha1")
    api.serve("velero.io/v1", "backups", [{"name": "nightly"}])
    assert await describe_losses(api) == ["its Velero Backups and Restores"]


async def test_cluster_scoped_kind_is_not_listed_in_a_namespace():
    api = ServedKinds()
    api.serve("management.cattle.io/v3", "clusters", namespaced=False)
    assert await describe_losses(api) == []


@pytest.mark.parametrize(
    ("path", "status"),
    [("", 503), ("/namespaces/shop/KIND", 403), ("/namespaces/shop/KIND", 500)],
    ids=["aggregated API is down", "forbidden", "conversion webhook is down"],
)
async def test_review_names_a_kind_that_cannot_be_listed(path, status):
    api = ServedKinds()
    api.serve("rabbitmq.com/v1", "queues", [{"name": "orders"}])
    api.serve("velero.io/v1", "backups", [{"name": "nightly"}])
    for kind in (
        GroupResource("kafka.strimzi.io", "kafkatopics"),
        GroupResource("argoproj.io", "workflows"),
    ):
        api.serve(f"{kind.group}/v1", kind.resource)
        failing = f"/apis/{kind.group}/v1{path.replace('KIND', kind.resource)}"
        api.answers[failing] = ApiError(status, "no")
    assert {
        f"the data of any Kafka topic in it {UNLISTED}",
        "RabbitMQ queue orders",
        f"any Argo Workflows in it {UNLISTED}",
        "its Velero Backups and Restores",
    } <= set(await describe_losses(api))


@pytest.mark.parametrize(
    ("finalizers", "is_lost"),
    [
        ([], False),
        (["example.com/other"], False),
        ([FINALIZER], True),
        ([f"{FINALIZER}/background"], True),
        (["post-delete-finalizer.argocd.argoproj.io/cleanup"], True),
    ],
)
async def test_applications_data_is_lost_only_with_a_finalizer_of_argo_cd(finalizers, is_lost):
    api = ServedKinds()
    metadata = {"name": "pay", "uid": "1", "finalizers": finalizers}
    api.serve("argoproj.io/v1alpha1", APPLICATIONS.resource, [metadata])
    application = Target("argoproj.io", "v1alpha1", "applications", "pay", "shop", "1")
    for target in (application, NAMESPACE):
        assert bool(await describe_unretainable_data(api, {}, target)) is is_lost


async def test_application_that_cannot_be_read_counts_as_deleting_its_data():
    application = Target("argoproj.io", "v1alpha1", "applications", "pay", "shop", "1")
    assert await describe_unretainable_data(ServedKinds(), {}, application)


@pytest.mark.parametrize(("policy", "lost"), [("Delete", ("volume disk",)), ("Retain", ())])
async def test_deleting_a_volume_loses_its_data_unless_it_is_on_retain(policy, lost):
    volume = parse_volume(
        {"metadata": {"name": "disk"}, "spec": {"persistentVolumeReclaimPolicy": policy}}
    )
    target = Target("", "v1", "persistentvolumes", "disk")
    assert await describe_unretainable_data(ServedKinds(), {"disk": volume}, target) == lost


async def store_custom_contents(kinds, names, *, is_listable=True):
    """Returns `lost` as the operator stores it, if the namespace has these objects of each kind."""
    api = ServedKinds()
    rule = {"apiGroups": ["*"], "resources": ["*"], "verbs": ["list"]}
    roles = {"kind": "List", "metadata": {"resourceVersion": "1"}, "items": [{"rules": [rule]}]}
    api.answers["/apis/rbac.authorization.k8s.io/v1/clusterroles"] = roles
    objects = [{"name": name, "finalizers": ["example.com/drop"]} for name in names]
    for kind in kinds:
        resource, _, group = kind.partition(".")
        api.serve(f"{group}/v1", resource, objects)
        if not is_listable:
            api.answers[f"/apis/{group}/v1/namespaces/shop/{resource}"] = ApiError(500, "broken")
    lost = await describe_custom_contents(api, NAMESPACE, Snapshot(Cluster("", "")))
    status = build_retention_status_fields(Retention(lost=tuple(lost)))
    return truncate_status("changerequests", status)["retention"]["lost"]


LONGEST_KINDS = [f"{'k' * 61}{number:02}.{'g' * 249}.com" for number in range(20)]


@pytest.mark.parametrize("is_listable", [True, False])
@pytest.mark.parametrize("name", ["shop", "n" * 252])
async def test_review_names_twenty_kinds_however_long_they_are(name, is_listable):
    names = [f"{name}{number}" for number in range(7)]
    lost = await store_custom_contents(LONGEST_KINDS, names, is_listable=is_listable)
    assert [kind for kind in LONGEST_KINDS if kind not in " ".join(lost)] == []
    assert all(entry.endswith("delete that" if is_listable else UNLISTED) for entry in lost)


async def test_short_kinds_share_one_entry_and_those_after_the_twentieth_are_counted():
    kinds = [f"kind{number:02}.example.com" for number in range(23)]
    [entry] = await store_custom_contents(kinds, ["shop"])
    assert "kind18.example.com (shop), kind19.example.com (shop) and 3 more, if their" in entry
