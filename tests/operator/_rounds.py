"""Helpers that run the ChangeRequest reconciler and read the status and Events that it writes."""

from datetime import timedelta

from tests.support.objects import HOUR, build_user_info
from tests.support.operator import OperatorHarness
from tests.support.world import Json

DAY = 24 * HOUR
SECOND = timedelta(seconds=1)
ADMIN = build_user_info("erin@example.com")
PODS = ("GET", "/api/v1/namespaces/payments/pods")


def reconcile_requests(operator: OperatorHarness, *, after: timedelta = timedelta()) -> Json:
    """Runs the ChangeRequest reconciler once, and returns the status of the newest change request."""
    operator.clock.forward(after)
    operator.reconcile_once(operator.lifecycle)
    found: Json = operator.world.list_objects("changerequests")[-1]["status"]
    return found


def get_condition_statuses(status: Json) -> dict[str, str]:
    return {condition["type"]: condition["status"] for condition in status["conditions"]}


def list_event_reasons(operator: OperatorHarness) -> list[str]:
    return [event["reason"] for event in operator.take_new_events()]
