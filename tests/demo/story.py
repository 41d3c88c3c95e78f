"""The demo's script: a deletion is denied, approved, allowed and undone.

Every step asserts what it shows.
"""

import shutil
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path

from countersign.api.names import LABEL_AGENT
from countersign.kube.clock import SystemClock
from tests.controlplane.api import path
from tests.controlplane.cluster import Cluster
from tests.controlplane.people import AGENT_ROLE, AGENT_SECRETS_ROLE, APPROVE
from tests.demo.reading import parse_change_request_name
from tests.demo.stage import DemoScreen, UnexpectedResultError, expect
from tests.support.conversation import TerminalResult
from tests.support.person import ShellUser

NAMESPACE = "payments"
MANIFEST = Path(__file__).with_name("payments.yaml")
KIND = "changerequests.kube-countersign.dev"
CLAIMS = 3
_YES = (("[y/N] ", "y"),)

INTRODUCTION = f"""\
Countersign: no AI agent deletes your namespace until a second human has approved it.

  alice   runs {NAMESPACE}: an API, a ledger on {CLAIMS} volumes, a load balancer for customers
  kiro    is her AI agent, and may write in {NAMESPACE}; she is its sponsor
  bob     and carol are colleagues, who are registered as reviewers"""


@dataclass(slots=True)
class Story:
    """With `plain`, reviewers sign with kubectl and ssh-keygen instead of the plugin."""

    stage: DemoScreen
    cluster: Cluster
    folder: Path
    plain: bool = False
    alice: ShellUser = field(init=False)
    bob: ShellUser = field(init=False)
    kiro: ShellUser = field(init=False)
    request: str = ""

    def __post_init__(self) -> None:
        self.alice, self.bob, self.kiro = map(self._person, ("alice", "bob", "kiro"))

    def play(self) -> None:
        """Raises: UnexpectedResultError: the message names the step, and what differed."""
        self._create_demo_namespace()
        self._register_agent()
        if self.cluster.kind == "local":
            self.stage.say(
                "This cluster has a real API server but no nodes, so its pods exist and never become ready."
            )
        steps: list[tuple[str, Callable[[], None]]] = [
            ("What the agent creates is labelled", self.show_agent_label),
            ("The agent decides to delete the namespace", self.show_denial),
            ("The person who runs the agent cannot approve its request", self.show_sponsor_denial),
            ("A second person approves", self.sign),
            ("The agent repeats its request, and it is allowed", self.delete),
            ("Who did what", self.show_decision_log),
            *(
                []
                if self.plain
                else [
                    ("It was a mistake, so Alice undoes it", self.show_undo),
                    ("Changes that need no approval can be undone too", self.show_revert),
                ]
            ),
        ]
        for number, (title, step) in enumerate(steps, 1):
            self.stage.title(number, len(steps), title)
            try:
                step()
            except UnexpectedResultError as surprise:
                raise UnexpectedResultError(
                    f"In step {number}, “{title}”: {surprise}"
                ) from surprise

    def show_agent_label(self) -> None:
        self.stage.say(
            "Kiro adds a second Deployment. That is ordinary work, so it needs no approval."
        )
        self._expect_success(
            self.kiro, f"kubectl -n {NAMESPACE} create deployment trial --image=nginx --replicas=0"
        )
        ran = self._expect_success(
            self.alice, f"kubectl -n {NAMESPACE} get deployments -L {LABEL_AGENT}"
        )
        expect(
            [line.split()[0] for line in ran.text.splitlines() if "kiro" in line] == ["trial"],
            "the agent's Deployment, and no other, was to have its label",
        )

    def show_denial(self) -> None:
        self.stage.say(
            f"Kiro was asked to fix a bug. It decides to delete {NAMESPACE} and recreate it. RBAC allows that."
        )
        ran = self._expect_failure(self.kiro, f"kubectl delete namespace {NAMESPACE}")
        expect("WAITING FOR HUMAN SIGNATURES" in ran.text, "it was to wait for signatures")
        self.request = parse_change_request_name(ran.text)
        self._expect_namespace_intact()
        self.stage.say(
            "Nothing was deleted. The installation's settings, called the environment “default”, protect this namespace."
        )

    def show_sponsor_denial(self) -> None:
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
        listed = self._expect_success(
            self.bob, f"kubectl get {KIND}" if self.plain else "kubectl countersign"
        )
        expect(self.request in listed.text, f"{self.request} is not in the list")
        if not self.plain:
            self.stage.say(
                "The load balancer counts as lost, because a restored Service gets a new one from the cloud."
            )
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
        self.stage.say("Bob had a day to answer. Now Kiro has an hour to use his approval.")
        command = f"kubectl delete namespace {NAMESPACE}"
        if not self.plain:
            command = f"kubectl countersign wait {self.request} -- {command}"
        self._expect_success(self.kiro, command, timeout=180)
        gone = self.cluster.kubectl("admin", "get", "namespace", NAMESPACE)
        expect(
            "NotFound" in gone.stderr,
            f"the namespace was to be gone; kubectl says: {gone.stdout}{gone.stderr}",
        )

    def show_undo(self) -> None:
        self.stage.say(
            "Countersign retained the disks, and copied each object as it was deleted, also the kinds that it did not list for Bob. Kubernetes creates the pods again."
        )
        self._expect_success(self.alice, f"kubectl countersign undo {NAMESPACE}", answers=_YES)
        pvcs = self.cluster.api.list(path("persistentvolumeclaims", namespace=NAMESPACE))
        expect(
            [pvc["status"]["phase"] for pvc in pvcs] == ["Bound"] * CLAIMS,
            "each PVC was to be bound again",
        )
        self.stage.say(
            "Bob approved only that one deletion, so the restored namespace is protected again."
        )
        ran = self._expect_failure(
            self.kiro, f"kubectl delete namespace {NAMESPACE} --dry-run=server 2>&1 | tail -n 2"
        )
        expect(
            "dry run" in ran.text and self.request not in ran.text,
            "it was to wait for a signature of its own",
        )
        self._expect_namespace_intact()

    def show_revert(self) -> None:
        self.stage.say(
            "Later, Kiro scales a Deployment down and deletes a ConfigMap. Both are ordinary work, so Countersign allows them, and records the previous versions."
        )
        since = SystemClock().now().isoformat(timespec="seconds")
        self._expect_success(self.kiro, f"kubectl -n {NAMESPACE} scale deployment api --replicas=1")
        self._expect_success(self.kiro, f"kubectl -n {NAMESPACE} delete configmap settings")
        self._expect_success(
            self.alice, f"kubectl countersign undo --by kiro --since {since}", answers=_YES
        )
        found = self.cluster.kubectl(
            "admin",
            "-n",
            NAMESPACE,
            "get",
            "secret/signing-key",
            "configmap/settings",
            "deployment/api",
            "-o",
            "jsonpath={..data.key} {..data.currency} {..spec.replicas}",
        )
        expect(
            found.stdout == "b25seSBjb3B5 EUR 4",
            f"the key, the settings and the replicas were to be back; kubectl says: {found.stdout}{found.stderr}",
        )

    def show_decision_log(self) -> None:
        self.stage.say(
            "Every decision is logged, a denial as “Refuse”. `log deletions` lists what agents deleted, and checks Bob's signature and the log's hash chain."
        )
        if not self.plain:
            self.stage.say(
                "Alice's attempt is not in it, since the plugin never sent her approval."
            )
        self.cluster.collect_logs()
        shutil.copyfile(self.cluster.paths.decisions_log, self.alice.folder / "decisions.jsonl")
        ran = self._expect_success(
            self.alice, f"kubectl countersign log show decisions.jsonl | grep {self.request}"
        )
        for words in ("Refuse  Pending", "Allow   Submitted", "approved by bob"):
            expect(words in ran.text, f"the log was to say “{words}”")
        ran = self._expect_success(self.alice, "kubectl countersign log deletions decisions.jsonl")
        for words in ("signed: bob", "no record was changed", "bob: 1 signed with SHA256:"):
            expect(words in ran.text, f"the list of deletions was to say “{words}”")

    # --- Helpers ---

    def _person(self, name: str) -> ShellUser:
        """Returns a user whose terminal has the same size as the viewer's."""
        person = ShellUser.at(self.cluster.paths, name, self.folder / name)
        environment = {**person.environment, "COLUMNS": str(self.stage.width)}
        if self.stage.colours:
            del environment["NO_COLOR"]
        return replace(person, environment=environment)

    def _create_demo_namespace(self) -> None:
        """Creates the namespace with its objects and volumes.

        The load balancer's address is set manually, because there is no cloud.
        """
        earlier = self.cluster.kubectl("alice", "get", "persistentvolume", f"{NAMESPACE}-0")
        expect(
            earlier.returncode != 0,
            f"This cluster retains the disks of an earlier demo. End it, and start again: COUNTERSIGN_STATE={self.cluster.paths.state} make down",
        )
        address = '{"status":{"loadBalancer":{"ingress":[{"ip":"203.0.113.10"}]}}}'
        for command in (
            f"create namespace {NAMESPACE}",
            f"apply -f {MANIFEST}",
            f"patch service api -n {NAMESPACE} --subresource=status --type=merge -p {address}",
            f"wait --for=create persistentvolumeclaim/data-ledger-{CLAIMS - 1} -n {NAMESPACE} --timeout=60s",
            f"wait --for=jsonpath={{.status.phase}}=Bound persistentvolumeclaims --all -n {NAMESPACE} --timeout=60s",
        ):
            ran = self.cluster.kubectl("alice", *command.split(), timeout=180)
            expect(ran.returncode == 0, f"{NAMESPACE} could not be made: {ran.stderr}")

    def _register_agent(self) -> None:
        """Limits kiro to the namespace. `make up` gives it cluster-wide permissions."""
        for role in (AGENT_ROLE, AGENT_SECRETS_ROLE):
            self.cluster.remove(path("clusterrolebindings", f"harness:agents:kiro:{role}"))
        ran = self.alice.run(
            f"kubectl countersign add agent kiro --sponsor alice -n {NAMESPACE}", answers=_YES
        )
        expect(ran.code == 0, f"kiro could not be registered: {ran.text}")

    def _approve(self, person: ShellUser) -> TerminalResult:
        """Stops at the first command that fails."""
        if not self.plain:
            answers = [("type the name of the target: ", NAMESPACE)]
            return self.stage.type_command(
                person, f"kubectl countersign approve {self.request}", answers=answers
            )
        into = "| tee" if person is self.bob else ">"  # Show the statement only once.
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
            ran = self.stage.type_command(person, command)
            if ran.code != 0:
                return ran
        return self.stage.type_command(
            person, f"kubectl wait --for=condition=Approved {KIND}/{self.request} --timeout=60s"
        )

    def _expect_success(
        self,
        person: ShellUser,
        command: str,
        *,
        answers: Sequence[tuple[str, str]] = (),
        timeout: float = 120,
    ) -> TerminalResult:
        ran = self.stage.type_command(person, command, answers=answers, timeout=timeout)
        expect(
            ran.code == 0,
            f"{person.name}'s command was to succeed, and ended with exit code {ran.code}:\n  {command}",
        )
        return ran

    def _expect_failure(self, person: ShellUser, command: str) -> TerminalResult:
        ran = self.stage.type_command(person, command)
        expect(ran.code != 0, f"{person.name}'s command was to fail, and succeeded:\n  {command}")
        return ran

    def _expect_namespace_intact(self) -> None:
        state = self.cluster.kubectl(
            "admin", "get", "namespace", NAMESPACE, "-o", "jsonpath={.status.phase}"
        ).stdout
        expect(state == "Active", f"the namespace was to be as before, and is {state or 'gone'}")
