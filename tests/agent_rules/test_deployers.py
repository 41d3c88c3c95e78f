"""An agent's write to a Flux or Argo CD object is allowed, requires approval or is denied. That
depends on the ServiceAccount with which the tool applies the object's manifests.

- "weak" is not privileged.
- "cleaner" is privileged, and reviewers can approve its use (the fixture `harness`).
- "known" is privileged, and nobody can approve its use (PRIVILEGED in _escalating.py).
- Argo CD, and Flux without a ServiceAccount, count as cluster-admin.
"""

from dataclasses import replace

import pytest

from countersign.api.deployers import HELM_RELEASES, SOURCES, FluxReference, parse_flux_consumer
from countersign.decision.request import Operation
from countersign.decision.response import Reason
from tests.agent_rules._approved_access import grant_permission
from tests.agent_rules._escalating import (
    PRIVILEGED,
    assert_allowed_everywhere,
    assert_denied_everywhere,
    build_labelled_request,
)
from tests.features.undo.history._recorded import HistoryHarness
from tests.policies import _hardened as hardened
from tests.policies._hardened import DEFAULT, IDENTITIES, SITE, build_object
from tests.support.agent_rules import compile_admission_objects
from tests.support.objects import KIRO
from tests.support.oddities import keep_only_metadata
from tests.support.replicas import KIRO_USER, get_change_request_name

GROUPS = {
    "kustomizations": "kustomize.toolkit.fluxcd.io",
    "helmreleases": "helm.toolkit.fluxcd.io",
    **dict.fromkeys(("applications", "applicationsets"), "argoproj.io"),
}
WITHOUT_LABELS = compile_admission_objects(
    replace(SITE, mutating=False), IDENTITIES, (DEFAULT,), privileged=PRIVILEGED
)
"""The admission objects of a cluster without our mutating policy, as before Kubernetes 1.36.

There, an agent's write may lack the agent label.
"""
GIT = {"kind": "GitRepository", "name": "shop", "namespace": "payments"}


def build_update_request(plural, old_spec=None, annotations=None, **new_fields):
    """Builds kiro's update of an object that has `old_spec`.

    The update sets `annotations`, and replaces the top-level fields in `new_fields`, like `spec`.
    """
    after = build_object(**{"spec": old_spec or {}, **new_fields})
    after["metadata"] = {**after["metadata"], "annotations": annotations or {}}
    return build_labelled_request(
        "UPDATE", plural, after, build_object(spec=old_spec or {}), group=GROUPS[plural]
    )


@pytest.mark.parametrize(
    "asked",
    [
        *(
            build_labelled_request("CREATE", plural, build_object(spec={}), group=group)
            for plural, group in GROUPS.items()
        ),
        # An unknown field may affect what is deployed.
        *(build_update_request(plural, spec={"fieldOfALaterVersion": 1}) for plural in GROUPS),
        build_update_request("kustomizations", {"path": "./shop"}, spec={}),
        # Without its ServiceAccount, Flux may act as cluster-admin.
        build_update_request(
            "kustomizations", {"serviceAccountName": "weak"}, spec={"serviceAccountName": ""}
        ),
        # With a kubeConfig, "weak" is an account of another cluster, with unknown permissions.
        build_update_request(
            "kustomizations", spec={"serviceAccountName": "weak", "kubeConfig": {}}
        ),
        # This ServiceAccount is privileged.
        build_update_request("kustomizations", spec={"serviceAccountName": "known"}),
        # Flux remediates a release that times out, which may uninstall it.
        build_update_request("helmreleases", spec={"timeout": "1s"}),
        # This forces a Helm upgrade, which runs the release's hooks.
        build_update_request("helmreleases", annotations={"reconcile.fluxcd.io/forceAt": "1"}),
        build_update_request(
            "applications", spec={"syncPolicy": {"syncOptions": ["Replace=true"]}}
        ),
        build_update_request(
            "applications",
            {"syncPolicy": {"automated": {}}},
            spec={"syncPolicy": {"automated": {"allowEmpty": True}}},
        ),
        # Each of these syncs prunes, forces, or overrides the Application's spec.
        *(
            build_update_request("applications", operation={"sync": sync})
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
def test_agent_cannot_change_what_gitops_deploys_with_a_privileged_service_account(asked):
    assert_denied_everywhere(asked)
    # The denial must not depend on the agent label in a cluster where that label may be missing.
    unlabelled = {**asked.object, "metadata": {**asked.object["metadata"], "labels": {}}}
    hardened.assert_denied(replace(asked, object=unlabelled), built=WITHOUT_LABELS)


@pytest.mark.parametrize(
    "asked",
    [
        *(
            build_update_request(
                plural,
                account,
                {"reconcile.fluxcd.io/requestedAt": "1"},
                spec={**account, "suspend": True, "interval": "1m"},
            )
            for plural in ("kustomizations", "helmreleases")
            for account in ({}, {"serviceAccountName": "known"})
        ),
        build_update_request(
            "kustomizations", spec={"serviceAccountName": "weak", "path": "./other"}
        ),
        build_update_request(
            "applications", {"syncPolicy": {"automated": {"prune": True}}}, spec={}
        ),
        build_update_request("applications", annotations={"argocd.argoproj.io/refresh": "hard"}),
        build_update_request(
            "applications", operation={"sync": {"prune": False, "revision": "HEAD"}}
        ),
    ],
)
def test_harmless_updates_of_gitops_objects_are_allowed(asked):
    assert_allowed_everywhere(asked)


@pytest.fixture
def harness():
    """The ServiceAccount payments/cleaner may delete PVCs here, which makes it privileged."""
    made = HistoryHarness()
    grant_permission(made.story, "persistentvolumeclaims", "delete")
    return made


def build_generation(generation, **spec):
    """Builds the object `shop` with this `metadata.generation` and this spec."""
    return {"metadata": {"name": "shop", "uid": "1", "generation": generation}, "spec": spec}


def send_write(harness, plural, old, new):
    """Returns the agent rules' answer to kiro's update, or to its creation if `old` is None."""
    operation = Operation.UPDATE if old else Operation.CREATE
    request = harness.world.build_admission_request(
        KIRO_USER, operation, plural, "shop", namespace="payments", old=old, new=new
    )
    return harness.story.main.ask(request, rules=True)


def create_source_consumer(
    harness, plural="kustomizations", name="one", namespace="payments", **spec
):
    harness.world.create(plural, name, namespace=namespace, spec=spec)


def change_source_branch(harness, name="empty"):
    return send_write(
        harness, "gitrepositories", build_generation(1), build_generation(2, ref={"branch": name})
    )


def test_changing_a_flux_source_is_checked_against_the_most_privileged_object_that_uses_it(harness):
    create_source_consumer(harness, name="unrelated", sourceRef={**GIT, "name": "other"})
    create_source_consumer(harness, name="weak", sourceRef=GIT, serviceAccountName="weak")
    assert change_source_branch(harness).allowed
    # Once a privileged ServiceAccount deploys from the source, a change requires approval.
    create_source_consumer(harness, sourceRef=GIT, serviceAccountName="cleaner")
    assert harness.story.sign(get_change_request_name(change_source_branch(harness))).allowed
    assert change_source_branch(harness).reason is Reason.APPROVED
    assert change_source_branch(harness, "another").reason is Reason.PENDING
    # This HelmRelease uses the source through a HelmChart. It has no ServiceAccount, so it counts
    # as cluster-admin. Now the agent may neither change the source nor create one of that name.
    create_source_consumer(harness, "helmcharts", "chart", sourceRef=GIT)
    create_source_consumer(
        harness,
        "helmreleases",
        namespace="other",
        chartRef={**GIT, "kind": "HelmChart", "name": "chart"},
    )
    assert "It is used by helmreleases/one in other" in change_source_branch(harness).message
    assert (
        send_write(harness, "gitrepositories", None, build_generation(1)).reason is Reason.FORBIDDEN
    )


@pytest.mark.parametrize(("namespace", "source"), [("payments", {}), ("other", GIT)])
def test_helm_release_uses_the_chart_that_flux_generates_for_it(namespace, source):
    release = {
        "metadata": {"namespace": namespace, "name": "web"},
        "spec": {"chart": {"spec": {"sourceRef": {"kind": "Bucket", "name": "b", **source}}}},
    }
    chart = FluxReference(SOURCES["HelmChart"], "payments", f"{namespace}-web")
    assert chart in parse_flux_consumer(HELM_RELEASES, release).sources


GENERATED = {"kind": "ExternalArtifact", "name": "bundle"}


@pytest.mark.parametrize("link", ["the generator's spec", "the artifact's sourceRef"])
def test_source_behind_an_artifact_generator_counts_as_used(harness, link):
    create_source_consumer(harness, sourceRef=GENERATED)
    # With a pathPattern, only the ExternalArtifact itself has its name.
    name = "bundle" if link == "the generator's spec" else "{app}"
    create_source_consumer(harness, "artifactgenerators", sources=[GIT], artifacts=[{"name": name}])
    if link == "the artifact's sourceRef":
        generator = {"kind": "ArtifactGenerator", "name": "one"}
        create_source_consumer(harness, "externalartifacts", "bundle", sourceRef=generator)
    denial = change_source_branch(harness).message
    assert "It is used by kustomizations/one in payments. Denied because of: spec.ref." in denial


def test_agent_cannot_point_a_generator_at_an_artifact_that_flux_deploys(harness):
    create_source_consumer(harness, sourceRef=GENERATED)
    unused = build_generation(1, artifacts=[{"name": "other"}])
    used = build_generation(2, artifacts=[{"name": "bundle"}])
    assert send_write(harness, "artifactgenerators", None, unused).allowed
    assert send_write(harness, "artifactgenerators", unused, used).reason is Reason.FORBIDDEN


@pytest.mark.parametrize(
    ("asked", "words"),
    [
        (
            build_update_request("kustomizations", spec={"path": "./empty", "interval": "1m"}),
            "Denied because of: spec.path. Propose the change in Git",
        ),
        (
            build_update_request(
                "kustomizations",
                {"serviceAccountName": "known"},
                spec={"serviceAccountName": "known", "prune": True},
            ),
            "Denied because of: spec.prune.",
        ),
        (
            build_update_request("helmreleases", annotations={"reconcile.fluxcd.io/forceAt": "1"}),
            "Denied because of: the annotation reconcile.fluxcd.io/forceAt. To reconcile it, set only",
        ),
        (
            build_update_request("applicationsets", spec={"generators": []}),
            "Denied because of: spec.generators.",
        ),
    ],
)
def test_denial_names_the_field(asked, words):
    assert_denied_everywhere(asked, words)


def test_request_to_deploy_as_a_privileged_account_also_shows_the_unchanged_spec_fields(harness):
    old, new = (
        build_generation(1, serviceAccountName=each, path="empty") for each in ("weak", "cleaner")
    )
    assert harness.story.sign(
        get_change_request_name(send_write(harness, "kustomizations", old, new))
    ).allowed
    # The path was "empty" before too. Reviewers approve the whole new spec, so each of its fields
    # is shown as new.
    assert 'spec.path: absent -> "empty"' in harness.world.list_change_requests()[0].change.lines
    assert send_write(harness, "kustomizations", old, new).reason is Reason.APPROVED


def resume_kustomization(harness, generation):
    return send_write(
        harness,
        "kustomizations",
        build_generation(generation, suspend=True),
        build_generation(generation + 1),
    )


def test_resuming_a_kustomization_requires_approval_unless_the_agent_suspended_it(harness):
    def record_update(old, new, by=KIRO):
        harness.send_review("UPDATE", "kustomizations", old, new, by)

    record_update(build_generation(1), build_generation(2, suspend=True))
    # the API server may call the webhook twice
    record_update(build_generation(1), build_generation(2, suspend=True))
    record_update(
        build_generation(2, suspend=True), build_generation(3, suspend=True, interval="1m")
    )
    assert len(harness.changes()) == 3
    assert resume_kustomization(harness, 2).allowed
    assert resume_kustomization(harness, 3).allowed
    # A person has resumed it (generation 4) and suspended it again (5). The agent's later edit does
    # not make that the agent's suspension.
    record_update(
        build_generation(5, suspend=True), build_generation(6, suspend=True, interval="2m")
    )
    assert resume_kustomization(harness, 5).reason is Reason.PENDING
    assert harness.story.sign(get_change_request_name(resume_kustomization(harness, 6))).allowed
    assert resume_kustomization(harness, 6).reason is Reason.APPROVED


@pytest.mark.parametrize(
    ("plural", "running", "suspended", "forbidden"),
    [
        ("kustomizations", {}, {"suspend": True}, {"path": "./empty"}),
        (
            "kustomizations",
            {"serviceAccountName": "weak"},
            {"serviceAccountName": "weak", "suspend": True},
            {"serviceAccountName": "cleaner"},
        ),
        ("applications", {"syncPolicy": {"automated": {}}}, {}, {"project": "other"}),
    ],
)
def test_denied_suspension_does_not_let_the_agent_resume_what_a_person_then_suspends(
    harness, plural, running, suspended, forbidden
):
    attempt = build_generation(2, **suspended | forbidden)
    harness.send_review("UPDATE", plural, build_generation(1, **running), attempt, KIRO)
    resumed = send_write(
        harness, plural, build_generation(2, **suspended), build_generation(3, **running)
    )
    assert resumed.reason is Reason.PENDING


@pytest.mark.parametrize("flag", ["prune", "allowEmpty"])
def test_turning_automated_sync_on_with_pruning_always_requires_approval(harness, flag):
    """It does so even if the agent itself turned automated sync off."""
    automated = build_generation(1, syncPolicy={"automated": {}})
    manual = build_generation(2)
    harness.send_review("UPDATE", "applications", automated, manual, KIRO)
    assert send_write(harness, "applications", manual, automated).allowed
    pruning = build_generation(3, syncPolicy={"automated": {flag: True}})
    request = get_change_request_name(send_write(harness, "applications", manual, pruning))
    assert harness.story.sign(request).allowed
    assert send_write(harness, "applications", manual, pruning).reason is Reason.APPROVED
    # The approval does not let the same update start a sync that prunes. Agents may never do that.
    with_sync = pruning | {"operation": {"sync": {"prune": True}}}
    assert send_write(harness, "applications", manual, with_sync).reason is Reason.FORBIDDEN


def test_gitops_change_request_hashes_match_the_known_test_vectors(harness):
    """Never change these digests, because existing signatures cannot be migrated."""
    create_source_consumer(harness, sourceRef=GIT, serviceAccountName="cleaner")
    change_source_branch(harness)
    resume_kustomization(harness, 2)
    assert {
        each.target.resource: each.change.new for each in harness.world.list_change_requests()
    } == {
        "gitrepositories/change": "sha256:9f9fdeb3df365ce3281ce3fb92777728058c2f03c57c350cd42ee58a4fb46bbf",
        "kustomizations/resume": "sha256:3879ff2124b3228969a01ec08506c2cd16def66749601ec9b77da6f6871f588b",
    }


def test_unreadable_flux_object_may_use_any_source(harness):
    create_source_consumer(harness, namespace="other", sourceRef=GIT)
    harness.world.update("kustomizations", "one", keep_only_metadata, namespace="other")
    answer = change_source_branch(harness)
    assert answer.reason is Reason.FORBIDDEN
    assert "only the metadata of kustomizations other/one" in answer.message
