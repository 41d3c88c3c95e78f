"""Warns people who delete a Reviewer, or remove all keys of one, if too few people are left to sign
for a new Reviewer.

The policy (policies/unprotect_warning.py) refuses nothing, since people must be able to remove a leaked key
at once. It also works while the webhook is down.
"""

from collections.abc import Mapping, Sequence
from datetime import UTC, datetime
from typing import Final

from countersign.api.names import DEFAULT_ENVIRONMENT, MANUAL
from countersign.api.types import Cluster, ProtectedEnvironment, Registration, Reviewer
from countersign.decision.config_validation import able_to_sign
from countersign.decision.snapshot import Snapshot
from countersign.kube.cel import every, literal, some
from countersign.kube.document import Json
from countersign.policies.objects import operation, resource_in, text_map, variable

_BEFORE_ALL: Final = datetime.min.replace(tzinfo=UTC)
_NAME: Final = "oldObject.metadata.name"


def is_stuck(required: int, able: int, registered: int) -> bool:
    """Whether nobody can register a new Reviewer once registration is closed.

    `able`: how many of the `registered` people can sign.

    The person who asks for a registration cannot sign for it, so there must be one person more than
    the environment requires.
    """
    return able < required or able == required == registered


def last_reviewer_warning(
    environments: Sequence[ProtectedEnvironment], reviewers: Sequence[Reviewer]
) -> tuple[Json, Json]:
    """A variable, and the validation that needs it.

    `reviewers` have only keys that have not expired.
    """
    no_key = every(
        resource_in(["reviewers"]),
        some(operation("DELETE"), "object.?spec.keys.orValue([]).size() == 0"),
    )
    # The map is never empty, so that CEL can tell its type.
    return variable("warnings", text_map({"": "", **_warnings(environments, reviewers)})), {
        "expression": f"!({no_key} && {_NAME} in variables.warnings)",
        "message": "Too few reviewers are left to approve a new Reviewer. Register another one before you remove this one.",
        "messageExpression": f"{literal('countersign: without ')} + {_NAME} + {literal(',')} + variables.warnings[{_NAME}]",
    }


def _warnings(
    environments: Sequence[ProtectedEnvironment], reviewers: Sequence[Reviewer]
) -> Mapping[str, str]:
    """The warning for each Reviewer, by name.

    Each warning continues a sentence that begins with "without bob,".
    """
    default = next((each for each in environments if each.meta.name == DEFAULT_ENVIRONMENT), None)
    if default is not None and default.registration is not Registration.CLOSED:
        return {}
    people = Snapshot(Cluster("", ""), reviewers={each.meta.name: each for each in reviewers})
    last, last_but_one = dict[str, str](), dict[str, str]()
    for environment in environments:
        name, required = environment.meta.name, environment.approvals.required
        able = frozenset(able_to_sign(environment, people, _BEFORE_ALL))
        if len(able) > required + 2:
            continue
        for reviewer in people.reviewers if len(reviewers) <= required + 2 else able:
            left, registered = len(able - {reviewer}), len(reviewers) - 1
            if is_stuck(required, left, registered):
                last[reviewer] = (
                    f" too few reviewers are left in the environment {name} to approve a new Reviewer. "
                    f"From now on, an administrator must use break-glass to register one ({MANUAL}breaking-glass.md)."
                )
            elif is_stuck(required, left - 1, registered - 1):
                last_but_one[reviewer] = (
                    f" {left} of the reviewers can approve in the environment {name}. If you remove one more, too few are left to approve a new Reviewer, so register a new one first."
                )
    return last_but_one | last
