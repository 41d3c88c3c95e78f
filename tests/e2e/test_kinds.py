"""Tests each kind whose deletion requires approval: PVCs, volumes, CRDs, kinds that environments
list, and owners of data.
"""

import pytest

from tests.controlplane import waiting
from tests.controlplane.api import OURS, path
from tests.controlplane.objects import (
    TEAM,
    build_crd,
    claim,
    environment,
    manifest,
    unique_name,
    volume,
)

GROUP = "forms.example.com"

# --- built-in kinds ---


def test_deleting_a_persistent_volume_requires_approval(cluster):
    name = unique_name("disk")
    url = path("persistentvolumes", name)
    # Binding to another test's PVC would change it, and its change request could not be approved.
    reserved = volume(name, claimRef={"namespace": "default", "name": name})
    cluster.api.create(path("persistentvolumes"), reserved)
    assert cluster.request(cluster.delete("kiro", url).held())["losses"]["volumes"] == 1

    def try_approved_deletion():
        # The volume's controller may update it between the approval and the deletion. Changed
        # content needs a new change request.
        cluster.send_with_approval(lambda: cluster.delete("kiro", url))
        answer = cluster.api.request("GET", url)
        return not answer.ok or "deletionTimestamp" in answer.body["metadata"]

    waiting.until(try_approved_deletion, "what was signed for was to pass")
    cluster.api.wait_gone(url)


# --- a listed kind ----------------------------------------------------------------------------


@pytest.fixture(scope="module")
def widgets(cluster):
    """A custom kind that agents have RBAC permission to delete, and that a team's environment
    lists.

    Returns the plural, which is also the team's name.
    """
    word = unique_name("widget").replace("-", "")
    body = build_crd(word.capitalize(), GROUP)
    plural = f"{word}s"
    role = manifest(
        "ClusterRole",
        f"{plural}-for-agents",
        labels={f"{OURS}/aggregate-to-agent": "true"},
        rules=[
            {
                "apiGroups": [GROUP],
                "resources": [plural],
                "verbs": ["get", "list", "create", "delete"],
            }
        ],
    )
    listing = environment(
        plural, plural, "Agents", resources=[{"group": GROUP, "resource": plural}]
    )
    with (
        cluster.api.temporary(path("customresourcedefinitions"), body),
        cluster.api.temporary(path("clusterroles"), role),
        cluster.api.temporary(path("protectedenvironments"), listing),
    ):
        namespace = cluster.namespace("probe", {TEAM: plural})
        waiting.until(
            lambda: (
                cluster.api.request(
                    "POST",
                    _build_collection_url(plural, namespace),
                    _build_custom_object(plural, "probe"),
                ).ok
            ),
            "a new kind",
        )
        probe = f"{_build_collection_url(plural, namespace)}/probe"
        waiting.until(
            lambda: cluster.delete("kiro", probe, dry_run=True).outcome != "",
            "a listed kind's deletion was to reach the webhook",
        )
        yield plural


def _build_collection_url(plural, namespace):
    return f"/apis/{GROUP}/v1/namespaces/{namespace}/{plural}"


def _build_custom_object(plural, name):
    return manifest(plural[:-1].capitalize(), name, api=f"{GROUP}/v1", spec={"size": 1})


def test_denial_names_the_missing_role_if_the_webhook_cannot_read_a_custom_protected_kind(
    cluster, widgets
):
    namespace = cluster.namespace("listed", {TEAM: widgets})
    cluster.api.create(
        _build_collection_url(widgets, namespace), _build_custom_object(widgets, "one")
    )

    def try_delete():
        return cluster.delete("kiro", f"{_build_collection_url(widgets, namespace)}/one")

    waiting.until(
        lambda: "is not in the webhook's cache yet" not in try_delete().message,
        "the webhook was to know the namespace",
    )
    answer = try_delete()
    assert not answer.ok
    assert f'{OURS}/aggregate-to-webhook: "true"' in answer.message, answer.message
    assert f"{widgets}.{GROUP}" in answer.message
    assert answer.outcome == "Unable"
    assert not [
        each
        for each in cluster.api.list(path("changerequests"))
        if each["spec"]["target"]["resource"] == widgets
    ]
    assert cluster.api.exists(f"{_build_collection_url(widgets, namespace)}/one")


def test_deleting_a_kind_listed_in_an_environment_requires_approval(cluster, widgets):
    namespace, elsewhere = (
        cluster.namespace("listed", {TEAM: widgets}),
        cluster.namespace("unlisted"),
    )
    role = manifest(
        "ClusterRole",
        f"{widgets}-for-webhook",
        labels={f"{OURS}/aggregate-to-webhook": "true"},
        rules=[{"apiGroups": [GROUP], "resources": [widgets], "verbs": ["get"]}],
    )
    for place in (namespace, elsewhere):
        cluster.api.create(
            _build_collection_url(widgets, place), _build_custom_object(widgets, "one")
        )
    one = f"{_build_collection_url(widgets, namespace)}/one"
    with cluster.api.temporary(path("clusterroles"), role):
        waiting.until(
            lambda: cluster.delete("kiro", one).outcome == "Pending",
            "the role was to be aggregated",
        )
        request = cluster.delete("kiro", one).held()
        spec = cluster.request(request)
        assert spec["environments"] == [widgets]
        assert spec["losses"] == {"volumes": 0}
        cluster.approve(request)
        cluster.delete("kiro", one).passed()
        cluster.api.wait_gone(one)
    cluster.delete("kiro", f"{_build_collection_url(widgets, elsewhere)}/one").passed()


# --- owners of data ---


def build_owned_pvc(owner, name):
    reference = {
        **{key: owner[key] for key in ("apiVersion", "kind")},
        **{key: owner["metadata"][key] for key in ("name", "uid")},
    }
    return claim(name, ownerReferences=[reference])


def test_deleting_a_database_requires_approval_and_lists_its_pvcs(cluster):
    group = "postgresql.cnpg.io"
    role = manifest(
        "ClusterRole",
        unique_name("databases-for-agents"),
        labels={f"{OURS}/aggregate-to-agent": "true"},
        rules=[{"apiGroups": [group], "resources": ["clusters"], "verbs": ["delete"]}],
    )
    home = cluster.namespace("database")
    databases, claims = (
        f"/apis/{group}/v1/namespaces/{home}/clusters",
        path("persistentvolumeclaims", namespace=home),
    )
    with (
        cluster.api.temporary(path("customresourcedefinitions"), build_crd("Cluster", group)),
        cluster.api.temporary(path("clusterroles"), role),
    ):
        body = manifest("Cluster", "pg", api=f"{group}/v1")
        waiting.until(lambda: cluster.api.request("POST", databases, body).ok, "a new kind")
        database = cluster.api.get(f"{databases}/pg")
        for name in ("pg-1", "pg-2"):
            cluster.api.create(claims, build_owned_pvc(database, name))
        waiting.until(
            lambda: cluster.delete("kiro", f"{databases}/pg").outcome == "Pending",
            "the roles were to be aggregated",
        )
        request = cluster.delete("kiro", f"{databases}/pg").held()
        spec = cluster.request(request)
        assert spec["losses"] == {"volumes": 2}
        assert spec["change"]["lines"] == [
            "claim pg-1: deleted with it",
            "claim pg-2: deleted with it",
        ]
        status = cluster.wait_for_status(
            cluster.delete_namespace("kiro", home).held(),
            lambda status: "impact" in status and "objectNames" in status.get("review", {}),
            "the namespace's review",
        )
        assert status["impact"][f"clusters.{group}"] == 1
        assert status["review"]["objectNames"][f"clusters.{group}"] == ["pg"]
        cluster.approve(request)
        cluster.delete("kiro", f"{databases}/pg").passed()
        cluster.api.wait_gone(f"{claims}/pg-1")
