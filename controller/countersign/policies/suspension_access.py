"""CEL that limits who may suspend and resume an agent.

It is used in policies and webhook entries that always exist. A separate policy would make the API
server do one more comparison for every request in the cluster.
"""

from typing import Final

from countersign.api.suspension import ANNOTATION_RESUMED
from countersign.kube.cel import cel
from countersign.policies.matching import USERNAME
from countersign.policies.objects import build_validation

_OLD_ID: Final = 'oldObject.?status.suspension.id.orValue("")'
_OLD_RESUMED_ID: Final = cel(t'oldObject.metadata.?annotations[?{ANNOTATION_RESUMED}].orValue("")')
_WAS_SUSPENDED: Final = cel(t'{_OLD_ID:cel} != "" && {_OLD_ID:cel} != {_OLD_RESUMED_ID:cel}')

ONLY_ADDS_SUSPENSION: Final = cel(t"""
    request.resource.resource == "agentidentities"
    && request.?subResource.orValue("") == "status"
    && object.?status.orValue({{}}).all(key, key == "suspension"
      || key in oldObject.?status.orValue({{}})
        && oldObject.?status.orValue({{}})[key] == object.?status.orValue({{}})[key])
    && oldObject.?status.orValue({{}}).all(key, key in object.?status.orValue({{}}))
    && (object.?status.suspension == oldObject.?status.suspension && request.?dryRun.orValue(false)
      || object.?status.suspension.by.orValue("") == {USERNAME:cel}
        && object.?status.suspension.id.orValue("") != {_OLD_RESUMED_ID:cel})
""")
"""CEL: whether a write to a status only adds a suspension in the requester's own name.

It is also true for the dry run that checks whether a suspension is enforced.
"""

SUSPENSION_IMMUTABLE_VALIDATION: Final = build_validation(
    cel(t"""
        request.resource.resource != "agentidentities"
        || request.?subResource.orValue("") != "status"
        || !{_WAS_SUSPENDED:cel}
        || object.?status.suspension == oldObject.?status.suspension
    """),
    "This agent is suspended already. Nobody may change or remove a suspension: end it with `kubectl countersign resume`.",
)
"""Denies changing or removing an active suspension.

It applies to the operator too, because a mutating policy could change the operator's writes.
"""

ENDS_SUSPENSION: Final = cel(t"""
    {_WAS_SUSPENDED:cel}
    && object.metadata.?annotations[?{ANNOTATION_RESUMED}].orValue("") == {_OLD_ID:cel}
""")
"""CEL: whether an update ends a suspension, so that the webhook must decide on it."""
