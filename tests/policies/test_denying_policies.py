"""The policies that refuse in the API server's own process: protected metadata, records, what
agents never do, and the guards themselves.
"""

from dataclasses import replace

import pytest

from countersign.api.names import (
    ANNOTATION_CREATED_BY,
    ANNOTATION_LOG,
    ANNOTATION_REASON,
    GROUP,
    LABEL_AGENT,
    LABEL_PROTECTED,
)
from countersign.api.types import GroupResource
from countersign.policies.objects import Site
from tests.policies._cluster import (
    ADMIN,
    ALICE,
    ALL,
    COLLECTOR,
    CRDS,
    DEFAULT,
    IDENTITIES,
    KIRO,
    MARKED,
    NAMESPACE_CONTROLLER,
    OPERATOR,
    POLICIES,
    RBAC,
    ROGUE,
    SITE,
    WEBHOOK,
    namespace,
    thing,
)
from tests.support.admission import Ask, as_served, refusals
from tests.support.agent_rules import guards

OWNER = {"apiVersion": "v1", "kind": "ConfigMap", "name": "gone", "uid": "1"}
TENANT = {"apiVersion": "capsule.clastix.io/v1beta2", "kind": "Tenant", "name": "t", "uid": "2"}
PROFILE = {"apiVersion": "kubeflow.org/v1", "kind": "Profile", "name": "p", "uid": "3"}


class TestLaundering:
    @pytest.mark.parametrize("user", [ALICE, KIRO, OPERATOR, COLLECTOR, ADMIN])
    @pytest.mark.parametrize("sub", ["", "/status", "/finalize"])
    def test_nobody_gives_a_namespace_an_owner(self, user, sub):
        ask = Ask(
            user,
            "UPDATE",
            f"namespaces{sub}",
            object=namespace(ownerReferences=[OWNER]),
            old=namespace(),
        )
        assert [
            message for message in refusals(ALL, ask) if "may not get ownerReferences" in message
        ]

    @pytest.mark.parametrize(
        "change", [{"name": "absent"}, {"uid": "9"}, {"kind": "Other"}, {"apiVersion": "v2"}]
    )
    def test_nor_another_in_its_place(self, change):
        ask = Ask(
            ALICE,
            "UPDATE",
            "namespaces",
            object=namespace(ownerReferences=[{**OWNER, **change}]),
            old=namespace(ownerReferences=[OWNER]),
        )
        assert refusals(ALL, ask)

    def test_what_is_there_may_stay_and_go(self):
        old = namespace(ownerReferences=[OWNER])
        for new in (
            old,
            namespace(),
            namespace(ownerReferences=[{**OWNER, "blockOwnerDeletion": False}]),
        ):
            assert refusals(ALL, Ask(COLLECTOR, "UPDATE", "namespaces", object=new, old=old)) == []

    def test_the_same_owner_in_another_version_of_its_api(self):
        newer = {**PROFILE, "apiVersion": "kubeflow.org/v2"}
        old = namespace(ownerReferences=[PROFILE])
        for user in (ALICE, KIRO):
            assert (
                refusals(
                    ALL,
                    Ask(
                        user,
                        "UPDATE",
                        "namespaces",
                        object=namespace(ownerReferences=[newer]),
                        old=old,
                    ),
                )
                == []
            )
        for other in ({**newer, "uid": "9"}, {**newer, "apiVersion": "other.org/v1"}):
            assert refusals(
                ALL,
                Ask(
                    ALICE,
                    "UPDATE",
                    "namespaces",
                    object=namespace(ownerReferences=[other]),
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
    def test_a_controller_of_somebodys_owns_the_namespaces_that_it_makes(
        self, owner, *, created, given
    ):
        """Those of the listed kinds also what is there.

        Of a version that nobody serves yet an owner would count as gone once it is.
        """
        new = namespace(ownerReferences=[owner])
        for user in (ALICE, "system:serviceaccount:kubeflow:profiles"):
            assert (refusals(ALL, Ask(user, "CREATE", "namespaces", object=new)) == []) is created
            assert (
                refusals(ALL, Ask(user, "UPDATE", "namespaces", object=new, old=namespace())) == []
            ) is given
        for operation in ("CREATE", "UPDATE"):
            assert refusals(ALL, Ask(KIRO, operation, "namespaces", object=new, old=namespace())), (
                "never for an agent"
            )
            assert refusals(
                ALL, Ask(ALICE, operation, "reviewers", object=new, old=namespace(), group=GROUP)
            ), "nor our own kinds"

    def test_the_refusal_names_the_value_that_lets_a_controller_own_namespaces(self):
        def said(user, owner):
            return refusals(
                ALL, Ask(user, "CREATE", "namespaces", object=namespace(ownerReferences=[owner]))
            )[0]

        other = {**PROFILE, "apiVersion": "example.com/v1", "kind": "Team"}
        assert said(ALICE, other).endswith("the chart's value namespaceOwners: example.com/Team")
        assert "namespaceOwners" not in said(ALICE, OWNER), "the value takes no built-in kinds"
        assert "namespaceOwners" not in said(KIRO, other)

    @pytest.mark.parametrize(
        "kind",
        ["agentidentities", "reviewers", "protectedenvironments", "changerequests", "approvals"],
    )
    def test_nor_our_own_kinds(self, kind):
        ask = Ask(
            ALICE, "UPDATE", kind, object=thing(ownerReferences=[OWNER]), old=thing(), group=GROUP
        )
        assert [
            message for message in refusals(ALL, ask) if "may not get ownerReferences" in message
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
    def test_our_marks_whatever_a_policy_makes_of_them(self, user, mark, old, new, passes):
        member = "labels" if mark == LABEL_PROTECTED else "annotations"
        before, after = (
            namespace(**{member: {mark: value} if value else {}}) for value in (old, new)
        )
        assert (
            refusals(ALL, Ask(user, "UPDATE", "namespaces", object=after, old=before)) == []
        ) is passes

    def test_created_by_is_ones_own_at_creation(self):
        own, other = (
            namespace(annotations={ANNOTATION_CREATED_BY: name}) for name in (KIRO, ALICE)
        )
        assert refusals(ALL, Ask(KIRO, "CREATE", "namespaces", object=own)) == []
        assert refusals(ALL, Ask(KIRO, "CREATE", "namespaces", object=other))
        assert refusals(ALL, Ask(ALICE, "CREATE", "namespaces", object=own))

    def test_without_the_mutating_policy_only_the_true_creator_is_accepted(self):
        older = guards(Site("u", "countersign", "", b"", mutating=False), IDENTITIES, (DEFAULT,))
        own = namespace(annotations={ANNOTATION_CREATED_BY: KIRO})
        assert refusals(older, Ask(KIRO, "CREATE", "namespaces", object=own)) == []
        assert refusals(older, Ask(ALICE, "CREATE", "namespaces", object=own))


REQUEST_SPEC = {"requester": {"username": KIRO}}


def request_object(labels=None, notes=None, **metadata):
    more = {
        **({"labels": dict(labels)} if labels else {}),
        **({"annotations": dict(notes)} if notes else {}),
        **metadata,
    }
    return thing("r", REQUEST_SPEC, **more)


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
    def test_a_lockdown_stands_until_it_is_lifted(self, before, after, lifted, passes):
        def tree(incident, lifted):
            status = {"lockdown": {"incident": incident}} if incident else {}
            return {
                **thing("default", {"lockdownLifted": lifted} if lifted else {}),
                "status": status,
            }

        def asked(old, new):
            return refusals(
                ALL,
                Ask(
                    OPERATOR,
                    "UPDATE",
                    "protectedenvironments/status",
                    object=new,
                    old=old,
                    group=GROUP,
                ),
            )

        assert (asked(tree(before, lifted), tree(after, lifted)) == []) is passes
        if before and before != after:
            assert asked(tree(before, ""), tree(after, before)), (
                "what lifts it is not said in the same breath"
            )

    @pytest.mark.parametrize("reason", ["because", "", None, "x" * 500])
    def test_the_requester_says_why(self, reason):
        new = request_object(
            {LABEL_AGENT: "kiro"}, {} if reason is None else {ANNOTATION_REASON: reason}
        )
        ask = Ask(
            KIRO,
            "UPDATE",
            "changerequests",
            object=new,
            old=request_object(notes={ANNOTATION_REASON: "old"}),
            group=GROUP,
        )
        assert refusals(ALL, ask) == []

    @pytest.mark.parametrize(
        ("user", "new"),
        [
            (KIRO, request_object(notes={ANNOTATION_REASON: "x" * 501})),
            (KIRO, request_object(notes={ANNOTATION_REASON: "x", "other": "y"})),
            (KIRO, request_object(labels={"other": "y"})),
            (KIRO, request_object(finalizers=["a/b"])),
            (KIRO, thing("r", {"requester": {"username": KIRO}, "required": 0})),
            (ALICE, request_object(notes={ANNOTATION_REASON: "x"})),
            (ROGUE, request_object(notes={ANNOTATION_REASON: "x"})),
            (OPERATOR, request_object(notes={ANNOTATION_REASON: "x"})),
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
    def test_and_nothing_else_is_written_by_anybody(self, user, new):
        assert refusals(
            ALL,
            Ask(user, "UPDATE", "changerequests", object=new, old=request_object(), group=GROUP),
        )

    @pytest.mark.parametrize("user", [ALICE, KIRO, OPERATOR, WEBHOOK, ADMIN])
    def test_a_witness_of_the_decision_log_stays_as_it_was(self, user):
        old = request_object(notes={ANNOTATION_LOG: "webhook-a/p1:7:0"})
        for notes in ({}, {ANNOTATION_LOG: "webhook-a/p1:6:0"}):
            assert refusals(
                ALL,
                Ask(
                    user,
                    "UPDATE",
                    "changerequests",
                    object=request_object(notes=notes),
                    old=old,
                    group=GROUP,
                ),
            )

    @pytest.mark.parametrize("user", [ALICE, KIRO, OPERATOR, WEBHOOK])
    def test_approvals_never_change(self, user):
        for new in (
            request_object({"a": "b"}),
            request_object(notes={"a": "b"}),
            thing("r", {"decision": "Approve"}),
        ):
            assert refusals(
                ALL, Ask(user, "UPDATE", "approvals", object=new, old=request_object(), group=GROUP)
            )


class TestAgents:
    @pytest.mark.parametrize("operation", ["CREATE", "UPDATE", "DELETE", "CONNECT"])
    @pytest.mark.parametrize(
        "resource", ["secrets", "pods/exec", "serviceaccounts/token", "deployments/scale"]
    )
    def test_write_nothing_in_our_namespace(self, operation, resource):
        ask = Ask(KIRO, operation, resource, object=thing(), old=thing(), namespace="countersign")
        assert refusals(ALL, ask)
        assert refusals(ALL, replace(ask, namespace="n")) == []
        assert refusals(ALL, replace(ask, user=ALICE)) == []

    @pytest.mark.parametrize("sub", ["", "/status", "/finalize"])
    def test_nor_our_namespace_itself(self, sub):
        ours = namespace("countersign", {"kubernetes.io/metadata.name": "countersign"})
        ask = Ask(
            KIRO, "UPDATE", f"namespaces{sub}", object=ours, old=ours, namespace="countersign"
        )
        assert [message for message in refusals(ALL, ask) if "own namespace" in message]
        assert refusals(ALL, Ask(KIRO, "DELETE", "namespaces", old=ours, namespace="countersign"))
        assert (
            refusals(ALL, Ask(ALICE, "DELETE", "namespaces", old=ours, namespace="countersign"))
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
    def test_give_nothing_that_exists_an_owner(self, group, resource):
        """Deleting the owner would delete it, and what it owns."""
        new = thing(labels=MARKED, ownerReferences=[OWNER])
        asked = Ask(KIRO, "UPDATE", resource, object=new, old=thing(), group=group)
        assert "may not add ownerReferences" in refusals(ALL, asked)[0]
        assert (
            "may not add ownerReferences"
            in refusals(ALL, replace(asked, old=thing(ownerReferences=[{**OWNER, "uid": "2"}])))[0]
        )
        assert refusals(ALL, replace(asked, old=new)) == []
        assert refusals(ALL, replace(asked, old=new, object=thing(labels=MARKED))) == []
        made = refusals(ALL, replace(asked, operation="CREATE", old=None))
        assert bool(made) is (
            resource in ("persistentvolumeclaims", "customresourcedefinitions")
        ), "what holds data itself"
        for user in (ALICE, "system:serviceaccount:kube-system:statefulset-controller"):
            assert refusals(ALL, replace(asked, user=user)) == []

    @pytest.mark.parametrize(
        ("group", "resource"),
        [
            ("", "persistentvolumes"),
            ("", "persistentvolumeclaims"),
            ("apps", "statefulsets"),
            (CRDS, "customresourcedefinitions"),
        ],
    )
    def test_write_no_status_of_what_holds_data(self, group, resource):
        """It takes owners and finalizers, and provisioners delete the disk of a volume that is said
        to be Released.
        """
        asked = Ask(
            KIRO,
            "UPDATE",
            f"{resource}/status",
            object=thing(status={"phase": "Released"}),
            old=thing(),
            group=group,
        )
        assert "may not write the status" in refusals(ALL, asked)[0]
        assert (
            refusals(
                ALL,
                replace(asked, user="system:serviceaccount:kube-system:persistent-volume-binder"),
            )
            == []
        )

    def test_nor_of_kubernetes_own_kinds_that_are_listed(self):
        listed = tuple(
            GroupResource(group, "things") for group in ("", "networking.k8s.io", "example.com")
        )
        built = guards(SITE, IDENTITIES, (replace(DEFAULT, resources=listed),))
        for kind, held in zip(listed, (True, True, False), strict=True):
            said = refusals(
                built,
                Ask(KIRO, "UPDATE", "things/status", object=thing(), old=thing(), group=kind.group),
            )
            assert bool(said) is held, kind

    def test_finalize_no_namespace(self):
        old, new = thing("team", {"finalizers": ["kubernetes"]}), thing("team", {"finalizers": []})
        [said] = refusals(ALL, Ask(KIRO, "UPDATE", "namespaces/finalize", object=new, old=old))
        assert "may not finalize namespaces" in said
        assert (
            refusals(
                ALL, Ask(NAMESPACE_CONTROLLER, "UPDATE", "namespaces/finalize", object=new, old=old)
            )
            == []
        )
        assert refusals(ALL, Ask(ALICE, "UPDATE", "namespaces/finalize", object=new, old=old)) == []
        assert refusals(ALL, Ask(KIRO, "UPDATE", "namespaces", object=new, old=old)) == []

    @pytest.mark.parametrize(
        ("group", "resource"),
        [
            ("", "namespaces"),
            ("", "persistentvolumes"),
            ("", "persistentvolumeclaims"),
            (CRDS, "customresourcedefinitions"),
        ],
    )
    def test_take_no_finalizers(self, group, resource):
        held = {names: thing(labels=MARKED, finalizers=names.split()) for names in ("", "a", "a b")}

        def said(user, before, after):
            return refusals(
                ALL,
                Ask(user, "UPDATE", resource, object=held[after], old=held[before], group=group),
            )

        for before, after in (("a", ""), ("a b", "a"), ("a b", "")):
            assert "may not remove finalizers" in said(KIRO, before, after)[0]
            assert said(ALICE, before, after) == []
        for before, after in (("", "a"), ("a", "a b"), ("a", "a")):
            assert said(KIRO, before, after) == []

    def test_nor_the_one_that_spares_dependants(self):
        """After `--cascade=orphan`, the garbage collector would delete a StatefulSet's claims."""
        held, free = (
            thing(labels=MARKED, finalizers=["orphan", "mine"]),
            thing(labels=MARKED, finalizers=["orphan"]),
        )
        asked = Ask(KIRO, "UPDATE", "statefulsets", object=free, old=held, group="apps")
        assert refusals(ALL, asked) == []
        assert (
            "may not remove finalizers"
            in refusals(ALL, replace(asked, object=thing(labels=MARKED)))[0]
        )

    def test_what_holds_data_is_guarded_without_our_label(self):
        """API servers before 1.36 do not put it on, nor does it stay where somebody's policy takes
        it away last.
        """
        old = thing(spec={"persistentVolumeReclaimPolicy": "Retain"})
        new = thing(spec={"persistentVolumeReclaimPolicy": "Delete"})
        assert (
            "delete its disk"
            in refusals(ALL, Ask(KIRO, "UPDATE", "persistentvolumes", object=new, old=old))[0]
        )

    def test_without_agents_there_is_no_such_policy(self):
        assert not [guard for guard in guards(SITE, (), (DEFAULT,)) if "agents" in guard.name]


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


class TestGuardsGuardEachOther:
    @pytest.mark.parametrize(
        ("operations", "kind", "tree", "refused", "free"),
        [
            (
                "CREATE UPDATE DELETE",
                HOOKS,
                as_served(ALL),
                (ALICE, ADMIN, KIRO, ROGUE, WEBHOOK, NAMESPACE_CONTROLLER),
                (OPERATOR,),
            ),
            ("UPDATE", HOOKS, thing("countersign"), GARBAGE, ()),
            ("DELETE", HOOKS, thing("countersign"), (), GARBAGE),
            ("DELETE", HOOKS, thing("countersign-of-another"), (), (ALICE,)),
            (
                "UPDATE DELETE",
                DEFINITIONS,
                thing(f"approvals.{GROUP}"),
                (ALICE, ADMIN, KIRO, COLLECTOR),
                (OPERATOR,),
            ),
            ("UPDATE DELETE", DEFINITIONS, thing("things.example.com"), (), (ALICE,)),
            ("CREATE", SERVERS, thing(f"v1alpha1.{GROUP}"), (), ("system:apiserver",)),
            ("UPDATE", SERVERS, thing(f"v1alpha1.{GROUP}"), (ALICE, ADMIN, ROGUE), ()),
            ("CREATE", SERVERS, thing("v1beta1.metrics.k8s.io"), (KIRO,), (ALICE,)),
            ("CREATE DELETE", ROLES, thing("countersign-operator"), (KIRO,), (ALICE,)),
            (
                "CREATE",
                ROLES,
                thing("anything", labels={f"{GROUP}/aggregate-to-webhook": "true"}),
                (KIRO,),
                (ALICE,),
            ),
            ("CREATE", BINDINGS, thing("countersign-webhook"), (KIRO,), (ALICE,)),
            (
                "CREATE",
                BINDINGS,
                {**thing("mine"), "roleRef": {"name": "countersign-reviewer"}},
                (KIRO,),
                (ALICE,),
            ),
            (
                "CREATE",
                (RBAC, "rolebindings"),
                {**thing("mine"), "roleRef": {"name": "countersign-operator"}},
                (KIRO,),
                (ALICE,),
            ),
            ("CREATE", BINDINGS, {**thing("mine"), "roleRef": {"name": "view"}}, (), (KIRO, ALICE)),
            *(
                ("CREATE UPDATE DELETE", (GROUP, kind), thing(spec={}), (KIRO,), (ALICE,))
                for kind in OWN_SETTINGS
            ),
            (
                "CREATE",
                (GROUP, "changerequests"),
                request_object(),
                (ALICE, KIRO, OPERATOR, ADMIN, COLLECTOR),
                (WEBHOOK,),
            ),
            *(
                (
                    "DELETE",
                    (GROUP, kind),
                    request_object(),
                    (ALICE, KIRO, WEBHOOK, ADMIN, *GARBAGE),
                    (OPERATOR,),
                )
                for kind in RECORDS
            ),
            *(
                (
                    "UPDATE",
                    (GROUP, kind),
                    request_object({"a": "b"}, {"c": "d"}),
                    (),
                    ("system:storage-migrator",),
                )
                for kind in RECORDS
            ),
            *(
                (
                    "UPDATE",
                    (GROUP, f"{kind}/status"),
                    thing(),
                    (ALICE, KIRO, WEBHOOK, ADMIN),
                    (OPERATOR,),
                )
                for kind in (*OWN_SETTINGS, *RECORDS)
            ),
        ],
    )
    def test_who_writes_what_is_ours(self, operations, kind, tree, refused, free):
        for operation in operations.split():
            new, old = (
                (None if operation == "DELETE" else tree),
                (None if operation == "CREATE" else tree),
            )
            asked = Ask("", operation, kind[1], object=new, old=old, group=kind[0])
            assert [user for user in refused if not refusals(ALL, replace(asked, user=user))] == []
            assert [user for user in free if refusals(ALL, replace(asked, user=user))] == []

    @pytest.mark.parametrize("operation", ["CREATE", "UPDATE"])
    def test_nobody_is_asked_to_convert_them(self, operation):
        def asked(spec):
            tree = thing(f"reviewers.{GROUP}", spec)
            return refusals(
                ALL,
                Ask(
                    OPERATOR,
                    operation,
                    "customresourcedefinitions",
                    object=tree,
                    old=tree,
                    group=CRDS,
                ),
            )

        assert asked({"conversion": {"strategy": "None"}}) == []
        assert (
            "may not have a conversion webhook"
            in asked({"conversion": {"strategy": "Webhook", "webhook": {}}})[0]
        )

    def test_their_status_is_the_api_servers_without_owners(self):
        old, new = thing(f"approvals.{GROUP}"), thing(f"approvals.{GROUP}", ownerReferences=[OWNER])
        path = "customresourcedefinitions/status"
        assert (
            refusals(ALL, Ask("system:apiserver", "UPDATE", path, object=old, old=old, group=CRDS))
            == []
        )
        assert refusals(ALL, Ask(ALICE, "UPDATE", path, object=new, old=old, group=CRDS))
        for user in (ALICE, ADMIN, ROGUE):
            assert refusals(ALL, Ask(user, "UPDATE", path, object=old, old=old, group=CRDS)), (
                "conditions take a kind out of service"
            )

    @pytest.mark.parametrize("operation", ["CREATE", "UPDATE"])
    def test_nor_does_the_api_server_write_so_itself(self, operation):
        """It registers our kinds' API under its own name; a mutating policy of somebody may stand
        before that.
        """
        name, group = f"v1alpha1.{GROUP}", "apiregistration.k8s.io"
        for user in ("system:apiserver", OPERATOR):
            local, away = (
                thing(name, {"group": GROUP}),
                thing(name, {"group": GROUP, "service": {"name": "x", "namespace": "y"}}),
            )
            assert (
                refusals(
                    ALL, Ask(user, operation, "apiservices", object=local, old=local, group=group)
                )
                == []
            )
            assert refusals(
                ALL, Ask(user, operation, "apiservices", object=away, old=local, group=group)
            )
        others = thing("v1.metrics.example.com", {"service": {"name": "x", "namespace": "y"}})
        assert (
            refusals(
                ALL, Ask(ALICE, operation, "apiservices", object=others, old=others, group=group)
            )
            == []
        )

    def test_nobody_gives_the_owner_of_all_guards_an_owner(self):
        old, new = (
            thing("countersign-operator"),
            thing("countersign-operator", ownerReferences=[OWNER]),
        )
        for user in (ALICE, ADMIN, OPERATOR, COLLECTOR):
            assert refusals(
                ALL, Ask(user, "UPDATE", "clusterroles", object=new, old=old, group=RBAC)
            )
        assert (
            refusals(ALL, Ask(ALICE, "UPDATE", "clusterroles", object=old, old=new, group=RBAC))
            == []
        )
