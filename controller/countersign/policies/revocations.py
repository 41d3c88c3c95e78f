"""CEL that recognises revocations: a rejection, or an update of a Reviewer that only removes keys.

They only add safety, so their webhook entry fails open and has no fallback policy. The API server
may therefore store a rejection that the webhook has not seen. It counts only if its signature
verifies (decision/quorum.py), but it takes space in etcd either way, so it must be small.
"""

from collections.abc import Sequence
from typing import Final

from countersign.api.outcomes import ReviewerVerdict
from countersign.kube.cel import FALSE, cel
from countersign.policies.matching import IS_HUMAN, USERNAME
from countersign.policies.objects import ClusterConfig
from countersign.policies.shards import AgentShard

_MAX_ENTRIES: Final = 8
_MAX_ANNOTATION_LENGTH: Final = 8192  # `kubectl apply` copies the signature into an annotation
_MAX_KEY_LENGTH: Final = 320  # the longest key of an annotation, after "f:"

ONLY_REMOVES_KEYS: Final = cel(t"""
    request.resource.resource == "reviewers"
    && request.operation == "UPDATE"
    && has(object.spec) && has(oldObject.spec)
    && object.spec != oldObject.spec
    && object.spec.all(field, field in ["keys", "confirmingKeys"] || object.spec[?field] == oldObject.spec[?field])
    && oldObject.spec.all(field, field in ["keys", "confirmingKeys"] || object.spec[?field] == oldObject.spec[?field])
    && object.spec.?keys.orValue([]).all(key, key in oldObject.spec.?keys.orValue([]))
    && object.spec.?confirmingKeys.orValue([]).all(key, key in oldObject.spec.?confirmingKeys.orValue([]))
""")
"""CEL: an update of a Reviewer changes its spec only by removing keys."""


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
    # The deepest field of an Approval is like f:metadata, f:labels, f:KEY.
    is_small_tree = _build_is_small_tree_cel("entry.?fieldsV1.orValue({})", depth=3)
    return cel(t"""
        request.resource.resource == "approvals"
        && object.?spec.decision.orValue("") == {ReviewerVerdict.REJECT}
        && ({IS_HUMAN:cel} || {USERNAME:cel} == {web_ui})
        && !{is_agent:cel}
        && object.metadata.?finalizers.orValue([]).size() == 0
        && object.metadata.?ownerReferences.orValue([]).size() == 0
        && object.metadata.?labels.orValue({{}}).size() <= {_MAX_ENTRIES}
        && object.metadata.?annotations.orValue({{}}).size() <= {_MAX_ENTRIES}
        && object.metadata.?annotations.orValue({{}}).all(key, object.metadata.annotations[key].size() <= {_MAX_ANNOTATION_LENGTH})
        // A client can send any tree of fields in managedFields.
        && object.metadata.?managedFields.orValue([]).size() <= 1
        && object.metadata.?managedFields.orValue([]).all(entry,
          entry.?apiVersion.orValue("").size() <= {_MAX_KEY_LENGTH} && {is_small_tree:cel})
    """)


def _build_is_small_tree_cel(tree: str, depth: int) -> str:
    if depth == 0:
        return f"{tree}.size() == 0"
    key = f"key{depth}"
    is_small_child = _build_is_small_tree_cel(f"{tree}[{key}]", depth - 1)
    # One more, for the key ".", which stands for the map itself.
    return f"{tree}.size() <= {_MAX_ENTRIES + 1} && {tree}.all({key}, {key}.size() <= {_MAX_KEY_LENGTH} && {is_small_child})"
