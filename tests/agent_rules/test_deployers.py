"""Writes to the objects of Flux and Argo CD are judged by the account that acts for them."""

from dataclasses import replace

import pytest

from countersign.decision.request import Operation
from countersign.decision.response import Reason
from tests.agent_rules._approved_access import grant
from tests.agent_rules._escalating import STRENGTH, ask, is_refused, passes
from tests.features.undo.history._recorded import Kept
from tests.policies import _hardened as hardened
from tests.policies._hardened import DEFAULT, IDENTITIES, SITE, thing
from tests.support.agent_rules import guards
from tests.support.objects import KIRO
from tests.support.replicas import KIRO_USER, request_in

GROUPS = {
    "kustomizations": "kustomize.toolkit.fluxcd.io",
    "helmreleases": "helm.toolkit.fluxcd.io",
    **dict.fromkeys(("applications", "applicationsets"), "argoproj.io"),
}
WITHOUT_LABELS = guards(replace(SITE, mutating=False), IDENTITIES, (DEFAULT,), strength=STRENGTH)
GIT = {"kind": "GitRepository", "name": "shop", "namespace": "payments"}


def update(plural, old=None, notes=None, **new):
    after = thing(**{"spec": old or {}, **new})
    after["metadata"] = {**after["metadata"], "annotations": notes or {}}
    return ask("UPDATE", plural, after, thing(spec=old or {}), group=GROUPS[plural])


@pytest.mark.parametrize(
    "asked",
    [
        *(ask("CREATE", plural, thing(spec={}), group=group) for plural, group in GROUPS.items()),
        *(update(plural, spec={"fieldOfALaterVersion": 1}) for plural in GROUPS),
        update("kustomizations", {"path": "./shop"}, spec={}),
        update("kustomizations", {"serviceAccountName": "weak"}, spec={"serviceAccountName": ""}),
        update("kustomizations", spec={"serviceAccountName": "weak", "kubeConfig": {}}),
        update("kustomizations", spec={"serviceAccountName": "known"}),
        update("helmreleases", spec={"timeout": "1s"}),
        update("helmreleases", notes={"reconcile.fluxcd.io/forceAt": "1"}),
        update("applications", spec={"syncPolicy": {"syncOptions": ["Replace=true"]}}),
        update("applications", spec={"syncPolicy": {"automated": {"allowEmpty": True}}}),
        *(
            update("applications", operation={"sync": sync})
            for sync in (
                {"prune": True},
                {"syncStrategy": {"hook": {"force": True}}},
                {"revision": "old"},
                {"revisions": ["old"]},
                {"source": {}},
                {"syncOptions": ["Force=true"]},
            )
        ),
    ],
)
def test_what_decides_is_denied_under_the_strongest_account(asked):
    is_refused(asked)
    unlabelled = {**asked.object, "metadata": {**asked.object["metadata"], "labels": {}}}
    hardened.is_refused(replace(asked, object=unlabelled), built=WITHOUT_LABELS)


@pytest.mark.parametrize(
    "asked",
    [
        *(
            update(
                plural,
                account,
                {"reconcile.fluxcd.io/requestedAt": "1"},
                spec={**account, "suspend": True, "interval": "1m"},
            )
            for plural in ("kustomizations", "helmreleases")
            for account in ({}, {"serviceAccountName": "known"})
        ),
        update("kustomizations", spec={"serviceAccountName": "weak", "path": "./other"}),
        update("applications", {"syncPolicy": {"automated": {"prune": True}}}, spec={}),
        update("applications", notes={"argocd.argoproj.io/refresh": "hard"}),
        update("applications", operation={"sync": {"prune": False, "revision": "HEAD"}}),
    ],
)
def test_what_is_free(asked):
    passes(asked)


@pytest.fixture
def kept():
    made = Kept()
    grant(made.story, "persistentvolumeclaims", "delete")
    return made


def version(generation, **spec):
    return {"metadata": {"name": "shop", "uid": "1", "generation": generation}, "spec": spec}


def write(kept, plural, old, new):
    operation = Operation.UPDATE if old else Operation.CREATE
    request = kept.world.review(
        KIRO_USER, operation, plural, "shop", namespace="payments", old=old, new=new
    )
    return kept.story.main.ask(request, rules=True)


def consumer(kept, plural="kustomizations", name="one", namespace="payments", **spec):
    kept.world.create(plural, name, namespace=namespace, spec=spec)


def branch(kept, name="empty"):
    return write(kept, "gitrepositories", version(1), version(2, ref={"branch": name}))


def test_a_source_is_judged_like_its_most_privileged_consumer(kept):
    consumer(kept, name="unrelated", sourceRef={**GIT, "name": "other"})
    consumer(kept, name="weak", sourceRef=GIT, serviceAccountName="weak")
    assert branch(kept).allowed
    consumer(kept, sourceRef=GIT, serviceAccountName="cleaner")
    assert kept.story.sign(request_in(branch(kept))).allowed
    assert branch(kept).reason is Reason.APPROVED
    assert branch(kept, "another").reason is Reason.PENDING
    consumer(kept, "helmcharts", "chart", sourceRef=GIT)
    consumer(
        kept,
        "helmreleases",
        namespace="other",
        chartRef={**GIT, "kind": "HelmChart", "name": "chart"},
    )
    assert "It is used by helmreleases/one in other" in branch(kept).message
    assert write(kept, "gitrepositories", None, version(1)).reason is Reason.FORBIDDEN


def test_reviewers_also_read_what_was_changed_freely_under_another_account(kept):
    old, new = (version(1, serviceAccountName=each, path="empty") for each in ("weak", "cleaner"))
    assert kept.story.sign(request_in(write(kept, "kustomizations", old, new))).allowed
    assert 'spec.path: absent -> "empty"' in kept.world.requests()[0].change.lines
    assert write(kept, "kustomizations", old, new).reason is Reason.APPROVED


def resume(kept, generation):
    return write(kept, "kustomizations", version(generation, suspend=True), version(generation + 1))


def test_resuming_requires_approval_unless_the_agent_suspended(kept):
    def record(old, new, by=KIRO):
        kept.show("UPDATE", "kustomizations", old, new, by)

    record(version(1), version(2, suspend=True))
    record(version(1), version(2, suspend=True))  # the API server may ask twice
    record(version(2, suspend=True), version(3, suspend=True, interval="1m"))
    assert len(kept.changes()) == 3
    assert resume(kept, 2).allowed
    assert resume(kept, 3).allowed
    # A person has resumed it (4) and suspended it again (5). An edit does not make that the agent's.
    record(version(5, suspend=True), version(6, suspend=True, interval="2m"))
    assert resume(kept, 5).reason is Reason.PENDING
    assert kept.story.sign(request_in(resume(kept, 6))).allowed
    assert resume(kept, 6).reason is Reason.APPROVED


def test_golden_vectors(kept):
    """Signatures cannot be migrated: never change these."""
    consumer(kept, sourceRef=GIT, serviceAccountName="cleaner")
    branch(kept)
    resume(kept, 2)
    assert {each.target.resource: each.change.new for each in kept.world.requests()} == {
        "gitrepositories/change": "sha256:9f9fdeb3df365ce3281ce3fb92777728058c2f03c57c350cd42ee58a4fb46bbf",
        "kustomizations/resume": "sha256:3879ff2124b3228969a01ec08506c2cd16def66749601ec9b77da6f6871f588b",
    }
