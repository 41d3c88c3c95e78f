"""How an agent's credential is fetched and cached."""

import fcntl
import json
import os
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace

import pytest

from countersign.__main__ import main
from countersign.features.autorun import credential, token_cache
from countersign.features.autorun.credential import CredentialRequest, NoCredentialError
from tests.support.fake_kubectl import install_kubectl_script

WANTED = CredentialRequest("kiro", "https://one", "prod", ("/hers",))
CODE = "Open https://login.example.com and enter WDJB"


class FakeTokenServer:
    """Issues numbered tokens that expire ten minutes after the test clock's start."""

    def __init__(self):
        self.asked, self.failure = 0, ""

    def issue_token(self, wanted):
        self.asked += 1
        if self.failure:
            raise NoCredentialError(self.failure)
        return wanted.agent, {"token": self.asked, "expirationTimestamp": "1970-01-01T00:10:00Z"}

    def request_cached_token(self, process, at=1, wanted=WANTED):
        got, is_repeated = token_cache.get_cached_credential(
            wanted, str(process), self.issue_token, lambda: at
        )
        return got.status.get("token", got.failure), is_repeated


def test_twenty_concurrent_commands_fetch_only_one_token():
    with ThreadPoolExecutor(20) as pool:
        assert set(pool.map(FakeTokenServer().request_cached_token, range(20))) == {(1, False)}


def test_cached_token_is_renewed_before_expiry_and_is_specific_to_one_server():
    server = FakeTokenServer()
    assert [server.request_cached_token(at, at)[0] for at in (1, 400, 500, 2)] == [1, 1, 2, 3]
    assert server.request_cached_token("other", 3, replace(WANTED, server="https://two"))[0] == 4


def test_client_that_keeps_asking_for_a_token_triggers_only_one_renewal():
    server = FakeTokenServer()
    server.request_cached_token("first")
    assert [server.request_cached_token("second", 60) for _ in range(3)] == [
        (1, False),
        (2, True),
        (2, True),
    ]


def test_token_failure_is_reported_once_per_process_and_retried_after_a_delay():
    server = FakeTokenServer()
    server.failure = "no"
    assert [server.request_cached_token(process) for process in "aab"] == [
        ("no", False),
        ("no", True),
        ("no", False),
    ]
    server.failure = ""
    assert server.request_cached_token("c", 12) == (2, False)


@pytest.mark.parametrize("is_link", [False, True])
def test_token_is_not_cached_in_a_symlinked_or_world_readable_folder(tmp_path, home, is_link):
    folder = tmp_path / f"countersign-tokens-{os.getuid()}"
    folder.symlink_to(home) if is_link else folder.mkdir()
    folder.chmod(0o700 if is_link else 0o755)
    assert FakeTokenServer().request_cached_token("a") == (1, False)
    assert not list(folder.iterdir())


@pytest.fixture
def kubectl(tmp_path, monkeypatch):
    def kubectl(
        token='echo "{\\"status\\": {\\"token\\": \\"$1 $KUBECONFIG\\"}}"', user=None, subject=None
    ):
        contexts = {"prod": "two", "admin": "one", "daily": "one"}
        config = {
            "current-context": "daily",
            "clusters": [
                {"name": name, "cluster": {"server": f"https://{name}"}} for name in ("one", "two")
            ],
            "contexts": [
                {"name": name, "context": {"cluster": place, "user": "u"}}
                for name, place in contexts.items()
            ],
            "users": [{"name": "u", "user": user or {"token": "hers"}}],
        }
        subjects = [subject or {"kind": "ServiceAccount", "namespace": "agents", "name": "kiro"}]
        answers = {
            "view": config,
            "agentidentities": {
                "metadata": {"name": "kiro"},
                "spec": {"sponsors": ["erin"], "subjects": subjects},
            },
            "whoami": {"status": {"userInfo": {"username": "erin", "groups": ["marked"]}}},
        }
        cases = "".join(
            f"*{word}*) echo '{json.dumps(answer)}' ;; " for word, answer in answers.items()
        )
        install_kubectl_script(tmp_path, monkeypatch, f'case "$*" in {cases} *) {token} ;; esac')

    return kubectl


def test_token_is_requested_from_a_context_for_the_same_server(kubectl):
    kubectl()
    assert credential.fetch_agent_credential(WANTED)[1]["token"] == "--context=daily /hers", (
        "prod leads elsewhere by now"
    )
    assert (
        credential.fetch_agent_credential(replace(WANTED, context="admin"))[1]["token"]
        == "--context=admin /hers"
    )
    with pytest.raises(NoCredentialError, match="No context for this cluster"):
        credential.fetch_agent_credential(replace(WANTED, server="https://three"))


def test_credential_plugin_does_not_call_itself_recursively(kubectl):
    kubectl(user={"exec": {"command": "kubectl-countersign", "args": ["agent-login"]}})
    with pytest.raises(NoCredentialError, match="No context for this cluster"):
        credential.fetch_agent_credential(WANTED)


@pytest.mark.parametrize(
    ("token", "told"),
    [
        (
            f"echo '{CODE}: getting credentials: not found' >&2; exit 1",
            "Ask the person you work for to log in",
        ),
        (f"echo '{CODE}'", "Ask the person you work for to log in"),
        (f"echo '{CODE} Error from server (Forbidden): no' >&2; exit 1", "did not issue a token"),
        (f"echo '{CODE} Unable to connect to the server' >&2; exit 1", "cannot be reached"),
    ],
)
def test_credential_error_is_one_line_and_hides_the_persons_login_prompt(
    kubectl, capfd, monkeypatch, token, told
):
    kubectl(token)
    assert main(["agent-login", "kiro", "--server=https://one"]) == 1
    printed, said = capfd.readouterr()
    assert told in said
    assert (printed, said.count("\n"), "WDJB" in said, "example.com" in said) == (
        "",
        1,
        False,
        False,
    )


def test_interactive_login_that_waits_for_the_person_is_killed(tmp_path, monkeypatch):
    install_kubectl_script(tmp_path, monkeypatch, f"flock {tmp_path}/port sleep 1000; true")
    monkeypatch.setattr(credential, "LOGIN_TIMEOUT", 0.5)
    with pytest.raises(NoCredentialError, match="Ask the person you work for to log in"):
        credential.fetch_agent_credential(WANTED)
    with (tmp_path / "port").open("w") as port:
        fcntl.flock(port, fcntl.LOCK_EX)  # this would block if the login program were still running


def test_credential_is_passed_to_the_agent_only_if_it_carries_the_agent_group_itself(kubectl):
    kubectl(user={"token": "second"}, subject={"kind": "Group", "name": "marked"})
    assert credential.fetch_agent_credential(WANTED) == ("kiro", {"token": "second"})
    kubectl(subject={"kind": "Group", "name": "another"})
    with pytest.raises(NoCredentialError, match="no longer match its AgentIdentity"):
        credential.fetch_agent_credential(WANTED)
    kubectl(
        user={"token": "hers", "as": "erin", "as-groups": ["marked"]},
        subject={"kind": "Group", "name": "marked"},
    )
    with pytest.raises(NoCredentialError, match="cannot be passed to an agent"):
        credential.fetch_agent_credential(WANTED)
