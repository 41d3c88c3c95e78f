"""The title and the warnings of each kind of change request, as the real webhook opens it."""

import io
from typing import get_args

import pytest

from countersign.api.names import AccessAction
from countersign.api.suspension import ANNOTATION_RESUMED
from countersign.api.v1alpha1 import parse_change_request
from countersign.cli.commands.show import print_request
from countersign.cli.console.terminal import Terminal
from countersign.decision.classify import ProtectedChange
from countersign.decision.request import Operation
from countersign.features.notifications.messages import build_request_notification
from countersign.presentation.facts import describe_changes
from countersign.presentation.kinds import RequestKind, find_kind
from countersign.presentation.request_view import parse_change_request_view
from countersign.presentation.summary import list_warning_headlines, summarize_effect_of_change
from countersign.presentation.titles import format_title
from tests.agent_rules._approved_access import MAIN, grant_permission
from tests.agent_rules._cloud_steps import build_request, send_to_webhook
from tests.support.authenticator import SoftwareAuthenticator
from tests.support.cloud import AUDIENCE, ENTRY
from tests.support.objects import NOW, build_user_info, get_software_key
from tests.support.replicas import (
    KIRO_USER,
    WebhookScenario,
    build_reviewer_spec,
    get_change_request_name,
)
from tests.support.write_access import check_access, require_access
from tests.webhook._workloads import build_scale_request, create_object, request_deletion

ALICE = build_user_info("alice@example.com")
ENVIRONMENTS = "protectedenvironments"
RESUMED = {"annotations": {ANNOTATION_RESUMED: "one"}}
SUSPENSION = {"id": "one", "by": "bob", "since": "2026-11-22T12:00:00Z"}
ERIN = {"kind": "User", "name": "erin"}


def build_story():
    story = WebhookScenario()
    story.update_spec(ENVIRONMENTS, "default", protectFrom="Everyone", registration="Closed")
    story.world.update(
        "agentidentities", "kiro", lambda each: each.update(status={"suspension": SUSPENSION})
    )
    return story


def update(plural, name, metadata=None, **spec):
    def change(document):
        document["metadata"].update(metadata or {})
        document["spec"].update(spec)

    return lambda story: story.write(plural, name, change, by=ALICE)


def write(plural, name, spec):
    return lambda story: story.write(plural, name, spec, by=ALICE)


def use_account(resource, body, operation="CREATE", name="cleaner", *, is_cloud=False):
    def send(story):
        if is_cloud:
            story.add_environment("cloud", cloudAccounts=[ENTRY])
        else:
            grant_permission(story, "persistentvolumeclaims", "delete")
        create_object(story, "pods", "app", by=None, spec={"serviceAccountName": "cleaner"})
        return send_to_webhook(story, build_request(resource, body, operation, name))

    return send


def change_object(plural, old, new, metadata=None):
    def send(story):
        grant_permission(story, "persistentvolumeclaims", "delete")
        source = {"kind": "GitRepository", "name": "web"}
        consumer = {"sourceRef": source, "serviceAccountName": "cleaner"}
        create_object(story, "kustomizations", "consumer", by=None, spec=consumer)
        create_object(story, plural, by=None, spec=old)
        before = story.world.get(plural, "web", namespace="payments")
        after = {**before, "spec": new, "metadata": {**before["metadata"], **(metadata or {})}}
        request = story.world.build_admission_request(
            KIRO_USER, Operation.UPDATE, plural, "web", namespace="payments", old=before, new=after
        )
        return story.main.ask(request, rules=True)

    return send


def delete_service(story):
    create_object(story, "services", by=None)
    return request_deletion(story, "services")


def scale_to_zero(story):
    create_object(story, "deployments", by=None, spec={"replicas": 3})
    return story.main.ask(build_scale_request(story, "deployments", 0))


def relabel(story):
    story.add_namespace("shop", labels={"tier": "gold"})
    selector = {"matchLabels": {"tier": "gold"}}
    story.add_environment("gold", protectFrom="Everyone", namespaces={"selector": selector})
    return update("namespaces", "shop", {"labels": {}})(story)


def recreate_default(story):
    story.add_environment("other", protectFrom="Everyone")
    story.world.delete(ENVIRONMENTS, "default")
    spec = {"protectFrom": "Agents", "registration": "Closed", "except": [ERIN]}
    return write(ENVIRONMENTS, "default", spec)(story)


def delete_environment(story):
    story.add_environment("other", protectFrom="Everyone")
    return write(ENVIRONMENTS, "other", None)(story)


def delete_agent(story):
    story.add_agent("fixer")
    return write("agentidentities", "fixer", None)(story)


def write_without_access(story):
    story.world.update("agentidentities", "kiro", lambda each: each.update(status={}))
    require_access(story)
    return check_access(story)


def erase_secret(story):
    replica = story.add_replica(history=True, history_secrets=False)
    create_object(story, "secrets", by=None, type="Opaque", data={"key": "YQ=="})
    request = story.world.build_deletion_request(KIRO_USER, "secrets", "web", namespace="payments")
    return replica.ask(request, rules=True)


def lift_pod_security(story):
    story.add_namespace("shop", labels={"pod-security.kubernetes.io/enforce": "restricted"})
    before = story.world.get("namespaces", "shop")
    after = {**before, "metadata": {**before["metadata"], "labels": {}}}
    request = story.world.build_admission_request(
        KIRO_USER, Operation.UPDATE, "namespaces", "shop", old=before, new=after
    )
    return story.main.ask(request, rules=True)


def build_keys(key):
    return [{"name": "new", "publicKey": key.public_key}]


CASES = [
    (lambda story: story.delete(), "Delete namespace payments", []),
    (delete_service, "Delete Service payments/web", []),
    (
        change_object("persistentvolumeclaims", {}, {}, {"annotations": {"janitor/ttl": "1s"}}),
        "Let another tool delete PersistentVolumeClaim payments/web",
        ["Another tool deletes it"],
    ),
    (scale_to_zero, "Scale Deployment payments/web from 3 replicas to zero", []),
    (relabel, "Reduce the protection of namespace shop", ["Removes protection"]),
    (recreate_default, "Create ProtectedEnvironment default", ["Removes protection"]),
    (
        update(ENVIRONMENTS, "default", mode="Audit"),
        "Update ProtectedEnvironment default",
        ["Changes protection"],
    ),
    (delete_environment, "Delete ProtectedEnvironment other", ["Removes protection"]),
    (
        update(ENVIRONMENTS, "default", lockdownLifted="3f9a1c2e"),
        "End the lockdown in ProtectedEnvironment default",
        ["Ends a lockdown"],
    ),
    (
        update(ENVIRONMENTS, "default", lockdownLifted="3f9a1c2e", mode="Audit"),
        "Update ProtectedEnvironment default",
        ["Ends a lockdown", "Changes protection"],
    ),
    (
        update("agentidentities", "kiro", sponsors=["bob"]),
        "Update AgentIdentity kiro",
        ["Changes protection"],
    ),
    (delete_agent, "Delete AgentIdentity fixer", ["Removes protection"]),
    (update("agentidentities", "kiro", RESUMED), "Resume agent kiro", []),
    (
        update("agentidentities", "kiro", RESUMED, sponsors=["bob"]),
        "Update AgentIdentity kiro",
        ["Changes protection", "May resume the agent"],
    ),
    (
        update("agentidentities", "kiro", {**RESUMED, "finalizers": ["example.com/hold"]}),
        "Update AgentIdentity kiro",
        ["May resume the agent"],
    ),
    (
        update(
            "agentidentities",
            "kiro",
            {**RESUMED, "labels": dict.fromkeys("abcdefghijklmnopqrstu", "x")},
        ),
        "Update AgentIdentity kiro",
        ["Partly hidden"],
    ),
    (
        write("reviewers", "erin", build_reviewer_spec("erin")),
        "Create Reviewer erin",
        ["Changes reviewers"],
    ),
    (
        update("reviewers", "bob", keys=build_keys(get_software_key("new"))),
        "Update Reviewer bob",
        ["Changes reviewers"],
    ),
    (
        update("reviewers", "bob", confirmingKeys=build_keys(SoftwareAuthenticator())),
        "Add a confirming key for bob",
        [],
    ),
    (
        update(
            "reviewers",
            "bob",
            confirmingKeys=build_keys(SoftwareAuthenticator()),
            teams=["sre"],
        ),
        "Update Reviewer bob",
        ["Changes reviewers"],
    ),
    (
        use_account("pods/exec", {}, "CONNECT", "app"),
        "Exec into Pod payments/app",
        ["Grants access"],
    ),
    (
        use_account(
            "serviceaccounts/token", {"spec": {"audiences": ["api"], "expirationSeconds": 600}}
        ),
        "Get a token of ServiceAccount payments/cleaner",
        ["Grants access"],
    ),
    (
        use_account("pods", {"spec": {"serviceAccountName": "cleaner", "containers": [MAIN]}}),
        "Run Pod payments/cleaner",
        ["Grants access"],
    ),
    (erase_secret, "Delete or empty Secret payments/web", ["Irreversible"]),
    (lift_pod_security, "Change the Pod Security level of namespace shop", ["May expose nodes"]),
    (
        change_object("gitrepositories", {}, {"ref": {"branch": "other"}}),
        "Change what Flux deploys from GitRepository payments/web",
        ["Grants access"],
    ),
    (
        change_object("kustomizations", {"suspend": True}, {}),
        "Resume the sync of Flux Kustomization payments/web",
        ["May delete objects"],
    ),
    (
        change_object("applications", {}, {"syncPolicy": {"automated": {"prune": True}}}),
        "Turn on pruning for Argo CD Application payments/web",
        ["May delete objects"],
    ),
    (
        use_account(
            "serviceaccounts/token",
            {"spec": {"audiences": [AUDIENCE], "expirationSeconds": 600}},
            name="deployer",
            is_cloud=True,
        ),
        "Log in to a cloud as ServiceAccount payments/deployer",
        ["Grants access", "Cloud access ends"],
    ),
    (
        use_account(
            "serviceaccounts",
            {"metadata": {"annotations": {"eks.amazonaws.com/role-arn": "admin"}}},
            name="deployer",
            is_cloud=True,
        ),
        "Change the annotations of cloud ServiceAccount payments/deployer",
        ["Grants access"],
    ),
    (
        write_without_access,
        "Let an agent change namespace shop",
        ["Looks like production", "Grants access"],
    ),
]


def open_request(send):
    story = build_story()
    return story.world.get("changerequests", get_change_request_name(send(story)))


@pytest.fixture(scope="module")
def documents():
    return [open_request(send) for send, _, _ in CASES]


@pytest.mark.parametrize("place", range(len(CASES)), ids=[title for _, title, _ in CASES])
def test_every_interface_shows_the_same_title_and_warnings(documents, place):
    _, title, headlines = CASES[place]
    view = parse_change_request_view(documents[place])
    assert format_title(view) == title
    assert list_warning_headlines([view], NOW) == headlines

    screen = io.StringIO()
    print_request(view, Terminal(screen), NOW)
    assert screen.getvalue().startswith(f"{title} on ")
    assert [each for each in headlines if f"{each}: " in screen.getvalue()] == headlines

    request = parse_change_request(documents[place])
    notification = build_request_notification(request, {"outcome": "Pending"}, "", NOW)
    assert notification.title.lower().startswith(f"approval needed: {title.lower()} on ")
    lines = notification.text.splitlines()
    assert [line.split(": ")[1] for line in lines if line.startswith("Warning: ")] == headlines


def test_every_kind_of_request_has_a_case(documents):
    """A new kind needs an entry in presentation/kinds.py, a title, and a case here."""
    views = [parse_change_request_view(each) for each in documents]
    assert set(map(find_kind, views)) == set(RequestKind) - {RequestKind.UNKNOWN}
    assert {each.target.subresource for each in views} == {
        "",
        "write",
        *get_args(AccessAction.__value__),
    }
    assert {each.__name__ for each in get_args(ProtectedChange.__value__)} == {
        "AccessRequest",
        "ConfigResourceWrite",
        "Deletion",
        "NamespaceRelabel",
    }


def test_request_to_resume_shows_the_suspension_instead_of_the_annotation():
    document = open_request(update("agentidentities", "kiro", RESUMED))
    condition = {"type": "AgentSuspended", "message": "The agent kiro was suspended by bob."}
    view = parse_change_request_view({**document, "status": {"conditions": [condition]}})
    assert describe_changes(view).lines == []
    assert summarize_effect_of_change(view, NOW) == (condition["message"],)


def test_request_that_resumes_and_changes_more_shows_every_line():
    document = open_request(update("agentidentities", "kiro", RESUMED, sponsors=["bob"]))
    assert describe_changes(parse_change_request_view(document)).lines == [
        ('spec.sponsors: ["alice"] -> ["bob"]',),
        (f'metadata.annotations."{ANNOTATION_RESUMED}": absent -> "one"',),
    ]


def test_action_of_a_later_version_is_named_and_warned_about(documents):
    spec = documents[0]["spec"]
    target = {**spec["target"], "resource": "pods/debug"}
    view = parse_change_request_view({"spec": {**spec, "operation": "CREATE", "target": target}})
    assert format_title(view) == "Debug Pod payments"
    assert list_warning_headlines([view], NOW) == ["Grants access"]
