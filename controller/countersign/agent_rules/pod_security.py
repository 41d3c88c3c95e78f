"""Evaluates changes to the labels with which a namespace enforces a Pod Security level.

Other rules keep host access from an agent's own pods. Only Pod Security keeps it from the pods that
others create for the agent, such as a CI runner. So permissions.py asks whether it is enforced.

Existing signatures cannot be migrated, so never change the digest that this module computes.
"""

from collections.abc import Mapping
from typing import Final

from countersign.agent_rules import acts
from countersign.agent_rules.rule import Finding, RuleContext
from countersign.api.names import POD_SECURITY_RESOURCE
from countersign.api.types import Target
from countersign.decision.classify import AccessRequest
from countersign.kube.document import JsonObject, get_string_map
from countersign.kube.terms import IS_NEW, NEW, OLD, CelTerm, make_constant_term
from countersign.signatures.change_lines import format_change_lines

_LEVEL: Final = "pod-security.kubernetes.io/enforce"
_LABELS: Final = (_LEVEL, "pod-security.kubernetes.io/enforce-version")
_OLD_LABELS: Final = OLD.get_field("metadata.labels", {})
_NEW_LABELS: Final = NEW.get_field("metadata.labels", {})
_WARNING: Final = "With a lower level or an older version, pods in this namespace may gain access to their node, and to the credentials of all its pods."


def _is_changed(label: CelTerm) -> CelTerm:
    return ~_OLD_LABELS.get_map_value(label).equals(_NEW_LABELS.get_map_value(label))


_KEYS: Final = make_constant_term(list(_LABELS))
_IS_ENFORCED: Final = _KEYS.exists("key", lambda label: label.is_in(_OLD_LABELS))
_IS_PRIVILEGED: Final = _NEW_LABELS.get_map_value(_LEVEL).equals("privileged")
CHANGES_ENFORCEMENT: Final = IS_NEW.if_else(
    _IS_PRIVILEGED, (_IS_ENFORCED | _IS_PRIVILEGED) & _KEYS.exists("key", _is_changed)
)
"""Whether the request changes the level or the version that a namespace already enforces.

Adding a version to an enforced level counts too, since it replaces the default, `latest`. So does
a first level of `privileged`, since it replaces the cluster's default level, which we cannot read.
Another first level does not count, since the other levels keep pods off the host in every version.
"""


def enforces_pod_security(labels: Mapping[str, str]) -> bool:
    """Whether a namespace with these labels keeps its pods off the node."""
    return labels.get(_LEVEL) in ("baseline", "restricted")


def evaluate_label_change(context: RuleContext) -> Finding:
    """The approval covers both labels' old and new values, and nothing else in the update."""
    request = context.request
    # An approval names the namespace by its UID, so the namespace must exist.
    if request.old_object is None:
        return f"The label {_LEVEL}=privileged requires approval, which is possible only for an existing namespace. Create the namespace without that label, and then add it."
    old = _select_labels(request.old_object)
    new = _select_labels(request.object)
    lines = format_change_lines({"metadata": {"labels": old}}, {"metadata": {"labels": new}})
    change = acts.build_change_to_sign_for_access(
        "relabel", {"old": old, "new": new}, (_WARNING, *lines)
    )
    # The target's namespace decides which environments apply to an AccessRequest.
    name = request.target_name
    target = Target("", "v1", POD_SECURITY_RESOURCE, name, name, request.target_uid)
    return AccessRequest(target, change)


def _select_labels(namespace: JsonObject | None) -> dict[str, str]:
    labels = get_string_map(namespace, "metadata", "labels")
    return {label: labels[label] for label in _LABELS if label in labels}
