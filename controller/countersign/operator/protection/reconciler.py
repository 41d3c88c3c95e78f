"""Makes the cluster match the ProtectedEnvironments and AgentIdentities.

That covers the admission objects, the webhook's certificate, namespace labels, reviewer
registration and conditions.

`plan_label_and_status_updates` is pure, and its `ProtectionPlan` can be printed.
`ProtectionReconciler` executes the plan.
"""

import logging
from collections import deque
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from typing import Final, Protocol

from countersign.api.names import (
    API_ROOT,
    DEFAULT_ENVIRONMENT,
    GROUP,
    LABEL_PROTECTED,
    MANUAL,
    NAMESPACES_LABELLED,
)
from countersign.api.protection_levels import compute_namespace_protection_label
from countersign.api.types import (
    AgentIdentity,
    ProtectedEnvironment,
    ProtectFrom,
    Registration,
    Reviewer,
)
from countersign.decision.config_validation import list_available_approvers
from countersign.decision.key_expiry import find_reviewer_shortage_time
from countersign.decision.registration import do_new_reviewers_need_approval
from countersign.decision.snapshot import Snapshot
from countersign.decision.write_access_selectors import (
    explain_unenforceable_selector,
    list_label_selectors,
)
from countersign.kube.api import Api, ApiError, Clock, NotFoundError
from countersign.kube.document import get_string_map
from countersign.kube.words import format_truncated_list
from countersign.operator.events import ApiEventRecorder
from countersign.operator.metrics import OperatorMetrics
from countersign.operator.reports import Condition, StatusReport, build_environment_event
from countersign.operator.status import StatusWriter
from countersign.policies.last_reviewers import has_too_few_reviewers_to_add_another
from countersign.policies.shards import select_namespaces_that_fit
from countersign.policies.webhooks.finalizers import match_enforced_namespace


class AdmissionObjectApplier(Protocol):
    async def apply_admission_objects(
        self,
        identities: Sequence[AgentIdentity],
        environments: Sequence[ProtectedEnvironment],
        reviewers: Sequence[Reviewer],
        ca_bundle: bytes,
        agent_only_namespaces: Collection[str],
        is_enforced_cel: str,
    ) -> tuple[str, ...]:
        """Write the admission policies and the webhook configuration. Raises ApiError.

        Return the AgentIdentities that did not fit within the size limits. `agent_only_namespaces`
        are the namespaces whose ServiceAccounts are all agents.
        """

    def get_seconds_until_policies_loaded(self) -> float:
        """Seconds until the API server has loaded what was written."""


class Certificates(Protocol):
    async def ensure_ca_bundle(self) -> bytes | None:
        """Ensures that the webhook has a certificate.

        Returns the CA bundle (PEM) for the API servers, or None while Countersign is being
        uninstalled. Raises ApiError.
        """


class AuthorizerFiles(Protocol):
    async def update_authorizer_files(
        self, identities: Sequence[AgentIdentity], ca_bundle: bytes
    ) -> None:
        """Update the files that make the API server call our authorizer. Raises ApiError."""


_log = logging.getLogger(__name__)

_ENVIRONMENTS: Final = f"{API_ROOT}/protectedenvironments"
_UNPROCESSABLE: Final = 422
_MAX_NAMESPACES_LISTED: Final = 5


@dataclass(frozen=True, slots=True)
class ProtectionPlan:
    """The namespace labels, registration change and statuses that one reconcile pass writes."""

    levels: Mapping[str, str | None]
    """The new value of the `protected` label for each namespace. None removes the label."""
    close_registration: bool
    reports: tuple[StatusReport, ...]
    """The statuses to report. Each is only written if it changed."""


def plan_label_and_status_updates(
    snapshot: Snapshot,
    identities: Sequence[AgentIdentity],
    environments: Sequence[ProtectedEnvironment],
    identities_over_limit: Sequence[str],
    now: datetime,
    webhook_condition: Condition,
) -> ProtectionPlan:
    """Compute the labels and statuses to write.

    `identities` and `environments` are those in the admission objects that were just written. The
    plan reports only these as in force.
    """
    default = snapshot.default_environment
    return ProtectionPlan(
        levels=_compute_namespace_label_changes(snapshot, environments),
        close_registration=default is not None
        and default.registration is not Registration.CLOSED
        and do_new_reviewers_need_approval(snapshot, now),
        reports=(
            *_build_identity_status_updates(identities, identities_over_limit),
            *_build_reviewer_status_updates(snapshot, now),
            *_build_environment_status_updates(environments, snapshot, now, webhook_condition),
        ),
    )


def _compute_namespace_label_changes(
    snapshot: Snapshot, environments: Sequence[ProtectedEnvironment]
) -> Mapping[str, str | None]:
    wanted = {
        name: compute_namespace_protection_label(namespace, environments)
        for name, namespace in snapshot.namespaces.items()
        if not namespace.meta.deleting
    }
    return {
        name: level
        for name, level in wanted.items()
        if level != snapshot.namespaces[name].labels.get(LABEL_PROTECTED)
    }


def _build_identity_status_updates(
    identities: Iterable[AgentIdentity], identities_over_limit: Sequence[str]
) -> Iterable[StatusReport]:
    """Builds the `InForce` condition of each AgentIdentity.

    It holds for the API server that the operator wrote to. Other API servers load the admission
    objects within about a second, which the operator cannot check.
    """
    for identity in sorted(identities, key=lambda identity: identity.meta.name):
        if identity.meta.name in identities_over_limit:
            sentence = "Countersign does not check this agent's requests, because the AgentIdentities list too many names. Replace single names with globs or groups. They are in spec.subjects of each AgentIdentity."
            condition = Condition("InForce", holds=False, reason="TooManyAgents", message=sentence)
        else:
            condition = Condition(
                "InForce",
                holds=True,
                reason="Compiled",
                message="The API server sends this agent's protected changes to the webhook.",
            )
        yield StatusReport("agentidentities", identity.meta, (condition,))


def _build_reviewer_status_updates(snapshot: Snapshot, now: datetime) -> Iterable[StatusReport]:
    for reviewer in sorted(snapshot.reviewers.values(), key=lambda reviewer: reviewer.meta.name):
        yield StatusReport("reviewers", reviewer.meta, (_build_can_sign_condition(reviewer, now),))


def drop_expired_keys(reviewer: Reviewer, now: datetime) -> Reviewer:
    """The Reviewer without the keys that have expired."""
    valid_keys = tuple(key for key in reviewer.keys if key.not_after is None or now < key.not_after)
    return reviewer if valid_keys == reviewer.keys else replace(reviewer, keys=valid_keys)


def _build_can_sign_condition(reviewer: Reviewer, now: datetime) -> Condition:
    valid_keys = drop_expired_keys(reviewer, now).keys
    if valid_keys:
        return Condition(
            "CanSign",
            holds=True,
            reason="HasKey",
            message=f"Can approve with these keys: {', '.join(key.name for key in valid_keys)}.",
        )
    if reviewer.is_unreadable:
        message = "Countersign cannot read this Reviewer, so its keys do not count. The operator's log says why."
        return Condition("CanSign", holds=False, reason="Unreadable", message=message)
    if reviewer.keys:
        return Condition(
            "CanSign",
            holds=False,
            reason="KeysExpired",
            message="All of this reviewer's keys have expired. Register a new one. An administrator adds it with: kubectl countersign add reviewer NAME --keys FILE",
        )
    return Condition(
        "CanSign",
        holds=False,
        reason="NoKey",
        message="No key is registered: this person can sponsor agents, but cannot approve. To change that, register a key. An administrator adds the SSH public key with `kubectl countersign add reviewer NAME --keys FILE`. (To sponsor an agent is to run it, which needs no key.)",
    )


def _build_environment_status_updates(
    environments: Collection[ProtectedEnvironment],
    snapshot: Snapshot,
    now: datetime,
    webhook_condition: Condition,
) -> Iterable[StatusReport]:
    taken = list_label_selectors(environments)
    for environment in sorted(environments, key=lambda environment: environment.meta.name):
        in_force = webhook_condition
        if why := explain_unenforceable_selector(environment, taken, snapshot):
            in_force = Condition("InForce", holds=False, reason="UnsupportedSelector", message=why)
        yield StatusReport(
            "protectedenvironments",
            environment.meta,
            (in_force, _build_enough_reviewers_condition(environment, snapshot, now)),
        )


def _build_enough_reviewers_condition(
    environment: ProtectedEnvironment, snapshot: Snapshot, now: datetime
) -> Condition:
    people = list_available_approvers(environment, snapshot, now)
    required = environment.approvals.required
    count = f"{required} {'approval is' if required == 1 else 'approvals are'} required, {len(people)} {'reviewer is' if len(people) == 1 else 'reviewers are'} eligible"
    # One more reviewer than `required` is needed, because nobody can approve their own request.
    if len(people) > required:
        return Condition("Satisfiable", holds=True, reason="EnoughReviewers", message=f"{count}.")
    default = snapshot.default_environment
    if default is not None and default.registration is not Registration.CLOSED:
        remedy = "register more Reviewers, or require fewer approvals. Until then, Reviewers can be registered without approval."
    elif has_too_few_reviewers_to_add_another(required, len(people), len(snapshot.reviewers)):
        remedy = f"too few are left to approve a new Reviewer. An administrator must use break-glass ({MANUAL}operations/break-glass.md). That is the emergency procedure for changes without approval."
    else:
        remedy = "register more Reviewers while enough are left to approve that, or require fewer approvals."
    return Condition(
        "Satisfiable", holds=False, reason="TooFewReviewers", message=f"{count}: {remedy}"
    )


def _find_unlabelled_namespaces(
    snapshot: Snapshot, failed_names: Iterable[str]
) -> dict[str, list[str]]:
    """Returns, for each environment, the namespaces whose missing label it depends on.

    `failed_names` are the namespaces whose label could not be written. Agents are matched without
    the label, so an environment that protects only from them is not affected. `default` also
    reports on the whole installation, and so gets the namespaces of all environments.
    """
    unlabelled: dict[str, list[str]] = {}
    for name in sorted(snapshot.namespaces.keys() & failed_names):
        affected = set()
        for environment in snapshot.environments.values():
            is_covered = environment.covers_namespace(name, snapshot.namespaces[name].labels)
            if is_covered and environment.protect_from is not ProtectFrom.AGENTS:
                affected |= {environment.meta.name, DEFAULT_ENVIRONMENT}
        for environment_name in affected:
            unlabelled.setdefault(environment_name, []).append(name)
    return unlabelled


def _add_label_condition(
    report: StatusReport, unlabelled: Mapping[str, Sequence[str]], errors: Mapping[str, ApiError]
) -> StatusReport:
    """Adds `NamespacesLabelled=False` to an affected environment's report, or else removes it."""
    if report.plural != "protectedenvironments":
        return report
    names = unlabelled.get(report.meta.name)
    if not names:
        return replace(report, removed=(NAMESPACES_LABELLED,))
    error = errors[names[0]]
    message = (
        f"People and machines may need no approval in these namespaces, because the operator could not write their label {LABEL_PROTECTED}: {format_truncated_list(names, _MAX_NAMESPACES_LISTED)}. "
        f"Exclude them from their environments, or let your other policies and webhooks allow labels with the prefix {GROUP}/. "
        f"The operator retries every few seconds. The error was: {error}"
    )
    reason = "Denied" if error.is_denial else "NotWritten"
    condition = Condition(NAMESPACES_LABELLED, holds=False, reason=reason, message=message)
    return replace(report, conditions=(*report.conditions, condition))


class ProtectionReconciler:
    """Keeps the admission objects in line with our custom resources.

    Each `reconcile` corrects all differences. After a failure, the next one tries again.
    """

    def __init__(
        self,
        api: Api,
        clock: Clock,
        *,
        certificates: Certificates,
        applier: AdmissionObjectApplier,
        statuses: StatusWriter,
        event_recorder: ApiEventRecorder,
        metrics: OperatorMetrics,
        in_force: Callable[[], Condition],
        authorizer: AuthorizerFiles | None = None,
    ) -> None:
        """`in_force` returns an environment's `InForce` condition.

        It is used only after the environment's admission objects have been written.
        """
        self._api = api
        self._clock = clock
        self._certificates = certificates
        self._admission = applier
        self._statuses = statuses
        self._event_recorder = event_recorder
        self._metrics = metrics
        self._in_force = in_force
        self._authorizer = authorizer
        self._bundle: bytes | None = None
        self._satisfiable: Mapping[str, bool] = {}
        self._pending_reports: deque[tuple[float, Sequence[StatusReport]]] = deque()
        """The status reports of each pass that are not written yet.

        Each entry has the time by which the API server has loaded that pass's admission objects.
        """

    async def reconcile(self, snapshot: Snapshot) -> datetime | None:
        """Writes the admission objects first, then labels and statuses.

        Returns when the next statuses are due. Raises ApiError.
        """
        bundle, failed = await self._get_ca_bundle()
        if bundle is None:
            return None  # Countersign is being uninstalled
        # Copy the identities and environments, since the cache changes while the admission objects
        # are written.
        identities, environments = (
            tuple(snapshot.identities.values()),
            tuple(snapshot.environments.values()),
        )
        reviewers = tuple(
            drop_expired_keys(each, self._clock.now()) for each in snapshot.reviewers.values()
        )
        agents_only = select_namespaces_that_fit(
            namespace
            for name, namespace in snapshot.namespaces.items()
            if snapshot.is_namespace_of_agents(name)
        )
        is_enforced_cel = match_enforced_namespace(snapshot)
        try:
            left_out = await self._admission.apply_admission_objects(
                identities, environments, reviewers, bundle, agents_only, is_enforced_cel
            )
        except ApiError as error:
            # The admission objects that were stored, and the fallback policies, select by the
            # namespaces' labels.
            levels = _compute_namespace_label_changes(snapshot, environments)
            await self._apply_protection_plan(
                ProtectionPlan(levels, close_registration=False, reports=())
            )
            await self._update_authorizer_files(identities, bundle)
            # Somebody may be blocking the operator's writes of admission policies. Report that
            # before any other status.
            self._pending_reports.clear()
            not_written = Condition(
                "InForce",
                holds=False,
                reason="NotWritten",
                message=f"The operator could not write one of its admission policies or webhook configurations: {error}",
            )
            for report in _build_environment_status_updates(
                snapshot.environments.values(), snapshot, self._clock.now(), not_written
            ):
                await self._statuses.write_status(report)
            raise
        made = plan_label_and_status_updates(
            snapshot, identities, environments, left_out, self._clock.now(), self._in_force()
        )
        self._report_expiring_keys(snapshot)
        failed = await self._update_authorizer_files(identities, bundle) or failed
        errors = await self._apply_protection_plan(made)
        # A denied label is no failure, since some providers let nobody write their namespaces.
        failed = next((error for error in errors.values() if not error.is_denial), failed)
        unlabelled = _find_unlabelled_namespaces(snapshot, errors)
        reports = [_add_label_condition(report, unlabelled, errors) for report in made.reports]
        due = await self._write_statuses_once_policies_loaded(reports)
        if failed is not None:
            raise failed
        return due

    def _report_expiring_keys(self, snapshot: Snapshot) -> None:
        now = self._clock.now()
        self._metrics.set_reviewer_shortages(
            {
                name: find_reviewer_shortage_time(environment, snapshot, now)
                for name, environment in snapshot.environments.items()
            }
        )

    async def _write_statuses_once_policies_loaded(
        self, status_updates: Sequence[StatusReport]
    ) -> datetime | None:
        """Writes the statuses once the API server has loaded the admission objects.

        So `InForce` is never reported too early. Returns when to call this again.
        """
        now, loaded = self._clock.monotonic(), None
        self._pending_reports.append(
            (now + self._admission.get_seconds_until_policies_loaded(), status_updates)
        )
        while self._pending_reports and self._pending_reports[0][0] <= now:
            _, loaded = self._pending_reports.popleft()
        if loaded is not None:
            await self._write_statuses(loaded)
        if not self._pending_reports:
            return None
        return self._clock.now() + timedelta(
            seconds=self._pending_reports[0][0] - self._clock.monotonic()
        )

    async def _get_ca_bundle(self) -> tuple[bytes | None, ApiError | None]:
        """Returns the CA bundle.

        If the certificate cannot be checked, returns the previous bundle and the error. Raises
        ApiError if there is no previous bundle.
        """
        try:
            self._bundle = await self._certificates.ensure_ca_bundle()
        except ApiError as error:
            if self._bundle is None:
                raise
            return self._bundle, error
        return self._bundle, None

    async def _update_authorizer_files(
        self, identities: Sequence[AgentIdentity], ca_bundle: bytes
    ) -> ApiError | None:
        """Update the authorizer's files.

        An error is returned instead of raised, since it must not keep the namespace labels from
        being written.
        """
        if self._authorizer is not None:
            try:
                await self._authorizer.update_authorizer_files(identities, ca_bundle)
            except ApiError as error:
                return error
        return None

    async def _apply_protection_plan(self, protection_plan: ProtectionPlan) -> dict[str, ApiError]:
        """Returns the error of each namespace that could not be labelled."""
        errors = {}
        for namespace, level in protection_plan.levels.items():
            if error := await self._set_protected_label(namespace, level):
                errors[namespace] = error
        if protection_plan.close_registration:
            await self._require_approval_for_new_reviewers()
        return errors

    async def _write_statuses(self, status_updates: Sequence[StatusReport]) -> None:
        """Write the statuses, which say what is in force and who can approve.

        If an environment has dropped to too few reviewers since the last pass, also emit an Event.
        """
        for report in status_updates:
            await self._statuses.write_status(report)
        found = [
            (report.meta, each)
            for report in status_updates
            for each in report.conditions
            if each.type == "Satisfiable"
        ]
        before, self._satisfiable = (
            self._satisfiable,
            {meta.name: bool(condition.holds) for meta, condition in found},
        )
        self._metrics.set_has_enough_reviewers(self._satisfiable)
        for meta, condition in found:
            if before.get(meta.name) and not condition.holds:
                await self._event_recorder.record_event(
                    build_environment_event(
                        meta.name, meta.uid, condition.reason, condition.message
                    )
                )

    async def _require_approval_for_new_reviewers(self) -> None:
        """Sets `registration: Closed` in the environment `default`.

        Our own webhook checks this change. While the webhook is down, the next pass retries;
        registration counts as closed anyway.
        """
        try:
            await self._api.patch(
                f"{_ENVIRONMENTS}/{DEFAULT_ENVIRONMENT}",
                {"spec": {"registration": Registration.CLOSED.value}},
            )
        except ApiError as error:
            _log.warning("registration could not be closed yet: %s", error)
        else:
            _log.info("registration is closed: from now on new reviewers and keys need signatures")

    async def _set_protected_label(
        self, namespace: str, protection_level: str | None
    ) -> ApiError | None:
        try:
            stored = await self._api.patch(
                f"/api/v1/namespaces/{namespace}",
                {"metadata": {"labels": {LABEL_PROTECTED: protection_level}}},
            )
        except NotFoundError:
            return None
        except ApiError as error:
            _log.warning("cannot label the namespace %s: %s", namespace, error)
            return error
        if get_string_map(stored, "metadata", "labels").get(LABEL_PROTECTED) != protection_level:
            return ApiError(_UNPROCESSABLE, "a mutating policy or webhook has reverted the write")
        return None


class InstallationStatusReconciler:
    """Reports the state of the whole installation in the status of the environment `default`."""

    def __init__(
        self,
        statuses: StatusWriter,
        *conditions: Callable[[ProtectedEnvironment], Condition],
        fields: Callable[[], Mapping[str, object]] = dict,
    ) -> None:
        self._statuses = statuses
        self._conditions = conditions
        self._fields = fields

    async def reconcile(self, snapshot: Snapshot) -> None:
        """Writes the installation's conditions and fields to the status of `default`.

        Raises ApiError.
        """
        if snapshot.default_environment is not None:
            conditions = tuple(
                condition(snapshot.default_environment) for condition in self._conditions
            )
            await self._statuses.write_status(
                StatusReport(
                    "protectedenvironments",
                    snapshot.default_environment.meta,
                    conditions,
                    self._fields(),
                )
            )
