"""A replica with a stale cache allows no protected request. tests/webhook/test_review_races.py
covers frozen replicas.
"""

import time

import pytest

from tests.controlplane import waiting
from tests.controlplane.api import path
from tests.controlplane.objects import build_deletion_review

pytestmark = pytest.mark.nightly(
    reason="replicas that the API server has stopped telling of changes"
)

needs_processes = pytest.mark.local_only(
    reason="a frozen watch needs a proxy before the API server and processes of its own"
)


@pytest.fixture(scope="class")
def short_sighted(cluster):
    """A replica that treats its cache as stale after three seconds without contact."""
    with (
        cluster.api_proxy() as proxy,
        cluster.extra_webhook(
            COUNTERSIGN_API_SERVER=proxy.url,
            COUNTERSIGN_STALE_AFTER="3s",
            COUNTERSIGN_REPLICA="short",
        ) as extra,
    ):
        yield proxy, extra
        proxy.thaw()


@needs_processes
class TestStaleReplica:
    @pytest.fixture(autouse=True)
    def ready_replica(self, short_sighted):
        proxy, extra = short_sighted
        proxy.thaw()
        waiting.until(extra.ready, "the replica was to be ready", timeout=20)

    def ask(self, cluster, extra, name):
        return extra.review(build_deletion_review(cluster.api.get(path("namespaces", name))))[
            "response"
        ]

    @pytest.mark.nightly(reason="a replica is watched for seven seconds in which nothing happens")
    def test_cache_stays_fresh_while_the_cluster_is_idle(self, short_sighted):
        _, extra = short_sighted
        deadline = time.monotonic() + 7
        while time.monotonic() < deadline:
            assert extra.ready()
            time.sleep(0.2)

    def test_replica_whose_watches_stall_becomes_unready_and_denies_requests(
        self, cluster, short_sighted
    ):
        proxy, extra = short_sighted
        name, _ = cluster.create_approved_deletion()
        waiting.until(
            lambda: self.ask(cluster, extra, name)["allowed"], "the replica was to see the approval"
        )
        proxy.freeze_watches()
        # The wait ends before the default of COUNTERSIGN_STALE_AFTER, which is a minute.
        waiting.until(
            lambda: not extra.ready(), "the replica was to notice that it hears nothing", timeout=30
        )
        response = self.ask(cluster, extra, name)
        assert response["allowed"] is False
        assert "has received nothing" in response["status"]["message"], response
        assert response["status"]["code"] == 503
        proxy.thaw()
        waiting.until(extra.ready, "the replica was to be in touch again")
        assert self.ask(cluster, extra, name)["allowed"] is True

    def test_dropped_watch_connections_are_reestablished(self, cluster, short_sighted):
        proxy, extra = short_sighted
        name = cluster.namespace("precious")
        for _ in range(3):
            proxy.drop_connections()
            response = self.ask(cluster, extra, name)
            assert response["allowed"] is False
        waiting.until(extra.ready, "the replica was to be in touch again")
        later = cluster.namespace("later")
        waiting.until(
            lambda: (
                self.ask(cluster, extra, later)["status"]["details"]["causes"][0]["message"]
                == "Pending"
            ),
            "the replica was to see what is new",
        )

    def test_unresponsive_api_server_causes_a_denial_before_the_timeout(
        self, cluster, short_sighted
    ):
        proxy, extra = short_sighted
        name, _ = cluster.create_approved_deletion()
        waiting.until(
            lambda: self.ask(cluster, extra, name)["allowed"] is True,
            "the approved deletion was to pass",
        )
        proxy.freeze()
        # This raises unless the decision ends first: the server answers a slower one with 408.
        response = self.ask(cluster, extra, name)
        assert response["allowed"] is False
        assert response["status"]["code"] == 503, response
        proxy.thaw()
        waiting.until(extra.ready, "the replica was to be in touch again", timeout=20)
        waiting.until(
            lambda: self.ask(cluster, extra, name)["allowed"] is True,
            "the approved deletion was to pass again",
        )
