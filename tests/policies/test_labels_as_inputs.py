"""Other programs read and copy our labels and annotations, and must not be harmed by them."""

from dataclasses import replace

import pytest

from countersign.api.names import (
    ANNOTATION_CREATED_AS,
    ANNOTATION_CREATED_BY,
    LABEL_AGENT,
    LABEL_PERSON,
)
from countersign.api.types import Target
from countersign.decision.own_work import get_creator
from countersign.kube.document import get_string_map
from tests.policies._cluster import ALICE, DEPLOYER, KIRO, ROGUE, build_object
from tests.policies._labelling import EXEMPT, OUTAGE, POLICY, WEBHOOK, is_webhook_called
from tests.support.admission import (
    SimulatedRequest,
    collect_audit_annotations,
)

STATEFUL_SET_CONTROLLER = "system:serviceaccount:kube-system:statefulset-controller"
REDIS = "redis.redis.redis.opstreelabs.in"
CUSTOM_KINDS = [REDIS, "gateways.gateway.networking.k8s.io", "rollouts.argoproj.io"]
CHILD_KINDS = ["statefulsets.apps", "services", "persistentvolumeclaims", REDIS]
OWNER = [{"apiVersion": "v1", "kind": "Redis", "name": "cache", "uid": "1"}]
COPY = {
    "labels": {LABEL_AGENT: "kiro"},
    "annotations": {ANNOTATION_CREATED_BY: KIRO, ANNOTATION_CREATED_AS: f"{REDIS}/shop/cache"},
}
"""The metadata of the Redis `cache` that kiro has created."""

labelled = pytest.mark.parametrize("labelling", [POLICY, WEBHOOK], ids=lambda each: each.by)
always = pytest.mark.parametrize("labelling", [POLICY, WEBHOOK, OUTAGE], ids=lambda each: each.by)


def write(user, kind, new, old=None):
    resource, _, group = str(kind).partition(".")
    operation = "UPDATE" if old else "CREATE"
    return SimulatedRequest(user, operation, resource, new, old, group=group, namespace="shop")


def get_labels(document):
    return get_string_map(document, "metadata", "labels")


def read_creator(kind, document):
    resource, _, group = str(kind).partition(".")
    target = Target(group, "v1", resource, document["metadata"]["name"], "shop")
    annotations = get_string_map(document, "metadata", "annotations")
    return get_creator(target, get_labels(document), annotations)


@labelled
class TestCustomResource:
    def test_creation_sets_the_label_and_the_creator(self, labelling):
        stored = labelling.store(write(KIRO, REDIS, build_object("cache")))
        assert stored == build_object("cache", **COPY)
        assert read_creator(REDIS, stored) == KIRO

    @pytest.mark.parametrize("kind", CUSTOM_KINDS)
    @pytest.mark.parametrize("labels", [{"app": "cache"}, {LABEL_AGENT: "kiro"}])
    def test_update_neither_adds_nor_changes_the_label(self, labelling, kind, labels):
        old = build_object(spec={}, uid="1", labels=labels)
        update = write(ROGUE, kind, {**old, "spec": {"memory": "2Gi"}}, old)
        assert labelling.mutate(update) == update
        assert collect_audit_annotations(labelling.built, update)["agent"] == "rogue"

    @pytest.mark.parametrize("kind", [*CUSTOM_KINDS, EXEMPT], ids=str)
    @pytest.mark.parametrize("user", [KIRO, ROGUE, ALICE, DEPLOYER])
    @pytest.mark.parametrize("labels", [{LABEL_AGENT: "kiro"}, {LABEL_PERSON: "person"}])
    def test_replace_keeps_the_label_whoever_runs_it(self, labelling, kind, user, labels):
        old = build_object(spec={}, uid="1", labels=labels)
        replaced = labelling.mutate(write(user, kind, build_object(spec={"memory": "2Gi"}), old))
        assert get_labels(replaced.object) == labels

    @pytest.mark.parametrize("user", [KIRO, ALICE])
    def test_label_can_be_removed_on_purpose(self, labelling, user):
        old = build_object(uid="1", labels={LABEL_AGENT: "kiro"})
        assert get_labels(labelling.store(write(user, REDIS, build_object(uid="1"), old))) == {}

    def test_exempt_kind_gets_none_of_our_keys(self, labelling):
        assert labelling.store(write(KIRO, EXEMPT, build_object())) == build_object()

    def test_exempt_kind_keeps_its_protection(self, labelling):
        update = write(KIRO, EXEMPT, build_object(ownerReferences=OWNER), build_object())
        assert "ownerReferences" in str(labelling.deny(update))


@labelled
def test_agent_cannot_make_an_exempt_kind_its_own_work(labelling):
    claimed = build_object(labels={LABEL_AGENT: "kiro"}, annotations={ANNOTATION_CREATED_BY: KIRO})
    creation = write(KIRO, EXEMPT, claimed)
    assert read_creator(EXEMPT, labelling.store(creation)) == ""


@always
@pytest.mark.parametrize("kind", CHILD_KINDS)
class TestCopy:
    @pytest.mark.parametrize("operator", [DEPLOYER, STATEFUL_SET_CONTROLLER])
    def test_copy_is_stored_as_sent_and_names_no_creator(self, labelling, kind, operator):
        child = build_object("child", **COPY)
        for old in (
            None,
            child,
            build_object("child"),
            build_object("child", labels=COPY["labels"]),
        ):
            request = write(operator, kind, child, old)
            assert labelling.store(request) == child
            assert not is_webhook_called(WEBHOOK.built, request)
        assert read_creator(kind, child) == ""

    def test_operator_that_is_an_agent_gets_what_it_wants_after_one_update(self, labelling, kind):
        child = build_object("child", uid="2", ownerReferences=OWNER, **COPY)
        # Another rule denies an agent's new object with an owner, if it holds data.
        created = labelling.mutate(write(ROGUE, kind, child))
        assert "Countersign" not in str(labelling.deny(created))
        assert get_labels(created.object) == COPY["labels"], "selectors may name the copied label"
        assert labelling.store(write(ROGUE, kind, child, created.object)) == child

    def test_operator_that_is_an_agent_does_not_rewrite_a_child_without_owner(
        self, labelling, kind
    ):
        child = build_object("child", uid="2", **COPY)
        created = labelling.store(write(ROGUE, kind, child))
        updated = labelling.store(write(ROGUE, kind, child, created))
        assert labelling.store(write(ROGUE, kind, child, updated)) == updated

    @pytest.mark.parametrize("user", [KIRO, DEPLOYER])
    @pytest.mark.parametrize("original", [None, "{kind}", "{kind}/shop", "{kind}/shop/child"])
    def test_copy_cannot_be_turned_into_own_work(self, labelling, kind, user, original):
        old = build_object("child", uid="2", **COPY)
        annotations = {ANNOTATION_CREATED_BY: KIRO}
        if original:
            annotations[ANNOTATION_CREATED_AS] = original.format(kind=kind)
        new = build_object("child", uid="2", labels=COPY["labels"], annotations=annotations)
        update = write(user, kind, new, old)
        assert labelling.deny(update) or not read_creator(kind, labelling.store(update))


@labelled
def test_agent_stays_the_creator_if_it_applies_an_exported_manifest_again(labelling):
    exported = build_object("web", uid="1", **COPY)
    created = labelling.store(write(KIRO, "services", exported))
    assert read_creator("services", created) == KIRO
    assert labelling.store(write(KIRO, "services", exported, created)) == created


@labelled
@pytest.mark.parametrize("owners", [OWNER, []], ids=["of-a-statefulset", "exposed"])
def test_another_agent_does_not_take_a_pod_out_of_a_selector(labelling, owners):
    """`kubectl expose pod` puts all labels of the pod into the Service's selector."""
    old = build_object(uid="1", labels={LABEL_AGENT: "kiro"}, ownerReferences=owners)
    new = {"metadata": {**old["metadata"], "annotations": {"a": "b"}}}
    assert labelling.store(write(ROGUE, "pods", new, old)) == new


@labelled
class TestJob:
    NAMES = ("job-name", "batch.kubernetes.io/job-name")

    def create(self, labelling, labels, template, **spec):
        job = build_object("migrate", {"template": {"metadata": template}, **spec}, **labels)
        request = write(KIRO, "jobs.batch", job)
        assert labelling.mutate(replace(request, user=ALICE)).object == job
        return get_labels(labelling.mutate(request).object)

    @pytest.mark.parametrize("defaulted", [{}, {"labels": {"app": "db"}}])
    def test_job_without_labels_of_its_own_gets_its_name(self, labelling, defaulted):
        assert self.create(labelling, defaulted, defaulted) == {
            **defaulted.get("labels", {}),
            **dict.fromkeys(self.NAMES, "migrate"),
            LABEL_AGENT: "kiro",
        }

    def test_other_jobs_get_only_our_label(self, labelling):
        assert set(self.create(labelling, {"labels": {"app": "db"}}, {})) == {"app", LABEL_AGENT}
        assert set(self.create(labelling, {}, {}, manualSelector=True)) == {LABEL_AGENT}
