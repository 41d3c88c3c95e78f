"""Tests for `kubectl countersign wait`, which waits for the reviewers' decision and then runs the
command once.
"""

from dataclasses import replace

import pytest

from countersign.api.helm import Uninstallation
from countersign.api.outcomes import ReviewerVerdict
from countersign.api.types import Target
from countersign.cli.cluster.kubectl import KubectlError
from countersign.cli.commands.wait import (
    EXIT_EXPIRED,
    EXIT_REJECTED,
    wait_command,
    wait_for_approval_and_run,
)
from countersign.cli.console.terminal import Terminal
from countersign.kube.errors import CountersignError
from tests.cli.commands._waiting import WaitingAgent
from tests.support.objects import HOUR, NOW, build_change_request
from tests.support.signing_desk import PAYMENTS, build_namespace_deletion_request
from tests.support.world import ManualClock

SHOP = build_namespace_deletion_request("shop", 1)


def raise_connection_error(*_):
    raise KubectlError("The connection was refused.")


@pytest.fixture
def agent(tmp_path, monkeypatch):
    return WaitingAgent(tmp_path, monkeypatch)


def test_wait_runs_the_command_once_after_approval_and_returns_its_status(agent):
    agent.then = [lambda: None, lambda: None, agent.decide]
    assert agent.wait() == 7
    assert agent.times_sent == 1
    assert not agent.then
    assert (
        agent.output.getvalue()
        == f"{PAYMENTS}: bob approved. The requester can now run the same command again, until 2026-11-22 13:01:00 UTC.\n"
    )


def test_wait_reports_a_rejection_with_its_reason(agent):
    agent.then = [lambda: agent.decide(ReviewerVerdict.REJECT)]
    assert agent.wait() == EXIT_REJECTED
    assert agent.times_sent == 0
    assert (
        f"{PAYMENTS}: bob rejected it: no comment\nThe command was not run, because the request was not approved."
        in agent.output.getvalue()
    )


def test_wait_reports_an_expired_request(agent):
    agent.desk.set_status(PAYMENTS, outcome="Expired", message="It expired at noon.")
    assert agent.wait() == EXIT_EXPIRED
    assert agent.times_sent == 0
    assert "It expired at noon." in agent.output.getvalue()


def test_interrupted_wait_can_be_restarted_and_runs_the_command_once(agent):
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


def test_wait_fails_if_it_does_not_run_the_given_command(agent):
    """This happens if a denial names the change request of another change."""
    agent.desk.set_status(PAYMENTS, outcome="Executed", message="Approved and executed.")
    assert (agent.wait(status=0), agent.times_sent) == (1, 0)
    assert "The command was not run" in agent.output.getvalue()
    assert agent.wait(command=False) == 0


def _replace_request_uid(agent, monkeypatch):
    read = agent.desk.run_json

    def replaced(*arguments):
        found = read(*arguments)
        return found | {"metadata": found["metadata"] | {"uid": "a week later"}}

    monkeypatch.setattr(agent.desk, "run_json", replaced)


def test_wait_does_not_rerun_a_successful_command_for_the_same_change_request_uid(
    agent, monkeypatch
):
    agent.decide()
    assert [agent.wait(status=0), agent.wait(status=0), agent.times_sent] == [0, 1, 1]
    assert "already succeeded for this change request" in agent.output.getvalue()
    _replace_request_uid(agent, monkeypatch)
    assert (agent.wait(status=0), agent.times_sent) == (0, 2)


def test_wait_fails_if_the_request_is_replaced_meanwhile(agent, monkeypatch):
    agent.then = [lambda: agent.decide() or _replace_request_uid(agent, monkeypatch)]
    with pytest.raises(CountersignError, match="a new change request has its name"):
        agent.wait()
    assert agent.times_sent == 0


def test_wait_keeps_retrying_during_a_cluster_outage(agent, monkeypatch):
    read = agent.desk.run_json

    agent.then = [
        lambda: monkeypatch.setattr(agent.desk, "run_json", raise_connection_error),
        lambda: monkeypatch.setattr(agent.desk, "run_json", read),
        agent.decide,
    ]
    assert agent.wait(progress=True) == 7
    assert "retrying automatically: The connection was refused." in agent.output.getvalue()


def test_wait_gives_up_after_the_requests_expiry_time(agent, monkeypatch):
    def a_day_passes():
        agent.world.now += 25 * HOUR

    agent.then = [a_day_passes]
    with pytest.raises(KubectlError, match="operator has not updated its status"):
        agent.wait()
    agent.world.now = NOW
    agent.then = [
        lambda: monkeypatch.setattr(agent.desk, "run_json", raise_connection_error),
        a_day_passes,
    ]
    with pytest.raises(KubectlError, match="refused"):
        agent.wait()


def test_wait_for_several_requests_waits_for_all_of_them(tmp_path, monkeypatch):
    agent = WaitingAgent(tmp_path, monkeypatch, build_change_request(), SHOP)
    agent.then = [agent.decide, lambda: agent.decide(request=SHOP.meta.name)]
    assert agent.wait(PAYMENTS, SHOP.meta.name) == 7
    assert not agent.then


def test_wait_for_several_requests_ends_at_the_first_rejection(tmp_path, monkeypatch):
    agent = WaitingAgent(tmp_path, monkeypatch, build_change_request(), SHOP)
    agent.then = [lambda: agent.decide(ReviewerVerdict.REJECT, SHOP.meta.name)]
    assert agent.wait(PAYMENTS, SHOP.meta.name) == EXIT_REJECTED
    assert agent.times_sent == 0


@pytest.mark.parametrize("reason", ["NotNeeded", "TargetChanged"])
def test_wait_says_to_resend_the_command_if_the_request_is_obsolete(agent, reason):
    agent.desk.set_status(
        PAYMENTS, outcome="Expired", conditions=[{"type": "Settled", "reason": reason}]
    )
    assert (agent.wait(), agent.times_sent) == (EXIT_EXPIRED, 0)
    assert "run your original command again" in agent.output.getvalue()


@pytest.mark.parametrize(
    ("cause", "advice"),
    [
        ("ApprovalLapsed", "The approval has ended"),
        ("LossesGrew", "nobody rejected it"),
        ("Replaced", "nobody rejected it"),
        ("TimedOut", "do not try another way"),
        ("AgentRemoved", "do not try another way"),
        ("Undone", "do not try another way"),
    ],
)
def test_wait_advises_by_the_stored_cause(agent, cause, advice):
    agent.desk.set_status(PAYMENTS, outcome="Expired", cause=cause)
    assert (agent.wait(), agent.times_sent) == (EXIT_EXPIRED, 0)
    assert advice in agent.output.getvalue()


def test_wait_names_the_team_that_is_missing(tmp_path, monkeypatch):
    request = build_change_request(environments=("default", "owners"))
    agent = WaitingAgent(tmp_path, monkeypatch, request)
    agent.desk.add_teams(owners="bob")
    agent.then = [agent.decide]
    assert agent.wait(progress=True, command=False) == 0
    assert "lacks 1 approval from team owners. Who can approve: bob.\n" in agent.output.getvalue()


def test_wait_prints_each_progress_message_once(agent):
    agent.then = [lambda: None, lambda: None, agent.decide]
    assert agent.wait(progress=True, command=False) == 0
    shown = agent.output.getvalue()
    assert shown.count("Waiting for approval (0 of 1 so far)") == 1
    assert "Who can approve: bob or carol." in shown
    assert agent.times_sent == 0


def test_wait_reports_a_nonexistent_program_before_waiting(agent):
    with pytest.raises(CountersignError, match="There is no program 'COMMAND'"):
        wait_for_approval_and_run(
            agent.desk,
            [PAYMENTS],
            ["COMMAND"],
            Terminal(agent.output),
            ManualClock(agent.world),
            show_progress=False,
        )


@pytest.mark.parametrize("flags", [[], ["-n", "shop"]])
def test_wait_shows_where_the_missing_double_dash_belongs(capsys, flags):
    with pytest.raises(SystemExit):
        wait_command([PAYMENTS, "kubectl", "delete", "deployment", "web", *flags])
    line = " ".join(["wait", PAYMENTS, "-- kubectl delete deployment web", *flags])
    assert capsys.readouterr().err.endswith(
        f"put two dashes before the command: countersign {line}\n"
    )


@pytest.mark.parametrize("words", [["kubectl", "delete", "namespace", "shop"], ["3f9a"]])
def test_wait_rejects_an_invalid_request_name_immediately(words):
    with pytest.raises(
        CountersignError,
        match=f"'{words[0]}' is not the full name of a change request. Copy the whole name",
    ):
        wait_command(words)


def test_wait_for_one_request_of_an_uninstallation_waits_for_all(tmp_path, monkeypatch):
    mark = Uninstallation("payments/web", "1")
    requests = [replace(each, uninstallation=mark) for each in (build_change_request(), SHOP)]
    unrelated = build_namespace_deletion_request("mail", 2)
    agent = WaitingAgent(tmp_path, monkeypatch, *requests, unrelated)
    agent.then = [agent.decide, lambda: agent.decide(request=SHOP.meta.name)]
    assert agent.wait() == 7
    assert not agent.then


@pytest.mark.parametrize(
    ("manager", "status", "live", "advises"),
    [
        pytest.param("Helm", 0, {"uid": "uid"}, True, id="it survives"),
        pytest.param("Helm", 1, {"uid": "uid"}, False, id="the command failed"),
        pytest.param("Helm", 0, None, False, id="it is gone"),
        pytest.param("Helm", 0, {"uid": "new"}, False, id="it was recreated"),
        pytest.param(
            "Helm", 0, {"uid": "uid", "deletionTimestamp": "now"}, False, id="it is terminating"
        ),
        pytest.param("kubectl", 0, {"uid": "uid"}, False, id="it is not Helm's"),
    ],
)
def test_wait_says_how_to_delete_only_what_helm_has_left(
    tmp_path, monkeypatch, manager, status, live, advises
):
    worker = Target("apps", "v1", "deployments", "worker", "payments", "uid")
    agent = WaitingAgent(tmp_path, monkeypatch, build_change_request(target=worker))
    if live:
        agent.desk.objects["deployments", "payments", "worker"] = {"metadata": live}
    agent.decide()
    agent.desk.set_status(PAYMENTS, review={"labels": {"app.kubernetes.io/managed-by": manager}})
    assert agent.wait(status=status) == status
    assert ("kubectl delete" in agent.output.getvalue()) is advises
    assert (
        "kubectl delete deployments.apps worker --namespace=payments\n" in agent.output.getvalue()
    ) is advises
