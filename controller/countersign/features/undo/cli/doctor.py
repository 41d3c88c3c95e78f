"""The checks that `doctor` runs for `undo`.

They report which agents can read the history's Secrets, whether the history is writable, how far
back it reaches, and whether disks survive a deletion by a person or a GitOps tool.
"""

from collections.abc import Iterator, Sequence
from datetime import datetime, timedelta

from countersign.api.deployers import identify_gitops_tool
from countersign.api.history import get_history_namespace
from countersign.api.names import MANUAL
from countersign.api.retained_volumes import parse_volume
from countersign.api.status_types import ReportedBypass
from countersign.api.types import DEFAULT_KEEP_DELETED, RecordDeletions
from countersign.api.views import read_agent, read_environment
from countersign.cli.cluster.kubectl import KubectlError, list_if_allowed
from countersign.cli.commands.doctor.setup import (
    MAX_NAMES_LISTED,
    ClusterObjects,
    Finding,
    FindingState,
)
from countersign.cli.console.printed_commands import format_command, format_kubectl
from countersign.features.undo.cli.history_health import check_history_writable
from countersign.features.undo.cli.read.history_reader import HistoryReader
from countersign.features.undo.history.entry import ALWAYS
from countersign.features.undo.history.eviction import DELETIONS, SIGNED, Eviction, parse_evictions
from countersign.kube.document import JsonObject, get_name, get_string, is_terminating
from countersign.kube.durations import parse_duration
from countersign.kube.times import format_time
from countersign.kube.words import format_truncated_list


def check_undo(objects: ClusterObjects) -> Iterator[Finding]:
    history_namespace = get_history_namespace(objects.own_namespace)
    yield from check_agents_reading_secret_history(objects.identities, history_namespace)
    yield from check_history_writable(objects.environments, history_namespace)
    yield from check_reach_of_recorded_deletions(objects)
    volumes = list_if_allowed(objects.cluster, "persistentvolumes") or ()
    yield from check_terminating_volumes(volumes)
    yield from check_inherited_retain(volumes)
    if warning := check_recorded_namespaces_retain_volumes(objects):
        yield warning
    else:  # Both checks advise `retainVolumes: Always`, so one warning is enough.
        yield from recommend_retaining_volumes(objects.environments, objects.service_accounts)


def check_terminating_volumes(volumes: Sequence[JsonObject]) -> Iterator[Finding]:
    """Warns of bound PersistentVolumes that are being deleted.

    Such a volume keeps working while it is bound, so nobody else notices.
    """
    names = [
        get_name(volume)
        for volume in volumes
        if is_terminating(volume) and get_string(volume, "status", "phase") == "Bound"
    ]
    if names:
        yield Finding(
            FindingState.CHECK,
            "These bound PersistentVolumes are being deleted: "
            f"{format_truncated_list(names, MAX_NAMES_LISTED)}. "
            "Each disappears with its PVC, which undo then cannot restore, "
            "even if the disk is retained.",
            "save the manifests, from which you can create them again for their disks: "
            f"{format_kubectl('get', 'persistentvolumes', '-o', 'yaml')}",
        )


def check_inherited_retain(volumes: Sequence[JsonObject]) -> Iterator[Finding]:
    names = [volume.name for volume in map(parse_volume, volumes) if volume.has_inherited_retain]
    if names:
        yield Finding(
            FindingState.CHECK,
            "An earlier version has set these bound PersistentVolumes to Retain: "
            f"{format_truncated_list(names, MAX_NAMES_LISTED)}. "
            "Their disks will never be deleted, since somebody may rely on that.",
            f"if nobody does, give them their old policy: {format_command('unretain')}",
        )


def check_recorded_namespaces_retain_volumes(objects: ClusterObjects) -> Finding | None:
    """Warns of namespaces whose deletions are recorded, but whose disks are not retained.

    Users who have seen `undo` restore a namespace will expect it to restore the data too.
    """
    from countersign.api.v1alpha1 import parse_environment, parse_namespace  # noqa: PLC0415  # Imported lazily: `--help` does not need the schemas
    from countersign.features.undo.history.always_scope import list_unrecorded_namespaces  # noqa: PLC0415  # It needs the schemas too

    environments = list(map(parse_environment, objects.environments))
    unrecorded = list_unrecorded_namespaces(objects.own_namespace)
    names = []
    for namespace in map(parse_namespace, objects.namespaces):
        if namespace.meta.name in unrecorded:
            continue
        covering = [
            environment
            for environment in environments
            if environment.covers_namespace(namespace.meta.name, namespace.labels)
        ]
        is_recorded = any(environment.records_every_deletion for environment in covering)
        if is_recorded and not any(environment.retains_in_advance for environment in covering):
            names.append(namespace.meta.name)
    if not names:
        return None
    return Finding(
        FindingState.CHECK,
        "Deletions are recorded, but disks are not retained, "
        f"in {format_truncated_list(names, MAX_NAMES_LISTED)}. "
        "If a person or pipeline deletes a PVC or its namespace there, "
        "undo cannot restore the data.",
        "set retainVolumes: Always in each environment that has recordDeletions: Always. "
        "For the environment default, that is the Helm value default.retainVolumes. "
        f"See {MANUAL}operations/undo.md#retain-volumes-always",
    )


def check_reach_of_recorded_deletions(objects: ClusterObjects) -> Iterator[Finding]:
    """Warns if evictions have removed copies of deletions that `keepDeleted` still covers.

    The history keeps deletions in three *pools*, each with a size limit: SIGNED for approved ones,
    ALWAYS for those of `recordDeletions: Always`, and DELETIONS for the rest.
    """
    recording = [
        environment
        for environment in objects.environments
        if get_string(environment, "spec", "recordDeletions") == RecordDeletions.ALWAYS.value
    ]
    longest = _find_longest_retention(objects.environments)
    retentions = {SIGNED: longest, DELETIONS: longest, ALWAYS: _find_longest_retention(recording)}
    try:
        evictions = parse_evictions(HistoryReader(objects.cluster).read_eviction_times())
    except KubectlError:
        return
    complete_since: dict[str, datetime] = {}
    # Newest first, so that each part of the history gets the time of its newest evicted entry.
    for eviction in sorted(evictions, key=lambda eviction: eviction.newest, reverse=True):
        retention = retentions.get(eviction.pool)
        if retention and objects.now - eviction.newest < retention:
            complete_since.setdefault(_describe_evicted_part(eviction), eviction.newest)
    if not complete_since:
        return
    parts = [f"{format_time(time)} {part}" for part, time in complete_since.items()]
    yield Finding(
        FindingState.CHECK,
        "The history was full, "
        "and has evicted copies of deletions before their keepDeleted was over. "
        f"They are complete only after {format_truncated_list(parts, MAX_NAMES_LISTED)}.",
        "raise the Helm values history.maxEntries and history.sizeMiB, or record less: "
        f"{MANUAL}operations.md#countersignhistoryevictsdeletions",
    )


def _describe_evicted_part(eviction: Eviction) -> str:
    if eviction.pool == SIGNED:
        return "for approved deletions"
    if eviction.pool == DELETIONS:
        return f"for {eviction.user or 'the built-in controllers'}"
    if not eviction.namespace:
        return "for cluster-scoped objects"
    return f"in namespace {eviction.namespace}"


def _find_longest_retention(environments: Sequence[JsonObject]) -> timedelta:
    longest = timedelta()
    for environment in environments:
        try:
            period = parse_duration(get_string(environment, "spec", "keepDeleted"))
        except ValueError:
            period = DEFAULT_KEEP_DELETED
        longest = max(longest, period)
    return longest


def recommend_retaining_volumes(
    environments: Sequence[JsonObject], service_accounts: Sequence[JsonObject]
) -> Iterator[Finding]:
    """Warns if a GitOps tool is installed, and no environment has `retainVolumes: Always`."""
    if any(read_environment(document).retain_volumes == "Always" for document in environments):
        return
    tools = {identify_gitops_tool(get_name(account)) for account in service_accounts} - {""}
    if tools:
        yield Finding(
            FindingState.CHECK,
            f"{' and '.join(sorted(tools))} can delete disks after an agent's commit, "
            "which Countersign does not see, and no environment retains volumes always.",
            "let the disks survive any deletion: "
            "kubectl countersign protect NAMESPACE --retain-volumes Always --required NUMBER. "
            f"See {MANUAL}operations/undo.md#retain-volumes-always",
        )


def check_agents_reading_secret_history(
    identities: Sequence[JsonObject], history_namespace: str
) -> Iterator[Finding]:
    def can_read_history_secrets(bypass: ReportedBypass) -> bool:
        return bypass.name == "CanReadSecrets" and (
            bypass.is_cluster_wide or history_namespace in bypass.namespaces
        )

    names = []
    for identity in identities:
        bypasses = read_agent(identity).bypasses
        if any(can_read_history_secrets(bypass) for bypass in bypasses):
            names.append(get_name(identity))
    if names:
        yield Finding(
            FindingState.CHECK,
            f"agent {format_truncated_list(names, MAX_NAMES_LISTED)} "
            f"can read the recorded previous values of Secrets in namespace {history_namespace}.",
            "grant access to Secrets only with Roles in the agent's own namespaces: "
            f"{MANUAL}reference/change-history.md#where-entries-are-stored",
        )
