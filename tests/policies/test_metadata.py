"""What writes bring along or leave out of ours is put right, and refused only where that cannot be
(policies/metadata.py, label.py).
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
    namespace,
    thing,
)
from tests.support.admission import Ask, mutated, refusals
from tests.support.agent_rules import guards
from tests.support.objects import identity

VELERO = "system:serviceaccount:velero:velero"
OLDER = guards(replace(SITE, mutating=False), IDENTITIES, (DEFAULT,))
"""Below Kubernetes 1.36."""

HELD = guards(
    SITE,
    IDENTITIES,
    (replace(DEFAULT, protect_from=ProtectFrom.PEOPLE, own_work=timedelta(hours=1)),),
)


def marked(level="", creator="", **metadata):
    labels = {"team": "shop", **({LABEL_PROTECTED: level} if level else {})}
    return namespace(
        labels=labels,
        annotations={"note": "x", **({ANNOTATION_CREATED_BY: creator} if creator else {})},
        **metadata,
    )


def marks_of(document):
    metadata = document["metadata"]
    return metadata.get("labels", {}).get(LABEL_PROTECTED, ""), metadata.get("annotations", {}).get(
        ANNOTATION_CREATED_BY, ""
    )


def admitted(ask):
    """What is stored: the same in whichever order the policies run, and without a refusal."""
    done = mutated(ALL, ask)
    assert refusals(ALL, done) == []
    assert mutated(ALL[::-1], ask).object == done.object
    assert mutated(ALL, done) == done, "a policy that runs again has nothing to do"
    return done.object


@pytest.mark.parametrize(
    "saved",
    [marked("People"), marked("Agents", KIRO), marked(creator=ROGUE), marked(), namespace()],
)
@pytest.mark.parametrize(
    ("user", "creator"), [(ALICE, f"person:{ALICE}"), (VELERO, ""), (KIRO, KIRO)]
)
def test_a_namespace_made_again_as_it_was_saved(user, creator, saved):
    """The agent that had made the old one may not delete the new one unsigned.

    The person or agent that makes it now, may.
    """
    made = admitted(Ask(user, "CREATE", "namespaces", object=saved))
    assert marks_of(made) == ("", creator)
    assert made["metadata"].get("labels", {}).get("team") == saved["metadata"].get(
        "labels", {}
    ).get("team")


@pytest.mark.parametrize("user", [ALICE, KIRO, VELERO, NAMESPACE_CONTROLLER])
@pytest.mark.parametrize("sub", ["", "/status", "/finalize"])
def test_marks_outlast_a_file_that_lacks_them_or_has_others(user, sub):
    old = marked("People", ROGUE)
    for new in (namespace(), marked(), marked("Agents", KIRO), marked("Everyone")):
        ask = Ask(user, "UPDATE", f"namespaces{sub}", object=new, old=old)
        assert marks_of(mutated(ALL, ask).object) == ("People", ROGUE)
    assert marks_of(
        mutated(
            ALL,
            Ask(user, "UPDATE", f"namespaces{sub}", object=marked("Agents", user), old=marked()),
        ).object
    ) == ("", "")


@pytest.mark.parametrize(("user", "creator"), [(ALICE, ""), (VELERO, ""), (ROGUE, ROGUE)])
@pytest.mark.parametrize(
    ("group", "resource"),
    [("apps", "deployments"), ("", "services"), ("", "persistentvolumeclaims")],
)
def test_what_was_copied_with_its_note_is_not_its_first_makers(group, resource, user, creator):
    """A restored backup, a saved file, and a controller that copies annotations, as Istio does from
    a Gateway to its Deployment.
    """
    copied = thing(labels={LABEL_AGENT: "kiro"}, annotations={ANNOTATION_CREATED_BY: KIRO})
    for old, noted in (
        (None, creator),
        (thing(labels={"a": "b"}), ""),
        (thing(labels={LABEL_AGENT: "x"}, annotations={ANNOTATION_CREATED_BY: "x"}), "x"),
    ):
        made = admitted(
            Ask(
                user,
                "UPDATE" if old else "CREATE",
                resource,
                object={**copied, "spec": {}},
                old=old,
                group=group,
            )
        )
        assert marks_of(made) == ("", noted)


@pytest.mark.parametrize("spec", [{}, {"replicas": 2}])
@pytest.mark.parametrize(
    ("group", "resource"),
    [("apps", "deployments"), ("", "services"), ("", "persistentvolumeclaims")],
)
def test_own_work_stays_own_when_its_maker_replaces_it_from_a_file(group, resource, spec):
    """`kubectl replace` sends the file, which has no marks and no UID. Who replaces what others
    made takes it over.
    """
    marks = {KIRO: (LABEL_AGENT, KIRO), ALICE: (LABEL_PERSON, f"person:{ALICE}")}
    for maker, (label, note) in marks.items():
        old = {
            **thing(
                uid="1",
                labels={label: "x", "app": "web"},
                annotations={ANNOTATION_CREATED_BY: note},
            ),
            "spec": {},
        }
        for user in (KIRO, ROGUE, ALICE):
            ask = Ask(
                user,
                "UPDATE",
                resource,
                object={**thing(labels={"app": "web"}), "spec": spec},
                old=old,
                group=group,
            )
            for built in (HELD, HELD[::-1]):
                done = mutated(built, ask)
                assert refusals(built, done) == []
                assert marks_of(done.object) == ("", note if user == maker else "")
                assert user != maker or label in done.object["metadata"]["labels"]
        removed = {**thing(uid="1", labels={"app": "web"}), "spec": {}}
        ask = Ask(maker, "UPDATE", resource, object=removed, old=old, group=group)
        assert mutated(HELD, ask).object == removed, (
            "Terraform removes marks that its files lack, and its next plan is empty"
        )


@pytest.mark.parametrize(
    "saved",
    [{}, {"annotations": {ANNOTATION_CREATED_BY: ALICE}, "labels": {LABEL_AGENT: "laptop"}}],
)
@pytest.mark.parametrize(("group", "resource"), [("apps", "deployments"), ("", "namespaces")])
def test_a_person_and_their_agent_are_told_apart_by_one_username(group, resource, saved):
    ask = Ask(
        ALICE,
        "CREATE",
        resource,
        object=thing(**saved),
        group=group,
        namespace="" if resource == "namespaces" else "shop",
    )
    for built in (HELD, HELD[::-1]):
        for groups, noted in (((), f"person:{ALICE}"), (("assisted",), ALICE)):
            done = mutated(built, replace(ask, groups=groups))
            assert marks_of(done.object) == ("", noted)
            assert refusals(built, done) == []


def test_nobody_writes_the_note_with_a_status():
    old = thing(labels={LABEL_PERSON: "person"})
    forged = thing(labels={LABEL_PERSON: "person"}, annotations={ANNOTATION_CREATED_BY: ALICE})
    for user in (ALICE, KIRO):
        assert refusals(HELD, Ask(user, "UPDATE", "services/status", object=forged, old=old))
    assert refusals(HELD, Ask(ALICE, "UPDATE", "services/status", object=forged, old=forged)) == []


def test_the_operator_writes_levels():
    ask = Ask(OPERATOR, "UPDATE", "namespaces", object=marked("People"), old=marked())
    assert marks_of(admitted(ask)) == ("People", "")


def test_a_write_that_leaves_our_marks_alone_is_not_touched():
    for old in (namespace(), marked("People", KIRO)):
        new = {**old, "metadata": {**old["metadata"], "finalizers": ["a/b"]}}
        assert admitted(Ask(ALICE, "UPDATE", "namespaces", object=new, old=old)) == new
    assert (
        mutated(AGENTS_ONLY, Ask(ALICE, "CREATE", "namespaces", object=namespace())).object
        == namespace()
    ), "nobody holds people back"


def test_agents_of_more_than_one_expression_are_noted_too():
    many = guards(SITE, [identity(f"agent-{number}") for number in range(3000)], (DEFAULT,))
    assert "agentsNamed1" in str(many), "else it shows nothing"
    asked = Ask(
        "system:serviceaccount:agents:agent-2999", "CREATE", "namespaces", object=namespace()
    )
    assert marks_of(mutated(many, asked).object) == ("", asked.user)
    assert marks_of(mutated(many, replace(asked, user=ALICE)).object) == ("", "")


def test_where_nothing_can_be_put_right_the_refusal_says_what_to_do():
    restored = refusals(OLDER, Ask(ALICE, "CREATE", "namespaces", object=marked("People", KIRO)))
    replaced = refusals(
        OLDER, Ask(ALICE, "UPDATE", "namespaces", object=namespace(), old=marked("People"))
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
def test_finalizers_outlast_an_agents_file_that_knows_of_none(group, resource):
    old = thing(finalizers=["a/b", "c/d"])
    done = mutated(
        ALL,
        Ask(KIRO, "UPDATE", resource, object=thing(labels={"team": "shop"}), old=old, group=group),
    )
    assert refusals(ALL, done) == []
    assert done.object == thing(
        labels={"team": "shop", LABEL_AGENT: "kiro"}, finalizers=["a/b", "c/d"]
    )


def test_who_takes_finalizers_on_purpose_is_told():
    """Of several, or of what is being deleted, to have it gone."""
    held, going = (
        thing(finalizers=["a/b", "c/d"]),
        thing(finalizers=["a/b"], deletionTimestamp="2026-01-01T00:00:00Z"),
    )
    for old, new in (
        (held, thing(finalizers=["a/b"])),
        (going, thing(deletionTimestamp="2026-01-01T00:00:00Z")),
    ):
        [said] = refusals(
            ALL, mutated(ALL, Ask(KIRO, "UPDATE", "persistentvolumeclaims", object=new, old=old))
        )
        assert "may not remove finalizers" in said
    workload = Ask(KIRO, "UPDATE", "deployments", object=thing(), old=held, group="apps")
    assert "finalizers" not in str(mutated(ALL, workload).object), (
        "ordinary work is nobody's business"
    )


@pytest.mark.parametrize("old", [None, namespace()], ids=["new", "adopted"])
@pytest.mark.parametrize("user", [VELERO, ALICE])
def test_owners_of_namespaces_are_held_only_once_anybody_is(user, old):
    owned = namespace(
        ownerReferences=[{"apiVersion": "example.com/v1", "kind": "Team", "name": "a", "uid": "1"}]
    )
    ask = Ask(user, "UPDATE" if old else "CREATE", "namespaces", object=owned, old=old)

    def objecting(identities, asked=ask, **environment):
        built = guards(SITE, identities, (replace(DEFAULT, **environment),))
        return [
            name
            for name in ("label", "leaving")
            if refusals([each for each in built if name in each.name], asked)
        ]

    assert objecting(()) == objecting((), mode=Mode.AUDIT) == []
    assert objecting(IDENTITIES, mode=Mode.AUDIT) == ["leaving"], "which only warns"
    assert objecting(IDENTITIES) == objecting((), protect_from=ProtectFrom.PEOPLE) == ["label"]
    assert "label" in objecting(IDENTITIES, replace(ask, user=KIRO), mode=Mode.AUDIT)
