"""The status says whether anything is missing, and the same command gives it again."""

import json
from datetime import timedelta

import pytest

from countersign.features.undo.cli.undo import _build_parser, _parse_arguments
from countersign.features.undo.volumes.record import LOST_KEY
from countersign.kube.document import get_owner_uids
from tests.features.undo.cli._deletions import PRUNE, SHOP, create, delete, list_names, list_rows
from tests.features.undo.cli._history import build, build_helm_revision, refer_to
from tests.features.undo.cli._operators import annotate
from tests.features.undo.cli._retained import HOME
from tests.features.undo.history._recorded import COLLECTOR
from tests.support.objects import NOW

USES_KEY = {"containers": [{"envFrom": [{"secretRef": {"name": "key"}}]}]}
EVERYTHING = {"namespace": "shop", "all_deletions": True, "since": NOW}


def build_workload(pod, kind="Deployment", metadata=None, **spec):
    return build(kind, "web", metadata=metadata, spec={"template": {"spec": pod}, **spec})


def list_in_manifest(*names, kind="ConfigMap"):
    documents = [{"apiVersion": "v1", "kind": kind, "metadata": {"name": name}} for name in names]
    return "\n---\n".join(map(json.dumps, documents))


class TestAutoscaler:
    @pytest.fixture
    def web(self, shop):
        web = shop.create(build("Deployment", "web", spec={"replicas": 3}))
        shop.update(web, spec={"replicas": 1})
        shop.update(web, by="", spec={"replicas": 6})
        return web

    @staticmethod
    def add_autoscaler(shop, target="web", kind="Deployment"):
        spec = {"scaleTargetRef": {"kind": kind, "name": target}}
        return shop.create(build("HorizontalPodAutoscaler", "web", spec=spec))

    @pytest.mark.parametrize("is_deleted", [False, True])
    def test_its_replicas_are_no_conflict(self, shop, web, is_deleted):
        autoscaler = self.add_autoscaler(shop)
        if is_deleted:
            shop.delete(autoscaler)
            shop.update(web, spec={"replicas": 8})
        assert [shop.undo(dry_run=True), shop.undo(), shop.undo()] == [0, 0, 0]
        assert shop.read(web)["spec"] == {"replicas": 6}

    @pytest.mark.usefixtures("web")
    def test_another_workloads_autoscaler_excuses_nothing(self, shop):
        self.add_autoscaler(shop, "other")
        assert shop.undo() == 1

    @pytest.mark.usefixtures("web")
    def test_its_targets_kind_may_be_in_lower_case(self, shop):
        self.add_autoscaler(shop, kind="deployment")
        assert shop.undo() == 0

    def test_it_does_not_revive_a_workload_without_replicas(self, shop, web):
        self.add_autoscaler(shop)
        shop.update(web, by="", spec={"replicas": 0})
        assert shop.undo() == 1

    def test_it_may_scale_a_restored_workload_at_once(self, shop):
        self.add_autoscaler(shop)
        delete(shop, shop.create(build("Deployment", "web", spec={"replicas": 3})))
        shop.mutate = lambda document: document["spec"].update(replicas=5)
        assert shop.undo(**PRUNE) == 0


@pytest.mark.parametrize(("template", "status"), [("files", 0), ("other", 1)])
def test_volume_that_a_claim_template_replaces_is_no_need(shop, template, status):
    pod = {"volumes": [{"name": "files", "persistentVolumeClaim": {"claimName": "files"}}]}
    templates = [{"metadata": {"name": template}}]
    delete(shop, shop.create(build_workload(pod, "StatefulSet", volumeClaimTemplates=templates)))
    assert shop.undo(**PRUNE, privileged=True) == status


def test_need_without_a_copy_fails_and_is_said_to_be_uncertain(shop):
    delete(shop, shop.create(build_workload(USES_KEY)))
    assert (shop.undo(**PRUNE), "cannot tell whether it existed" in shop.shown) == (1, True)


@pytest.mark.parametrize(("lost", "status"), [("[]", 0), (None, 1)])
def test_need_that_a_complete_record_lacks_gets_a_warning(shop, lost, status):
    web = shop.create(build_workload(USES_KEY))
    name = shop.approve_deletion(shop.read(SHOP), [web])
    data = shop.objects["configmaps", HOME, name]["data"]
    data["record"] = json.dumps(json.loads(data["record"]) | {"notCopied": []})
    if lost:
        data[LOST_KEY] = lost
    shop.record("DELETE", shop.read(SHOP), {})
    shop.delete(web, COLLECTOR)
    shop.delete(SHOP, by="")
    assert shop.undo(name, privileged=True) == status
    assert ("It did not exist" in shop.shown) is (status == 0)


@pytest.mark.parametrize(
    "annotations",
    [
        {"helm.sh/hook": "pre-upgrade", "helm.sh/hook-delete-policy": "hook-succeeded"},
        {
            "argocd.argoproj.io/hook": "Sync",
            "argocd.argoproj.io/hook-delete-policy": "HookSucceeded",
        },
    ],
)
def test_finished_hook_is_restored_only_by_its_name(shop, annotations):
    for image in ("1", "2"):
        hook = build("Job", "migrate", metadata={"annotations": annotations}, spec={"image": image})
        change = delete(shop, shop.create(hook))
    assert list_rows(shop) == []
    delete(shop, create(shop, "key"))
    for selection in (PRUNE, EVERYTHING):
        assert (shop.undo(**selection), list_names(shop)) == (0, ["key"])
        assert "finished hooks are not restored" in shop.shown
        assert "same accident" not in shop.shown
    assert (shop.undo(change), list_names(shop)) == (0, ["key", "migrate"])


def test_hook_that_stays_returns_in_its_last_version(shop):
    metadata = {"annotations": {"helm.sh/hook": "pre-install,pre-upgrade"}}
    for value in ("1", "2"):
        hook = shop.create(build("ConfigMap", "settings", metadata=metadata, data={"a": value}))
        delete(shop, hook)
    assert (shop.undo(**PRUNE), shop.undo(**PRUNE), shop.read(hook)["data"]) == (0, 0, {"a": "2"})


def test_object_that_a_failed_upgrade_has_dropped_is_not_missing(shop):
    delete(shop, shop.create(build_helm_revision(1, "deployed", manifest=list_in_manifest("old"))))
    delete(shop, shop.create(build_helm_revision(2, "uninstalling", manifest="")))
    assert (shop.undo(**PRUNE), "Warning: there is no" in shop.shown) == (0, True)


def test_manifest_is_located_in_the_namespace_that_its_release_names(shop):
    shop.add_namespace("bank")
    shop.create(build("ConfigMap", "settings", "bank"))
    manifest = list_in_manifest("settings")
    delete(
        shop, shop.create(build_helm_revision(1, "deployed", manifest=manifest, namespace="bank"))
    )
    assert shop.undo(**PRUNE) == 0


def test_document_that_cannot_be_parsed_hides_no_other(shop):
    manifest = 'a: "it\\\'s"\n---\n' + list_in_manifest("absent")
    delete(shop, shop.create(build_helm_revision(1, "deployed", manifest=manifest)))
    assert shop.undo(**PRUNE) == 1
    assert "Missing: ConfigMap shop/absent" in shop.shown
    assert "cannot parse in full" in shop.shown


@pytest.mark.parametrize("driver", ["ConfigMap", None])
def test_release_is_found_in_a_config_map_or_said_to_be_unchecked(shop, driver):
    if driver:
        manifest = list_in_manifest("settings", "absent")
        shop.create(build_helm_revision(1, "deployed", kind=driver, manifest=manifest))
    delete(shop, shop.create(build("ConfigMap", "settings", metadata=annotate())))
    assert shop.undo(**PRUNE) == int(bool(driver))
    assert ("has no revision" in shop.shown) is (driver is None)


def test_headless_service_without_its_endpoints_gets_a_warning(shop):
    delete(shop, shop.create(build("Service", "db", spec={"clusterIP": "None"})))
    assert (shop.undo(**PRUNE), "there is no Endpoints shop/db" in shop.shown) == (0, True)


def test_restarted_workload_is_no_other_object(shop):
    template = {"metadata": {"annotations": {"a": "b"}}}
    delete(shop, shop.create(build("Deployment", "web", spec={"template": template})))
    template["metadata"]["annotations"]["kubectl.kubernetes.io/restartedAt"] = "now"
    shop.create(build("Deployment", "web", spec={"template": template}))
    assert shop.undo(**PRUNE) == 0


class TestSecondRun:
    def test_own_writes_are_not_the_deleters_new_work(self, shop):
        owner = create(shop, "db", "Ledger")
        owned = {"ownerReferences": [refer_to(owner)]}
        workload = shop.create(build_workload({}, "StatefulSet", owned))
        delete(shop, owner, shop.username)
        delete(shop, workload, COLLECTOR)
        command = PRUNE | {"by": shop.username, "privileged": True, "wait": timedelta()}
        assert shop.undo(**command) == 1
        shop.calls.clear()
        assert (shop.undo(**command, created=True), shop.calls) == (1, [])
        assert "Not ready: StatefulSet shop/web" in shop.shown

    def test_own_writes_are_not_offered_as_a_selection(self, shop):
        shop.delete(shop.create(build("ConfigMap", "settings")))
        assert shop.undo(by="kiro") == 0
        assert shop.undo(by=shop.username) == 0
        assert shop.shown.endswith("(number of changes): --by kiro (1).\n")

    def test_recorded_link_to_an_owner_is_not_reverted(self, shop):
        owner = create(shop, "db", "Ledger")
        key = create(shop, "key", owner=owner)
        delete(shop, owner, shop.username)
        delete(shop, key, COLLECTOR)

        def record_like_the_webhook(verb, document):
            if verb == "replace" and get_owner_uids(document) - get_owner_uids(shop.read(document)):
                shop.record("UPDATE", shop.read(document), document, shop.username)

        shop.admit = record_like_the_webhook
        command = PRUNE | {"by": shop.username, "privileged": True}
        assert shop.undo(**command) == 0
        shop.calls.clear()
        assert (shop.undo(**command), shop.calls) == (0, [])

    def test_what_a_joined_object_lacks_is_still_missing(self, shop):
        manifest = "{apiVersion: apps/v1, kind: Deployment, metadata: {name: web}}"
        delete(shop, shop.create(build_workload(USES_KEY)), "erin")
        delete(shop, shop.create(build_helm_revision(1, "deployed", manifest=manifest)))
        assert [shop.undo(**PRUNE), shop.undo(**PRUNE)] == [1, 1]
        assert "Missing: Secret shop/key" in shop.shown


@pytest.mark.parametrize(
    "words", ["ledgers.example.com shop/db", "ldg/db", "Ledger/db", "ledgers.example.com/db"]
)
def test_except_takes_an_object_as_the_plan_or_kubectl_names_it(shop, words):
    delete(shop, create(shop, "db", "Ledger"))
    delete(shop, create(shop, "key"))
    options = _parse_arguments(_build_parser(), ["--except", *words.split(), "--yes"])
    assert options.name == []
    assert (shop.undo(**PRUNE, without=options.without), list_names(shop)) == (0, ["key"])
