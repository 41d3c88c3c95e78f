"""Evaluates requests that delete or empty a Secret whose contents the history does not record.

docs/operations/undo.md describes the history.

Existing signatures cannot be migrated, so never change the digest that this module computes.
"""

from typing import Final

from countersign.agent_rules import acts
from countersign.agent_rules.rule import Finding, RuleContext, RuleFilterInputs
from countersign.api.names import LABEL_AGENT
from countersign.decision.classify import AccessRequest
from countersign.decision.decide import find_latest_change_request
from countersign.decision.identify import is_shared_agent
from countersign.decision.own_work import names_requester_as_creator
from countersign.decision.request import Operation
from countersign.kube.cel import cel
from countersign.kube.document import get_string
from countersign.kube.terms import NEW, OLD, CelTerm
from countersign.kube.times import parse_optional_time
from countersign.policies.matching import USERNAME
from countersign.policies.metadata import CREATOR, WAS_COPY
from countersign.signatures.statement import Act

# Deleting Secrets of these types needs no approval: Helm deletes old release Secrets in each
# upgrade, and Kubernetes regenerates tokens. An agent cannot change a Secret to such a type,
# because the type is immutable.
_EXEMPT_SECRET_TYPES: Final = ("helm.sh/release.v1", "kubernetes.io/service-account-token")
_OLD_DATA: Final = OLD.get_field("data", {})
_DATA_LOSS_WARNING: Final = (
    "The agent could delete or empty this Secret. Countersign keeps no copy of Secrets here."
)


def _erases_secret_value(data_key: CelTerm) -> CelTerm:
    is_gone = NEW.equals(None) | NEW.get_field("data", {}).get_map_value(data_key).equals("")
    return ~_OLD_DATA.get_map_value(data_key).equals("") & is_gone


ERASES: Final = ~OLD.get_field("type").is_in(_EXEMPT_SECRET_TYPES) & _OLD_DATA.exists(
    "key", _erases_secret_value
)


def render_requester_is_not_creator_cel(inputs: RuleFilterInputs) -> str:
    """Return CEL that checks that the requester did not create the Secret, or is shared."""
    return cel(t"""
        !({LABEL_AGENT} in oldObject.metadata.?labels.orValue({{}})
          && {CREATOR.old_value:cel} == {USERNAME:cel}
          && !{WAS_COPY:cel})
        || {inputs.is_shared_cel:cel}
    """)


def evaluate_secret_erasure(context: RuleContext) -> Finding:
    """Evaluate deleting or emptying a Secret, which are the same act.

    The approval covers the Secret's UID, since a digest of the data could reveal the values.
    """
    request = context.request
    namespace = context.snapshot.namespaces.get(request.namespace)
    is_open = namespace and not context.snapshot.covering.find_for_namespace(
        request.namespace, namespace.labels
    )
    if is_open or (names_requester_as_creator(request) and not is_shared_agent(context.who)):
        return None
    return _build_erasure(context, "" if _was_requested_by_name(context) else request.target_uid)


def _was_requested_by_name(context: RuleContext) -> bool:
    """Whether a Helm uninstallation has requested this deletion, while this Secret existed.

    Its request has no UID, because the webhook may not read Secrets (webhook/release_check.py).
    """
    request = context.request
    snapshot = context.snapshot
    erasure = _build_erasure(context, "")
    act = Act(
        snapshot.cluster.uid, Operation.CREATE, erasure.target, erasure.digests, context.who.key
    )
    latest = find_latest_change_request(act.digest, snapshot)
    asked = latest.meta.created if latest else None
    made = parse_optional_time(get_string(request.old_object, "metadata", "creationTimestamp"))
    return request.operation is Operation.DELETE and bool(made and asked and made <= asked)


def _build_erasure(context: RuleContext, uid: str) -> AccessRequest:
    change = acts.build_change_to_sign_for_access("erase", {"secret": uid}, (_DATA_LOSS_WARNING,))
    return acts.build_access_request(context, "erase", change, uid)
