"""The `doctor` checks of the people around each agent."""

from collections.abc import Iterator
from datetime import datetime

from countersign.api.names import MANUAL
from countersign.cli.access import build_snapshot, fetch_rbac, find_unreachable_quorums
from countersign.cli.commands.doctor_setup import ClusterObjects, Finding, FindingState
from countersign.cli.kubectl import KubectlClient, list_if_allowed
from countersign.cli.request_names import REVIEWERS
from countersign.decision.registration import do_new_reviewers_need_approval
from countersign.decision.snapshot import Snapshot
from countersign.rbac.evaluate import Rbac


def check_people(
    cluster: KubectlClient, objects: ClusterObjects, now: datetime
) -> Iterator[Finding]:
    """Raises CountersignError."""
    rbac = fetch_rbac(cluster)
    reviewers = list_if_allowed(cluster, REVIEWERS)
    if rbac is None or reviewers is None:
        yield Finding(
            FindingState.CHECK,
            "You may not list roles, bindings and Reviewers, so the agents' reviewers and sponsors were not checked.",
            "run doctor as a cluster administrator",
        )
        return
    snapshot = build_snapshot(
        objects.identities, reviewers, objects.environments, objects.namespaces
    )
    yield from _check_quorums(snapshot, rbac.parse(), now)


def _check_quorums(snapshot: Snapshot, rbac: Rbac, now: datetime) -> Iterator[Finding]:
    """A new installation has too few reviewers at first, so that is only a warning."""
    unreachable = tuple(map(str, find_unreachable_quorums(snapshot, rbac, now)))
    if not unreachable:
        return
    state = FindingState.CHECK
    if do_new_reviewers_need_approval(snapshot, now):
        state = FindingState.FAILED
    yield Finding(
        state,
        "Too few reviewers can approve the requests of these agents. Sponsors cannot approve, and a shared agent needs one extra approval:",
        f"register more reviewers who are not sponsors: {MANUAL}administration/manage-reviewers.md#add-a-reviewer",
        unreachable,
    )
