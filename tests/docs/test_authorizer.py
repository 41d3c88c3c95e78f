"""Checks that docs/security/authorizer.md shows the API server flags that our test clusters use."""

import yaml

from tests.controlplane.paths import ROOT
from tests.docs.pages import load_page

PAGE = load_page("docs/security/authorizer.md")
KIND = yaml.safe_load((ROOT / "kind-config.yaml").read_text())


def test_documented_kubeadm_config_matches_our_kind_config() -> None:
    [shown] = [block.text for block in PAGE.blocks("") if block.text.startswith("apiServer:")]
    [patch] = [
        each
        for each in map(yaml.safe_load, KIND["kubeadmConfigPatches"])
        if each.get("apiVersion") == "kubeadm.k8s.io/v1beta4"
    ]
    for key, entries in yaml.safe_load(shown)["apiServer"].items():
        for entry in entries:
            assert entry in patch["apiServer"][key]


def test_mounted_folder_contains_the_initial_authorization_config() -> None:
    [mount] = [
        each
        for each in KIND["nodes"][0]["extraMounts"]
        if each["containerPath"] == "/etc/kubernetes/countersign"
    ]
    read = yaml.safe_load((ROOT / mount["hostPath"] / "authorization.yaml").read_text())
    assert [each["type"] for each in read["authorizers"]] == ["Node", "RBAC"]
