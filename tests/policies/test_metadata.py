"""When a write copies or omits Countersign's labels and annotations, the mutating policy corrects
them. The write is denied only where that is not possible (policies/metadata.py,
policies/agent_label.py).
"""

from dataclasses import replace
from datetime import timedelta

import pytest

from countersign.api.names import (
    ANNOTATION_CREATED_BY,
    LABEL_AGENT,
    LABEL_PERSON,
    LABEL_PROTECTED,
)
from countersign.api.types import Mode, ProtectFrom
from tests.policies._cluster import (
    AGENTS_ONLY,
    ALICE,
    ALL,
    CRDS,
    DEFAULT,
    IDENTITIES,
    KIRO,
    NAMESPACE_CONTROLLER,
    OPERATOR,
    ROGUE,
    SITE,
    build_namespace,
    build_object,
)
from tests.support.admission import SimulatedRequest, apply_mutating_policies, collect_denials
from tests.support.agent_rules import compile_admission_objects
from tests.support.objects import build_identity

VELERO = "system:serviceaccount:velero:velero"
WITHOUT_MUTATING_POLICY = compile_admission_objects(
    replace(SITE, mutating=False), IDENTITIES, (DEFAULT,)
)
"""The admission objects for Kubernetes before 1.36."""

PROTECTED_FROM_PEOPLE = compile_admission_objects(
    SITE,
    IDENTITIES,
    (replace(DEFAULT, protect_from=ProtectFrom.PEOPLE, own_work=timedelta(hours=1)),),
)


def build_labelled_namespace(level="", creator="", **metadata):
    labels = {"team": "shop", **({LABEL_PROTECTED: level} if level else {})}
    return build_namespace(
        labels=labels,
        annotations={"note": "x", **({ANNOTATION_CREATED_BY: creator} if creator else {})},
        **metadata,
    )


def get_level_and_creator(document):
    metadata = document["metadata"]
    return metadata.get("labels", {}).get(LABEL_PROTECTED, ""), metadata.get("annotations", {}).get(
        ANNOTATION_CREATED_BY, ""
    )


def admit_and_get_stored_object(ask):
    """Returns the stored object. Asserts that nothing denies the request, and that the order of the
    policies does not matter.
    """
    done = apply_mutating_policies(ALL, ask)
    assert collect_denials(ALL, done) == []
    assert apply_mutating_policies(ALL[::-1], ask).object == done.object
    assert apply_mutating_policies(ALL, done) == done, "a policy that runs again has nothing to do"
    return done.object


@pytest.mark.parametrize(
    "saved",
    [
        build_labelled_namespace("People"),
        build_labelled_namespace("Agents", KIRO),
        build_labelled_namespace(creator=ROGUE),
        build_labelled_namespace(),
        build_namespace(),
    ],
)
@pytest.mark.parametrize(
    ("user", "creator"), [(ALICE, f"person:{ALICE}"), (VELERO, ""), (KIRO, KIRO)]
)
def test_namespace_restored_from_a_backup_gets_the_restorer_as_creator(user, creator, saved):
    """The agent that created the old namespace must not delete the new one without approval.

    The person or agent that creates the new one may.
    """
    made = admit_and_get_stored_object(SimulatedRequest(user, "CREATE", "namespaces", object=saved))
    assert get_level_and_creator(made) == ("", creator)
    assert made["metadata"].get("labels", {}).get("team") == saved["metadata"].get(
        "labels", {}
    ).get("team")


@pytest.mark.parametrize("user", [ALICE, KIRO, VELERO, NAMESPACE_CONTROLLER])
@pytest.mark.parametrize("sub", ["", "/status", "/finalize"])
def test_update_cannot_drop_or_change_a_namespaces_protected_label_or_creator(user, sub):
    old = build_labelled_namespace("People", ROGUE)
    for new in (
        build_namespace(),
        build_labelled_namespace(),
        build_labelled_namespace("Agents", KIRO),
        build_labelled_namespace("Everyone"),
    ):
        ask = SimulatedRequest(user, "UPDATE", f"namespaces{sub}", object=new, old=old)
        assert get_level_and_creator(apply_mutating_policies(ALL, ask).object) == ("People", ROGUE)
    assert get_level_and_creator(
        apply_mutating_policies(
            ALL,
            SimulatedRequest(
                user,
                "UPDATE",
                f"namespaces{sub}",
                object=build_labelled_namespace("Agents", user),
                old=build_labelled_namespace(),
            ),
        ).object
    ) == ("", "")


@pytest.mark.parametrize(("user", "creator"), [(ALICE, ""), (VELERO, ""), (ROGUE, ROGUE)])
@pytest.mark.parametrize(
    ("group", "resource"),
    [("apps", "deployments"), ("", "services"), ("", "persistentvolumeclaims")],
)
def test_copied_created_by_annotation_is_replaced_or_removed(group, resource, user, creator):
    """The annotation gets copied by a restored backup, by a saved manifest, and by controllers such
    as Istio, which copies annotations from a Gateway to its Deployment.
    """
    copied = build_object(labels={LABEL_AGENT: "kiro"}, annotations={ANNOTATION_CREATED_BY: KIRO})
    for old, noted in (
        (None, creator),
        (build_object(labels={"a": "b"}), ""),
        (build_object(labels={LABEL_AGENT: "x"}, annotations={ANNOTATION_CREATED_BY: "x"}), "x"),
    ):
        made = admit_and_get_stored_object(
            SimulatedRequest(
                user,
                "UPDATE" if old else "CREATE",
                resource,
                object={**copied, "spec": {}},
                old=old,
                group=group,
            )
        )
        assert get_level_and_creator(made) == ("", noted)


@pytest.mark.parametrize("spec", [{}, {"replicas": 2}])
@pytest.mark.parametrize(
    ("group", "resource"),
    [("apps", "deployments"), ("", "services"), ("", "persistentvolumeclaims")],
)
def test_object_keeps_its_creator_annotation_when_its_creator_runs_kubectl_replace(
    group, resource, spec
):
    """`kubectl replace` sends the manifest, which has neither our labels and annotations nor a UID.
    If somebody else replaces the object, it is no longer the creator's own work.
    """
    marks = {KIRO: (LABEL_AGENT, KIRO), ALICE: (LABEL_PERSON, f"person:{ALICE}")}
    for maker, (label, note) in marks.items():
        old = {
            **build_object(
                uid="1",
                labels={label: "x", "app": "web"},
                annotations={ANNOTATION_CREATED_BY: note},
            ),
            "spec": {},
        }
        for user in (KIRO, ROGUE, ALICE):
            ask = SimulatedRequest(
                user,
                "UPDATE",
                resource,
                object={**build_object(labels={"app": "web"}), "spec": spec},
                old=old,
                group=group,
            )
            for built in (PROTECTED_FROM_PEOPLE, PROTECTED_FROM_PEOPLE[::-1]):
                done = apply_mutating_policies(built, ask)
                assert collect_denials(built, done) == []
                assert get_level_and_creator(done.object) == ("", note if user == maker else "")
                assert user != maker or label in done.object["metadata"]["labels"]
        removed = {**build_object(uid="1", labels={"app": "web"}), "spec": {}}
        ask = SimulatedRequest(maker, "UPDATE", resource, object=removed, old=old, group=group)
        assert apply_mutating_policies(PROTECTED_FROM_PEOPLE, ask).object == removed, (
            "Terraform removes marks that its files lack, and its next plan is empty"
        )


@pytest.mark.parametrize(
    "saved",
    [{}, {"annotations": {ANNOTATION_CREATED_BY: ALICE}, "labels": {LABEL_AGENT: "laptop"}}],
)
@pytest.mark.parametrize(("group", "resource"), [("apps", "deployments"), ("", "namespaces")])
def test_creator_annotation_distinguishes_a_person_from_their_agent_under_one_username(
    group, resource, saved
):
    ask = SimulatedRequest(
        ALICE,
        "CREATE",
        resource,
        object=build_object(**saved),
        group=group,
        namespace="" if resource == "namespaces" else "shop",
    )
    for built in (PROTECTED_FROM_PEOPLE, PROTECTED_FROM_PEOPLE[::-1]):
        for groups, noted in (((), f"person:{ALICE}"), (("assisted",), ALICE)):
            done = apply_mutating_policies(built, replace(ask, groups=groups))
            assert get_level_and_creator(done.object) == ("", noted)
            assert collect_denials(built, done) == []


def test_created_by_annotation_cannot_be_forged_through_the_status_subresource():
    old = build_object(labels={LABEL_PERSON: "person"})
    forged = build_object(
        labels={LABEL_PERSON: "person"}, annotations={ANNOTATION_CREATED_BY: ALICE}
    )
    for user in (ALICE, KIRO):
        assert collect_denials(
            PROTECTED_FROM_PEOPLE,
            SimulatedRequest(user, "UPDATE", "services/status", object=forged, old=old),
        )
    assert (
        collect_denials(
            PROTECTED_FROM_PEOPLE,
            SimulatedRequest(ALICE, "UPDATE", "services/status", object=forged, old=forged),
        )
        == []
    )


def test_operator_may_set_a_namespaces_protection_label():
    ask = SimulatedRequest(
        OPERATOR,
        "UPDATE",
        "namespaces",
        object=build_labelled_namespace("People"),
        old=build_labelled_namespace(),
    )
    assert get_level_and_creator(admit_and_get_stored_object(ask)) == ("People", "")


def test_write_that_keeps_our_labels_and_annotations_is_not_mutated():
    for old in (build_namespace(), build_labelled_namespace("People", KIRO)):
        new = {**old, "metadata": {**old["metadata"], "finalizers": ["a/b"]}}
        assert (
            admit_and_get_stored_object(
                SimulatedRequest(ALICE, "UPDATE", "namespaces", object=new, old=old)
            )
            == new
        )
    assert (
        apply_mutating_policies(
            AGENTS_ONLY, SimulatedRequest(ALICE, "CREATE", "namespaces", object=build_namespace())
        ).object
        == build_namespace()
    ), "nobody holds people back"


def test_creator_annotation_is_set_when_agent_names_span_several_cel_expressions():
    many = compile_admission_objects(
        SITE, [build_identity(f"agent-{number}") for number in range(3000)], (DEFAULT,)
    )
    assert "agentsNamed1" in str(many), "else it shows nothing"
    asked = SimulatedRequest(
        "system:serviceaccount:agents:agent-2999", "CREATE", "namespaces", object=build_namespace()
    )
    assert get_level_and_creator(apply_mutating_policies(many, asked).object) == ("", asked.user)
    assert get_level_and_creator(
        apply_mutating_policies(many, replace(asked, user=ALICE)).object
    ) == ("", "")


def test_without_the_mutating_policy_the_denial_explains_how_to_fix_the_manifest():
    restored = collect_denials(
        WITHOUT_MUTATING_POLICY,
        SimulatedRequest(
            ALICE, "CREATE", "namespaces", object=build_labelled_namespace("People", KIRO)
        ),
    )
    replaced = collect_denials(
        WITHOUT_MUTATING_POLICY,
        SimulatedRequest(
            ALICE,
            "UPDATE",
            "namespaces",
            object=build_namespace(),
            old=build_labelled_namespace("People"),
        ),
    )
    assert len(restored) == 2
    for said in (*restored, *replaced):
        assert "Remove it from the manifests of new namespaces" in said
        assert "kubectl apply" in said


@pytest.mark.parametrize(
    ("group", "resource"),
    [
        ("", "namespaces"),
        ("", "persistentvolumeclaims"),
        ("", "persistentvolumes"),
        (CRDS, "customresourcedefinitions"),
    ],
)
def test_finalizers_are_preserved_when_an_agents_manifest_omits_them(group, resource):
    old = build_object(finalizers=["a/b", "c/d"])
    done = apply_mutating_policies(
        ALL,
        SimulatedRequest(
            KIRO,
            "UPDATE",
            resource,
            object=build_object(labels={"team": "shop"}),
            old=old,
            group=group,
        ),
    )
    assert collect_denials(ALL, done) == []
    assert done.object == build_object(
        labels={"team": "shop", LABEL_AGENT: "kiro"}, finalizers=["a/b", "c/d"]
    )


def test_agent_that_deliberately_removes_finalizers_is_denied():
    """The removal is deliberate if the agent drops only some finalizers, or drops them from a
    terminating object to force its deletion.
    """
    held, going = (
        build_object(finalizers=["a/b", "c/d"]),
        build_object(finalizers=["a/b"], deletionTimestamp="2026-01-01T00:00:00Z"),
    )
    for old, new in (
        (held, build_object(finalizers=["a/b"])),
        (going, build_object(deletionTimestamp="2026-01-01T00:00:00Z")),
    ):
        [said] = collect_denials(
            ALL,
            apply_mutating_policies(
                ALL, SimulatedRequest(KIRO, "UPDATE", "persistentvolumeclaims", object=new, old=old)
            ),
        )
        assert "may not remove finalizers" in said
    workload = SimulatedRequest(
        KIRO, "UPDATE", "deployments", object=build_object(), old=held, group="apps"
    )
    assert "finalizers" not in str(apply_mutating_policies(ALL, workload).object), (
        "ordinary work is nobody's business"
    )


@pytest.mark.parametrize("old", [None, build_namespace()], ids=["new", "adopted"])
@pytest.mark.parametrize("user", [VELERO, ALICE])
def test_namespace_owner_references_are_restricted_only_once_an_environment_enforces(user, old):
    owned = build_namespace(
        ownerReferences=[{"apiVersion": "example.com/v1", "kind": "Team", "name": "a", "uid": "1"}]
    )
    ask = SimulatedRequest(user, "UPDATE" if old else "CREATE", "namespaces", object=owned, old=old)

    def list_objecting_policies(identities, asked=ask, **environment):
        built = compile_admission_objects(SITE, identities, (replace(DEFAULT, **environment),))
        return [
            name
            for name in ("label", "leaving")
            if collect_denials([each for each in built if name in each.name], asked)
        ]

    assert list_objecting_policies(()) == list_objecting_policies((), mode=Mode.AUDIT) == []
    assert list_objecting_policies(IDENTITIES, mode=Mode.AUDIT) == ["leaving"], "which only warns"
    assert (
        list_objecting_policies(IDENTITIES)
        == list_objecting_policies((), protect_from=ProtectFrom.PEOPLE)
        == ["label"]
    )
    assert "label" in list_objecting_policies(IDENTITIES, replace(ask, user=KIRO), mode=Mode.AUDIT)
