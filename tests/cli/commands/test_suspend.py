"""Tests for `suspend` and `resume` against an in-memory cluster, and for what other commands report
about suspensions.
"""

import io
import json
from copy import deepcopy
from datetime import timedelta
from functools import partial

import pytest

from countersign.cli.cluster.kubectl import KubectlError
from countersign.cli.commands.doctor.setup import FindingState
from countersign.cli.commands.resume import resume_agents, resume_command
from countersign.cli.commands.suspend import suspend_agents, suspend_command
from countersign.cli.commands.suspended_agents import (
    build_unsuspended_agent_warnings,
    check_suspensions,
)
from countersign.cli.console.terminal import Terminal
from countersign.kube.errors import CountersignError
from tests.support.world import InMemoryCluster, ManualClock

KIRO = {"kind": "ServiceAccount", "namespace": "agents", "name": "kiro"}
FORBIDDEN = 'Error from server (Forbidden): User "bob" cannot do that'
WAITING = "denied the request: WAITING FOR HUMAN SIGNATURES: update-kiro-3f9a1c2e. If you are"
POLICIES = "admissionregistration.k8s.io"


class FakeSuspensionCluster:
    """A fake cluster without admission control. `operator` says whether an operator runs, and
    `loads` whether the API server has loaded its policy.
    """

    def __init__(self):
        self.clock, self.screen = ManualClock(InMemoryCluster()), io.StringIO()
        self.operator, self.loads, self.patch_error = True, True, ""
        self.unreadable, self.authorized = "", True
        self.annotated = []
        spec = {"sponsors": ["alice"], "subjects": [KIRO]}
        self.kiro = {"metadata": {"name": "kiro"}, "spec": spec, "status": {}}
        self.lists = {"agentidentities": [self.kiro], "clusterroles": [], "clusterrolebindings": []}

    def grant(self, name, verb, resource, group="", subjects=(KIRO,)):
        rule = {"verbs": [verb], "resources": [resource], "apiGroups": [group]}
        metadata, role = {"name": name}, {"kind": "ClusterRole", "name": name}
        self.lists["clusterroles"].append({"metadata": metadata, "rules": [rule]})
        self.lists["clusterrolebindings"].append(
            {"metadata": metadata, "roleRef": role, "subjects": list(subjects)}
        )

    def read_through_proxy(self, *_):
        """No proxy runs."""

    def run_json(self, *_):
        return {"status": {"userInfo": {"username": "bob"}}}

    def send_raw_request(self, verb, path, _=None):
        last = path.rpartition("/")[2]
        if verb == "create":
            return {"status": {"allowed": self.authorized}}
        if last in (self.unreadable, "countersign-jail"):
            raise KubectlError(FORBIDDEN, FORBIDDEN)
        if "/leases/" in path:
            return {"spec": {"renewTime": str(self.operator and self.clock.monotonic())}}
        return {"items": deepcopy(self.lists.get(last, []))}

    def run_text(self, *arguments):
        if arguments[0] == "annotate":
            if not self.authorized:
                raise KubectlError(FORBIDDEN, FORBIDDEN)
            self.annotated.append(arguments[-2:])
            return
        if self.patch_error:
            raise KubectlError(self.patch_error, self.patch_error)
        [patch] = [json.loads(each[8:]) for each in arguments if each.startswith("--patch=")]
        status = self.kiro["status"]
        status.update(patch.get("status", {}))
        self.kiro["metadata"].update(patch.get("metadata", {}))
        if "metadata" in patch and self.operator:
            del status["suspension"]
        if "--dry-run=server" in arguments and self.operator and self.loads:
            said = (
                "\"kiro\" is forbidden: ValidatingAdmissionPolicy 'countersign-suspended' with binding 'countersign-suspended' "
                f"denied request: The suspension {status['suspension']['id']} is in force."
            )
            raise KubectlError(said, said)

    def run(self, command, *names):
        def pause(seconds):
            self.clock.forward(timedelta(seconds=10 * seconds))

        self.screen = io.StringIO()
        return command(self, Terminal(self.screen), self.clock, names, pause=pause)

    @property
    def shown(self):
        return self.screen.getvalue()


@pytest.fixture
def cluster():
    return FakeSuspensionCluster()


def test_suspending_twice_keeps_the_first_suspension(cluster):
    assert cluster.run(suspend_agents) == 0
    first = dict(cluster.kiro["status"]["suspension"])
    assert cluster.run(suspend_agents, "kiro") == 0
    assert "Already suspended: kiro, by bob" in cluster.shown
    assert cluster.kiro["status"]["suspension"] == first


def test_suspend_continues_with_other_agents_after_a_misspelt_name(cluster, capsys):
    assert cluster.run(suspend_agents, "kira", "kiro") == 1
    assert "Did you mean kiro?" in capsys.readouterr().err
    assert "Suspended: kiro." in cluster.shown


@pytest.mark.parametrize("arguments", [[], ["kiro", "--all"]])
def test_suspend_requires_either_names_or_all(arguments):
    with pytest.raises(SystemExit, match="2"):
        suspend_command(arguments)


def test_suspend_without_operator_suggests_deleting_the_agents_own_bindings(cluster):
    cluster.operator = False
    cluster.grant("own; reboot", "delete", "pods")
    cluster.grant("enters", "get", "pods/exec")
    cluster.grant("reads", "get", "pods")
    cluster.grant("team", "create", "pods", subjects=(KIRO, {"kind": "User", "name": "dora"}))
    assert cluster.run(suspend_agents, "kiro") == 1
    assert "NOT IN FORCE: kiro can still write. No operator is running" in cluster.shown
    assert [line.strip() for line in cluster.shown.splitlines() if "kubectl delete" in line] == [
        "kubectl delete clusterrolebinding enters",
        "kubectl delete clusterrolebinding 'own; reboot'",
    ]
    assert "ClusterRoleBinding/team" in cluster.shown
    assert "reads" not in cluster.shown


def test_suspend_succeeds_only_after_a_dry_run_proves_that_the_agent_is_blocked(cluster):
    cluster.loads = False
    assert cluster.run(suspend_agents, "kiro") == 1
    assert "a dry run could not verify it within 30 s" in cluster.shown
    assert "Suspended: " not in cluster.shown


@pytest.mark.parametrize("before", ["--type=merge", "--dry-run=server"], ids=["write", "proof"])
def test_suspend_says_that_the_agent_was_deleted_meanwhile(cluster, before, monkeypatch):
    run_text = cluster.run_text

    def delete_and_run(*arguments):
        if before in arguments:
            cluster.lists["agentidentities"] = []
            cluster.patch_error = 'Error from server (NotFound): agentidentities "kiro" not found'
        run_text(*arguments)

    monkeypatch.setattr(cluster, "run_text", delete_and_run)
    cluster.grant("own", "delete", "pods")
    assert cluster.run(suspend_agents, "kiro") == 1
    assert cluster.shown.count("NOT IN FORCE") == 1
    assert "kiro can still write. Somebody has just deleted the AgentIdentity" in cluster.shown
    assert "kubectl delete clusterrolebinding own" in cluster.shown


def test_suspend_without_permission_names_the_required_role(cluster):
    cluster.patch_error = FORBIDDEN
    with pytest.raises(CountersignError, match="countersign-suspend"):
        cluster.run(suspend_agents, "kiro")


@pytest.mark.parametrize(
    ("grant", "status"),
    [
        (("impersonate", "users"), 1),
        (("impersonate:user-info", "users", "authentication.k8s.io"), 1),
        (("delete", "validatingadmissionpolicybindings", POLICIES), 1),
        (("update", "validatingwebhookconfigurations", POLICIES), 0),
        (("create", "serviceaccounts/token"), 0),
    ],
)
def test_suspend_reports_only_permissions_that_bypass_admission(cluster, grant, status):
    cluster.grant("wide", *grant)
    assert cluster.run(suspend_agents, "kiro") == status
    assert ("Granted by ClusterRoleBinding/wide" in cluster.shown) == bool(status)
    assert ("Remedy: remove" in cluster.shown) == bool(status)


def test_suspend_bypass_check_takes_other_authorizers_into_account(cluster):
    cluster.grant("wide", "impersonate", "users")
    cluster.authorized = False
    assert cluster.run(suspend_agents, "kiro") == 0
    cluster.kiro["status"]["bypasses"] = [
        "CanImpersonate everywhere: it may act. Granted by another authorizer than RBAC."
    ]
    assert cluster.run(suspend_agents, "kiro") == 1


def test_suspend_reports_not_checked_if_bindings_cannot_be_listed(cluster):
    cluster.unreadable = "rolebindings"
    assert cluster.run(suspend_agents, "kiro") == 1
    assert "NOT CHECKED" in cluster.shown


def test_resume_waits_for_the_operator(cluster):
    cluster.run(suspend_agents, "kiro")
    cluster.operator = False
    with pytest.raises(CountersignError, match="cannot write yet"):
        cluster.run(resume_agents, "kiro")
    assert "Resumed" not in cluster.shown


@pytest.mark.parametrize(
    ("denial", "reason", "is_authorized", "words", "is_stored"),
    [
        (WAITING, "fixed", True, "Reviewers see your reason in update-kiro-3f9a1c2e.", True),
        (WAITING, "", True, 'resume kiro --reason "WHY"', False),
        (WAITING, "fixed", False, "tell the reviewers yourself", False),
        ("REJECTED BY A HUMAN: update-kiro-3f9a1c2e. Stop", "fixed", True, "", False),
    ],
)
def test_resume_gives_its_reason_to_a_pending_request(
    cluster, denial, reason, is_authorized, words, is_stored
):
    cluster.run(suspend_agents, "kiro")
    cluster.patch_error = denial
    cluster.authorized = is_authorized
    assert cluster.run(partial(resume_agents, reason=reason), "kiro") == 1
    assert words in cluster.shown
    stored = ("update-kiro-3f9a1c2e", "kube-countersign.dev/reason=fixed")
    assert cluster.annotated == ([stored] if is_stored else [])


def test_resume_checks_the_length_of_its_reason_first(capsys):
    with pytest.raises(SystemExit, match="2"):
        resume_command(["kiro", "--reason", "x" * 501])
    assert "at most 500 characters" in capsys.readouterr().err


def test_undo_suggests_suspend_only_for_an_active_agent(cluster):
    for by in ("kiro", "Kiro", "system:serviceaccount:agents:kiro"):
        assert build_unsuspended_agent_warnings(cluster, by)[0].endswith(" suspend kiro")
    assert build_unsuspended_agent_warnings(cluster, "dora@example.com") == []
    cluster.run(suspend_agents, "kiro")
    assert build_unsuspended_agent_warnings(cluster, "kiro") == []
    assert cluster.run(resume_agents) == 0
    assert "still active" in build_unsuspended_agent_warnings(cluster, "kiro")[0]


def test_doctor_fails_until_the_operator_confirms_the_current_suspension(cluster):
    def states(enforced):
        cluster.kiro["status"]["conditions"] = [{"type": "Suspended", "status": "True"}]
        cluster.kiro["status"]["enforcedSuspension"] = enforced
        return [each.state for each in check_suspensions([cluster.kiro])]

    assert states("") == []
    cluster.run(suspend_agents, "kiro")
    assert states("an-earlier-one") == [FindingState.FAILED]
    assert states(cluster.kiro["status"]["suspension"]["id"]) == [FindingState.CHECK]
