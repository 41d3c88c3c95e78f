"""Judges the end of a Secret's values where the history does not keep them (docs/undo.md).

Signatures cannot be migrated: never change the digest that this module computes.
"""

from typing import Final

from countersign.agent_rules import acts
from countersign.agent_rules.rule import Case, Finding, Known
from countersign.api.names import LABEL_AGENT
from countersign.decision.own_work import maker
from countersign.kube.cel import literal
from countersign.kube.document import strings
from countersign.kube.terms import NEW, OLD, Term
from countersign.policies.matching import USERNAME
from countersign.policies.metadata import CREATOR

# Helm deletes old records in each upgrade, and Kubernetes writes tokens again. A Secret's type
# never changes.
_PASSING: Final = ("helm.sh/release.v1", "kubernetes.io/service-account-token")
_VALUES: Final = OLD.at("data", {})
_LOST: Final = (
    "The agent could delete or empty this Secret. Countersign keeps no copy of Secrets here."
)


def _loses(key: Term) -> Term:
    is_gone = NEW.equals(None) | NEW.at("data", {}).item(key).equals("")
    return ~_VALUES.item(key).equals("") & is_gone


ERASES: Final = ~OLD.at("type").among(_PASSING) & _VALUES.exists("key", _loses)


def of_others(_: Known) -> str:
    """CEL: whether the requester did not create the Secret."""
    is_labelled = f"{literal(LABEL_AGENT)} in oldObject.metadata.?labels.orValue({{}})"
    return f"!({is_labelled} && {CREATOR.before} == {USERNAME})"


def erasing(case: Case) -> Finding:
    """Deleting and emptying are one act. It binds the UID: a digest would publish the values."""
    request = case.request
    marks = (strings(request.old_object, "metadata", each) for each in ("labels", "annotations"))
    namespace = case.snapshot.namespaces.get(request.namespace)
    is_open = namespace and not case.snapshot.covering.of(request.namespace, namespace.labels)
    if is_open or maker(*marks) == request.user.username:
        return None
    uid = request.target_uid
    return acts.access(case, "erase", acts.change("erase", {"secret": uid}, (_LOST,)), uid)
