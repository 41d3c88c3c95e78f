"""What the operator writes to enforce the ProtectedEnvironments and AgentIdentities. The first
tests check the pure plan, and the later ones apply it.
"""

from dataclasses import replace
from datetime import timedelta
from typing import Any, cast

import pytest

from countersign.api.names import LABEL_PROTECTED, MANUAL
from countersign.api.status import read_conditions
from countersign.api.types import Meta, ProtectFrom, Registration, ReviewerKey, Selector
from countersign.kube.api import ApiError
from countersign.kube.times import render_time
from countersign.operator.protection.reconciler import (
    InstallationStatusReconciler,
    plan_label_and_status_updates,
)
from countersign.operator.reports import Condition
from tests.support.metrics import read_metric_samples
from tests.support.objects import (
    HOUR,
    NOW,
    build_approval,
    build_change_request,
    build_environment,
    build_identity,
    build_namespace,
    build_person,
    build_snapshot,
)
from tests.support.replicas import WebhookScenario, get_change_request_name
from tests.support.world import build_api_path

GOLD = Selector({"tier": "gold"})
IN_FORCE = Condition("InForce", holds=True, reason="Any", message="")


@pytest.fixture
def story():
    story = WebhookScenario()
    story.world.update(
        "namespaces",
        "payments",
        lambda document: document["metadata"].update(labels={"team": "payments"}),
    )
    return story


def build_plan(view, left_out=()):
    return plan_label_and_status_updates(
        view,
        tuple(view.identities.values()),
        tuple(view.environments.values()),
        left_out,
        NOW,
        IN_FORCE,
    )


def find_planned_condition(protection_plan, plural, name, kind):
    report = next(
        report
        for report in protection_plan.reports
        if (report.plural, report.meta.name) == (plural, name)
    )
    return next(condition for condition in report.conditions if condition.type == kind)


class TestNamespaceLabels:
    def test_protection_label_of_a_namespace_comes_from_its_strictest_environment(self):
        view = build_snapshot(
            build_environment(exclude=("kube-system",)),
            build_environment("people", ProtectFrom.PEOPLE, selector=GOLD),
            build_environment(
                "everyone",
                ProtectFrom.EVERYONE,
                selector=Selector({"tier": "gold", "really": "yes"}),
            ),
            build_namespace("plain"),
            build_namespace("gold", {"tier": "gold"}),
            build_namespace("golden", {"tier": "gold", "really": "yes"}),
            build_namespace("kube-system"),
        )
        assert build_plan(view).levels == {"gold": "People", "golden": "Everyone"}, (
            "nothing goes by a label where only agents are held back"
        )

    def test_protected_label_is_removed_when_no_environment_needs_it(self):
        view = build_snapshot(
            build_environment(),
            build_environment("people", ProtectFrom.PEOPLE, selector=GOLD),
            build_namespace("free", {LABEL_PROTECTED: "People"}),
        )
        assert build_plan(view).levels == {"free": None}

    def test_correct_namespace_label_is_not_rewritten(self):
        view = build_snapshot(
            build_environment(protect_from=ProtectFrom.PEOPLE),
            build_namespace("payments", {LABEL_PROTECTED: "People"}),
        )
        assert build_plan(view).levels == {}

    def test_terminating_namespace_is_not_labelled(self):
        going = replace(build_namespace("payments"), meta=Meta("payments", deleting=True))
        assert build_plan(build_snapshot(going)).levels == {}


class TestRegistration:
    """decision/registration.py decides when registration is closed."""

    @pytest.mark.parametrize(
        ("field", "due"), [(Registration.OPEN, True), (Registration.CLOSED, False)]
    )
    def test_operator_closes_reviewer_registration_only_if_the_spec_still_says_open(
        self, field, due
    ):
        request = build_change_request()
        assert (
            build_plan(
                build_snapshot(
                    build_environment(registration=field), request, build_approval(request)
                )
            ).close_registration
            is due
        )

    def test_reviewer_registration_is_not_closed_without_a_default_environment(self):
        request = build_change_request()
        assert not build_plan(
            build_snapshot(build_environment("other"), request, build_approval(request))
        ).close_registration


class TestConditions:
    def test_environment_reports_enough_reviewers_only_with_one_more_than_it_requires(self):
        view = build_snapshot(
            build_environment(required=2),
            build_environment("all", required=3),
            build_environment("many", required=4),
            build_environment("team", teams=("sre",)),
        )
        assert (
            find_planned_condition(
                build_plan(view), "protectedenvironments", "default", "Satisfiable"
            ).holds
            is True
        )
        assert (
            find_planned_condition(
                build_plan(view), "protectedenvironments", "all", "Satisfiable"
            ).holds
            is True
        )
        assert find_planned_condition(
            build_plan(view), "protectedenvironments", "many", "Satisfiable"
        ) == Condition(
            "Satisfiable",
            holds=False,
            reason="TooFewReviewers",
            message="4 approvals are required, 4 reviewers are eligible: register more Reviewers, or require fewer approvals. "
            "Until then, Reviewers can be registered without approval.",
        )
        assert (
            find_planned_condition(
                build_plan(view), "protectedenvironments", "team", "Satisfiable"
            ).holds
            is False
        )
        closed = build_snapshot(
            build_environment(registration=Registration.CLOSED),
            build_environment("many", required=4),
            build_environment("team", teams=("sre",)),
        )
        assert (
            "An administrator must use break-glass"
            in find_planned_condition(
                build_plan(closed), "protectedenvironments", "many", "Satisfiable"
            ).message
        )
        with_sponsor = replace(
            closed, reviewers={**closed.reviewers, "erin": build_person("erin", keys=())}
        )
        assert (
            "while enough are left to approve"
            in find_planned_condition(
                build_plan(with_sponsor), "protectedenvironments", "many", "Satisfiable"
            ).message
        )

    def test_agent_identity_beyond_the_policy_size_limit_reports_too_many_agents(self):
        view = build_snapshot(build_identity("a"), build_identity("b"))
        made = build_plan(view, left_out=("b",))
        assert find_planned_condition(made, "agentidentities", "a", "InForce").holds is True
        assert (
            find_planned_condition(made, "agentidentities", "b", "InForce").reason
            == "TooManyAgents"
        )

    def test_reviewer_status_says_can_sign_only_with_an_unexpired_key(self):
        old = ReviewerKey("old", build_person("bob").keys[0].public_key, NOW)
        view = build_snapshot(
            build_person("alice", keys=()),
            replace(build_person("bob"), keys=(old,)),
            replace(
                build_person("carol"),
                keys=(
                    old,
                    ReviewerKey("new", build_person("carol").keys[0].public_key, NOW + HOUR),
                ),
            ),
        )
        said = [
            find_planned_condition(build_plan(view), "reviewers", name, "CanSign")
            for name in ("alice", "bob", "carol")
        ]
        assert [(each.holds, each.reason) for each in said] == [
            (False, "NoKey"),
            (False, "KeysExpired"),
            (True, "HasKey"),
        ]
        assert said[2].message == "Can approve with these keys: new."


class TestApplyingThePlan:
    def get_namespace_labels(self, story, name="payments"):
        return (story.world.get("namespaces", name) or {})["metadata"].get("labels", {})

    def test_reconcile_writes_labels_policies_and_status_and_closes_reviewer_registration(
        self, story, operator
    ):
        story.sign(get_change_request_name(story.delete()))
        story.update_spec("protectedenvironments", "default", protectFrom="People")
        operator.reconcile_once(operator.protection)
        assert self.get_namespace_labels(story) == {"team": "payments", LABEL_PROTECTED: "People"}
        assert (story.world.get("protectedenvironments", "default") or {})["spec"][
            "registration"
        ] == "Closed"
        [(identities, environments, _, bundle, agents_only, _)] = operator.writers.applied
        assert (len(identities), len(environments), bundle, agents_only) == (1, 1, b"BUNDLE", [])
        assert [
            ([each.meta.name for each in identities], bundle)
            for identities, bundle in operator.writers.files
        ] == [(["kiro"], b"BUNDLE")]
        for plural in ("agentidentities", "reviewers", "protectedenvironments"):
            assert all("conditions" in each["status"] for each in story.world.list_objects(plural))

    def test_namespaces_reserved_for_agent_accounts_are_passed_to_the_policy_compiler(
        self, story, operator
    ):
        story.add_namespace("bots", labels={"kube-countersign.dev/accounts": "agents"})
        story.add_namespace("other", labels={"kube-countersign.dev/accounts": "people"})
        operator.reconcile_once(operator.protection)
        assert operator.writers.applied[-1][-2] == ["bots"]

    def test_metric_reports_environments_with_too_few_reviewers(self, story, operator):
        story.add_environment("many", approvals={"required": 9})
        operator.reconcile_once(operator.protection)
        found = {
            name: value
            for name, value in read_metric_samples(operator.metrics).items()
            if "satisfiable" in name
        }
        assert found == {
            'countersign_environment_satisfiable{environment="default"}': 1,
            'countersign_environment_satisfiable{environment="many"}': 0,
        }

    def test_metric_says_when_expiring_keys_leave_too_few_reviewers(self, story, operator):
        def set_expiry(time):
            for reviewer in story.world.list_objects("reviewers"):
                keys = [{**key, "notAfter": render_time(time)} for key in reviewer["spec"]["keys"]]
                story.update_spec("reviewers", reviewer["metadata"]["name"], keys=keys)

        def read_metric():
            operator.reconcile_once(operator.protection)
            return read_metric_samples(operator.metrics).get(
                'countersign_environment_keys_expiry_timestamp_seconds{environment="default"}'
            )

        assert read_metric() is None
        today = operator.clock.now().replace(microsecond=0)
        for days in (3, 90):
            set_expiry(today + timedelta(days=days))
            assert read_metric() == (today + timedelta(days=days)).timestamp()
        set_expiry(today)
        assert read_metric() is None

    def test_too_few_reviewers_event_is_created_only_once(self, story, operator):
        story.update_spec("protectedenvironments", "default", registration="Closed")
        operator.reconcile_once(operator.protection)
        for name in ("bob", "carol"):
            story.world.delete("reviewers", name)
            operator.reconcile_once(operator.protection)
        operator.reconcile_once(operator.protection)
        [event] = operator.take_new_events()
        assert (event["type"], event["reason"], event["involvedObject"]["name"]) == (
            "Warning",
            "TooFewReviewers",
            "default",
        )
        assert (
            f"An administrator must use break-glass ({MANUAL}operations/break-glass.md)"
            in event["message"]
        )

    def test_agent_is_reported_as_restricted_once_its_admission_policies_are_loaded(
        self, story, operator
    ):
        """Later changes to the policies do not delay this."""

        def list_agents_in_force():
            listed = story.world.list_objects("agentidentities")
            return {each["metadata"]["name"] for each in listed if "status" in each}

        operator.writers.seconds = 2.0
        assert operator.reconcile_once(operator.protection) == story.world.now + timedelta(
            seconds=2
        )
        assert list_agents_in_force() == set()
        story.wait(timedelta(seconds=2))
        story.add_agent("late")
        operator.reconcile_once(operator.protection)
        assert list_agents_in_force() == {"kiro"}
        story.wait(timedelta(seconds=2))
        operator.writers.seconds = 0.0
        assert operator.reconcile_once(operator.protection) is None
        assert list_agents_in_force() == {"kiro", "late"}

    def test_resource_changed_while_policies_are_written_is_not_reported_as_enforced(
        self, story, operator, monkeypatch
    ):
        """The cache keeps changing during the write, because the API server may take a second to
        accept the webhook's rules.
        """
        view = story.world.snapshot()
        changed = replace(
            view.environments["default"],
            exclude=("scratch",),
            meta=replace(view.environments["default"].meta, generation=7),
        )

        async def maintain(*_):
            cast("dict[str, Any]", view.environments).update(
                {"default": changed, "late": build_environment("late")}
            )
            cast("dict[str, Any]", view.identities)["newcomer"] = build_identity("newcomer")
            return ()

        story.add_environment("late")
        story.add_agent("newcomer")
        monkeypatch.setattr(operator.writers, "apply_admission_objects", maintain)
        operator.reconcile_once(operator.protection, view)
        told = {
            each["metadata"]["name"]
            for plural in ("agentidentities", "protectedenvironments")
            for each in story.world.list_objects(plural)
            if "status" in each
        }
        assert told == {"kiro", "default"}
        assert (story.world.get("protectedenvironments", "default") or {})["status"][
            "observedGeneration"
        ] == 1

    def test_nothing_is_written_while_the_chart_is_being_uninstalled(self, operator):
        operator.writers.bundle = None
        operator.reconcile_once(operator.protection)
        assert (operator.api.writes(), operator.writers.applied) == ([], [])

    @pytest.mark.parametrize("broken", ["certificate", "files"])
    def test_policies_and_labels_are_reconciled_although_another_step_fails(
        self, story, operator, broken
    ):
        story.update_spec("protectedenvironments", "default", protectFrom="People")
        operator.reconcile_once(operator.protection)
        operator.writers.broken = broken
        story.add_namespace("new")
        with pytest.raises(ApiError, match=f"no {broken}"):
            operator.reconcile_once(operator.protection)
        assert [bundle for *_, bundle, _, _ in operator.writers.applied] == [b"BUNDLE"] * 2
        assert LABEL_PROTECTED in self.get_namespace_labels(story, "new")

    def test_webhook_configuration_is_written_even_with_an_empty_ca_bundle(self, operator):
        """If a user-provided certificate does not exist yet, protected requests must be denied, not
        allowed.
        """
        operator.writers.bundle = b""
        operator.reconcile_once(operator.protection)
        assert [bundle for *_, bundle, _, _ in operator.writers.applied] == [b""]

    def test_one_failed_write_is_raised_but_does_not_block_the_other_writes(self, story, operator):
        story.update_spec("protectedenvironments", "default", protectFrom="People")
        story.add_namespace("shop")
        story.add_namespace("gone")
        memory = story.world.snapshot()
        story.world.delete("namespaces", "gone")
        operator.api.failing["PATCH", build_api_path("namespaces", "payments")] = ApiError(
            500, "no label"
        )
        with pytest.raises(ApiError, match="no label"):
            operator.reconcile_once(operator.protection, memory)
        assert self.get_namespace_labels(story, "shop") == {LABEL_PROTECTED: "People"}
        assert operator.writers.files
        assert "status" in (story.world.get("reviewers", "bob") or {})

    @pytest.mark.parametrize("status", [400, 403, 422])
    def test_denied_label_is_a_condition_and_no_failure(self, story, operator, status):
        def reconcile():
            operator.reconcile_once(operator.protection)
            conditions = story.world.get("protectedenvironments", "default")["status"]["conditions"]
            return {each["type"]: each["message"] for each in conditions}

        story.update_spec("protectedenvironments", "default", protectFrom="People")
        operator.api.failing["PATCH", "/api/v1/namespaces/payments"] = ApiError(status, "managed")
        assert ": payments. Exclude them" in reconcile()["NamespacesLabelled"]
        operator.api.failing.clear()
        assert "NamespacesLabelled" not in reconcile()

    def find_label_conditions(self, story):
        """Returns each environment's `NamespacesLabelled`, by the environment's name."""
        return {
            environment["metadata"]["name"]: condition
            for environment in story.world.list_objects("protectedenvironments")
            for condition in environment["status"]["conditions"]
            if condition["type"] == "NamespacesLabelled"
        }

    @pytest.mark.parametrize("level", ["People", "Everyone"])
    def test_denied_label_is_reported_by_the_environments_that_need_it(
        self, story, operator, level
    ):
        for name, tier, protect_from in (
            ("strict", "a", level),
            ("agents-only", "a", "Agents"),
            ("elsewhere", "b", level),
        ):
            namespaces = {"selector": {"matchLabels": {"tier": tier}}}
            story.add_environment(name, protectFrom=protect_from, namespaces=namespaces)
        story.world.create("namespaces", "shop", labels={"tier": "a"})
        story.world.create("namespaces", "bank", labels={"tier": "b"})
        operator.api.failing["PATCH", "/api/v1/namespaces/shop"] = ApiError(403, "not listed")
        operator.reconcile_once(operator.protection)
        found = self.find_label_conditions(story)
        assert found.keys() == {"strict", "default"}
        assert ": shop. Exclude them" in found["strict"]["message"]
        assert found["strict"]["message"].endswith("not listed")
        affected = story.world.get("protectedenvironments", "strict")["status"]
        unaffected = story.world.get("protectedenvironments", "elsewhere")["status"]
        assert read_conditions(affected)["InForce"] == read_conditions(unaffected)["InForce"]

        operator.api.failing.clear()
        operator.reconcile_once(operator.protection)
        assert self.find_label_conditions(story) == {}

    def test_label_that_fails_because_another_webhook_is_down_is_reported(self, story, operator):
        story.update_spec("protectedenvironments", "default", protectFrom="People")
        operator.api.failing["PATCH", "/api/v1/namespaces/payments"] = ApiError(500, "no answer")
        with pytest.raises(ApiError, match="no answer"):
            operator.reconcile_once(operator.protection)
        assert self.find_label_conditions(story)["default"]["reason"] == "NotWritten"

    def test_label_that_a_mutating_webhook_drops_is_reported(self, story, operator, monkeypatch):
        patch = operator.api.patch

        async def drop_labels(path, body, **options):
            return await patch(path, {} if "/namespaces/" in path else body, **options)

        monkeypatch.setattr(operator.api, "patch", drop_labels)
        story.update_spec("protectedenvironments", "default", protectFrom="People")
        operator.reconcile_once(operator.protection)
        assert "has reverted the write" in self.find_label_conditions(story)["default"]["message"]

    def test_label_that_cannot_be_removed_leaves_nothing_unprotected(self, story, operator):
        story.world.create("namespaces", "shop", labels={LABEL_PROTECTED: "People"})
        operator.api.failing["PATCH", "/api/v1/namespaces/shop"] = ApiError(403, "managed")
        operator.reconcile_once(operator.protection)
        assert ("PATCH", "/api/v1/namespaces/shop") in operator.api.calls
        assert self.find_label_conditions(story) == {}

    def test_failure_to_write_policies_is_reported_in_the_status_as_not_enforced(
        self, story, operator, monkeypatch
    ):
        async def maintain(*_):
            raise ApiError(403, "somebody's policy")

        story.add_environment("all", protectFrom="People")
        monkeypatch.setattr(operator.writers, "apply_admission_objects", maintain)
        with pytest.raises(ApiError, match="somebody's policy"):
            operator.reconcile_once(operator.protection)
        assert self.get_namespace_labels(story, "payments")[LABEL_PROTECTED] == "People"
        in_force = (story.world.get("protectedenvironments", "default") or {})["status"][
            "conditions"
        ][0]
        assert (in_force["status"], in_force["reason"]) == ("False", "NotWritten")

    def test_failed_attempt_to_close_reviewer_registration_is_retried(self, story, operator):
        story.sign(get_change_request_name(story.delete()))
        closing = ("PATCH", build_api_path("protectedenvironments", "default"))
        operator.api.failing[closing] = ApiError(500, "the webhook is down")
        operator.reconcile_once(operator.protection)
        assert (
            "registration"
            not in (story.world.get("protectedenvironments", "default") or {})["spec"]
        )
        operator.api.failing.clear()
        operator.reconcile_once(operator.protection)
        assert operator.api.calls.count(closing) == 2
        assert (story.world.get("protectedenvironments", "default") or {})["spec"][
            "registration"
        ] == "Closed"

    def test_installation_conditions_are_written_only_to_the_default_environment(
        self, story, operator
    ):
        good = Condition("CertificateGood", holds=True, reason="Good", message="Good until 2027.")
        story.add_environment("another")
        operator.reconcile_once(InstallationStatusReconciler(operator.statuses, lambda _: good))
        assert "status" not in (story.world.get("protectedenvironments", "another") or {})
        assert (story.world.get("protectedenvironments", "default") or {})["status"]["conditions"][
            0
        ]["type"] == "CertificateGood"
