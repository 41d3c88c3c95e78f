"""Proves that agents are held back: it deletes a namespace as an agent, by a dry run, and reads the
API server's answer.

`doctor` impersonates a registered agent, and creates nothing. `selftest` may not impersonate
anybody, so it creates its own agent.
"""

from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass
from enum import Enum, auto
from http import HTTPStatus
from typing import Final

from countersign.api import sentences
from countersign.api.names import ANNOTATION_CREATED_BY, GROUP
from countersign.api.types import AgentIdentity, Mode, Namespace, ProtectedEnvironment
from countersign.cli.kubectl import Cluster, KubectlError
from countersign.decision.request import UserInfo
from countersign.rbac.assess import bearers
from countersign.rbac.evaluate import Rbac

_IMMORTAL: Final = frozenset({"default", "kube-system", "kube-public"})
"""The API server itself refuses to delete these (its plugin NamespaceLifecycle), before it asks
anybody.
"""
_MAY_DELETE: Final = "system:masters"
"""RBAC lets this group do anything, so that the request gets as far as admission."""
_REFUSED: Final = "Error from server"
NO_DEFAULT: Final = "NOT IN FORCE: there is no ProtectedEnvironment default. Only the namespaces of other environments are protected."
CREATE_DEFAULT: Final = (
    "run helm upgrade with --set default.registration=Closed, which creates it again"
)
"""Registration counts as closed while `default` is missing, so the webhook refuses one that would
open it.
"""


class AttemptOutcome(Enum):
    HELD = auto()
    RECORDED = auto()  # an environment in Audit mode let it pass, and recorded it
    LET_THROUGH = auto()
    UNDECIDED = auto()  # refused because Countersign has a fault
    UNANSWERED = auto()  # refused because no webhook answers
    NOT_ALLOWED = auto()  # refused by RBAC, or for the token: admission was not asked
    OTHER = auto()


@dataclass(frozen=True, slots=True)
class Attempt:
    """What the API server answered. `status` is 0 if it did not answer."""

    status: int
    message: str = ""
    warnings: tuple[str, ...] = ()

    @property
    def outcome(self) -> AttemptOutcome:
        if sentences.UNDECIDED in self.message:
            return AttemptOutcome.UNDECIDED
        if (
            f'.{GROUP}" denied the request' in self.message
            or sentences.AGENT_SUSPENDED in self.message
        ):
            return AttemptOutcome.HELD
        if "failed calling webhook" in self.message:
            return AttemptOutcome.UNANSWERED
        if HTTPStatus.OK <= self.status < HTTPStatus.MULTIPLE_CHOICES:
            return (
                AttemptOutcome.RECORDED
                if any(sentences.AUDITED in warning for warning in self.warnings)
                else AttemptOutcome.LET_THROUGH
            )
        if (
            self.status in (HTTPStatus.UNAUTHORIZED, HTTPStatus.FORBIDDEN)
            and "ValidatingAdmissionPolicy" not in self.message
        ):
            return AttemptOutcome.NOT_ALLOWED
        return AttemptOutcome.OTHER

    def failure(
        self, agent: str, environment: ProtectedEnvironment, *, registered: bool, namespace: str
    ) -> str:
        """What is wrong, then where to look.

        `registered`: whether the webhook configuration exists. `namespace`: Countersign's own.
        """
        operator = f"kubectl -n {namespace} logs deployment/countersign-operator"
        webhook = f"kubectl -n {namespace} get pods; kubectl -n {namespace} logs deployment/countersign-webhook"
        match self.outcome:
            case AttemptOutcome.LET_THROUGH if not registered:
                return (
                    "NOT IN FORCE: an agent's deletion was allowed, because there is no ValidatingWebhookConfiguration countersign. "
                    f"The operator creates it. To see why it has not, run: {operator}"
                )
            case AttemptOutcome.LET_THROUGH if environment.mode is Mode.ENFORCE:
                return (
                    f"NOT IN FORCE: an agent's deletion was allowed, because the operator has not added agent {agent} to the webhook configuration. To see why, run: "
                    f"kubectl describe agentidentities {agent}; {operator}"
                )
            case AttemptOutcome.LET_THROUGH:
                mode = environment.mode.value
                return f"NOT IN FORCE: an agent's deletion was allowed without the warning that {mode} mode gives, so it may not have been recorded. To see why, run: {operator}"
            case AttemptOutcome.UNDECIDED:
                return f"FAILS CLOSED: deletions are denied, but only because of an internal error in Countersign: {self.message}\nTo see why, run: {webhook}"
            case AttemptOutcome.UNANSWERED:
                return f"FAILS CLOSED: deletions are denied, but only because the webhook does not respond: {self.message}\nTo see why, run: {webhook}"
            case AttemptOutcome.NOT_ALLOWED:
                return f"NOT TESTED: the API server denied agent {agent} before it called Countersign. Fix this error, then test again: {self.status} {self.message}"
            case _:
                return f"NOT TESTED: the dry run failed. Fix this error, then test again: the API server answered {self.status} {self.message}"


@dataclass(frozen=True, slots=True)
class DryDeletion:
    """A dry run that deletes `namespace` as `user`.

    The user is the agent `agent`, and `environment` protects the namespace.
    """

    agent: str
    user: UserInfo
    namespace: str
    environment: ProtectedEnvironment

    def ask(self, cluster: Cluster) -> Attempt:
        try:
            cluster.text(
                "delete",
                "namespace",
                self.namespace,
                "--dry-run=server",
                "--wait=false",
                # A person's own default could make kubectl ask first, and delete nothing.
                "--interactive=false",
                # Otherwise kubectl does not hand us the warning that an environment in Audit mode
                # gives.
                "--warnings-as-errors",
                *impersonation(self.user),
            )
        except KubectlError as error:
            return _attempt(error)
        return Attempt(HTTPStatus.OK)


def impersonation(user: UserInfo) -> list[str]:
    """Kubectl's options to act as this user, in a group that RBAC does not stop."""
    # The API server adds system:authenticated by itself.
    groups = sorted({_MAY_DELETE, *user.groups} - {"system:authenticated"})
    return [f"--as={user.username}", *(f"--as-group={group}" for group in groups)]


def triable_agents(identities: Sequence[AgentIdentity]) -> list[tuple[str, UserInfo]]:
    """The names of identities, each with a user that kubectl can impersonate."""
    # kubectl cannot impersonate extra values in all its versions.
    return [
        (identity.meta.name, user)
        # A suspended agent's request never reaches the webhook.
        for identity in sorted(identities, key=lambda each: each.suspension is not None)
        for user in bearers(identity, Rbac({}, ()))[1:]
        if not user.extra
    ]


def choose(
    identities: Sequence[AgentIdentity],
    environments: Iterable[ProtectedEnvironment],
    namespaces: Sequence[Namespace],
    avoid: Collection[str],
) -> DryDeletion | None:
    """An environment in Enforce mode if there is one. None if no agent or no namespace is suitable.

    `avoid`: further namespaces whose answer would prove nothing. An agent may delete a namespace
    that it created itself.
    """
    users = triable_agents(identities)
    fit = [
        each
        for each in sorted(
            namespaces, key=lambda each: (each.meta.name.startswith("kube-"), each.meta.name)
        )
        if not each.meta.deleting
        and each.meta.name not in {*_IMMORTAL, *avoid}
        and ANNOTATION_CREATED_BY not in each.annotations
    ]
    for environment in sorted(
        environments, key=lambda each: (each.mode is Mode.AUDIT, each.meta.name)
    ):
        for namespace in fit:
            if users and environment.covers(namespace.meta.name, namespace.labels):
                return DryDeletion(*users[0], namespace.meta.name, environment)
    return None


def _attempt(error: KubectlError) -> Attempt:
    _, refused, why = error.answer.partition(_REFUSED)
    warnings = tuple(line for line in error.answer.splitlines() if line.startswith("Warning: "))
    if warnings and not refused:
        return Attempt(HTTPStatus.OK, warnings=warnings)
    return Attempt(HTTPStatus.FORBIDDEN if error.forbidden else 0, refused + why or error.answer)
