"""What a signature can open, for how long, and what stays closed."""

from dataclasses import replace

import pytest

from countersign.api.names import ALL_AGENTS, LABEL_ACCOUNTS
from countersign.decision.open_requests import why_not_needed
from countersign.decision.request import Operation
from countersign.decision.response import Reason
from tests.agent_rules._approved_access import MAIN, grant
from tests.support.objects import HOUR, MINUTE, user
from tests.support.replicas import KIRO_USER, Story, request_in
from tests.support.world import World


@pytest.fixture
def story():
    made = Story()
    grant(made, "persistentvolumeclaims", "delete")
    made.world.put(
        "/api/v1/namespaces/payments/pods/app",
        {"metadata": {"uid": "pod-1"}, "spec": {"serviceAccountName": "cleaner"}},
    )
    return made


def ask(story, operation, resource, name, new, *, by=KIRO_USER, namespace="payments"):
    plural, _, part = resource.partition("/")
    request = story.world.review(by, Operation(operation), plural, name, namespace=namespace)
    return story.main.ask(replace(request, subresource=part, object=new), rules=True)


def enter(story, by=KIRO_USER, way="exec", **more):
    return ask(story, "CONNECT", f"pods/{way}", "app", {}, by=by, **more)


def token(story, by=KIRO_USER, **spec):
    return ask(
        story,
        "CREATE",
        "serviceaccounts/token",
        "cleaner",
        {"spec": {"audiences": ["api"], "expirationSeconds": 3600, **spec}},
        by=by,
    )


def run(story, by=KIRO_USER, name="job", **spec):
    pod = {
        "serviceAccountName": "cleaner",
        "containers": [MAIN],
        "volumes": [{"name": "a", "emptyDir": {}}],
        **spec,
    }
    return ask(
        story,
        "CREATE",
        "pods",
        name,
        {"metadata": {"name": name or "job-x", "generateName": "job-"}, "spec": pod},
        by=by,
    )


each_deed = pytest.mark.parametrize("deed", [enter, token, run])


@each_deed
def test_it_waits_for_a_second_human_and_then_passes_for_this_agent_for_an_hour(story, deed):
    story.change("protectedenvironments", "default", approvals={"useWithin": "8h"})
    name = request_in(deed(story))
    [request] = story.world.requests()
    assert (
        "the ServiceAccount cleaner, which may delete persistentvolumeclaims in payments"
        in request.change.lines[0]
    )
    assert not story.sign(name, "alice").allowed
    assert story.sign(name).allowed
    story.wait(HOUR - MINUTE)
    assert deed(story).reason is Reason.APPROVED
    assert deed(story, story.agent("other")).reason is Reason.PENDING
    story.wait(MINUTE)
    assert request_in(deed(story)) != name


@pytest.mark.parametrize(
    ("deed", "resource", "digest"),
    [
        (enter, "pods/exec", "18b1438f19a10f8e2aa89bccd1ab23b7abc40df0c3993f35ba87beda7d2ae06c"),
        (
            token,
            "serviceaccounts/token",
            "b6bcab58babf21b9de1c1eb80c39b7ff1486777306024ecb5d6b33aecbc1162a",
        ),
        (run, "pods/run", "82c70198faeb4d1073652e47b48b7b1c0ebc321eb53d643d3341d7e18c7606e1"),
    ],
)
def test_golden_vectors(story, deed, resource, digest):
    """Signatures cannot be migrated: never change these."""
    deed(story)
    [request] = story.world.requests()
    assert (request.operation, request.target.resource, request.change.new) == (
        "CREATE",
        resource,
        f"sha256:{digest}",
    )


@pytest.mark.parametrize(
    "other",
    [
        {"name": "second"},
        {"containers": [MAIN | {"image": "tools:2"}]},
        {"containers": [MAIN | {"args": ["--all"]}]},
        {"containers": [MAIN | {"livenessProbe": {"exec": {"command": ["sh"]}}}]},
        {"containers": [MAIN | {"lifecycle": {"postStart": {"exec": {"command": ["sh"]}}}}]},
        {"containers": [MAIN | {"env": [{"name": "BASH_ENV", "value": "$(wipe)"}]}]},
        {"containers": [MAIN | {"workingDir": "/mine"}]},
        {"containers": [MAIN | {"volumeMounts": [{"name": "a", "mountPath": "/bin"}]}]},
        {"initContainers": [MAIN]},
        {"securityContext": {"runAsUser": 0}},
        {"volumes": [{"name": "kube-api-access-abcde", "secret": {"secretName": "x"}}]},
    ],
)
def test_a_signature_covers_one_workload_whatever_its_parts_are_called(story, other):
    story.sign(request_in(run(story)))
    assert run(
        story, containers=[MAIN | {"name": "x"}], volumes=[{"name": "b", "emptyDir": {}}]
    ).allowed
    assert run(story, **other).reason is Reason.PENDING
    assert run(story, hostPID=True).reason is Reason.FORBIDDEN
    assert "Set metadata.name" in run(story, name="").message
    assert not token(story).allowed


def test_a_signature_covers_one_audience_and_an_hour(story):
    story.sign(request_in(token(story)))
    assert token(story, expirationSeconds=600).allowed
    assert token(story, audiences=["cloud"]).reason is Reason.PENDING
    assert "--duration=1h" in token(story, expirationSeconds=3607).message
    metadata = {"annotations": {"kubernetes.io/service-account.name": "cleaner"}}
    assert (
        "never expires"
        in ask(
            story,
            "CREATE",
            "secrets",
            "x",
            {"metadata": metadata, "type": "kubernetes.io/service-account-token"},
        ).message
    )


def test_a_signature_covers_one_pod_and_not_its_successor(story):
    story.sign(request_in(enter(story)))
    assert enter(story, way="attach").allowed
    story.world.update(
        "pods", "app", lambda pod: pod["metadata"].update(uid="pod-2"), namespace="payments"
    )
    assert enter(story).reason is Reason.PENDING


FURTHER = {
    "everywhere": ("namespaces", "delete", ""),
    "kube-system": ("pods", "create", "kube-system"),
    "impersonation": ("serviceaccounts", "impersonate", "payments"),
    "tokens": ("serviceaccounts/token", "create", "payments"),
}


@each_deed
@pytest.mark.parametrize("remembered", [True, False])
@pytest.mark.parametrize(("resource", "verb", "within"), FURTHER.values(), ids=FURTHER)
def test_what_leads_further_is_closed_also_after_a_signature(
    story, deed, remembered, resource, verb, within
):
    story.sign(request_in(deed(story)))
    if not remembered:
        story.main.rights.world = World()
        story.main.rights.world.objects = dict(story.world.objects)
    grant(story, resource, verb, within=within)
    answer = deed(story)
    assert answer.reason is Reason.FORBIDDEN
    assert "kubectl " in answer.message


@each_deed
@pytest.mark.parametrize("neighbour", ["an operator", "an agent"])
def test_a_neighbour_that_leads_further_closes_it_too(story, deed, neighbour):
    if neighbour == "an agent":
        story.agent(
            "other", subjects=[{"kind": "ServiceAccount", "namespace": "payments", "name": "other"}]
        )
    else:
        grant(story, "namespaces", "delete", within="", account="operator")
    assert deed(story).reason is Reason.FORBIDDEN
    assert story.world.requests() == []


def test_outside_of_all_environments_the_people_of_default_sign(story):
    story.world.create(
        "pods", "app", namespace="kube-system", spec={"serviceAccountName": "coredns"}
    )
    name = request_in(enter(story, namespace="kube-system"))
    assert why_not_needed(story.world.requests()[0], story.world.snapshot()) == ""
    story.sign(name)
    assert enter(story, namespace="kube-system").allowed


@pytest.mark.parametrize(
    "spec",
    [
        {"volumes": [{"secret": {}}]},
        {"volumes": [{"projected": {"sources": [{"secret": {}}]}}]},
        {"containers": [{"envFrom": [{"secretRef": {}}]}]},
        {"containers": [{"env": [{"valueFrom": {"secretKeyRef": {}}}]}]},
    ],
)
def test_next_to_the_clusters_controllers_a_pod_with_a_secret_is_closed(story, spec):
    story.world.create("pods", "app", namespace="kube-system", spec=spec)
    assert enter(story, namespace="kube-system").reason is Reason.FORBIDDEN


@each_deed
def test_an_unregistered_account_among_agents_is_held_too(story, deed):
    story.main.state.freeze()
    story.namespace("agents", labels={LABEL_ACCOUNTS: ALL_AGENTS})
    assert "register you" in deed(story, user("system:serviceaccount:agents:stranger")).message
    assert deed(story, user("erin@example.com")).allowed


@each_deed
def test_without_the_roles_nothing_passes(story, deed):
    story.main.rights.fault = "forbidden"
    assert deed(story).reason is Reason.UNABLE


@each_deed
def test_audit_mode_only_records(story, deed):
    story.change("protectedenvironments", "default", mode="Audit")
    assert deed(story).reason is Reason.AUDIT


def test_a_request_without_a_rule_is_refused(story):
    assert (
        ask(story, "CREATE", "configmaps", "x", {"metadata": {"name": "x"}}).reason
        is Reason.UNKNOWN
    )


def test_refusals_are_counted_by_rule(story):
    assert run(story, hostPID=True).chain["rule"] == "NodeAccess"
    assert (
        story.main.metrics.registry.get_sample_value(
            "countersign_rule_refusals_total", {"rule": "NodeAccess"}
        )
        == 1
    )
