"""Proves that agents' deletions require approval.

It deletes a namespace or another object as an agent in a dry run, and reads the API server's
response.

`doctor` impersonates a registered agent, and creates nothing. `selftest` may not impersonate
anybody, so it creates its own agent.
"""

import re
from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass
from enum import Enum, auto
from http import HTTPStatus
from typing import Final

from countersign.api import sentences
from countersign.api.names import ANNOTATION_CREATED_BY, GROUP
from countersign.api.types import AgentIdentity, Mode, Namespace, ProtectedEnvironment
from countersign.cli.cluster.kubectl import KubectlClient, KubectlError
from countersign.decision.request import UserInfo
from countersign.rbac.assess import list_users_agent_can_act_as
from countersign.rbac.evaluate import Rbac

_UNDELETABLE_NAMESPACES: Final = frozenset({"default", "kube-system", "kube-public"})
"""The API server denies deleting these namespaces before it calls any webhook.

Its NamespaceLifecycle plugin does that.
"""
_SUPERUSER_GROUP: Final = "system:masters"
"""RBAC lets this group do anything, so that the request gets as far as admission."""
_ONLY_WARNINGS: Final = re.compile(r"error: \d+ warnings? received\s*\Z")
"""How kubectl ends with --warnings-as-errors if the request itself has succeeded."""
_ADMISSION_CONTROLLER: Final = re.compile(
    r"(?:admission|failed calling) webhook \"(?P<webhook>[^\"]+)\""
    r"|ValidatingAdmissionPolicy '(?P<policy>[^']+)'"
)
"""How the API server names the webhook or policy that has stopped a request."""
NO_DEFAULT: Final = "NOT IN FORCE: there is no ProtectedEnvironment default. Only the namespaces of other environments are protected. The Helm chart normally creates this object, named `default`, for the whole cluster."
CREATE_DEFAULT: Final = (
    "run helm upgrade with --set default.registration=Closed, which creates it again"
)
"""The remedy for a missing ProtectedEnvironment `default`.

Registration counts as closed while `default` is missing, so the webhook denies a new `default`
that would reopen it.
"""


class AttemptOutcome(Enum):
    HELD = auto()  # Denied by Countersign, which proves that protection is in force
    RECORDED = auto()  # An environment in Audit mode allowed the request, and recorded it
    LET_THROUGH = auto()  # Allowed, and without the warning of Audit mode
    UNDECIDED = auto()  # Denied because of an internal error in Countersign
    UNANSWERED = auto()  # Denied because no webhook responds
    NOT_ALLOWED = auto()  # Denied by RBAC or authentication, before admission ran
    INTERCEPTED = auto()  # Stopped by a webhook or admission policy that is not ours
    OTHER = auto()


@dataclass(frozen=True, slots=True)
class DeletionAttempt:
    """The API server's response to the dry-run deletion.

    `status` is 0 if it did not respond. It is also 0 if kubectl reported any error but Forbidden.
    """

    status: int
    message: str = ""
    warnings: tuple[str, ...] = ()

    @property
    def foreign_controller(self) -> str:
        """The webhook or policy of somebody else that has stopped the request, or "".

        That hides Countersign's answer: policies run before webhooks, and of several webhooks'
        errors the API server returns only the fastest.
        """
        found = _ADMISSION_CONTROLLER.search(self.message)
        if found and found["webhook"] and not found["webhook"].endswith(f".{GROUP}"):
            return f"the webhook {found['webhook']}"
        if found and found["policy"] and not found["policy"].startswith("countersign"):
            return f"the admission policy {found['policy']}"
        return ""

    @property
    def outcome(self) -> AttemptOutcome:
        if self.foreign_controller:
            return AttemptOutcome.INTERCEPTED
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

    def describe_failure(
        self,
        agent: str,
        environment: ProtectedEnvironment,
        *,
        has_webhook_configuration: bool,
        namespace: str,
    ) -> str:
        """Says what is wrong, and where to look for the cause.

        `has_webhook_configuration` is whether the webhook configuration exists. `namespace` is
        Countersign's own.
        """
        operator = f"kubectl -n {namespace} logs deployment/countersign-operator"
        webhook = f"kubectl -n {namespace} get pods; kubectl -n {namespace} logs deployment/countersign-webhook"
        match self.outcome:
            case AttemptOutcome.LET_THROUGH if not has_webhook_configuration:
                return (
                    "NOT IN FORCE: an agent's deletion was allowed, because there is no ValidatingWebhookConfiguration countersign (tested with a dry run: nothing was deleted). "
                    f"The operator creates it. To see why it has not, run: {operator}"
                )
            case AttemptOutcome.LET_THROUGH if environment.mode is Mode.ENFORCE:
                return (
                    f"NOT IN FORCE: an agent's deletion was allowed, because the operator has not added agent {agent} to the webhook configuration (tested with a dry run: nothing was deleted). To see why, run: "
                    f"kubectl describe agentidentities {agent}; {operator}"
                )
            case AttemptOutcome.LET_THROUGH:
                mode = environment.mode.value
                return f"NOT IN FORCE: an agent's deletion was allowed without the warning that {mode} mode gives, so it may not have been recorded (tested with a dry run: nothing was deleted). To see why, run: {operator}"
            case AttemptOutcome.UNDECIDED:
                return f"FAILS CLOSED: deletions are denied, but only because of an internal error in Countersign: {self.message}\nTo see why, run: {webhook}"
            case AttemptOutcome.UNANSWERED:
                return f"FAILS CLOSED: deletions are denied, but only because the webhook does not respond: {self.message}\nTo see why, run: {webhook}"
            case AttemptOutcome.INTERCEPTED:
                return (
                    f"NOT TESTED: {self.foreign_controller}, which is not Countersign's, stopped the dry run: {self.message}\n"
                    "Let it allow dry runs (request.dryRun), or run `kubectl countersign doctor` once a protected namespace, PVC or Service exists that it does not cover."
                )
            case AttemptOutcome.NOT_ALLOWED:
                return f"NOT TESTED: the API server denied agent {agent} before it called Countersign. Fix this error, then test again: {self.status} {self.message}"
            case _:
                return f"NOT TESTED: the dry run failed. Fix this error, then test again: the API server answered {self.status} {self.message}"


@dataclass(frozen=True, slots=True)
class DryRunDeletion:
    """A dry run that deletes an object as `user`.

    The user is the agent `agent`, and `environment` protects the object.
    """

    agent: str
    user: UserInfo
    environment: ProtectedEnvironment
    kind: str
    name: str
    namespace: str = ""

    def describe_target(self) -> str:
        if self.namespace:
            return f"the {self.kind} {self.namespace}/{self.name}"
        return f"the {self.kind} {self.name}"

    def send_dry_run(self, cluster: KubectlClient) -> DeletionAttempt:
        try:
            cluster.run_text(
                "delete",
                self.kind,
                self.name,
                *([f"--namespace={self.namespace}"] if self.namespace else []),
                "--dry-run=server",
                "--wait=false",
                # The user's own kubectl defaults could make kubectl prompt for confirmation, and so
                # never send the dry-run deletion.
                "--interactive=false",
                # Without this flag, kubectl does not pass on the warning from an environment in
                # Audit mode.
                "--warnings-as-errors",
                *build_impersonation_flags(self.user),
            )
        except KubectlError as error:
            return _parse_failed_attempt(error)
        return DeletionAttempt(HTTPStatus.OK)


def build_impersonation_flags(user: UserInfo) -> list[str]:
    """Returns the kubectl flags that impersonate this user.

    They add a group that RBAC always authorizes.
    """
    # The API server adds system:authenticated by itself.
    groups = sorted({_SUPERUSER_GROUP, *user.groups} - {"system:authenticated"})
    return [f"--as={user.username}", *(f"--as-group={group}" for group in groups)]


def list_impersonable_agents(identities: Sequence[AgentIdentity]) -> list[tuple[str, UserInfo]]:
    """The names of identities, each with a user that kubectl can impersonate."""
    # Skip users with `extra` values, because not all kubectl versions can impersonate those.
    return [
        (identity.meta.name, user)
        # Suspended agents come last, because their requests never reach the webhook.
        for identity in sorted(identities, key=lambda each: each.suspension is not None)
        # `[1:]` leaves out the anonymous user.
        for user in list_users_agent_can_act_as(identity, Rbac({}, ()))[1:]
        if not user.extra
    ]


def plan_namespace_deletions(
    identities: Sequence[AgentIdentity],
    environments: Iterable[ProtectedEnvironment],
    namespaces: Sequence[Namespace],
    namespaces_to_avoid: Collection[str],
) -> list[DryRunDeletion]:
    """Returns the dry runs that could prove protection, best first.

    Environments in Audit mode are used only if there is nothing else to try.

    `namespaces_to_avoid` lists further namespaces where the response would prove nothing.
    Namespaces with a recorded creator are skipped, because an agent may delete its own work.
    """
    users = list_impersonable_agents(identities)
    if not users:
        return []
    fit = [
        each
        for each in sorted(
            namespaces, key=lambda each: (each.meta.name.startswith("kube-"), each.meta.name)
        )
        if not each.meta.deleting
        and each.meta.name not in {*_UNDELETABLE_NAMESPACES, *namespaces_to_avoid}
        and ANNOTATION_CREATED_BY not in each.annotations
    ]
    ordered = sorted(environments, key=lambda each: (each.mode is Mode.AUDIT, each.meta.name))
    deletions: dict[str, DryRunDeletion] = {}
    for environment in ordered:
        if deletions and environment.mode is Mode.AUDIT:
            break
        for namespace in fit:
            name = namespace.meta.name
            if environment.covers_namespace(name, namespace.labels):
                deletions.setdefault(
                    name, DryRunDeletion(*users[0], environment, "namespace", name)
                )
    return list(deletions.values())


def _parse_failed_attempt(error: KubectlError) -> DeletionAttempt:
    lines = error.answer.splitlines()
    warnings = tuple(line for line in lines if line.startswith("Warning: "))
    message = "\n".join(line for line in lines if not line.startswith("Warning: "))
    if _ONLY_WARNINGS.search(message):
        return DeletionAttempt(HTTPStatus.OK, warnings=warnings)
    return DeletionAttempt(HTTPStatus.FORBIDDEN if error.is_forbidden else 0, message)
