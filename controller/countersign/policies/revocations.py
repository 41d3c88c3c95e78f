"""CEL that recognises revocations: a rejection, or an update of a Reviewer that only removes keys.

They only add safety, so their webhook entry fails open and has no fallback policy. The API server
may therefore store a rejection that the webhook has not seen. It counts only if its signature
verifies (decision/quorum.py), but it takes space in etcd either way, so it must be small.
"""

from collections.abc import Sequence
from typing import Final

from countersign.api.outcomes import ReviewerVerdict
from countersign.kube.cel import (
    FALSE,
    join_with_and,
    join_with_or,
    negate,
    quote_string,
    quote_string_list,
)
from countersign.policies.matching import USERNAME, build_is_human_cel
from countersign.policies.objects import (
    ClusterConfig,
    build_operation_in_cel,
    build_resource_in_cel,
)
from countersign.policies.shards import AgentShard

_KEY_FIELDS: Final = ("keys", "confirmingKeys")
_MAX_ENTRIES: Final = 8
_MAX_ANNOTATION_LENGTH: Final = 8192  # `kubectl apply` copies the signature into an annotation
_MAX_KEY_LENGTH: Final = 320  # the longest key of an annotation, after "f:"


def build_is_small_rejection_cel(
    cluster_config: ClusterConfig, agent_shards: Sequence[AgentShard]
) -> str:
    """CEL: a person or the web UI creates a rejection with little metadata.

    The schema limits the size of its spec.

    If the agents' names need several expressions, an agent with a person's kind of username matches
    too. It cannot make a signature that counts.
    """
    web_ui = f"system:serviceaccount:{cluster_config.namespace}:countersign-page"
    is_agent = FALSE
    if len(agent_shards) == 1:
        is_agent = agent_shards[0].match_cel
    return join_with_and(
        build_resource_in_cel(["approvals"]),
        f'object.?spec.decision.orValue("") == {quote_string(ReviewerVerdict.REJECT)}',
        join_with_or(build_is_human_cel(), f"{USERNAME} == {quote_string(web_ui)}"),
        negate(is_agent),
        "object.metadata.?finalizers.orValue([]).size() == 0",
        "object.metadata.?ownerReferences.orValue([]).size() == 0",
        f"object.metadata.?labels.orValue({{}}).size() <= {_MAX_ENTRIES}",
        f"object.metadata.?annotations.orValue({{}}).size() <= {_MAX_ENTRIES}",
        f"object.metadata.?annotations.orValue({{}}).all(key, object.metadata.annotations[key].size() <= {_MAX_ANNOTATION_LENGTH})",
        "object.metadata.?managedFields.orValue([]).size() <= 1",
        f"object.metadata.?managedFields.orValue([]).all(entry, {_build_is_small_field_entry_cel()})",
    )


def _build_is_small_field_entry_cel() -> str:
    """CEL: `entry` of managedFields is small. A client can send any tree of fields there."""
    tree = "entry.?fieldsV1.orValue({})"
    return join_with_and(
        f'entry.?apiVersion.orValue("").size() <= {_MAX_KEY_LENGTH}',
        # The deepest field of an Approval is like f:metadata, f:labels, f:KEY.
        _build_is_small_tree_cel(tree, depth=3),
    )


def _build_is_small_tree_cel(tree: str, depth: int) -> str:
    if depth == 0:
        return f"{tree}.size() == 0"
    key = f"key{depth}"
    child = join_with_and(
        f"{key}.size() <= {_MAX_KEY_LENGTH}", _build_is_small_tree_cel(f"{tree}[{key}]", depth - 1)
    )
    # One more, for the key ".", which stands for the map itself.
    return join_with_and(f"{tree}.size() <= {_MAX_ENTRIES + 1}", f"{tree}.all({key}, {child})")


def build_only_removes_keys_cel() -> str:
    """CEL: an update of a Reviewer changes its spec only by removing keys."""
    lists = quote_string_list(_KEY_FIELDS)
    return join_with_and(
        build_resource_in_cel(["reviewers"]),
        build_operation_in_cel("UPDATE"),
        "has(object.spec) && has(oldObject.spec)",
        "object.spec != oldObject.spec",
        *(
            f"{each}.spec.all(field, field in {lists} || object.spec[?field] == oldObject.spec[?field])"
            for each in ("object", "oldObject")
        ),
        *(
            f"object.spec.?{field}.orValue([]).all(key, key in oldObject.spec.?{field}.orValue([]))"
            for field in _KEY_FIELDS
        ),
    )
