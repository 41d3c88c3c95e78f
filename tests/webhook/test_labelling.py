"""The handler of /label, which labels agents' objects before Kubernetes 1.36."""

import base64
import json
from http import HTTPStatus

import pytest

from countersign.api.names import (
    ALL_AGENTS,
    ANNOTATION_CREATED_BY,
    LABEL_ACCOUNTS,
    LABEL_AGENT,
    LABEL_PERSON,
)
from countersign.http.admission_review import InvalidReviewError
from countersign.kube.api import ApiError
from countersign.kube.errors import CannotDecideError
from tests.support.replicas import KIRO_USER, run_sync
from tests.webhook._reviews import PROD

KIRO = KIRO_USER.username


def create_deployment(story, username, namespace="payments", groups=()):
    """Returns the labels and annotations that the webhook's patch adds, in one mapping."""
    request = {
        "uid": "the-uid",
        "resource": {"group": "apps", "version": "v1", "resource": "deployments"},
        "kind": {"group": "apps", "version": "v1", "kind": "Deployment"},
        "operation": "CREATE",
        "namespace": namespace,
        "name": "web",
        "userInfo": {"username": username, "groups": list(groups)},
        "object": {"metadata": {"name": "web", "namespace": namespace}},
        "dryRun": False,
    }
    review = {"apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview", "request": request}
    labeller = story.main.services.labeller
    reply = run_sync(labeller.handle_admission_review(json.dumps(review).encode()))
    response = json.loads(reply.body)["response"]
    assert (response["uid"], response["allowed"]) == ("the-uid", True)
    added = {}
    if "patch" in response:
        for operation in json.loads(base64.b64decode(response["patch"])):
            if operation["value"]:  # Other operations only create the empty mapping.
                key = operation["path"].rpartition("/")[2].replace("~1", "/")
                added[key] = operation["value"]
    return added


@pytest.fixture
def production(story):
    """In namespaces with the labels `PROD`, people's objects are labelled too."""
    namespaces = {"selector": {"matchLabels": PROD}}
    story.add_environment("prod", protectFrom="People", ownWork="1h", namespaces=namespaces)
    return story


def test_agents_object_names_the_agent_and_its_creator(story):
    added = create_deployment(story, KIRO)
    assert (added[LABEL_AGENT], added[ANNOTATION_CREATED_BY]) == ("kiro", KIRO)


def test_persons_object_is_labelled_only_where_people_have_own_work(production):
    production.add_namespace("shop", labels=PROD)
    assert create_deployment(production, "alice") == {}
    assert create_deployment(production, "alice", "shop")[LABEL_PERSON] == "person"


def test_agent_with_the_exact_username_precedes_that_of_a_group(story):
    story.add_agent("bots", subjects=[{"kind": "Group", "name": "bots"}])
    assert create_deployment(story, KIRO, groups=["bots"])[LABEL_AGENT] == "kiro"
    assert create_deployment(story, "other", groups=["bots"])[LABEL_AGENT] == "bots"


def test_unregistered_account_in_a_namespace_of_agents_is_labelled_with_its_name(story):
    story.add_namespace("bots", labels={LABEL_ACCOUNTS: ALL_AGENTS})
    assert create_deployment(story, "system:serviceaccount:bots:new")[LABEL_AGENT] == "new"


def test_namespace_that_the_cache_lacks_is_read_from_the_api_server(production):
    production.main.state.freeze()
    production.add_namespace("shop", labels=PROD)
    assert create_deployment(production, "alice", "shop")[LABEL_PERSON] == "person"
    assert create_deployment(production, "alice", "absent") == {}


@pytest.mark.parametrize(
    ("part", "method", "error"),
    [
        ("state", "snapshot", CannotDecideError("Not ready.")),
        ("api", "get", ApiError(500, "Down.")),
    ],
)
def test_failed_read_is_answered_with_503(production, monkeypatch, part, method, error):
    def fail(*_, **__):
        raise error

    monkeypatch.setattr(getattr(production.main, part), method, fail)
    with pytest.raises(InvalidReviewError, match="cannot set its labels now") as caught:
        create_deployment(production, "alice", "absent")
    assert caught.value.status == HTTPStatus.SERVICE_UNAVAILABLE
