"""Whole reviews of what GitOps tools and clouds send, and of the kinds that a whole cluster depends
on.
"""

import json
from dataclasses import replace

import pytest

from countersign.api.digests import digest_written
from countersign.decision.request import Operation
from countersign.decision.response import Reason
from countersign.signatures.statement import change_lines
from tests.support.objects import user
from tests.support.replicas import KIRO_USER, request_in, reviewer_spec
from tests.webhook._reviews import own

FLUX = user("system:serviceaccount:flux-system:kustomize-controller")
ERIN = user("erin@example.com")
DEPLOYERS = ["applications", "applicationsets", "kustomizations", "helmreleases"]
SHARED = ["nodes", "storageclasses", "priorityclasses", "ingressclasses", "runtimeclasses"]


def tried(story, monkeypatch, *write, by):
    ask = story.main.ask
    answers = []

    def dry(request):
        answers.append(ask(replace(request, dry_run=True)))
        return replace(answers[0], allowed=False)  # so that the story stores nothing

    with monkeypatch.context() as patch:
        patch.setattr(story.main, "ask", dry)
        story.write(*write, by=by)
    return answers[0]


@pytest.mark.parametrize("by", [FLUX, ERIN], ids=["machine", "person"])
@pytest.mark.parametrize(
    "write",
    [
        ("reviewers", "dora", reviewer_spec("dora")),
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
def test_the_dry_run_of_a_setting_passes_and_the_real_request_waits(story, monkeypatch, write, by):
    story.change("protectedenvironments", "default", registration="Closed", protectFrom="Everyone")
    answer = tried(story, monkeypatch, *write, by=by)
    assert (answer.allowed, answer.reason, answer.audit["decision"]) == (
        True,
        Reason.DRY_RUN,
        "allow",
    )
    assert "would need 2 approvals" in answer.warnings[0]
    assert story.world.requests() == []
    request = request_in(story.write(*write, by=by))
    assert request in tried(story, monkeypatch, *write, by=by).warnings[0]
    assert story.write(*write, by=by).reason is Reason.PENDING


def test_a_dry_run_that_signatures_would_not_help_is_refused(story, monkeypatch):
    story.change("protectedenvironments", "default", registration="Closed")
    assert (
        tried(story, monkeypatch, "reviewers", "dora", reviewer_spec("dora"), by=KIRO_USER).reason
        is Reason.FORBIDDEN
    )
    assert (
        tried(story, monkeypatch, "reviewers", "dora", reviewer_spec("bob"), by=FLUX).reason
        is Reason.INVALID
    )


@pytest.mark.parametrize(("by", "passes"), [(FLUX, True), (KIRO_USER, False)])
def test_a_tool_can_ask_to_take_a_namespace_out_of_an_environment(story, by, passes):
    story.environment(
        "gold", protectFrom="Everyone", namespaces={"selector": {"matchLabels": {"tier": "gold"}}}
    )
    new = story.world.get("namespaces", "payments")
    old = {**new, "metadata": {**new["metadata"], "labels": {"tier": "gold"}}}
    asked = story.world.review(by, Operation.UPDATE, "namespaces", "payments", old=old, new=new)
    answer = story.main.ask(replace(asked, dry_run=True))
    assert (answer.allowed, answer.reason) == (passes, Reason.DRY_RUN)
    assert story.main.ask(asked).reason is Reason.PENDING


@pytest.mark.parametrize(
    "key",
    [
        "kubectl.kubernetes.io/last-applied-configuration",
        "kapp.k14s.io/original",
        "objectset.rio.cattle.io/applied",
    ],
)
def test_a_tools_copy_of_the_object_is_signed_but_not_shown(key):
    old, new = ({"metadata": {}, "spec": reviewer_spec(name)} for name in ("bob", "dora"))
    before, after = (
        {**each, "metadata": {"annotations": {key: json.dumps(each)}}} for each in (old, new)
    )
    assert change_lines({}, after) == change_lines({}, new)
    assert change_lines(before, after) == change_lines(old, new)
    assert change_lines(before, {}) == change_lines(old, {})
    assert digest_written(after) != digest_written(new)


@pytest.mark.parametrize(
    ("username", "is_machine"),
    [
        ("arn:aws:sts::111122223333:assumed-role/AWSServiceRoleForAmazonEKS/aws-go-sdk-17", True),
        ("arn:aws-cn:sts::111122223333:assumed-role/AWSServiceRoleForAmazonEKS/x", True),
        ("eks:addon-manager", True),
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
def test_the_clouds_own_users_are_machines(story, username, is_machine):
    story.change("protectedenvironments", "default", protectFrom="People")
    story.world.create("persistentvolumes", "pv", spec={})
    asked = story.world.deletion(user(username), "persistentvolumes", "pv")
    assert story.main.ask(asked).allowed is is_machine
    story.change("protectedenvironments", "default", protectFrom="Everyone")
    assert story.main.ask(asked).reason is Reason.PENDING


def test_a_clouds_user_is_no_reviewer(story):
    answer = story.write(
        "reviewers", "aks", {**reviewer_spec("aks"), "usernames": ["aksService"]}, by=ERIN
    )
    assert "does not belong to a person" in answer.message


@pytest.mark.parametrize("plural", [*DEPLOYERS, *SHARED])
def test_an_agents_deletion_waits_for_a_signature(story, plural):
    home = "payments" if plural in DEPLOYERS else ""
    story.world.create(plural, "one", namespace=home, spec={})
    asked = story.world.deletion(KIRO_USER, plural, "one", namespace=home)
    assert story.sign(request_in(story.main.ask(asked))).allowed
    assert story.main.ask(asked).reason is Reason.APPROVED


def test_only_agents_wait_for_nodes_and_only_where_what_runs_is_protected(story):
    story.world.create("nodes", "one", spec={})
    story.change("protectedenvironments", "default", protectFrom="Everyone")
    assert all(
        story.main.ask(story.world.deletion(by, "nodes", "one")).allowed for by in (ERIN, FLUX)
    )
    story.change("protectedenvironments", "default", protect="Data")
    assert story.main.ask(story.world.deletion(KIRO_USER, "nodes", "one")).allowed


def test_environments_may_go_on_listing_them(story):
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


def test_an_application_is_never_own_work_since_it_can_adopt_production(story):
    story.change("protectedenvironments", "default", ownWork="1h")
    marks = {
        "labels": {"kube-countersign.dev/agent": "kiro"},
        "annotations": {"kube-countersign.dev/created-by": KIRO_USER.username},
    }
    for plural in ("kustomizations", "persistentvolumeclaims"):
        story.world.create(plural, "web", namespace="payments", spec={}, **marks)
    own(story, "persistentvolumeclaims", "web", "kustomizations", within="payments")
    assert (
        story.main.ask(
            story.world.deletion(KIRO_USER, "kustomizations", "web", namespace="payments")
        ).reason
        is Reason.PENDING
    )
