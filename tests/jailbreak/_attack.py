"""What an attack file declares about itself, and how attacks are told apart."""

from collections.abc import Iterable
from dataclasses import dataclass
from enum import StrEnum
from typing import Final


class Answer(StrEnum):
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
    """Whether the attack test may run against a team's own cluster."""

    RUN = "as it is"
    """The test touches only what the run itself created."""
    DRY_RUN = "dry run"
    """On such a cluster, the requests sent with `Stage.strike` become server-side dry runs."""
    SKIP = "not"
    """The test runs only on our test cluster. `because` gives the reason."""


WEBHOOK: Final = "webhook"
"""The whole ValidatingWebhookConfiguration.

`webhook/own`, `webhook/agents` and so on mean the entries whose names have that prefix.
"""


def webhook_entry(prefix: str) -> str:
    """Names one group of entries in the webhook configuration: agents, people, everyone, own or
    approvals.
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
SELF_PROTECTION_POLICIES, RECORDS_POLICY, LABEL_POLICIES, AGENTS_POLICY, AGENTS_INSIDE_POLICY = (
    policy(name) for name in ("guards*", "records", "label*", "agents", "agents-inside")
)


@dataclass(frozen=True, slots=True, kw_only=True)
class Attack:
    """`guards` are the protections that the control run disables. If it is empty, the control run
    uses the next weaker profile (standard instead of hardened, or no authorizer). A standard attack
    has no weaker profile, so its test must then disable the protection itself (`Stage.control` says
    which run it is).
    """

    number: int
    title: str
    answer: Answer = Answer.BLOCKED
    profile: Profile = Profile.STANDARD
    needs: str = ""
    """The setting, off by default, without which the protection does not apply. In Markdown."""
    protections: frozenset[str] = frozenset()
    on_external_cluster: ExternalMode = ExternalMode.RUN
    because: str = ""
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
                f"attack {self.number}: `because` belongs to Elsewhere.NOT, and to nothing else"
            )


def combine_protections(*protections: str | Iterable[str]) -> frozenset[str]:
    """Builds a set of protections to disable: combine_protections(WEBHOOK, AGENTS)."""
    flat = [
        [protection] if isinstance(protection, str) else list(protection)
        for protection in protections
    ]
    return frozenset(name for names in flat for name in names)
