"""Warns people whose change leaves too few reviewers to approve a new Reviewer.

Such a change deletes a Reviewer, or removes all keys of one.

The policy (policies/unprotect_warning.py) denies nothing, since people must be able to remove a
leaked key at once. It also works while the webhook is down.
"""

from collections.abc import Mapping, Sequence
from datetime import UTC, datetime
from typing import Final

from countersign.api.names import DEFAULT_ENVIRONMENT, MANUAL
from countersign.api.types import Cluster, ProtectedEnvironment, Registration, Reviewer
from countersign.decision.config_validation import list_available_approvers
from countersign.decision.snapshot import Snapshot
from countersign.kube.cel import cel, quote_string, render_map
from countersign.kube.document import Json

_EARLIEST_TIME: Final = datetime.min.replace(tzinfo=UTC)


def has_too_few_reviewers_to_add_another(
    required_approvals: int, eligible_reviewers: int, registered_reviewers: int
) -> bool:
    """Whether nobody could get a new Reviewer approved once registration is closed.

    `eligible_reviewers` is how many of the `registered_reviewers` people can approve.

    The person who requests a registration cannot approve it, so there must be one person more than
    the environment requires.
    """
    return (
        eligible_reviewers < required_approvals
        or eligible_reviewers == required_approvals == registered_reviewers
    )


def build_last_reviewer_removal_warning(
    environments: Sequence[ProtectedEnvironment], reviewers: Sequence[Reviewer]
) -> tuple[str, Json]:
    """Build the expression of the CEL variable `warnings`, and the validation that uses it.

    `reviewers` must have only keys that have not expired.
    """
    # The map always has an entry, so that CEL can infer its type.
    warnings = {"": "", **_build_removal_warning_per_reviewer(environments, reviewers)}
    table = render_map({name: quote_string(warning) for name, warning in warnings.items()})
    return table, {
        "expression": cel(t"""
            !(request.resource.resource == "reviewers"
              && (request.operation == "DELETE" || object.?spec.keys.orValue([]).size() == 0)
              && oldObject.metadata.name in variables.warnings)
        """),
        "message": "Too few reviewers are left to approve a new Reviewer. Register another one before you remove this one.",
        "messageExpression": '"countersign: without " + oldObject.metadata.name + "," + variables.warnings[oldObject.metadata.name]',
    }


def _build_removal_warning_per_reviewer(
    environments: Sequence[ProtectedEnvironment], reviewers: Sequence[Reviewer]
) -> Mapping[str, str]:
    """The warning for the removal of each Reviewer, by name.

    Each warning continues a sentence that begins with "without bob,".
    """
    default = next((each for each in environments if each.meta.name == DEFAULT_ENVIRONMENT), None)
    if default is not None and default.registration is not Registration.CLOSED:
        return {}
    people = Snapshot(Cluster("", ""), reviewers={each.meta.name: each for each in reviewers})
    last, last_but_one = dict[str, str](), dict[str, str]()
    for environment in environments:
        name, required = environment.meta.name, environment.approvals.required
        able = frozenset(list_available_approvers(environment, people, _EARLIEST_TIME))
        if len(able) > required + 2:
            continue  # Enough are left even after two removals.
        # With very few Reviewers, it also matters if one is removed who cannot approve here.
        for reviewer in people.reviewers if len(reviewers) <= required + 2 else able:
            left, registered = len(able - {reviewer}), len(reviewers) - 1
            if has_too_few_reviewers_to_add_another(required, left, registered):
                last[reviewer] = (
                    f" too few reviewers are left in the environment {name} to approve a new Reviewer. "
                    f"From now on, an administrator must use break-glass to register one ({MANUAL}operations/break-glass.md)."
                )
            elif has_too_few_reviewers_to_add_another(required, left - 1, registered - 1):
                last_but_one[reviewer] = (
                    f" {left} of the reviewers can approve in the environment {name}. If you remove one more, too few are left to approve a new Reviewer, so register a new one first."
                )
    return last_but_one | last
