"""Reports every loss of protection by Event, metric and log. It changes and refuses nothing.

An annotation on each namespace remembers its environments, if these select by labels. So the
operator also finds changes that happened while it was not running.
"""

import logging
from collections import defaultdict
from collections.abc import Mapping, Sequence
from typing import Final

from countersign.api.names import ANNOTATION_ENVIRONMENTS, GROUP, VERSION
from countersign.api.types import Mode, Namespace, Target
from countersign.decision.snapshot import Snapshot
from countersign.kube.api import Api, ApiError, ConflictError, NotFoundError
from countersign.operator.events import ApiNotices
from countersign.operator.metrics import OperatorMetrics
from countersign.operator.protection import lost_protection
from countersign.operator.protection.lost_protection import Left, Membership, SeenSettings, Weakened
from countersign.operator.reports import Notice

_log = logging.getLogger(__name__)

_MOST: Final = 20  # namespaces that get an Event for one environment in one round


class Drift:
    def __init__(self, api: Api, notices: ApiNotices, meter: OperatorMetrics) -> None:
        self._api = api
        self._notices = notices
        self._meter = meter
        self._memberships: dict[str, Membership] = {}
        self._settings: SeenSettings | None = None
        self._done: object = None
        """What the last round saw, if it finished."""

    async def reconcile(self, snapshot: Snapshot) -> None:
        """Compare with the previous round, report, and remember.

        Raises the last ApiError at the end.
        """
        settings = SeenSettings.of(snapshot)
        namespaces = tuple(snapshot.namespaces.values())
        if self._done == (settings, namespaces):
            return
        self._done = None
        environments = tuple(settings.environments.values())
        memberships = {
            each.meta.uid: lost_protection.membership_of(each, environments) for each in namespaces
        }
        known, self._settings = self._settings, settings
        environments_then = {**settings.environments, **(known.environments if known else {})}
        holding = {
            name: each for name, each in environments_then.items() if each.mode is Mode.ENFORCE
        }
        elsewhere = (
            {
                name: lost_protection.taken_over(name, known, settings, snapshot.namespaces)
                for name in holding
            }
            if known
            else {}
        )
        departed: defaultdict[str, list[Left]] = defaultdict(list)
        for each in namespaces:
            before = self._memberships.get(each.meta.uid) or lost_protection.membership_noted(each)
            if not each.meta.deleting:
                for one in lost_protection.left(each, before, memberships[each.meta.uid], holding):
                    if each.meta.name not in elsewhere.get(one.environment, ()):
                        departed[one.environment].append(one)
        self._memberships = memberships
        for weakened in (
            lost_protection.weakened(known, settings, snapshot.namespaces) if known else ()
        ):
            await self._tell_weakened(weakened)
        for name, those in departed.items():
            await self._tell_left(name, those)
        by_labels = frozenset(each.meta.name for each in environments if not each.selector.is_empty)
        await self._note(
            namespaces,
            {uid: lost_protection.note(each, by_labels) for uid, each in memberships.items()},
        )
        self._done = (settings, namespaces)

    async def _tell_weakened(self, one: Weakened) -> None:
        self._meter.weakened(one.plural)
        what = "; ".join(one.what)
        registers = one.plural == "reviewers"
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
            group=GROUP, version=VERSION, resource=one.plural, name=one.meta.name, uid=one.meta.uid
        )
        await self._notices.tell(Notice(one.kind, about, reason, sentence, warning=not registers))

    async def _tell_left(self, environment: str, those: Sequence[Left]) -> None:
        for _ in those:
            self._meter.left(environment)
        for one in those[:_MOST]:
            target = Target(
                group="",
                version="v1",
                resource="namespaces",
                name=one.namespace.name,
                uid=one.namespace.uid,
            )
            sentence = f"The ProtectedEnvironment {environment} no longer covers this namespace: {one.difference}. If you did not expect this, look up who did it in the API server's audit log."
            await self._notices.tell(
                Notice("Namespace", target, "LeftEnvironment", sentence, warning=True)
            )
        if len(those) > _MOST:
            _log.warning(
                "%d more namespaces have left the environment %s", len(those) - _MOST, environment
            )

    async def _note(self, namespaces: Sequence[Namespace], notes: Mapping[str, str | None]) -> None:
        failed: ApiError | None = None
        for namespace in namespaces:
            wanted = notes[namespace.meta.uid]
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
            # The namespace is gone, or a new one has its name.
            except (ConflictError, NotFoundError):
                continue
            except ApiError as error:
                _log.warning(
                    "writing the environments of the namespace %s into its annotation failed: %s",
                    namespace.meta.name,
                    error,
                )
                failed = error
        if failed is not None:
            raise failed
