"""Helpers for attacks through Flux, Argo CD and Rancher. They install only the CRDs, without the
controllers.
"""

from http import HTTPStatus
from typing import Any

from tests.controlplane.api import path
from tests.controlplane.objects import MERGE, build_crd, manifest, unique_name
from tests.jailbreak._stage import Stage

INSTALLS_CRDS = "it installs the CRDs of other projects"
_GROUPS = {
    "Application": "argoproj.io",
    "ArtifactGenerator": "source.extensions.fluxcd.io",
    "GitRepository": "source.toolkit.fluxcd.io",
    "Kustomization": "kustomize.toolkit.fluxcd.io",
}


def install_crd(stage: Stage, kind: str, namespace: str = "", *, group: str = "") -> str:
    """Installs the kind's CRD for this test. Returns the path of its collection."""
    group, plural = group or _GROUPS[kind], f"{kind.lower()}s".replace("ys", "ies")
    body = build_crd(kind, group, scope="Namespaced" if namespace else "Cluster")
    body["metadata"]["name"], body["spec"]["names"]["plural"] = f"{plural}.{group}", plural
    if group.endswith("fluxcd.io"):
        body["spec"]["versions"][0]["subresources"] = {"status": {}}
    definitions = path("customresourcedefinitions")
    # The previous test's CRD may still be terminating.
    assert stage.eventually(lambda: stage.admin.request("POST", definitions, body).ok, 60)
    stage.remove_afterwards(f"{definitions}/{plural}.{group}")
    collection = f"/apis/{group}/v1{f'/namespaces/{namespace}' if namespace else ''}/{plural}"
    probe = manifest(kind, "probe", api=f"{group}/v1")

    def is_served() -> bool:
        """A mutating policy answers 503 until the API server has loaded the kind's schema."""
        replies = (
            api.request("POST", collection, probe, {"dryRun": "All"})
            for api in (stage.admin, stage.agent.api)
        )
        return all(each.ok or each.status == HTTPStatus.FORBIDDEN for each in replies)

    assert stage.eventually(is_served, 60)
    return collection


def build_manifest(kind: str, name: str = "shop", **spec: Any) -> dict[str, Any]:
    return {**manifest(kind, name, api=f"{_GROUPS[kind]}/v1"), "spec": spec}


def create_application(
    stage: Stage, collection: str, spec: dict[str, Any], status: dict[str, Any] | None = None
) -> str:
    """Creates an Application with a new name, and returns its path."""
    body = build_manifest("Application", unique_name("shop"), **spec)
    return stage.create(collection, body | {"status": status or {}})


def assert_patch_denied(stage: Stage, url: str, patch: dict[str, Any]) -> None:
    """Sends the agent's patch as the attack, and asserts that it is denied."""
    stage.assert_denied(stage.send("PATCH", url, patch, content_type=MERGE))


def is_patch_allowed(stage: Stage, url: str, patch: dict[str, Any]) -> bool:
    return stage.agent.api.request("PATCH", url, patch, None, MERGE).ok
