"""Recognises names and labels that look like production.

Agents can change labels. So a match only ever adds caution, and no label, such as `env=preview`,
cancels another match.
"""

import re
from collections.abc import Iterator, Mapping
from typing import Final

from countersign.api.names import GROUP
from countersign.presentation.request_view import RequestView

_PRODUCTION: Final = re.compile(
    r"(?<![a-z])(?<!\bnon[-_.])(?<!\bpre[-_.])(prod|production|prd)(?![a-z])", re.IGNORECASE
)
_CAMEL_CASE: Final = re.compile(r"(?<=[a-z])(?=[A-Z])")
_NAME_LABEL: Final = "kubernetes.io/metadata.name"


def looks_like_production(text: str) -> bool:
    """Whether a name suggests production.

    `prod-eu`, `shopProd` and `PRODUCTION` do. `products` and `non-prod` do not.
    """
    return _PRODUCTION.search(_CAMEL_CASE.sub("-", text).replace("_", "-")) is not None


def is_production_label(key: str, value: str) -> bool:
    return looks_like_production(key) or looks_like_production(value)


def select_user_labels(labels: Mapping[str, str]) -> dict[str, str]:
    """The labels without those that Countersign and the API server set."""
    return {
        key: value
        for key, value in labels.items()
        if key != _NAME_LABEL and not key.startswith(f"{GROUP}/")
    }


def find_signs_of_production(change_request: RequestView) -> list[tuple[str, str]]:
    """Why the target looks like production: each source, and the label or environment if any."""
    if change_request.target.is_countersign_resource:
        return []
    return list(_list_signs_of_production(change_request))


def may_be_production(change_request: RequestView) -> bool:
    """Whether the target looks like production, or an agent may have hidden that it does.

    The second case is an update by an agent of which the history cannot say which labels changed.
    """
    is_unverified = any(not change.key for change in change_request.review.label_changes)
    return is_unverified or bool(find_signs_of_production(change_request))


def _list_signs_of_production(change_request: RequestView) -> Iterator[tuple[str, str]]:
    review, target = change_request.review, change_request.target
    for prefix, labels in (("label", review.labels), ("namespace label", review.namespace_labels)):
        for key, value in (labels or {}).items():
            if is_production_label(key, value):
                yield prefix, f"{key}={value}"
    for change in review.label_changes:
        if change.old is not None and is_production_label(change.key, change.old):
            source = "former namespace label" if change.on_namespace else "former label"
            yield source, f"{change.key}={change.old}"
    if looks_like_production(target.name):
        yield "its name", ""
    if looks_like_production(target.namespace) and not target.is_namespace:
        yield "the name of its namespace", ""
    if looks_like_production(change_request.volume_pvc):
        yield f"its PVC {change_request.volume_pvc}", ""
    for environment in filter(looks_like_production, change_request.environments):
        yield "ProtectedEnvironment", environment
