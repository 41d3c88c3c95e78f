"""Groups the change requests that may be reconciled at the same time.

Preparing an approved deletion mostly waits for the API server. If each request waited for the one
before, a reviewer who approves ten previews would wait ten times as long.
"""

from collections.abc import Callable, Iterable, Iterator
from typing import Final

from countersign.api.protected_kinds import get_affected_namespace, may_have_operator
from countersign.api.types import ChangeRequest

_MAX_BATCH_SIZE: Final = 10


def split_into_batches(
    requests: Iterable[ChangeRequest], is_analysed: Callable[[ChangeRequest], bool]
) -> Iterator[list[ChangeRequest]]:
    """Yields the requests in their order, in batches whose members cannot disturb each other.

    Requests in one namespace, including its own deletion, may retain the same volumes, so they get
    different batches. Two kinds of request run alone:

    - One for any other cluster-scoped target, since that can own PVCs in every namespace.
    - One that reads whole pods and workloads, since memory may suffice for only one such request.
      That happens until its impact is analysed, and whenever a custom resource's PVCs are sought.
    """
    batch: dict[str, ChangeRequest] = {}  # by namespace
    for request in requests:
        namespace = get_affected_namespace(request.target)
        reads_workloads = may_have_operator(request.target.kind) or not is_analysed(request)
        runs_alone = not namespace or reads_workloads
        if batch and (runs_alone or namespace in batch or len(batch) == _MAX_BATCH_SIZE):
            yield list(batch.values())
            batch = {}
        if runs_alone:
            yield [request]
        else:
            batch[namespace] = request
    if batch:
        yield list(batch.values())
