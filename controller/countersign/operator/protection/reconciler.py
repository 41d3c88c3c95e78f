"""Makes the cluster match the environments and identities: guards, certificate, labels,
registration, conditions.

`plan` is pure, and its `Plan` can be printed. `Protection` executes it.
"""

import logging
from collections import deque
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from typing import Final, Protocol

from countersign.api.names import (
    ALL_AGENTS,
    API_ROOT,
    DEFAULT_ENVIRONMENT,
    LABEL_ACCOUNTS,
    LABEL_PROTECTED,
    MANUAL,
)
from countersign.api.protection_levels import level_of
from countersign.api.types import (
    AgentIdentity,
    ProtectedEnvironment,
    Registration,
    Reviewer,
)
from countersign.decision.config_validation import able_to_sign
from countersign.decision.registration import registration_is_closed
from countersign.decision.snapshot import Snapshot
from countersign.kube.api import Api, ApiError, Clock, NotFoundError
from countersign.operator.events import ApiNotices
from countersign.operator.metrics import OperatorMetrics
from countersign.operator.reports import Condition, Report, environment_notice
from countersign.operator.status import StatusBoard
from countersign.policies.last_reviewers import is_stuck


class Guards(Protocol):
    async def maintain(
        self,
        identities: Sequence[AgentIdentity],
        environments: Sequence[ProtectedEnvironment],
        reviewers: Sequence[Reviewer],
        ca_bundle: bytes,
        agents_only: Collection[str],
    ) -> tuple[str, ...]:
        """Write the guards.

        Returns the identities that did not fit. Raises ApiError. `agents_only`: namespaces whose
        accounts are all agents.
        """

    def loading(self) -> float:
        """Seconds until the API server has loaded what was written."""


class Certificates(Protocol):
    async def ensure(self) -> bytes | None:
        """The CA bundle (PEM) for the API servers; None while Countersign is being uninstalled.

        Raises ApiError.
        """


class AuthorizerFiles(Protocol):
    async def maintain(self, identities: Sequence[AgentIdentity], ca_bundle: bytes) -> None:
        """Update the files with which the API server asks our authorizer. Raises ApiError."""


_log = logging.getLogger(__name__)

_ENVIRONMENTS: Final = f"{API_ROOT}/protectedenvironments"


@dataclass(frozen=True, slots=True)
class Plan:
    """The changes to write."""

    levels: Mapping[str, str | None]
    """The new label for each namespace. None removes it."""
    close_registration: bool
    reports: tuple[Report, ...]
    """Statuses. They are only written if they changed."""


def plan(
    snapshot: Snapshot,
    identities: Sequence[AgentIdentity],
    environments: Sequence[ProtectedEnvironment],
    left_out: Sequence[str],
    now: datetime,
    in_force: Condition,
) -> Plan:
    """`identities` and `environments`: those in the guards that were written.

    The plan reports only these as in force.
    """
    default = snapshot.default
    return Plan(
        levels=_levels(snapshot, environments),
        close_registration=default is not None
        and default.registration is not Registration.CLOSED
        and registration_is_closed(snapshot, now),
        reports=(
            *_identity_reports(identities, left_out),
            *_reviewer_reports(snapshot, now),
            *_environment_reports(environments, snapshot, now, in_force),
        ),
    )


def _levels(
    snapshot: Snapshot, environments: Sequence[ProtectedEnvironment]
) -> Mapping[str, str | None]:
    wanted = {
        name: level_of(namespace, environments)
        for name, namespace in snapshot.namespaces.items()
        if not namespace.meta.deleting
    }
    return {
        name: level
        for name, level in wanted.items()
        if level != snapshot.namespaces[name].labels.get(LABEL_PROTECTED)
    }


def _identity_reports(
    identities: Iterable[AgentIdentity], left_out: Sequence[str]
) -> Iterable[Report]:
    """`InForce` is true for the API server that the operator wrote to.

    Other API servers load the guards within about a second, which the operator cannot check.
    """
    for identity in sorted(identities, key=lambda identity: identity.meta.name):
        if identity.meta.name in left_out:
            sentence = "Countersign does not check this agent's requests, because the AgentIdentities list too many names. Replace single names with globs or groups."
            condition = Condition("InForce", holds=False, reason="TooManyAgents", message=sentence)
        else:
            condition = Condition(
                "InForce",
                holds=True,
                reason="Compiled",
                message="The API server sends this agent's protected changes to the webhook.",
            )
        yield Report("agentidentities", identity.meta, (condition,))


def _reviewer_reports(snapshot: Snapshot, now: datetime) -> Iterable[Report]:
    for reviewer in sorted(snapshot.reviewers.values(), key=lambda reviewer: reviewer.meta.name):
        yield Report("reviewers", reviewer.meta, (_can_sign(reviewer, now),))


def with_good_keys(reviewer: Reviewer, now: datetime) -> Reviewer:
    """The Reviewer without the keys that have expired."""
    good = tuple(key for key in reviewer.keys if key.not_after is None or now < key.not_after)
    return reviewer if good == reviewer.keys else replace(reviewer, keys=good)


def _can_sign(reviewer: Reviewer, now: datetime) -> Condition:
    good = with_good_keys(reviewer, now).keys
    if good:
        return Condition(
            "CanSign",
            holds=True,
            reason="HasKey",
            message=f"Can approve with these keys: {', '.join(key.name for key in good)}.",
        )
    if reviewer.keys:
        return Condition(
            "CanSign",
            holds=False,
            reason="KeysExpired",
            message="All of this reviewer's keys have expired. Register a new one.",
        )
    return Condition(
        "CanSign",
        holds=False,
        reason="NoKey",
        message="No key is registered: this person can sponsor agents, but cannot approve. To change that, register a key.",
    )


def _environment_reports(
    environments: Iterable[ProtectedEnvironment],
    snapshot: Snapshot,
    now: datetime,
    in_force: Condition,
) -> Iterable[Report]:
    for environment in sorted(environments, key=lambda environment: environment.meta.name):
        yield Report(
            "protectedenvironments",
            environment.meta,
            (in_force, _satisfiable(environment, snapshot, now)),
        )


def _satisfiable(environment: ProtectedEnvironment, snapshot: Snapshot, now: datetime) -> Condition:
    people = able_to_sign(environment, snapshot, now)
    required = environment.approvals.required
    count = f"{required} {'approval is' if required == 1 else 'approvals are'} required, {len(people)} {'reviewer is' if len(people) == 1 else 'reviewers are'} eligible"
    if len(people) > required:
        return Condition("Satisfiable", holds=True, reason="EnoughReviewers", message=f"{count}.")
    default = snapshot.default
    if default is not None and default.registration is not Registration.CLOSED:
        remedy = "register more Reviewers, or require fewer approvals. Until then, Reviewers can be registered without approval."
    elif is_stuck(required, len(people), len(snapshot.reviewers)):
        remedy = f"too few are left to approve a new Reviewer. An administrator must use break-glass ({MANUAL}breaking-glass.md)."
    else:
        remedy = "register more Reviewers while enough are left to approve that, or require fewer approvals."
    return Condition(
        "Satisfiable", holds=False, reason="TooFewReviewers", message=f"{count}: {remedy}"
    )


class Protection:
    """Each `reconcile` corrects all differences. After a failure, the next one tries again."""

    def __init__(
        self,
        api: Api,
        clock: Clock,
        *,
        certificates: Certificates,
        guards: Guards,
        statuses: StatusBoard,
        notices: ApiNotices,
        meter: OperatorMetrics,
        in_force: Callable[[], Condition],
        authorizer: AuthorizerFiles | None = None,
    ) -> None:
        """`in_force`: the condition of an environment after its guards are written."""
        self._api = api
        self._clock = clock
        self._certificates = certificates
        self._guards = guards
        self._statuses = statuses
        self._notices = notices
        self._meter = meter
        self._in_force = in_force
        self._authorizer = authorizer
        self._bundle: bytes | None = None
        self._satisfiable: Mapping[str, bool] = {}
        self._waiting: deque[tuple[float, Sequence[Report]]] = deque()
        """The reports of each round, and when its guards are loaded."""

    async def reconcile(self, snapshot: Snapshot) -> datetime | None:
        """Writes the guards first. Returns when the next reports are due. Raises ApiError."""
        bundle, failed = await self._trusted()
        if bundle is None:
            return None  # Countersign is being uninstalled
        # Copy them: the snapshot changes while the guards are written.
        identities, environments = (
            tuple(snapshot.identities.values()),
            tuple(snapshot.environments.values()),
        )
        reviewers = tuple(
            with_good_keys(each, self._clock.now()) for each in snapshot.reviewers.values()
        )
        agents_only = [
            name
            for name, namespace in snapshot.namespaces.items()
            if namespace.labels.get(LABEL_ACCOUNTS) == ALL_AGENTS
        ]
        try:
            left_out = await self._guards.maintain(
                identities, environments, reviewers, bundle, agents_only
            )
        except ApiError as error:
            # Somebody may be blocking our write. Report it before anything else.
            self._waiting.clear()
            not_written = Condition(
                "InForce",
                holds=False,
                reason="NotWritten",
                message=f"The operator could not write one of its admission policies or webhook configurations: {error}",
            )
            for report in _environment_reports(
                snapshot.environments.values(), snapshot, self._clock.now(), not_written
            ):
                await self._statuses.report(report)
            raise
        made = plan(
            snapshot, identities, environments, left_out, self._clock.now(), self._in_force()
        )
        failed = await self._keep_files(identities, bundle) or failed
        failed = await self._write(made) or failed
        due = await self._tell_once_loaded(made.reports)
        if failed is not None:
            raise failed
        return due

    async def _tell_once_loaded(self, reports: Sequence[Report]) -> datetime | None:
        """Nothing is reported as in force before it is. Returns when to call this again."""
        now, loaded = self._clock.monotonic(), None
        self._waiting.append((now + self._guards.loading(), reports))
        while self._waiting and self._waiting[0][0] <= now:
            _, loaded = self._waiting.popleft()
        if loaded is not None:
            await self._tell(loaded)
        if not self._waiting:
            return None
        return self._clock.now() + timedelta(seconds=self._waiting[0][0] - self._clock.monotonic())

    async def _trusted(self) -> tuple[bytes | None, ApiError | None]:
        """The CA bundle. If the certificate cannot be checked, the guards keep the previous bundle.

        Raises ApiError if there is none.
        """
        try:
            self._bundle = await self._certificates.ensure()
        except ApiError as error:
            if self._bundle is None:
                raise
            return self._bundle, error
        return self._bundle, None

    async def _keep_files(
        self, identities: Sequence[AgentIdentity], bundle: bytes
    ) -> ApiError | None:
        """Update the authorizer's files.

        Returns the error, since a failure here must not prevent the labels.
        """
        if self._authorizer is not None:
            try:
                await self._authorizer.maintain(identities, bundle)
            except ApiError as error:
                return error
        return None

    async def _write(self, made: Plan) -> ApiError | None:
        failed: ApiError | None = None
        for namespace, level in made.levels.items():
            failed = await self._label(namespace, level) or failed
        if made.close_registration:
            await self._close_registration()
        return failed

    async def _tell(self, reports: Sequence[Report]) -> None:
        """Report what is in force, and who can sign.

        If too few people are left since the last round, an Event says so too.
        """
        for report in reports:
            await self._statuses.report(report)
        found = [
            (report.meta, each)
            for report in reports
            for each in report.conditions
            if each.type == "Satisfiable"
        ]
        before, self._satisfiable = (
            self._satisfiable,
            {meta.name: bool(condition.holds) for meta, condition in found},
        )
        self._meter.satisfiable(self._satisfiable)
        for meta, condition in found:
            if before.get(meta.name) and not condition.holds:
                await self._notices.tell(
                    environment_notice(meta.name, meta.uid, condition.reason, condition.message)
                )

    async def _close_registration(self) -> None:
        """Our own webhook checks this change.

        While it is down, the next round retries; registration counts as closed anyway.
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

    async def _label(self, namespace: str, level: str | None) -> ApiError | None:
        try:
            await self._api.patch(
                f"/api/v1/namespaces/{namespace}",
                {"metadata": {"labels": {LABEL_PROTECTED: level}}},
            )
        except NotFoundError:
            return None
        except ApiError as error:
            _log.warning("cannot label the namespace %s: %s", namespace, error)
            return error
        return None


class Bulletin:
    """Reports the state of the whole installation in the status of the environment `default`."""

    def __init__(
        self,
        statuses: StatusBoard,
        *conditions: Callable[[ProtectedEnvironment], Condition],
        fields: Callable[[], Mapping[str, object]] = dict,
    ) -> None:
        self._statuses = statuses
        self._conditions = conditions
        self._fields = fields

    async def reconcile(self, snapshot: Snapshot) -> None:
        """Raises ApiError."""
        if snapshot.default is not None:
            conditions = tuple(condition(snapshot.default) for condition in self._conditions)
            await self._statuses.report(
                Report("protectedenvironments", snapshot.default.meta, conditions, self._fields())
            )
