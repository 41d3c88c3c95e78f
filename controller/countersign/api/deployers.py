"""The Flux and Argo CD kinds: which identity applies their manifests, and which sources they read.

From the API references: fluxcd.io/flux/components, and argo-cd.readthedocs.io (Application
Specification, Sync Applications with Kubectl).
"""

from dataclasses import dataclass
from typing import Final

from countersign.api.types import GroupResource
from countersign.kube.document import (
    JsonObject,
    get_list,
    get_mapping,
    get_name,
    get_namespace,
    get_string,
)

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
"""The Flux kinds that read from a source."""
_SOURCE_REF_PATHS: Final = (("sourceRef",), ("chartRef",), ("chart", "spec", "sourceRef"))


@dataclass(frozen=True, slots=True)
class FluxReference:
    kind: GroupResource
    namespace: str
    name: str


@dataclass(frozen=True, slots=True)
class FluxSourceConsumer:
    """A Flux object that reads from sources."""

    reference: FluxReference
    sources: frozenset[FluxReference]
    account: str
    """The ServiceAccount that Flux impersonates in this cluster; "" if there is none."""


def parse_flux_consumer(kind: GroupResource, document: JsonObject) -> FluxSourceConsumer:
    namespace, spec = get_namespace(document), get_mapping(document, "spec")
    named = [get_mapping(spec, *path) for path in _SOURCE_REF_PATHS] + [
        {"kind": "GitRepository", "name": get_string(each, "repository", "name")}
        for each in get_list(spec, "include")
    ]
    sources = frozenset(
        FluxReference(source, get_string(each, "namespace") or namespace, get_string(each, "name"))
        for each in named
        if (source := SOURCES.get(get_string(each, "kind")))
    )
    account = "" if "kubeConfig" in spec else get_string(spec, "serviceAccountName")
    return FluxSourceConsumer(FluxReference(kind, namespace, get_name(document)), sources, account)


def find_flux_objects_deploying_source(
    source: FluxReference, consumers: list[FluxSourceConsumer]
) -> list[FluxSourceConsumer]:
    """The Kustomizations and HelmReleases that read a source, directly or through other sources."""
    reached, added = set[FluxReference](), {source}
    while added:
        reached |= added
        added = {each.reference for each in consumers if each.sources & added} - reached
    return [each for each in consumers if each.reference.kind in FLUX and each.reference in reached]
