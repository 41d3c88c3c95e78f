"""A requester may delete what they created recently. Deleting older objects, or objects that others
created, requires approval.
"""

import pytest

from countersign.api.names import LABEL_KEPT
from countersign.api.retained_volumes import RetentionAnnotation
from countersign.decision.request import Operation
from countersign.decision.response import Reason
from countersign.kube.api import ApiError
from tests.support.authenticator import SoftwareAuthenticator
from tests.support.objects import HOUR, MINUTE, build_user_info
from tests.support.oddities import keep_only_metadata
from tests.support.replicas import KIRO_USER, WebhookScenario, get_change_request_name
from tests.support.world import build_api_path
from tests.webhook._reviews import SECOND, request_and_approve_deletion, set_owner_reference
from tests.webhook._workloads import (
    ERIN,
    build_creator_metadata,
    build_scale_request,
    create_object,
    request_deletion,
    set_pvc_manager,
)

WORKLOAD_AND_ROUTE_KINDS = [
    "deployments",
    "statefulsets",
    "daemonsets",
    "cronjobs",
    "services",
    "ingresses",
    "httproutes",
]


@pytest.fixture
def story():
    """A scenario with one namespace that the agent created, and one that others created."""
    story = WebhookScenario()
    story.update_spec("protectedenvironments", "default", ownWork="1h")
    story.add_namespace("preview", annotations=build_creator_metadata(KIRO_USER)["annotations"])
    return story


@pytest.mark.parametrize("kind", WORKLOAD_AND_ROUTE_KINDS)
def test_deleting_a_workload_or_route_requires_approval_unless_the_agent_created_it(story, kind):
    create_object(story, kind)
    create_object(story, kind, "theirs", by=None)
    create_object(story, kind, "erins", by=ERIN)
    assert request_deletion(story, kind).reason is Reason.OWN_WORK
    assert request_deletion(story, kind, "theirs").reason is Reason.PENDING
    assert request_deletion(story, kind, "erins").reason is Reason.PENDING
    story.wait(HOUR + SECOND)
    assert request_deletion(story, kind).reason is Reason.PENDING


def test_allow_by_one_environment_does_not_skip_anothers_check_of_who_created_the_pvc(story):
    """Until the live read, `default` assumes that a PVC without a created-by annotation is the
    agent's own work, because a StatefulSet's controller may have created it.
    """
    for name in ("data", "signed"):
        create_object(story, "persistentvolumeclaims", name, by=None)
    story.add_environment("trial", mode="Audit")
    assert request_deletion(story, "persistentvolumeclaims", "data").reason is Reason.PENDING
    story.update_spec(
        "protectedenvironments", "trial", mode="Enforce", approvals={"teams": ["sre"]}
    )
    story.update_spec("protectedenvironments", "default", approvals={"teams": ["storage"]})
    story.add_reviewer("dave", teams=["sre"])
    assert story.sign(
        get_change_request_name(request_deletion(story, "persistentvolumeclaims", "signed")), "dave"
    ).allowed
    assert request_deletion(story, "persistentvolumeclaims", "signed").reason is Reason.PENDING, (
        "nobody of the team storage has signed"
    )


def test_if_only_data_is_protected_agent_may_delete_its_namespace_only_without_pvcs(story):
    story.update_spec("protectedenvironments", "default", protect="Data")
    create_object(story, "deployments", by=None)
    assert request_deletion(story, "deployments").reason is Reason.NOT_HELD
    assert story.delete("preview").reason is Reason.OWN_WORK
    create_object(story, "persistentvolumeclaims", "data", within="preview")
    assert story.delete("preview").reason is Reason.PENDING
    assert (
        request_deletion(story, "persistentvolumeclaims", "data", within="preview").reason
        is Reason.PENDING
    )


def test_agents_namespace_needs_approval_if_it_holds_another_users_object_that_owns_data(story):
    story.update_spec("protectedenvironments", "default", protect="Data")
    create_object(story, "deployments", within="preview", by=None)
    assert story.delete("preview").reason is Reason.OWN_WORK
    create_object(story, "kafkatopics", "theirs", within="preview", by=ERIN)
    assert story.delete("preview").reason is Reason.PENDING


@pytest.mark.parametrize("protect", ["Everything", "Data"])
@pytest.mark.parametrize(
    "kind", ["kustomizations", "helmreleases", "applications", "kafkatopics", "things"]
)
def test_agents_namespace_needs_approval_if_it_holds_a_kind_that_always_needs_approval(
    story, kind, protect
):
    listed = [{"group": "example.com", "resource": "things"}]
    story.update_spec("protectedenvironments", "default", protect=protect, resources=listed)
    assert story.delete("preview").reason is Reason.OWN_WORK
    create_object(story, kind, within="preview")
    assert request_deletion(story, kind, within="preview").reason is Reason.PENDING
    assert story.delete("preview").reason is Reason.PENDING


def test_kind_listed_by_an_environment_needs_approval_even_if_the_agent_created_the_object(story):
    story.update_spec(
        "protectedenvironments", "default", resources=[{"group": "apps", "resource": "deployments"}]
    )
    create_object(story, "deployments")
    assert request_deletion(story, "deployments").reason is Reason.PENDING


def test_objects_that_a_person_created_do_not_count_as_created_by_their_agent(story):
    """The person and the agent have the same username. The agent has one more group."""
    story.add_agent("assisted", subjects=[{"kind": "Group", "name": "via-agent"}])
    agent = build_user_info(ERIN.username, "via-agent")
    story.update_spec("protectedenvironments", "default", protectFrom="People")
    story.add_namespace(
        "erins", annotations={"kube-countersign.dev/created-by": f"person:{ERIN.username}"}
    )
    create_object(
        story,
        "deployments",
        **build_creator_metadata(build_user_info(f"person:{ERIN.username}"), "made-by"),
    )
    assert story.delete("erins", by=agent).reason is Reason.PENDING
    assert request_deletion(story, "deployments", by=agent).reason is Reason.PENDING
    assert story.delete("erins", by=ERIN).reason is Reason.OWN_WORK
    assert request_deletion(story, "deployments", by=ERIN).reason is Reason.OWN_WORK


# ── a preview environment with a database ─────────────────────────────────────────────────────────


def create_database(story, manager="kube-controller-manager"):
    """Creates a StatefulSet, and the PVC that its controller would create."""
    create_object(
        story,
        "statefulsets",
        "db",
        within="preview",
        spec={"volumeClaimTemplates": [{"metadata": {"name": "data"}}]},
    )
    create_object(
        story,
        "persistentvolumeclaims",
        "data-db-0",
        within="preview",
        by=None,
        spec={"volumeName": "pv-1"},
    )
    set_pvc_manager(story, "data-db-0", manager, within="preview")
    story.world.create("persistentvolumes", "pv-1", spec={})


def let_statefulset_own_pvc(story):
    """Its controller does that with `whenDeleted: Delete`, whoever has created the PVC."""
    uid = story.world.get("statefulsets", "db", namespace="preview")["metadata"]["uid"]
    owner = {"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "db", "uid": uid}
    story.world.update(
        "persistentvolumeclaims",
        "data-db-0",
        lambda pvc: pvc["metadata"].update(ownerReferences=[owner]),
        namespace="preview",
    )


def test_agent_may_delete_its_own_statefulset_pvc_and_namespace(story):
    create_database(story)
    create_object(story, "services", "db", within="preview")
    assert (
        request_deletion(story, "persistentvolumeclaims", "data-db-0", within="preview").reason
        is Reason.OWN_WORK
    )
    assert request_deletion(story, "statefulsets", "db", within="preview").reason is Reason.OWN_WORK
    assert story.delete("preview").reason is Reason.OWN_WORK


@pytest.mark.parametrize("manager", ["k3s", "kubelite", "kubectl-create", "helm", ""])
def test_pvc_under_a_statefulsets_name_is_own_work_only_if_kubernetes_created_it(story, manager):
    create_database(story, manager)
    let_statefulset_own_pvc(story)
    answers = [
        request_deletion(story, "persistentvolumeclaims", "data-db-0", within="preview"),
        request_deletion(story, "statefulsets", "db", within="preview"),
        story.delete("preview"),
    ]
    assert {answer.reason for answer in answers} == {
        Reason.OWN_WORK if manager in ("k3s", "kubelite") else Reason.PENDING
    }


MOUNT = {"volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "data-db-0"}}]}
MOUNTING_SPECS = {
    "deployments": {"template": {"spec": MOUNT}},
    "statefulsets": {"volumeClaimTemplates": [{"metadata": {"name": "data"}}]},
    "cronjobs": {"jobTemplate": {"spec": {"template": {"spec": MOUNT}}}},
    "jobs": {"template": {"spec": MOUNT}},
    "pods": MOUNT,
}


@pytest.mark.parametrize("kind", MOUNTING_SPECS)
@pytest.mark.parametrize("by", [KIRO_USER, None])
def test_pvc_is_own_work_only_if_no_workload_of_somebody_else_mounts_it(story, kind, by):
    for name in ("data-db-0", "unused"):
        create_object(story, "persistentvolumeclaims", name, within="preview")
    create_object(story, kind, "db", within="preview", by=by, spec=MOUNTING_SPECS[kind])
    expected = Reason.OWN_WORK if by else Reason.PENDING
    assert (
        request_deletion(story, "persistentvolumeclaims", "data-db-0", within="preview").reason
        is expected
    )
    assert request_deletion(story, "persistentvolumeclaims", "unused", within="preview").allowed
    assert story.delete("preview").reason is expected


def test_statefulset_needs_approval_if_another_workload_mounts_the_pvc_that_it_owns(story):
    create_database(story)
    let_statefulset_own_pvc(story)
    create_object(story, "pods", "db-0", within="preview", by=None, spec=MOUNT)
    set_owner_reference(story, "pods", "db-0", "statefulsets", "db", within="preview")
    assert request_deletion(story, "statefulsets", "db", within="preview").reason is Reason.OWN_WORK
    create_object(
        story, "deployments", within="preview", by=ERIN, spec=MOUNTING_SPECS["deployments"]
    )
    assert request_deletion(story, "statefulsets", "db", within="preview").reason is Reason.PENDING


def test_pvc_whose_statefulset_is_gone_does_not_count_as_agent_created(story):
    create_database(story)
    story.world.delete("statefulsets", "db", namespace="preview")
    assert (
        request_deletion(story, "persistentvolumeclaims", "data-db-0", within="preview").reason
        is Reason.PENDING
    )
    assert story.delete("preview").reason is Reason.PENDING


@pytest.mark.parametrize("wrong", ["", "maker", "claim", "set"])
def test_retention_annotation_on_the_volume_preserves_the_pvcs_creator(story, wrong):
    create_database(story)
    uid = (
        "another"
        if wrong == "claim"
        else story.world.get("persistentvolumeclaims", "data-db-0", namespace="preview")[
            "metadata"
        ]["uid"]
    )
    by = f"person:{KIRO_USER.username}" if wrong == "maker" else KIRO_USER.username
    mark = RetentionAnnotation(
        "preview", "data-db-0", uid, "Delete", f"own-work-{uid}", story.world.now + HOUR, by
    ).serialize()
    story.world.update(
        "persistentvolumes",
        "pv-1",
        lambda each: each["metadata"].update(
            labels={LABEL_KEPT: "true"}, annotations={LABEL_KEPT: mark}
        ),
    )
    story.world.delete("statefulsets", "db", namespace="preview")
    assert request_deletion(
        story, "persistentvolumeclaims", "data-db-0", within="preview"
    ).allowed is (wrong in ("", "set"))
    story.wait(MINUTE)
    anew = {"volumeClaimTemplates": [{"metadata": {"name": "data"}}]}
    create_object(
        story,
        "statefulsets",
        "db",
        within="preview",
        by=ERIN if wrong == "set" else KIRO_USER,
        spec=anew,
    )
    assert story.delete("preview").allowed is (not wrong)
    assert request_deletion(
        story, "persistentvolumeclaims", "data-db-0", within="preview"
    ).allowed is (not wrong)


def test_denial_names_who_created_the_object_that_the_agent_did_not_create(story):
    create_object(story, "deployments", "agents", within="preview", by=KIRO_USER)
    create_object(story, "deployments", "erins", within="preview", by=ERIN)
    for _ in range(2):
        assert (
            '"erins" is deleted with it, and was created by erin@example.com.'
            in story.delete("preview").message
        )
    assert (
        "It was created by erin@example.com."
        in request_deletion(story, "deployments", "erins", within="preview").message
    )


def test_new_statefulset_does_not_make_existing_pvcs_count_as_agent_created(story):
    create_object(story, "persistentvolumeclaims", "data-db-0", by=None)
    set_pvc_manager(story, "data-db-0")
    story.wait(MINUTE)
    create_object(
        story, "statefulsets", "db", spec={"volumeClaimTemplates": [{"metadata": {"name": "data"}}]}
    )
    assert request_deletion(story, "persistentvolumeclaims", "data-db-0").reason is Reason.PENDING


def test_decoy_statefulset_does_not_make_another_statefulsets_pvcs_count_as_agent_created(story):
    """The template `data-my` of a StatefulSet `db` and the template `data` of a StatefulSet `my-db`
    produce the same PVC names.
    """
    create_object(
        story,
        "statefulsets",
        "db",
        spec={"volumeClaimTemplates": [{"metadata": {"name": "data-my"}}]},
    )
    create_object(
        story,
        "statefulsets",
        "my-db",
        by=None,
        spec={"volumeClaimTemplates": [{"metadata": {"name": "data"}}]},
    )
    create_object(story, "persistentvolumeclaims", "data-my-db-0", by=None)
    set_pvc_manager(story, "data-my-db-0")
    assert (
        request_deletion(story, "persistentvolumeclaims", "data-my-db-0").reason is Reason.PENDING
    )


def test_new_pvc_bound_to_an_older_volume_does_not_count_as_agent_created(story):
    story.world.create("persistentvolumes", "old", spec={})
    story.wait(MINUTE)
    create_object(story, "persistentvolumeclaims", "data", spec={"volumeName": "old"})
    create_object(story, "persistentvolumeclaims", "fresh")
    assert request_deletion(story, "persistentvolumeclaims", "data").reason is Reason.PENDING
    assert request_deletion(story, "persistentvolumeclaims", "fresh").reason is Reason.OWN_WORK


@pytest.mark.parametrize("kind", [*WORKLOAD_AND_ROUTE_KINDS, "persistentvolumeclaims"])
def test_deleting_an_agent_created_namespace_with_other_peoples_objects_needs_approval(story, kind):
    create_object(story, kind, within="preview")
    assert story.delete("preview").reason is Reason.OWN_WORK
    create_object(story, kind, "erins", within="preview", by=None)
    assert story.delete("preview").reason is Reason.PENDING


def test_object_created_by_a_controller_belongs_to_its_owners_creator(story):
    create_object(story, "rabbitmqclusters", within="preview")
    create_object(story, "persistentvolumeclaims", "data", within="preview", by=None)
    set_owner_reference(
        story, "persistentvolumeclaims", "data", "rabbitmqclusters", within="preview"
    )
    create_object(story, "services", "rabbit", within="preview", by=None)
    assert story.delete("preview", dry_run=True).reason is Reason.DRY_RUN
    set_owner_reference(story, "services", "rabbit", "rabbitmqclusters", within="preview")
    assert story.delete("preview").reason is Reason.OWN_WORK


def test_creator_annotation_is_not_trusted_on_kinds_where_no_policy_verifies_it(story):
    create_object(story, "things")
    create_object(story, "persistentvolumeclaims", "data", by=None)
    set_owner_reference(story, "persistentvolumeclaims", "data", "things")
    assert request_deletion(story, "persistentvolumeclaims", "data").reason is Reason.PENDING


def test_pvc_of_another_users_pod_does_not_count_as_agent_created(story):
    """In a namespace that is the agent's own work, the PVC is deleted with the namespace, like the
    pod.
    """
    for within in ("payments", "preview"):
        create_object(story, "persistentvolumeclaims", "scratch", within=within, by=None)
        set_owner_reference(story, "persistentvolumeclaims", "scratch", "Pod", within=within)
        denial = request_deletion(story, "persistentvolumeclaims", "scratch", within=within)
        assert denial.reason is Reason.PENDING
        story.withdraw(get_change_request_name(denial), "alice@example.com")
    assert story.delete("preview").reason is Reason.OWN_WORK


def test_deletion_requires_approval_if_the_webhook_may_not_read_the_creators(story):
    """A ClusterRole from before an upgrade grants access to fewer kinds."""
    story.main.api.failing["GET", "/apis/batch/v1/namespaces/preview/cronjobs"] = ApiError(
        403, "forbidden"
    )
    assert story.delete("preview").reason is Reason.PENDING


@pytest.mark.parametrize(
    ("path", "status"),
    [("", 503), ("/namespaces/preview/rabbitmqclusters", 500)],
    ids=["aggregated API is down", "conversion webhook is down"],
)
def test_deletion_can_be_approved_if_a_third_party_kind_cannot_be_listed(story, path, status):
    story.main.api.failing["GET", f"/apis/rabbitmq.com/v1beta1{path}"] = ApiError(status, "down")
    denial = story.delete("preview")
    assert denial.reason is Reason.PENDING
    assert ".rabbitmq.com, which Countersign could not list." in denial.message


def test_namespace_with_a_thousand_owners_requires_approval_without_reading_them_all(story):
    for number in range(1000):
        create_object(story, "rabbitmqclusters", f"r{number}", within="preview")
        create_object(story, "services", f"r{number}", within="preview", by=None)
        set_owner_reference(
            story, "services", f"r{number}", "rabbitmqclusters", f"r{number}", within="preview"
        )
    story.main.api.calls.clear()
    assert story.delete("preview").reason is Reason.PENDING
    assert len(story.main.api.calls) < 100


# ── delete and recreate ───────────────────────────────────────────────────────────────────────────


def test_namespace_recreated_after_approved_deletion_needs_approval_with_its_contents(story):
    request_and_approve_deletion(story, "payments")
    assert story.delete("payments").allowed
    story.world.delete("namespaces", "payments")
    story.add_namespace("payments", annotations=build_creator_metadata(KIRO_USER)["annotations"])
    create_object(story, "deployments")
    assert story.delete("payments").reason is Reason.PENDING
    assert request_deletion(story, "deployments").reason is Reason.PENDING


@pytest.mark.parametrize(("kind", "by"), [("namespaces", KIRO_USER), ("deployments", ERIN)])
def test_deleting_a_recreated_namespace_needs_approval_even_if_the_replicas_cache_is_stale(
    story, kind, by
):
    story.update_spec("protectedenvironments", "default", protectFrom="People")
    behind = story.add_replica()
    behind.state.freeze("changerequests", "approvals")
    request_and_approve_deletion(story, "payments")
    story.world.delete("namespaces", "payments")
    story.add_namespace("payments", annotations=build_creator_metadata(KIRO_USER)["annotations"])
    create_object(story, "deployments", "payments", by=by)
    within = "" if kind == "namespaces" else "payments"
    assert (
        behind.ask(
            story.world.build_deletion_request(by, kind, "payments", namespace=within)
        ).reason
        is Reason.PENDING
    )


def test_namespace_recreated_after_a_key_confirmed_deletion_cannot_be_deleted_freely(story):
    """Otherwise an agent with erin's credentials could delete it without her touching her key."""
    token = SoftwareAuthenticator("ed25519")
    story.update_spec("protectedenvironments", "default", protectFrom="People", peopleConfirm=True)
    story.add_reviewer(
        "erin", keys=[], confirmingKeys=[{"name": "yubikey", "publicKey": token.public_key}]
    )
    assert story.sign(
        get_change_request_name(story.delete(by=ERIN)), "erin", verdict="Confirm", key=token
    ).allowed
    assert story.delete(by=ERIN).reason is Reason.CONFIRMED
    story.world.delete("namespaces", "payments")
    story.add_namespace(
        "payments", annotations={"kube-countersign.dev/created-by": f"person:{ERIN.username}"}
    )
    assert story.delete(by=ERIN).reason is Reason.PENDING


def test_namespace_recreated_after_a_deletion_that_needed_no_approval_can_be_deleted_freely(story):
    assert story.delete("payments").reason is Reason.PENDING
    story.world.delete("namespaces", "payments")  # deleted by a person
    story.wait(MINUTE)
    story.add_namespace("payments", annotations=build_creator_metadata(KIRO_USER)["annotations"])
    assert story.delete("payments").reason is Reason.OWN_WORK


# ── scaling to zero ───────────────────────────────────────────────────────────────────────────────


def test_releasing_a_load_balancer_counts_as_deleting_the_service(story):
    create_object(story, "services", by=None, spec={"type": "LoadBalancer"})
    live = story.world.objects[build_api_path("services", "web", namespace="payments")]
    new = {**live, "spec": {"type": "ClusterIP"}}
    asked = story.world.build_admission_request(
        KIRO_USER, Operation.UPDATE, "services", "web", namespace="payments", old=live, new=new
    )
    answer = story.main.ask(asked)
    assert answer.reason is Reason.PENDING
    assert "loses its address" in " ".join(answer.warnings)
    (request,) = story.world.list_change_requests()
    assert request.losses.load_balancers == 1
    assert story.sign(request.meta.name).allowed
    assert story.main.ask(asked).reason is Reason.APPROVED


def test_scaling_an_owner_of_pvcs_to_zero_is_allowed_if_only_data_is_protected(story):
    create_object(story, "deployments", by=None, spec={"replicas": 3})
    create_object(story, "persistentvolumeclaims", "data", by=None)
    set_owner_reference(story, "persistentvolumeclaims", "data", "deployments")
    story.update_spec("protectedenvironments", "default", protect="Data")
    assert story.main.ask(build_scale_request(story, "deployments", None)).reason is Reason.NOT_HELD
    assert request_deletion(story, "deployments").reason is Reason.PENDING


def test_agent_may_scale_down_and_a_person_who_needs_no_approval_may_scale_to_zero(story):
    create_object(story, "deployments", by=None)
    assert story.main.ask(build_scale_request(story, "deployments", None, by=ERIN)).allowed
    create_object(story, "statefulsets", by=None)
    assert story.main.ask(build_scale_request(story, "statefulsets", 2)).allowed, (
        "fewer replicas are ordinary work"
    )


def test_scaling_a_deleted_deployment_opens_no_change_request(story):
    create_object(story, "deployments", by=None)
    asked = build_scale_request(story, "deployments", None)
    story.world.delete("deployments", "web", namespace="payments")
    assert story.main.ask(asked).reason is Reason.NO_TARGET
    assert story.world.list_change_requests() == []


def test_decoy_does_not_gain_the_pvcs_of_an_unreadable_statefulset(story):
    templates = [{"metadata": {"name": name}} for name in ("data-my", "logs")]
    create_object(story, "statefulsets", "db", spec={"volumeClaimTemplates": templates})
    create_object(story, "statefulsets", "my-db")  # Anybody else's might also mount every PVC.
    story.world.update("statefulsets", "my-db", keep_only_metadata, namespace="payments")
    for name, reason in (("data-my-db-0", Reason.PENDING), ("logs-db-0", Reason.OWN_WORK)):
        create_object(story, "persistentvolumeclaims", name, by=None)
        set_pvc_manager(story, name)
        assert request_deletion(story, "persistentvolumeclaims", name).reason is reason
