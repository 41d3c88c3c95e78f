"""Reviewers are notified of pending change requests, with the command to approve them."""

import pytest

from tests.controlplane import waiting
from tests.controlplane.api import path
from tests.support.notifications import run_http_server
from tests.support.suspending import create_temporary_agent, suspend_agent

pytestmark = pytest.mark.local_only(reason="gives the operator a folder of addresses on loopback")


@pytest.fixture(scope="module")
def messages(cluster, tmp_path_factory):
    """The notifications sent to the address for everyone."""
    folder = tmp_path_factory.mktemp("addresses")
    with run_http_server() as (port, received):
        (folder / "everyone").write_text(f"json://127.0.0.1:{port}/hook\n")
        cluster.stop_operator()
        cluster.start_operator(COUNTERSIGN_NOTIFICATIONS=str(folder))
        yield received
        cluster.restart_operator()


def was_notification_sent(messages, words):
    return any(words in f"{message['title']}\n{message['message']}\n" for _, message in messages)


@pytest.fixture(scope="module")
def first_request(cluster, messages):
    """A request whose notification was sent, and with it those of other tests' pending requests.

    A combined message shows only ten notifications, pending requests first.
    """
    request = cluster.delete_namespace("kiro", cluster.namespace("shop")).held()
    waiting.until(
        lambda: was_notification_sent(messages, request), "the request was to be sent", timeout=60
    )
    return request


def test_notification_contains_the_approve_command(cluster, messages, first_request):
    assert was_notification_sent(messages, f"kubectl countersign approve {first_request}\n")
    waiting.until(
        lambda: any(
            each["type"] == "Told"
            for each in cluster.api.get(path("changerequests", first_request))["status"][
                "conditions"
            ]
        ),
        "the request was to say who was told",
    )


@pytest.mark.nightly(reason="a second message to the same address waits for half a minute")
@pytest.mark.usefixtures("first_request")
def test_approval_is_sent_to_the_shared_notification_address(cluster, messages):
    name = cluster.namespace("shop")
    cluster.approve(cluster.delete_namespace("kiro", name).held(), "bob")
    waiting.until(
        lambda: was_notification_sent(messages, f"Approved: delete namespace {name}"),
        "the decision was to be sent",
        timeout=60,
    )


@pytest.mark.nightly(reason="a second message to the same address waits for half a minute")
@pytest.mark.usefixtures("first_request")
def test_agent_suspension_is_sent_to_the_shared_notification_address(cluster, messages):
    with create_temporary_agent(cluster) as name:
        suspend_agent(cluster, name)
        waiting.until(
            lambda: was_notification_sent(messages, f"Agent {name} suspended on "),
            "the suspension was to be sent",
            timeout=60,
        )
