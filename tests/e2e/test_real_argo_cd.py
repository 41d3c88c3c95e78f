"""Countersign beside the real Argo CD, which installs it with the Application of docs/installation/flux-or-argo-cd.md.

The tests share a cluster of their own, and each has its own Application and namespace. A disk is a
folder under /tmp, which kube-controller-manager deletes together with its volume.
"""

import json
import shutil
import tempfile
from contextlib import contextmanager, nullcontext
from dataclasses import dataclass
from pathlib import Path

import pytest
import yaml

from tests.controlplane import chart, people, waiting
from tests.controlplane.api import path
from tests.controlplane.cluster import build_environment_label
from tests.controlplane.objects import DEFAULT, claim, deployment, manifest, unique_name, volume
from tests.docs.pages import load_page
from tests.e2e import _argo_cd, _life
from tests.e2e._argo_cd import (
    API,
    CLUSTER_SECRET,
    FINALIZER,
    IN_CLUSTER,
    ROOT,
    Repository,
    get_state,
    get_url,
)
from tests.e2e._disks import is_marked
from tests.e2e._recording import wait_until_recording
from tests.support.person import ShellUser

pytestmark = [
    pytest.mark.local_only(reason="Argo CD runs as local processes"),
    pytest.mark.timeout(900),
]
TRACKING_ID = "argocd.argoproj.io/tracking-id"
SYNC_OPTIONS = "argocd.argoproj.io/sync-options"
AUTOMATED = {"prune": True, "selfHeal": True}


def load_documented_application():
    blocks = load_page("docs/installation/flux-or-argo-cd.md").blocks("yaml")
    [block] = [each for each in blocks if "kind: Application" in each.text]
    return yaml.safe_load(block.text)


def install_countersign(argo):
    cluster = argo.cluster
    repository = argo.create_repository("countersign")
    shutil.copytree(chart.CHART, repository.folder / "charts" / "countersign")
    application = load_documented_application()
    source = application["spec"]["source"]
    source |= {"repoURL": repository.url, "targetRevision": repository.commit({})}
    values = _life.get_chart_values(cluster)
    # Some tests here need a namespace without the two `Always` settings. The others set them.
    source["helm"]["valuesObject"] |= {**values, **chart.ON_APPROVAL}
    cluster.api.create(f"{ROOT}/applications", application)
    sync(argo, "alice", "countersign")
    _life.build_user_registrar(cluster).register()
    _life.run_processes(cluster, values)
    cluster.wait_in_force()


@pytest.fixture(scope="module")
def argo(tmp_path_factory):
    if reason := _argo_cd.explain_why_unavailable():
        pytest.skip(reason)
    with (
        tempfile.TemporaryDirectory(prefix="countersign-argo-", dir="/tmp") as folder,
        _life.bare_cluster(tmp_path_factory.mktemp("argo") / "cluster") as cluster,
    ):
        running = _argo_cd.ArgoCd(cluster, Path(folder))
        running.start()
        install_countersign(running)
        running.grant(people.service_account(people.AGENTS, "kiro"), _argo_cd.CORE_RULES)
        running.start_core_mode("kiro")
        yield running


@pytest.fixture
def cluster(argo):
    return argo.cluster


@pytest.fixture
def plugin(cluster, tmp_path):
    def run(user, arguments):
        """Returns the output in one line, since the plugin wraps it."""
        person = ShellUser.at(cluster.paths, user, tmp_path / user)
        ran = person.run(f"kubectl countersign {arguments}")
        print(f"{user}$ kubectl countersign {arguments}\n{ran.text}")
        return " ".join(ran.text.split())

    return run


@dataclass
class Shop:
    """An Application, and the namespace of the same name with a PVC and a Deployment."""

    name: str
    repository: Repository
    disk: Path

    @property
    def url(self):
        return get_url(self.name)

    @property
    def namespace_url(self):
        return path("namespaces", self.name)

    @property
    def source(self):
        return {"repoURL": self.repository.url, "targetRevision": "main", "path": "shop"}

    def build_spec(self):
        destination = {"server": IN_CLUSTER, "namespace": self.name}
        return {"project": "default", "source": self.source, "destination": destination}


def get_pvc_url(namespace):
    return path("persistentvolumeclaims", "data", namespace=namespace)


def create_disk(argo, namespace):
    """Creates a folder with data, and a volume that binds to the PVC `data`."""
    disk = argo.folder / unique_name("disk")
    disk.mkdir()
    (disk / "ledger").write_text("what nobody has in Git")
    body = volume(disk.name, policy="Delete", claimRef={"namespace": namespace, "name": "data"})
    body["spec"]["hostPath"] = {"path": str(disk)}
    argo.cluster.api.create(path("persistentvolumes"), body)
    return disk


def commit_shop(argo, labels=None):
    name = unique_name("shop")
    repository = argo.create_repository(name)
    files = {
        "shop/namespace.json": manifest("Namespace", name, labels=labels),
        "shop/data.json": claim("data"),
        "shop/checkout.json": deployment("checkout"),
        # Automated sync does not prune an Application's last object.
        "shop/note.json": manifest("ConfigMap", name)
        | {"metadata": {"name": name, "namespace": "default"}},
        "more/banner.json": manifest("ConfigMap", "banner"),
    }
    repository.commit(files)
    return Shop(name, repository, create_disk(argo, name))


def create_application(argo, shop, spec, *, finalizers=()):
    application = manifest("Application", shop.name, spec, api=API)
    application["metadata"]["finalizers"] = list(finalizers)
    argo.cluster.api.create(f"{ROOT}/applications", application)
    argo.wait(shop.name, "be compared", lambda app: "reconciledAt" in app.get("status", {}))


def start_shop(argo, *, labels=None, finalizers=(), **policy):
    shop = commit_shop(argo, labels)
    spec = shop.build_spec() | {"syncPolicy": {"automated": AUTOMATED, **policy}}
    create_application(argo, shop, spec, finalizers=finalizers)
    return shop


def deploy_shop(argo, **options):
    shop = start_shop(argo, **options)
    argo.wait_until_synced(shop.name)
    wait_until_bound(argo, shop.name, shop.disk)
    return shop


def wait_until_bound(argo, namespace, disk):
    def is_bound():
        found = argo.cluster.api.request("GET", get_pvc_url(namespace))
        return (
            found.ok
            and found.body["status"]["phase"] == "Bound"
            and found.body["spec"]["volumeName"] == disk.name
        )

    argo.wait_until(f"{namespace}/data was to be bound to {disk.name}", is_bound, namespace)
    assert (disk / "ledger").exists()


def wait_until_gone(argo, url, application):
    argo.wait_until(f"{url} was to go", lambda: not argo.cluster.api.exists(url), application)


def sync(argo, user, name, *flags):
    ran = argo.run(user, "app", "sync", name, "--async", *flags)
    assert ran.returncode == 0, ran.stdout
    argo.wait_for_operation(name)


def show_review(cluster, plugin, request):
    cluster.wait_for_status(request, lambda status: "kept" in status, "what would be lost")
    return plugin("bob", f"show {request}")


def test_documented_application_installs_countersign_and_shows_no_drift(argo, cluster):
    argo.refresh("countersign")
    argo.wait_until_synced("countersign")
    sync(argo, "alice", "countersign", "--prune")
    cluster.delete_namespace("kiro", cluster.namespace()).held()


@pytest.mark.parametrize("layout", ["one source", "two sources"])
def test_agent_may_run_argocd_app_sync_unless_it_prunes_or_forces(argo, cluster, layout):
    shop = commit_shop(argo)
    spec = shop.build_spec() | {"syncPolicy": {"syncOptions": ["RespectIgnoreDifferences=true"]}}
    # The first sync rewrites these values in the spec, as Go renders them.
    spec["source"] |= {"directory": {"recurse": True, "exclude": ""}}
    if layout == "two sources":
        spec["sources"] = [spec.pop("source"), shop.source | {"path": "more"}]
    create_application(argo, shop, spec)
    sync(argo, "kiro", shop.name)
    wait_until_bound(argo, shop.name, shop.disk)

    shop.repository.commit({"shop/data.json": None})
    argo.refresh(shop.name)
    sync(argo, "kiro", shop.name)
    for flag, field in (("--prune", "prune"), ("--force", "syncStrategy.hook.force")):
        denied = argo.run("kiro", "app", "sync", shop.name, "--async", flag)
        print(f"kiro$ argocd app sync {shop.name} {flag}\n{denied.stdout}")
        assert f"Denied because of: operation.sync.{field}." in denied.stdout
    wait_until_bound(argo, shop.name, shop.disk)


def test_agents_sync_does_not_inherit_prune_from_the_last_one(argo, cluster):
    shop = commit_shop(argo)
    create_application(argo, shop, shop.build_spec())
    sync(argo, "alice", shop.name, "--prune")
    plain = {"operation": {"sync": {}}}
    denied = cluster.patch("kiro", shop.url, plain)
    assert "Denied because of: status.operationState." in denied.message

    # This is why: Argo CD continues from the merged operation.
    cluster.patch("alice", shop.url, plain).passed()
    argo.wait_for_operation(shop.name)
    assert get_state(argo.read(shop.name))["operation"]["sync"]["prune"]

    cluster.patch("kiro", shop.url, plain | {"status": {"operationState": None}}).passed()
    argo.wait_for_operation(shop.name)
    assert "prune" not in get_state(argo.read(shop.name))["operation"]["sync"]


def test_automated_sync_that_an_agent_turned_off_returns_by_undo_or_approval(argo, cluster, plugin):
    shop = deploy_shop(argo)

    def turn_off():
        cluster.patch("kiro", shop.url, {"spec": {"syncPolicy": {"automated": None}}}).passed()
        argo.refresh(shop.name)
        argo.wait(shop.name, "lose its syncPolicy", lambda app: "syncPolicy" not in app["spec"])

    turn_off()
    target = f"applications.argoproj.io/{shop.name} -n argocd"
    argo.wait_until(
        "the change was to be recorded", lambda: "automated" in plugin("alice", f"changes {target}")
    )
    plugin("alice", f"undo {target} --yes --privileged --allow application/{shop.name}")
    assert argo.read(shop.name)["spec"]["syncPolicy"] == {"automated": AUTOMATED}

    turn_off()
    turn_on = {"spec": {"syncPolicy": {"automated": AUTOMATED}}}
    request = cluster.patch("kiro", shop.url, turn_on).held()
    assert "automated sync with pruning" in plugin("bob", f"show {request}")
    cluster.approve(request)
    cluster.patch("kiro", shop.url, turn_on).passed()


def test_reviewers_see_what_a_namespace_holds(argo, cluster, plugin):
    shop = deploy_shop(argo)
    review = show_review(cluster, plugin, cluster.delete_namespace("kiro", shop.name).held())
    assert "1 MiB on 1 volume. Restorable" in review
    assert "1 Deployment" in review


def test_review_of_an_application_depends_on_its_finalizer(argo, cluster, plugin):
    cascading = start_shop(argo, finalizers=[FINALIZER])
    review = show_review(cluster, plugin, cluster.delete("kiro", cascading.url).held())
    assert f"Permanently lost: all that Argo CD Application {cascading.name} has" in review

    shop = deploy_shop(argo)
    request = cluster.delete("kiro", shop.url).held()
    review = show_review(cluster, plugin, request)
    assert "What it has deployed stays" in review
    assert "Permanently lost" not in review
    cluster.approve(request)
    cluster.wait_for(request, "Approved")
    # This command adds the finalizer before it deletes.
    denied = argo.run("kiro", "app", "delete", shop.name, "--yes")
    assert "Denied because of: metadata.finalizers." in denied.stdout
    cluster.delete("kiro", shop.url).passed()
    wait_until_gone(argo, shop.url, shop.name)
    wait_until_bound(argo, shop.name, shop.disk)


def test_documented_retry_finishes_a_sync_that_is_approved_late(argo, cluster):
    retry = load_documented_application()["spec"]["syncPolicy"]["retry"]
    retry["backoff"]["maxDuration"] = "1s"
    with cluster.protected(protect_from="Everyone") as environment:
        shop = deploy_shop(argo, labels={build_environment_label(environment): "yes"}, retry=retry)
        waiting.until_denied(
            lambda: cluster.delete(_argo_cd.CONTROLLER, get_pvc_url(shop.name), dry_run=True),
            "pruning",
        )
        shop.repository.commit({"shop/data.json": None})
        argo.refresh(shop.name)

        def has_outlasted_the_default_limit(app):
            state = get_state(app)
            return state.get("retryCount", 0) > 5 and "to a reviewer" in state["message"]

        argo.wait(shop.name, "keep trying", has_outlasted_the_default_limit)
        [request] = [
            each["metadata"]["name"]
            for each in cluster.list_requests_for_target("data")
            if each["spec"]["target"]["namespace"] == shop.name
        ]
        cluster.approve(request, "bob", "carol")
        wait_until_gone(argo, get_pvc_url(shop.name), shop.name)
        assert (shop.disk / "ledger").exists()


def test_doctor_does_not_advise_registering_argo_cd_as_an_agent(argo, cluster, plugin):
    def has_reported():
        accounts = cluster.api.get(DEFAULT).get("status", {}).get("strongerAccounts")
        bypasses = (
            cluster.api.get(path("agentidentities", "kiro")).get("status", {}).get("bypasses")
        )
        return "argocd/argocd-server" in str(accounts) and "CanReadSecrets" in str(bypasses)

    argo.wait_until("the operator was to report permissions", has_reported)
    findings = json.loads(plugin("alice", "doctor -o json"))["findings"]
    [finding] = [each for each in findings if "argocd/argocd-server " in str(each["details"])]
    assert finding["remedy"].startswith("do not register them as agents")
    assert any("may access the Secrets of Argo CD" in each["message"] for each in findings)


def check_stays_restored(argo, application, namespace, disk):
    """Argo CD would prune a restored object again if it still took it for a leftover."""
    wait_until_bound(argo, namespace, disk)
    if argo.cluster.api.exists(get_url(application)):
        argo.refresh(application)
        sync_when_idle(argo, application)
    for url in (path("namespaces", namespace), get_pvc_url(namespace)):
        assert "deletionTimestamp" not in argo.cluster.api.get(url)["metadata"]


def sync_when_idle(argo, name):
    """Automated sync may start an operation at any moment, and Argo CD then rejects another."""
    argo.wait_until(
        f"{name} was to accept a sync",
        lambda: argo.run("alice", "app", "sync", name, "--async", "--prune").returncode == 0,
        name,
    )
    argo.wait(name, "finish its operation", lambda app: "operation" not in app)


def annotate_with_approval_and_undo(argo, plugin, shop, url, annotations):
    cluster = argo.cluster
    patch = {"metadata": {"annotations": annotations}}
    request = cluster.patch("kiro", url, patch).held()
    assert "Argo CD" in show_review(cluster, plugin, request)
    cluster.approve(request)
    cluster.wait_for(request, "Approved")
    cluster.patch("kiro", url, patch).passed()
    argo.refresh(shop.name)
    wait_until_gone(argo, url, shop.name)
    cluster.wait_for(request, "Executed")
    argo.wait_until_synced(shop.name)
    plugin("alice", f"undo {request} --yes")


def prune_by_tracking_id_and_undo(argo, plugin, ledger, kind):
    shop = deploy_shop(argo)
    disk = create_disk(argo, ledger)
    argo.cluster.create_pvc(ledger)
    wait_until_bound(argo, ledger, disk)
    url = get_pvc_url(ledger)
    tracked = f"{ledger}/data"
    if kind == "Namespace":
        url = path("namespaces", ledger)
        tracked = f"{shop.name}/{ledger}"
    annotations = {TRACKING_ID: f"{shop.name}:/{kind}:{tracked}"}
    annotate_with_approval_and_undo(argo, plugin, shop, url, annotations)
    check_stays_restored(argo, shop.name, ledger, disk)


@pytest.mark.parametrize("kind", ["PersistentVolumeClaim", "Namespace"])
def test_tracking_id_on_a_persons_data_requires_approval_and_can_be_undone(
    argo, cluster, plugin, kind
):
    prune_by_tracking_id_and_undo(argo, plugin, cluster.namespace("ledger"), kind)


@pytest.mark.nightly(reason="waits for a prune, and for two syncs")
@pytest.mark.parametrize("kind", ["PersistentVolumeClaim", "Namespace"])
def test_tracking_id_does_not_return_from_the_recorded_prune(argo, cluster, plugin, kind):
    with cluster.protected() as environment:
        always = {"spec": {"retainVolumes": "Always", "recordDeletions": "Always"}}
        cluster.api.patch(path("protectedenvironments", environment), always)
        ledger = cluster.namespace("ledger", labels={build_environment_label(environment): "yes"})
        wait_until_recording(cluster, ledger)
        prune_by_tracking_id_and_undo(argo, plugin, ledger, kind)


def test_removing_prune_false_requires_approval_and_can_be_undone(argo, cluster, plugin):
    shop = deploy_shop(argo)
    url = get_pvc_url(shop.name)
    spared = claim("data", annotations={SYNC_OPTIONS: "Prune=false"})
    shop.repository.commit({"shop/data.json": spared})
    argo.refresh(shop.name)
    argo.wait_until_synced(shop.name)
    shop.repository.commit({"shop/data.json": None})
    argo.refresh(shop.name)
    annotate_with_approval_and_undo(argo, plugin, shop, url, {SYNC_OPTIONS: None})
    check_stays_restored(argo, shop.name, shop.name, shop.disk)


def generate_shop(argo, labels):
    """Deploys a shop by an ApplicationSet, which selects the cluster by a label of its Secret."""
    shop = commit_shop(argo, labels)
    selected = {shop.name: "yes"}
    argo.cluster.api.patch(CLUSTER_SECRET, {"metadata": {"labels": selected}})
    spec = shop.build_spec() | {"syncPolicy": {"automated": AUTOMATED}}
    generated = {
        "generators": [{"clusters": {"selector": {"matchLabels": selected}}}],
        "template": {"metadata": {"name": shop.name}, "spec": spec},
    }
    application_set = manifest("ApplicationSet", shop.name, generated, api=API)
    argo.cluster.api.create(f"{ROOT}/applicationsets", application_set)
    return shop


def wait_for_volume(argo, shop, phase):
    def is_retained():
        found = argo.cluster.api.get(path("persistentvolumes", shop.disk.name))
        policy = found["spec"]["persistentVolumeReclaimPolicy"]
        is_kept = is_marked(found) if phase == "Bound" else policy == "Retain"
        return found["status"]["phase"] == phase and is_kept

    argo.wait_until(f"{shop.disk.name} was to be {phase} and retained", is_retained, shop.name)


@contextmanager
def countersign_stopped(cluster):
    cluster.stop_operator()
    cluster.stop_webhook()
    try:
        yield
    finally:
        cluster.start_webhook()
        cluster.start_operator()
        cluster.wait_in_force()


@pytest.mark.parametrize("outage", [nullcontext, countersign_stopped])
def test_disk_that_is_always_retained_survives_what_countersign_does_not_see(
    argo, cluster, plugin, outage
):
    with cluster.protected() as environment:
        always = {"spec": {"retainVolumes": "Always"}}
        cluster.api.patch(path("protectedenvironments", environment), always)
        labels = {build_environment_label(environment): "yes"}
        committed = start_shop(argo, labels=labels)
        deleted = start_shop(argo, labels=labels)
        generated = generate_shop(argo, labels)
        shops = (committed, deleted, generated)
        for shop in shops:
            wait_for_volume(argo, shop, "Bound")
            argo.wait_until_synced(shop.name)

        with outage(cluster):
            removed = (f"shop/{name}.json" for name in ("namespace", "data", "checkout"))
            committed.repository.commit(dict.fromkeys(removed))
            argo.refresh(committed.name)
            ran = argo.run("alice", "app", "delete", deleted.name, "--yes")
            assert ran.returncode == 0, ran.stdout
            relabel = {"metadata": {"labels": {generated.name: "no"}}}
            cluster.patch("kiro", CLUSTER_SECRET, relabel).passed()
            for shop in shops:
                wait_until_gone(argo, shop.namespace_url, shop.name)
            argo.wait_until_synced(committed.name)
            for shop in (deleted, generated):
                wait_until_gone(argo, shop.url, shop.name)
        # Until an operator runs, the hold keeps each volume Bound.
        for shop in shops:
            wait_for_volume(argo, shop, "Released")

        def lists_every_disk():
            listed = plugin("alice", "undo")
            return all(f"{shop.name}/data" in listed for shop in shops)

        argo.wait_until("undo was to list the disks", lists_every_disk)
        for shop in shops:
            assert "Nothing else returns" in plugin("alice", f"undo {shop.name} --yes")
        for shop in shops:
            check_stays_restored(argo, shop.name, shop.name, shop.disk)


@pytest.mark.nightly(reason="waits for a prune, and for two syncs")
@pytest.mark.parametrize("is_recreated", [False, True])
def test_pruned_namespace_returns_with_its_generated_secret(argo, cluster, plugin, is_recreated):
    with cluster.protected() as environment:
        always = {"spec": {"retainVolumes": "Always", "recordDeletions": "Always"}}
        cluster.api.patch(path("protectedenvironments", environment), always)
        shop = deploy_shop(argo, labels={build_environment_label(environment): "yes"})
        secrets = path("secrets", namespace=shop.name)
        cluster.api.create(secrets, manifest("Secret", "key", data={"key": "b2xk"}))
        wait_for_volume(argo, shop, "Bound")
        wait_until_recording(cluster, shop.name)

        names = [f"shop/{name}.json" for name in ("namespace", "data", "checkout")]
        files = {each: json.loads((shop.repository.folder / each).read_text()) for each in names}
        shop.repository.commit(dict.fromkeys(files))
        argo.refresh(shop.name)
        wait_until_gone(argo, shop.namespace_url, shop.name)
        argo.wait_until_synced(shop.name)
        assert "argocd-application-controller" in plugin("alice", "undo")

        if not is_recreated:
            cluster.api.patch(shop.url, {"spec": {"syncPolicy": None}})
        shop.repository.commit(files)
        argo.refresh(shop.name)
        flags = ""
        if is_recreated:
            newer = Shop(shop.name, shop.repository, create_disk(argo, shop.name))
            wait_for_volume(argo, newer, "Bound")
            cluster.api.create(secrets, manifest("Secret", "key", data={"key": "bmV3"}))
            flags = "--replace"
        assert "not undone." not in plugin("alice", f"undo {shop.name} --yes {flags}")
        check_stays_restored(argo, shop.name, shop.name, shop.disk)
        argo.wait_until_synced(shop.name)
        assert cluster.api.get(f"{secrets}/key")["data"] == {"key": "b2xk"}
        if is_recreated:
            wait_for_volume(argo, newer, "Released")
