"""Typed access to the `status` object of our custom resources.

Some facts are stored twice: as the fields `cause`, `retention`, `lossDetails` and `bypassDetails`,
and as sentences in `message`, `kept`, `losses` and `bypasses`. A stored object may lack the fields.
Only then does a reader parse the sentence (api/sentences.py).
"""

from datetime import date
from typing import Final, NamedTuple

from countersign.api import sentences
from countersign.api.outcomes import Outcome
from countersign.api.retention import Retention
from countersign.api.status_types import (
    Cause,
    Loss,
    LossKind,
    LossList,
    ReportedBypass,
    StatusCondition,
)
from countersign.kube.document import Json, JsonObject, get_list, get_mapping, get_string

MAX_BYPASS_LENGTH: Final = 1000
_IMPACT_FIELDS: Final = ("impact", "losses", "lossDetails", "kept", "retention")


def read_conditions(status: JsonObject) -> dict[str, StatusCondition]:
    """The conditions, by their type."""
    return {
        get_string(each, "type"): StatusCondition(
            status=get_string(each, "status"),
            reason=get_string(each, "reason"),
            message=get_string(each, "message"),
            last_transition_time=get_string(each, "lastTransitionTime"),
        )
        for each in get_list(status, "conditions")
    }


def read_condition(status: JsonObject, condition_type: str) -> StatusCondition:
    return read_conditions(status).get(condition_type, StatusCondition())


class RequestProgress(NamedTuple):
    """How far the operator has got with a change request."""

    outcome: Outcome | None
    """None until the operator has written a status, or if this version does not know the value.

    The API server's default is Pending, so only a `message` shows that the operator has written it.
    """
    has_losses: bool
    has_retention: bool
    has_review: bool


def read_change_request_progress(status: JsonObject) -> RequestProgress:
    stored = get_string(status, "outcome")
    is_default = stored == Outcome.PENDING and "message" not in status
    outcome = None
    if stored in tuple(Outcome) and not is_default:
        outcome = Outcome(stored)
    return RequestProgress(
        outcome,
        has_losses="losses" in status,
        has_retention="kept" in status,
        has_review="review" in status,
    )


def copy_deletion_impact_fields(status: JsonObject) -> Json:
    """The fields that say what a deletion removes and retains."""
    return {key: status[key] for key in _IMPACT_FIELDS if key in status}


def read_latest_lockdown_id(status: JsonObject) -> str:
    """The ID of the latest lockdown in the status of a ProtectedEnvironment; "" without one."""
    return get_string(status, "lockdown", "incident")


def read_change_request_status_cause(status: JsonObject) -> Cause | None:
    reason = read_condition(status, "Settled").reason
    if reason in (Cause.TARGET_CHANGED, Cause.NOT_NEEDED):  # A stored status may lack the field.
        return Cause(reason)
    if "cause" in status:
        return next((each for each in Cause if each == status["cause"]), None)
    is_pending = get_string(status, "outcome") in ("", Outcome.PENDING)
    return sentences.parse_cause_from_status_message(
        get_string(status, "message"), is_pending=is_pending
    )


def build_retention_status_fields(retention: Retention) -> Json:
    """Every key is present, because a merge patch would keep the old value of an absent one."""
    return {
        "kept": sentences.render_data_retention_message(retention),
        "retention": {
            "duration": retention.span,
            "until": retention.until.isoformat() if retention.until else "",
            "volumeCount": retention.volume_count,
            "volumeSize": retention.volume_size,
            "objects": retention.objects,
            "lost": list(retention.lost),
            "coversAllObjects": retention.covers_all_objects,
            "restoredAt": retention.restored_at,
            "releasedAt": retention.released_at,
        },
    }


def read_retention_from_status(status: JsonObject) -> Retention:
    if not (fields := get_mapping(status, "retention")):
        return sentences.parse_data_retention_message(get_string(status, "kept"))
    return Retention(
        span=get_string(fields, "duration"),
        until=_parse_day(get_string(fields, "until")),
        volume_count=fields.get("volumeCount", 0),
        volume_size=get_string(fields, "volumeSize"),
        objects=get_string(fields, "objects"),
        lost=tuple(get_list(fields, "lost")),
        covers_all_objects=fields.get("coversAllObjects", False),
        restored_at=get_string(fields, "restoredAt"),
        released_at=get_string(fields, "releasedAt"),
    )


def build_loss_status_fields(losses: LossList) -> Json:
    return {
        "losses": sentences.render_deletion_loss_lines(losses),
        "lossDetails": {
            "items": [
                {
                    "kind": each.kind.value,
                    "name": each.name,
                    "size": each.size,
                    "claim": each.claim,
                    "diskRetained": each.is_disk_retained,
                    "addresses": list(each.addresses),
                    **({"maySurvive": True} if each.may_survive else {}),
                }
                for each in losses.items
            ],
            "moreClaims": losses.more_claims,
            "moreLoadBalancers": losses.more_load_balancers,
        },
    }


def read_losses_from_status(status: JsonObject) -> LossList:
    if not (fields := get_mapping(status, "lossDetails")):
        return sentences.parse_deletion_loss_lines(get_list(status, "losses"))
    losses = tuple(
        Loss(
            LossKind(each["kind"]),
            get_string(each, "name"),
            get_string(each, "size"),
            get_string(each, "claim"),
            each.get("diskRetained", False),
            tuple(get_list(each, "addresses")),
            each.get("maySurvive", False),
        )
        for each in get_list(fields, "items")
        if get_string(each, "kind") in tuple(LossKind)
    )
    return LossList(losses, fields.get("moreClaims", 0), fields.get("moreLoadBalancers", 0))


def build_bypass_status_fields(bypasses: list[ReportedBypass]) -> Json:
    return {
        "bypasses": [
            sentences.render_agent_bypass_message(each)[:MAX_BYPASS_LENGTH] for each in bypasses
        ],
        "bypassDetails": [
            {
                "name": each.name,
                "description": each.description,
                "remedy": each.remedy,
                "clusterWide": each.is_cluster_wide,
                "namespaces": list(each.namespaces),
                "grantedByRbac": each.is_granted_by_rbac,
            }
            for each in bypasses
        ],
    }


def read_bypasses_from_status(status: JsonObject) -> list[ReportedBypass]:
    """The bypasses in the status of an AgentIdentity, the most severe first."""
    if "bypassDetails" not in status:
        lines = get_list(status, "bypasses")
        return [sentences.parse_agent_bypass_message(str(line)) for line in lines]
    return [
        ReportedBypass(
            get_string(each, "name"),
            get_string(each, "description"),
            get_string(each, "remedy"),
            each.get("clusterWide", False),
            tuple(get_list(each, "namespaces")),
            each.get("grantedByRbac", True),
        )
        for each in get_list(status, "bypassDetails")
    ]


def _parse_day(day: str) -> date | None:
    try:
        return date.fromisoformat(day)
    except ValueError:
        return None
