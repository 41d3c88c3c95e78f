"""Reviewers are notified of pending change requests, with the command to approve them.

`on_deletion` is notified of deletions without approval, with the command to restore them.
"""

import pytest

from countersign.kube.clock import SystemClock
from countersign.kube.durations import parse_duration
from countersign.kube.times import parse_time
from tests.controlplane import waiting
from tests.controlplane.api import path
from tests.controlplane.objects import ADMIN, TEAM, environment, manifest, unique_name
from tests.e2e import _versions
from tests.e2e._disks import wait_until_marked
from tests.e2e._recording import wait_until_recording
from tests.support.notifications import run_http_server
from tests.support.person import ShellUser
from tests.support.suspending import create_temporary_agent, suspend_agent

pytestmark = pytest.mark.local_only(reason="gives the operator a folder of addresses on loopback")

PIPELINE = "arn:aws:sts::111122223333:assumed-role/deploy/run-7"
MIN_AGE = "2s"
"""Stands for the day that an object must have existed. tests/features/notifications checks the day."""


@pytest.fixture(scope="module")
def folder(tmp_path_factory):
    return tmp_path_factory.mktemp("addresses")


@pytest.fixture(scope="module")
def messages(cluster, folder):
    """The notifications sent to the address for everyone."""
    with run_http_server() as (port, received):
        (folder / "everyone").write_text(f"json://127.0.0.1:{port}/hook\n")
        cluster.stop_operator()
        cluster.start_operator(
            COUNTERSIGN_NOTIFICATIONS=str(folder), COUNTERSIGN_MIN_ANNOUNCED_AGE=MIN_AGE
        )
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


@pytest.fixture
def shop(cluster, messages):
    """A namespace with a Secret and a disk, in which people need approval and PIPELINE does not."""
    name = unique_name("shop")
    pipeline = {"kind": "User", "name": PIPELINE}
    role = {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "cluster-admin"}
    binding = manifest(
        "ClusterRoleBinding",
        name,
        roleRef=role,
        subjects=[pipeline],
    )
    spec = {"except": [ADMIN, pipeline], "recordDeletions": "Always", "retainVolumes": "Always"}
    with (
        cluster.api.temporary(path("clusterrolebindings"), binding),
        cluster.api.temporary(
            path("protectedenvironments"), environment(name, name, "People", **spec)
        ),
    ):
        cluster.namespace(name=name, labels={TEAM: name})
        secret = manifest("Secret", "db", data=_versions.OLD)
        cluster.api.create(path("secrets", namespace=name), secret)
        _versions.create_volume(cluster, name, None)
        wait_until_marked(cluster, name)
        waiting.until(
            lambda: not cluster.delete_namespace("alice", name, dry_run=True).ok,
            "people were to need approval",
        )
        wait_until_recording(cluster, name)
        claim = cluster.api.get(path("persistentvolumeclaims", "data", namespace=name))
        old_at = parse_time(claim["metadata"]["creationTimestamp"]) + parse_duration(MIN_AGE)
        waiting.until(lambda: SystemClock().now() >= old_at, "the PVC was to be old enough")
        yield name


@pytest.fixture
def deletions(cluster, folder, messages):
    """The notifications sent to a new address under `on_deletion`."""
    with run_http_server() as (port, received):
        (folder / ".new").write_text(f"json://127.0.0.1:{port}/hook\n")
        (folder / ".new").rename(folder / "on_deletion")
        waiting.until(lambda: received, "the first message was to arrive", timeout=120)
        received.clear()
        yield received


@pytest.mark.parametrize(
    ("arguments", "what"),
    [
        pytest.param("namespace {0}", "namespace {0}, PVC {0}/data", id="namespace"),
        pytest.param(
            "secret/db pvc/data -n {0}",
            "PVC {0}/data",
            id="prune",
        ),
    ],
)
@pytest.mark.nightly(reason="another notification, followed by a whole undo")
def test_command_in_the_message_restores_what_an_exempt_pipeline_deleted(
    cluster, shop, deletions, tmp_path, arguments, what
):
    alice = ShellUser.at(cluster.paths, "alice", tmp_path)
    deleted = alice.run(f"kubectl --as={PIPELINE} delete {arguments.format(shop)}")
    assert deleted.code == 0, deleted.text
    waiting.until(lambda: deletions, "the deletion was to be announced", timeout=120)
    [(_, message)] = deletions
    sentence, _, command = message["message"].splitlines()
    assert f"assumed-role/deploy/run-7 deleted {what.format(shop)} at " in sentence

    restored = alice.run(command, answers=[("[y/N] ", "y")])
    assert restored.code == 0, restored.text
    assert cluster.api.get(path("secrets", "db", namespace=shop))["data"] == _versions.OLD
    claim = cluster.api.get(path("persistentvolumeclaims", "data", namespace=shop))
    assert (claim["spec"]["volumeName"], claim["status"]["phase"]) == (shop, "Bound")
    assert len(deletions) == 1
