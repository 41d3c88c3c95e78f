"""A command stays on the cluster that it began with. kubectl is the real one, and needs no server."""

import json
import os

import pytest

from countersign.cli.arguments import (
    build_command_parser,
    build_kubectl,
    build_kubectl_per_context,
    collect_kubectl_flags,
)
from countersign.cli.cluster.current_context import load_current_context
from countersign.cli.commands import wait
from tests.controlplane import binaries
from tests.controlplane.progress import Progress
from tests.support.fake_kubectl import install_kubectl_script

NAMES = ("production", "staging")


@pytest.fixture(autouse=True)
def real_kubectl(tmp_path, monkeypatch):
    program = binaries.ensure_programs(["kubectl"], Progress(quiet=True))["kubectl"]
    monkeypatch.setenv("PATH", str(program.parent))
    monkeypatch.setenv("KUBECONFIG", str(tmp_path / "config"))
    return program


@pytest.fixture
def switch(tmp_path):
    def write(current, file="config"):
        config = {
            "current-context": current,
            "clusters": [{"name": name, "cluster": {"server": name}} for name in NAMES],
            "contexts": [
                {"name": name, "context": {"cluster": name, "user": "bob"}} for name in NAMES
            ],
            "users": [{"name": "bob", "user": {"tokenFile": "token"}}],
        }
        (tmp_path / file).write_text(json.dumps(config))
        return tmp_path / file

    write("production")
    return write


def parse(*flags):
    return build_command_parser("remove", "").parse_args(flags)


def read_server(kubectl):
    return load_current_context(kubectl)["clusters"][0]["cluster"]["server"]


@pytest.mark.parametrize("flags", [(), ("--context=",)])
def test_earlier_and_later_clients_of_a_command_ignore_a_switch(switch, flags):
    options = parse(*flags)
    earlier = build_kubectl(options)
    switch("staging")
    assert read_server(earlier) == read_server(build_kubectl(options)) == "production"
    assert collect_kubectl_flags(options) == flags, "`list` prints these"


def test_client_that_renews_an_agents_token_ignores_a_switch(switch):
    [kubectl] = build_kubectl_per_context(parse())
    switch("staging")
    assert read_server(kubectl.without_stdin()) == "production"


def test_context_comes_from_the_given_kubeconfig(switch):
    kubectl = build_kubectl(parse(f"--kubeconfig={switch('staging', 'other')}"))
    switch("production", "other")
    assert read_server(kubectl) == "staging"


@pytest.mark.usefixtures("switch")
def test_context_may_be_defined_in_a_later_kubeconfig(tmp_path, monkeypatch):
    first = tmp_path / "first"
    first.write_text("current-context: staging")
    monkeypatch.setenv("KUBECONFIG", str(first), prepend=os.pathsep)
    kubectl = build_kubectl(parse())
    first.write_text("current-context: production")
    assert read_server(kubectl) == "staging"


@pytest.mark.usefixtures("switch")
def test_context_of_a_flag_or_of_a_wrapper_wins(real_kubectl, tmp_path, monkeypatch):
    assert build_kubectl(parse("--context=staging")).flags == ("--context=staging",)
    install_kubectl_script(tmp_path, monkeypatch, f'exec {real_kubectl} --context=staging "$@"')
    assert read_server(build_kubectl(parse())) == "staging"


@pytest.mark.parametrize("current", [None, "", "deleted"])
def test_nothing_is_pinned_without_a_current_context(switch, current):
    file = switch(current)
    if current is None:  # As in a pod
        file.unlink()
    assert build_kubectl(parse()).flags == ()


def test_wait_follows_a_switch_as_its_command_would(switch, monkeypatch):
    def switch_while_waiting(kubectl, *_, **__):
        switch("staging")
        return read_server(kubectl)

    monkeypatch.setattr(wait, "wait_for_approval_and_run", switch_while_waiting)
    assert wait.wait_command(["delete-namespace-shop-0123abcd", "--", "true"]) == "staging"
