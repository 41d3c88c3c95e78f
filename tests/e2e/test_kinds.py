"""Each kind whose deletion is guarded: claims, volumes, definitions, kinds that environments list,
and what owns data.
"""

import pytest

from tests.controlplane import waiting
from tests.controlplane.api import OURS, path
from tests.controlplane.objects import (
    TEAM,
    claim,
    definition,
    environment,
    manifest,
    unique,
    volume,
)

GROUP = "forms.example.com"

# --- the kinds --------------------------------------------------------------------------------


def test_a_persistent_volume(cluster):
    name = unique("disk")
    url = path("persistentvolumes", name)
    cluster.api.create(path("persistentvolumes"), volume(name))
    assert cluster.request(cluster.delete("kiro", url).held())["losses"]["volumes"] == 1

    def going():
        # Its controller may write to it between the signature and the deletion: another content is
        # another request.
        cluster.signed_for(lambda: cluster.delete("kiro", url))
        answer = cluster.api.request("GET", url)
        return not answer.ok or "deletionTimestamp" in answer.body["metadata"]

    waiting.until(going, "what was signed for was to pass")
    cluster.api.wait_gone(url)


# --- a listed kind ----------------------------------------------------------------------------


@pytest.fixture(scope="module")
def widgets(cluster):
    """A custom kind that the team of its name lists; agents may delete it.

    Returns the plural, which is the team's name too.
    """
    word = unique("widget").replace("-", "")
    body = definition(word.capitalize(), GROUP)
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
        cluster.api.kept(path("customresourcedefinitions"), body),
        cluster.api.kept(path("clusterroles"), role),
        cluster.api.kept(path("protectedenvironments"), listing),
    ):
        namespace = cluster.namespace("probe", {TEAM: plural})
        waiting.until(
            lambda: (
                cluster.api.request(
                    "POST", _objects(plural, namespace), _object(plural, "probe")
                ).ok
            ),
            "a new kind",
        )
        probe = f"{_objects(plural, namespace)}/probe"
        waiting.until(
            lambda: cluster.delete("kiro", probe, dry_run=True).outcome != "",
            "a listed kind's deletion was to reach the webhook",
        )
        yield plural


def _objects(plural, namespace):
    return f"/apis/{GROUP}/v1/namespaces/{namespace}/{plural}"


def _object(plural, name):
    return manifest(plural[:-1].capitalize(), name, api=f"{GROUP}/v1", spec={"size": 1})


def test_a_listed_kind_that_we_may_not_read_is_refused_with_the_role_that_is_missing(
    cluster, widgets
):
    namespace = cluster.namespace("listed", {TEAM: widgets})
    cluster.api.create(_objects(widgets, namespace), _object(widgets, "one"))

    def asked():
        return cluster.delete("kiro", f"{_objects(widgets, namespace)}/one")

    waiting.until(
        lambda: "is not in the webhook's cache yet" not in asked().message,
        "the webhook was to know the namespace",
    )
    answer = asked()
    assert not answer.ok
    assert f'{OURS}/aggregate-to-webhook: "true"' in answer.message, answer.message
    assert f"{widgets}.{GROUP}" in answer.message
    assert answer.outcome == "Unable"
    assert not [
        each
        for each in cluster.api.list(path("changerequests"))
        if each["spec"]["target"]["resource"] == widgets
    ]
    assert cluster.api.exists(f"{_objects(widgets, namespace)}/one")


def test_a_listed_kind_that_we_may_read_waits_for_signatures(cluster, widgets):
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
        cluster.api.create(_objects(widgets, place), _object(widgets, "one"))
    one = f"{_objects(widgets, namespace)}/one"
    with cluster.api.kept(path("clusterroles"), role):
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
    cluster.delete("kiro", f"{_objects(widgets, elsewhere)}/one").passed()


# --- what owns data ---------------------------------------------------------------------------


def owned(owner, name):
    reference = {
        **{key: owner[key] for key in ("apiVersion", "kind")},
        **{key: owner["metadata"][key] for key in ("name", "uid")},
    }
    return claim(name, ownerReferences=[reference])


def test_a_database_waits_for_signatures_which_tell_the_claims_that_go_with_it(cluster):
    group = "postgresql.cnpg.io"
    role = manifest(
        "ClusterRole",
        unique("databases-for-agents"),
        labels={f"{OURS}/aggregate-to-agent": "true"},
        rules=[{"apiGroups": [group], "resources": ["clusters"], "verbs": ["delete"]}],
    )
    home = cluster.namespace("database")
    databases, claims = (
        f"/apis/{group}/v1/namespaces/{home}/clusters",
        path("persistentvolumeclaims", namespace=home),
    )
    with (
        cluster.api.kept(path("customresourcedefinitions"), definition("Cluster", group)),
        cluster.api.kept(path("clusterroles"), role),
    ):
        body = manifest("Cluster", "pg", api=f"{group}/v1")
        waiting.until(lambda: cluster.api.request("POST", databases, body).ok, "a new kind")
        database = cluster.api.get(f"{databases}/pg")
        for name in ("pg-1", "pg-2"):
            cluster.api.create(claims, owned(database, name))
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
        cluster.approve(request)
        cluster.delete("kiro", f"{databases}/pg").passed()
        cluster.api.wait_gone(f"{claims}/pg-1")
