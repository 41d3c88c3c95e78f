"""Builds the admission policy that warns when a change removes protection.

It warns the client, and writes to the audit log, when a namespace leaves an environment or one of
the last reviewers is removed. In Audit mode it also warns about the ownerReferences on a namespace
that Enforce mode will deny. The warning that a volume's Retain is temporary is here too.

Under `protectFrom: Agents`, people may change a namespace's labels, and the API server does not
call the webhook. But a mutating policy or webhook could have removed a label from a person's
update. Validation sees the object after these mutations, so this policy warns everybody. It denies
nothing, and works while Countersign is down.
"""

from collections.abc import Iterable, Sequence
from dataclasses import replace
from typing import Final

from countersign.api.names import ANNOTATION_ENVIRONMENTS, GROUP
from countersign.api.types import Mode, ProtectedEnvironment, Reviewer
from countersign.kube.cel import FALSE, TRUE, cel, join_with_and, negate, quote_string
from countersign.policies import metadata
from countersign.policies.last_reviewers import build_last_reviewer_removal_warning
from countersign.policies.matching import (
    IS_BUILTIN_CONTROLLER,
    build_environment_covers_namespace_cel,
)
from countersign.policies.objects import (
    NAMESPACES,
    AdmissionObject,
    ClusterConfig,
    ResourceRule,
    build_match_constraints,
    build_named_match_condition,
    build_validating_policy,
)
from countersign.policies.retained_volumes import build_temporary_retain_warning

NAME: Final = "countersign-leaving"
# The maximum length of a CEL expression, in characters. The API server takes seconds to compile one
# of 30,000, and rejects one of 100,000.
_MAX_EXPRESSION_LENGTH: Final = 8_000


def build_lost_protection_warning_policies(
    cluster_config: ClusterConfig,
    environments: Sequence[ProtectedEnvironment],
    reviewers: Sequence[Reviewer],
    *,
    agents: bool,
) -> list[AdmissionObject]:
    """Build the warning policy. It always exists, even while no environment selects by labels.

    `agents` says whether any agent is registered.
    """
    selecting = [each for each in environments if not each.selector.is_empty]
    exact = _build_environments_left_cel(selecting)
    left, what = (
        (exact, "takes")
        if len(exact) <= _MAX_EXPRESSION_LENGTH
        else (_build_environments_possibly_left_cel(selecting), "may take")
    )
    warnings, last_reviewer = build_last_reviewer_removal_warning(environments, reviewers)
    enforced = [replace(each, mode=Mode.ENFORCE) for each in environments]
    warns_about_owners = metadata.are_namespace_owner_refs_restricted(
        enforced, agents=agents
    ) and not metadata.are_namespace_owner_refs_restricted(environments, agents=agents)
    variables = {
        "left": cel(t"""
            {metadata.IS_NAMESPACE:cel} && oldObject != null
            && object.metadata.?labels.orValue({{}}) != oldObject.metadata.?labels.orValue({{}})
            ? {left:cel} : []
        """),
        "warnings": warnings,
    }
    validations = [last_reviewer]
    if warns_about_owners:
        variables["agent"] = FALSE
        variables["owners"] = metadata.build_new_owner_references_cel(cluster_config)
        validations.append(
            metadata.build_no_new_owner_refs_validation(
                cel(t"!{metadata.IS_NAMESPACE:cel}"), "countersign: Enforce mode will deny this. "
            )
        )
    spec = {
        "failurePolicy": "Ignore",
        "matchConstraints": build_match_constraints(
            ResourceRule(
                "", NAMESPACES, ["CREATE", "UPDATE"] if warns_about_owners else ["UPDATE"]
            ),
            ResourceRule(GROUP, ["reviewers"], ["UPDATE", "DELETE"]),
            ResourceRule("", ["persistentvolumes"], ["UPDATE"]),
        ),
        "matchConditions": [
            build_named_match_condition(
                "not-a-built-in-controller", cel(t"!{IS_BUILTIN_CONTROLLER:cel}")
            )
        ],
        "variables": variables,
        "validations": [
            *validations,
            {
                "expression": "variables.left.size() == 0",
                "message": "This change takes the namespace out of a ProtectedEnvironment.",
                "messageExpression": cel(t"""
                    {f"countersign: this {what} the namespace "} + object.metadata.name
                    + " out of " + variables.left.join(", ")
                    + ". If you did not mean to change its labels, a mutating policy or webhook did."
                """),
            },
            build_temporary_retain_warning(),
        ],
        "auditAnnotations": [{"key": "left", "valueExpression": 'variables.left.join(", ")'}],
    }
    return build_validating_policy(cluster_config, NAME, spec, actions=["Warn", "Audit"])


def _build_environments_left_cel(environments: Iterable[ProtectedEnvironment]) -> str:
    """CEL: the names of the environments that the change takes the namespace out of."""
    names = [
        f'{join_with_and(build_environment_covers_namespace_cel(each, "oldObject"), negate(build_environment_covers_namespace_cel(each, "object")))} ? {quote_string(each.meta.name)} : ""'
        for each in environments
    ]
    return f'[{", ".join(names) or quote_string("")}].filter(name, name != "")'


def _build_environments_possibly_left_cel(environments: Iterable[ProtectedEnvironment]) -> str:
    """CEL: the environments that the change may take the namespace out of.

    If the change touches a label that any environment selects by, these are all the environments
    that the namespace's annotation lists. With too many such labels, every label counts.
    """
    keys = sorted({key for each in environments for key in _list_selector_keys(each)})
    changed = cel(t"""
        {keys}.exists(key, oldObject.metadata.?labels.orValue({{}})[?key] != object.metadata.?labels.orValue({{}})[?key])
    """)
    if len(changed) > _MAX_EXPRESSION_LENGTH:
        changed = TRUE
    return cel(t"""
        ({changed:cel} ? oldObject.metadata.?annotations[{ANNOTATION_ENVIRONMENTS}].orValue("its environments") : "")
          .split(",").filter(name, name != "")
    """)


def _list_selector_keys(environment: ProtectedEnvironment) -> Iterable[str]:
    return (
        *environment.selector.match_labels,
        *(requirement.key for requirement in environment.selector.match_expressions),
    )
