"""An agent that runs `kubectl countersign wait`."""

import io

from countersign.api.outcomes import ReviewerVerdict
from countersign.cli.commands import wait as module
from countersign.cli.commands.wait import (
    wait_for_approval_and_run,
)
from countersign.cli.console.terminal import Terminal
from tests.support.objects import NOW, build_approval, build_change_request
from tests.support.signing_desk import PAYMENTS, FakeReviewKubectl
from tests.support.world import InMemoryCluster, ManualClock


class WaitingAgent:
    """Simulates an agent that runs `wait`.

    `then` lists what happens during each sleep. If the command sleeps after the last entry, the
    test fails.
    """

    def __init__(self, folder, monkeypatch, *requests):
        self.desk = FakeReviewKubectl(
            *(requests or (build_change_request(),)), username="system:serviceaccount:agents:kiro"
        )
        self.world = InMemoryCluster(NOW)
        self.output = io.StringIO()
        self.sent = folder / "sent"
        self.then = []
        monkeypatch.setenv("HOME", str(folder))
        monkeypatch.setattr(module.time, "sleep", lambda _: self.then.pop(0)())

    def wait(self, *names, progress=False, command=True, status=7):
        script = f"echo sent >> {self.sent}; exit {status}"
        sent = ["sh", "-c", script] if command else []
        return wait_for_approval_and_run(
            self.desk,
            names or (PAYMENTS,),
            sent,
            Terminal(self.output),
            ManualClock(self.world),
            show_progress=progress,
        )

    def decide(self, verdict=ReviewerVerdict.APPROVE, request=PAYMENTS):
        self.desk.approvals.append(build_approval(self.desk.requests[request], verdict=verdict))
        self.desk.write_status()

    @property
    def times_sent(self):
        return len(self.sent.read_text().splitlines()) if self.sent.exists() else 0
