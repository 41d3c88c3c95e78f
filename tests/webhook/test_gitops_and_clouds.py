"""Complete admission reviews of requests from GitOps tools and cloud providers, and of
cluster-scoped kinds that the whole cluster depends on.
"""

import json
from dataclasses import replace

import pytest

from countersign.api.digests import compute_write_digest
from countersign.decision.request import Operation
from countersign.decision.response import Reason
from countersign.signatures.change_lines import format_change_lines
from tests.support.objects import build_user_info
from tests.support.replicas import KIRO_USER, build_reviewer_spec, get_change_request_name
from tests.webhook._reviews import set_owner_reference

FLUX = build_user_info("system:serviceaccount:flux-system:kustomize-controller")
ERIN = build_user_info("erin@example.com")
DEPLOYERS = ["applications", "applicationsets", "kustomizations", "helmreleases"]
SHARED = ["nodes", "storageclasses", "priorityclasses", "ingressclasses", "runtimeclasses"]


def send_as_dry_run(story, monkeypatch, *write, by):
    ask = story.main.ask
    answers = []

    def answer_dry_run(request):
        answers.append(ask(replace(request, dry_run=True)))
        return replace(answers[0], allowed=False)  # so that the scenario does not store the write

    with monkeypatch.context() as patch:
        patch.setattr(story.main, "ask", answer_dry_run)
        story.write(*write, by=by)
    return answers[0]


@pytest.mark.parametrize("by", [FLUX, ERIN], ids=["machine", "person"])
@pytest.mark.parametrize(
    "write",
    [
        ("reviewers", "dora", build_reviewer_spec("dora")),
        ("reviewers", "bob", lambda document: document["spec"].update(teams=["vault"])),
        (
            "protectedenvironments",
            "default",
            lambda document: document["spec"].update(mode="Audit"),
        ),
        ("agentidentities", "kiro", None),
    ],
    ids=["a colleague", "a team", "a weaker environment", "an identity deleted"],
)
def test_dry_run_of_a_custom_resource_is_allowed_but_the_real_write_needs_approval(
    story, monkeypatch, write, by
):
    story.update_spec(
        "protectedenvironments", "default", registration="Closed", protectFrom="Everyone"
    )
    answer = send_as_dry_run(story, monkeypatch, *write, by=by)
    assert (answer.allowed, answer.reason, answer.audit["decision"]) == (
        True,
        Reason.DRY_RUN,
        "allow",
    )
    assert "would need 2 approvals" in answer.warnings[0]
    assert story.world.list_change_requests() == []
    request = get_change_request_name(story.write(*write, by=by))
    assert request in send_as_dry_run(story, monkeypatch, *write, by=by).warnings[0]
    assert story.write(*write, by=by).reason is Reason.PENDING


def test_dry_run_is_denied_if_no_approval_could_allow_the_write(story, monkeypatch):
    story.update_spec("protectedenvironments", "default", registration="Closed")
    assert (
        send_as_dry_run(
            story, monkeypatch, "reviewers", "dora", build_reviewer_spec("dora"), by=KIRO_USER
        ).reason
        is Reason.FORBIDDEN
    )
    assert (
        send_as_dry_run(
            story, monkeypatch, "reviewers", "dora", build_reviewer_spec("bob"), by=FLUX
        ).reason
        is Reason.INVALID
    )


@pytest.mark.parametrize(("by", "passes"), [(FLUX, True), (KIRO_USER, False)])
def test_dry_run_of_relabelling_out_of_an_environment_is_allowed_for_gitops_tools(
    story, by, passes
):
    story.add_environment(
        "gold", protectFrom="Everyone", namespaces={"selector": {"matchLabels": {"tier": "gold"}}}
    )
    new = story.world.get("namespaces", "payments")
    old = {**new, "metadata": {**new["metadata"], "labels": {"tier": "gold"}}}
    asked = story.world.build_admission_request(
        by, Operation.UPDATE, "namespaces", "payments", old=old, new=new
    )
    answer = story.main.ask(replace(asked, dry_run=True))
    assert (answer.allowed, answer.reason) == (passes, Reason.DRY_RUN)
    assert story.main.ask(asked).reason is Reason.PENDING


def test_dry_run_of_a_deletion_is_denied_to_gitops_tools(story):
    story.update_spec("protectedenvironments", "default", protectFrom="Everyone")
    answer = story.delete(by=FLUX, dry_run=True)
    assert (answer.allowed, answer.reason) == (False, Reason.DRY_RUN)


@pytest.mark.parametrize(
    "key",
    [
        "kubectl.kubernetes.io/last-applied-configuration",
        "kapp.k14s.io/original",
        "objectset.rio.cattle.io/applied",
    ],
)
def test_last_applied_annotation_is_in_the_signed_digest_but_not_in_the_shown_diff(key):
    old, new = ({"metadata": {}, "spec": build_reviewer_spec(name)} for name in ("bob", "dora"))
    before, after = (
        {**each, "metadata": {"annotations": {key: json.dumps(each)}}} for each in (old, new)
    )
    assert format_change_lines({}, after) == format_change_lines({}, new)
    assert format_change_lines(before, after) == format_change_lines(old, new)
    assert format_change_lines(before, {}) == format_change_lines(old, {})
    assert compute_write_digest(after) != compute_write_digest(new)


@pytest.mark.parametrize(
    ("username", "is_machine"),
    [
        ("arn:aws:sts::111122223333:assumed-role/AWSServiceRoleForAmazonEKS/aws-go-sdk-17", True),
        ("arn:aws-cn:sts::111122223333:assumed-role/AWSServiceRoleForAmazonEKS/x", True),
        ("eks:addon-manager", True),
        ("eks:vpc-resource-controller", True),
        ("aksService", True),
        ("service-42@container-engine-robot.iam.gserviceaccount.com", True),
        ("arn:aws:sts::111122223333:assumed-role/Admin/AWSServiceRoleForAmazonEKS", False),
        ("arn:aws:sts::111122223333:assumed-role/AWSServiceRoleForAmazonEKSAdmins/erin", False),
        ("eks:erin", False),
        ("aksService@example.com", False),
        ("aksService\n", False),
        ("masterclient", False),
    ],
)
def test_cloud_providers_system_users_count_as_non_human(story, username, is_machine):
    story.update_spec("protectedenvironments", "default", protectFrom="People")
    story.world.create("persistentvolumes", "pv", spec={})
    asked = story.world.build_deletion_request(build_user_info(username), "persistentvolumes", "pv")
    assert story.main.ask(asked).allowed is is_machine
    story.update_spec("protectedenvironments", "default", protectFrom="Everyone")
    assert story.main.ask(asked).reason is Reason.PENDING


def test_cloud_providers_system_user_cannot_be_registered_as_a_reviewer(story):
    answer = story.write(
        "reviewers", "aks", {**build_reviewer_spec("aks"), "usernames": ["aksService"]}, by=ERIN
    )
    assert "does not belong to a person" in answer.message


@pytest.mark.parametrize("plural", [*DEPLOYERS, *SHARED])
def test_agent_needs_approval_to_delete_gitops_objects_nodes_and_classes(story, plural):
    home = "payments" if plural in DEPLOYERS else ""
    story.world.create(plural, "one", namespace=home, spec={})
    asked = story.world.build_deletion_request(KIRO_USER, plural, "one", namespace=home)
    assert story.sign(get_change_request_name(story.main.ask(asked))).allowed
    assert story.main.ask(asked).reason is Reason.APPROVED


def test_only_agents_need_approval_to_delete_nodes_and_only_if_everything_is_protected(story):
    story.world.create("nodes", "one", spec={})
    story.update_spec("protectedenvironments", "default", protectFrom="Everyone")
    assert all(
        story.main.ask(story.world.build_deletion_request(by, "nodes", "one")).allowed
        for by in (ERIN, FLUX)
    )
    story.update_spec("protectedenvironments", "default", protect="Data")
    assert story.main.ask(story.world.build_deletion_request(KIRO_USER, "nodes", "one")).allowed


def test_environment_may_still_list_gitops_kinds_and_nodes_under_resources(story):
    listed = [
        {"group": "argoproj.io", "resource": "applications"},
        {"group": "", "resource": "nodes"},
    ]
    assert story.write(
        "protectedenvironments",
        "default",
        lambda document: document["spec"].update(resources=listed),
        by=ERIN,
    ).allowed


def test_deleting_a_gitops_application_needs_approval_even_if_the_agent_created_it(story):
    story.update_spec("protectedenvironments", "default", ownWork="1h")
    marks = {
        "labels": {"kube-countersign.dev/agent": "kiro"},
        "annotations": {"kube-countersign.dev/created-by": KIRO_USER.username},
    }
    for plural in ("kustomizations", "persistentvolumeclaims"):
        story.world.create(plural, "web", namespace="payments", spec={}, **marks)
    set_owner_reference(story, "persistentvolumeclaims", "web", "kustomizations", within="payments")
    assert (
        story.main.ask(
            story.world.build_deletion_request(
                KIRO_USER, "kustomizations", "web", namespace="payments"
            )
        ).reason
        is Reason.PENDING
    )
