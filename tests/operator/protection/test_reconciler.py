"""What the operator writes so that the cluster is as environments and identities say: pure plans
first, then acting on one.
"""

from dataclasses import replace
from datetime import timedelta
from typing import Any, cast

import pytest

from countersign.api.names import LABEL_PROTECTED
from countersign.api.types import Meta, ProtectFrom, Registration, ReviewerKey, Selector
from countersign.kube.api import ApiError
from countersign.operator.protection.reconciler import Bulletin, plan
from countersign.operator.reports import Condition
from tests.support.metrics import shown
from tests.support.objects import (
    HOUR,
    NOW,
    approval,
    change_request,
    environment,
    identity,
    namespace,
    person,
    snapshot,
)
from tests.support.replicas import Story, request_in
from tests.support.world import path_of

GOLD = Selector({"tier": "gold"})
IN_FORCE = Condition("InForce", holds=True, reason="Any", message="")


@pytest.fixture
def story():
    story = Story()
    story.world.update(
        "namespaces",
        "payments",
        lambda document: document["metadata"].update(labels={"team": "payments"}),
    )
    return story


def planned(view, left_out=()):
    return plan(
        view,
        tuple(view.identities.values()),
        tuple(view.environments.values()),
        left_out,
        NOW,
        IN_FORCE,
    )


def condition(made, plural, name, kind):
    report = next(
        report for report in made.reports if (report.plural, report.meta.name) == (plural, name)
    )
    return next(condition for condition in report.conditions if condition.type == kind)


class TestNamespaceLabels:
    def test_the_strictest_environment_that_covers_it(self):
        view = snapshot(
            environment(exclude=("kube-system",)),
            environment("people", ProtectFrom.PEOPLE, selector=GOLD),
            environment(
                "everyone",
                ProtectFrom.EVERYONE,
                selector=Selector({"tier": "gold", "really": "yes"}),
            ),
            namespace("plain"),
            namespace("gold", {"tier": "gold"}),
            namespace("golden", {"tier": "gold", "really": "yes"}),
            namespace("kube-system"),
        )
        assert planned(view).levels == {"gold": "People", "golden": "Everyone"}, (
            "nothing goes by a label where only agents are held back"
        )

    def test_it_goes_where_nothing_needs_it_any_more(self):
        view = snapshot(
            environment(),
            environment("people", ProtectFrom.PEOPLE, selector=GOLD),
            namespace("free", {LABEL_PROTECTED: "People"}),
        )
        assert planned(view).levels == {"free": None}

    def test_what_is_right_is_left_alone(self):
        view = snapshot(
            environment(protect_from=ProtectFrom.PEOPLE),
            namespace("payments", {LABEL_PROTECTED: "People"}),
        )
        assert planned(view).levels == {}

    def test_a_namespace_that_goes_is_left_alone(self):
        going = replace(namespace("payments"), meta=Meta("payments", deleting=True))
        assert planned(snapshot(going)).levels == {}


class TestRegistration:
    """When it is closed is the rule of decision/registration.py."""

    @pytest.mark.parametrize(
        ("field", "due"), [(Registration.OPEN, True), (Registration.CLOSED, False)]
    )
    def test_the_field_is_written_once(self, field, due):
        request = change_request()
        assert (
            planned(
                snapshot(environment(registration=field), request, approval(request))
            ).close_registration
            is due
        )

    def test_without_default_there_is_nothing_to_close(self):
        request = change_request()
        assert not planned(
            snapshot(environment("other"), request, approval(request))
        ).close_registration


class TestConditions:
    def test_an_environment_is_satisfiable_with_one_person_to_spare(self):
        view = snapshot(
            environment(required=2),
            environment("all", required=3),
            environment("many", required=4),
            environment("team", teams=("sre",)),
        )
        assert (
            condition(planned(view), "protectedenvironments", "default", "Satisfiable").holds
            is True
        )
        assert condition(planned(view), "protectedenvironments", "all", "Satisfiable").holds is True
        assert condition(
            planned(view), "protectedenvironments", "many", "Satisfiable"
        ) == Condition(
            "Satisfiable",
            holds=False,
            reason="TooFewReviewers",
            message="4 approvals are required, 4 reviewers are eligible: register more Reviewers, or require fewer approvals. "
            "Until then, Reviewers can be registered without approval.",
        )
        assert (
            condition(planned(view), "protectedenvironments", "team", "Satisfiable").holds is False
        )
        closed = snapshot(
            environment(registration=Registration.CLOSED),
            environment("many", required=4),
            environment("team", teams=("sre",)),
        )
        assert (
            "An administrator must use break-glass"
            in condition(planned(closed), "protectedenvironments", "many", "Satisfiable").message
        )
        with_sponsor = replace(
            closed, reviewers={**closed.reviewers, "erin": person("erin", keys=())}
        )
        assert (
            "while enough are left to approve"
            in condition(
                planned(with_sponsor), "protectedenvironments", "many", "Satisfiable"
            ).message
        )

    def test_an_identity_without_room_says_so(self):
        view = snapshot(identity("a"), identity("b"))
        made = planned(view, left_out=("b",))
        assert condition(made, "agentidentities", "a", "InForce").holds is True
        assert condition(made, "agentidentities", "b", "InForce").reason == "TooManyAgents"

    def test_a_reviewer_signs_with_keys_that_have_not_expired(self):
        old = ReviewerKey("old", person("bob").keys[0].public_key, NOW)
        view = snapshot(
            person("alice", keys=()),
            replace(person("bob"), keys=(old,)),
            replace(
                person("carol"),
                keys=(old, ReviewerKey("new", person("carol").keys[0].public_key, NOW + HOUR)),
            ),
        )
        said = [
            condition(planned(view), "reviewers", name, "CanSign")
            for name in ("alice", "bob", "carol")
        ]
        assert [(each.holds, each.reason) for each in said] == [
            (False, "NoKey"),
            (False, "KeysExpired"),
            (True, "HasKey"),
        ]
        assert said[2].message == "Can approve with these keys: new."


class TestActing:
    def labels(self, story, name="payments"):
        return (story.world.get("namespaces", name) or {})["metadata"].get("labels", {})

    def test_everything_is_brought_to_its_place(self, story, operator):
        story.sign(request_in(story.delete()))
        story.change("protectedenvironments", "default", protectFrom="People")
        operator.look(operator.protection)
        assert self.labels(story) == {"team": "payments", LABEL_PROTECTED: "People"}
        assert (story.world.get("protectedenvironments", "default") or {})["spec"][
            "registration"
        ] == "Closed"
        [(identities, environments, _, bundle, agents_only)] = operator.kept.guards
        assert (len(identities), len(environments), bundle, agents_only) == (1, 1, b"BUNDLE", [])
        assert [
            ([each.meta.name for each in identities], bundle)
            for identities, bundle in operator.kept.files
        ] == [(["kiro"], b"BUNDLE")]
        for plural in ("agentidentities", "reviewers", "protectedenvironments"):
            assert all("conditions" in each["status"] for each in story.world.listed(plural))

    def test_the_guards_are_told_of_namespaces_with_agents_alone(self, story, operator):
        story.namespace("bots", labels={"kube-countersign.dev/accounts": "agents"})
        story.namespace("other", labels={"kube-countersign.dev/accounts": "people"})
        operator.look(operator.protection)
        assert operator.kept.guards[-1][-1] == ["bots"]

    def test_a_metric_names_environments_for_which_too_few_could_sign(self, story, operator):
        story.environment("many", approvals={"required": 9})
        operator.look(operator.protection)
        found = {
            name: value for name, value in shown(operator.metrics).items() if "satisfiable" in name
        }
        assert found == {
            'countersign_environment_satisfiable{environment="default"}': 1,
            'countersign_environment_satisfiable{environment="many"}': 0,
        }

    def test_an_event_tells_once_that_too_few_people_are_left(self, story, operator):
        story.change("protectedenvironments", "default", registration="Closed")
        operator.look(operator.protection)
        for name in ("bob", "carol"):
            story.world.delete("reviewers", name)
            operator.look(operator.protection)
        operator.look(operator.protection)
        [event] = operator.told()
        assert (event["type"], event["reason"], event["involvedObject"]["name"]) == (
            "Warning",
            "TooFewReviewers",
            "default",
        )
        assert "An administrator must use break-glass (docs/breaking-glass.md)" in event["message"]

    def test_an_agent_is_in_force_once_its_own_guards_are_loaded(self, story, operator):
        """Later changes do not put that off."""

        def in_force():
            listed = story.world.listed("agentidentities")
            return {each["metadata"]["name"] for each in listed if "status" in each}

        operator.kept.seconds = 2.0
        assert operator.look(operator.protection) == story.world.now + timedelta(seconds=2)
        assert in_force() == set()
        story.wait(timedelta(seconds=2))
        story.agent("late")
        operator.look(operator.protection)
        assert in_force() == {"kiro"}
        story.wait(timedelta(seconds=2))
        operator.kept.seconds = 0.0
        assert operator.look(operator.protection) is None
        assert in_force() == {"kiro", "late"}

    def test_what_came_while_guards_were_written_is_not_said_to_be_in_force(
        self, story, operator, monkeypatch
    ):
        """The memory goes on meanwhile: the API server may take a second to let the webhook's rules
        through.
        """
        view = story.world.snapshot()
        changed = replace(
            view.environments["default"],
            exclude=("scratch",),
            meta=replace(view.environments["default"].meta, generation=7),
        )

        async def maintain(*_):
            cast("dict[str, Any]", view.environments).update(
                {"default": changed, "late": environment("late")}
            )
            cast("dict[str, Any]", view.identities)["newcomer"] = identity("newcomer")
            return ()

        story.environment("late")
        story.agent("newcomer")
        monkeypatch.setattr(operator.kept, "maintain", maintain)
        operator.look(operator.protection, view)
        told = {
            each["metadata"]["name"]
            for plural in ("agentidentities", "protectedenvironments")
            for each in story.world.listed(plural)
            if "status" in each
        }
        assert told == {"kiro", "default"}
        assert (story.world.get("protectedenvironments", "default") or {})["status"][
            "observedGeneration"
        ] == 1

    def test_nothing_is_done_while_the_chart_is_uninstalled(self, operator):
        operator.kept.bundle = None
        operator.look(operator.protection)
        assert (operator.api.writes(), operator.kept.guards) == ([], [])

    @pytest.mark.parametrize("broken", ["certificate", "files"])
    def test_guards_and_labels_are_kept_though_something_else_cannot_be(
        self, story, operator, broken
    ):
        story.change("protectedenvironments", "default", protectFrom="People")
        operator.look(operator.protection)
        operator.kept.broken = broken
        story.namespace("new")
        with pytest.raises(ApiError, match=f"no {broken}"):
            operator.look(operator.protection)
        assert [bundle for *_, bundle, _ in operator.kept.guards] == [b"BUNDLE"] * 2
        assert LABEL_PROTECTED in self.labels(story, "new")

    def test_guards_without_anybody_to_trust_are_kept_too(self, operator):
        """A brought certificate that is not there yet: what is guarded is refused, and not let
        through.
        """
        operator.kept.bundle = b""
        operator.look(operator.protection)
        assert [bundle for *_, bundle, _ in operator.kept.guards] == [b""]

    def test_one_failure_does_not_keep_the_rest_back_and_is_told(self, story, operator):
        story.change("protectedenvironments", "default", protectFrom="People")
        story.namespace("shop")
        story.namespace("gone")
        memory = story.world.snapshot()
        story.world.delete("namespaces", "gone")
        operator.api.failing["PATCH", path_of("namespaces", "payments")] = ApiError(500, "no label")
        with pytest.raises(ApiError, match="no label"):
            operator.look(operator.protection, memory)
        assert self.labels(story, "shop") == {LABEL_PROTECTED: "People"}
        assert operator.kept.files
        assert "status" in (story.world.get("reviewers", "bob") or {})

    def test_guards_that_cannot_be_written_are_told(self, story, operator, monkeypatch):
        async def maintain(*_):
            raise ApiError(403, "somebody's policy")

        monkeypatch.setattr(operator.kept, "maintain", maintain)
        with pytest.raises(ApiError, match="somebody's policy"):
            operator.look(operator.protection)
        in_force = (story.world.get("protectedenvironments", "default") or {})["status"][
            "conditions"
        ][0]
        assert (in_force["status"], in_force["reason"]) == ("False", "NotWritten")

    def test_registration_that_cannot_be_closed_yet_is_tried_again(self, story, operator):
        story.sign(request_in(story.delete()))
        closing = ("PATCH", path_of("protectedenvironments", "default"))
        operator.api.failing[closing] = ApiError(500, "the webhook is down")
        operator.look(operator.protection)
        assert (
            "registration"
            not in (story.world.get("protectedenvironments", "default") or {})["spec"]
        )
        operator.api.failing.clear()
        operator.look(operator.protection)
        assert operator.api.calls.count(closing) == 2
        assert (story.world.get("protectedenvironments", "default") or {})["spec"][
            "registration"
        ] == "Closed"

    def test_default_says_how_the_installation_is(self, story, operator):
        good = Condition("CertificateGood", holds=True, reason="Good", message="Good until 2027.")
        story.environment("another")
        operator.look(Bulletin(operator.statuses, lambda _: good))
        assert "status" not in (story.world.get("protectedenvironments", "another") or {})
        assert (story.world.get("protectedenvironments", "default") or {})["status"]["conditions"][
            0
        ]["type"] == "CertificateGood"
