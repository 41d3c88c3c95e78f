"""Warns if the history may lack the deletions that the user has selected.

An agent's deletions are always recorded. Those that people and pipelines make without approval are
recorded only in namespaces with `recordDeletions: Always`. Elsewhere, an empty plan does not show
that nothing was deleted, so `undo` must say that. The setting belongs to an *environment*, which is
a ProtectedEnvironment. It never applies to kube-system, or to Countersign's own namespaces.
"""

from collections.abc import Collection, Iterator, Sequence
from enum import Enum, auto

from countersign.api.names import API_ROOT, MANUAL
from countersign.api.types import ProtectedEnvironment
from countersign.api.v1alpha1 import parse_agent_identity
from countersign.cli.cluster.kubectl import KubectlClient, KubectlError
from countersign.decision.identify import ActorDirectory, Agent
from countersign.features.undo.cli.context import Context
from countersign.features.undo.cli.plan.grants import build_user
from countersign.features.undo.cli.read.environments import list_recording_environments
from countersign.features.undo.cli.read.history import History
from countersign.features.undo.cli.read.history_filter import HistoryFilter
from countersign.features.undo.cli.read.live import list_all_pages, read_collection
from countersign.features.undo.cli.verify.verdict import FindingReason, UndoFinding
from countersign.features.undo.history.always_scope import list_unrecorded_namespaces
from countersign.features.undo.history.entry import HistoryEntry, ObjectLocation
from countersign.kube.document import get_name, get_string_map


class _Recorded(Enum):
    """In how many of the selected namespaces the selected user's deletions are recorded."""

    NONE = auto()
    SOME = auto()
    ALL = auto()
    """All to which the setting can apply. For the whole cluster, that leaves out kube-system."""


def find_unrecorded_namespace(
    context: Context, history: History, history_filter: HistoryFilter
) -> Iterator[UndoFinding]:
    """Yields a finding if the user asks for people's deletions where not all are recorded.

    The finding is a failure if no selected namespace is recorded. Without `-n`, there is at least a
    warning, because the selection includes kube-system.
    """
    namespace = history_filter.namespace
    user = history_filter.by
    if history_filter.names:
        return  # The user asks for particular objects, not for all that was deleted.
    has_deleter = user or context.options.all_deletions
    if not (has_deleter and (namespace or history_filter.since)):
        return  # The other combinations of flags select no deletion that needs the setting.
    entries = filter(history_filter.matches_entry, history.list_entries(history.scope))
    matching = [entry for entry in entries if not entry.undo_run]
    if user and any(entry.agents for entry in matching):
        return  # `--by` names an agent. For one without entries, `_is_agent` asks the cluster.
    where = f"namespace {namespace}" if namespace else "this cluster"
    try:
        recorded = _find_what_is_recorded(context, matching, history_filter)
        is_namespace_recorded = namespace and recorded is _Recorded.ALL
        if is_namespace_recorded or (user and _is_agent(context.cluster, user)):
            return
    except KubectlError as error:
        yield UndoFinding(
            reason=FindingReason.NOT_IN_HISTORY,
            description="Warning: undo cannot tell "
            f"whether every deletion in {where} is recorded: {error}",
            is_failure=not error.is_forbidden,
        )
        return
    consequence = "so what people or pipelines deleted there may have no copy"
    if recorded is _Recorded.ALL:
        description = "Warning: most deletions in kube-system are not recorded, and so not undone."
    elif recorded is _Recorded.SOME:
        description = (
            "Warning: in some namespaces, such as kube-system, "
            f"Countersign does not record every deletion, {consequence}."
        )
    else:
        description = f"Countersign does not record every deletion in {where}, {consequence}."
    yield UndoFinding(
        reason=FindingReason.NOT_IN_HISTORY,
        description=description,
        remedy="Compare what is there with your own manifests or backups. "
        f"See {MANUAL}operations/undo.md#record-every-deletion",
        is_failure=recorded is _Recorded.NONE,
    )


def select_unrecorded(context: Context, history: History, namespaces: set[str]) -> set[str]:
    """Returns those of the namespaces that are known to lack `recordDeletions: Always`."""
    unrecordable = namespaces & list_unrecorded_namespaces(context.reader.store.own_namespace)
    doubtful = namespaces - unrecordable
    for name in namespaces:
        for entry in history.by_namespace.get(name, ()):
            if entry.proves_namespace_is_recorded:
                doubtful.discard(name)
    try:
        environments = list_recording_environments(context.cluster) if doubtful else []
        uncovered = _select_uncovered(context.cluster, environments, doubtful, only_certain=True)
        return unrecordable | uncovered
    except KubectlError:
        return unrecordable


def _find_what_is_recorded(
    context: Context, matching: Sequence[HistoryEntry], history_filter: HistoryFilter
) -> _Recorded:
    """Returns in how many of the selected namespaces the user's deletions are recorded.

    `matching` are the entries that the filter selects. They count before the live environments,
    since the accident may have deleted the environment too.
    """
    cluster = context.cluster
    store = context.reader.store
    unrecordable = list_unrecorded_namespaces(store.own_namespace)
    if history_filter.namespace in unrecordable:
        return _Recorded.NONE
    # For a while after an approved deletion, `always` entries are written even without the setting
    # (history/operator_scope.py). So those prove nothing.
    evidence = [entry for entry in matching if not entry.is_beside_approval]
    # With `--by`, an ordinary entry is proof too: a person has such entries only if their requests
    # require approval, and are therefore recorded.
    has_proof = any(entry.always or history_filter.by for entry in evidence)
    if has_proof and history_filter.namespace:
        return _Recorded.ALL
    recording = list_recording_environments(cluster) if store.is_on else []
    if history_filter.namespace:
        uncovered = _select_uncovered(cluster, recording, [history_filter.namespace])
        return _Recorded.NONE if uncovered else _Recorded.ALL
    # Look for an environment that selects every namespace, and whose exclusions others cover.
    # Checking the live namespaces is not enough, since an unrecorded one may be gone.
    for environment in recording:
        excluded = set(environment.exclude) - unrecordable
        if environment.selector.is_empty and not _select_uncovered(cluster, recording, excluded):
            return _Recorded.ALL
    return _Recorded.SOME if has_proof or recording else _Recorded.NONE


def _select_uncovered(
    cluster: KubectlClient,
    environments: Sequence[ProtectedEnvironment],
    names: Collection[str],
    *,
    only_certain: bool = False,
) -> set[str]:
    """Returns the namespaces among `names` that none of the environments covers.

    A deleted namespace has no labels to match. With `only_certain`, it counts as covered by every
    environment that does not exclude it by name.
    """
    kind = ObjectLocation("", "v1", "namespaces", "", "")
    places = {kind._replace(name=name) for name in names}
    namespaces = read_collection(cluster, kind, places) if places else []
    live = {get_name(item): get_string_map(item, "metadata", "labels") for item in namespaces}
    uncovered = set(names)
    for name in names:
        labels = {"kubernetes.io/metadata.name": name, **live.get(name, {})}
        for environment in environments:
            may_have_matched = only_certain and name not in live and name not in environment.exclude
            if may_have_matched or environment.covers_namespace(name, labels):
                uncovered.discard(name)
    return uncovered


def _is_agent(cluster: KubectlClient, name: str) -> bool:
    """Whether `name` is that of an AgentIdentity, or a username that one of them matches."""
    documents = list_all_pages(cluster, f"{API_ROOT}/agentidentities")
    identities = list(map(parse_agent_identity, documents))
    if any(identity.meta.name == name.casefold() for identity in identities):
        return True
    return isinstance(ActorDirectory(identities, ()).identify_user(build_user(name)), Agent)
