"""Fuzzes decoding, deciding and answering an AdmissionReview, with the real service and an
in-memory cluster.

Everything there is protected from everybody except built-in controllers, nothing is approved, and
one Approval could be created. So very little may be allowed, and `_may` determines it independently
from the JSON.
"""

import copy
import json
import logging
from collections.abc import Mapping
from typing import Any, Final

from countersign.api.data_owners import DATA_OWNERS
from countersign.decision.request import Operation, Request, UserInfo
from countersign.decision.response import AdmissionAnswer, Reason
from countersign.http.admission_review import (
    InvalidReviewError,
    decode_admission_review,
    encode_admission_response,
)
from tests.fuzz.asking import ErrorLogCollector
from tests.fuzz.documents import BUILTIN, identify, is_exempt
from tests.fuzz.oracle import Oracle
from tests.fuzz.readers import Finding
from tests.support.kinds import GROUP
from tests.support.objects import KIRO, build_user_info, get_software_key
from tests.support.replicas import WebhookReplica, WebhookScenario, get_change_request_name

EXCUSE: Final = "is not in the webhook's cache yet"


def _story() -> WebhookScenario:
    story = WebhookScenario()
    everyone = {"protectFrom": "Everyone", "approvals": {"required": 2}}
    story.update_spec("protectedenvironments", "default", **everyone, registration="Closed")
    selector = {"matchLabels": {"team": "orders"}}
    story.add_environment(
        "orders",
        **everyone,
        namespaces={"selector": selector},
        resources=[{"group": "example.com", "resource": "things"}],
    )
    story.add_namespace("orders", labels={"team": "orders"}, claims=1)
    return story


STORY: Final = _story()
REQUEST: Final = get_change_request_name(
    STORY.delete(
        "payments", by=build_user_info(KIRO, "system:serviceaccounts", "system:authenticated")
    )
)
_STATEMENT: Final = str((STORY.world.get("changerequests", REQUEST) or {})["spec"]["statement"])
SIGNED: Final = {
    verdict: get_software_key("bob").sign(_STATEMENT.encode(), f"{verdict.lower()}@{GROUP}")
    for verdict in ("Approve", "Reject")
}
_DOCUMENTS: Final = copy.deepcopy(STORY.world.objects)
_GUARDED: Final = {
    ("", "namespaces"),
    ("", "persistentvolumes"),
    ("", "persistentvolumeclaims"),
    ("apiextensions.k8s.io", "customresourcedefinitions"),
    ("example.com", "things"),
    *((kind.group, kind.resource) for kind in DATA_OWNERS),
}
"""No other kind owns a PVC in this cluster."""
_ALARM: Final = ErrorLogCollector()
logging.getLogger("countersign").addHandler(_ALARM)
logging.getLogger("countersign").propagate = False


def one(data: bytes) -> str:
    try:
        request = decode_admission_review(data)
    except InvalidReviewError as refused:
        if refused.status not in (400, 413, 415):
            raise Finding(f"status {refused.status}") from refused
        return f"refused {refused}"
    STORY.world.objects = dict(_DOCUMENTS)
    _ALARM.heard.clear()
    answer = WebhookReplica(STORY.world, max_open_requests=5).ask(request)
    if _ALARM.heard:
        raise Finding(f"an error inside: {_ALARM.heard[0].exc_info}")
    told = json.loads(encode_admission_response(request.uid, answer))["response"]
    if told["uid"] != request.uid or told["allowed"] is not answer.allowed:
        raise Finding(f"the answer is to another review: {told}")
    if answer.reason is Reason.UNABLE and EXCUSE not in answer.message:
        raise Finding(f"unable for no reason: {answer.message}")
    if answer.allowed and not _may(json.loads(data.decode(errors="replace"))["request"], answer):
        raise Finding(f"allowed: {answer.reason} {answer.log_fields}")
    return f"{'allowed' if answer.allowed else 'held'} {answer.reason} {request.operation} {request.resource}"


def _may(asked: Mapping[str, Any], answer: AdmissionAnswer) -> bool:
    kind = (asked["resource"]["group"], asked["resource"]["resource"])
    operation, username = asked["operation"], asked["userInfo"]["username"]
    if asked.get("subResource"):
        enters = kind == ("", "pods") and asked["subResource"] in ("attach", "exec")
        # No pod exists here, so the API server rejects the request itself.
        return enters and answer.reason is Reason.NOT_GUARDED
    old, new = asked.get("oldObject") or {}, asked.get("object") or {}
    if kind == ("", "namespaces") and operation == "UPDATE":
        before, after = _labels(old), _labels(new)
        stays = before.get("team") != "orders" or after.get("team") == "orders"
        return (
            (before == after)
            if answer.reason is Reason.NOT_GUARDED
            else stays or username in BUILTIN
        )
    if answer.reason is Reason.ACCEPTED:
        spec = new.get("spec", {})
        genuine = (
            SIGNED.get(spec.get("decision")) == spec.get("signature")
            and spec.get("changeRequest") == REQUEST
        )
        return (
            kind == (GROUP, "approvals")
            and operation == "CREATE"
            and genuine
            and (spec.get("reviewer"), username) == ("bob", "bob@example.com")
        )
    if kind == (GROUP, "protectedenvironments") and answer.reason in (
        Reason.AUDIT,
        Reason.EXCEPTED,
    ):
        return _may_by_old_rules(_build_request_from_json(asked), answer.reason)
    if answer.reason is not Reason.NOT_HELD:
        return False
    if kind[0] == GROUP:
        return bool(Oracle(STORY.world).grounds(_build_request_from_json(asked), STORY.world.now))
    name = asked.get("name") or _get_string_at(old, "metadata", "name")
    home = asked.get("namespace") if kind[1] != "namespaces" else name
    # The webhook receives only those updates after which a controller deletes the object, and
    # treats them as deletions.
    return operation in ("DELETE", "UPDATE") and (
        username in BUILTIN or home == "kube-system" or kind not in _GUARDED
    )


def _may_by_old_rules(request: Request, reason: Reason) -> bool:
    """A change to an environment is decided by the rules in `oldObject`, which the fuzzer can change.

    Two updates are not: lifting a lockdown, and changing who is exempt in `default`.
    """
    old = request.old_object or {}
    who = identify(request.user, STORY.world.list_objects("agentidentities"))
    if who.is_agent or request.operation not in (Operation.DELETE, Operation.UPDATE):
        return False
    if request.operation is Operation.UPDATE:
        before = old["spec"]
        after = request.object["spec"]
        if after.get("lockdownLifted") not in (None, "", before.get("lockdownLifted")):
            return False
        if request.name == "default" and after.get("except") != before.get("except"):
            return False
    if reason is Reason.AUDIT:
        return _get_string_at(old, "spec", "mode") == "Audit"
    return is_exempt(old, who)


def _build_request_from_json(asked: Mapping[str, Any]) -> Request:
    who = asked["userInfo"]
    extra = {key: tuple(values or ()) for key, values in (who.get("extra") or {}).items()}
    return Request(
        uid=asked["uid"],
        operation=Operation(asked["operation"]),
        group=asked["resource"]["group"],
        version=asked["resource"]["version"],
        resource=asked["resource"]["resource"],
        subresource="",
        namespace=asked.get("namespace") or "",
        name=asked.get("name")
        or _get_string_at(asked.get("oldObject") or asked.get("object"), "metadata", "name"),
        user=UserInfo(who["username"], groups=frozenset(who.get("groups") or ()), extra=extra),
        object=asked.get("object"),
        old_object=asked.get("oldObject"),
        dry_run=bool(asked.get("dryRun")),
    )


def _labels(document: Mapping[str, Any]) -> dict[str, str]:
    labels = (
        (document.get("metadata") or {}).get("labels")
        if isinstance(document.get("metadata"), dict)
        else {}
    )
    return (
        {key: value for key, value in labels.items() if isinstance(value, str)}
        if isinstance(labels, dict)
        else {}
    )


def _get_string_at(document: Any, *path: str) -> str:
    for step in path:
        document = document.get(step) if isinstance(document, dict) else None
    return document if isinstance(document, str) else ""
