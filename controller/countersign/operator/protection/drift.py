"""Reports every loss of protection with an Event, a metric and a log line.

It reverts nothing and denies nothing.

An annotation on each namespace records its environments, if these select by labels. So the operator
also finds changes that happened while it was not running.
"""

import logging
from collections import defaultdict
from collections.abc import Mapping, Sequence
from typing import Final

from countersign.api.names import ANNOTATION_ENVIRONMENTS, GROUP, VERSION
from countersign.api.types import Mode, Namespace, Target
from countersign.decision.snapshot import Snapshot
from countersign.kube.api import Api, ApiError, ConflictError, NotFoundError
from countersign.operator.events import ApiEventRecorder
from countersign.operator.metrics import OperatorMetrics
from countersign.operator.protection import lost_protection
from countersign.operator.protection.lost_protection import (
    CustomResourceState,
    NamespaceDeparture,
    NamespaceMembership,
    WeakenedResource,
)
from countersign.operator.reports import KubernetesEvent

_log = logging.getLogger(__name__)

# the maximum number of namespaces per environment that get an Event in one reconcile
_MAX_EVENTS_PER_ENVIRONMENT: Final = 20


class ProtectionDriftReconciler:
    def __init__(
        self, api: Api, event_recorder: ApiEventRecorder, metrics: OperatorMetrics
    ) -> None:
        self._api = api
        self._event_recorder = event_recorder
        self._metrics = metrics
        self._memberships: dict[str, NamespaceMembership] = {}
        self._settings: CustomResourceState | None = None
        self._last_inputs: object = None
        """The inputs of the last reconcile pass, if it finished."""

    async def reconcile(self, snapshot: Snapshot) -> None:
        """Reports protection lost since the last pass, and updates the namespaces' annotations.

        It tries every namespace, and then raises the last ApiError.
        """
        settings = CustomResourceState.from_snapshot(snapshot)
        namespaces = tuple(snapshot.namespaces.values())
        if self._last_inputs == (settings, namespaces):
            return
        self._last_inputs = None
        environments = tuple(settings.environments.values())
        memberships = {}
        for namespace in namespaces:
            membership = lost_protection.compute_environments_of_namespace(namespace, environments)
            memberships[namespace.meta.uid] = membership

        # 1. Compare with the last pass, and remember this one for the next.
        previous = self._settings  # None in the first pass of this process
        self._settings = settings
        departures = self._find_departures(snapshot.namespaces, memberships, previous, settings)
        self._memberships = memberships

        # 2. Report what was lost.
        if previous is not None:
            weakened_resources = lost_protection.find_resources_with_weakened_protection(
                previous, settings, snapshot.namespaces
            )
            for weakened in weakened_resources:
                await self._report_weakened_protection(weakened)
        for name, departed in departures.items():
            await self._report_namespaces_leaving_environment(name, departed)

        # 3. Record on each namespace the environments that it could leave by a change of labels.
        selecting_by_labels = frozenset(
            environment.meta.name
            for environment in environments
            if not environment.selector.is_empty
        )
        annotations = {
            uid: lost_protection.render_environments_annotation(membership, selecting_by_labels)
            for uid, membership in memberships.items()
        }
        await self._annotate_namespaces(namespaces, annotations)
        self._last_inputs = (settings, namespaces)

    def _find_departures(
        self,
        namespaces: Mapping[str, Namespace],
        memberships: Mapping[str, NamespaceMembership],
        previous: CustomResourceState | None,
        current: CustomResourceState,
    ) -> Mapping[str, Sequence[NamespaceDeparture]]:
        """The namespaces that have left an enforcing environment, by the environment's name.

        `memberships` says, by UID, which environments cover each namespace now. A namespace does
        not count if it is being deleted, or if it has moved to an environment that protects it at
        least as well.
        """
        # An environment counts as it was in the last pass. One that is new counts as it is now.
        environments = dict(current.environments)
        if previous is not None:
            environments.update(previous.environments)
        enforcing = {
            name: environment
            for name, environment in environments.items()
            if environment.mode is Mode.ENFORCE
        }
        moved_out_of: dict[str, frozenset[str]] = {}
        if previous is not None:
            for name in enforcing:
                moved_out_of[name] = lost_protection.find_namespaces_moved_to_other_environment(
                    name, previous, current, namespaces
                )

        departures: defaultdict[str, list[NamespaceDeparture]] = defaultdict(list)
        for namespace in namespaces.values():
            if namespace.meta.deleting:
                continue
            before = self._memberships.get(namespace.meta.uid)
            if before is None:  # This process sees the namespace for the first time.
                before = lost_protection.read_environments_annotation(namespace)
            after = memberships[namespace.meta.uid]
            for departure in lost_protection.find_environments_left_by_namespace(
                namespace, before, after, enforcing
            ):
                if namespace.meta.name not in moved_out_of.get(departure.environment, ()):
                    departures[departure.environment].append(departure)
        return departures

    async def _report_weakened_protection(self, weakened_resource: WeakenedResource) -> None:
        self._metrics.count_protection_weakened(weakened_resource.plural)
        what = "; ".join(weakened_resource.changes)
        registers = weakened_resource.plural == "reviewers"
        reason, sentence = (
            (
                "Registered",
                f"The reviewers or their keys have changed: {what}. If you did not expect this, look up who did it in the decision log.",
            )
            if registers
            else (
                "ProtectionWeakened",
                f"Protection was weakened: {what}. If you did not expect this, look up who did it in the decision log.",
            )
        )
        about = Target(
            group=GROUP,
            version=VERSION,
            resource=weakened_resource.plural,
            name=weakened_resource.meta.name,
            uid=weakened_resource.meta.uid,
        )
        await self._event_recorder.record_event(
            KubernetesEvent(weakened_resource.kind, about, reason, sentence, warning=not registers)
        )

    async def _report_namespaces_leaving_environment(
        self, environment: str, departures: Sequence[NamespaceDeparture]
    ) -> None:
        for _ in departures:
            self._metrics.count_namespace_losing_protection(environment)
        for one in departures[:_MAX_EVENTS_PER_ENVIRONMENT]:
            target = Target(
                group="",
                version="v1",
                resource="namespaces",
                name=one.namespace.name,
                uid=one.namespace.uid,
            )
            sentence = f"The ProtectedEnvironment {environment} no longer covers this namespace: {one.label_changes}. If you did not expect this, look up who did it in the API server's audit log."
            await self._event_recorder.record_event(
                KubernetesEvent("Namespace", target, "LeftEnvironment", sentence, warning=True)
            )
        if len(departures) > _MAX_EVENTS_PER_ENVIRONMENT:
            _log.warning(
                "%d more namespaces have left the environment %s",
                len(departures) - _MAX_EVENTS_PER_ENVIRONMENT,
                environment,
            )

    async def _annotate_namespaces(
        self, namespaces: Sequence[Namespace], values_by_uid: Mapping[str, str | None]
    ) -> None:
        failed: ApiError | None = None
        for namespace in namespaces:
            wanted = values_by_uid[namespace.meta.uid]
            if (
                namespace.meta.deleting
                or namespace.annotations.get(ANNOTATION_ENVIRONMENTS) == wanted
            ):
                continue
            patch = {
                "metadata": {
                    "uid": namespace.meta.uid,
                    "annotations": {ANNOTATION_ENVIRONMENTS: wanted},
                }
            }
            try:
                await self._api.patch(f"/api/v1/namespaces/{namespace.meta.name}", patch)
            # The namespace was deleted, or recreated under the same name.
            except ConflictError, NotFoundError:
                continue
            except ApiError as error:
                _log.warning(
                    "writing the environments of the namespace %s into its annotation failed: %s",
                    namespace.meta.name,
                    error,
                )
                if not error.is_denial:  # Some providers let nobody write their namespaces.
                    failed = error
        if failed is not None:
            raise failed
