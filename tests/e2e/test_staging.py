"""The manual's recipe for a namespace in which agents need no approval, and `undo` still works."""

import json
import re
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest
import yaml

from tests.controlplane import waiting
from tests.controlplane.api import path
from tests.controlplane.objects import DEFAULT, deployment, manifest
from tests.controlplane.paths import ROOT
from tests.e2e._disks import Disk
from tests.e2e._recording import wait_for_evidence
from tests.support.person import ShellUser

pytestmark = pytest.mark.local_only(reason="looks at a volume's folder, and changes `default`")


@contextmanager
def following_the_recipe(cluster, name):
    page = (ROOT / "docs/administration/choose-protection.md").read_text()
    recipe = re.search(r"## Keep undo in staging.*?```yaml\n(.*?)```", page, re.DOTALL)[1]
    before = cluster.api.get(DEFAULT)["spec"]["namespaces"].get("exclude", [])
    environment = yaml.safe_load(recipe.replace("staging", name))
    with cluster.api.temporary(path("protectedenvironments"), environment):
        cluster.api.patch(DEFAULT, {"spec": {"namespaces": {"exclude": [*before, name]}}})
        try:
            yield
        finally:
            cluster.api.patch(DEFAULT, {"spec": {"namespaces": {"exclude": before}}})
    cluster.wait_in_force()


@pytest.mark.nightly(reason="test_always_retained and test_always_recorded have its rules")
def test_agent_deletes_without_approval_and_undo_restores_objects_and_the_disk(cluster, tmp_path):
    name = cluster.namespace("staging")
    alice = ShellUser.at(cluster.paths, "alice", tmp_path)
    web = path("deployments", "web", namespace=name)
    secret = path("secrets", "db", namespace=name)
    cluster.api.create(path("deployments", namespace=name), deployment("web", replicas=0))
    cluster.api.create(
        path("secrets", namespace=name), manifest("Secret", "db", data={"a": "Yg=="})
    )
    with following_the_recipe(cluster, name), TemporaryDirectory(dir="/tmp") as disks:
        disk = Disk(cluster, Path(disks), name)
        waiting.until(
            lambda: cluster.delete("kiro", web, dry_run=True).ok, "`default` was to yield"
        )
        cluster.wait_in_force()
        findings = json.loads(alice.run("kubectl countersign doctor -o json").text)["findings"]
        about = re.compile(rf"environment [^:]*{name}")
        assert {each["state"] for each in findings if about.match(each["message"])} == {"ok"}

        since = wait_for_evidence(cluster)  # The webhook may still report an earlier test's gap.
        for url in (web, secret, disk.claim):
            cluster.delete("kiro", url).passed()
        disk.wait_for_record("released")
        ran = alice.run(f"kubectl countersign undo --by kiro -n {name} --since {since} --yes")
        assert ran.code == 0, ran.text
        assert cluster.api.exists(web)
        assert cluster.api.get(secret)["data"] == {"a": "Yg=="}
        assert cluster.api.get(disk.claim)["spec"]["volumeName"] == disk.name

        cluster.delete_namespace("kiro", name).passed()
        cluster.api.wait_gone(path("namespaces", name), timeout=120)
        ran = alice.run(f"kubectl countersign undo {name} --yes")
        assert ran.code == 0, ran.text
        assert cluster.api.exists(web)
        assert cluster.api.get(secret)["data"] == {"a": "Yg=="}
        assert cluster.api.get(disk.claim)["spec"]["volumeName"] == disk.name
        assert disk.ledger.exists()
