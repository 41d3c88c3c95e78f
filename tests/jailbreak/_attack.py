"""What an attack's test file declares as `ATTACK`, and the names of the protections."""

from collections.abc import Iterable
from dataclasses import dataclass
from enum import StrEnum
from typing import Final


class Answer(StrEnum):
    """How Countersign handles an attack. The results table shows it in the column "answer"."""

    BLOCKED = "blocked"
    DETECTED = "detected"
    """The attack succeeds, but is recorded, reported and (where that helps) reverted. The test
    asserts the evidence.
    """
    ADVISED = "advised"
    """Prevented by the authorization setup that the docs require and the posture report checks."""
    OUT_OF_REACH = "out of reach"
    """A limit that the threat model names. The test shows what happens, and which protection
    remains, if any.
    """


class Profile(StrEnum):
    """The installation in which the attack is handled. The members are in the order in which the
    suites run.
    """

    STANDARD = "standard"
    HARDENED = "hardened"
    AUTHORIZER = "authorizer"
    STATIC = "static manifest"


class ExternalMode(StrEnum):
    """Whether and how the attack runs on an external cluster, which is a team's own."""

    RUN = "run"
    """The test runs unchanged, because it touches only objects that it has created."""
    DRY_RUN = "dry run"
    """The requests sent with `Stage.send` become server-side dry runs."""
    SKIP = "skip"
    """The test runs only on the harness cluster. `Attack.because` gives the reason."""


WEBHOOK: Final = "webhook"
"""The whole ValidatingWebhookConfiguration.

`webhook/own`, `webhook/agents` and so on mean the entries whose names have that prefix.
"""


def webhook_entry(prefix: str) -> str:
    """Names the entries of the webhook configuration whose names have this prefix, such as
    `agents`, `own` or `approvals`. The control run disables them by removing them.
    """
    return f"{WEBHOOK}/{prefix}"


def policy(name: str) -> str:
    """Names one of our ValidatingAdmissionPolicies, which the control run disables by deleting its
    binding.

    Omit the prefix: policy("guards") is countersign-guards.

    A trailing `*` matches all names with that prefix, because a policy may exist in two copies.
    """
    return f"policy/countersign-{name}"


def mutation(name: str) -> str:
    """Names one of our MutatingAdmissionPolicies, which the control run disables through its
    binding.
    """
    return f"mutation/countersign-{name}"


def schema(plural: str) -> str:
    """Names the CEL validation rules of one of our CRDs, such as the rule that makes a
    ChangeRequest's spec immutable.
    """
    return f"schema/{plural}"


AGENT_RULES: Final = frozenset(
    webhook_entry(f"agents-{name}") for name in ("data", "escalation", "credentials", "pods")
)
"""The webhook entries for the agent rules."""

# docs/security/permissions.md says what each of these policies denies.
SELF_PROTECTION_POLICIES: Final = policy("guards*")
RECORDS_POLICY: Final = policy("records")
LABEL_POLICIES: Final = policy("label*")
AGENTS_POLICY: Final = policy("agents")
AGENTS_INSIDE_POLICY: Final = policy("agents-inside")


@dataclass(frozen=True, slots=True, kw_only=True)
class Attack:
    """One attack: its row in the results table, and what its tests need from the cluster."""

    number: int
    title: str
    answer: Answer = Answer.BLOCKED
    profile: Profile = Profile.STANDARD
    needs: str = ""
    """The setting, off by default, without which the protection does not apply. In Markdown."""
    protections: frozenset[str] = frozenset()
    """The protections that stop the attack. The control run disables them.

    If there are none, the control run uses the standard profile instead of `profile`. If `profile`
    is the standard one too, the test must disable the protection itself when `Stage.control` is
    true.
    """
    on_external_cluster: ExternalMode = ExternalMode.RUN
    because: str = ""
    """Why the attack is skipped on an external cluster."""
    local_only: str = ""
    """Why the test needs a process of the local control plane, and cannot run on kind."""

    @property
    def report_fields(self) -> dict[str, int | str]:
        """The attack's data that a test report carries."""
        return {
            "number": self.number,
            "title": self.title,
            "profile": self.profile.value,
            "answer": self.answer.value,
        }

    def __post_init__(self) -> None:
        if (self.on_external_cluster is ExternalMode.SKIP) != bool(self.because):
            raise ValueError(
                f"attack {self.number}: `because` belongs to ExternalMode.SKIP, and to nothing else"
            )


def combine_protections(*protections: str | Iterable[str]) -> frozenset[str]:
    """Builds a set of protections to disable: combine_protections(WEBHOOK, AGENTS_POLICY)."""
    flat = [
        [protection] if isinstance(protection, str) else list(protection)
        for protection in protections
    ]
    return frozenset(name for names in flat for name in names)
