"""The parts of the operator's process, and how they are connected.

`build_operator` lists them. For each promise, one function builds its parts, and connects them to
the watches.
"""

import asyncio
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from functools import partial
from typing import Final
from uuid import uuid4

from countersign.api.protected_kinds import SETTINGS
from countersign.api.types import Mode
from countersign.cache.informer import Informer, WatchedState, path_of
from countersign.cache.kopf_events import KopfEvents
from countersign.cache.live_read import ApiLiveLook
from countersign.cache.owners import Ancestry
from countersign.cache.store import ClusterStore
from countersign.certificates.authority import OwnAuthority
from countersign.config.client import VERSION, build_api
from countersign.config.settings import Settings
from countersign.decision.snapshot import Snapshot
from countersign.decision_log.writer import StreamDecisionLog
from countersign.features.authorizer.files import ConfigMapFiles
from countersign.features.notifications.address_changes import AddressChanges
from countersign.features.notifications.apprise import ApprisePost
from countersign.features.notifications.change_requests import PeopleTold
from countersign.features.notifications.known_addresses import KnownAddresses
from countersign.features.notifications.outbox import Outbox
from countersign.features.notifications.signatures import SignaturesTold
from countersign.features.posture.reconciler import Postures, Told
from countersign.features.undo.history.health import StoreHealth
from countersign.features.undo.history.pruner import Room
from countersign.features.undo.history.webhook_reconciler import Shown
from countersign.features.undo.volumes.inventory import LossReporter
from countersign.features.undo.volumes.reconciler import History, KeptDeletions
from countersign.features.undo.volumes.store import KeptObjects
from countersign.kube.client import KubernetesApi
from countersign.kube.clock import ServerClock, SystemClock
from countersign.kube.owner import ChartRole
from countersign.operator.break_glass import GlassWatch, glass_condition
from countersign.operator.certificate import Rollover
from countersign.operator.change_request.impact import ApiImpact
from countersign.operator.change_request.reconciler import Cleanup, Lifecycle
from countersign.operator.crds import PackagedDefinitions
from countersign.operator.events import ApiNotices
from countersign.operator.leader_election import Lease
from countersign.operator.manager import Reconciler, Upkeep
from countersign.operator.metrics import OperatorMetrics
from countersign.operator.protection.apply import GuardWriter
from countersign.operator.protection.compile import CompiledGuards
from countersign.operator.protection.drift import Drift
from countersign.operator.protection.lockdown import Tampering, lockdown_condition
from countersign.operator.protection.observed_owners import DataOwners
from countersign.operator.protection.reconciler import Bulletin, Protection
from countersign.operator.reports import News
from countersign.operator.status import StatusBoard
from countersign.operator.suspensions import Suspensions
from countersign.operator.uninstall import Farewell
from countersign.operator.webhook_probe import Outage
from countersign.policies.hardened.policy_jail import is_jailed
from countersign.policies.objects import RECORDS
from countersign.rbac.access_review import ApiAccess
from countersign.rbac.assess import PostureTerms
from countersign.rbac.cache import RightsBook
from countersign.rbac.objects import path_of as rbac_path
from countersign.rbac.privileged_cache import Strengths

_READ_SECONDS: Final = 5.0
_MESSAGES_AT_ONCE: Final = 4


@dataclass(frozen=True, slots=True)
class Operator:
    """The running parts of the operator's process. Close `api` at the end."""

    settings: Settings
    api: KubernetesApi
    lease: Lease
    guards: GuardWriter
    metrics: OperatorMetrics
    watches: Informer
    events: KopfEvents
    owners: DataOwners
    loops: tuple[Upkeep, ...]
    postures: Postures
    outage: Outage
    farewell: Farewell
    senders: ThreadPoolExecutor


def build_operator(settings: Settings) -> Operator:
    """Call this inside the running event loop."""
    base = _Base(settings)
    owners = _data_owners(base)
    strengths, postures = _escalation(base)
    tampering, writer = _tampering(base)
    outage = Outage(
        base.api,
        base.clock,
        base.notices,
        base.metrics,
        namespace=settings.namespace,
        wake=base.urgent.set,
    )
    certificate = _certificate(base)
    guards = _guards(base, writer, strengths, owners)
    protection = _protection(base, guards, certificate, outage)
    senders = ThreadPoolExecutor(_MESSAGES_AT_ONCE, "notifications")
    bulletin = Bulletin(
        base.statuses,
        lockdown_condition,
        lambda default: glass_condition(default, base.clock.now()),
        certificate.condition,
        owners.condition,
        fields=lambda: {"strongerAccounts": strengths.sentences()},
    )
    # Tampering comes first, so that a restored guard counts towards the current lockdown.
    holding = (outage, tampering, protection)
    messages, notify = _messages(base, senders)
    telling = (
        bulletin,
        *_change_requests(base, guards),
        Drift(base.api, base.notices, base.metrics),
        *messages,
    )
    definitions = PackagedDefinitions(base.api, base.clock)
    return Operator(
        settings=settings,
        api=base.api,
        lease=_lease(base),
        guards=writer,
        metrics=base.metrics,
        watches=base.watches,
        events=_events(base),
        owners=owners,
        loops=(
            Upkeep(
                "guards",
                base.state,
                holding,
                base.clock,
                base.metrics,
                base.urgent,
                definitions=definitions,
            ),
            Upkeep("records", base.state, telling, base.clock, base.metrics, base.woken),
            _suspensions(base, notify),
        ),
        postures=postures,
        outage=outage,
        farewell=_farewell(base),
        senders=senders,
    )


class _Base:
    """What most parts need.

    `urgent` wakes the loop that writes the guards. `woken` wakes the loop that informs people.
    """

    def __init__(self, settings: Settings) -> None:
        self.settings = settings
        self.api = build_api(settings, "operator")
        # With the node's own clock, a wrong time would end requests early, and delete kept data.
        self.clock = ServerClock(SystemClock(), lambda: self.api.clock_ahead)
        self.metrics = OperatorMetrics(version=VERSION)
        self.owner = ChartRole(self.api)
        self.statuses = StatusBoard(self.api, self.clock)
        self.notices = ApiNotices(self.api, self.clock)
        self.records = StreamDecisionLog(
            replica=settings.replica, version=VERSION, clock=self.clock
        )
        ours = [path_of(plural) for plural in ClusterStore.plurals() if plural != "namespaces"]
        # kopf watches our settings. For guards it would be too slow, and of tens of thousands of
        # change requests it would keep each one whole.
        by_kopf = [path_of(kind.resource) for kind in SETTINGS]
        self.watches = Informer(
            self.api, self.clock, stale_after=settings.stale_after.total_seconds(), brought=by_kopf
        )
        self.state = WatchedState(
            self.watches, ClusterStore(settings.cluster_name, settings.page), whole=True
        )
        self.live = ApiLiveLook(self.api, self.state.snapshot)
        self.urgent, self.woken = asyncio.Event(), asyncio.Event()
        for path in ours:
            self.watches.follow(path, partial(self.statuses.observe, path.rpartition("/")[2]))
        for plural in ClusterStore.plurals():
            self.watches.follow(path_of(plural), lambda *_: self.woken.set())
            if plural not in RECORDS:
                self.watches.follow(path_of(plural), lambda *_: self.urgent.set())


# ── a deletion waits for signatures ───────────────────────────────────────────────────────────────


def _change_requests(base: _Base, guards: CompiledGuards) -> tuple[Reconciler, ...]:
    settings = base.settings
    objects = KeptObjects(base.api, base.watches, namespace=settings.namespace, wake=base.woken.set)
    room = Room(
        base.api,
        base.clock,
        base.watches,
        objects,
        namespace=settings.namespace,
        size=settings.history_mib * 2**20,
    )
    base.watches.follow(room.path, room.hear, metadata=True)
    shown = Shown(
        base.api,
        base.clock,
        base.watches,
        objects,
        site=lambda: guards.site,
        wake=base.woken.set,
        deleted_at=room.deleted_at,
        keeps=settings.history,
    )
    health = StoreHealth(
        base.api,
        base.clock,
        base.statuses,
        base.metrics.history_unwritable,
        namespace=settings.namespace,
        enabled=settings.history,
    )
    losses = LossReporter(
        base.clock,
        base.statuses,
        objects,
        entries=room.entries_in,
        failed_at=lambda: health.failed_at,
    )
    history = History(
        settings.history, settings.history_secrets, shown.follows, room.erase, health.fault
    )
    kept = KeptDeletions(base.api, base.clock, base.live, base.statuses, objects, history)
    lifecycle = Lifecycle(
        base.api,
        base.clock,
        base.live,
        statuses=base.statuses,
        impact=ApiImpact(base.api, base.live),
        kept=kept,
        notices=base.notices,
        cleanup=Cleanup(cool_off=settings.cool_off, keep_ended=settings.keep_ended),
    )
    for kind in SETTINGS:
        base.watches.follow(path_of(kind.resource), lifecycle.observe)
    base.watches.follow(path_of("namespaces"), lifecycle.observe_namespace)
    return health, lifecycle, shown, kept, losses, room


def _messages(
    base: _Base, senders: ThreadPoolExecutor
) -> tuple[tuple[Reconciler, ...], Callable[[str, News], object]]:
    """The parts that send messages to people, and a function that notifies all addresses."""
    post = ApprisePost()
    outbox = Outbox(post, senders, base.metrics)
    known = KnownAddresses(base.api, base.owner, namespace=base.settings.namespace)
    addresses = AddressChanges(
        base.clock,
        post,
        outbox,
        known,
        base.notices,
        base.metrics,
        folder=base.settings.notifications,
    )
    signatures = SignaturesTold(base.clock, base.statuses, outbox, lambda: addresses.book)
    base.watches.follow(path_of("approvals"), signatures.observe)
    told = PeopleTold(base.clock, base.statuses, outbox, lambda: addresses.book)
    base.watches.follow(path_of("changerequests"), told.observe)
    glass = GlassWatch(
        base.clock,
        base.records,
        base.notices,
        base.metrics,
        lambda news: outbox.put("glass", news, addresses.book.all(), base.clock.now()),
    )
    return (
        (addresses, glass, signatures, told),
        lambda topic, news: outbox.put(topic, news, addresses.book.all(), base.clock.now()),
    )


def _suspensions(base: _Base, notify: Callable[[str, News], object]) -> Upkeep:
    """A loop of its own, since it polls the API server while a suspension begins or ends."""
    woken = asyncio.Event()
    base.watches.follow(path_of("agentidentities"), lambda *_: woken.set())
    suspensions = Suspensions(
        base.api,
        base.clock,
        statuses=base.statuses,
        log=base.records,
        notices=base.notices,
        meter=base.metrics,
        notify=notify,
    )
    return Upkeep("suspensions", base.state, (suspensions,), base.clock, base.metrics, woken)


def _data_owners(base: _Base) -> DataOwners:
    owners = DataOwners(
        lambda: Ancestry(base.api, partial(base.live.target, timeout=_READ_SECONDS)),
        base.urgent.set,
    )
    base.watches.follow("/api/v1/persistentvolumeclaims", owners.hear, metadata=True)
    base.watches.follow(path_of("namespaces"), owners.hear)
    return owners


def _guards(
    base: _Base, writer: GuardWriter, strengths: Strengths, owners: DataOwners
) -> CompiledGuards:
    settings = base.settings
    return CompiledGuards(
        base.api,
        base.clock,
        writer,
        namespace=settings.namespace,
        webhook_url=settings.webhook_url,
        owners=settings.namespace_owners,
        profile=settings.profile,
        jail=settings.policy_jail,
        split_webhooks=settings.split_webhooks,
        unkept_secrets=not settings.history_secrets,
        observed=lambda: owners.observed,
        strength=strengths.now,
    )


def _protection(
    base: _Base, guards: CompiledGuards, certificate: Rollover, outage: Outage
) -> Protection:
    return Protection(
        base.api,
        base.clock,
        certificates=certificate,
        guards=guards,
        statuses=base.statuses,
        notices=base.notices,
        meter=base.metrics,
        in_force=lambda: outage.condition,
        authorizer=_authorizer_files(base) if base.settings.authorizer else None,
    )


# ── an agent cannot become somebody stronger ──────────────────────────────────────────────────────


def _escalation(base: _Base) -> tuple[Strengths, Postures]:
    settings = base.settings

    def terms(snapshot: Snapshot) -> PostureTerms:
        return PostureTerms(
            settings.namespace,
            settings.profile,
            any(environment.mode is Mode.ENFORCE for environment in snapshot.environments.values()),
            frozenset(
                name
                for name, identity in snapshot.identities.items()
                if settings.policy_jail and is_jailed(identity)
            ),
        )

    rights = RightsBook(base.watches)
    postures = Postures(
        base.state,
        rights,
        ApiAccess(base.api),
        Told(base.statuses, base.notices, base.metrics),
        base.clock,
        terms,
    )
    base.watches.follow(path_of("agentidentities"), lambda *_: postures.wake())
    # The chart's ClusterRole owns the admission policies.
    base.watches.follow(rbac_path("clusterroles"), lambda *_: base.urgent.set())
    return Strengths(rights, settings.namespace, base.urgent.set), postures


def _authorizer_files(base: _Base) -> ConfigMapFiles:
    settings = base.settings
    return ConfigMapFiles(
        base.api,
        base.clock,
        namespace=settings.namespace,
        webhook_url=settings.webhook_url,
        folder=settings.authorizer_folder,
        shows_certificate=bool(settings.client_names),
    )


# ── nobody takes the guards away ──────────────────────────────────────────────────────────────────


def _tampering(base: _Base) -> tuple[Tampering, GuardWriter]:
    tampering = Tampering(
        base.api,
        base.clock,
        log=base.records,
        notices=base.notices,
        meter=base.metrics,
        number=lambda: uuid4().hex[:8],
        lockdown=base.settings.lockdown_after_tampering,
    )
    return tampering, GuardWriter(
        base.api, base.clock, base.watches, told=tampering.repaired, wake=base.urgent.set
    )


# ── the process itself ────────────────────────────────────────────────────────────────────────────


def _certificate(base: _Base) -> Rollover:
    settings = base.settings
    return Rollover(
        base.api,
        base.clock,
        base.owner,
        OwnAuthority(base.api, namespace=settings.namespace, name=settings.webhook_host)
        if settings.own_certificate
        else None,
        base.metrics,
        namespace=settings.namespace,
        name=settings.webhook_host,
    )


def _lease(base: _Base) -> Lease:
    identity = f"{base.settings.replica}_{uuid4().hex[:12]}"
    return Lease(
        base.api,
        base.clock,
        base.owner,
        namespace=base.settings.namespace,
        name="countersign-operator",
        identity=identity,
    )


def _events(base: _Base) -> KopfEvents:
    settings = base.settings
    return KopfEvents(
        base.watches,
        api_server=settings.api_server,
        ca_file=settings.api_ca_file,
        token_file=settings.token_file,
        identity=settings.replica,
    )


def _farewell(base: _Base) -> Farewell:
    farewell = Farewell(base.statuses, base.state, namespace=base.settings.namespace)
    base.watches.follow(rbac_path("rolebindings"), farewell.hear)
    return farewell
