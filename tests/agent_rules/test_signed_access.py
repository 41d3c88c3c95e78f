"""Which access to a privileged ServiceAccount reviewers can approve, for how long, and which access
stays forbidden.
"""

from dataclasses import replace

import pytest

from countersign.api.names import ALL_AGENTS, LABEL_ACCOUNTS
from countersign.decision.open_requests import explain_why_approval_is_no_longer_needed
from countersign.decision.request import Operation
from countersign.decision.response import Reason
from tests.agent_rules._approved_access import MAIN, grant_permission
from tests.support.objects import HOUR, MINUTE, build_user_info
from tests.support.replicas import KIRO_USER, WebhookScenario, get_change_request_name
from tests.support.world import InMemoryCluster


@pytest.fixture
def story():
    made = WebhookScenario()
    grant_permission(made, "persistentvolumeclaims", "delete")
    made.world.put(
        "/api/v1/namespaces/payments/pods/app",
        {"metadata": {"uid": "pod-1"}, "spec": {"serviceAccountName": "cleaner"}},
    )
    return made


def send_request(story, operation, resource, name, new, *, by=KIRO_USER, namespace="payments"):
    plural, _, part = resource.partition("/")
    request = story.world.build_admission_request(
        by, Operation(operation), plural, name, namespace=namespace
    )
    return story.main.ask(replace(request, subresource=part, object=new), rules=True)


def request_exec(story, by=KIRO_USER, subresource="exec", **more):
    return send_request(story, "CONNECT", f"pods/{subresource}", "app", {}, by=by, **more)


def request_token(story, by=KIRO_USER, **spec):
    return send_request(
        story,
        "CREATE",
        "serviceaccounts/token",
        "cleaner",
        {"spec": {"audiences": ["api"], "expirationSeconds": 3600, **spec}},
        by=by,
    )


def request_workload(story, by=KIRO_USER, name="job", **spec):
    pod = {
        "serviceAccountName": "cleaner",
        "containers": [MAIN],
        "volumes": [{"name": "a", "emptyDir": {}}],
        **spec,
    }
    return send_request(
        story,
        "CREATE",
        "pods",
        name,
        {"metadata": {"name": name or "job-x", "generateName": "job-"}, "spec": pod},
        by=by,
    )


for_each_access_request = pytest.mark.parametrize(
    "request_access", [request_exec, request_token, request_workload]
)


@for_each_access_request
def test_privileged_access_requires_an_approval_that_lasts_one_hour_for_one_agent(
    story, request_access
):
    story.update_spec("protectedenvironments", "default", approvals={"useWithin": "8h"})
    name = get_change_request_name(request_access(story))
    [request] = story.world.list_change_requests()
    assert (
        "the ServiceAccount cleaner, which may delete persistentvolumeclaims in payments"
        in request.change.lines[0]
    )
    assert not story.sign(name, "alice").allowed
    assert story.sign(name).allowed
    story.wait(HOUR - MINUTE)
    assert request_access(story).reason is Reason.APPROVED
    assert request_access(story, story.add_agent("other")).reason is Reason.PENDING
    story.wait(MINUTE)
    assert get_change_request_name(request_access(story)) != name


@pytest.mark.parametrize(
    ("request_access", "resource", "digest"),
    [
        (
            request_exec,
            "pods/exec",
            "18b1438f19a10f8e2aa89bccd1ab23b7abc40df0c3993f35ba87beda7d2ae06c",
        ),
        (
            request_token,
            "serviceaccounts/token",
            "b6bcab58babf21b9de1c1eb80c39b7ff1486777306024ecb5d6b33aecbc1162a",
        ),
        (
            request_workload,
            "pods/run",
            "82c70198faeb4d1073652e47b48b7b1c0ebc321eb53d643d3341d7e18c7606e1",
        ),
    ],
)
def test_privileged_access_request_hashes_match_the_known_test_vectors(
    story, request_access, resource, digest
):
    """Never change these digests, because existing signatures cannot be migrated."""
    request_access(story)
    [request] = story.world.list_change_requests()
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
def test_approval_covers_one_workload_regardless_of_container_and_volume_names(story, other):
    story.sign(get_change_request_name(request_workload(story)))
    assert request_workload(
        story, containers=[MAIN | {"name": "x"}], volumes=[{"name": "b", "emptyDir": {}}]
    ).allowed
    assert request_workload(story, **other).reason is Reason.PENDING
    assert request_workload(story, hostPID=True).reason is Reason.FORBIDDEN
    assert "Set metadata.name" in request_workload(story, name="").message
    assert not request_token(story).allowed


def test_token_approval_covers_one_audience_and_at_most_an_hour(story):
    story.sign(get_change_request_name(request_token(story)))
    assert request_token(story, expirationSeconds=600).allowed
    assert request_token(story, audiences=["cloud"]).reason is Reason.PENDING
    assert "--duration=1h" in request_token(story, expirationSeconds=3607).message
    metadata = {"annotations": {"kubernetes.io/service-account.name": "cleaner"}}
    assert (
        "never expires"
        in send_request(
            story,
            "CREATE",
            "secrets",
            "x",
            {"metadata": metadata, "type": "kubernetes.io/service-account-token"},
        ).message
    )


def test_exec_approval_covers_one_pod_and_not_its_replacement(story):
    story.sign(get_change_request_name(request_exec(story)))
    assert request_exec(story, subresource="attach").allowed
    story.world.update(
        "pods", "app", lambda pod: pod["metadata"].update(uid="pod-2"), namespace="payments"
    )
    assert request_exec(story).reason is Reason.PENDING


ESCALATING_PERMISSIONS = {
    "everywhere": ("namespaces", "delete", ""),
    "kube-system": ("pods", "create", "kube-system"),
    "impersonation": ("serviceaccounts", "impersonate", "payments"),
    "tokens": ("serviceaccounts/token", "create", "payments"),
}


@for_each_access_request
@pytest.mark.parametrize("remembered", [True, False])
@pytest.mark.parametrize(
    ("resource", "verb", "within"), ESCALATING_PERMISSIONS.values(), ids=ESCALATING_PERMISSIONS
)
def test_using_a_service_account_that_could_escalate_further_is_denied_even_after_approval(
    story, request_access, remembered, resource, verb, within
):
    story.sign(get_change_request_name(request_access(story)))
    if not remembered:
        story.main.rbac_watches.world = InMemoryCluster()
        story.main.rbac_watches.world.objects = dict(story.world.objects)
    grant_permission(story, resource, verb, within=within)
    answer = request_access(story)
    assert answer.reason is Reason.FORBIDDEN
    assert "kubectl " in answer.message


@for_each_access_request
@pytest.mark.parametrize("neighbour", ["an operator", "an agent"])
def test_access_is_forbidden_if_another_account_in_the_namespace_could_escalate(
    story, request_access, neighbour
):
    if neighbour == "an agent":
        story.add_agent(
            "other", subjects=[{"kind": "ServiceAccount", "namespace": "payments", "name": "other"}]
        )
    else:
        grant_permission(story, "namespaces", "delete", within="", account="operator")
    assert request_access(story).reason is Reason.FORBIDDEN
    assert story.world.list_change_requests() == []


def test_default_environment_governs_privileged_access_in_namespaces_of_no_environment(story):
    story.world.create(
        "pods", "app", namespace="kube-system", spec={"serviceAccountName": "coredns"}
    )
    name = get_change_request_name(request_exec(story, namespace="kube-system"))
    assert (
        explain_why_approval_is_no_longer_needed(
            story.world.list_change_requests()[0], story.world.snapshot()
        )
        == ""
    )
    story.sign(name)
    assert request_exec(story, namespace="kube-system").allowed


@pytest.mark.parametrize(
    "spec",
    [
        {"volumes": [{"secret": {}}]},
        {"volumes": [{"projected": {"sources": [{"secret": {}}]}}]},
        {"containers": [{"envFrom": [{"secretRef": {}}]}]},
        {"containers": [{"env": [{"valueFrom": {"secretKeyRef": {}}}]}]},
    ],
)
def test_exec_into_a_kube_system_pod_with_a_secret_is_forbidden(story, spec):
    story.world.create("pods", "app", namespace="kube-system", spec=spec)
    assert request_exec(story, namespace="kube-system").reason is Reason.FORBIDDEN


@for_each_access_request
def test_using_an_unregistered_service_account_in_an_agent_namespace_is_denied(
    story, request_access
):
    story.main.state.freeze()
    story.add_namespace("agents", labels={LABEL_ACCOUNTS: ALL_AGENTS})
    assert (
        "register you"
        in request_access(story, build_user_info("system:serviceaccount:agents:stranger")).message
    )
    assert request_access(story, build_user_info("erin@example.com")).allowed


@for_each_access_request
def test_access_is_denied_when_rbac_cannot_be_read(story, request_access):
    story.main.rbac_watches.fault = "forbidden"
    assert request_access(story).reason is Reason.UNABLE


@for_each_access_request
def test_privileged_access_is_allowed_and_logged_in_audit_mode(story, request_access):
    story.update_spec("protectedenvironments", "default", mode="Audit")
    assert request_access(story).reason is Reason.AUDIT


def test_webhook_denies_a_request_that_reaches_it_but_matches_no_agent_rule(story):
    assert (
        send_request(story, "CREATE", "configmaps", "x", {"metadata": {"name": "x"}}).reason
        is Reason.UNKNOWN
    )


def test_denial_metric_is_labelled_with_the_agent_rule_that_denied(story):
    assert request_workload(story, hostPID=True).log_fields["rule"] == "NodeAccess"
    assert (
        story.main.metrics.registry.get_sample_value(
            "countersign_rule_refusals_total", {"rule": "NodeAccess"}
        )
        == 1
    )


def test_pending_requests_for_access_count_towards_the_limit(story):
    """Their targets are no stored objects, which must not make them look deleted."""
    story.main = story.add_replica(max_open_requests=1)
    assert request_exec(story).reason is Reason.PENDING
    assert request_token(story).reason is Reason.LIMITED
