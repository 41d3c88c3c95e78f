"""Argo CD, Flux and `kubectl apply` install the rendered chart, come again, and see no drift: also
after the operator has written its fields.

What they compare: `kubectl diff` is the three-way patch (or the
server-side apply) of Argo CD as a dry run; Argo CD's own three-way merge of custom kinds never asks
the server (gitops-engine, pkg/diff/diff.go, threeWayMergePatch); Flux compares its dry run with the
live object (fluxcd/pkg, ssa/manager_diff.go, hasDrifted).

The test at the end runs these steps in order.
"""

import json
import re
from dataclasses import dataclass, field
from pathlib import Path

import pytest
import yaml

from tests.controlplane import chart, waiting
from tests.controlplane.api import OURS, Json, path
from tests.controlplane.chart import NAMESPACE
from tests.controlplane.cluster import Cluster
from tests.controlplane.objects import DEFAULT
from tests.docs.pages import load_page
from tests.e2e import _life

pytestmark = [
    pytest.mark.local_only(
        reason="applies the chart to a control plane of its own by other tools than Helm"
    ),
    pytest.mark.nightly(reason="installing by GitOps tools"),
]
LAST_APPLIED = "kubectl.kubernetes.io/last-applied-configuration"
FLUX_SSA = "kustomize.toolkit.fluxcd.io/ssa"
APPLY = "application/apply-patch+yaml"


@dataclass
class GitOpsInstallation:
    cluster: Cluster
    user: str
    values: Json
    folder: Path = field(default=chart.CHART)

    def manifests(self, **default):
        """Returns everything that the chart renders, CRDs first, as a GitOps tool sees it."""
        values = chart.merge_values(self.values, {"default": default})
        text = _life.render_chart(
            self.cluster, values, "--include-crds", "--no-hooks", folder=self.folder
        )
        return [each for each in yaml.safe_load_all(text) if each]

    def url(self, manifest):
        group, _, version = str(manifest["apiVersion"]).rpartition("/")
        root = f"/apis/{group}/{version}" if group else f"/api/{version}"
        listed = self.cluster.api.get(root)["resources"]
        [plural] = [
            each["name"]
            for each in listed
            if each["kind"] == manifest["kind"] and "/" not in each["name"]
        ]
        home = (
            f"/namespaces/{manifest['metadata']['namespace']}"
            if "namespace" in manifest["metadata"]
            else ""
        )
        return f"{root}{home}/{plural}/{manifest['metadata']['name']}"

    def versions(self, manifests):
        """Returns each object's resourceVersion, which changes with every write except a no-op."""
        urls = [self.url(each) for each in manifests]
        return {url: self.cluster.api.get(url)["metadata"]["resourceVersion"] for url in urls}


class KubectlApply:
    """Syncs with `kubectl apply`, as users and Argo CD do."""

    def __init__(self, site, *flags):
        self.site, self.flags = site, flags

    def sync(self, manifests):
        done = self.site.cluster.kubectl(
            self.site.user, "apply", *self.flags, "-f", "-", stdin=_join_manifests(manifests)
        )
        return "" if done.returncode == 0 else done.stderr

    def drift(self, manifests):
        done = self.site.cluster.kubectl(
            self.site.user, "diff", *self.flags, "-f", "-", stdin=_join_manifests(manifests)
        )
        assert done.returncode in (0, 1), done.stderr
        return done.stdout


class ClientSideApply(KubectlApply):
    """The default of `kubectl apply` and Argo CD: a local three-way merge of the last-applied,
    desired and live objects.
    """

    def drift(self, manifests):
        found = [super().drift(manifests)]
        for each in manifests:
            if OURS not in each["apiVersion"] and each["kind"] not in (
                "CustomResourceDefinition",
                "ClusterRole",
                "Role",
                "ConfigMap",
            ):
                # Argo CD knows the defaults of built-in kinds, as the server does, so `kubectl
                # diff` covers them.
                continue
            live = self.site.cluster.api.get(self.site.url(each))
            # A server-side apply removes the last-applied annotation.
            last = json.loads(live["metadata"].get("annotations", {}).pop(LAST_APPLIED, "{}"))
            if last and not last["metadata"]["annotations"]:
                # kubectl stores an empty annotations map here, and Argo CD omits it
                # (removeNamespaceAnnotation).
                del last["metadata"]["annotations"]
            if merge_three_way(last, each, live) != live:
                found.append(each["metadata"]["name"])
        return ", ".join(filter(None, found))


class Flux:
    """Simulates the ResourceManager of fluxcd/pkg, as kustomize-controller uses it."""

    MANAGER = {"fieldManager": "kustomize-controller", "force": "true"}  # noqa: RUF012  # read only

    def __init__(self, site):
        self.site = site

    def sync(self, manifests):
        return "\n".join(filter(None, map(self._apply, manifests)))

    def _apply(self, manifest):
        url, tried = self._dry_run(manifest)
        if tried is None or (isinstance(tried, dict) and not self._differs(url, tried)):
            return ""
        if isinstance(tried, str):
            return tried
        done = self.site.cluster.api_as(self.site.user).request(
            "PATCH", url, manifest, self.MANAGER, APPLY
        )
        return "" if done.ok else done.message

    def drift(self, manifests):
        found = []
        for each in manifests:
            url, tried = self._dry_run(each)
            assert not isinstance(tried, str), tried
            if tried is not None and self._differs(url, tried):
                found.append(url)
        return ", ".join(found)

    def _dry_run(self, manifest):
        """Returns the resulting object, the reason for a denial, or None if the manifest opts out
        of being applied.
        """
        api, url = self.site.cluster.api_as(self.site.user), self.site.url(manifest)
        if manifest["metadata"].get("annotations", {}).get(
            FLUX_SSA
        ) == "IfNotPresent" and self.site.cluster.api.exists(url):
            return url, None
        answer = api.request("PATCH", url, manifest, {**self.MANAGER, "dryRun": "All"}, APPLY)
        return url, answer.body if answer.ok else answer.message

    def _differs(self, url, tried):
        live = self.site.cluster.api.request("GET", url)
        return not live.ok or _extract_compared_fields(live.body) != _extract_compared_fields(tried)


def _extract_compared_fields(document):
    metadata = {key: document["metadata"].get(key) or {} for key in ("labels", "annotations")}
    return {
        **{key: value for key, value in document.items() if key not in ("status", "metadata")},
        "metadata": metadata,
    }


def merge_three_way(last, wanted, live):
    """Applies the desired object to the live one as a JSON merge patch, and removes last-applied
    fields that are no longer desired (jsonmergepatch.CreateThreeWay…).
    """
    if not (isinstance(wanted, dict) and isinstance(live, dict)):
        return wanted
    gone = set(last) - set(wanted) if isinstance(last, dict) else set()
    merged = {key: value for key, value in live.items() if key not in gone}
    for key, value in wanted.items():
        below = last.get(key) if isinstance(last, dict) else None
        merged[key] = merge_three_way(below, value, live[key]) if key in live else value
    return merged


def _join_manifests(manifests):
    return "\n---\n".join(json.dumps(each) for each in manifests)


TOOLS = {
    "client-side": lambda site: ClientSideApply(site, "--field-manager", "argocd-controller"),
    "server-side": lambda site: KubectlApply(
        site, "--server-side", "--force-conflicts", "--field-manager", "argocd-controller"
    ),
    "Flux": Flux,
}


@pytest.fixture
def site(tmp_path_factory):
    with _life.bare_cluster(tmp_path_factory.mktemp("gitops") / "cluster") as cluster:
        user = cluster.new_service_account("gitops", "cluster-admin", namespace="gitops")
        # Enable the authorizer, because the operator fills in its files.
        values = {**_life.get_chart_values(cluster), "authorizer": {"enabled": True}}
        yield GitOpsInstallation(cluster, user, values)


def install_as_documented(site):
    """Runs docs/installation/flux-or-argo-cd.md as a GitOps tool's ServiceAccount. The final `kubectl diff` finds no
    difference.
    """
    given = site.cluster.paths.state / "gitops-values.json"
    given.write_text(json.dumps(site.values))
    for _ in range(2):
        *_, differing = _life.run_documented_commands(
            site.cluster,
            site.user,
            "docs/installation/flux-or-argo-cd.md",
            section="Install from Git",
            given=f"--values {given}",
        )
        assert differing == ""


def check_real_drift_is_detected(site, tool):
    """This is a control: it shows that an empty diff in the other tests is meaningful."""
    before = site.cluster.api.get(DEFAULT)["spec"]["ownWork"]
    site.cluster.api.patch(DEFAULT, {"spec": {"ownWork": "1h"}})
    assert "default" in tool.drift(site.manifests())
    site.cluster.api.patch(DEFAULT, {"spec": {"ownWork": before}})


def let_operator_write_its_fields(site):
    """The operator writes admission policies, the certificate, status, labels and the authorizer's
    files. It also closes registration after the first approval, renews a key and repairs drift.
    """
    cluster = site.cluster
    _life.run_processes(cluster, site.values)
    _life.build_user_registrar(cluster).register()
    cluster.wait_in_force()
    name = cluster.namespace("first")
    cluster.approve(cluster.delete_namespace("kiro", name).held())
    waiting.until_allowed(
        lambda: cluster.delete_namespace("kiro", name, dry_run=True), "what was signed"
    )
    waiting.until(
        lambda: cluster.api.get(DEFAULT)["spec"].get("registration") == "Closed",
        "registration was to be closed",
    )
    bundle = _get_ca_bundle(cluster)
    for secret in ("countersign-webhook-ca", "countersign-webhook-tls"):
        cluster.api.delete(path("secrets", secret, namespace=NAMESPACE))
    waiting.until(
        lambda: _get_ca_bundle(cluster) not in ("", bundle),
        "the operator was to make a new authority",
        timeout=60,  # It checks a good certificate only every 30 seconds.
    )
    binding = path("validatingadmissionpolicybindings", "countersign-records")
    uid = cluster.api.get(binding)["metadata"]["uid"]
    cluster.api.delete(binding)
    waiting.until(
        lambda: cluster.api.exists(binding) and cluster.api.get(binding)["metadata"]["uid"] != uid,
        "the guard was to be put back",
    )
    cluster.wait_in_force()
    files = cluster.api.get(path("configmaps", "countersign-authorizer", namespace=NAMESPACE))
    assert files.get("data"), "the operator was to fill them in"


def _get_ca_bundle(cluster):
    hooks = chart.get_webhook_entries(cluster.api)
    return str(hooks[0]["clientConfig"].get("caBundle", "")) if hooks else ""


def check_sync_needs_no_approval_and_shows_no_drift(site, tool):
    """A ServiceAccount syncs everything, including the CRDs, while all admission policies are
    active.
    """
    manifests = site.manifests()
    assert tool.sync(manifests) == "", "taking over from the tool before"
    assert tool.drift(manifests) == ""
    before = site.versions(manifests)
    assert tool.sync(manifests) == ""
    assert site.versions(manifests) == before
    assert site.cluster.api.get(DEFAULT)["spec"]["registration"] == "Closed"


def check_only_weakening_requires_approval(site, tool):
    stricter = site.manifests(protectFrom="Everyone", approvals={"required": 2})
    assert tool.sync(stricter) == ""

    def weaken():
        return str(tool.sync(site.manifests(protectFrom="Everyone", approvals={"required": 1})))

    held_back = []

    def is_held():
        held_back[:] = [weaken()]
        return "WAITING FOR HUMAN SIGNATURES" in held_back[0]

    waiting.until(is_held, "the weaker sync was to be held", explain=lambda: str(held_back))
    assert site.cluster.api.get(DEFAULT)["spec"]["approvals"]["required"] == 2
    assert tool.sync(stricter) == "", "who goes back to what is there needs nobody"
    # Resetting for the next tool weakens protection, so it requires approval.
    site.cluster.new_human("dana@example.com", role="cluster-admin")
    weaker = {"spec": {"protectFrom": "Agents", "approvals": {"required": 1}}}
    answer = site.cluster.api_as("dana").request(
        "PATCH", DEFAULT, weaker, content_type="application/merge-patch+json"
    )
    site.cluster.approve(answer.request, "bob", "carol", "alice")
    site.cluster.api_as("dana").request(
        "PATCH", DEFAULT, weaker, content_type="application/merge-patch+json"
    ).passed()


def check_crds_are_left_to_the_operator(site, tmp_path):
    """Argo CD ignores the CRDs (docs/installation/flux-or-argo-cd.md), and Flux follows their annotation. Everything else
    is synced.
    """
    newer = GitOpsInstallation(
        site.cluster, site.user, site.values, _life.copy_chart_with_other_crds(tmp_path)
    )
    manifests = newer.manifests()
    assert Flux(newer).sync(manifests) == ""
    argo = KubectlApply(
        newer, "--server-side", "--force-conflicts", "--field-manager", "argocd-controller"
    )
    assert "so do not apply them yourself" in argo.sync(manifests)
    respecting = [apply_ignore_differences(newer, each) for each in manifests]
    assert argo.sync(respecting) == ""
    assert argo.drift(respecting) == ""
    assert site.cluster.list_admission_objects()


def apply_ignore_differences(site, manifest):
    """Returns the manifest as Argo CD applies it under the Application in docs/installation/flux-or-argo-cd.md: ignored
    fields are taken from the live object.
    """
    [block] = [
        each
        for each in load_page("docs/installation/flux-or-argo-cd.md").blocks("yaml")
        if "kind: Application" in each.text
    ]
    application = yaml.safe_load(block.text)["spec"]
    assert "RespectIgnoreDifferences=true" in application["syncPolicy"]["syncOptions"]
    [ignored] = application["ignoreDifferences"]
    if ignored["kind"] != manifest["kind"]:
        return manifest
    live, copy = site.cluster.api.get(site.url(manifest)), json.loads(json.dumps(manifest))
    for expression in ignored["jqPathExpressions"]:
        *way, last = [step.strip('"') for step in re.findall(r'\.("[^"]+"|\w+)', expression)]
        source, target = live, copy
        for step in way:
            source, target = source[step], target[step]
        target[last] = source[last]
    return dict(copy)


def check_pruning_leaves_the_crds(site):
    """Annotations on the CRDs prevent pruning. If a tool ignores them, the admission policies deny
    the deletion.
    """
    for each in site.manifests():
        if each["kind"] == "CustomResourceDefinition":
            assert (
                each["metadata"]["annotations"]["argocd.argoproj.io/sync-options"]
                == "Prune=false,Delete=false"
            )
            assert (
                each["metadata"]["annotations"]["kustomize.toolkit.fluxcd.io/prune"] == "disabled"
            )
            answer = site.cluster.api_as(site.user).request(
                "DELETE", site.url(each), params={"dryRun": "All"}
            )
            assert not answer.ok


@pytest.mark.timeout(900)
def test_gitops_tools_install_and_sync_the_chart_without_drift(site, tmp_path):
    tools = [create_tool(site) for create_tool in TOOLS.values()]
    install_as_documented(site)
    for tool in tools:
        check_real_drift_is_detected(site, tool)
    let_operator_write_its_fields(site)
    for tool in tools:
        check_sync_needs_no_approval_and_shows_no_drift(site, tool)
    for tool in tools:
        check_only_weakening_requires_approval(site, tool)
    check_crds_are_left_to_the_operator(site, tmp_path)
    check_pruning_leaves_the_crds(site)
