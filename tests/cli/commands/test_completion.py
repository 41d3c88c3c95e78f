"""Tests for what `kubectl_complete-countersign` prints for kubectl's shell completion."""

import sys

import pytest

from countersign.__main__ import complete, main
from tests.features.undo.cli._retained import build_record
from tests.support.fake_kubectl import install_kubectl_script

NAMES = ("delete-namespace-payments-3f9a1c2e", "delete-namespace-billing-7b01d4aa")


@pytest.fixture
def kubectl(tmp_path, monkeypatch):
    """A fake kubectl that prints two names, but only for the context `prod`."""
    lines = "".join(f"echo changerequest.kube-countersign.dev/{name}\n" for name in NAMES)
    install_kubectl_script(
        tmp_path,
        monkeypatch,
        f'case "$*" in "--context=prod "*"-o name") ;; *) exit 1 ;; esac\n{lines}',
    )


@pytest.mark.usefixtures("kubectl")
@pytest.mark.parametrize(
    ("words", "shown"),
    [
        (["app"], ["approve\treview a change request, and approve it with your SSH key", ":4"]),
        (["approve", "--context", "prod", ""], [*NAMES, ":4"]),
        (["approve", "--context=prod", "delete-namespace-p"], [NAMES[0], ":4"]),
        (["reject", "--comment", "no", NAMES[0], "--context=prod", ""], [NAMES[1], ":4"]),
        (["approve", ""], [":4"]),
        (["wait", "--context=prod", "delete-namespace-b"], [NAMES[1], ":4"]),
        (["wait", "--context=prod", NAMES[0], "--", ""], [":0"]),
        (["approve", "--context", "--comment", "x", ""], [":4"]),
        (["log", ""], ["show", "verify", "deletions", ":4"]),
        (["log", "verify", ""], [":0"]),
        (["log", "nonsense", "-"], [":4"]),
        (["nonsense", "-"], [":4"]),
        (["doctor", "-o", ""], ["json", "yaml", ":4"]),
        (["doctor", "--output=y"], ["yaml", ":4"]),
        (["protect", "shop", "--from", "P"], ["People", ":4"]),
        (["protect", "shop", "--agent-writes", ""], ["OnApproval", ":4"]),
        (["completion", "z"], ["zsh", ":4"]),
        (["reject", "--context=prod", "--comment", ""], [":4"]),
        (
            ["undo", "--yes", "--exc"],
            [
                "--except\tskip this object, as the plan prints it or as KIND/NAME (repeatable)",
                ":4",
            ],
        ),
        (["kubeconfig", "--dur"], ["--duration\thow long the token is valid (default: 1h)", ":4"]),
        (["approve", "--key", "~/"], [":0"]),
    ],
)
def test_completion_prints_the_expected_suggestions(words, shown, monkeypatch, capsys):
    monkeypatch.setattr(sys, "argv", ["kubectl_complete-countersign", *words])
    assert complete() == 0
    assert capsys.readouterr().out.splitlines() == shown


def suggest(words, capsys):
    assert main(["__complete", *words]) == 0
    out, err = capsys.readouterr()
    assert not err
    return [line.partition("\t")[0] for line in out.splitlines()[:-1]]


def test_every_suggested_command_completes_its_flags(capsys):
    paths = [[]]
    for name in suggest([""], capsys):
        subcommands = suggest([name, ""], capsys) if name in ("add", "remove", "log") else []
        paths += [[name, each] for each in subcommands] or [[name]]
    assert ["add", "cloud-account"] in paths
    assert [path for path in paths if "--help" not in suggest([*path, "--"], capsys)] == []


def test_completion_offers_the_names_of_restorable_objects(monkeypatch, capsys):
    kept = [build_record(target={"resource": "namespaces", "name": "payments"})]
    monkeypatch.setattr(
        "countersign.features.undo.cli.completion.list_deletion_records", lambda _: kept
    )
    monkeypatch.setattr(sys, "argv", ["kubectl_complete-countersign", "undo", "pay"])
    complete()
    assert capsys.readouterr().out.splitlines() == ["payments", ":4"]


def test_completion_offers_user_commands_but_not_server_commands(monkeypatch, capsys):
    monkeypatch.setattr(sys, "argv", ["kubectl_complete-countersign", ""])
    complete()
    offered = {line.partition("\t")[0] for line in capsys.readouterr().out.splitlines()}
    assert {"show", "approve", "reject"} < offered
    assert not {"webhook", "operator", "COMMAND"} & offered
