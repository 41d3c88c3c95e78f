"""How an agent's credential is fetched and remembered."""

import fcntl
import json
import os
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace

import pytest

from countersign.__main__ import main
from countersign.features.autorun import credential, token_cache
from countersign.features.autorun.credential import NoLoginError, Wanted
from tests.support.fake_kubectl import install

WANTED = Wanted("kiro", "https://one", "prod", ("/hers",))
CODE = "Open https://login.example.com and enter WDJB"


class Server:
    """Its tokens are numbered, and end ten minutes after the clock's start."""

    def __init__(self):
        self.asked, self.failure = 0, ""

    def fetch(self, wanted):
        self.asked += 1
        if self.failure:
            raise NoLoginError(self.failure)
        return wanted.agent, {"token": self.asked, "expirationTimestamp": "1970-01-01T00:10:00Z"}

    def ask(self, process, at=1, wanted=WANTED):
        got, is_repeated = token_cache.answer(wanted, str(process), self.fetch, lambda: at)
        return got.status.get("token", got.failure), is_repeated


def test_twenty_commands_at_once_ask_for_one_token():
    with ThreadPoolExecutor(20) as pool:
        assert set(pool.map(Server().ask, range(20))) == {(1, False)}


def test_a_token_is_renewed_before_it_ends_and_belongs_to_one_server():
    server = Server()
    assert [server.ask(at, at)[0] for at in (1, 400, 500, 2)] == [1, 1, 2, 3]
    assert server.ask("other", 3, replace(WANTED, server="https://two"))[0] == 4


def test_a_client_that_asks_again_gets_one_new_token():
    server = Server()
    server.ask("first")
    assert [server.ask("second", 60) for _ in range(3)] == [(1, False), (2, True), (2, True)]


def test_a_failure_is_told_once_to_each_and_tried_again_after_a_moment():
    server = Server()
    server.failure = "no"
    assert [server.ask(process) for process in "aab"] == [
        ("no", False),
        ("no", True),
        ("no", False),
    ]
    server.failure = ""
    assert server.ask("c", 12) == (2, False)


@pytest.mark.parametrize("is_link", [False, True])
def test_no_token_is_put_where_others_could_read_it(tmp_path, home, is_link):
    folder = tmp_path / f"countersign-tokens-{os.getuid()}"
    folder.symlink_to(home) if is_link else folder.mkdir()
    folder.chmod(0o700 if is_link else 0o755)
    assert Server().ask("a") == (1, False)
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
        install(tmp_path, monkeypatch, f'case "$*" in {cases} *) {token} ;; esac')

    return kubectl


def test_the_token_comes_from_the_server_that_will_get_it(kubectl):
    kubectl()
    assert credential.fetch(WANTED)[1]["token"] == "--context=daily /hers", (
        "prod leads elsewhere by now"
    )
    assert credential.fetch(replace(WANTED, context="admin"))[1]["token"] == "--context=admin /hers"
    with pytest.raises(NoLoginError, match="No context for this cluster"):
        credential.fetch(replace(WANTED, server="https://three"))


def test_it_does_not_start_itself(kubectl):
    kubectl(user={"exec": {"command": "kubectl-countersign", "args": ["agent-login"]}})
    with pytest.raises(NoLoginError, match="No context for this cluster"):
        credential.fetch(WANTED)


@pytest.mark.parametrize(
    ("token", "told"),
    [
        (
            f"echo '{CODE}: getting credentials: not found' >&2; exit 1",
            "Ask the person you work for to log in",
        ),
        (f"echo '{CODE}'", "Ask the person you work for to log in"),
        (f"echo '{CODE} (Forbidden)' >&2; exit 1", "did not issue a token"),
        (f"echo '{CODE} Unable to connect' >&2; exit 1", "cannot be reached"),
    ],
)
def test_an_agent_reads_one_line_and_nothing_of_the_login(kubectl, capfd, monkeypatch, token, told):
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


def test_a_login_that_waits_for_the_person_is_ended(tmp_path, monkeypatch):
    install(tmp_path, monkeypatch, f"flock {tmp_path}/port sleep 1000; true")
    monkeypatch.setattr(credential, "PATIENCE", 0.5)
    with pytest.raises(NoLoginError, match="Ask the person you work for to log in"):
        credential.fetch(WANTED)
    with (tmp_path / "port").open("w") as port:
        fcntl.flock(port, fcntl.LOCK_EX)  # it would wait for a login that still runs


def test_a_login_is_handed_on_only_if_the_credential_itself_has_the_mark(kubectl):
    kubectl(user={"token": "second"}, subject={"kind": "Group", "name": "marked"})
    assert credential.fetch(WANTED) == ("kiro", {"token": "second"})
    kubectl(subject={"kind": "Group", "name": "another"})
    with pytest.raises(NoLoginError, match="no longer match its AgentIdentity"):
        credential.fetch(WANTED)
    kubectl(
        user={"token": "hers", "as": "erin", "as-groups": ["marked"]},
        subject={"kind": "Group", "name": "marked"},
    )
    with pytest.raises(NoLoginError, match="cannot be passed to an agent"):
        credential.fetch(WANTED)
