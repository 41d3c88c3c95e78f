"""What the compiled guards say to a request, by a simulation of the API server's admission
(tests/support/admission.py).
"""

from dataclasses import replace
from typing import ClassVar

import pytest

from countersign.api.data_owners import Observed
from countersign.api.names import GROUP, LABEL_PROTECTED
from countersign.api.protection_levels import level_of
from countersign.api.types import (
    GroupResource,
    Meta,
    Mode,
    Protect,
    ProtectFrom,
    Subject,
    SubjectKind,
)
from tests.policies._cluster import (
    ADMIN,
    AGENTS_ONLY,
    ALICE,
    COLLECTOR,
    CRDS,
    DEFAULT,
    DEPLOYER,
    GOLD,
    IDENTITIES,
    KIRO,
    MARKED,
    NAMESPACE_CONTROLLER,
    OPERATOR,
    PAYMENTS,
    PROD,
    ROGUE,
    SITE,
    configuration,
    deleting,
    namespace,
    thing,
)
from tests.support import objects
from tests.support.admission import Ask, reached
from tests.support.agent_rules import guards

AGENTS_AND_PEOPLE = guards(SITE, IDENTITIES, (DEFAULT, PAYMENTS))


class TestWhatReachesTheWebhook:
    @pytest.mark.parametrize(
        ("user", "groups", "people", "everyone"),
        [
            (KIRO, (), ["agents-0"], ["agents-0"]),
            (ROGUE, (), ["agents-0"], ["agents-0"]),
            ("anyone", ("ai-agents",), ["agents-0"], ["agents-0"]),
            (ALICE, ("assisted",), ["agents-0"], ["agents-0"]),
            (ALICE, (), ["people"], ["people"]),
            (ADMIN, ("system:masters",), ["people"], ["people"]),
            (DEPLOYER, (), [], ["everyone"]),
            ("system:node:n", (), [], ["everyone"]),
            (NAMESPACE_CONTROLLER, (), [], []),
            (COLLECTOR, (), [], []),
            ("system:kube-controller-manager", (), [], []),
        ],
    )
    def test_a_namespace_under_people_and_one_under_everyone(self, user, groups, people, everyone):
        assert (
            reached(
                configuration(), deleting(user, "namespaces", namespace(labels=PROD), groups=groups)
            )
            == people
        )
        assert (
            reached(
                configuration(),
                deleting(user, "namespaces", namespace("x", {"tier": "gold"}), groups=groups),
            )
            == everyone
        )

    def test_built_in_controllers_never_do_even_where_an_identity_names_them(self):
        everybody = objects.identity("everybody", Subject(SubjectKind.USER, "system:*"))
        built = guards(SITE, (everybody,), (DEFAULT, PAYMENTS, GOLD))
        for user in (NAMESPACE_CONTROLLER, COLLECTOR, "system:kube-controller-manager"):
            assert (
                reached(
                    configuration(built),
                    deleting(user, "namespaces", namespace(labels={"tier": "gold"})),
                )
                == []
            )
        assert reached(configuration(built), deleting(DEPLOYER, "namespaces", namespace())) == [
            "agents-0"
        ]

    @pytest.mark.parametrize(
        "labels",
        [None, {}, {"team": "payments"}, {"tier": "prod"}, {"team": "payments", "tier": "dev"}],
    )
    def test_people_elsewhere_never_do(self, labels):
        assert (
            reached(configuration(), deleting(ALICE, "namespaces", namespace(labels=labels))) == []
        )
        assert reached(configuration(), deleting(KIRO, "namespaces", namespace(labels=labels))) == [
            "agents-0"
        ]

    def test_of_writes_to_a_status_only_the_operators_heartbeat(self):
        """The status itself is written while the webhook is down, too."""
        beats = Ask(
            OPERATOR,
            "UPDATE",
            "protectedenvironments/status",
            object=thing(),
            old=thing(),
            group=GROUP,
            dry_run=True,
        )
        assert reached(configuration(), beats) == ["heartbeat"]
        assert reached(configuration(), replace(beats, dry_run=False)) == []
        assert reached(configuration(), replace(beats, user=ADMIN)) == []

    def test_an_excluded_namespace_is_free_to_people(self):
        assert (
            reached(
                configuration(), deleting(ALICE, "namespaces", namespace("payments-scratch", PROD))
            )
            == []
        )

    @pytest.mark.parametrize(
        ("resource", "group", "place"),
        [
            ("persistentvolumes", "", ""),
            ("customresourcedefinitions", CRDS, ""),
            ("persistentvolumeclaims", "", "anywhere"),
            ("rollouts", "argoproj.io", "anywhere"),
            ("protectedenvironments", GROUP, ""),
            ("agentidentities", GROUP, ""),
            ("reviewers", GROUP, ""),
        ],
    )
    def test_an_agents_deletions(self, resource, group, place):
        ask = deleting(KIRO, resource, thing(spec={}), group=group, namespace=place)
        assert reached(configuration(AGENTS_AND_PEOPLE), ask) == ["agents-0"]

    @pytest.mark.parametrize(
        ("operation", "resource"),
        [
            ("CREATE", "namespaces"),
            ("DELETE", "pods"),
            ("UPDATE", "pods"),
            ("CREATE", "pods/exec"),
            ("DELETE", "secrets"),
        ],
    )
    def test_an_agents_ordinary_writes_never_do(self, operation, resource):
        tree = namespace(labels=PROD)
        ask = Ask(
            KIRO,
            operation,
            resource,
            object=tree,
            old=None if operation == "CREATE" else tree,
            namespace="payments",
        )
        assert reached(configuration(), ask) == []

    @pytest.mark.parametrize(
        "resource", ["clusters.postgresql.cnpg.io", "rabbitmqclusters.rabbitmq.com"]
    )
    def test_known_kinds_that_own_data(self, resource):
        plural, _, group = resource.partition(".")
        for user, level, entries in (
            (KIRO, "Agents", ["agents-0"]),
            (ALICE, "People", ["people-inside"]),
            (ALICE, "Agents", []),
        ):
            ask = deleting(
                user,
                plural,
                thing(uid="u"),
                group=group,
                namespace="n",
                home={LABEL_PROTECTED: level},
            )
            assert reached(configuration(), ask) == entries

    @pytest.mark.parametrize(
        ("spec", "options", "asked"),
        [
            ({"persistentVolumeClaimRetentionPolicy": {"whenDeleted": "Delete"}}, {}, True),
            (
                {"persistentVolumeClaimRetentionPolicy": {"whenDeleted": "Delete"}},
                {"propagationPolicy": "Foreground"},
                True,
            ),
            (
                {"persistentVolumeClaimRetentionPolicy": {"whenDeleted": "Delete"}},
                {"propagationPolicy": "Orphan"},
                False,
            ),
            (
                {
                    "persistentVolumeClaimRetentionPolicy": {
                        "whenDeleted": "Retain",
                        "whenScaled": "Delete",
                    }
                },
                {},
                False,
            ),
            ({}, {}, False),
        ],
    )
    def test_a_stateful_set_that_takes_its_claims_along(self, spec, options, asked):
        """Where environments protect data alone; else each is held."""
        environments = [replace(each, protect=Protect.DATA) for each in (DEFAULT, PAYMENTS)]
        data = configuration(guards(SITE, IDENTITIES, environments))
        ask = deleting(
            KIRO,
            "statefulsets",
            thing(spec=spec, uid="u"),
            group="apps",
            namespace="n",
            options=options,
        )
        assert reached(data, ask) == (["agents-0"] if asked else [])
        assert reached(data, replace(ask, user=ALICE, home={LABEL_PROTECTED: "Agents"})) == []
        assert reached(data, replace(ask, user=ALICE, home={LABEL_PROTECTED: "People"})) == (
            ["people-inside"] if asked else []
        )

    def test_what_the_operator_has_seen_to_own_data(self):
        """Custom kinds as a whole; of everyday kinds single objects, and no rule for such a kind
        while there is none.
        """
        databases, config_maps = (
            GroupResource("example.com", "databases"),
            GroupResource("", "configmaps"),
        )
        seen = Observed(frozenset({databases}), frozenset({(config_maps, "owner")}))
        found = configuration(guards(replace(SITE, observed=seen), IDENTITIES, (DEFAULT,)))
        assert reached(
            found, deleting(KIRO, "databases", thing(uid="any"), group="example.com", namespace="n")
        ) == ["agents-0"]
        owner = deleting(KIRO, "configmaps", thing(uid="owner"), namespace="n")
        assert reached(found, owner) == ["agents-0"]
        assert reached(found, replace(owner, options={"propagationPolicy": "Orphan"})) == []
        assert reached(found, replace(owner, old=thing(uid="other"))) == []
        assert reached(found, replace(owner, user=ALICE)) == []
        assert not any(
            "configmaps" in rule["resources"]
            for rule in configuration().body["webhooks"][0]["rules"]
        )

    @pytest.mark.parametrize(
        ("user", "level", "entries"),
        [
            (ALICE, "People", ["people-inside"]),
            (ALICE, "Everyone", ["people-inside"]),
            (ALICE, "Agents", []),
            (DEPLOYER, "People", []),
            (DEPLOYER, "Everyone", ["everyone-inside"]),
            (KIRO, "Agents", ["agents-0"]),
            (KIRO, "Everyone", ["agents-0"]),
            ("system:serviceaccount:kube-system:pvc-protection-controller", "Everyone", []),
        ],
    )
    @pytest.mark.parametrize(
        ("resource", "group"), [("persistentvolumeclaims", ""), ("rollouts", "argoproj.io")]
    )
    def test_inside_a_namespace_its_level_counts(self, user, level, entries, resource, group):
        if group and user == DEPLOYER:
            entries = []  # no environment for Everyone lists applications
        ask = deleting(
            user, resource, thing(), group=group, namespace="n", home={LABEL_PROTECTED: level}
        )
        assert reached(configuration(), ask) == entries

    @pytest.mark.parametrize("sub", ["", "/status", "/finalize"])
    def test_taking_a_namespace_out_of_its_environment(self, sub):
        before, after = namespace(labels=PROD), namespace(labels={"team": "payments"})
        for user, entries in (
            (KIRO, ["agents-0", *(["agents-data"] if sub else [])]),
            (ALICE, ["people"]),
            (DEPLOYER, []),
            (NAMESPACE_CONTROLLER, []),
        ):
            assert (
                reached(
                    configuration(),
                    Ask(user, "UPDATE", f"namespaces{sub}", object=after, old=before),
                )
                == entries
            )

    @pytest.mark.parametrize("user", [KIRO, ALICE])
    @pytest.mark.parametrize(
        ("before", "after"), [(PROD, PROD), (PROD, {**PROD, "more": "labels"}), ({}, PROD)]
    )
    def test_labels_that_take_it_out_of_none_never_do(self, before, after, user):
        ask = Ask(
            user,
            "UPDATE",
            "namespaces",
            object=namespace(labels=after),
            old=namespace(labels=before),
        )
        assert reached(configuration(), ask) == []

    def test_a_persons_update_that_has_a_controller_delete_what_is_held_from_people(self):
        owner = {"apiVersion": "v1", "kind": "ConfigMap", "name": "mine", "uid": "1"}
        claimed, free = ({"claimRef": {"name": name, "uid": "1"}} for name in ("ledger", "ghost"))

        def asked(user, resource, new, old, **more):
            return reached(
                configuration(), Ask(user, "UPDATE", resource, object=new, old=old, **more)
            )

        inside = {"namespace": "shop", "home": {LABEL_PROTECTED: "People"}}
        home = namespace(labels=PROD)
        for resource, new, old, more, entry in (
            (
                "persistentvolumeclaims",
                thing(ownerReferences=[owner]),
                thing(),
                inside,
                "people-inside",
            ),
            (
                "persistentvolumeclaims/status",
                thing(ownerReferences=[owner]),
                thing(),
                inside,
                "people-inside",
            ),
            (
                "rollouts",
                thing(ownerReferences=[owner]),
                thing(),
                {**inside, "group": "argoproj.io"},
                "people-inside",
            ),
            ("persistentvolumes", thing(spec=free), thing(spec=claimed), {}, "people"),
            (
                "persistentvolumes",
                thing(spec={"persistentVolumeReclaimPolicy": "Delete"}),
                thing(spec={}),
                {},
                "people",
            ),
            ("namespaces/finalize", home, home, {}, "people"),
        ):
            assert asked(ALICE, resource, new, old, **more) == [entry]
            for other in (DEPLOYER, COLLECTOR):
                assert asked(other, resource, new, old, **more) == []
            if "finalize" not in resource:
                assert asked(ALICE, resource, old, old, **more) == []
        elsewhere = {**inside, "home": {LABEL_PROTECTED: "Agents"}}
        assert (
            asked(
                ALICE,
                "persistentvolumeclaims",
                thing(ownerReferences=[owner]),
                thing(),
                **elsewhere,
            )
            == []
        )
        assert asked(ALICE, "namespaces/finalize", namespace(labels={}), namespace(labels={})) == []

    @pytest.mark.parametrize(
        ("policy", "entries"),
        [
            ({"whenScaled": "Delete"}, ["agents-claims"]),
            ({"whenDeleted": "Delete"}, ["agents-claims"]),
            ({"whenScaled": "Retain"}, []),
            (None, []),
        ],
    )
    def test_an_agents_stateful_set_that_says_claims_go(self, policy, entries):
        spec = {"persistentVolumeClaimRetentionPolicy": policy} if policy else {}
        asked = Ask(
            KIRO,
            "CREATE",
            "statefulsets",
            object=thing(spec=spec, labels=MARKED),
            group="apps",
            namespace="shop",
        )
        assert reached(configuration(), asked) == entries
        assert reached(configuration(), replace(asked, user=ALICE)) == []

    def test_an_agents_autoscaler_of_a_stateful_set(self):
        def asked(kind, most=3):
            old = thing(spec={"scaleTargetRef": {"kind": "StatefulSet"}, "maxReplicas": 3})
            new = thing(spec={"scaleTargetRef": {"kind": kind}, "maxReplicas": most}, labels=MARKED)
            first = Ask(
                KIRO,
                "CREATE",
                "horizontalpodautoscalers",
                object=new,
                group="autoscaling",
                namespace="shop",
            )
            found = reached(configuration(), replace(first, operation="UPDATE", old=old))
            assert reached(configuration(), replace(first, user=ALICE)) == []
            return [*reached(configuration(), first), *found]

        assert asked("Deployment") == []
        assert asked("StatefulSet") == ["agents-claims"], "what changes nothing is not asked about"
        assert asked("StatefulSet", 1) == ["agents-claims"] * 2

    def test_an_autoscalers_annotation_scales_too(self):
        """KEDA: autoscaling.keda.sh/paused-replicas."""
        spec = {"scaleTargetRef": {"kind": "StatefulSet", "name": "db"}}
        old, new = (
            thing(spec=spec),
            thing(
                spec=spec, labels=MARKED, annotations={"autoscaling.keda.sh/paused-replicas": "0"}
            ),
        )
        asked = Ask(
            KIRO, "UPDATE", "scaledobjects", object=new, old=old, group="keda.sh", namespace="shop"
        )
        assert reached(configuration(), asked) == ["agents-claims"]

    def test_an_agents_scaling_of_a_stateful_set_to_fewer(self):
        def asked(user, before, after):
            old, new = (
                thing(spec={"replicas": count} if count else {}) for count in (before, after)
            )
            return reached(
                configuration(),
                Ask(
                    user,
                    "UPDATE",
                    "statefulsets/scale",
                    object=new,
                    old=old,
                    group="apps",
                    namespace="shop",
                ),
            )

        assert asked(KIRO, 3, 1) == asked(KIRO, 1, 0) == ["agents-0"]
        assert asked(KIRO, 1, 3) == asked(KIRO, 0, 0) == asked(ALICE, 3, 1) == []

    def test_an_agents_scaling_to_zero(self):
        """The subresource shows no label, and leaves zero out."""

        def asked(user, before, after, sub="/scale", home="shop"):
            old, new = (
                thing(
                    spec={"replicas": count} if count or not sub else {},
                    labels={} if sub else MARKED,
                )
                for count in (before, after)
            )
            ask = Ask(
                user,
                "UPDATE",
                f"deployments{sub}",
                object=new,
                old=old,
                group="apps",
                namespace=home,
            )
            return reached(configuration(AGENTS_ONLY), ask)

        assert asked(KIRO, 3, 0) == ["agents-scaling"]
        assert asked(KIRO, 3, 0, home="kube-system") == ["agents-scaling-system"]
        assert asked(KIRO, 3, 0, sub="") == ["agents-claims"]
        assert (
            asked(KIRO, 3, 1)
            == asked(KIRO, 0, 0)
            == asked(ALICE, 3, 0)
            == asked(KIRO, 3, 1, sub="")
            == []
        )

    def test_a_service_that_gives_up_its_load_balancers_address(self):
        def asked(user, before, after, address="203.0.113.9", **more):
            old, new = (thing(spec={"type": kind}, labels=MARKED) for kind in (before, after))
            old["status"] = {"loadBalancer": {"ingress": [{"ip": address}]} if address else {}}
            return reached(
                configuration(),
                Ask(user, "UPDATE", "services", object=new, old=old, namespace="shop", **more),
            )

        assert asked(KIRO, "LoadBalancer", "ClusterIP") == ["agents-claims"]
        assert asked(ALICE, "LoadBalancer", "ClusterIP", home={LABEL_PROTECTED: "People"}) == [
            "people-inside"
        ]
        assert (
            asked(ALICE, "LoadBalancer", "ClusterIP")
            == asked(DEPLOYER, "LoadBalancer", "ClusterIP")
            == []
        )
        assert (
            asked(KIRO, "LoadBalancer", "LoadBalancer")
            == asked(KIRO, "ClusterIP", "LoadBalancer")
            == []
        )
        assert asked(KIRO, "LoadBalancer", "NodePort", address="") == [], "it never got one"

    def test_nobody_but_agents_is_asked_about_under_agents_alone(self):
        names = [
            entry["name"].partition(".")[0] for entry in configuration(AGENTS_ONLY).body["webhooks"]
        ]
        assert names == [
            "agents-0",
            "agents-claims",
            "agents-scaling",
            "agents-scaling-system",
            "agents-pods",
            "agents-data",
            "agents-escalation",
            "agents-credentials",
            "own",
            "approvals",
            "heartbeat",
        ]


class TestATrialBesideWhatIsEnforced:
    """Without an answer, what only the trial holds back passes.

    Asked twice, the same request would be recorded twice.
    """

    TRIAL = replace(
        DEFAULT,
        meta=Meta("trial"),
        protect_from=ProtectFrom.EVERYONE,
        mode=Mode.AUDIT,
        resources=(GroupResource("example.com", "things"),),
    )
    ENVIRONMENTS = (DEFAULT, PAYMENTS, TRIAL)
    FOUND = configuration(guards(SITE, IDENTITIES, ENVIRONMENTS))
    CLOSED: ClassVar = {
        hook["name"].partition(".")[0]
        for hook in FOUND.body["webhooks"]
        if hook["failurePolicy"] == "Fail"
    }

    def home(self, labels):
        """The label that the operator gives the namespace."""
        return {
            LABEL_PROTECTED: level_of(objects.namespace("shop", labels), self.ENVIRONMENTS) or ""
        }

    @pytest.mark.parametrize(
        ("user", "labels", "entry", "closed"),
        [
            (ALICE, PROD, "people", True),
            (ALICE, {}, "people-trial", False),
            (DEPLOYER, PROD, "everyone-trial", False),
        ],
    )
    def test_a_namespace_and_what_is_in_it(self, user, labels, entry, closed):
        assert reached(self.FOUND, deleting(user, "namespaces", namespace("shop", labels))) == [
            entry
        ]
        claim = deleting(
            user, "persistentvolumeclaims", thing(), namespace="shop", home=self.home(labels)
        )
        assert reached(self.FOUND, claim) == [f"{entry}-inside"]
        assert (entry in self.CLOSED, f"{entry}-inside" in self.CLOSED) == (closed, closed)

    def test_a_kind_that_only_the_trial_lists(self):
        for labels, entry in ((PROD, "people-trial-listed"), ({}, "people-trial-inside")):
            ask = deleting(
                ALICE,
                "things",
                thing(),
                group="example.com",
                namespace="shop",
                home=self.home(labels),
            )
            assert reached(self.FOUND, ask) == [entry]
            assert entry not in self.CLOSED

    def test_leaving_an_environment(self):
        ask = Ask(ALICE, "UPDATE", "namespaces", object=namespace(), old=namespace(labels=PROD))
        assert reached(self.FOUND, ask) == ["people"]

    def test_a_volume_has_no_labels_of_its_namespace(self):
        assert reached(self.FOUND, deleting(ALICE, "persistentvolumes", thing(spec={}))) == [
            "people"
        ]
        assert reached(self.FOUND, deleting(DEPLOYER, "persistentvolumes", thing(spec={}))) == [
            "everyone-trial"
        ]

    def test_settings(self):
        trial = deleting(
            ALICE,
            "protectedenvironments",
            thing(spec={"protectFrom": "Everyone", "mode": "Audit"}),
            group=GROUP,
        )
        identity = deleting(DEPLOYER, "agentidentities", thing(spec={}), group=GROUP)
        assert reached(self.FOUND, trial) == reached(self.FOUND, identity) == ["own-trial"]
        assert reached(self.FOUND, replace(identity, user=ALICE)) == ["own"]
        assert "own-trial" not in self.CLOSED


class TestOurOwnKinds:
    @pytest.mark.parametrize("kind", ["agentidentities", "reviewers", "protectedenvironments"])
    def test_creation_and_change_are_checked_whoever_asks(self, kind):
        for user in (KIRO, ALICE, DEPLOYER, OPERATOR):
            assert reached(
                configuration(), Ask(user, "CREATE", kind, object=thing(spec={"a": 1}), group=GROUP)
            ) == ["own"]
            ask = Ask(
                user,
                "UPDATE",
                kind,
                object=thing(spec={"a": 1}),
                old=thing(spec={"a": 2}),
                group=GROUP,
            )
            assert reached(configuration(), ask) == ["own"]

    def test_what_changes_nothing_passes_while_the_webhook_is_down(self):
        ask = Ask(
            ALICE,
            "UPDATE",
            "reviewers",
            object=thing(spec={"a": 1}, labels={"x": "y"}),
            old=thing(spec={"a": 1}),
            group=GROUP,
        )
        assert reached(configuration(), ask) == []
        assert (
            reached(
                configuration(),
                Ask(
                    OPERATOR, "UPDATE", "reviewers/status", object=thing(), old=thing(), group=GROUP
                ),
            )
            == []
        )

    def test_an_object_without_spec_is_checked_not_an_error(self):
        assert reached(
            configuration(),
            Ask(ALICE, "UPDATE", "reviewers", object=thing(), old=thing(), group=GROUP),
        ) == ["own"]

    @pytest.mark.parametrize(
        ("user", "level", "entries"),
        [
            (ALICE, "Agents", []),
            (ALICE, "People", ["own"]),
            (DEPLOYER, "People", []),
            (DEPLOYER, "Everyone", ["own"]),
            (COLLECTOR, "Everyone", []),
        ],
    )
    def test_deleting_an_environment(self, user, level, entries):
        ask = deleting(
            user, "protectedenvironments", thing(spec={"protectFrom": level}), group=GROUP
        )
        assert reached(configuration(), ask) == entries

    def test_deleting_an_identity_goes_by_the_strictest_environment(self):
        old = thing(spec={})
        assert reached(configuration(), deleting(ALICE, "agentidentities", old, group=GROUP)) == [
            "own"
        ]
        assert (
            reached(
                configuration(AGENTS_ONLY), deleting(ALICE, "agentidentities", old, group=GROUP)
            )
            == []
        )
        assert reached(
            configuration(AGENTS_AND_PEOPLE), deleting(ALICE, "agentidentities", old, group=GROUP)
        ) == ["own"]
        assert (
            reached(
                configuration(AGENTS_AND_PEOPLE),
                deleting(DEPLOYER, "agentidentities", old, group=GROUP),
            )
            == []
        )

    def test_deleting_a_reviewer_is_free_to_people(self):
        assert (
            reached(configuration(), deleting(ALICE, "reviewers", thing(spec={}), group=GROUP))
            == []
        )

    @pytest.mark.parametrize("user", [ALICE, KIRO, DEPLOYER, COLLECTOR])
    def test_every_approval_is_checked(self, user):
        assert reached(
            configuration(), Ask(user, "CREATE", "approvals", object=thing(spec={}), group=GROUP)
        ) == ["approvals"]
