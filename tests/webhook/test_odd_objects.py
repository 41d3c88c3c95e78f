"""An object is judged by what can be read of it, but no approval covers an altered reading."""

from dataclasses import replace

import pytest

from countersign.decision.response import Reason
from countersign.kube.document import ALTERED
from countersign.kube.errors import MalformedObjectError
from countersign.signatures.change_lines import format_change_lines
from tests.support.objects import build_user_info
from tests.support.oddities import keep_only_metadata
from tests.support.replicas import KIRO_USER
from tests.webhook._reviews import request_and_approve_deletion


def delete_altered(story, by=KIRO_USER):
    request = story.world.build_deletion_request(by, "namespaces", "payments")
    metadata = {**request.old_object["metadata"], ALTERED: "it is nested too deeply"}
    return story.main.ask(replace(request, old_object={**request.old_object, "metadata": metadata}))


def test_altered_object_opens_no_change_request(story):
    answer = delete_altered(story)
    assert answer.reason is Reason.FORBIDDEN
    assert "because it is nested too deeply" in answer.message
    assert story.world.list_change_requests() == []
    assert '"reason":"Forbidden"' in story.main.log.lines[-1]


def test_approval_does_not_cover_an_altered_object(story):
    request_and_approve_deletion(story)
    assert delete_altered(story).reason is Reason.FORBIDDEN
    assert story.delete().allowed


def test_whoever_needs_no_approval_may_delete_an_altered_object(story):
    assert delete_altered(story, build_user_info("erin")).allowed
    story.update_spec("protectedenvironments", "default", mode="Audit")
    assert delete_altered(story).reason is Reason.AUDIT


def test_fields_that_would_fill_the_memory_are_not_compared():
    spec = {"k" * 100_000: dict.fromkeys(map(str, range(20_000)), 1)}
    with pytest.raises(MalformedObjectError, match="too many fields"):
        format_change_lines({}, {"spec": spec})


def test_agents_oversized_request_is_denied_and_logged_and_a_persons_is_left_open(story):
    def deny(user):
        request = story.world.build_deletion_request(user, "namespaces", "payments")
        return story.main.review.deny_oversized_request(replace(request, old_object=None))

    assert "too many values" in deny(KIRO_USER).message
    assert '"reason":"Forbidden"' in story.main.log.lines[-1]
    assert deny(build_user_info("erin")) is None


def test_unreadable_service_counts_as_a_load_balancer(story):
    story.world.create("namespaces", "odd")
    story.world.create("services", "web", namespace="odd")
    story.world.update("services", "web", keep_only_metadata, namespace="odd")
    story.delete("odd")
    assert story.world.list_change_requests()[0].losses.load_balancers == 1
