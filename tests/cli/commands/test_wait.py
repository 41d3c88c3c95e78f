"""`kubectl countersign wait`: people decide, then the command is sent once."""

import io

import pytest

from countersign.api.outcomes import ReviewerVerdict
from countersign.cli.commands import wait as module
from countersign.cli.commands.wait import EXPIRED, REJECTED, wait, wait_command
from countersign.cli.kubectl import KubectlError
from countersign.cli.terminal import Terminal
from countersign.kube.errors import CountersignError
from tests.support.objects import HOUR, NOW, approval, change_request
from tests.support.signing_desk import PAYMENTS, Desk, asked
from tests.support.world import HandClock, World

SHOP = asked("shop", 1)


def away(*_):
    raise KubectlError("The connection was refused.")


class Agents:
    """An agent at its desk.

    `then` says what happens in each pause; after the last the test fails.
    """

    def __init__(self, folder, monkeypatch, *requests):
        self.desk = Desk(
            *(requests or (change_request(),)), username="system:serviceaccount:agents:kiro"
        )
        self.world = World(NOW)
        self.told = io.StringIO()
        self.sent = folder / "sent"
        self.then = []
        monkeypatch.setenv("HOME", str(folder))
        monkeypatch.setattr(module.time, "sleep", lambda _: self.then.pop(0)())

    def wait(self, *names, progress=False, command=True, status=7):
        script = f"echo sent >> {self.sent}; exit {status}"
        sent = ["sh", "-c", script] if command else []
        return wait(
            self.desk,
            names or (PAYMENTS,),
            sent,
            Terminal(self.told),
            HandClock(self.world),
            progress=progress,
        )

    def decide(self, verdict=ReviewerVerdict.APPROVE, request=PAYMENTS):
        self.desk.approvals.append(approval(self.desk.requests[request], verdict=verdict))
        self.desk.write_status()

    @property
    def times_sent(self):
        return len(self.sent.read_text().splitlines()) if self.sent.exists() else 0


@pytest.fixture
def agent(tmp_path, monkeypatch):
    return Agents(tmp_path, monkeypatch)


def test_it_waits_then_sends_the_command_once_with_its_exit_status(agent):
    agent.then = [lambda: None, lambda: None, agent.decide]
    assert agent.wait() == 7
    assert agent.times_sent == 1
    assert not agent.then
    assert (
        agent.told.getvalue()
        == f"{PAYMENTS}: bob approved. The requester can now run the same command again, until 2026-11-22T13:01:00Z.\n"
    )


def test_a_rejection_is_told_with_its_reason(agent):
    agent.then = [lambda: agent.decide(ReviewerVerdict.REJECT)]
    assert agent.wait() == REJECTED
    assert agent.times_sent == 0
    assert (
        f"{PAYMENTS}: bob rejected it: no comment\nThe command was not run, because the request was not approved."
        in agent.told.getvalue()
    )


def test_an_expiry_is_told(agent):
    agent.desk.set_status(PAYMENTS, outcome="Expired", message="It expired at noon.")
    assert agent.wait() == EXPIRED
    assert agent.times_sent == 0
    assert "It expired at noon." in agent.told.getvalue()


def test_started_again_it_goes_on(agent):
    def interrupted():
        raise KeyboardInterrupt

    agent.then = [interrupted]
    with pytest.raises(KeyboardInterrupt):
        agent.wait()
    agent.decide()
    assert agent.wait() == 7
    agent.desk.set_status(
        PAYMENTS, outcome="Executed", message="bob signed. Approved and executed."
    )
    assert agent.wait() == 1
    assert agent.times_sent == 1


def test_a_command_that_is_not_sent_is_no_success(agent):
    """As when a denial names the request for another change."""
    agent.desk.set_status(PAYMENTS, outcome="Executed", message="Approved and executed.")
    assert (agent.wait(status=0), agent.times_sent) == (1, 0)
    assert "The command was not run" in agent.told.getvalue()
    assert agent.wait(command=False) == 0


def _with_new_uid(agent, monkeypatch):
    read = agent.desk.read

    def replaced(*arguments):
        found = read(*arguments)
        return found | {"metadata": found["metadata"] | {"uid": "a week later"}}

    monkeypatch.setattr(agent.desk, "read", replaced)


def test_a_successful_command_is_sent_once_for_each_uid(agent, monkeypatch):
    agent.decide()
    assert [agent.wait(status=0), agent.wait(status=0), agent.times_sent] == [0, 1, 1]
    assert "already succeeded for this change request" in agent.told.getvalue()
    _with_new_uid(agent, monkeypatch)
    assert (agent.wait(status=0), agent.times_sent) == (0, 2)


def test_a_request_that_is_replaced_during_the_wait_ends_it(agent, monkeypatch):
    agent.then = [lambda: agent.decide() or _with_new_uid(agent, monkeypatch)]
    with pytest.raises(CountersignError, match="a new change request has its name"):
        agent.wait()
    assert agent.times_sent == 0


def test_an_outage_of_the_cluster_does_not_end_it(agent, monkeypatch):
    read = agent.desk.read

    agent.then = [
        lambda: monkeypatch.setattr(agent.desk, "read", away),
        lambda: monkeypatch.setattr(agent.desk, "read", read),
        agent.decide,
    ]
    assert agent.wait(progress=True) == 7
    assert "retrying automatically: The connection was refused." in agent.told.getvalue()


def test_it_does_not_outlive_the_request(agent, monkeypatch):
    def a_day_passes():
        agent.world.now += 25 * HOUR

    agent.then = [a_day_passes]
    with pytest.raises(KubectlError, match="operator has not updated its status"):
        agent.wait()
    agent.world.now = NOW
    agent.then = [lambda: monkeypatch.setattr(agent.desk, "read", away), a_day_passes]
    with pytest.raises(KubectlError, match="refused"):
        agent.wait()


def test_for_several_it_waits_for_all(tmp_path, monkeypatch):
    agent = Agents(tmp_path, monkeypatch, change_request(), SHOP)
    agent.then = [agent.decide, lambda: agent.decide(request=SHOP.meta.name)]
    assert agent.wait(PAYMENTS, SHOP.meta.name) == 7
    assert not agent.then


def test_one_rejection_of_several_ends_it(tmp_path, monkeypatch):
    agent = Agents(tmp_path, monkeypatch, change_request(), SHOP)
    agent.then = [lambda: agent.decide(ReviewerVerdict.REJECT, SHOP.meta.name)]
    assert agent.wait(PAYMENTS, SHOP.meta.name) == REJECTED
    assert agent.times_sent == 0


@pytest.mark.parametrize("reason", ["NotNeeded", "TargetChanged"])
def test_where_nobody_can_sign_any_more_it_says_to_send_the_command_again(agent, reason):
    agent.desk.set_status(
        PAYMENTS, outcome="Expired", conditions=[{"type": "Settled", "reason": reason}]
    )
    assert (agent.wait(), agent.times_sent) == (EXPIRED, 0)
    assert "run your original command again" in agent.told.getvalue()


def test_progress_is_for_a_terminal_and_says_each_thing_once(agent):
    agent.then = [lambda: None, lambda: None, agent.decide]
    assert agent.wait(progress=True, command=False) == 0
    shown = agent.told.getvalue()
    assert shown.count("Waiting for approval (0 of 1 so far)") == 1
    assert "Who can approve: bob or carol." in shown
    assert agent.times_sent == 0


def test_a_command_that_does_not_exist_is_told_before_anybody_waits(agent):
    with pytest.raises(CountersignError, match="There is no program 'COMMAND'"):
        wait(
            agent.desk,
            [PAYMENTS],
            ["COMMAND"],
            Terminal(agent.told),
            HandClock(agent.world),
            progress=False,
        )


@pytest.mark.parametrize("flags", [[], ["-n", "shop"]])
def test_two_dashes_that_are_missing_are_shown_in_their_place(capsys, flags):
    with pytest.raises(SystemExit):
        wait_command([PAYMENTS, "kubectl", "delete", "deployment", "web", *flags])
    line = " ".join(["wait", PAYMENTS, "-- kubectl delete deployment web", *flags])
    assert capsys.readouterr().err.endswith(
        f"put two dashes before the command: countersign {line}\n"
    )


@pytest.mark.parametrize("words", [["kubectl", "delete", "namespace", "shop"], ["3f9a"]])
def test_what_cannot_be_the_name_of_a_request_is_told_at_once(words):
    with pytest.raises(
        CountersignError,
        match=f"'{words[0]}' is not the full name of a change request. Copy the whole name",
    ):
        wait_command(words)
