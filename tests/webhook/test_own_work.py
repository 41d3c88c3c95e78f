"""What was made lately by who asks may go; what others made, or what has lived for long, waits for
signatures.
"""

import pytest

from countersign.api.names import LABEL_KEPT
from countersign.api.retained_volumes import KeptMark
from countersign.decision.request import Operation
from countersign.decision.response import Reason
from countersign.kube.api import ApiError
from tests.support.authenticator import SoftwareAuthenticator
from tests.support.objects import HOUR, MINUTE, user
from tests.support.replicas import KIRO_USER, Story, request_in
from tests.support.world import path_of
from tests.webhook._reviews import SECOND, approved, own
from tests.webhook._workloads import ERIN, delete, made_by, put, scale

RUNNING = [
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
    """A namespace of the agent's own, and one of others."""
    story = Story()
    story.change("protectedenvironments", "default", ownWork="1h")
    story.namespace("preview", annotations=made_by(KIRO_USER)["annotations"])
    return story


@pytest.mark.parametrize("kind", RUNNING)
def test_what_runs_or_is_reached_waits_unless_it_is_own_work(story, kind):
    put(story, kind)
    put(story, kind, "theirs", by=None)
    put(story, kind, "erins", by=ERIN)
    assert delete(story, kind).reason is Reason.OWN_WORK
    assert delete(story, kind, "theirs").reason is Reason.PENDING
    assert delete(story, kind, "erins").reason is Reason.PENDING
    story.wait(HOUR + SECOND)
    assert delete(story, kind).reason is Reason.PENDING


def test_a_ground_of_another_environment_does_not_confirm_own_work(story):
    """Until somebody looks, `default` takes a claim without a note for the agent's own: a
    StatefulSet's controller may have made it.
    """
    for name in ("data", "signed"):
        put(story, "persistentvolumeclaims", name, by=None)
    story.environment("trial", mode="Audit")
    assert delete(story, "persistentvolumeclaims", "data").reason is Reason.PENDING
    story.change("protectedenvironments", "trial", mode="Enforce", approvals={"teams": ["sre"]})
    story.change("protectedenvironments", "default", approvals={"teams": ["storage"]})
    story.reviewer("dave", teams=["sre"])
    assert story.sign(request_in(delete(story, "persistentvolumeclaims", "signed")), "dave").allowed
    assert delete(story, "persistentvolumeclaims", "signed").reason is Reason.PENDING, (
        "nobody of the team storage has signed"
    )


def test_an_environment_that_protects_data_alone_keeps_the_old_rule(story):
    story.change("protectedenvironments", "default", protect="Data")
    put(story, "deployments", by=None)
    assert delete(story, "deployments").reason is Reason.NOT_HELD
    assert story.delete("preview").reason is Reason.OWN_WORK
    put(story, "persistentvolumeclaims", "data", within="preview")
    assert story.delete("preview").reason is Reason.PENDING
    assert (
        delete(story, "persistentvolumeclaims", "data", within="preview").reason is Reason.PENDING
    )


def test_data_of_others_without_a_claim_counts_there_too(story):
    story.change("protectedenvironments", "default", protect="Data")
    put(story, "deployments", within="preview", by=None)
    assert story.delete("preview").reason is Reason.OWN_WORK
    put(story, "kafkatopics", "theirs", within="preview", by=ERIN)
    assert story.delete("preview").reason is Reason.PENDING


@pytest.mark.parametrize("protect", ["Everything", "Data"])
@pytest.mark.parametrize(
    "kind", ["kustomizations", "helmreleases", "applications", "kafkatopics", "things"]
)
def test_what_is_never_own_work_alone_is_none_inside_a_namespace(story, kind, protect):
    listed = [{"group": "example.com", "resource": "things"}]
    story.change("protectedenvironments", "default", protect=protect, resources=listed)
    assert story.delete("preview").reason is Reason.OWN_WORK
    put(story, kind, within="preview")
    assert delete(story, kind, within="preview").reason is Reason.PENDING
    assert story.delete("preview").reason is Reason.PENDING


def test_what_a_team_lists_is_never_own_work(story):
    story.change(
        "protectedenvironments", "default", resources=[{"group": "apps", "resource": "deployments"}]
    )
    put(story, "deployments")
    assert delete(story, "deployments").reason is Reason.PENDING


def test_what_people_made_is_not_their_agents_own_work(story):
    """Both have one username. The agent has one more group."""
    story.agent("assisted", subjects=[{"kind": "Group", "name": "via-agent"}])
    agent = user(ERIN.username, "via-agent")
    story.change("protectedenvironments", "default", protectFrom="People")
    story.namespace(
        "erins", annotations={"kube-countersign.dev/created-by": f"person:{ERIN.username}"}
    )
    put(story, "deployments", **made_by(user(f"person:{ERIN.username}"), "made-by"))
    assert story.delete("erins", by=agent).reason is Reason.PENDING
    assert delete(story, "deployments", by=agent).reason is Reason.PENDING
    assert story.delete("erins", by=ERIN).reason is Reason.OWN_WORK
    assert delete(story, "deployments", by=ERIN).reason is Reason.OWN_WORK


# ── a preview with a database ─────────────────────────────────────────────────────────────────────


def database(story):
    """A StatefulSet, and the claim that its controller makes."""
    put(
        story,
        "statefulsets",
        "db",
        within="preview",
        spec={"volumeClaimTemplates": [{"metadata": {"name": "data"}}]},
    )
    put(
        story,
        "persistentvolumeclaims",
        "data-db-0",
        within="preview",
        by=None,
        spec={"volumeName": "pv-1"},
    )
    story.world.create("persistentvolumes", "pv-1", spec={})


def test_the_agent_that_made_it_cleans_it_up(story):
    database(story)
    put(story, "services", "db", within="preview")
    assert (
        delete(story, "persistentvolumeclaims", "data-db-0", within="preview").reason
        is Reason.OWN_WORK
    )
    assert delete(story, "statefulsets", "db", within="preview").reason is Reason.OWN_WORK
    assert story.delete("preview").reason is Reason.OWN_WORK


def test_a_claim_without_its_set_is_nobodys(story):
    database(story)
    story.world.delete("statefulsets", "db", namespace="preview")
    assert (
        delete(story, "persistentvolumeclaims", "data-db-0", within="preview").reason
        is Reason.PENDING
    )
    assert story.delete("preview").reason is Reason.PENDING


@pytest.mark.parametrize("wrong", ["", "maker", "claim", "set"])
def test_the_mark_on_its_volume_remembers_who_made_a_claim(story, wrong):
    database(story)
    uid = (
        "another"
        if wrong == "claim"
        else story.world.get("persistentvolumeclaims", "data-db-0", namespace="preview")[
            "metadata"
        ]["uid"]
    )
    by = f"person:{KIRO_USER.username}" if wrong == "maker" else KIRO_USER.username
    mark = KeptMark(
        "preview", "data-db-0", uid, "Delete", f"own-work-{uid}", story.world.now + HOUR, by
    ).written()
    story.world.update(
        "persistentvolumes",
        "pv-1",
        lambda each: each["metadata"].update(
            labels={LABEL_KEPT: "true"}, annotations={LABEL_KEPT: mark}
        ),
    )
    story.world.delete("statefulsets", "db", namespace="preview")
    assert delete(story, "persistentvolumeclaims", "data-db-0", within="preview").allowed is (
        wrong in ("", "set")
    )
    story.wait(MINUTE)
    anew = {"volumeClaimTemplates": [{"metadata": {"name": "data"}}]}
    put(
        story,
        "statefulsets",
        "db",
        within="preview",
        by=ERIN if wrong == "set" else KIRO_USER,
        spec=anew,
    )
    assert story.delete("preview").allowed is (not wrong)
    assert delete(story, "persistentvolumeclaims", "data-db-0", within="preview").allowed is (
        not wrong
    )


def test_the_refusal_says_whose_work_it_is(story):
    put(story, "deployments", "erins", within="preview", by=ERIN)
    for _ in range(2):
        assert (
            '"erins" is deleted with it, and was created by erin@example.com.'
            in story.delete("preview").message
        )
    assert (
        "It was created by erin@example.com."
        in delete(story, "deployments", "erins", within="preview").message
    )


def test_a_set_over_claims_that_were_there_does_not_make_them_its_makers(story):
    put(story, "persistentvolumeclaims", "data-db-0", by=None)
    story.wait(MINUTE)
    put(
        story, "statefulsets", "db", spec={"volumeClaimTemplates": [{"metadata": {"name": "data"}}]}
    )
    assert delete(story, "persistentvolumeclaims", "data-db-0").reason is Reason.PENDING


def test_a_decoy_set_does_not_take_the_new_claims_of_another(story):
    """The template `data-my` of a set `db` and the template `data` of a set `my-db` make claims of
    one name.
    """
    put(
        story,
        "statefulsets",
        "db",
        spec={"volumeClaimTemplates": [{"metadata": {"name": "data-my"}}]},
    )
    put(
        story,
        "statefulsets",
        "my-db",
        by=None,
        spec={"volumeClaimTemplates": [{"metadata": {"name": "data"}}]},
    )
    put(story, "persistentvolumeclaims", "data-my-db-0", by=None)
    assert delete(story, "persistentvolumeclaims", "data-my-db-0").reason is Reason.PENDING


def test_a_new_claim_on_an_old_volume_holds_old_data(story):
    story.world.create("persistentvolumes", "old", spec={})
    story.wait(MINUTE)
    put(story, "persistentvolumeclaims", "data", spec={"volumeName": "old"})
    put(story, "persistentvolumeclaims", "fresh")
    assert delete(story, "persistentvolumeclaims", "data").reason is Reason.PENDING
    assert delete(story, "persistentvolumeclaims", "fresh").reason is Reason.OWN_WORK


@pytest.mark.parametrize("kind", [*RUNNING, "persistentvolumeclaims"])
def test_other_peoples_things_in_it_count(story, kind):
    put(story, kind, within="preview")
    assert story.delete("preview").reason is Reason.OWN_WORK
    put(story, kind, "erins", within="preview", by=None)
    assert story.delete("preview").reason is Reason.PENDING


def test_what_a_controller_made_belongs_to_who_made_its_owner(story):
    put(story, "rabbitmqclusters", within="preview")
    put(story, "persistentvolumeclaims", "data", within="preview", by=None)
    own(story, "persistentvolumeclaims", "data", "rabbitmqclusters", within="preview")
    put(story, "services", "rabbit", within="preview", by=None)
    assert story.delete("preview").reason is Reason.PENDING
    own(story, "services", "rabbit", "rabbitmqclusters", within="preview")
    assert story.delete("preview").reason is Reason.OWN_WORK


def test_a_note_on_a_kind_that_nobody_checks_names_no_maker(story):
    put(story, "things")
    put(story, "persistentvolumeclaims", "data", by=None)
    own(story, "persistentvolumeclaims", "data", "things")
    assert delete(story, "persistentvolumeclaims", "data").reason is Reason.PENDING


def test_the_claim_of_somebody_elses_pod_is_theirs(story):
    """With a namespace of the agent's own it goes, as the pod does."""
    for within in ("payments", "preview"):
        put(story, "persistentvolumeclaims", "scratch", within=within, by=None)
        own(story, "persistentvolumeclaims", "scratch", "Pod", within=within)
        assert (
            delete(story, "persistentvolumeclaims", "scratch", within=within).reason
            is Reason.PENDING
        )
    assert story.delete("preview").reason is Reason.OWN_WORK


def test_people_can_sign_where_nobody_may_see_who_made_it(story):
    """A ClusterRole from before an upgrade knows fewer kinds."""
    story.main.api.failing["GET", "/apis/batch/v1/namespaces/preview/cronjobs"] = ApiError(
        403, "forbidden"
    )
    assert story.delete("preview").reason is Reason.PENDING


def test_a_thousand_owners_are_not_read(story):
    for number in range(1000):
        put(story, "rabbitmqclusters", f"r{number}", within="preview")
        put(story, "services", f"r{number}", within="preview", by=None)
        own(story, "services", f"r{number}", "rabbitmqclusters", f"r{number}", within="preview")
    story.main.api.calls.clear()
    assert story.delete("preview").reason is Reason.PENDING
    assert len(story.main.api.calls) < 100


# ── delete and recreate ───────────────────────────────────────────────────────────────────────────


def test_a_namespace_in_the_place_of_a_signed_one_is_not_own_work_but_what_the_agent_puts_into_it_is(
    story,
):
    approved(story, "payments")
    assert story.delete("payments").allowed
    story.world.delete("namespaces", "payments")
    story.namespace("payments", annotations=made_by(KIRO_USER)["annotations"])
    put(story, "deployments")
    assert story.delete("payments").reason is Reason.PENDING
    assert delete(story, "deployments").reason is Reason.OWN_WORK
    put(story, "deployments", "brought-back", by=None)
    assert delete(story, "deployments", "brought-back").reason is Reason.PENDING


@pytest.mark.parametrize(("kind", "by"), [("namespaces", KIRO_USER), ("deployments", ERIN)])
def test_nor_for_a_replica_that_has_not_heard_of_the_signature(story, kind, by):
    story.change("protectedenvironments", "default", protectFrom="People")
    behind = story.replica()
    behind.state.freeze("changerequests", "approvals")
    approved(story, "payments")
    story.world.delete("namespaces", "payments")
    story.namespace("payments", annotations=made_by(KIRO_USER)["annotations"])
    put(story, "deployments", "payments", by=by)
    within = "" if kind == "namespaces" else "payments"
    assert (
        behind.ask(story.world.deletion(by, kind, "payments", namespace=within)).reason
        is Reason.PENDING
    )


def test_nor_is_what_replaces_something_that_its_maker_confirmed_by_a_touch(story):
    """An agent with erin's login could delete it otherwise, without her touch."""
    token = SoftwareAuthenticator("ed25519")
    story.change("protectedenvironments", "default", protectFrom="People", peopleConfirm=True)
    story.reviewer(
        "erin", keys=[], confirmingKeys=[{"name": "yubikey", "publicKey": token.public_key}]
    )
    assert story.sign(
        request_in(story.delete(by=ERIN)), "erin", verdict="Confirm", key=token
    ).allowed
    assert story.delete(by=ERIN).reason is Reason.CONFIRMED
    story.world.delete("namespaces", "payments")
    story.namespace(
        "payments", annotations={"kube-countersign.dev/created-by": f"person:{ERIN.username}"}
    )
    assert story.delete(by=ERIN).reason is Reason.PENDING


def test_what_nobody_signed_for_may_be_made_anew(story):
    assert story.delete("payments").reason is Reason.PENDING
    story.world.delete("namespaces", "payments")  # by a person
    story.namespace("payments", annotations=made_by(KIRO_USER)["annotations"])
    assert story.delete("payments").reason is Reason.OWN_WORK


# ── scaling to zero ───────────────────────────────────────────────────────────────────────────────


def test_giving_up_an_address_counts_as_deleting_the_service(story):
    put(story, "services", by=None, spec={"type": "LoadBalancer"})
    live = story.world.objects[path_of("services", "web", namespace="payments")]
    new = {**live, "spec": {"type": "ClusterIP"}}
    asked = story.world.review(
        KIRO_USER, Operation.UPDATE, "services", "web", namespace="payments", old=live, new=new
    )
    answer = story.main.ask(asked)
    assert answer.reason is Reason.PENDING
    assert "loses its address" in " ".join(answer.warnings)
    (request,) = story.world.requests()
    assert request.losses.load_balancers == 1
    assert story.sign(request.meta.name).allowed
    assert story.main.ask(asked).reason is Reason.APPROVED


def test_scaling_to_zero_deletes_no_data(story):
    put(story, "deployments", by=None, spec={"replicas": 3})
    put(story, "persistentvolumeclaims", "data", by=None)
    own(story, "persistentvolumeclaims", "data", "deployments")
    story.change("protectedenvironments", "default", protect="Data")
    assert story.main.ask(scale(story, "deployments", None)).reason is Reason.NOT_HELD
    assert delete(story, "deployments").reason is Reason.PENDING


def test_who_is_not_held_scales_as_before(story):
    put(story, "deployments", by=None)
    assert story.main.ask(scale(story, "deployments", None, by=ERIN)).allowed
    put(story, "statefulsets", by=None)
    assert story.main.ask(scale(story, "statefulsets", 2)).allowed, (
        "fewer replicas are ordinary work"
    )


def test_a_deployment_that_is_gone_cannot_be_signed_for(story):
    put(story, "deployments", by=None)
    asked = scale(story, "deployments", None)
    story.world.delete("deployments", "web", namespace="payments")
    assert story.main.ask(asked).reason is Reason.NO_TARGET
    assert story.world.requests() == []
