"""Break-glass: for one hour that is announced in advance, humans need no approval. It never applies
to agents or machines (docs/operations/break-glass.md).
"""

from datetime import timedelta

import pytest

from countersign.decision.response import Reason
from tests.support.objects import HOUR, MINUTE, build_user_info
from tests.support.replicas import KIRO_USER
from tests.webhook._emergency import (
    ADMIN,
    INCIDENT,
    build_break_glass_update,
    build_lift_lockdown_update,
    start_lockdown,
)


@pytest.fixture
def strict(story):
    story.update_spec("protectedenvironments", "default", protectFrom="Everyone")
    return story


def test_break_glass_lets_a_human_skip_approval_for_one_hour(strict):
    assert strict.delete(by=ADMIN).reason is Reason.PENDING
    assert strict.write(
        "protectedenvironments", "default", build_break_glass_update(strict), by=ADMIN
    ).allowed
    assert strict.delete(by=ADMIN).reason is Reason.PENDING, (
        "not before it was announced for a while"
    )
    strict.wait(5 * MINUTE)
    answer = strict.delete(by=ADMIN)
    assert (answer.allowed, answer.reason) == (True, Reason.GLASS_BROKEN)
    assert answer.audit["reason"] == "GlassBroken"
    strict.wait(HOUR)
    assert strict.delete(by=ADMIN).reason is Reason.PENDING


def test_break_glass_allows_adding_reviewers_when_that_normally_needs_approval(strict):
    """This is the case that break-glass exists for: the reviewers are gone, and registration is
    closed.
    """
    strict.update_spec("protectedenvironments", "default", registration="Closed")
    new = {"usernames": ["dora@example.com"]}
    assert strict.write("reviewers", "dora", new, by=ADMIN).reason is Reason.PENDING
    strict.write("protectedenvironments", "default", build_break_glass_update(strict), by=ADMIN)
    strict.wait(5 * MINUTE)
    assert strict.write("reviewers", "dora", new, by=ADMIN).reason is Reason.GLASS_BROKEN


def test_break_glass_allows_lifting_a_lockdown(story):
    start_lockdown(story)
    story.write("protectedenvironments", "default", build_break_glass_update(story), by=ADMIN)
    story.wait(5 * MINUTE)
    assert (
        story.write(
            "protectedenvironments", "default", build_lift_lockdown_update(INCIDENT), by=ADMIN
        ).reason
        is Reason.GLASS_BROKEN
    )
    assert story.delete().reason is Reason.PENDING


def test_break_glass_does_not_exempt_agents_or_other_non_human_users(strict):
    machine = build_user_info("system:serviceaccount:ci:deployer")
    strict.write("protectedenvironments", "default", build_break_glass_update(strict), by=ADMIN)
    strict.wait(5 * MINUTE)
    assert strict.delete().reason is Reason.PENDING
    assert strict.delete(by=machine).reason is Reason.PENDING


def test_agents_and_other_non_human_users_cannot_announce_break_glass(story):
    machine = build_user_info("system:serviceaccount:ci:deployer")
    announced = build_break_glass_update(story, by=KIRO_USER.username)
    assert (
        story.write("protectedenvironments", "default", announced, by=KIRO_USER).reason
        is Reason.FORBIDDEN
    )
    refused = story.write(
        "protectedenvironments",
        "default",
        build_break_glass_update(story, by=machine.username),
        by=machine,
    )
    assert refused.reason is Reason.INVALID
    assert "Only a human" in refused.message


@pytest.mark.parametrize("ahead", [-HOUR, timedelta(0), 4 * MINUTE, 25 * HOUR])
def test_break_glass_must_start_between_five_minutes_and_a_day_ahead(story, ahead):
    refused = story.write(
        "protectedenvironments", "default", build_break_glass_update(story, ahead), by=ADMIN
    )
    assert refused.reason is Reason.INVALID
    assert (story.world.now + 5 * MINUTE).strftime("%Y-%m-%dT%H:%M:%SZ") in refused.message


def test_break_glass_in_another_users_name_is_denied(story):
    refused = story.write(
        "protectedenvironments",
        "default",
        build_break_glass_update(story, by="bob@example.com"),
        by=ADMIN,
    )
    assert refused.reason is Reason.INVALID
    assert ADMIN.username in refused.message


def test_environment_stays_editable_after_a_break_glass_announcement(story):
    """Other people must be able to change other fields of the environment during and after the
    break-glass hour.
    """
    story.write("protectedenvironments", "default", build_break_glass_update(story), by=ADMIN)
    for _ in range(3):
        story.wait(HOUR)
        other = build_user_info("ops@example.com")
        assert story.write(
            "protectedenvironments",
            "default",
            lambda document: document["spec"].update(ownWork="1h"),
            by=other,
        ).allowed


def test_another_person_can_cancel_break_glass_before_it_starts(strict):
    strict.write("protectedenvironments", "default", build_break_glass_update(strict), by=ADMIN)
    strict.wait(MINUTE)
    guard = build_user_info("carol@example.com")
    assert strict.write(
        "protectedenvironments", "default", lambda document: document["spec"].pop("glass"), by=guard
    ).allowed
    strict.wait(10 * MINUTE)
    assert strict.delete(by=ADMIN).reason is Reason.PENDING


def test_break_glass_outside_the_default_environment_is_denied(story):
    story.add_environment("prod")
    assert (
        story.write(
            "protectedenvironments", "prod", build_break_glass_update(story), by=ADMIN
        ).reason
        is Reason.INVALID
    )


# ── attempts to skip the announcement ─────────────────────────────────────────────────────────────


def build_spec_with_break_glass(story, since):
    return {
        "protectFrom": "Everyone",
        "registration": "Closed",
        "glass": {"from": since, "by": ADMIN.username, "why": "as it stood in Git"},
    }


@pytest.mark.parametrize("minutes", [-30, 0, 4, 25 * 60])
def test_recreating_default_environment_cannot_skip_the_break_glass_delay(story, minutes):
    """With `protectFrom: Agents`, a human may delete `default`. They then recreate it with a
    break-glass hour that has already begun.
    """
    assert story.write("protectedenvironments", "default", None, by=ADMIN).allowed
    refused = story.write(
        "protectedenvironments",
        "default",
        build_spec_with_break_glass(story, format_time_from_now(story, minutes)),
        by=ADMIN,
    )
    assert refused.reason is Reason.INVALID
    assert "so that others can object" in refused.message
    assert story.write(
        "protectedenvironments",
        "default",
        build_spec_with_break_glass(story, format_time_from_now(story, 6)),
        by=ADMIN,
    ).allowed
    assert story.delete(by=ADMIN).reason is Reason.PENDING


def format_time_from_now(story, minutes):
    return (story.world.now + minutes * MINUTE).strftime("%Y-%m-%dT%H:%M:%SZ")


def test_break_glass_start_cannot_be_moved_without_a_new_announcement(strict):
    """It cannot be extended either: it lasts one hour from the announced time."""
    strict.write(
        "protectedenvironments", "default", build_break_glass_update(strict, 20 * MINUTE), by=ADMIN
    )
    for ahead in (timedelta(0), MINUTE):
        assert (
            strict.write(
                "protectedenvironments",
                "default",
                build_break_glass_update(strict, ahead),
                by=ADMIN,
            ).reason
            is Reason.INVALID
        )
    other = build_user_info("frank@example.com")
    assert (
        strict.write(
            "protectedenvironments",
            "default",
            build_break_glass_update(strict, 20 * MINUTE, why="another"),
            by=other,
        ).reason
        is Reason.INVALID
    )
    assert strict.delete(by=ADMIN).reason is Reason.PENDING


@pytest.mark.parametrize("since", ["9999-12-31T23:59:59Z", "0001-01-01T00:00:00Z"])
def test_extreme_break_glass_start_times_are_denied_as_invalid(story, since):
    def set_break_glass(document):
        document["spec"]["glass"] = {
            "from": since,
            "by": ADMIN.username,
            "why": "nobody is left who could sign",
        }

    refused = story.write("protectedenvironments", "default", set_break_glass, by=ADMIN)
    assert refused.reason is Reason.INVALID
    assert "so that others can object" in refused.message


def test_user_who_announces_break_glass_gets_a_warning(story):
    """Somebody else's mutating policy may have added the announcement to the user's update, in the
    user's name.
    """
    told = story.write(
        "protectedenvironments", "default", build_break_glass_update(story), by=ADMIN
    )
    assert told.allowed
    assert any(
        f"this announces break-glass: {ADMIN.username} lets all people (not agents) make protected changes without approval"
        in each
        for each in told.warnings
    ), told.warnings
    other = story.write(
        "protectedenvironments",
        "default",
        lambda document: document["spec"].update(ownWork="1h"),
        by=ADMIN,
    )
    assert not [each for each in other.warnings if "glass" in each]
    story.write("protectedenvironments", "default", None, by=ADMIN)
    created = story.write(
        "protectedenvironments",
        "default",
        build_spec_with_break_glass(story, format_time_from_now(story, 6)),
        by=ADMIN,
    )
    assert any("this announces break-glass" in each for each in created.warnings), created.warnings
