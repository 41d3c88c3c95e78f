"""`protect` says which settings apply afterwards, including those of other environments."""

import pytest

from countersign.__main__ import main
from countersign.cli.cluster.kubectl import KubectlError
from tests.cli.commands._team import build_environment, build_team

ALWAYS = {"recordDeletions": "Always", "retainVolumes": "Always"}


@pytest.fixture
def protect(monkeypatch, capsys):
    def run(arguments, *environments, answers=()):
        cluster = build_team(*environments)
        cluster.answers.update(answers)
        for name in ("shop", "vault"):
            labels = {"kubernetes.io/metadata.name": name, "tier": "gold"}
            cluster.put({"kind": "Namespace", "metadata": {"name": name, "labels": labels}})
        for module in ("commands.protect", "registering.apply"):
            monkeypatch.setattr(f"countersign.cli.{module}.build_kubectl", lambda _: cluster)
        assert main(["protect", *arguments.split(), "--required=1", "--yes"]) == 0
        return capsys.readouterr().out

    return run


def test_protect_says_that_own_work_ends_and_what_undo_does_not_cover(protect):
    said = protect("vault", build_environment("default", ownWork="24h"))
    assert "These settings now apply in vault:" in said
    assert "The environment vault requires approval even if an agent deletes" in said
    assert "is not recorded" in said
    assert "is not retained" in said


def test_protect_names_the_environment_that_still_records_and_retains(protect):
    said = protect("vault --record-deletions OnApproval", build_environment("default", **ALWAYS))
    assert "environment default still records" in said
    assert "environment default still retains" in said


def test_own_settings_are_not_attributed_to_another_environment(protect):
    arguments = "vault --record-deletions Always --retain-volumes Always"
    said = protect(arguments, build_environment("default", **ALWAYS))
    assert "Deleted objects are recorded" in said
    assert "Disks are retained" in said
    assert "still" not in said


def test_environment_that_excludes_the_namespace_is_not_named(protect):
    default = build_environment("default", namespaces={"exclude": ["vault"]}, **ALWAYS)
    assert "environment default" not in protect("vault", default)


@pytest.mark.parametrize(("mode", "is_named"), [("Enforce", True), ("Audit", False)])
def test_stricter_quorum_of_an_enforcing_environment_is_named(protect, mode, is_named):
    said = protect("vault", build_environment("default", 2, protectFrom="People", mode=mode))
    assert ("environment default still requires 2 approvals" in said) is is_named
    assert ("environment default still protects from People" in said) is is_named


def test_namespaces_of_one_selector_are_described_apart_if_their_environments_differ(protect):
    selector = {"selector": {"matchLabels": {"kubernetes.io/metadata.name": "vault"}}}
    said = protect(
        "gold --selector tier=gold",
        build_environment("default", ownWork="1h"),
        build_environment("vault", namespaces=selector),
    )
    _, shop, vault = said.split("These settings now apply in ")
    assert shop.startswith("shop:\n  For 1h, an agent needs no approval")
    assert vault.startswith("vault:\n  The environment vault requires approval even")


def test_protect_succeeds_if_the_user_may_not_list_namespaces(protect):
    forbidden = KubectlError("no", "Error from server (Forbidden): namespaces is forbidden")
    assert "was not checked" in protect("vault", answers={("get", "namespaces"): forbidden})
