"""Finds out whether the user asks for people's deletions in a namespace where none are recorded."""

from collections.abc import Iterator

from countersign.api.names import API_ROOT, MANUAL
from countersign.api.v1alpha1 import parse_agent_identity, parse_environment
from countersign.cli.kubectl import KubectlClient, KubectlError
from countersign.decision.identify import ActorDirectory, Agent
from countersign.features.undo.cli.context import Context
from countersign.features.undo.cli.plan.grants import build_user
from countersign.features.undo.cli.read.history import History, build_scope
from countersign.features.undo.cli.read.history_filter import HistoryFilter
from countersign.features.undo.cli.read.live import get_existing_objects, list_all_pages
from countersign.features.undo.cli.verify.verdict import FindingCause, UndoFinding
from countersign.features.undo.history.always_scope import list_unrecorded_namespaces
from countersign.kube.document import get_string_map


def find_unrecorded_namespace(
    context: Context, history: History, wanted: HistoryFilter
) -> Iterator[UndoFinding]:
    """Checks `-n` together with `--all-deletions`, or with a `--by` that names no agent."""
    namespace = wanted.namespace
    if wanted.names or not (namespace and (wanted.by or context.options.all_deletions)):
        return
    try:
        if _is_recorded(context, history, wanted):
            return
    except KubectlError as error:
        description = f"Warning: undo cannot tell whether every deletion in namespace {namespace} is recorded: {error}"
        yield UndoFinding(
            "", FindingCause.NOT_IN_HISTORY, description, is_failure=not error.is_forbidden
        )
        return
    yield UndoFinding(
        "",
        FindingCause.NOT_IN_HISTORY,
        f"Countersign does not record every deletion in namespace {namespace}, so what people or pipelines deleted there may have no copy.",
        f"Check the namespace against your own manifests or backups. See {MANUAL}operations/undo.md#record-every-deletion",
        is_failure=True,
    )


def is_always_recorded(context: Context, history: History, namespace: str) -> bool:
    """It is true if that cannot be read."""
    if namespace in list_unrecorded_namespaces(context.reader.store.own_namespace):
        return False
    for entry in history.by_namespace.get(namespace, ()):
        if entry.always and not (entry.is_beside_approval or entry.is_cluster_copy):
            return True
    try:
        return _has_recording_environment(context.cluster, namespace, in_doubt=True)
    except KubectlError:
        return True


def _is_recorded(context: Context, history: History, wanted: HistoryFilter) -> bool:
    """The history answers first, since the accident may have deleted the environment too."""
    store = context.reader.store
    entries = history.list_entries(build_scope([wanted.namespace]))
    matching = [entry for entry in entries if wanted.matches_entry(entry) and not entry.undo_run]
    if wanted.by and any(entry.agents for entry in matching):
        return True
    if wanted.namespace not in list_unrecorded_namespaces(store.own_namespace):
        # Without `Always`, a person has entries only if their requests require approval.
        if any(entry.always or wanted.by for entry in matching if not entry.is_beside_approval):
            return True
        if store.is_on and _has_recording_environment(context.cluster, wanted.namespace):
            return True
    return bool(wanted.by) and _is_agent(context.cluster, wanted.by)


def _has_recording_environment(
    cluster: KubectlClient, name: str, *, in_doubt: bool = False
) -> bool:
    """With `in_doubt`, any selector may have matched a namespace that is gone."""
    labels = {"kubernetes.io/metadata.name": name}
    for namespace in get_existing_objects(cluster, "namespaces", [name]):
        in_doubt = False
        labels |= get_string_map(namespace, "metadata", "labels")
    documents = list_all_pages(cluster, f"{API_ROOT}/protectedenvironments")
    return any(
        environment.covers_namespace(name, labels) or (in_doubt and name not in environment.exclude)
        for environment in map(parse_environment, documents)
        if environment.records_every_deletion
    )


def _is_agent(cluster: KubectlClient, name: str) -> bool:
    documents = list_all_pages(cluster, f"{API_ROOT}/agentidentities")
    identities = list(map(parse_agent_identity, documents))
    if any(identity.meta.name == name.casefold() for identity in identities):
        return True
    return isinstance(ActorDirectory(identities, ()).identify_user(build_user(name)), Agent)
