"""Which requests the compiled webhook configuration matches, checked with a simulation of the API
server's admission (tests/support/admission.py).
"""

from dataclasses import replace
from typing import ClassVar

import pytest

from countersign.api.data_owners import ObservedOwners
from countersign.api.names import GROUP, LABEL_PROTECTED
from countersign.api.protection_levels import compute_namespace_protection_label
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
    AGENT_LABELS,
    AGENTS_ONLY,
    ALICE,
    COLLECTOR,
    CRDS,
    DEFAULT,
    DEPLOYER,
    GOLD,
    IDENTITIES,
    KIRO,
    NAMESPACE_CONTROLLER,
    OPERATOR,
    PAYMENTS,
    PROD,
    ROGUE,
    SITE,
    build_delete_request,
    build_namespace,
    build_object,
    find_webhook_configuration,
)
from tests.support import objects
from tests.support.admission import SimulatedRequest, list_called_webhooks
from tests.support.agent_rules import compile_admission_objects

AGENTS_AND_PEOPLE = compile_admission_objects(SITE, IDENTITIES, (DEFAULT, PAYMENTS))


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
    def test_namespace_deletion_reaches_the_webhook_only_for_users_who_may_need_approval(
        self, user, groups, people, everyone
    ):
        assert (
            list_called_webhooks(
                find_webhook_configuration(),
                build_delete_request(
                    user, "namespaces", build_namespace(labels=PROD), groups=groups
                ),
            )
            == people
        )
        assert (
            list_called_webhooks(
                find_webhook_configuration(),
                build_delete_request(
                    user, "namespaces", build_namespace("x", {"tier": "gold"}), groups=groups
                ),
            )
            == everyone
        )

    def test_built_in_controllers_skip_the_webhook_even_if_an_agent_identity_names_them(self):
        everybody = objects.build_identity("everybody", Subject(SubjectKind.USER, "system:*"))
        built = compile_admission_objects(SITE, (everybody,), (DEFAULT, PAYMENTS, GOLD))
        for user in (NAMESPACE_CONTROLLER, COLLECTOR, "system:kube-controller-manager"):
            assert (
                list_called_webhooks(
                    find_webhook_configuration(built),
                    build_delete_request(
                        user, "namespaces", build_namespace(labels={"tier": "gold"})
                    ),
                )
                == []
            )
        assert list_called_webhooks(
            find_webhook_configuration(built),
            build_delete_request(DEPLOYER, "namespaces", build_namespace()),
        ) == ["agents-0"]

    @pytest.mark.parametrize(
        "labels",
        [None, {}, {"team": "payments"}, {"tier": "prod"}, {"team": "payments", "tier": "dev"}],
    )
    def test_people_skip_the_webhook_in_namespaces_where_they_need_no_approval(self, labels):
        assert (
            list_called_webhooks(
                find_webhook_configuration(),
                build_delete_request(ALICE, "namespaces", build_namespace(labels=labels)),
            )
            == []
        )
        assert list_called_webhooks(
            find_webhook_configuration(),
            build_delete_request(KIRO, "namespaces", build_namespace(labels=labels)),
        ) == ["agents-0"]

    def test_environment_status_writes_skip_the_webhook_except_the_operators_dry_run_probe(self):
        """Real status updates must also succeed while the webhook is down."""
        beats = SimulatedRequest(
            OPERATOR,
            "UPDATE",
            "protectedenvironments/status",
            object=build_object(),
            old=build_object(),
            group=GROUP,
            dry_run=True,
        )
        assert list_called_webhooks(find_webhook_configuration(), beats) == ["heartbeat"]
        assert (
            list_called_webhooks(find_webhook_configuration(), replace(beats, dry_run=False)) == []
        )
        assert list_called_webhooks(find_webhook_configuration(), replace(beats, user=ADMIN)) == []

    def test_people_skip_the_webhook_in_an_excluded_namespace(self):
        assert (
            list_called_webhooks(
                find_webhook_configuration(),
                build_delete_request(
                    ALICE, "namespaces", build_namespace("payments-scratch", PROD)
                ),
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
    def test_agents_deletions_of_protected_kinds_reach_the_webhook(self, resource, group, place):
        ask = build_delete_request(
            KIRO, resource, build_object(spec={}), group=group, namespace=place
        )
        assert list_called_webhooks(find_webhook_configuration(AGENTS_AND_PEOPLE), ask) == [
            "agents-0"
        ]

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
    def test_agents_ordinary_writes_skip_the_webhook(self, operation, resource):
        tree = build_namespace(labels=PROD)
        ask = SimulatedRequest(
            KIRO,
            operation,
            resource,
            object=tree,
            old=None if operation == "CREATE" else tree,
            namespace="payments",
        )
        assert list_called_webhooks(find_webhook_configuration(), ask) == []

    @pytest.mark.parametrize(
        "resource", ["clusters.postgresql.cnpg.io", "rabbitmqclusters.rabbitmq.com"]
    )
    def test_deleting_an_object_of_a_kind_known_to_own_pvcs_reaches_the_webhook(self, resource):
        plural, _, group = resource.partition(".")
        for user, level, entries in (
            (KIRO, "Agents", ["agents-0"]),
            (ALICE, "People", ["people-inside"]),
            (ALICE, "Agents", []),
        ):
            ask = build_delete_request(
                user,
                plural,
                build_object(uid="u"),
                group=group,
                namespace="n",
                home={LABEL_PROTECTED: level},
            )
            assert list_called_webhooks(find_webhook_configuration(), ask) == entries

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
    def test_statefulset_deletion_reaches_the_webhook_if_it_would_delete_pvcs(
        self, spec, options, asked
    ):
        """This applies where environments have `protect: Data`. Otherwise every StatefulSet
        deletion requires approval.
        """
        environments = [replace(each, protect=Protect.DATA) for each in (DEFAULT, PAYMENTS)]
        data = find_webhook_configuration(compile_admission_objects(SITE, IDENTITIES, environments))
        ask = build_delete_request(
            KIRO,
            "statefulsets",
            build_object(spec=spec, uid="u"),
            group="apps",
            namespace="n",
            options=options,
        )
        assert list_called_webhooks(data, ask) == (["agents-0"] if asked else [])
        assert (
            list_called_webhooks(data, replace(ask, user=ALICE, home={LABEL_PROTECTED: "Agents"}))
            == []
        )
        assert list_called_webhooks(
            data, replace(ask, user=ALICE, home={LABEL_PROTECTED: "People"})
        ) == (["people-inside"] if asked else [])

    def test_deleting_an_object_that_was_found_to_own_pvcs_reaches_the_webhook(self):
        """Custom kinds match as a whole. For common built-in kinds only the observed objects match,
        and a kind without such objects gets no rule.
        """
        databases, config_maps = (
            GroupResource("example.com", "databases"),
            GroupResource("", "configmaps"),
        )
        seen = ObservedOwners(frozenset({databases}), frozenset({(config_maps, "owner")}))
        found = find_webhook_configuration(
            compile_admission_objects(replace(SITE, observed=seen), IDENTITIES, (DEFAULT,))
        )
        assert list_called_webhooks(
            found,
            build_delete_request(
                KIRO, "databases", build_object(uid="any"), group="example.com", namespace="n"
            ),
        ) == ["agents-0"]
        owner = build_delete_request(KIRO, "configmaps", build_object(uid="owner"), namespace="n")
        assert list_called_webhooks(found, owner) == ["agents-0"]
        assert (
            list_called_webhooks(found, replace(owner, options={"propagationPolicy": "Orphan"}))
            == []
        )
        assert list_called_webhooks(found, replace(owner, old=build_object(uid="other"))) == []
        assert list_called_webhooks(found, replace(owner, user=ALICE)) == []
        assert not any(
            "configmaps" in rule["resources"]
            for rule in find_webhook_configuration().body["webhooks"][0]["rules"]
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
    def test_namespaces_protection_label_decides_whether_a_deletion_in_it_reaches_the_webhook(
        self, user, level, entries, resource, group
    ):
        if group and user == DEPLOYER:
            entries = []  # no environment with `protectFrom: Everyone` lists applications
        ask = build_delete_request(
            user,
            resource,
            build_object(),
            group=group,
            namespace="n",
            home={LABEL_PROTECTED: level},
        )
        assert list_called_webhooks(find_webhook_configuration(), ask) == entries

    @pytest.mark.parametrize("sub", ["", "/status", "/finalize"])
    def test_relabelling_a_namespace_out_of_its_environment_reaches_the_webhook(self, sub):
        before, after = build_namespace(labels=PROD), build_namespace(labels={"team": "payments"})
        for user, entries in (
            (KIRO, ["agents-0", *(["agents-data"] if sub else [])]),
            (ALICE, ["people"]),
            (DEPLOYER, []),
            (NAMESPACE_CONTROLLER, []),
        ):
            assert (
                list_called_webhooks(
                    find_webhook_configuration(),
                    SimulatedRequest(user, "UPDATE", f"namespaces{sub}", object=after, old=before),
                )
                == entries
            )

    @pytest.mark.parametrize("user", [KIRO, ALICE])
    @pytest.mark.parametrize(
        ("before", "after"), [(PROD, PROD), (PROD, {**PROD, "more": "labels"}), ({}, PROD)]
    )
    def test_relabelling_a_namespace_that_stays_in_all_its_environments_skips_the_webhook(
        self, before, after, user
    ):
        ask = SimulatedRequest(
            user,
            "UPDATE",
            "namespaces",
            object=build_namespace(labels=after),
            old=build_namespace(labels=before),
        )
        assert list_called_webhooks(find_webhook_configuration(), ask) == []

    def test_persons_update_that_makes_a_controller_delete_data_reaches_the_webhook(self):
        owner = {"apiVersion": "v1", "kind": "ConfigMap", "name": "mine", "uid": "1"}
        claimed, free = ({"claimRef": {"name": name, "uid": "1"}} for name in ("ledger", "ghost"))

        def match_update(user, resource, new, old, **more):
            return list_called_webhooks(
                find_webhook_configuration(),
                SimulatedRequest(user, "UPDATE", resource, object=new, old=old, **more),
            )

        inside = {"namespace": "shop", "home": {LABEL_PROTECTED: "People"}}
        home = build_namespace(labels=PROD)
        for resource, new, old, more, entry in (
            (
                "persistentvolumeclaims",
                build_object(ownerReferences=[owner]),
                build_object(),
                inside,
                "people-inside",
            ),
            (
                "persistentvolumeclaims/status",
                build_object(ownerReferences=[owner]),
                build_object(),
                inside,
                "people-inside",
            ),
            (
                "rollouts",
                build_object(ownerReferences=[owner]),
                build_object(),
                {**inside, "group": "argoproj.io"},
                "people-inside",
            ),
            (
                "persistentvolumes",
                build_object(spec=free),
                build_object(spec=claimed),
                {},
                "people",
            ),
            (
                "persistentvolumes",
                build_object(spec={"persistentVolumeReclaimPolicy": "Delete"}),
                build_object(spec={}),
                {},
                "people",
            ),
            ("namespaces/finalize", home, home, {}, "people"),
        ):
            assert match_update(ALICE, resource, new, old, **more) == [entry]
            for other in (DEPLOYER, COLLECTOR):
                assert match_update(other, resource, new, old, **more) == []
            if "finalize" not in resource:
                assert match_update(ALICE, resource, old, old, **more) == []
        elsewhere = {**inside, "home": {LABEL_PROTECTED: "Agents"}}
        assert (
            match_update(
                ALICE,
                "persistentvolumeclaims",
                build_object(ownerReferences=[owner]),
                build_object(),
                **elsewhere,
            )
            == []
        )
        assert (
            match_update(
                ALICE, "namespaces/finalize", build_namespace(labels={}), build_namespace(labels={})
            )
            == []
        )

    @pytest.mark.parametrize(
        ("policy", "entries"),
        [
            ({"whenScaled": "Delete"}, ["agents-claims"]),
            ({"whenDeleted": "Delete"}, ["agents-claims"]),
            ({"whenScaled": "Retain"}, []),
            (None, []),
        ],
    )
    def test_agents_statefulset_with_pvc_deletion_policy_reaches_the_webhook(self, policy, entries):
        spec = {"persistentVolumeClaimRetentionPolicy": policy} if policy else {}
        asked = SimulatedRequest(
            KIRO,
            "CREATE",
            "statefulsets",
            object=build_object(spec=spec, labels=AGENT_LABELS),
            group="apps",
            namespace="shop",
        )
        assert list_called_webhooks(find_webhook_configuration(), asked) == entries
        assert list_called_webhooks(find_webhook_configuration(), replace(asked, user=ALICE)) == []

    def test_agents_autoscaler_for_a_statefulset_reaches_the_webhook(self):
        def match_autoscaler(kind, most=3):
            old = build_object(spec={"scaleTargetRef": {"kind": "StatefulSet"}, "maxReplicas": 3})
            new = build_object(
                spec={"scaleTargetRef": {"kind": kind}, "maxReplicas": most}, labels=AGENT_LABELS
            )
            first = SimulatedRequest(
                KIRO,
                "CREATE",
                "horizontalpodautoscalers",
                object=new,
                group="autoscaling",
                namespace="shop",
            )
            found = list_called_webhooks(
                find_webhook_configuration(), replace(first, operation="UPDATE", old=old)
            )
            assert (
                list_called_webhooks(find_webhook_configuration(), replace(first, user=ALICE)) == []
            )
            return [*list_called_webhooks(find_webhook_configuration(), first), *found]

        assert match_autoscaler("Deployment") == []
        assert match_autoscaler("StatefulSet") == ["agents-claims"], (
            "what changes nothing is not asked about"
        )
        assert match_autoscaler("StatefulSet", 1) == ["agents-claims"] * 2
        assert match_autoscaler("statefulset") == ["agents-claims"] * 2

    def test_agents_change_to_an_autoscalers_annotations_reaches_the_webhook(self):
        """KEDA scales by the annotation autoscaling.keda.sh/paused-replicas."""
        spec = {"scaleTargetRef": {"kind": "StatefulSet", "name": "db"}}
        old, new = (
            build_object(spec=spec),
            build_object(spec=spec, annotations={"autoscaling.keda.sh/paused-replicas": "0"}),
        )
        asked = SimulatedRequest(
            KIRO, "UPDATE", "scaledobjects", object=new, old=old, group="keda.sh", namespace="shop"
        )
        assert list_called_webhooks(find_webhook_configuration(), asked) == ["agents-claims"]
        created = replace(asked, operation="CREATE", old=None)
        assert list_called_webhooks(find_webhook_configuration(), created) == ["agents-claims"]
        relabelled = replace(asked, object=old, old=build_object(spec=spec, labels=PROD))
        assert list_called_webhooks(find_webhook_configuration(), relabelled) == []

    def test_agent_scaling_down_a_statefulset_reaches_the_webhook(self):
        def match_scaling(user, before, after):
            old, new = (
                build_object(spec={"replicas": count} if count else {}) for count in (before, after)
            )
            return list_called_webhooks(
                find_webhook_configuration(),
                SimulatedRequest(
                    user,
                    "UPDATE",
                    "statefulsets/scale",
                    object=new,
                    old=old,
                    group="apps",
                    namespace="shop",
                ),
            )

        assert match_scaling(KIRO, 3, 1) == match_scaling(KIRO, 1, 0) == ["agents-0"]
        assert (
            match_scaling(KIRO, 1, 3)
            == match_scaling(KIRO, 0, 0)
            == match_scaling(ALICE, 3, 1)
            == []
        )

    def test_agent_scaling_to_zero_reaches_the_webhook(self):
        """The scale subresource carries no labels, and omits `replicas` when it is zero."""

        def match_scaling(user, before, after, sub="/scale", home="shop"):
            old, new = (
                build_object(
                    spec={"replicas": count} if count or not sub else {},
                    labels={} if sub else AGENT_LABELS,
                )
                for count in (before, after)
            )
            ask = SimulatedRequest(
                user,
                "UPDATE",
                f"deployments{sub}",
                object=new,
                old=old,
                group="apps",
                namespace=home,
            )
            return list_called_webhooks(find_webhook_configuration(AGENTS_ONLY), ask)

        assert match_scaling(KIRO, 3, 0) == ["agents-scaling"]
        assert match_scaling(KIRO, 3, 0, home="kube-system") == ["agents-scaling-system"]
        assert match_scaling(KIRO, 3, 0, sub="") == ["agents-claims"]
        assert (
            match_scaling(KIRO, 3, 1)
            == match_scaling(KIRO, 0, 0)
            == match_scaling(ALICE, 3, 0)
            == match_scaling(KIRO, 3, 1, sub="")
            == []
        )

    def test_service_update_that_releases_a_load_balancer_reaches_the_webhook(self):
        def match_service_update(user, before, after, address="203.0.113.9", **more):
            old, new = (
                build_object(spec={"type": kind}, labels=AGENT_LABELS) for kind in (before, after)
            )
            old["status"] = {"loadBalancer": {"ingress": [{"ip": address}]} if address else {}}
            return list_called_webhooks(
                find_webhook_configuration(),
                SimulatedRequest(
                    user, "UPDATE", "services", object=new, old=old, namespace="shop", **more
                ),
            )

        assert match_service_update(KIRO, "LoadBalancer", "ClusterIP") == ["agents-claims"]
        assert match_service_update(
            ALICE, "LoadBalancer", "ClusterIP", home={LABEL_PROTECTED: "People"}
        ) == ["people-inside"]
        assert (
            match_service_update(ALICE, "LoadBalancer", "ClusterIP")
            == match_service_update(DEPLOYER, "LoadBalancer", "ClusterIP")
            == []
        )
        assert (
            match_service_update(KIRO, "LoadBalancer", "LoadBalancer")
            == match_service_update(KIRO, "ClusterIP", "LoadBalancer")
            == []
        )
        assert match_service_update(KIRO, "LoadBalancer", "NodePort", address="") == [], (
            "it never got one"
        )

    def test_no_webhook_matches_people_if_only_agents_need_approval(self):
        names = [
            entry["name"].partition(".")[0]
            for entry in find_webhook_configuration(AGENTS_ONLY).body["webhooks"]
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
            "removals",
            "approvals",
            "revocations",
            "heartbeat",
        ]


class TestAuditModeBesideEnforcedEnvironments:
    """If the webhook does not answer, a request that only an Audit-mode environment covers is
    allowed.

    A request must match only one webhook entry, or it would be recorded twice.
    """

    TRIAL = replace(
        DEFAULT,
        meta=Meta("trial"),
        protect_from=ProtectFrom.EVERYONE,
        mode=Mode.AUDIT,
        resources=(GroupResource("example.com", "things"),),
    )
    ENVIRONMENTS = (DEFAULT, PAYMENTS, TRIAL)
    FOUND = find_webhook_configuration(compile_admission_objects(SITE, IDENTITIES, ENVIRONMENTS))
    CLOSED: ClassVar = {
        hook["name"].partition(".")[0]
        for hook in FOUND.body["webhooks"]
        if hook["failurePolicy"] == "Fail"
    }

    def build_namespace_labels(self, labels):
        """Adds the protection label that the operator would give this namespace."""
        return {
            LABEL_PROTECTED: compute_namespace_protection_label(
                objects.build_namespace("shop", labels), self.ENVIRONMENTS
            )
            or ""
        }

    @pytest.mark.parametrize(
        ("user", "labels", "entry", "closed"),
        [
            (ALICE, PROD, "people", True),
            (ALICE, {}, "people-trial", False),
            (DEPLOYER, PROD, "everyone-trial", False),
        ],
    )
    def test_webhook_fails_closed_for_a_namespace_and_its_contents_only_in_enforce_mode(
        self, user, labels, entry, closed
    ):
        assert list_called_webhooks(
            self.FOUND, build_delete_request(user, "namespaces", build_namespace("shop", labels))
        ) == [entry]
        claim = build_delete_request(
            user,
            "persistentvolumeclaims",
            build_object(),
            namespace="shop",
            home=self.build_namespace_labels(labels),
        )
        assert list_called_webhooks(self.FOUND, claim) == [f"{entry}-inside"]
        assert (entry in self.CLOSED, f"{entry}-inside" in self.CLOSED) == (closed, closed)

    def test_webhook_fails_open_for_a_kind_that_only_an_audit_mode_environment_lists(self):
        for labels, entry in ((PROD, "people-trial-listed"), ({}, "people-trial-inside")):
            ask = build_delete_request(
                ALICE,
                "things",
                build_object(),
                group="example.com",
                namespace="shop",
                home=self.build_namespace_labels(labels),
            )
            assert list_called_webhooks(self.FOUND, ask) == [entry]
            assert entry not in self.CLOSED

    def test_relabelling_a_namespace_out_of_an_environment_fails_closed_only_in_enforce_mode(self):
        ask = SimulatedRequest(
            ALICE,
            "UPDATE",
            "namespaces",
            object=build_namespace(),
            old=build_namespace(labels=PROD),
        )
        assert list_called_webhooks(self.FOUND, ask) == ["people"]

    def test_persistent_volume_deletion_reaches_the_webhook_regardless_of_namespace_labels(self):
        assert list_called_webhooks(
            self.FOUND, build_delete_request(ALICE, "persistentvolumes", build_object(spec={}))
        ) == ["people"]
        assert list_called_webhooks(
            self.FOUND, build_delete_request(DEPLOYER, "persistentvolumes", build_object(spec={}))
        ) == ["everyone-trial"]

    def test_custom_resource_deletions_covered_only_by_audit_mode_fail_open(self):
        trial = build_delete_request(
            ALICE,
            "protectedenvironments",
            build_object(spec={"protectFrom": "Everyone", "mode": "Audit"}),
            group=GROUP,
        )
        identity = build_delete_request(
            DEPLOYER, "agentidentities", build_object(spec={}), group=GROUP
        )
        assert (
            list_called_webhooks(self.FOUND, trial)
            == list_called_webhooks(self.FOUND, identity)
            == ["own-trial"]
        )
        assert list_called_webhooks(self.FOUND, replace(identity, user=ALICE)) == ["own"]
        assert "own-trial" not in self.CLOSED


class TestOurCustomResources:
    @pytest.mark.parametrize("kind", ["agentidentities", "reviewers", "protectedenvironments"])
    def test_creating_or_updating_our_resources_reaches_the_webhook_for_everybody(self, kind):
        for user in (KIRO, ALICE, DEPLOYER, OPERATOR):
            assert list_called_webhooks(
                find_webhook_configuration(),
                SimulatedRequest(
                    user, "CREATE", kind, object=build_object(spec={"a": 1}), group=GROUP
                ),
            ) == ["own"]
            ask = SimulatedRequest(
                user,
                "UPDATE",
                kind,
                object=build_object(spec={"a": 1}),
                old=build_object(spec={"a": 2}),
                group=GROUP,
            )
            assert list_called_webhooks(find_webhook_configuration(), ask) == ["own"]

    @pytest.mark.parametrize("kind", ["agentidentities", "reviewers", "protectedenvironments"])
    def test_removal_is_only_logged_unless_it_is_a_dry_run_or_an_agent_or_controller_asks(
        self, kind
    ):
        def route(user, **more):
            old = build_object(spec={"protectFrom": "Agents"})
            ask = build_delete_request(user, kind, old, group=GROUP, **more)
            return list_called_webhooks(find_webhook_configuration(AGENTS_ONLY), ask)

        assert route(ALICE) == route(DEPLOYER) == ["removals"]
        assert route(ALICE, dry_run=True) == route(COLLECTOR) == []
        assert route(KIRO) == ["agents-0"]

    def test_removal_of_an_audited_environment_that_has_no_entry_yet_is_logged(self):
        old = build_object(spec={"protectFrom": "People", "mode": "Audit"})
        ask = build_delete_request(ALICE, "protectedenvironments", old, group=GROUP)
        assert list_called_webhooks(find_webhook_configuration(AGENTS_ONLY), ask) == ["removals"]

    def test_no_op_update_of_our_resources_skips_the_webhook(self):
        ask = SimulatedRequest(
            ALICE,
            "UPDATE",
            "reviewers",
            object=build_object(spec={"a": 1}, labels={"x": "y"}),
            old=build_object(spec={"a": 1}),
            group=GROUP,
        )
        assert list_called_webhooks(find_webhook_configuration(), ask) == []
        assert (
            list_called_webhooks(
                find_webhook_configuration(),
                SimulatedRequest(
                    OPERATOR,
                    "UPDATE",
                    "reviewers/status",
                    object=build_object(),
                    old=build_object(),
                    group=GROUP,
                ),
            )
            == []
        )

    def test_resource_without_spec_reaches_the_webhook_without_a_cel_error(self):
        assert list_called_webhooks(
            find_webhook_configuration(),
            SimulatedRequest(
                ALICE, "UPDATE", "reviewers", object=build_object(), old=build_object(), group=GROUP
            ),
        ) == ["own"]

    @pytest.mark.parametrize(
        ("user", "level", "entries"),
        [
            (ALICE, "Agents", ["removals"]),
            (ALICE, "People", ["own"]),
            (DEPLOYER, "People", ["removals"]),
            (DEPLOYER, "Everyone", ["own"]),
            (COLLECTOR, "Everyone", []),
        ],
    )
    def test_deleting_an_environment_fails_closed_for_the_users_that_it_restricts(
        self, user, level, entries
    ):
        ask = build_delete_request(
            user, "protectedenvironments", build_object(spec={"protectFrom": level}), group=GROUP
        )
        assert list_called_webhooks(find_webhook_configuration(), ask) == entries

    def test_strictest_environment_decides_whose_agent_identity_deletions_fail_closed(self):
        old = build_object(spec={})
        assert list_called_webhooks(
            find_webhook_configuration(),
            build_delete_request(ALICE, "agentidentities", old, group=GROUP),
        ) == ["own"]
        assert list_called_webhooks(
            find_webhook_configuration(AGENTS_ONLY),
            build_delete_request(ALICE, "agentidentities", old, group=GROUP),
        ) == ["removals"]
        assert list_called_webhooks(
            find_webhook_configuration(AGENTS_AND_PEOPLE),
            build_delete_request(ALICE, "agentidentities", old, group=GROUP),
        ) == ["own"]
        assert list_called_webhooks(
            find_webhook_configuration(AGENTS_AND_PEOPLE),
            build_delete_request(DEPLOYER, "agentidentities", old, group=GROUP),
        ) == ["removals"]

    def test_person_deleting_a_reviewer_is_only_logged_in_any_environment(self):
        ask = build_delete_request(ALICE, "reviewers", build_object(spec={}), group=GROUP)
        assert list_called_webhooks(find_webhook_configuration(), ask) == ["removals"]

    @pytest.mark.parametrize("user", [ALICE, KIRO, DEPLOYER, COLLECTOR])
    def test_every_new_approval_reaches_the_webhook(self, user):
        assert list_called_webhooks(
            find_webhook_configuration(),
            SimulatedRequest(
                user, "CREATE", "approvals", object=build_object(spec={}), group=GROUP
            ),
        ) == ["approvals"]
