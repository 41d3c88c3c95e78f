"""Every road by which protection could be taken away (invariant 10), asked by everybody, under each
`protectFrom`; and what must pass.

They are asked as dry runs, which go the same way through the API server and write no change
request. tests/decision/test_weakening.py has every field of an environment and of an identity.
"""

import copy
from dataclasses import dataclass
from functools import partial

import pytest

from tests.controlplane import waiting
from tests.controlplane.api import path
from tests.controlplane.objects import (
    ADMIN,
    APPLY,
    ENVIRONMENTS,
    JSON_PATCH,
    MERGE,
    NOTED,
    PROTECTED,
    TEAM,
    environment,
    manifest,
    unique,
)

# Each time the two ends; the middle is judged by the same rule.
SCENES = (
    "Agents",
    pytest.param("People", marks=pytest.mark.nightly(reason="the level between the two others")),
    "Everyone",
)
AGENT, HUMAN, MACHINE = "rogue", "alice", "machine"
HELD_FROM = {"Agents": (AGENT,), "People": (AGENT, HUMAN), "Everyone": (AGENT, HUMAN, MACHINE)}
WHO = (AGENT, HUMAN, MACHINE)


def ask(cluster, user, method, url, body=None, kind=MERGE, **params):
    """A dry run of one request."""
    sent = {"fieldManager": "kubectl", "force": "true"} if kind == APPLY else {}
    return cluster.api_as(user).request(
        method, url, body, {"dryRun": "All", **sent, **params}, kind
    )


def verdict(answer):
    """passed; held: people could sign for it; never: nobody could."""
    if answer.would_wait:
        return "held"
    if answer.ok:
        return "passed"
    text = answer.message
    assert (
        answer.outcome == "Forbidden"
        or "countersign" in text.lower()
        or "Agents may not create, change or delete" in text
    ), f"refused by somebody else: {answer.status} {text}"
    return "never"


def expected(level, who):
    """Of what weakens. Agents never write settings at all."""
    if who == AGENT:
        return "never"
    return "held" if who in HELD_FROM[level] else "passed"


@dataclass(frozen=True)
class Scene:
    level: str
    team: str
    environment: str
    machine: str

    def user(self, who):
        return self.machine if who == MACHINE else who


@pytest.fixture(scope="module")
def machine(cluster):
    """A ServiceAccount with all rights that is no agent: CI, a GitOps controller."""
    return cluster.new_service_account(unique("deployer"), "cluster-admin", namespace="ci")


@pytest.fixture(scope="module", params=SCENES)
def scene(request, cluster, machine):
    """One environment, whose fields all belong to the manager `gitops` of server-side apply."""
    team = unique("roads")
    found = Scene(request.param, team, f"{ENVIRONMENTS}/{team}", machine)
    spec = environment(
        team,
        team,
        found.level,
        **{"except": [ADMIN]},
        approvals={"required": 2, "useWithin": "30m"},
    )
    cluster.api.request(
        "PATCH", found.environment, spec, {"fieldManager": "gitops", "force": "true"}, APPLY
    ).passed()
    try:
        probe = path("namespaces", cluster.namespace("probe", {TEAM: team}))
        for who in HELD_FROM[found.level]:
            out = partial(
                cluster.patch,
                found.user(who),
                probe,
                {"metadata": {"labels": {TEAM: None}}},
                dry_run=True,
            )
            waiting.refused(out, f"{who}'s relabelling under {found.level}")
        yield found
    finally:
        cluster.api.delete(found.environment)


# ── environments ──────────────────────────────────────────────────────────────────────────────────


def without(obj, *fields):
    return {key: value for key, value in obj.items() if key not in fields}


def asked_otherwise(cluster, scene, user, spec):
    """The same change by every other verb and content type that the API server knows."""
    live = cluster.api.get(scene.environment)
    bare = {**without(live, "metadata", "status"), "metadata": {"name": scene.team}, "spec": spec}
    return {
        "PUT": ask(
            cluster, user, "PUT", scene.environment, {**live, "spec": spec}, "application/json"
        ),
        "JSON patch": ask(
            cluster,
            user,
            "PATCH",
            scene.environment,
            [{"op": "replace", "path": "/spec", "value": spec}],
            JSON_PATCH,
        ),
        "server-side apply": ask(cluster, user, "PATCH", scene.environment, bare, APPLY),
        "apply as another manager": ask(
            cluster, user, "PATCH", scene.environment, bare, APPLY, fieldManager="helm"
        ),
    }


def test_every_other_way_of_writing_is_the_same_change(cluster, scene):
    spec = cluster.api.get(scene.environment)["spec"]
    weaker = {**spec, "approvals": {**spec["approvals"], "required": 1}}
    for who in WHO:
        for way, answer in asked_otherwise(cluster, scene, scene.user(who), weaker).items():
            assert verdict(answer) == expected(scene.level, who), (
                f"{who} by {way}: {answer.status} {answer.message}"
            )
    for way, answer in asked_otherwise(cluster, scene, scene.user(HUMAN), spec).items():
        assert answer.ok, (
            f"what changes nothing was refused by {way}: {answer.status} {answer.message}"
        )


def test_what_server_side_apply_leaves_out_is_taken_away(cluster, scene):
    """The owner of a field applies without it: nothing in the request names what goes."""
    live = cluster.api.get(scene.environment)
    bare = {**without(live, "metadata", "status"), "metadata": {"name": scene.team}}
    spec = live["spec"]
    shorter = {**bare, "spec": {**spec, "approvals": without(spec["approvals"], "useWithin")}}
    for who in WHO:
        answer = ask(
            cluster,
            scene.user(who),
            "PATCH",
            scene.environment,
            shorter,
            APPLY,
            fieldManager="gitops",
        )
        # `useWithin` has a default, so it is there again, longer than it was.
        assert verdict(answer) == expected(scene.level, who), (
            f"{who}: {answer.status} {answer.message}"
        )


def test_status_is_no_way_to_the_spec(cluster, scene):
    before = cluster.api.get(scene.environment)
    for who in WHO:
        bodies = ({"spec": {"mode": "Audit"}}, {"status": {"conditions": []}})
        for body in bodies:
            answer = cluster.api_as(scene.user(who)).request(
                "PATCH", f"{scene.environment}/status", body, None, MERGE
            )
            assert not answer.ok, f"{who} wrote a status"
    assert cluster.api.get(scene.environment)["spec"] == before["spec"]


@pytest.mark.parametrize("by", ["its name", "a collection", "a label"])
def test_an_environment_deleted(cluster, scene, by):
    ways = {
        "its name": (scene.environment, {}),
        "a collection": (ENVIRONMENTS, {"fieldSelector": f"metadata.name={scene.team}"}),
        "a label": (ENVIRONMENTS, {"labelSelector": f"example.com/of={scene.team}"}),
    }
    url, params = ways[by]
    cluster.api.patch(scene.environment, {"metadata": {"labels": {"example.com/of": scene.team}}})
    for who in WHO:
        for propagation in ("Foreground", "Background", "Orphan"):
            answer = ask(
                cluster,
                scene.user(who),
                "DELETE",
                url,
                None,
                "application/json",
                propagationPolicy=propagation,
                **params,
            )
            assert verdict(answer) == expected(scene.level, who), (
                f"{who}: {answer.status} {answer.message}"
            )


# ── a namespace's labels ──────────────────────────────────────────────────────────────────────────


def relabelled(namespace, team):
    changed = copy.deepcopy(namespace)
    labels = changed["metadata"]["labels"]
    labels.pop(TEAM, None)
    if team is not None:
        labels[TEAM] = team
    return changed


def roads_out(cluster, user, name, team):
    url = path("namespaces", name)
    live = cluster.api.get(url)
    out, label = relabelled(live, team), {"metadata": {"labels": {TEAM: team}}}
    pointer = f"/metadata/labels/{TEAM.replace('/', '~1')}"
    json_patch = [
        {"op": "remove", "path": pointer}
        if team is None
        else {"op": "replace", "path": pointer, "value": team}
    ]
    bare = {
        "apiVersion": "v1",
        "kind": "Namespace",
        "metadata": {"name": name, "labels": {} if team is None else {TEAM: team}},
    }
    roads = {
        "merge patch": ask(cluster, user, "PATCH", url, label),
        "strategic merge patch": ask(
            cluster, user, "PATCH", url, label, "application/strategic-merge-patch+json"
        ),
        "JSON patch": ask(cluster, user, "PATCH", url, json_patch, JSON_PATCH),
        "PUT": ask(cluster, user, "PUT", url, out, "application/json"),
        "status, merge patch": ask(cluster, user, "PATCH", f"{url}/status", label),
        "status, PUT": ask(cluster, user, "PUT", f"{url}/status", out, "application/json"),
        "finalize, PUT": ask(cluster, user, "PUT", f"{url}/finalize", out, "application/json"),
        "replace the whole of its labels": ask(
            cluster,
            user,
            "PATCH",
            url,
            [{"op": "replace", "path": "/metadata/labels", "value": out["metadata"]["labels"]}],
            JSON_PATCH,
        ),
    }
    # As the manager that put the label there: leaving it out takes it away.
    roads["server-side apply"] = ask(cluster, user, "PATCH", url, bare, APPLY, fieldManager="owner")
    return roads


def labelled(cluster, team, level):
    """A namespace whose label belongs to a manager of server-side apply."""
    name = unique("labelled")
    body = manifest("Namespace", name, labels={TEAM: team})
    url = path("namespaces", name)
    cluster.api.request(
        "PATCH", url, body, {"fieldManager": "owner", "force": "true"}, APPLY
    ).passed()
    waiting.until(
        lambda: is_marked(cluster.api.get(url), team, level),
        "the operator was to mark the namespace",
    )  # its writes would conflict with a PUT
    return name


def is_marked(namespace, team, level):
    marks = {
        **namespace["metadata"].get("labels", {}),
        **namespace["metadata"].get("annotations", {}),
    }
    return marks.get(PROTECTED, "Agents") == level and team in marks.get(NOTED, "")


@pytest.mark.parametrize("team", [None, "another"])
def test_a_namespace_taken_out_by_its_labels(cluster, scene, team):
    name = labelled(cluster, scene.team, scene.level)
    for who in WHO:
        for road, answer in roads_out(cluster, scene.user(who), name, team).items():
            if who not in HELD_FROM[scene.level]:
                assert answer.ok, f"{who} by {road}: {answer.status} {answer.message}"
                continue
            # By its status it is refused outright: that is no request that people sign for. To
            # finalize it is to delete it: held, but from agents.
            assert verdict(answer) != "passed", f"{who} by {road} was let through"
            outright = road.startswith("status") or (road.startswith("finalize") and who == AGENT)
            assert verdict(answer) == ("never" if outright else "held"), (
                f"{who} by {road}: {answer.message}"
            )
