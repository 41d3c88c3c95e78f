"""The policy that warns, also in the API server's audit log: a namespace leaves an environment, or
the last reviewers go.

Under `protectFrom: Agents`, people may change these labels, and the API server does not ask the
webhook. But a mutating policy or webhook could have removed a label from a person's update.
Validation sees the object after these mutations, so this policy warns everybody. It refuses
nothing, and works without our processes.
"""

from collections.abc import Iterable, Sequence
from dataclasses import replace
from typing import Final

from countersign.api.names import ANNOTATION_ENVIRONMENTS, GROUP
from countersign.api.types import Mode, ProtectedEnvironment, Reviewer
from countersign.kube.cel import FALSE, every, literal, literals, negated
from countersign.policies import metadata
from countersign.policies.last_reviewers import last_reviewer_warning
from countersign.policies.matching import covers, is_builtin
from countersign.policies.objects import (
    NAMESPACES,
    Guard,
    Rule,
    Site,
    condition,
    constraints,
    policy,
    variable,
)

NAME: Final = "countersign-leaving"
_OLD: Final = "oldObject.metadata.?labels.orValue({})"
_NEW: Final = "object.metadata.?labels.orValue({})"
# Characters for the expression: the API server takes seconds to compile 30,000, and refuses
# 100,000.
_ROOM: Final = 8_000


def leaving_policies(
    site: Site,
    environments: Sequence[ProtectedEnvironment],
    reviewers: Sequence[Reviewer],
    *,
    agents: bool,
) -> list[Guard]:
    """The policy always exists, even while no environment selects by labels.

    `agents`: whether any is registered.
    """
    selecting = [each for each in environments if not each.selector.is_empty]
    exact = _exactly(selecting)
    left, what = (exact, "takes") if len(exact) <= _ROOM else (_roughly(selecting), "may take")
    warnings, last_reviewer = last_reviewer_warning(environments, reviewers)
    enforced = [replace(each, mode=Mode.ENFORCE) for each in environments]
    on_trial = metadata.holds_owners(enforced, agents=agents) and not metadata.holds_owners(
        environments, agents=agents
    )
    spec = {
        "failurePolicy": "Ignore",
        "matchConstraints": constraints(
            Rule("", NAMESPACES, ["CREATE", "UPDATE"] if on_trial else ["UPDATE"]),
            Rule(GROUP, ["reviewers"], ["UPDATE", "DELETE"]),
        ),
        "matchConditions": [condition("not-a-built-in-controller", negated(is_builtin()))],
        "variables": [
            variable(
                "left",
                f"{metadata.IS_NAMESPACE} && oldObject != null && {_NEW} != {_OLD} ? {left} : []",
            ),
            warnings,
            *([variable("agent", FALSE), metadata.new_owners(site)] if on_trial else []),
        ],
        "validations": [
            last_reviewer,
            *(
                [
                    metadata.no_owners(
                        negated(metadata.IS_NAMESPACE),
                        "countersign: Enforce mode will deny this. ",
                    )
                ]
                if on_trial
                else []
            ),
            {
                "expression": "variables.left.size() == 0",
                "message": "This change takes the namespace out of a ProtectedEnvironment.",
                "messageExpression": _message(what),
            },
        ],
        "auditAnnotations": [{"key": "left", "valueExpression": 'variables.left.join(", ")'}],
    }
    return policy(site, NAME, spec, actions=["Warn", "Audit"])


def _message(what: str) -> str:
    return (
        f'{literal(f"countersign: this {what} the namespace ")} + object.metadata.name + {literal(" out of ")} + variables.left.join(", ")'
        f" + {literal('. If you did not mean to change its labels, a mutating policy or webhook did.')}"
    )


def _exactly(environments: Iterable[ProtectedEnvironment]) -> str:
    """CEL: the names of the environments that the change takes the namespace out of."""
    names = [
        f'{every(covers(each, "oldObject"), negated(covers(each, "object")))} ? {literal(each.meta.name)} : ""'
        for each in environments
    ]
    return f'[{", ".join(names) or literal("")}].filter(name, name != "")'


def _roughly(environments: Iterable[ProtectedEnvironment]) -> str:
    """CEL: the environments of the namespace, as the operator has noted them, if the change
    concerns a label that any environment selects by.
    """
    keys = sorted({key for each in environments for key in _keys(each)})
    changed = f"{literals(keys)}.exists(key, {_OLD}[?key] != {_NEW}[?key])"
    noted = f'oldObject.metadata.?annotations[{literal(ANNOTATION_ENVIRONMENTS)}].orValue("its environments")'
    return f'({changed} ? {noted} : "").split(",").filter(name, name != "")'


def _keys(environment: ProtectedEnvironment) -> Iterable[str]:
    return (
        *environment.selector.match_labels,
        *(requirement.key for requirement in environment.selector.match_expressions),
    )
