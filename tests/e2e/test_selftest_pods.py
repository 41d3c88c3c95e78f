"""`helm test` fails if protection is not active, and its log says why."""

import pytest

from tests.controlplane import waiting
from tests.controlplane.api import path
from tests.controlplane.chart import RELEASE
from tests.e2e._helm_test import helm, list_selftest_leftovers

pytestmark = [
    pytest.mark.kind_only(reason="needs pods; tests/e2e/test_install.py sees the subcommand fail"),
    pytest.mark.nightly(reason="helm test gives up after a minute"),
]
CONFIGURATION = path("validatingwebhookconfigurations", "countersign")


def test_helm_test_fails_when_the_webhook_configuration_is_missing(cluster):
    cluster.stop_operator()
    try:
        for name in ("countersign-guards", "countersign-guards-2"):
            cluster.api.delete(path("validatingadmissionpolicybindings", name))
        waiting.until(
            lambda: cluster.api.request("DELETE", CONFIGURATION).ok,
            "the guard was to be out of force",
        )
        answer = helm(cluster, "test", RELEASE)
        assert answer.returncode != 0
        assert (
            "NOT IN FORCE: an agent's deletion was allowed, because there is no ValidatingWebhookConfiguration countersign"
            in answer.stdout + answer.stderr
        )
        waiting.until(
            lambda: not list_selftest_leftovers(cluster),
            "all of the test was to go, though it failed",
            explain=lambda: str(list_selftest_leftovers(cluster)),
        )
    finally:
        cluster.start_operator()
    cluster.wait_in_force()
    again = helm(cluster, "test", RELEASE)
    assert again.returncode == 0, again.stdout + again.stderr
    waiting.until(
        lambda: not list_selftest_leftovers(cluster),
        "all of the test was to go",
        explain=lambda: str(list_selftest_leftovers(cluster)),
    )
