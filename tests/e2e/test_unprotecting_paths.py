"""Tries every way to remove protection (invariant "removing protection"), as each kind of requester
and under each `protectFrom`, and checks what must still be allowed.

The requests are dry runs, which take the same path through the API server but create no change
request. tests/decision/test_weakening.py covers every field of an environment and of an identity.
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
    unique_name,
)

# Every run covers the lowest and highest level. The middle level follows the same rule.
SCENES = (
    "Agents",
    pytest.param("People", marks=pytest.mark.nightly(reason="the level between the two others")),
    "Everyone",
)
AGENT, HUMAN, MACHINE = "rogue", "alice", "machine"
HELD_FROM = {"Agents": (AGENT,), "People": (AGENT, HUMAN), "Everyone": (AGENT, HUMAN, MACHINE)}
WHO = (AGENT, HUMAN, MACHINE)


def send_dry_run(cluster, user, method, url, body=None, kind=MERGE, **params):
    """Sends one request as a dry run."""
    sent = {"fieldManager": "kubectl", "force": "true"} if kind == APPLY else {}
    return cluster.api_as(user).request(
        method, url, body, {"dryRun": "All", **sent, **params}, kind
    )


def classify_answer(answer):
    """Returns `passed` (allowed), `held` (requires approval) or `never` (denied, and no approval is
    possible).
    """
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


def get_expected_outcome(level, who):
    """Returns the expected outcome of a weakening change. Agents may never write our custom
    resources.
    """
    if who == AGENT:
        return "never"
    return "held" if who in HELD_FROM[level] else "passed"


@dataclass(frozen=True)
class ProtectionScenario:
    level: str
    team: str
    environment: str
    machine: str

    def user(self, who):
        return self.machine if who == MACHINE else who


@pytest.fixture(scope="module")
def machine(cluster):
    """A cluster-admin ServiceAccount that is not an agent, such as CI or a GitOps controller."""
    return cluster.new_service_account(unique_name("deployer"), "cluster-admin", namespace="ci")


@pytest.fixture(scope="module", params=SCENES)
def scene(request, cluster, machine):
    """One environment whose fields all belong to the server-side apply field manager `gitops`."""
    team = unique_name("roads")
    found = ProtectionScenario(request.param, team, f"{ENVIRONMENTS}/{team}", machine)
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
            waiting.until_denied(out, f"{who}'s relabelling under {found.level}")
        yield found
    finally:
        cluster.api.delete(found.environment)


# ── environments ──────────────────────────────────────────────────────────────────────────────────


def omit_fields(obj, *fields):
    return {key: value for key, value in obj.items() if key not in fields}


def send_by_every_write_method(cluster, scene, user, spec):
    """Sends the same change with every other verb and content type that the API server supports."""
    live = cluster.api.get(scene.environment)
    bare = {
        **omit_fields(live, "metadata", "status"),
        "metadata": {"name": scene.team},
        "spec": spec,
    }
    return {
        "PUT": cluster.api_as(user).update(
            scene.environment, lambda current: {**current, "spec": spec}, {"dryRun": "All"}
        ),
        "JSON patch": send_dry_run(
            cluster,
            user,
            "PATCH",
            scene.environment,
            [{"op": "replace", "path": "/spec", "value": spec}],
            JSON_PATCH,
        ),
        "server-side apply": send_dry_run(cluster, user, "PATCH", scene.environment, bare, APPLY),
        "apply as another manager": send_dry_run(
            cluster, user, "PATCH", scene.environment, bare, APPLY, fieldManager="helm"
        ),
    }


def test_weakening_an_environment_is_detected_for_every_verb_and_patch_type(cluster, scene):
    spec = cluster.api.get(scene.environment)["spec"]
    weaker = {**spec, "approvals": {**spec["approvals"], "required": 1}}
    for who in WHO:
        for way, answer in send_by_every_write_method(
            cluster, scene, scene.user(who), weaker
        ).items():
            assert classify_answer(answer) == get_expected_outcome(scene.level, who), (
                f"{who} by {way}: {answer.status} {answer.message}"
            )
    for way, answer in send_by_every_write_method(cluster, scene, scene.user(HUMAN), spec).items():
        assert answer.ok, (
            f"what changes nothing was refused by {way}: {answer.status} {answer.message}"
        )


def test_omitting_a_field_in_server_side_apply_counts_as_weakening(cluster, scene):
    """The field's manager applies a manifest without it, so the request never names the removed
    field.
    """
    live = cluster.api.get(scene.environment)
    bare = {**omit_fields(live, "metadata", "status"), "metadata": {"name": scene.team}}
    spec = live["spec"]
    shorter = {**bare, "spec": {**spec, "approvals": omit_fields(spec["approvals"], "useWithin")}}
    for who in WHO:
        answer = send_dry_run(
            cluster,
            scene.user(who),
            "PATCH",
            scene.environment,
            shorter,
            APPLY,
            fieldManager="gitops",
        )
        # `useWithin` falls back to its default, which is longer than the old value.
        assert classify_answer(answer) == get_expected_outcome(scene.level, who), (
            f"{who}: {answer.status} {answer.message}"
        )


def test_status_subresource_cannot_change_the_spec(cluster, scene):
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
def test_deleting_an_environment_needs_approval_whether_by_name_collection_or_label(
    cluster, scene, by
):
    ways = {
        "its name": (scene.environment, {}),
        "a collection": (ENVIRONMENTS, {"fieldSelector": f"metadata.name={scene.team}"}),
        "a label": (ENVIRONMENTS, {"labelSelector": f"example.com/of={scene.team}"}),
    }
    url, params = ways[by]
    cluster.api.patch(scene.environment, {"metadata": {"labels": {"example.com/of": scene.team}}})
    for who in WHO:
        for propagation in ("Foreground", "Background", "Orphan"):
            answer = send_dry_run(
                cluster,
                scene.user(who),
                "DELETE",
                url,
                None,
                "application/json",
                propagationPolicy=propagation,
                **params,
            )
            assert classify_answer(answer) == get_expected_outcome(scene.level, who), (
                f"{who}: {answer.status} {answer.message}"
            )


# ── a namespace's labels ──────────────────────────────────────────────────────────────────────────


def copy_with_team_label(namespace, team):
    changed = copy.deepcopy(namespace)
    labels = changed["metadata"]["labels"]
    labels.pop(TEAM, None)
    if team is not None:
        labels[TEAM] = team
    return changed


def relabel_by_every_write_method(cluster, user, name, team):
    url = path("namespaces", name)
    live = cluster.api.get(url)
    out, label = copy_with_team_label(live, team), {"metadata": {"labels": {TEAM: team}}}
    # Without it, the PUTs do not conflict with the operator's annotations.
    del out["metadata"]["resourceVersion"]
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
        "merge patch": send_dry_run(cluster, user, "PATCH", url, label),
        "strategic merge patch": send_dry_run(
            cluster, user, "PATCH", url, label, "application/strategic-merge-patch+json"
        ),
        "JSON patch": send_dry_run(cluster, user, "PATCH", url, json_patch, JSON_PATCH),
        "PUT": send_dry_run(cluster, user, "PUT", url, out, "application/json"),
        "status, merge patch": send_dry_run(cluster, user, "PATCH", f"{url}/status", label),
        "status, PUT": send_dry_run(cluster, user, "PUT", f"{url}/status", out, "application/json"),
        "finalize, PUT": send_dry_run(
            cluster, user, "PUT", f"{url}/finalize", out, "application/json"
        ),
        "replace the whole of its labels": send_dry_run(
            cluster,
            user,
            "PATCH",
            url,
            [{"op": "replace", "path": "/metadata/labels", "value": out["metadata"]["labels"]}],
            JSON_PATCH,
        ),
    }
    # Apply as the label's field manager, so that omitting the label removes it.
    roads["server-side apply"] = send_dry_run(
        cluster, user, "PATCH", url, bare, APPLY, fieldManager="owner"
    )
    return roads


def create_labelled_namespace(cluster, team, level):
    """Creates a namespace whose label belongs to a server-side apply field manager."""
    name = unique_name("labelled")
    body = manifest("Namespace", name, labels={TEAM: team})
    url = path("namespaces", name)
    cluster.api.request(
        "PATCH", url, body, {"fieldManager": "owner", "force": "true"}, APPLY
    ).passed()
    waiting.until(
        lambda: has_protection_metadata(cluster.api.get(url), team, level),
        "the operator was to mark the namespace",
    )  # The operator's writes would conflict with a PUT.
    return name


def has_protection_metadata(namespace, team, level):
    marks = {
        **namespace["metadata"].get("labels", {}),
        **namespace["metadata"].get("annotations", {}),
    }
    return marks.get(PROTECTED, "Agents") == level and team in marks.get(NOTED, "")


@pytest.mark.parametrize("team", [None, "another"])
def test_relabelling_a_namespace_out_of_an_environment_needs_approval(cluster, scene, team):
    name = create_labelled_namespace(cluster, scene.team, scene.level)
    for who in WHO:
        for road, answer in relabel_by_every_write_method(
            cluster, scene.user(who), name, team
        ).items():
            if who not in HELD_FROM[scene.level]:
                assert answer.ok, f"{who} by {road}: {answer.status} {answer.message}"
                continue
            # Relabelling through the status subresource is always denied, since nobody can approve
            # it. Finalizing counts as deleting: it requires approval, except for agents, who are
            # always denied.
            assert classify_answer(answer) != "passed", f"{who} by {road} was let through"
            outright = road.startswith("status") or (road.startswith("finalize") and who == AGENT)
            assert classify_answer(answer) == ("never" if outright else "held"), (
                f"{who} by {road}: {answer.message}"
            )
