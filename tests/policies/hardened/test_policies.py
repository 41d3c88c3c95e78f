"""The hardened profile's policies deny agents and nobody else. These tests use the admission
simulation in tests/support/admission.py.

tests/jailbreak and tests/e2e/test_ordinary_work.py test the same policies on a real API server.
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
from countersign.policies.objects import round_down_to_quarter_hour
from tests.policies import _hardened as hardened
from tests.policies._hardened import (
    ALICE,
    DEFAULT,
    IDENTITIES,
    KIRO,
    NOW,
    OTHERS,
    SITE,
    assert_allowed,
    build_deployment,
    build_object,
    build_request,
)
from tests.support.admission import collect_denials, list_called_webhooks
from tests.support.agent_rules import compile_admission_objects


def assert_denied_only_if_hardened(request, *words, **built):
    """Asserts that the hardened profile denies the request and that the standard profile allows it."""
    hardened.assert_denied(request, *words, **built)
    assert collect_denials(hardened.STANDARD, request) == []


def test_destructive_update_policy_exists_only_with_an_agent_and_an_enforcing_environment():
    assert not [
        guard.name
        for guard in compile_admission_objects(SITE, (), (DEFAULT,))
        if "hardened" in guard.name
    ]
    audited = compile_admission_objects(SITE, IDENTITIES, (replace(DEFAULT, mode=Mode.AUDIT),))
    assert not [guard.name for guard in audited if "emptying" in guard.name]


class TestDestructiveUpdates:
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
    def test_agents_cannot_delete_whole_collections(self, group, resource):
        assert_denied_only_if_hardened(
            build_request("DELETE", resource, old=build_object(), group=group, name=""),
            "deletecollection",
            "by its name",
        )
        assert_allowed(build_request("DELETE", resource, old=build_object(), group=group))

    @pytest.mark.parametrize(
        ("group", "resource"),
        [("", "persistentvolumeclaims"), ("", "services"), ("apps", "statefulsets")],
    )
    def test_deletecollection_of_kinds_that_require_approval_is_left_to_the_webhook(
        self, group, resource
    ):
        assert_allowed(
            build_request("DELETE", resource, old=build_object(spec={}), group=group, name="")
        )

    def test_deletecollection_of_a_kind_that_an_environment_lists_is_left_to_the_webhook(self):
        built = compile_admission_objects(
            SITE,
            IDENTITIES,
            (replace(DEFAULT, resources=(GroupResource("example.com", "things"),)),),
        )
        assert_allowed(
            build_request("DELETE", "things", old=build_object(), group="example.com", name=""),
            built=built,
        )
        assert_denied_only_if_hardened(
            build_request("DELETE", "others", old=build_object(), group="example.com", name=""),
            built=built,
        )

    @pytest.mark.parametrize(
        ("group", "resource"),
        [("apps", "replicasets"), ("", "replicationcontrollers"), ("x.io", "rollouts")],
    )
    def test_agents_cannot_set_replicas_to_zero_in_the_object(self, group, resource):
        assert_denied_only_if_hardened(
            build_request(
                "UPDATE", resource, build_deployment(0), build_deployment(3), group=group
            ),
            "may not scale this workload to zero",
        )
        for before, after in ((3, 1), (1, 5), (0, 0), (0, 2)):
            assert_allowed(
                build_request(
                    "UPDATE",
                    resource,
                    build_deployment(after),
                    build_deployment(before),
                    group=group,
                )
            )

    def test_agents_cannot_scale_to_zero_by_the_subresource_with_replicas_omitted(self):
        for gone in ({}, {"replicas": 0}):
            assert_denied_only_if_hardened(
                build_request(
                    "UPDATE",
                    "replicasets/scale",
                    build_object(spec=gone),
                    build_object(spec={"replicas": 2}),
                    group="apps",
                ),
                "may not scale",
            )
        assert_allowed(
            build_request(
                "UPDATE",
                "replicasets/scale",
                build_object(spec={"replicas": 1}),
                build_object(spec={"replicas": 2}),
                group="apps",
            )
        )
        assert_allowed(
            build_request(
                "UPDATE",
                "replicasets/scale",
                build_object(spec={}),
                build_object(spec={}),
                group="apps",
            )
        )

    def test_scale_to_zero_that_people_can_approve_is_left_to_the_webhook(self):
        assert_allowed(
            build_request(
                "UPDATE", "deployments", build_deployment(0), build_deployment(3), group="apps"
            )
        )
        assert_allowed(
            build_request(
                "UPDATE",
                "statefulsets/scale",
                build_object(spec={}),
                build_object(spec={"replicas": 2}),
                group="apps",
            )
        )

    @pytest.mark.parametrize(
        "tree",
        [
            build_object(),
            build_object(spec={"replicas": "three"}),
            {**build_object(), "spec": "text"},
            {**build_object(), "spec": None},
        ],
    )
    def test_kinds_whose_replicas_field_means_something_else_are_allowed(self, tree):
        assert_allowed(build_request("UPDATE", "things", tree, tree, group="example.com"))

    def test_agents_cannot_let_an_autoscaler_scale_to_zero(self):
        assert_denied_only_if_hardened(
            build_request(
                "CREATE",
                "horizontalpodautoscalers",
                build_object(spec={"minReplicas": 0}),
                group="autoscaling",
            ),
            "zero",
        )
        assert_allowed(
            build_request(
                "CREATE",
                "horizontalpodautoscalers",
                build_object(spec={"minReplicas": 1}),
                group="autoscaling",
            )
        )
        assert_allowed(
            build_request(
                "CREATE", "horizontalpodautoscalers", build_object(spec={}), group="autoscaling"
            )
        )

    @pytest.mark.parametrize("zero", ["0", "00", "+0", "-0"])
    def test_agents_cannot_pause_a_keda_autoscaler_at_zero_replicas(self, zero):
        """KEDA holds the workload at the paused number of replicas.

        An autoscaler that scales to zero only while idle is ordinary work.
        """
        running, halted = build_object(spec={}), build_object(spec={})
        halted["metadata"]["annotations"] = {"autoscaling.keda.sh/paused-replicas": zero}
        assert_denied_only_if_hardened(
            build_request("UPDATE", "scaledobjects", halted, running, group="keda.sh"), "zero"
        )
        assert_denied_only_if_hardened(
            build_request("CREATE", "scaledobjects", halted, group="keda.sh"), "zero"
        )
        for new, old in ((running, halted), (halted, halted), (running, running)):
            assert_allowed(build_request("UPDATE", "scaledobjects", new, old, group="keda.sh"))

    def test_destructive_update_is_allowed_outside_protected_environments(self):
        assert_allowed(
            build_request(
                "UPDATE",
                "replicasets",
                build_deployment(0),
                build_deployment(3),
                group="apps",
                place="kube-system",
            )
        )

    def test_agent_may_destructively_update_an_object_that_it_recently_created(self):
        zero = build_request(
            "UPDATE",
            "replicasets",
            build_deployment(0),
            build_deployment(3),
            group="apps",
            creator=KIRO,
            born="2026-11-21T12:00:00Z",
        )
        assert_allowed(zero)
        assert_denied_only_if_hardened(replace(zero, born="2026-11-21T11:59:59Z"), "zero")
        assert_denied_only_if_hardened(replace(zero, creator=ALICE), "zero")
        older = compile_admission_objects(replace(SITE, mutating=False), IDENTITIES, (DEFAULT,))
        assert_allowed(zero, built=older)
        shared = [replace(each, shared=True) for each in IDENTITIES]
        for_team = compile_admission_objects(SITE, shared, (DEFAULT,))
        assert_denied_only_if_hardened(zero, "zero", built=for_team)
        never = compile_admission_objects(SITE, IDENTITIES, (replace(DEFAULT, own_work=None),))
        assert_denied_only_if_hardened(zero, "zero", built=never)

    def test_agent_created_object_stays_protected_if_any_of_its_environments_is_stricter(self):
        strict = ProtectedEnvironment(Meta("strict"), ProtectFrom.AGENTS)
        zero = build_request(
            "UPDATE",
            "replicasets",
            build_deployment(0),
            build_deployment(3),
            group="apps",
            creator=KIRO,
            born="2026-11-22T11:00:00Z",
        )
        assert_denied_only_if_hardened(
            zero, "zero", built=compile_admission_objects(SITE, IDENTITIES, (DEFAULT, strict))
        )

    def test_policy_errs_towards_denying_with_many_environments(self):
        many = [
            ProtectedEnvironment(
                Meta(f"e{number}"),
                ProtectFrom.AGENTS,
                Selector({"team": f"t{number}"}),
                own_work=timedelta(hours=hours),
            )
            for number, hours in enumerate([2, *[24] * 200])
        ]
        built = compile_admission_objects(SITE, IDENTITIES, many)
        policy = next(guard for guard in built if guard.name == "countersign-hardened-emptying")
        assert max(len(each["expression"]) for each in policy.body["spec"]["variables"]) < 16_000
        zero = build_request(
            "UPDATE",
            "replicasets",
            build_deployment(0),
            build_deployment(3),
            group="apps",
            creator=KIRO,
            born="2026-11-22T10:00:00Z",
        )
        assert_allowed(zero, built=built)
        assert_denied_only_if_hardened(
            replace(zero, born="2026-11-22T09:59:59Z"), "zero", built=built
        )
        never = compile_admission_objects(
            SITE, IDENTITIES, [*many, replace(DEFAULT, own_work=None)]
        )
        assert_denied_only_if_hardened(zero, "zero", built=never)

    def test_age_cutoff_for_agent_created_objects_advances_every_15_minutes(self):
        assert round_down_to_quarter_hour(
            NOW.replace(minute=29, second=59, microsecond=3)
        ) == NOW.replace(minute=15)
        assert round_down_to_quarter_hour(NOW) == NOW

    def test_hardened_profile_protects_workloads_even_if_the_environment_protects_only_data(self):
        def match_workload_deletion(built, user):
            configuration = next(
                guard for guard in built if guard.kind == "ValidatingWebhookConfiguration"
            )
            return list_called_webhooks(
                configuration,
                build_request(
                    "DELETE", "statefulsets", old=build_object(spec={}), group="apps", user=user
                ),
            )

        data = replace(DEFAULT, protect_from=ProtectFrom.EVERYONE, protect=Protect.DATA)
        assert match_workload_deletion(
            compile_admission_objects(SITE, IDENTITIES, (data,)), KIRO
        ) == ["agents-0"]
        assert (
            match_workload_deletion(
                compile_admission_objects(
                    replace(SITE, profile=Profile.STANDARD), IDENTITIES, (data,)
                ),
                KIRO,
            )
            == []
        )
        assert all(
            match_workload_deletion(compile_admission_objects(SITE, IDENTITIES, (data,)), user)
            == []
            for user in OTHERS
        )


class TestStorage:
    def test_agents_cannot_change_a_crds_spec_but_may_create_or_label_crds(self):
        def build_crd(deprecated, **metadata):
            body = build_object(spec={"versions": [{"name": "v1", "deprecated": deprecated}]})
            return {**body, "metadata": {**body["metadata"], **metadata}}

        about = {"group": "apiextensions.k8s.io", "place": ""}
        assert_denied_only_if_hardened(
            build_request(
                "UPDATE", "customresourcedefinitions", build_crd(False), build_crd(True), **about
            ),
            "CustomResourceDefinition",
        )
        assert_allowed(
            build_request(
                "UPDATE",
                "customresourcedefinitions",
                build_crd(True, labels={"a": "b"}),
                build_crd(True),
                **about,
            )
        )
        assert_allowed(
            build_request("CREATE", "customresourcedefinitions", build_crd(True), **about)
        )
