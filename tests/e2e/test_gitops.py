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
from tests.docs.pages import page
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
class Site:
    cluster: Cluster
    user: str
    values: Json
    folder: Path = field(default=chart.CHART)

    def manifests(self, **default):
        """All that the chart renders, its definitions first, as a GitOps tool has it."""
        values = chart.merged(self.values, {"default": default})
        text = _life.rendered(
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
        """The resourceVersion of each object, which any write changes, but not one that changes
        nothing.
        """
        urls = [self.url(each) for each in manifests]
        return {url: self.cluster.api.get(url)["metadata"]["resourceVersion"] for url in urls}


class Kubectl:
    """`kubectl apply`, as people type it and as Argo CD calls it."""

    def __init__(self, site, *flags):
        self.site, self.flags = site, flags

    def sync(self, manifests):
        done = self.site.cluster.kubectl(
            self.site.user, "apply", *self.flags, "-f", "-", stdin=_stream(manifests)
        )
        return "" if done.returncode == 0 else done.stderr

    def drift(self, manifests):
        done = self.site.cluster.kubectl(
            self.site.user, "diff", *self.flags, "-f", "-", stdin=_stream(manifests)
        )
        assert done.returncode in (0, 1), done.stderr
        return done.stdout


class ClientSide(Kubectl):
    """`kubectl apply` and Argo CD's default, which asks nobody: what was applied last, what is
    wanted and what is there are merged.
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
                # Of its built-in kinds it knows the defaults, as the server does: `kubectl diff`.
                continue
            live = self.site.cluster.api.get(self.site.url(each))
            # A server-side apply takes it away.
            last = json.loads(live["metadata"].get("annotations", {}).pop(LAST_APPLIED, "{}"))
            if last and not last["metadata"]["annotations"]:
                # kubectl's; Argo CD leaves it out (removeNamespaceAnnotation).
                del last["metadata"]["annotations"]
            if three_way(last, each, live) != live:
                found.append(each["metadata"]["name"])
        return ", ".join(filter(None, found))


class Flux:
    """fluxcd/pkg's ResourceManager, as kustomize-controller."""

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
        """What would come of it; why it is refused; None where the manifest asks to be left
        alone.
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
        return not live.ok or _compared(live.body) != _compared(tried)


def _compared(document):
    metadata = {key: document["metadata"].get(key) or {} for key in ("labels", "annotations")}
    return {
        **{key: value for key, value in document.items() if key not in ("status", "metadata")},
        "metadata": metadata,
    }


def three_way(last, wanted, live):
    """A JSON merge patch of what is wanted over what lives; what was applied last and is wanted no
    more goes (jsonmergepatch.CreateThreeWay…).
    """
    if not (isinstance(wanted, dict) and isinstance(live, dict)):
        return wanted
    gone = set(last) - set(wanted) if isinstance(last, dict) else set()
    merged = {key: value for key, value in live.items() if key not in gone}
    for key, value in wanted.items():
        below = last.get(key) if isinstance(last, dict) else None
        merged[key] = three_way(below, value, live[key]) if key in live else value
    return merged


def _stream(manifests):
    return "\n---\n".join(json.dumps(each) for each in manifests)


TOOLS = {
    "client-side": lambda site: ClientSide(site, "--field-manager", "argocd-controller"),
    "server-side": lambda site: Kubectl(
        site, "--server-side", "--force-conflicts", "--field-manager", "argocd-controller"
    ),
    "Flux": Flux,
}


@pytest.fixture
def site(tmp_path_factory):
    with _life.bare_cluster(tmp_path_factory.mktemp("gitops") / "cluster") as cluster:
        user = cluster.new_service_account("gitops", "cluster-admin", namespace="gitops")
        # With what the operator fills in: the authorizer's files.
        values = {**_life.values_of(cluster), "authorizer": {"enabled": True}}
        yield Site(cluster, user, values)


def install_as_documented(site):
    """docs/gitops.md, as the account of a GitOps tool. `kubectl diff` at its end finds nothing."""
    given = site.cluster.paths.state / "gitops-values.json"
    given.write_text(json.dumps(site.values))
    for _ in range(2):
        *_, differing = _life.typed(
            site.cluster, site.user, "docs/gitops.md", given=f"--values {given}"
        )
        assert differing == ""


def check_real_drift_is_detected(site, tool):
    """So that an empty diff says something."""
    before = site.cluster.api.get(DEFAULT)["spec"]["ownWork"]
    site.cluster.api.patch(DEFAULT, {"spec": {"ownWork": "1h"}})
    assert "default" in tool.drift(site.manifests())
    site.cluster.api.patch(DEFAULT, {"spec": {"ownWork": before}})


def let_operator_write_its_fields(site):
    """Guards, certificate, status, labels; the authorizer's files; registration closed by the first
    approval; a new key; a repair.
    """
    cluster = site.cluster
    _life.run_processes(cluster, site.values)
    _life.people_of(cluster).register()
    cluster.wait_in_force()
    name = cluster.namespace("first")
    cluster.approve(cluster.delete_namespace("kiro", name).held())
    waiting.allowed(lambda: cluster.delete_namespace("kiro", name, dry_run=True), "what was signed")
    waiting.until(
        lambda: cluster.api.get(DEFAULT)["spec"].get("registration") == "Closed",
        "registration was to be closed",
    )
    bundle = _bundle(cluster)
    for secret in ("countersign-webhook-ca", "countersign-webhook-tls"):
        cluster.api.delete(path("secrets", secret, namespace=NAMESPACE))
    waiting.until(
        lambda: _bundle(cluster) not in ("", bundle), "the operator was to make a new authority"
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


def _bundle(cluster):
    hooks = chart.registered(cluster.api)
    return str(hooks[0]["clientConfig"].get("caBundle", "")) if hooks else ""


def check_sync_needs_no_approval_and_shows_no_drift(site, tool):
    """Definitions and all, with every guard in force, as a ServiceAccount."""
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
    # The way back for the next tool is a guarded change: people sign for it.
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
    """Argo CD leaves them out (docs/gitops.md), Flux goes by their annotation; all else is
    synced.
    """
    newer = Site(site.cluster, site.user, site.values, _life.with_other_definitions(tmp_path))
    manifests = newer.manifests()
    assert Flux(newer).sync(manifests) == ""
    argo = Kubectl(
        newer, "--server-side", "--force-conflicts", "--field-manager", "argocd-controller"
    )
    assert "so do not apply them yourself" in argo.sync(manifests)
    respecting = [ignoring_differences(newer, each) for each in manifests]
    assert argo.sync(respecting) == ""
    assert argo.drift(respecting) == ""
    assert site.cluster.guards()


def ignoring_differences(site, manifest):
    """What Argo CD makes of a manifest by the Application of docs/gitops.md: what it is to ignore
    is taken from what lives.
    """
    [block] = [
        each for each in page("docs/gitops.md").blocks("yaml") if "kind: Application" in each.text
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
    """By their own annotations; and were they not heeded, the guards refuse."""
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
