"""The admission policies that deny inside the API server. They protect object metadata, our records
and our own admission objects, and enforce what agents may never do.
"""

from dataclasses import replace

import pytest

from countersign.api.names import (
    ANNOTATION_CREATED_BY,
    ANNOTATION_LOG,
    ANNOTATION_REASON,
    GROUP,
    LABEL_PROTECTED,
)
from countersign.api.types import GroupResource
from countersign.policies.objects import ClusterConfig
from tests.policies._cluster import (
    ADMIN,
    AGENT_LABELS,
    ALICE,
    ALL,
    COLLECTOR,
    CRDS,
    DEFAULT,
    IDENTITIES,
    KIRO,
    NAMESPACE_CONTROLLER,
    OPERATOR,
    POLICIES,
    RBAC,
    ROGUE,
    SITE,
    WEBHOOK,
    build_namespace,
    build_object,
)
from tests.support.admission import (
    SimulatedRequest,
    collect_denials,
    get_served_webhook_configuration,
)
from tests.support.agent_rules import compile_admission_objects

OWNER = {"apiVersion": "v1", "kind": "ConfigMap", "name": "gone", "uid": "1"}
TENANT = {"apiVersion": "capsule.clastix.io/v1beta2", "kind": "Tenant", "name": "t", "uid": "2"}
PROFILE = {"apiVersion": "kubeflow.org/v1", "kind": "Profile", "name": "p", "uid": "3"}


class TestProtectedMetadata:
    @pytest.mark.parametrize("user", [ALICE, KIRO, OPERATOR, COLLECTOR, ADMIN])
    @pytest.mark.parametrize("sub", ["", "/status", "/finalize"])
    def test_adding_an_owner_reference_to_a_namespace_is_denied_for_everybody(self, user, sub):
        ask = SimulatedRequest(
            user,
            "UPDATE",
            f"namespaces{sub}",
            object=build_namespace(ownerReferences=[OWNER]),
            old=build_namespace(),
        )
        assert [
            message
            for message in collect_denials(ALL, ask)
            if "may not get ownerReferences" in message
        ]

    @pytest.mark.parametrize(
        "change", [{"name": "absent"}, {"uid": "9"}, {"kind": "Other"}, {"apiVersion": "v2"}]
    )
    def test_replacing_a_namespaces_owner_reference_is_denied(self, change):
        ask = SimulatedRequest(
            ALICE,
            "UPDATE",
            "namespaces",
            object=build_namespace(ownerReferences=[{**OWNER, **change}]),
            old=build_namespace(ownerReferences=[OWNER]),
        )
        assert collect_denials(ALL, ask)

    def test_existing_namespace_owner_reference_may_stay_or_be_removed(self):
        old = build_namespace(ownerReferences=[OWNER])
        for new in (
            old,
            build_namespace(),
            build_namespace(ownerReferences=[{**OWNER, "blockOwnerDeletion": False}]),
        ):
            assert (
                collect_denials(
                    ALL, SimulatedRequest(COLLECTOR, "UPDATE", "namespaces", object=new, old=old)
                )
                == []
            )

    def test_all_but_agents_may_change_the_api_version_of_a_namespaces_owner(self):
        newer = {**PROFILE, "apiVersion": "kubeflow.org/v2"}
        old = build_namespace(ownerReferences=[PROFILE])
        new = build_namespace(ownerReferences=[newer])
        for user in (ALICE, KIRO):
            request = SimulatedRequest(user, "UPDATE", "namespaces", object=new, old=old)
            assert bool(collect_denials(ALL, request)) == (user == KIRO)
        for other in ({**newer, "uid": "9"}, {**newer, "apiVersion": "other.org/v1"}):
            assert collect_denials(
                ALL,
                SimulatedRequest(
                    ALICE,
                    "UPDATE",
                    "namespaces",
                    object=build_namespace(ownerReferences=[other]),
                    old=old,
                ),
            )

    @pytest.mark.parametrize(
        ("owner", "created", "given"),
        [
            (TENANT, True, True),
            (PROFILE, True, False),
            ({**PROFILE, "apiVersion": "kubeflow.org/v9"}, False, False),
        ],
    )
    def test_third_party_controller_may_own_the_namespaces_that_it_creates(
        self, owner, *, created, given
    ):
        """Owners of the listed kinds may also be added to existing namespaces.

        An owner with an API version that is not served yet would count as deleted once that version
        is served.
        """
        new = build_namespace(ownerReferences=[owner])
        for user in (ALICE, "system:serviceaccount:kubeflow:profiles"):
            assert (
                collect_denials(ALL, SimulatedRequest(user, "CREATE", "namespaces", object=new))
                == []
            ) is created
            assert (
                collect_denials(
                    ALL,
                    SimulatedRequest(
                        user, "UPDATE", "namespaces", object=new, old=build_namespace()
                    ),
                )
                == []
            ) is given
        for operation in ("CREATE", "UPDATE"):
            assert collect_denials(
                ALL,
                SimulatedRequest(KIRO, operation, "namespaces", object=new, old=build_namespace()),
            ), "never for an agent"
            assert collect_denials(
                ALL,
                SimulatedRequest(
                    ALICE, operation, "reviewers", object=new, old=build_namespace(), group=GROUP
                ),
            ), "nor our own kinds"

    def test_denial_names_the_chart_value_that_allows_namespace_owners(self):
        def get_denial_message(user, owner):
            return collect_denials(
                ALL,
                SimulatedRequest(
                    user, "CREATE", "namespaces", object=build_namespace(ownerReferences=[owner])
                ),
            )[0]

        other = {**PROFILE, "apiVersion": "example.com/v1", "kind": "Team"}
        assert get_denial_message(ALICE, other).endswith(
            "the chart's value namespaceOwners: example.com/Team"
        )
        assert "namespaceOwners" not in get_denial_message(ALICE, OWNER), (
            "the value takes no built-in kinds"
        )
        assert "namespaceOwners" not in get_denial_message(KIRO, other)

    @pytest.mark.parametrize(
        "kind",
        ["agentidentities", "reviewers", "protectedenvironments", "changerequests", "approvals"],
    )
    def test_owner_references_on_our_resources_are_denied(self, kind):
        ask = SimulatedRequest(
            ALICE,
            "UPDATE",
            kind,
            object=build_object(ownerReferences=[OWNER]),
            old=build_object(),
            group=GROUP,
        )
        assert [
            message
            for message in collect_denials(ALL, ask)
            if "may not get ownerReferences" in message
        ]

    @pytest.mark.parametrize(
        ("user", "mark", "old", "new", "passes"),
        [
            (OPERATOR, LABEL_PROTECTED, None, "Agents", True),
            (OPERATOR, LABEL_PROTECTED, "People", "Agents", True),
            (OPERATOR, LABEL_PROTECTED, "Everyone", None, True),
            (ALICE, LABEL_PROTECTED, None, "Agents", False),
            (ALICE, LABEL_PROTECTED, "People", "Agents", False),
            (ALICE, LABEL_PROTECTED, "Agents", "Everyone", False),
            (ALICE, LABEL_PROTECTED, "People", None, False),
            (KIRO, LABEL_PROTECTED, "Agents", None, False),
            (KIRO, LABEL_PROTECTED, "Agents", "Agents", True),
            (KIRO, ANNOTATION_CREATED_BY, KIRO, KIRO, True),
            (ALICE, ANNOTATION_CREATED_BY, KIRO, None, False),
            (KIRO, ANNOTATION_CREATED_BY, None, KIRO, False),
            (OPERATOR, ANNOTATION_CREATED_BY, None, KIRO, False),
            (KIRO, ANNOTATION_CREATED_BY, ROGUE, KIRO, False),
        ],
    )
    def test_our_labels_and_annotations_are_validated_after_other_policies_mutate_them(
        self, user, mark, old, new, passes
    ):
        member = "labels" if mark == LABEL_PROTECTED else "annotations"
        before, after = (
            build_namespace(**{member: {mark: value} if value else {}}) for value in (old, new)
        )
        assert (
            collect_denials(
                ALL, SimulatedRequest(user, "UPDATE", "namespaces", object=after, old=before)
            )
            == []
        ) is passes

    def test_created_by_annotation_must_name_the_requester_at_creation(self):
        own, other = (
            build_namespace(annotations={ANNOTATION_CREATED_BY: name}) for name in (KIRO, ALICE)
        )
        assert (
            collect_denials(ALL, SimulatedRequest(KIRO, "CREATE", "namespaces", object=own)) == []
        )
        assert collect_denials(ALL, SimulatedRequest(KIRO, "CREATE", "namespaces", object=other))
        assert collect_denials(ALL, SimulatedRequest(ALICE, "CREATE", "namespaces", object=own))

    def test_without_the_mutating_policy_the_creator_annotation_must_name_the_real_creator(self):
        older = compile_admission_objects(
            ClusterConfig("u", "countersign", "", b"", mutating=False), IDENTITIES, (DEFAULT,)
        )
        own = build_namespace(annotations={ANNOTATION_CREATED_BY: KIRO})
        assert (
            collect_denials(older, SimulatedRequest(KIRO, "CREATE", "namespaces", object=own)) == []
        )
        assert collect_denials(older, SimulatedRequest(ALICE, "CREATE", "namespaces", object=own))


REQUEST_SPEC = {"requester": {"username": KIRO, "agents": ["kiro"]}}


def build_change_request(labels=None, annotations=None, **metadata):
    more = {
        **({"labels": dict(labels)} if labels else {}),
        **({"annotations": dict(annotations)} if annotations else {}),
        **metadata,
    }
    return build_object("r", REQUEST_SPEC, **more)


class TestRecords:
    @pytest.mark.parametrize(
        ("before", "after", "lifted", "passes"),
        [
            ("", "a", "", True),
            ("a", "a", "", True),
            ("a", "", "", False),
            ("a", "b", "", False),
            ("a", "", "b", False),
            ("a", "b", "a", True),
            ("a", "", "a", True),
        ],
    )
    def test_lockdown_cannot_be_removed_from_the_status_until_it_is_marked_as_lifted(
        self, before, after, lifted, passes
    ):
        def build_environment(incident, lifted):
            status = {"lockdown": {"incident": incident}} if incident else {}
            return {
                **build_object("default", {"lockdownLifted": lifted} if lifted else {}),
                "status": status,
            }

        def build_update_request(old, new):
            return collect_denials(
                ALL,
                SimulatedRequest(
                    OPERATOR,
                    "UPDATE",
                    "protectedenvironments/status",
                    object=new,
                    old=old,
                    group=GROUP,
                ),
            )

        assert (
            build_update_request(
                build_environment(before, lifted), build_environment(after, lifted)
            )
            == []
        ) is passes
        if before and before != after:
            assert build_update_request(
                build_environment(before, ""), build_environment(after, before)
            ), "what lifts it is not said in the same breath"

    @pytest.mark.parametrize(("before", "after"), [("a", "b"), ("", "b"), ("a", "")])
    @pytest.mark.parametrize(
        ("outcome", "approvals", "is_frozen"),
        [("Pending", 0, False), ("Pending", 1, True), ("Approved", 0, True), ("Rejected", 0, True)],
    )
    def test_only_a_stored_reason_is_frozen_once_a_reviewer_has_decided(
        self, *, before, after, outcome, approvals, is_frozen
    ):
        status = {"outcome": outcome, "approvals": [{"reviewer": "bob"}] * approvals}
        old, new = (
            build_change_request({}, reason and {ANNOTATION_REASON: reason}) | {"status": status}
            for reason in (before, after)
        )
        ask = SimulatedRequest(KIRO, "UPDATE", "changerequests", object=new, old=old, group=GROUP)
        assert bool(collect_denials(ALL, ask)) is (is_frozen and bool(before))

    @pytest.mark.parametrize(
        ("user", "notes"),
        [
            (ALICE, {ANNOTATION_REASON: "a"}),
            (KIRO, {ANNOTATION_REASON: "x" * 501}),
            (KIRO, {ANNOTATION_REASON: "a", "other": "b"}),
        ],
    )
    def test_late_first_reason_has_the_usual_limits(self, user, notes):
        status = {"status": {"outcome": "Approved"}}
        old = build_change_request() | status
        new = build_change_request({}, notes) | status
        ask = SimulatedRequest(user, "UPDATE", "changerequests", object=new, old=old, group=GROUP)
        assert collect_denials(ALL, ask)

    @pytest.mark.parametrize("reason", ["because", "", None, "x" * 500])
    def test_requester_may_annotate_a_change_request_with_a_reason(self, reason):
        new = build_change_request({}, {} if reason is None else {ANNOTATION_REASON: reason})
        ask = SimulatedRequest(
            KIRO,
            "UPDATE",
            "changerequests",
            object=new,
            old=build_change_request(annotations={ANNOTATION_REASON: "old"}),
            group=GROUP,
        )
        assert collect_denials(ALL, ask) == []

    @pytest.mark.parametrize(
        ("user", "new"),
        [
            (KIRO, build_change_request(annotations={ANNOTATION_REASON: "x" * 501})),
            (KIRO, build_change_request(annotations={ANNOTATION_REASON: "x", "other": "y"})),
            (KIRO, build_change_request(labels={"other": "y"})),
            (KIRO, build_change_request(finalizers=["a/b"])),
            (KIRO, build_object("r", {"requester": {"username": KIRO}, "required": 0})),
            (ALICE, build_change_request(annotations={ANNOTATION_REASON: "x"})),
            (ROGUE, build_change_request(annotations={ANNOTATION_REASON: "x"})),
            (OPERATOR, build_change_request(annotations={ANNOTATION_REASON: "x"})),
        ],
        ids=[
            "long",
            "another annotation",
            "a label",
            "a finalizer",
            "the spec",
            "a human",
            "another agent",
            "the operator",
        ],
    )
    def test_change_request_edits_other_than_the_allowed_annotations_are_denied_for_everybody(
        self, user, new
    ):
        assert collect_denials(
            ALL,
            SimulatedRequest(
                user,
                "UPDATE",
                "changerequests",
                object=new,
                old=build_change_request(),
                group=GROUP,
            ),
        )

    @pytest.mark.parametrize("user", [ALICE, KIRO, OPERATOR, WEBHOOK, ADMIN])
    def test_decision_log_position_annotated_on_a_change_request_is_immutable(self, user):
        old = build_change_request(annotations={ANNOTATION_LOG: "webhook-a/p1:7:0"})
        for notes in ({}, {ANNOTATION_LOG: "webhook-a/p1:6:0"}):
            assert collect_denials(
                ALL,
                SimulatedRequest(
                    user,
                    "UPDATE",
                    "changerequests",
                    object=build_change_request(annotations=notes),
                    old=old,
                    group=GROUP,
                ),
            )

    @pytest.mark.parametrize("user", [ALICE, KIRO, OPERATOR, WEBHOOK])
    def test_approvals_are_immutable(self, user):
        for new in (
            build_change_request({"a": "b"}),
            build_change_request(annotations={"a": "b"}),
            build_object("r", {"decision": "Approve"}),
        ):
            assert collect_denials(
                ALL,
                SimulatedRequest(
                    user, "UPDATE", "approvals", object=new, old=build_change_request(), group=GROUP
                ),
            )


class TestAgents:
    @pytest.mark.parametrize("operation", ["CREATE", "UPDATE", "DELETE", "CONNECT"])
    @pytest.mark.parametrize(
        "resource", ["secrets", "pods/exec", "serviceaccounts/token", "deployments/scale"]
    )
    def test_agents_cannot_write_in_countersigns_namespace(self, operation, resource):
        ask = SimulatedRequest(
            KIRO,
            operation,
            resource,
            object=build_object(),
            old=build_object(),
            namespace="countersign",
        )
        assert collect_denials(ALL, ask)
        assert collect_denials(ALL, replace(ask, namespace="n")) == []
        assert collect_denials(ALL, replace(ask, user=ALICE)) == []

    @pytest.mark.parametrize("sub", ["", "/status", "/finalize"])
    def test_agents_cannot_modify_countersigns_namespace_object(self, sub):
        ours = build_namespace("countersign", {"kubernetes.io/metadata.name": "countersign"})
        ask = SimulatedRequest(
            KIRO, "UPDATE", f"namespaces{sub}", object=ours, old=ours, namespace="countersign"
        )
        assert [message for message in collect_denials(ALL, ask) if "own namespace" in message]
        assert collect_denials(
            ALL, SimulatedRequest(KIRO, "DELETE", "namespaces", old=ours, namespace="countersign")
        )
        assert (
            collect_denials(
                ALL,
                SimulatedRequest(ALICE, "DELETE", "namespaces", old=ours, namespace="countersign"),
            )
            == []
        )

    @pytest.mark.parametrize(
        ("group", "resource"),
        [
            ("", "persistentvolumeclaims"),
            ("apps", "statefulsets"),
            ("postgresql.cnpg.io", "clusters"),
            (CRDS, "customresourcedefinitions"),
        ],
    )
    def test_agents_cannot_add_owner_references_to_existing_objects(self, group, resource):
        """Deleting the new owner would delete the object and all of its dependents."""
        new = build_object(labels=AGENT_LABELS, ownerReferences=[OWNER])
        asked = SimulatedRequest(
            KIRO, "UPDATE", resource, object=new, old=build_object(), group=group
        )
        assert "may not add ownerReferences" in collect_denials(ALL, asked)[0]
        assert (
            "may not add ownerReferences"
            in collect_denials(
                ALL, replace(asked, old=build_object(ownerReferences=[{**OWNER, "uid": "2"}]))
            )[0]
        )
        assert collect_denials(ALL, replace(asked, old=new)) == []
        assert (
            collect_denials(ALL, replace(asked, old=new, object=build_object(labels=AGENT_LABELS)))
            == []
        )
        made = collect_denials(ALL, replace(asked, operation="CREATE", old=None))
        assert made, "what holds data, or runs"
        for user in (ALICE, "system:serviceaccount:kube-system:statefulset-controller"):
            assert collect_denials(ALL, replace(asked, user=user)) == []

    @pytest.mark.parametrize(
        ("group", "resource"),
        [
            ("", "persistentvolumes"),
            ("", "persistentvolumeclaims"),
            ("apps", "statefulsets"),
            (CRDS, "customresourcedefinitions"),
        ],
    )
    def test_agents_cannot_write_the_status_of_objects_that_hold_data(self, group, resource):
        """A status update can also change ownerReferences and finalizers. Provisioners also delete
        the disk of a volume whose phase is Released.
        """
        asked = SimulatedRequest(
            KIRO,
            "UPDATE",
            f"{resource}/status",
            object=build_object(status={"phase": "Released"}),
            old=build_object(),
            group=group,
        )
        assert "may not write the status" in collect_denials(ALL, asked)[0]
        assert (
            collect_denials(
                ALL,
                replace(asked, user="system:serviceaccount:kube-system:persistent-volume-binder"),
            )
            == []
        )

    def test_agents_cannot_write_the_status_of_built_in_kinds_that_an_environment_protects(self):
        listed = tuple(
            GroupResource(group, "things") for group in ("", "networking.k8s.io", "example.com")
        )
        built = compile_admission_objects(SITE, IDENTITIES, (replace(DEFAULT, resources=listed),))
        for kind, held in zip(listed, (True, True, False), strict=True):
            said = collect_denials(
                built,
                SimulatedRequest(
                    KIRO,
                    "UPDATE",
                    "things/status",
                    object=build_object(),
                    old=build_object(),
                    group=kind.group,
                ),
            )
            assert bool(said) is held, kind

    def test_agents_cannot_finalize_a_namespace(self):
        old, new = (
            build_object("team", {"finalizers": ["kubernetes"]}),
            build_object("team", {"finalizers": []}),
        )
        [said] = collect_denials(
            ALL, SimulatedRequest(KIRO, "UPDATE", "namespaces/finalize", object=new, old=old)
        )
        assert "may not finalize namespaces" in said
        assert (
            collect_denials(
                ALL,
                SimulatedRequest(
                    NAMESPACE_CONTROLLER, "UPDATE", "namespaces/finalize", object=new, old=old
                ),
            )
            == []
        )
        assert (
            collect_denials(
                ALL, SimulatedRequest(ALICE, "UPDATE", "namespaces/finalize", object=new, old=old)
            )
            == []
        )
        assert (
            collect_denials(
                ALL, SimulatedRequest(KIRO, "UPDATE", "namespaces", object=new, old=old)
            )
            == []
        )

    @pytest.mark.parametrize(
        ("group", "resource"),
        [
            ("", "namespaces"),
            ("", "persistentvolumes"),
            ("", "persistentvolumeclaims"),
            (CRDS, "customresourcedefinitions"),
        ],
    )
    def test_agents_cannot_remove_finalizers(self, group, resource):
        held = {
            names: build_object(labels=AGENT_LABELS, finalizers=names.split())
            for names in ("", "a", "a b")
        }

        def get_denials(user, before, after):
            return collect_denials(
                ALL,
                SimulatedRequest(
                    user, "UPDATE", resource, object=held[after], old=held[before], group=group
                ),
            )

        for before, after in (("a", ""), ("a b", "a"), ("a b", "")):
            assert "may not remove finalizers" in get_denials(KIRO, before, after)[0]
            assert get_denials(ALICE, before, after) == []
        for before, after in (("", "a"), ("a", "a b"), ("a", "a")):
            assert get_denials(KIRO, before, after) == []

    def test_agents_cannot_remove_the_orphan_finalizer(self):
        """Without the finalizer that `--cascade=orphan` adds, the garbage collector would delete a
        StatefulSet's PVCs.
        """
        held, free = (
            build_object(labels=AGENT_LABELS, finalizers=["orphan", "mine"]),
            build_object(labels=AGENT_LABELS, finalizers=["orphan"]),
        )
        asked = SimulatedRequest(
            KIRO, "UPDATE", "statefulsets", object=free, old=held, group="apps"
        )
        assert collect_denials(ALL, asked) == []
        assert (
            "may not remove finalizers"
            in collect_denials(ALL, replace(asked, object=build_object(labels=AGENT_LABELS)))[0]
        )

    def test_objects_that_hold_data_are_protected_even_without_the_agent_label(self):
        """API servers before 1.36 do not add the label, and a third party's mutating policy that
        runs after ours can remove it.
        """
        old = build_object(spec={"persistentVolumeReclaimPolicy": "Retain"})
        new = build_object(spec={"persistentVolumeReclaimPolicy": "Delete"})
        assert (
            "delete its disk"
            in collect_denials(
                ALL, SimulatedRequest(KIRO, "UPDATE", "persistentvolumes", object=new, old=old)
            )[0]
        )

    def test_agent_policies_are_omitted_when_no_agent_is_registered(self):
        """The one that remains also stops cleanup jobs."""
        names = {each.name for each in compile_admission_objects(SITE, (), (DEFAULT,))}
        assert {name for name in names if "agents" in name} == {"countersign-agents-inside"}


HOOKS, DEFINITIONS = (
    (POLICIES, "validatingwebhookconfigurations"),
    (CRDS, "customresourcedefinitions"),
)
SERVERS, ROLES, BINDINGS = (
    ("apiregistration.k8s.io", "apiservices"),
    (RBAC, "clusterroles"),
    (RBAC, "clusterrolebindings"),
)
OWN_SETTINGS, RECORDS = (
    ("agentidentities", "reviewers", "protectedenvironments"),
    ("changerequests", "approvals"),
)
GARBAGE = (COLLECTOR, "system:kube-controller-manager")


class TestSelfProtection:
    @pytest.mark.parametrize(
        ("operations", "kind", "tree", "refused", "free"),
        [
            (
                "CREATE UPDATE DELETE",
                HOOKS,
                get_served_webhook_configuration(ALL),
                (ALICE, ADMIN, KIRO, ROGUE, WEBHOOK, NAMESPACE_CONTROLLER),
                (OPERATOR,),
            ),
            ("UPDATE", HOOKS, build_object("countersign"), GARBAGE, ()),
            ("DELETE", HOOKS, build_object("countersign"), (), GARBAGE),
            ("DELETE", HOOKS, build_object("countersign-of-another"), (), (ALICE,)),
            (
                "UPDATE DELETE",
                DEFINITIONS,
                build_object(f"approvals.{GROUP}"),
                (ALICE, ADMIN, KIRO, COLLECTOR),
                (OPERATOR,),
            ),
            ("UPDATE DELETE", DEFINITIONS, build_object("things.example.com"), (), (ALICE,)),
            ("CREATE", SERVERS, build_object(f"v1alpha1.{GROUP}"), (), ("system:apiserver",)),
            ("UPDATE", SERVERS, build_object(f"v1alpha1.{GROUP}"), (ALICE, ADMIN, ROGUE), ()),
            ("CREATE", SERVERS, build_object("v1beta1.metrics.k8s.io"), (KIRO,), (ALICE,)),
            ("CREATE DELETE", ROLES, build_object("countersign-operator"), (KIRO,), (ALICE,)),
            (
                "CREATE",
                ROLES,
                build_object("anything", labels={f"{GROUP}/aggregate-to-webhook": "true"}),
                (KIRO,),
                (ALICE,),
            ),
            ("CREATE", BINDINGS, build_object("countersign-webhook"), (KIRO,), (ALICE,)),
            (
                "CREATE DELETE",
                BINDINGS,
                {**build_object("mine"), "roleRef": {"name": "countersign-reviewer"}},
                (KIRO,),
                (ALICE,),
            ),
            (
                "CREATE DELETE",
                (RBAC, "rolebindings"),
                {**build_object("mine"), "roleRef": {"name": "countersign-operator"}},
                (KIRO,),
                (ALICE,),
            ),
            (
                "CREATE DELETE",
                BINDINGS,
                {**build_object("mine"), "roleRef": {"name": "view"}},
                (),
                (KIRO, ALICE),
            ),
            *(
                ("CREATE UPDATE DELETE", (GROUP, kind), build_object(spec={}), (KIRO,), (ALICE,))
                for kind in OWN_SETTINGS
            ),
            (
                "CREATE",
                (GROUP, "changerequests"),
                build_change_request(),
                (ALICE, KIRO, OPERATOR, ADMIN, COLLECTOR),
                (WEBHOOK,),
            ),
            *(
                (
                    "DELETE",
                    (GROUP, kind),
                    build_change_request(),
                    (ALICE, KIRO, WEBHOOK, ADMIN, *GARBAGE),
                    (OPERATOR,),
                )
                for kind in RECORDS
            ),
            *(
                (
                    "UPDATE",
                    (GROUP, kind),
                    build_change_request({"a": "b"}, {"c": "d"}),
                    (),
                    ("system:storage-migrator",),
                )
                for kind in RECORDS
            ),
            *(
                (
                    "UPDATE",
                    (GROUP, f"{kind}/status"),
                    build_object(),
                    (ALICE, KIRO, WEBHOOK, ADMIN),
                    (OPERATOR,),
                )
                for kind in (*OWN_SETTINGS, *RECORDS)
            ),
        ],
    )
    def test_only_authorized_identities_may_write_countersigns_own_objects(
        self, operations, kind, tree, refused, free
    ):
        for operation in operations.split():
            new, old = (
                (None if operation == "DELETE" else tree),
                (None if operation == "CREATE" else tree),
            )
            asked = SimulatedRequest("", operation, kind[1], object=new, old=old, group=kind[0])
            assert [
                user for user in refused if not collect_denials(ALL, replace(asked, user=user))
            ] == []
            assert [user for user in free if collect_denials(ALL, replace(asked, user=user))] == []

    @pytest.mark.parametrize("operation", ["CREATE", "UPDATE"])
    def test_conversion_webhooks_on_our_crds_are_denied(self, operation):
        def build_crd_request(spec):
            tree = build_object(f"reviewers.{GROUP}", spec)
            return collect_denials(
                ALL,
                SimulatedRequest(
                    OPERATOR,
                    operation,
                    "customresourcedefinitions",
                    object=tree,
                    old=tree,
                    group=CRDS,
                ),
            )

        assert build_crd_request({"conversion": {"strategy": "None"}}) == []
        assert (
            "may not have a conversion webhook"
            in build_crd_request({"conversion": {"strategy": "Webhook", "webhook": {}}})[0]
        )

    def test_api_server_may_write_our_crds_status_but_not_owner_references(self):
        old, new = (
            build_object(f"approvals.{GROUP}"),
            build_object(f"approvals.{GROUP}", ownerReferences=[OWNER]),
        )
        path = "customresourcedefinitions/status"
        assert (
            collect_denials(
                ALL,
                SimulatedRequest(
                    "system:apiserver", "UPDATE", path, object=old, old=old, group=CRDS
                ),
            )
            == []
        )
        assert collect_denials(
            ALL, SimulatedRequest(ALICE, "UPDATE", path, object=new, old=old, group=CRDS)
        )
        for user in (ALICE, ADMIN, ROGUE):
            assert collect_denials(
                ALL, SimulatedRequest(user, "UPDATE", path, object=old, old=old, group=CRDS)
            ), "conditions take a kind out of service"

    @pytest.mark.parametrize("operation", ["CREATE", "UPDATE"])
    def test_api_server_itself_cannot_point_our_apiservice_at_another_server(self, operation):
        """The API server registers our APIService under its own username, and a third party's
        mutating policy could alter that write.
        """
        name, group = f"v1alpha1.{GROUP}", "apiregistration.k8s.io"
        for user in ("system:apiserver", OPERATOR):
            local, away = (
                build_object(name, {"group": GROUP}),
                build_object(name, {"group": GROUP, "service": {"name": "x", "namespace": "y"}}),
            )
            assert (
                collect_denials(
                    ALL,
                    SimulatedRequest(
                        user, operation, "apiservices", object=local, old=local, group=group
                    ),
                )
                == []
            )
            assert collect_denials(
                ALL,
                SimulatedRequest(
                    user, operation, "apiservices", object=away, old=local, group=group
                ),
            )
        others = build_object(
            "v1.metrics.example.com", {"service": {"name": "x", "namespace": "y"}}
        )
        assert (
            collect_denials(
                ALL,
                SimulatedRequest(
                    ALICE, operation, "apiservices", object=others, old=others, group=group
                ),
            )
            == []
        )

    def test_owner_references_on_the_operators_cluster_role_are_denied(self):
        old, new = (
            build_object("countersign-operator"),
            build_object("countersign-operator", ownerReferences=[OWNER]),
        )
        for user in (ALICE, ADMIN, OPERATOR, COLLECTOR):
            assert collect_denials(
                ALL,
                SimulatedRequest(user, "UPDATE", "clusterroles", object=new, old=old, group=RBAC),
            )
        assert (
            collect_denials(
                ALL,
                SimulatedRequest(ALICE, "UPDATE", "clusterroles", object=old, old=new, group=RBAC),
            )
            == []
        )
