"""What the hardened profile's policies say to an agent, and that they say nothing to anybody else;
by the simulation of tests/support/admission.py.

tests/jailbreak and tests/e2e/test_ordinary_work.py hold the same policies against a real API
server.
"""

from dataclasses import replace
from datetime import timedelta

import pytest

from countersign.api.types import (
    GroupResource,
    Meta,
    Mode,
    Profile,
    Protect,
    ProtectedEnvironment,
    ProtectFrom,
    Selector,
)
from countersign.policies.objects import quarter
from tests.policies import _hardened as hardened
from tests.policies._hardened import (
    ALICE,
    DEFAULT,
    IDENTITIES,
    KIRO,
    NOW,
    OTHERS,
    SITE,
    ask,
    deployment,
    passes,
    thing,
)
from tests.support.admission import reached, refusals
from tests.support.agent_rules import guards


def is_refused(asked, *words, **built):
    """By this profile alone."""
    hardened.is_refused(asked, *words, **built)
    assert refusals(hardened.STANDARD, asked) == []


def test_without_agents_or_an_environment_that_enforces_nothing_is_emptied_by_anybody():
    assert not [guard.name for guard in guards(SITE, (), (DEFAULT,)) if "hardened" in guard.name]
    audited = guards(SITE, IDENTITIES, (replace(DEFAULT, mode=Mode.AUDIT),))
    assert not [guard.name for guard in audited if "emptying" in guard.name]


class TestEmptying:
    @pytest.mark.parametrize(
        ("group", "resource"),
        [
            ("", "pods"),
            ("", "configmaps"),
            ("apps", "replicasets"),
            ("batch", "jobs"),
            ("example.com", "things"),
            ("", "secrets"),
        ],
    )
    def test_whole_collections(self, group, resource):
        is_refused(
            ask("DELETE", resource, old=thing(), group=group, name=""),
            "deletecollection",
            "by its name",
        )
        passes(ask("DELETE", resource, old=thing(), group=group))

    @pytest.mark.parametrize(
        ("group", "resource"),
        [("", "persistentvolumeclaims"), ("", "services"), ("apps", "statefulsets")],
    )
    def test_collections_that_are_signed_for_one_by_one(self, group, resource):
        passes(ask("DELETE", resource, old=thing(spec={}), group=group, name=""))

    def test_a_listed_kind_is_signed_for_too(self):
        built = guards(
            SITE,
            IDENTITIES,
            (replace(DEFAULT, resources=(GroupResource("example.com", "things"),)),),
        )
        passes(ask("DELETE", "things", old=thing(), group="example.com", name=""), built=built)
        is_refused(ask("DELETE", "others", old=thing(), group="example.com", name=""), built=built)

    @pytest.mark.parametrize(
        ("group", "resource"),
        [("apps", "replicasets"), ("", "replicationcontrollers"), ("x.io", "rollouts")],
    )
    def test_to_zero_in_the_object(self, group, resource):
        is_refused(
            ask("UPDATE", resource, deployment(0), deployment(3), group=group),
            "may not scale this workload to zero",
        )
        for before, after in ((3, 1), (1, 5), (0, 0), (0, 2)):
            passes(ask("UPDATE", resource, deployment(after), deployment(before), group=group))

    def test_to_zero_by_the_subresource_where_zero_is_left_out(self):
        for gone in ({}, {"replicas": 0}):
            is_refused(
                ask(
                    "UPDATE",
                    "replicasets/scale",
                    thing(spec=gone),
                    thing(spec={"replicas": 2}),
                    group="apps",
                ),
                "may not scale",
            )
        passes(
            ask(
                "UPDATE",
                "replicasets/scale",
                thing(spec={"replicas": 1}),
                thing(spec={"replicas": 2}),
                group="apps",
            )
        )
        passes(ask("UPDATE", "replicasets/scale", thing(spec={}), thing(spec={}), group="apps"))

    def test_what_people_can_sign_for_is_left_to_the_webhook(self):
        passes(ask("UPDATE", "deployments", deployment(0), deployment(3), group="apps"))
        passes(
            ask(
                "UPDATE",
                "statefulsets/scale",
                thing(spec={}),
                thing(spec={"replicas": 2}),
                group="apps",
            )
        )

    @pytest.mark.parametrize(
        "tree",
        [
            thing(),
            thing(spec={"replicas": "three"}),
            {**thing(), "spec": "text"},
            {**thing(), "spec": None},
        ],
    )
    def test_kinds_that_mean_something_else_by_it_pass(self, tree):
        passes(ask("UPDATE", "things", tree, tree, group="example.com"))

    def test_an_autoscaler_down_to_nothing(self):
        is_refused(
            ask(
                "CREATE",
                "horizontalpodautoscalers",
                thing(spec={"minReplicas": 0}),
                group="autoscaling",
            ),
            "zero",
        )
        passes(
            ask(
                "CREATE",
                "horizontalpodautoscalers",
                thing(spec={"minReplicas": 1}),
                group="autoscaling",
            )
        )
        passes(ask("CREATE", "horizontalpodautoscalers", thing(spec={}), group="autoscaling"))

    def test_an_autoscaler_paused_at_nothing(self):
        """KEDA then keeps that many replicas.

        One that only goes to zero while there is nothing to do is daily work.
        """
        running, halted = thing(spec={}), thing(spec={})
        halted["metadata"]["annotations"] = {"autoscaling.keda.sh/paused-replicas": "0"}
        is_refused(ask("UPDATE", "scaledobjects", halted, running, group="keda.sh"), "zero")
        is_refused(ask("CREATE", "scaledobjects", halted, group="keda.sh"), "zero")
        for new, old in ((running, halted), (halted, halted), (running, running)):
            passes(ask("UPDATE", "scaledobjects", new, old, group="keda.sh"))

    def test_where_no_environment_holds_it_passes(self):
        passes(
            ask(
                "UPDATE",
                "replicasets",
                deployment(0),
                deployment(3),
                group="apps",
                place="kube-system",
            )
        )

    def test_own_work_may_be_emptied_while_it_is_fresh(self):
        zero = ask(
            "UPDATE",
            "replicasets",
            deployment(0),
            deployment(3),
            group="apps",
            creator=KIRO,
            born="2026-11-21T12:00:00Z",
        )
        passes(zero)
        is_refused(replace(zero, born="2026-11-21T11:59:59Z"), "zero")
        is_refused(replace(zero, creator=ALICE), "zero")
        older = guards(replace(SITE, mutating=False), IDENTITIES, (DEFAULT,))
        passes(zero, built=older)
        never = guards(SITE, IDENTITIES, (replace(DEFAULT, own_work=None),))
        is_refused(zero, "zero", built=never)

    def test_own_work_in_one_environment_is_held_by_another(self):
        strict = ProtectedEnvironment(Meta("strict"), ProtectFrom.AGENTS)
        zero = ask(
            "UPDATE",
            "replicasets",
            deployment(0),
            deployment(3),
            group="apps",
            creator=KIRO,
            born="2026-11-22T11:00:00Z",
        )
        is_refused(zero, "zero", built=guards(SITE, IDENTITIES, (DEFAULT, strict)))

    def test_very_many_environments_make_it_wider_never_narrower(self):
        many = [
            ProtectedEnvironment(
                Meta(f"e{number}"),
                ProtectFrom.AGENTS,
                Selector({"team": f"t{number}"}),
                own_work=timedelta(hours=hours),
            )
            for number, hours in enumerate([2, *[24] * 200])
        ]
        built = guards(SITE, IDENTITIES, many)
        policy = next(guard for guard in built if guard.name == "countersign-hardened-emptying")
        assert max(len(each["expression"]) for each in policy.body["spec"]["variables"]) < 16_000
        zero = ask(
            "UPDATE",
            "replicasets",
            deployment(0),
            deployment(3),
            group="apps",
            creator=KIRO,
            born="2026-11-22T10:00:00Z",
        )
        passes(zero, built=built)
        is_refused(replace(zero, born="2026-11-22T09:59:59Z"), "zero", built=built)
        never = guards(SITE, IDENTITIES, [*many, replace(DEFAULT, own_work=None)])
        is_refused(zero, "zero", built=never)

    def test_the_time_is_written_anew_each_quarter_of_an_hour(self):
        assert quarter(NOW.replace(minute=29, second=59, microsecond=3)) == NOW.replace(minute=15)
        assert quarter(NOW) == NOW

    def test_it_protects_what_runs_from_agents_also_where_environments_protect_data_alone(self):
        def entries(built, user):
            configuration = next(
                guard for guard in built if guard.kind == "ValidatingWebhookConfiguration"
            )
            return reached(
                configuration,
                ask("DELETE", "statefulsets", old=thing(spec={}), group="apps", user=user),
            )

        data = replace(DEFAULT, protect_from=ProtectFrom.EVERYONE, protect=Protect.DATA)
        assert entries(guards(SITE, IDENTITIES, (data,)), KIRO) == ["agents-0"]
        assert (
            entries(guards(replace(SITE, profile=Profile.STANDARD), IDENTITIES, (data,)), KIRO)
            == []
        )
        assert all(entries(guards(SITE, IDENTITIES, (data,)), user) == [] for user in OTHERS)


class TestStorage:
    def test_definitions(self):
        def definition(served, **metadata):
            body = thing(spec={"versions": [{"name": "v1", "served": served}]})
            return {**body, "metadata": {**body["metadata"], **metadata}}

        about = {"group": "apiextensions.k8s.io", "place": ""}
        is_refused(
            ask(
                "UPDATE", "customresourcedefinitions", definition(False), definition(True), **about
            ),
            "CustomResourceDefinition",
        )
        passes(
            ask(
                "UPDATE",
                "customresourcedefinitions",
                definition(True, labels={"a": "b"}),
                definition(True),
                **about,
            )
        )
        passes(ask("CREATE", "customresourcedefinitions", definition(True), **about))
