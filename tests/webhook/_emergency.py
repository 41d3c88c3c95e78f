"""Shared helpers for the lockdown and break-glass tests: the requesting user, and the changes to
the `default` environment.
"""

from collections.abc import Callable
from datetime import timedelta

from tests.support.objects import MINUTE, build_user_info
from tests.support.replicas import WebhookScenario
from tests.support.world import Json

ADMIN = build_user_info("erin@example.com", "system:authenticated")
INCIDENT = "3f9a1c2e"


def start_lockdown(story: WebhookScenario, incident: str = INCIDENT) -> None:
    """Writes a lockdown into the status of `default`, as the operator does."""
    lockdown = {
        "incident": incident,
        "since": "2026-11-22T12:00:00Z",
        "guard": "countersign-guards",
        "what": "changed",
    }
    story.world.update(
        "protectedenvironments",
        "default",
        lambda document: document.update(status={"lockdown": lockdown}),
    )


def build_lift_lockdown_update(incident: str) -> Callable[[Json], None]:
    return lambda document: document["spec"].update(lockdownLifted=incident)


def build_break_glass_update(
    story: WebhookScenario,
    ahead: timedelta = 5 * MINUTE,
    by: str = ADMIN.username,
    why: str = "all reviewers have left",
) -> Callable[[Json], None]:
    since = (story.world.now + ahead).strftime("%Y-%m-%dT%H:%M:%SZ")
    return lambda document: document["spec"].update(glass={"from": since, "by": by, "why": why})
