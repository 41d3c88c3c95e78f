"""Denies agents every label and annotation of ours, except a few that are listed here.

The policy `countersign-label` checks all keys, on the kinds that it matches anyway. On other kinds,
only the label `put-aside` has an effect. A second policy selects the objects with that label, since
matching every write would slow everybody down. Both also work while the webhook is down.

Removing a key is allowed, because `kubectl replace` removes all of them.
"""

from collections.abc import Sequence
from typing import Final

from countersign.api import names
from countersign.kube.cel import join_with_or, negate, quote_string, quote_string_list
from countersign.kube.document import Json
from countersign.policies.metadata import IS_CUSTOM, IS_NAMESPACE
from countersign.policies.objects import (
    AdmissionObject,
    ClusterConfig,
    ResourceRule,
    build_agent_policy_spec,
    build_match_constraints,
    build_operation_in_cel,
    build_validating_policy,
    build_validation,
)
from countersign.policies.shards import AgentShard

NAME: Final = "countersign-protected-metadata"

_ALLOWED_KEYS: Final = (
    names.LABEL_AGENT,
    names.LABEL_PERSON,
    # Other validations check these on the kinds on which they have an effect. Elsewhere they are
    # harmless copies, which an agent makes if it is an operator.
    names.ANNOTATION_CREATED_BY,
    names.ANNOTATION_CREATED_AS,
    names.LABEL_PROTECTED,
    names.LABEL_ACCOUNTS,
    names.LABEL_KEPT,
    f"{names.GROUP}/aggregate-to-agent",
    f"{names.GROUP}/aggregate-to-webhook",
)
# Matches `kube-countersign.dev/…`, and subdomains such as `suspension.kube-countersign.dev/…`
_OUR_KEYS: Final = f"(^|[.]){names.GROUP.replace('.', '[.]')}/"
_TEMPLATES: Final = ("spec.template", "spec.jobTemplate", "spec.jobTemplate.spec.template")
_MESSAGE: Final = "Agents may not set Countersign's internal labels and annotations. Retry without "


def build_reserved_key_validations() -> list[Json]:
    """The validations for the policy `countersign-label`. They depend on the variable `agent`."""
    # Controllers copy the labels of these templates to the objects that they create.
    adds_to_template = " && !".join(map(_build_has_aside_template_cel, ("object", "oldObject")))
    in_template = build_validation(
        join_with_or(_build_is_unconcerned_cel(), IS_CUSTOM, negate(adds_to_template)),
        f"{_MESSAGE}{names.LABEL_ASIDE} in the template.",
    )
    return [_build_metadata_validation(), in_template]


def build_put_aside_policy(
    cluster_config: ClusterConfig, agent_shards: Sequence[AgentShard]
) -> list[AdmissionObject]:
    if not agent_shards:
        return []
    constraints = {
        **build_match_constraints(ResourceRule("*", ["*/*"], ["CREATE", "UPDATE"])),
        "objectSelector": {"matchExpressions": [{"key": names.LABEL_ASIDE, "operator": "Exists"}]},
    }
    spec = build_agent_policy_spec(agent_shards, constraints, [_build_metadata_validation()])
    return build_validating_policy(cluster_config, NAME, spec)


def _build_metadata_validation() -> Json:
    keys = f"({_build_new_keys_cel('labels')} + {_build_new_keys_cel('annotations')})"
    validation = build_validation(
        join_with_or(_build_is_unconcerned_cel(), f"{keys}.size() == 0"), f"{_MESSAGE}them."
    )
    return {**validation, "messageExpression": f'{quote_string(_MESSAGE)} + {keys}[0] + "."'}


def _build_is_unconcerned_cel() -> str:
    """CEL: whether the request is anything but an agent's creation or update of a user's object.

    Our custom resources are left out, because they have stricter policies of their own.
    """
    return join_with_or(
        "!variables.agent",
        negate(build_operation_in_cel("CREATE", "UPDATE")),
        f"request.resource.group == {quote_string(names.GROUP)}",
    )


def _build_new_keys_cel(member: str) -> str:
    """CEL: the reserved keys that the request adds or changes."""
    new = f"object.?metadata.{member}.orValue({{}})"
    is_allowed = join_with_or(
        f"key in {quote_string_list(_ALLOWED_KEYS)}",
        f"key == {quote_string(names.ANNOTATION_ENVIRONMENTS)} && !({IS_NAMESPACE})",
        f"oldObject != null && oldObject.?metadata.{member}[?key] == optional.of({new}[key])",
    )
    return f"{new}.filter(key, key.matches({quote_string(_OUR_KEYS)}) && !({is_allowed}))"


def _build_has_aside_template_cel(object_variable: str) -> str:
    templates = ", ".join(f"{object_variable}.?{path}.orValue({{}})" for path in _TEMPLATES)
    claims = f"{object_variable}.?spec.volumeClaimTemplates.orValue([])"
    has_label = f"{quote_string(names.LABEL_ASIDE)} in each.?metadata.labels.orValue({{}})"
    return f"({object_variable} != null && ([{templates}] + {claims}).exists(each, {has_label}))"
