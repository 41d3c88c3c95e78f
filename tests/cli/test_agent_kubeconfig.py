"""An agent's own login: proven before anything starts, and renewed before it ends."""

from datetime import UTC, datetime

import pytest

from countersign.cli.agent_kubeconfig import check_login
from countersign.cli.agent_token import Account, renewal_in
from countersign.cli.kubectl import KubectlError
from countersign.kube.errors import CountersignError
from tests.support.fake_kubectl import FakeKubectl

KIRO = Account("agents", "kiro")


def server(seen):
    """Sees somebody, or says something else, when it is asked with the agent's login."""
    return (
        FakeKubectl(username=seen)
        if isinstance(seen, str)
        else FakeKubectl(answers={("auth", "whoami"): seen})
    )


def test_the_agent_is_itself():
    check_login(server(KIRO.username), KIRO)
    may_not_ask = f'Error from server (Forbidden): User "{KIRO.username}" cannot create resource "selfsubjectreviews"'
    check_login(server(KubectlError("…", may_not_ask)), KIRO)


@pytest.mark.parametrize(
    ("seen", "says"),
    [
        pytest.param(
            "alice@example.com",
            r"would act as alice@example\.com.*--context NAME",
            id="a proxy logs the person in",
        ),
        pytest.param(
            KubectlError("…", "error: You must be logged in to the server (Unauthorized)"),
            "accepts only its own credentials.*--context NAME",
            id="a proxy refuses other tokens",
        ),
        pytest.param(
            KubectlError(
                "…",
                'getting credentials: plugin "/usr/bin/cat" not allowed: policy set to "DenyAll"',
            ),
            "kuberc.*docs/agents.md",
            id="the person lets no program log in",
        ),
        pytest.param(KubectlError("EOF", "EOF"), "EOF", id="anything else"),
    ],
)
def test_whoever_else_it_would_be_is_told(seen, says):
    with pytest.raises(CountersignError, match=f"(?s){says}"):
        check_login(server(seen), KIRO)


@pytest.mark.parametrize(
    ("now", "seconds"),
    [
        pytest.param("06:00:00", 1200, id="an hour"),
        pytest.param("06:50:00", 200, id="ten minutes"),
        pytest.param("07:30:00", 60, id="this clock is fast"),
        pytest.param("00:00:00", 1200, id="this clock is slow"),
    ],
)
def test_a_token_is_renewed_after_a_third_of_its_time(now, seconds):
    assert (
        renewal_in(
            "2026-12-21T07:00:00Z", datetime.fromisoformat(f"2026-12-21T{now}").replace(tzinfo=UTC)
        )
        == seconds
    )
