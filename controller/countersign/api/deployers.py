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
ARGO_CD_FINALIZERS: Final = tuple(
    f"{name}-finalizer.argocd.argoproj.io" for name in ("resources", "pre-delete", "post-delete")
)
"""The prefixes of Argo CD's finalizers on an Application.

With such a finalizer, deleting the Application deletes what it has deployed, or runs its hooks.
"""
_GENERATORS: Final = GroupResource("source.extensions.fluxcd.io", "artifactgenerators")
_ARTIFACTS: Final = GroupResource(_SOURCE_GROUP, "externalartifacts")
SOURCES: Final = {
    "ArtifactGenerator": _GENERATORS,
    "Bucket": GroupResource(_SOURCE_GROUP, "buckets"),
    "ExternalArtifact": _ARTIFACTS,
    "GitRepository": GroupResource(_SOURCE_GROUP, "gitrepositories"),
    "HelmChart": GroupResource(_SOURCE_GROUP, "helmcharts"),
    "HelmRepository": GroupResource(_SOURCE_GROUP, "helmrepositories"),
    "OCIRepository": GroupResource(_SOURCE_GROUP, "ocirepositories"),
}
"""Flux's sources, by the `kind` in a reference."""
CONSUMERS: Final = (*FLUX, SOURCES["GitRepository"], SOURCES["HelmChart"], _GENERATORS, _ARTIFACTS)
"""The Flux kinds that read from a source."""
_ARGO_CD_ACCOUNTS: Final = (
    "argocd-application-controller",
    "argocd-applicationset-controller",
    "argocd-server",
    "gitops-applicationset-controller",
)
_FLUX_ACCOUNTS: Final = ("flux-operator", "helm-controller", "kustomize-controller")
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
    outputs: frozenset[FluxReference] = frozenset()
    """The ExternalArtifacts that an ArtifactGenerator writes."""


def identify_gitops_tool(account: str) -> str:
    """The tool that installs a ServiceAccount of this name, or "".

    Only the end of the name counts, since charts and operators put their release's name in front.
    """
    if account.endswith(_ARGO_CD_ACCOUNTS):
        return "Argo CD"
    if account.endswith(_FLUX_ACCOUNTS):
        return "Flux"
    return ""


def parse_flux_consumer(kind: GroupResource, document: JsonObject) -> FluxSourceConsumer:
    namespace, spec = get_namespace(document), get_mapping(document, "spec")
    named = [get_mapping(spec, *path) for path in _SOURCE_REF_PATHS] + [
        {"kind": "GitRepository", "name": get_string(each, "repository", "name")}
        for each in get_list(spec, "include")
    ]
    if chart_source := get_mapping(spec, "chart", "spec", "sourceRef"):
        # Flux generates this HelmChart in the source's namespace, and installs what it builds.
        chart_name = f"{namespace}-{get_name(document)}"
        named.append({**chart_source, "kind": "HelmChart", "name": chart_name})
    outputs = frozenset[FluxReference]()
    if kind == _GENERATORS:
        named += get_list(spec, "sources")
        outputs = frozenset(
            FluxReference(_ARTIFACTS, namespace, get_string(each, "name"))
            for each in get_list(spec, "artifacts")
        )
    sources = frozenset(
        FluxReference(source, get_string(each, "namespace") or namespace, get_string(each, "name"))
        for each in named
        if (source := SOURCES.get(get_string(each, "kind")))
    )
    account = "" if "kubeConfig" in spec else get_string(spec, "serviceAccountName")
    reference = FluxReference(kind, namespace, get_name(document))
    return FluxSourceConsumer(reference, sources, account, outputs)


def find_flux_objects_deploying_source(
    source: FluxSourceConsumer, consumers: list[FluxSourceConsumer]
) -> list[FluxSourceConsumer]:
    """The Kustomizations and HelmReleases that read a source, directly or through other sources.

    `source` is the source as a request would write it, since a generator may gain outputs.
    """
    reached = set[FluxReference]()
    added = {source.reference, *source.outputs}
    while added:
        reached |= added
        readers = {each.reference for each in consumers if each.sources & added}
        outputs = {out for each in consumers if each.reference in added for out in each.outputs}
        added = (readers | outputs) - reached
    return [each for each in consumers if each.reference.kind in FLUX and each.reference in reached]
