"""The policies that deny nothing: their warnings, audit annotations and labels."""

from dataclasses import replace
from itertools import product

import pytest

from countersign.api.names import LABEL_AGENT
from countersign.api.types import (
    Meta,
    ProtectedEnvironment,
    ProtectFrom,
    Selector,
    SelectorRequirement,
    Subject,
    SubjectKind,
)
from tests.policies._cluster import (
    ADMIN,
    AGENTS_ONLY,
    ALICE,
    ALL,
    DEFAULT,
    DEPLOYER,
    IDENTITIES,
    KIRO,
    MANY_ENVIRONMENTS,
    NAMESPACE_CONTROLLER,
    PAYMENTS,
    PROD,
    ROGUE,
    SITE,
    build_namespace,
    build_object,
)
from tests.support.admission import (
    SimulatedRequest,
    apply_mutating_policies,
    collect_audit_annotations,
    collect_denials,
)
from tests.support.agent_rules import compile_admission_objects
from tests.support.objects import build_identity


def find_unprotect_warning_policy(built=ALL):
    return [guard for guard in built if guard.name == "countersign-leaving"]


class TestLeavingAnEnvironment:
    """Every requester gets the warning, because a third party's mutating policy may be what removes
    the label.
    """

    @pytest.mark.parametrize("user", [ALICE, KIRO, DEPLOYER, ADMIN])
    def test_relabelling_a_namespace_out_of_an_environment_warns_every_user_without_denying(
        self, user
    ):
        afters = ({}, None, {"team": "payments"}, {"team": "payments", "tier": "dev"})
        for sub, after in product(("", "/status", "/finalize"), afters):
            ask = SimulatedRequest(
                user,
                "UPDATE",
                f"namespaces{sub}",
                object=build_namespace(labels=after),
                old=build_namespace(labels=PROD),
            )
            [said] = collect_denials(find_unprotect_warning_policy(), ask)
            assert said.startswith(
                "countersign: this takes the namespace payments out of payments. "
            )
            assert collect_audit_annotations(find_unprotect_warning_policy(), ask) == {
                "left": "payments"
            }

    def test_warning_names_every_environment_that_the_namespace_leaves(self):
        both = {"team": "payments", "tier": "prod", "gold": "1"}
        more = ProtectedEnvironment(
            Meta("shiny"),
            ProtectFrom.AGENTS,
            Selector(match_expressions=(SelectorRequirement("gold", "Exists"),)),
        )
        built = compile_admission_objects(SITE, IDENTITIES, (DEFAULT, PAYMENTS, more))
        ask = SimulatedRequest(
            ALICE,
            "UPDATE",
            "namespaces",
            object=build_namespace(labels={}),
            old=build_namespace(labels=both),
        )
        assert collect_audit_annotations(find_unprotect_warning_policy(built), ask) == {
            "left": "payments, shiny"
        }

    @pytest.mark.parametrize(
        ("user", "before", "after"),
        [
            (ALICE, PROD, {**PROD, "a": "1"}),
            (ALICE, {}, PROD),
            (ALICE, {"a": "1"}, {}),
            (NAMESPACE_CONTROLLER, PROD, {}),
            ("system:kube-controller-manager", PROD, {}),
        ],
    )
    def test_label_change_that_keeps_a_namespace_in_its_environments_causes_no_warning(
        self, user, before, after
    ):
        ask = SimulatedRequest(
            user,
            "UPDATE",
            "namespaces",
            object=build_namespace(labels=after),
            old=build_namespace(labels=before),
        )
        assert collect_denials(find_unprotect_warning_policy(), ask) == []
        assert "left" not in collect_audit_annotations(find_unprotect_warning_policy(), ask)

    def test_no_lost_protection_warning_when_no_environment_selects_by_labels(self):
        ask = SimulatedRequest(
            ALICE,
            "UPDATE",
            "namespaces",
            object=build_namespace(labels={}),
            old=build_namespace(labels=PROD),
        )
        assert collect_denials(find_unprotect_warning_policy(AGENTS_ONLY), ask) == []
        assert collect_audit_annotations(find_unprotect_warning_policy(AGENTS_ONLY), ask) == {}

    def test_lost_protection_warning_with_many_environments_is_approximate_and_compact(self):
        """The API server's time to compile an expression grows faster than the expression's length."""
        built = find_unprotect_warning_policy(
            compile_admission_objects(SITE, (), MANY_ENVIRONMENTS)
        )
        ask = SimulatedRequest(
            ALICE,
            "UPDATE",
            "namespaces",
            object=build_namespace(labels={"team": "t19"}),
            old=build_namespace(labels={"team": "t20"}),
        )
        noted = {"kube-countersign.dev/environments": "default,e20"}
        told = SimulatedRequest(
            ALICE,
            "UPDATE",
            "namespaces",
            object=build_namespace(labels={}),
            old=build_namespace(labels={"team": "t20"}, annotations=noted),
        )
        assert collect_audit_annotations(built, ask) == {"left": "its environments"}
        assert collect_audit_annotations(built, told) == {"left": "default, e20"}
        for after in ({"team": "t20", "a": "1"}, {"team": "t20", "tier": "x"}):
            other = SimulatedRequest(
                ALICE,
                "UPDATE",
                "namespaces",
                object=build_namespace(labels=after),
                old=build_namespace(labels={"team": "t20"}),
            )
            assert collect_audit_annotations(built, other) == {}
        longest = max(
            len(v["expression"]) for g in built for v in g.body["spec"].get("variables", [])
        )
        assert longest < 10_000


class TestLabelling:
    @pytest.mark.parametrize(
        ("operation", "resource"),
        [
            ("DELETE", "pods"),
            ("DELETE", "namespaces"),
            ("CONNECT", "pods/exec"),
            ("CREATE", "pods/eviction"),
        ],
    )
    def test_agent_request_that_cannot_be_labelled_gets_an_audit_annotation(
        self, operation, resource
    ):
        assert collect_audit_annotations(
            ALL,
            SimulatedRequest(KIRO, operation, resource, object=build_object(), old=build_object()),
        ) == {
            "agent": "kiro",
            "sponsor": "alice",
        }
        assert (
            collect_audit_annotations(
                ALL,
                SimulatedRequest(
                    ALICE, operation, resource, object=build_object(), old=build_object()
                ),
            )
            == {}
        )

    @pytest.mark.parametrize("mutating", [True, False])
    @pytest.mark.parametrize("operation", ["CREATE", "UPDATE"])
    def test_agents_write_gets_an_audit_annotation_without_the_label(self, operation, mutating):
        ask = SimulatedRequest(KIRO, operation, "pods", object=build_object(), old=build_object())
        built = compile_admission_objects(replace(SITE, mutating=mutating), IDENTITIES, ())
        assert collect_audit_annotations(built, ask) == {"agent": "kiro", "sponsor": "alice"}

    def test_audit_annotation_lists_all_of_the_agents_identities_and_sponsors(self):
        ask = SimulatedRequest(KIRO, "DELETE", "pods", old=build_object(), groups=("ai-agents",))
        assert collect_audit_annotations(ALL, ask) == {
            "agent": "kiro, rogue",
            "sponsor": "alice, alice, bob",
        }
        assert (
            collect_audit_annotations(
                ALL,
                SimulatedRequest(
                    ROGUE, "DELETE", "pods", old=build_object(), groups=("ai-agents",)
                ),
            )["agent"]
            == "rogue"
        )

    def test_agent_under_a_persons_username_has_that_person_as_sponsor(self):
        ask = SimulatedRequest(ALICE, "DELETE", "pods", old=build_object(), groups=("assisted",))
        assert collect_audit_annotations(ALL, ask) == {"agent": "laptop", "sponsor": ALICE}

    def test_long_agent_name_is_truncated_to_a_valid_label_value(self):
        long = build_identity("a" * 62 + ".b", Subject(SubjectKind.USER, "x"))
        written = apply_mutating_policies(
            compile_admission_objects(SITE, (long,), ()),
            SimulatedRequest("x", "CREATE", "pods", object=build_object()),
        )
        assert written.object == build_object(labels={LABEL_AGENT: "a" * 62})
