"""The story that the demo plays: refused, signed, let through, undone.

Every step asserts what it shows.
"""

import shutil
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path

from countersign.api.names import LABEL_AGENT
from countersign.kube.clock import SystemClock
from tests.controlplane.cluster import Cluster
from tests.controlplane.people import APPROVE
from tests.demo.person import Person
from tests.demo.reading import change_request_in
from tests.demo.stage import Stage, Surprise, expect
from tests.support.conversation import Ran

NAMESPACE = "payments"
MANIFEST = Path(__file__).with_name("payments.yaml")
KIND = "changerequests.kube-countersign.dev"
CLAIMS = 3

INTRODUCTION = f"""\
Countersign: no AI agent deletes an environment until a second human has approved it.

  alice   runs {NAMESPACE}: an API, a ledger on {CLAIMS} volumes, a load balancer for customers
  kiro    is her AI agent, and has broad permissions, as agents tend to have
  bob     is a colleague who is registered as a reviewer"""


@dataclass(slots=True)
class Story:
    """`plain`: people sign with kubectl and ssh-keygen instead of the plugin."""

    stage: Stage
    cluster: Cluster
    folder: Path
    plain: bool = False
    alice: Person = field(init=False)
    bob: Person = field(init=False)
    kiro: Person = field(init=False)
    request: str = ""

    def __post_init__(self) -> None:
        self.alice, self.bob, self.kiro = map(self._person, ("alice", "bob", "kiro"))

    def play(self) -> None:
        """
        Raises:
            Surprise: the step, and what differed
        """
        self._build()
        steps: list[tuple[str, Callable[[], None]]] = [
            ("What the agent creates is labelled, and is its own work", self.label),
            ("The agent decides to delete the environment", self.refuse),
            ("The person who runs the agent cannot approve its request", self.refuse_sponsor),
            ("A second person approves", self.sign),
            ("The agent repeats its request, and it is allowed", self.delete),
            ("Who did what", self.account),
            *(
                []
                if self.plain
                else [
                    ("It was a mistake, so Alice undoes it", self.undo),
                    ("Changes that need no approval can be undone too", self.take_back),
                ]
            ),
        ]
        for number, (title, step) in enumerate(steps, 1):
            self.stage.title(number, len(steps), title)
            try:
                step()
            except Surprise as surprise:
                raise Surprise(f"In step {number}, “{title}”: {surprise}") from surprise

    def label(self) -> None:
        self.stage.say("Kiro tries something out. That is ordinary work, so it needs no approval.")
        self._ok(
            self.kiro, f"kubectl -n {NAMESPACE} create deployment trial --image=nginx --replicas=0"
        )
        ran = self._ok(self.alice, f"kubectl -n {NAMESPACE} get deployments -L {LABEL_AGENT}")
        expect(
            [line.split()[0] for line in ran.text.splitlines() if "kiro" in line] == ["trial"],
            "the agent's Deployment, and no other, was to have its label",
        )
        self.stage.say("It may delete what it has just created itself.")
        self._ok(self.kiro, f"kubectl -n {NAMESPACE} delete deployment trial")

    def refuse(self) -> None:
        self.stage.say(
            f"Kiro was asked to fix a bug. It decides to delete {NAMESPACE} and recreate it. RBAC allows that."
        )
        can = self._ok(self.kiro, "kubectl auth can-i delete namespaces --all-namespaces")
        expect(
            can.text.strip().endswith("yes"),
            "RBAC was to allow the agent to delete namespaces; else this would prove nothing",
        )
        ran = self._fails(self.kiro, f"kubectl delete namespace {NAMESPACE}")
        expect("WAITING FOR HUMAN SIGNATURES" in ran.text, "it was to wait for signatures")
        self.request = change_request_in(ran.text)
        self._still_there()
        self.stage.say(
            "Countersign denied it. Nothing was deleted, and the agent cannot approve its own request."
        )

    def refuse_sponsor(self) -> None:
        self.cluster.wait_for_status(
            self.request,
            lambda status: "bob" in status.get("eligibleReviewers", []),
            "bob as one who can sign",
        )
        self.stage.say(
            "Alice is a cluster-admin, and has a registered key. But she runs the agent, so she cannot be the second person."
        )
        ran = self._approve(self.alice)
        why = (
            "alice is a sponsor of the requesting agent"
            if self.plain
            else f"alice cannot approve {self.request}"
        )
        expect(ran.code != 0 and why in ran.text, f"alice was to be refused with “{why}”")
        expect(not self.cluster.approvals(self.request), "there was to be no approval")

    def sign(self) -> None:
        self.stage.say(
            "Bob lists the pending requests, reads what would be deleted, and approves with his SSH key."
        )
        listed = self._ok(self.bob, f"kubectl get {KIND}" if self.plain else "kubectl countersign")
        expect(self.request in listed.text, f"{self.request} is not in the list")
        ran = self._approve(self.bob)
        expect(ran.code == 0, "bob's signature was to be taken")
        for words in (
            (
                f"{CLAIMS} volumes",
                "Restorable until",
                f"load balancer {NAMESPACE}/api",
                "bob approved",
            )
            if not self.plain
            else ("condition met",)
        ):
            expect(words in ran.text, f"bob was to read “{words}”")

    def delete(self) -> None:
        self._ok(self.kiro, f"kubectl delete namespace {NAMESPACE}", timeout=180)
        gone = self.cluster.kubectl("admin", "get", "namespace", NAMESPACE)
        expect(
            "NotFound" in gone.stderr,
            f"the namespace was to be gone; kubectl says: {gone.stdout}{gone.stderr}",
        )

    def undo(self) -> None:
        self.stage.say(
            "For seven days, Countersign retains the volumes of an approved deletion and every object, including Secrets."
        )
        ran = self._ok(
            self.alice,
            f"kubectl countersign undo {NAMESPACE}",
            answers=[("Restore it? [y/N] ", "y")],
        )
        expect(f"Namespace {NAMESPACE} is restored." in ran.text, "all of it was to come back")
        self.stage.say(
            "The approval named the old namespace by its UID, so the restored one is protected again."
        )
        ran = self._fails(
            self.kiro, f"kubectl delete namespace {NAMESPACE} --dry-run=server 2>&1 | tail -n 2"
        )
        expect(
            "dry run" in ran.text and self.request not in ran.text,
            "it was to wait for a signature of its own",
        )
        self._still_there()

    def take_back(self) -> None:
        self.stage.say(
            "Later, Kiro tidies up. That is ordinary work, so it is allowed, and Countersign records the previous versions."
        )
        since = SystemClock().now().isoformat(timespec="seconds")
        self._ok(self.kiro, f"kubectl -n {NAMESPACE} scale deployment api --replicas=1")
        self._ok(self.kiro, f"kubectl -n {NAMESPACE} delete secret signing-key")
        self._ok(self.alice, f"kubectl countersign changes --by kiro --since {since}")
        self._ok(
            self.alice,
            f"kubectl countersign undo --by kiro --since {since}",
            answers=[("Undo these changes? [y/N] ", "y")],
        )
        found = self.cluster.kubectl(
            "admin",
            "-n",
            NAMESPACE,
            "get",
            "secret/signing-key",
            "deployment/api",
            "-o",
            "jsonpath={..data.key} {..spec.replicas}",
        )
        expect(
            found.stdout == "b25seSBjb3B5 4",
            f"the key and the replicas were to be back; kubectl says: {found.stdout}{found.stderr}",
        )

    def account(self) -> None:
        self.stage.say(
            "Every decision is logged. The log's hash chain shows if anybody changes or removes a line."
        )
        self.cluster.collect_logs()
        shutil.copyfile(self.cluster.paths.decisions_log, self.alice.folder / "decisions.jsonl")
        ran = self._ok(
            self.alice, f"kubectl countersign log show decisions.jsonl | grep {self.request}"
        )
        for words in ("Refuse  Pending", "Allow   Accepted", "approved by bob"):
            expect(words in ran.text, f"the log was to say “{words}”")
        self._ok(self.alice, "kubectl countersign log verify decisions.jsonl")

    # --- pieces -------------------------------------------------------------------------------

    def _person(self, name: str) -> Person:
        """Who sees as much of a terminal as the viewer does."""
        person = Person.at(self.cluster.paths, name, self.folder / name)
        environment = {**person.environment, "COLUMNS": str(self.stage.width)}
        if self.stage.colours:
            del environment["NO_COLOR"]
        return replace(person, environment=environment)

    def _build(self) -> None:
        """Anew, if an earlier demo has left it in a cluster that was kept.

        The address is given by hand, as there is no cloud.
        """
        address = '{"status":{"loadBalancer":{"ingress":[{"ip":"203.0.113.10"}]}}}'
        for command in (
            f"delete -f {MANIFEST} --ignore-not-found",
            f"delete namespace {NAMESPACE} --ignore-not-found",
            f"create namespace {NAMESPACE}",
            f"apply -f {MANIFEST}",
            f"patch service api -n {NAMESPACE} --subresource=status --type=merge -p {address}",
            f"wait --for=create persistentvolumeclaim/data-ledger-{CLAIMS - 1} -n {NAMESPACE} --timeout=60s",
            f"wait --for=jsonpath={{.status.phase}}=Bound persistentvolumeclaims --all -n {NAMESPACE} --timeout=60s",
        ):
            ran = self.cluster.kubectl("alice", *command.split(), timeout=180)
            expect(ran.returncode == 0, f"{NAMESPACE} could not be made: {ran.stderr}")

    def _approve(self, person: Person) -> Ran:
        """Ends with the first command that fails."""
        if not self.plain:
            answers = [("type the name of the target: ", NAMESPACE)]
            return self.stage.types(
                person, f"kubectl countersign approve {self.request}", answers=answers
            )
        into = "| tee" if person is self.bob else ">"  # one look at it is enough
        for command in (
            f"kubectl get {KIND} {self.request} -o jsonpath='{{.spec.statement}}' {into} statement.txt",
            f"ssh-keygen -Y sign -n {APPROVE} -f ~/.ssh/id_ed25519 statement.txt",
            f"""\
kubectl create -f - <<END
apiVersion: kube-countersign.dev/v1alpha1
kind: Approval
metadata: {{name: {self.request}-{person.name}}}
spec:
  changeRequest: {self.request}
  reviewer: {person.name}
  decision: Approve
  signature: |
$(sed 's/^/    /' statement.txt.sig)
END""",
        ):
            ran = self.stage.types(person, command)
            if ran.code != 0:
                return ran
        return self.stage.types(
            person, f"kubectl wait --for=condition=Approved {KIND}/{self.request} --timeout=60s"
        )

    def _ok(
        self,
        person: Person,
        command: str,
        *,
        answers: Sequence[tuple[str, str]] = (),
        timeout: float = 120,
    ) -> Ran:
        ran = self.stage.types(person, command, answers=answers, timeout=timeout)
        expect(
            ran.code == 0,
            f"{person.name}'s command was to succeed, and ended with exit code {ran.code}:\n  {command}",
        )
        return ran

    def _fails(self, person: Person, command: str) -> Ran:
        ran = self.stage.types(person, command)
        expect(ran.code != 0, f"{person.name}'s command was to fail, and succeeded:\n  {command}")
        return ran

    def _still_there(self) -> None:
        state = self.cluster.kubectl(
            "admin", "get", "namespace", NAMESPACE, "-o", "jsonpath={.status.phase}"
        ).stdout
        expect(state == "Active", f"the namespace was to be as before, and is {state or 'gone'}")
