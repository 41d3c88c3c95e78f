"""An agent's own credentials are verified before the agent starts, and renewed before they expire."""

from datetime import UTC, datetime

import pytest

from countersign.cli.cluster.kubectl import KubectlError
from countersign.cli.running.agent_kubeconfig import verify_service_account_identity
from countersign.cli.running.agent_token import AgentServiceAccount, compute_renewal_delay
from countersign.kube.errors import CountersignError
from tests.support.fake_kubectl import FakeKubectl

KIRO = AgentServiceAccount("agents", "kiro")


def build_whoami_kubectl(whoami_answer):
    """Returns a fake kubectl that answers `auth whoami` with this username, or with this other
    response.
    """
    return (
        FakeKubectl(username=whoami_answer)
        if isinstance(whoami_answer, str)
        else FakeKubectl(answers={("auth", "whoami"): whoami_answer})
    )


def test_credential_check_passes_if_the_server_sees_the_agents_username():
    verify_service_account_identity(build_whoami_kubectl(KIRO.username), KIRO)
    may_not_ask = f'Error from server (Forbidden): User "{KIRO.username}" cannot create resource "selfsubjectreviews"'
    verify_service_account_identity(build_whoami_kubectl(KubectlError("…", may_not_ask)), KIRO)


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
            "kuberc.*docs/agents/register-and-run.md",
            id="the person lets no program log in",
        ),
        pytest.param(KubectlError("EOF", "EOF"), "EOF", id="anything else"),
    ],
)
def test_credential_check_fails_and_explains_if_the_server_sees_another_user(seen, says):
    with pytest.raises(CountersignError, match=f"(?s){says}"):
        verify_service_account_identity(build_whoami_kubectl(seen), KIRO)


@pytest.mark.parametrize(
    ("now", "seconds"),
    [
        pytest.param("06:00:00", 1200, id="an hour"),
        pytest.param("06:50:00", 200, id="ten minutes"),
        pytest.param("07:30:00", 60, id="this clock is fast"),
        pytest.param("00:00:00", 1200, id="this clock is slow"),
    ],
)
def test_token_is_renewed_after_a_third_of_its_lifetime(now, seconds):
    assert (
        compute_renewal_delay(
            "2026-12-21T07:00:00Z", datetime.fromisoformat(f"2026-12-21T{now}").replace(tzinfo=UTC)
        )
        == seconds
    )
