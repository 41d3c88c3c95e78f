"""Denies agents every label and annotation of ours, except a few that are listed here.

The policy `countersign-label` checks all keys, on the kinds that it matches anyway, also while the
webhook is down. On other kinds, our keys have no effect.

Removing a key is allowed, because `kubectl replace` removes all of them.
"""

from typing import Final

from countersign.api import names
from countersign.kube.cel import cel
from countersign.kube.document import Json
from countersign.policies.objects import build_validation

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
    """The validation for the policy `countersign-label`. It needs `agent` and `isNamespace`."""
    keys = cel(t"{_build_new_keys_cel('labels'):cel} + {_build_new_keys_cel('annotations'):cel}")
    validation = build_validation(
        cel(t"""
            !variables.agent
            || !(request.operation in ["CREATE", "UPDATE"])
            // Our custom resources have stricter policies of their own.
            || request.resource.group == {names.GROUP}
            || {keys:cel}.size() == 0
        """),
        f"{_MESSAGE}them.",
    )
    return {**validation, "messageExpression": cel(t'{_MESSAGE} + {keys:cel}[0] + "."')}


def _build_new_keys_cel(member: str) -> str:
    """CEL: the reserved keys that the request adds or changes."""
    new = f"object.?metadata.{member}.orValue({{}})"
    old_value = f"oldObject.?metadata.{member}[?key]"
    return cel(t"""
        {new:cel}.filter(key, key.matches({_OUR_KEYS})
          && !(key in {_ALLOWED_KEYS}
            || key == {names.ANNOTATION_ENVIRONMENTS} && !variables.isNamespace
            || oldObject != null && {old_value:cel} == optional.of({new:cel}[key])))
    """)
