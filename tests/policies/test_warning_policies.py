"""The policies that refuse nothing: what they warn of, note in the audit log and label."""

from dataclasses import replace
from itertools import product

import pytest

from countersign.api.names import LABEL_AGENT
from countersign.api.types import (
    Meta,
    ProtectedEnvironment,
    ProtectFrom,
    Requirement,
    Selector,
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
    MANY,
    NAMESPACE_CONTROLLER,
    PAYMENTS,
    PROD,
    ROGUE,
    SITE,
    namespace,
    thing,
)
from tests.support.admission import Ask, annotations, mutated, refusals
from tests.support.agent_rules import guards
from tests.support.objects import identity


def leaving(built=ALL):
    return [guard for guard in built if guard.name == "countersign-leaving"]


class TestLeavingAnEnvironment:
    """A warning, whoever asks: what takes the label away may be somebody else's mutating policy."""

    @pytest.mark.parametrize("user", [ALICE, KIRO, DEPLOYER, ADMIN])
    def test_is_told_to_everybody_and_refused_to_nobody_here(self, user):
        afters = ({}, None, {"team": "payments"}, {"team": "payments", "tier": "dev"})
        for sub, after in product(("", "/status", "/finalize"), afters):
            ask = Ask(
                user,
                "UPDATE",
                f"namespaces{sub}",
                object=namespace(labels=after),
                old=namespace(labels=PROD),
            )
            [said] = refusals(leaving(), ask)
            assert said.startswith(
                "countersign: this takes the namespace payments out of payments. "
            )
            assert annotations(leaving(), ask) == {"left": "payments"}

    def test_of_all_environments_that_it_leaves(self):
        both = {"team": "payments", "tier": "prod", "gold": "1"}
        more = ProtectedEnvironment(
            Meta("shiny"),
            ProtectFrom.AGENTS,
            Selector(match_expressions=(Requirement("gold", "Exists"),)),
        )
        built = guards(SITE, IDENTITIES, (DEFAULT, PAYMENTS, more))
        ask = Ask(
            ALICE, "UPDATE", "namespaces", object=namespace(labels={}), old=namespace(labels=both)
        )
        assert annotations(leaving(built), ask) == {"left": "payments, shiny"}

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
    def test_is_not_what_this_is(self, user, before, after):
        ask = Ask(
            user,
            "UPDATE",
            "namespaces",
            object=namespace(labels=after),
            old=namespace(labels=before),
        )
        assert refusals(leaving(), ask) == []
        assert "left" not in annotations(leaving(), ask)

    def test_where_no_environment_goes_by_labels_nothing_leaves(self):
        ask = Ask(
            ALICE, "UPDATE", "namespaces", object=namespace(labels={}), old=namespace(labels=PROD)
        )
        assert refusals(leaving(AGENTS_ONLY), ask) == []
        assert annotations(leaving(AGENTS_ONLY), ask) == {}

    def test_of_very_many_environments_it_tells_what_may_be_left(self):
        """The API server compiles an expression in a time that grows faster than it."""
        built = leaving(guards(SITE, (), MANY))
        ask = Ask(
            ALICE,
            "UPDATE",
            "namespaces",
            object=namespace(labels={"team": "t19"}),
            old=namespace(labels={"team": "t20"}),
        )
        noted = {"kube-countersign.dev/environments": "default,e20"}
        told = Ask(
            ALICE,
            "UPDATE",
            "namespaces",
            object=namespace(labels={}),
            old=namespace(labels={"team": "t20"}, annotations=noted),
        )
        assert annotations(built, ask) == {"left": "its environments"}
        assert annotations(built, told) == {"left": "default, e20"}
        for after in ({"team": "t20", "a": "1"}, {"team": "t20", "tier": "x"}):
            other = Ask(
                ALICE,
                "UPDATE",
                "namespaces",
                object=namespace(labels=after),
                old=namespace(labels={"team": "t20"}),
            )
            assert annotations(built, other) == {}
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
    def test_what_can_bear_no_label_is_in_the_audit_log(self, operation, resource):
        assert annotations(ALL, Ask(KIRO, operation, resource, object=thing(), old=thing())) == {
            "agent": "kiro",
            "sponsor": "alice",
        }
        assert annotations(ALL, Ask(ALICE, operation, resource, object=thing(), old=thing())) == {}

    @pytest.mark.parametrize("operation", ["CREATE", "UPDATE"])
    def test_where_nothing_can_be_labelled_every_write_is(self, operation):
        """Below Kubernetes 1.36."""
        ask = Ask(KIRO, operation, "pods", object=thing(), old=thing())
        assert annotations(ALL, ask) == {}
        assert annotations(guards(replace(SITE, mutating=False), IDENTITIES, ()), ask) == {
            "agent": "kiro",
            "sponsor": "alice",
        }

    def test_with_all_its_identities_and_sponsors(self):
        ask = Ask(KIRO, "DELETE", "pods", old=thing(), groups=("ai-agents",))
        assert annotations(ALL, ask) == {"agent": "kiro, rogue", "sponsor": "alice, alice, bob"}
        assert (
            annotations(ALL, Ask(ROGUE, "DELETE", "pods", old=thing(), groups=("ai-agents",)))[
                "agent"
            ]
            == "rogue"
        )

    def test_an_agent_under_a_persons_name_has_that_person_as_sponsor(self):
        ask = Ask(ALICE, "DELETE", "pods", old=thing(), groups=("assisted",))
        assert annotations(ALL, ask) == {"agent": "laptop", "sponsor": ALICE}

    def test_a_long_name_becomes_a_label(self):
        long = identity("a" * 62 + ".b", Subject(SubjectKind.USER, "x"))
        written = mutated(guards(SITE, (long,), ()), Ask("x", "CREATE", "pods", object=thing()))
        assert written.object == thing(labels={LABEL_AGENT: "a" * 62})
