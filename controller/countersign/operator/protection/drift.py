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
        memberships = {
            each.meta.uid: lost_protection.compute_environments_of_namespace(each, environments)
            for each in namespaces
        }
        known, self._settings = self._settings, settings
        environments_then = {**settings.environments, **(known.environments if known else {})}
        holding = {
            name: each for name, each in environments_then.items() if each.mode is Mode.ENFORCE
        }
        elsewhere = (
            {
                name: lost_protection.find_namespaces_moved_to_other_environment(
                    name, known, settings, snapshot.namespaces
                )
                for name in holding
            }
            if known
            else {}
        )
        departed: defaultdict[str, list[NamespaceDeparture]] = defaultdict(list)
        for each in namespaces:
            before = self._memberships.get(
                each.meta.uid
            ) or lost_protection.read_environments_annotation(each)
            if not each.meta.deleting:
                for one in lost_protection.find_environments_left_by_namespace(
                    each, before, memberships[each.meta.uid], holding
                ):
                    if each.meta.name not in elsewhere.get(one.environment, ()):
                        departed[one.environment].append(one)
        self._memberships = memberships
        for weakened in (
            lost_protection.find_resources_with_weakened_protection(
                known, settings, snapshot.namespaces
            )
            if known
            else ()
        ):
            await self._report_weakened_protection(weakened)
        for name, those in departed.items():
            await self._report_namespaces_leaving_environment(name, those)
        by_labels = frozenset(each.meta.name for each in environments if not each.selector.is_empty)
        await self._annotate_namespaces(
            namespaces,
            {
                uid: lost_protection.render_environments_annotation(each, by_labels)
                for uid, each in memberships.items()
            },
        )
        self._last_inputs = (settings, namespaces)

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
            except (ConflictError, NotFoundError):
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
