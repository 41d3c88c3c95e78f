"""The kinds of Flux and Argo CD: who acts for them, and which sources they read.

From the API references: fluxcd.io/flux/components, and argo-cd.readthedocs.io (Application
Specification, Sync Applications with Kubectl).
"""

from dataclasses import dataclass
from typing import Final

from countersign.api.types import GroupResource
from countersign.kube.document import JsonObject, items, mapping, name_of, namespace_of, text

_SOURCE_GROUP: Final = "source.toolkit.fluxcd.io"
KUSTOMIZATIONS: Final = GroupResource("kustomize.toolkit.fluxcd.io", "kustomizations")
HELM_RELEASES: Final = GroupResource("helm.toolkit.fluxcd.io", "helmreleases")
FLUX: Final = (KUSTOMIZATIONS, HELM_RELEASES)
"""Flux impersonates `spec.serviceAccountName`. Without one, it acts as cluster-admin."""
APPLICATIONS: Final = GroupResource("argoproj.io", "applications")
ARGO_CD: Final = (APPLICATIONS, GroupResource("argoproj.io", "applicationsets"))
"""Argo CD acts with its own credentials for the destination, unless its settings say otherwise."""
SOURCES: Final = {
    kind: GroupResource(_SOURCE_GROUP, plural)
    for kind, plural in (
        ("Bucket", "buckets"),
        ("ExternalArtifact", "externalartifacts"),
        ("GitRepository", "gitrepositories"),
        ("HelmChart", "helmcharts"),
        ("HelmRepository", "helmrepositories"),
        ("OCIRepository", "ocirepositories"),
    )
}
"""Flux's sources, by the `kind` in a reference."""
CONSUMERS: Final = (*FLUX, SOURCES["GitRepository"], SOURCES["HelmChart"])
"""The kinds that read sources."""
_REFERENCES: Final = (("sourceRef",), ("chartRef",), ("chart", "spec", "sourceRef"))


@dataclass(frozen=True, slots=True)
class Reference:
    kind: GroupResource
    namespace: str
    name: str


@dataclass(frozen=True, slots=True)
class Consumer:
    """An object of Flux that reads sources."""

    reference: Reference
    sources: frozenset[Reference]
    account: str
    """The ServiceAccount that Flux impersonates in this cluster; "" if there is none."""


def parse_consumer(kind: GroupResource, document: JsonObject) -> Consumer:
    namespace, spec = namespace_of(document), mapping(document, "spec")
    named = [mapping(spec, *path) for path in _REFERENCES] + [
        {"kind": "GitRepository", "name": text(each, "repository", "name")}
        for each in items(spec, "include")
    ]
    sources = frozenset(
        Reference(source, text(each, "namespace") or namespace, text(each, "name"))
        for each in named
        if (source := SOURCES.get(text(each, "kind")))
    )
    account = "" if "kubeConfig" in spec else text(spec, "serviceAccountName")
    return Consumer(Reference(kind, namespace, name_of(document)), sources, account)


def deploying_from(source: Reference, consumers: list[Consumer]) -> list[Consumer]:
    """The Kustomizations and HelmReleases that read a source, directly or through other sources."""
    reached, added = set[Reference](), {source}
    while added:
        reached |= added
        added = {each.reference for each in consumers if each.sources & added} - reached
    return [each for each in consumers if each.reference.kind in FLUX and each.reference in reached]
