"""Which updates of an Application an agent may make. tests/e2e/test_real_argo_cd.py checks these
forms against what Argo CD really sends.
"""

import pytest

from tests.agent_rules._escalating import (
    ALL,
    assert_allowed_everywhere,
    assert_denied_everywhere,
    build_labelled_request,
)
from tests.policies import _hardened as hardened
from tests.support.world import _apply_merge_patch as merge

COMMIT = "3f9a1c2e77ab"
FINALIZER = "resources-finalizer.argocd.argoproj.io"
SOURCE = {"repoURL": "https://git.example.com/shop.git", "path": "shop", "targetRevision": "main"}
OPTIONS = ["RespectIgnoreDifferences=true"]
APPLICATION = {
    "metadata": {"name": "x"},
    "spec": {"source": SOURCE},
    "status": {"sync": {"revision": COMMIT}},
}
CLEAR = {"status": {"operationState": None}}
TWO_SOURCES = {
    "spec": {"source": None, "sources": [SOURCE, SOURCE]},
    "status": {"sync": {"revision": None, "revisions": [COMMIT, COMMIT]}},
}
HYDRATED = {
    "spec": {"source": None, "sourceHydrator": {}},
    "status": {"sync": {"comparedTo": {"source": SOURCE}}},
}
WITH_OPTIONS = {"spec": {"syncPolicy": {"syncOptions": OPTIONS}}}
PRUNING = {"spec": {"syncPolicy": {"automated": {"prune": True}}}}
FINALIZED = {"metadata": {"finalizers": [FINALIZER]}}


def sync(**fields):
    return {"operation": {"sync": fields}}


def last_sync(phase="Succeeded", **fields):
    return {"status": {"operationState": {"phase": phase, **sync(**fields)}}}


def source(**fields):
    return {"spec": {"source": fields}}


def build_update(before, patch):
    old = merge(APPLICATION, before)
    new = merge(old, patch)
    return build_labelled_request("UPDATE", "applications", new, old, group="argoproj.io")


@pytest.mark.parametrize(
    ("before", "patch"),
    [
        (last_sync(), sync()),
        (last_sync(revision=COMMIT, source=SOURCE, autoHealAttemptsCount=2), sync()),
        (last_sync(prune=True), sync(revision=COMMIT, source=SOURCE) | CLEAR),
        (last_sync("Failed", revision="old") | PRUNING, sync() | CLEAR),
        (last_sync("Error"), CLEAR),
        (TWO_SOURCES, sync(sources=[SOURCE, SOURCE], revisions=[COMMIT, COMMIT])),
        (HYDRATED, sync(source=SOURCE, revision=COMMIT)),
        (WITH_OPTIONS, sync(syncOptions=OPTIONS)),
        (WITH_OPTIONS | sync(prune=True), {"operation": None}),
        (last_sync("Running", prune=True) | sync(prune=True), {"spec": {"info": []}}),
        (FINALIZED, {"metadata": {"finalizers": [FINALIZER, "example.com/other"]}}),
        (
            merge(FINALIZED, {"metadata": {"deletionTimestamp": "2026-01-01T00:00:00Z"}}),
            {"metadata": {"finalizers": None}},
        ),
    ],
)
def test_sync_that_applies_only_the_spec_is_allowed(before, patch):
    assert_allowed_everywhere(build_update(before, patch))


def test_zero_values_that_argo_cd_rewrites_are_no_change():
    written = {"recurse": True, "exclude": ""}
    rewritten = {"recurse": True, "jsonnet": {}}
    patch = {
        **source(directory={"exclude": None, "jsonnet": {}}),
        **sync(source=SOURCE | {"directory": rewritten}),
        "status": {"summary": {}, "sync": {"comparedTo": {"source": {"repoURL": ""}}}},
    }
    hardened.assert_allowed(build_update(source(directory=written), patch), built=ALL)


@pytest.mark.parametrize(
    ("before", "patch", "field"),
    [
        ({}, source(path="empty"), "spec.source.path"),
        ({}, source(plugin={}), "spec.source.plugin"),
        (
            source(helm={"valuesObject": {}}),
            source(helm={"valuesObject": {"persistence": False}}),
            "spec.source.helm.valuesObject.persistence",
        ),
        (
            source(kustomize={"commonLabels": {}}),
            source(kustomize={"commonLabels": {"app": ""}}),
            "spec.source.kustomize.commonLabels.app",
        ),
        (
            {"spec": {"syncPolicy": {"automated": {"enabled": False}}}},
            PRUNING,
            "spec.syncPolicy.automated.prune",
        ),
        ({}, sync(revision=COMMIT, source=SOURCE, prune=True), "operation.sync.prune"),
        ({}, sync(revision="old", source=SOURCE), "operation.sync.revision"),
        ({}, sync(source=SOURCE | {"path": "empty"}), "operation.sync.source"),
        ({}, sync(sources=[SOURCE]), "operation.sync.sources"),
        ({}, sync(manifests=["{}"]), "operation.sync.manifests"),
        ({"spec": {"sources": [{}]}}, sync(source=SOURCE), "operation.sync.source"),
        (TWO_SOURCES, sync(sources=[SOURCE]), "operation.sync.sources"),
        (TWO_SOURCES, sync(revisions=[COMMIT, "old"]), "operation.sync.revisions"),
        (WITH_OPTIONS, sync(), "operation.sync.syncOptions"),
        (last_sync(prune=True), sync(), "status.operationState"),
        (last_sync(revision="old"), sync(), "status.operationState"),
        (last_sync(syncStrategy={"apply": {"force": True}}), sync(), "status.operationState"),
        (last_sync(syncOptions=["Replace=true"]), sync(), "status.operationState"),
        (last_sync("Running"), sync() | CLEAR, "status.operationState"),
        (last_sync("Terminating"), CLEAR, "status.operationState"),
        (last_sync("Failed") | PRUNING, CLEAR, "status.operationState"),
        (last_sync(), last_sync("Running"), "status.operationState"),
        (
            {},
            sync(revision="old") | {"status": {"sync": {"revision": "old"}}},
            "status.sync.revision",
        ),
        ({}, {"status": {"history": [{"revision": "old"}]}}, "status.history"),
        ({}, {"status": None}, "status.sync"),
        ({}, FINALIZED, "metadata.finalizers"),
        ({}, {"metadata": {"finalizers": [f"{FINALIZER}/background"]}}, "metadata.finalizers"),
        (FINALIZED, {"metadata": {"finalizers": None}}, "metadata.finalizers"),
    ],
)
def test_denial_names_the_field_that_would_steer_argo_cd(before, patch, field):
    assert_denied_everywhere(build_update(before, patch), f"Denied because of: {field}.")
