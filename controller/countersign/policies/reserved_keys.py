"""Denies agents every label and annotation of ours, except a few that are listed here.

The policy `countersign-label` checks all keys, on the kinds that it matches anyway, also while the
webhook is down. On other kinds, our keys have no effect.

Removing a key is allowed, because `kubectl replace` removes all of them.
"""

from typing import Final

from countersign.api import names
from countersign.kube.cel import join_with_or, negate, quote_string, quote_string_list
from countersign.kube.document import Json
from countersign.policies.metadata import IS_NAMESPACE
from countersign.policies.objects import (
    build_operation_in_cel,
    build_validation,
)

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
_MESSAGE: Final = "Agents may not set Countersign's internal labels and annotations. Retry without "


def build_reserved_key_validation() -> Json:
    """The validation for the policy `countersign-label`. It depends on the variable `agent`."""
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
