"""What a person adds: shown, asked about, applied in order; what exists loses nothing."""

import argparse
from unittest.mock import patch

import pytest

from countersign.cli import apply
from countersign.cli.agent_setup import agent_documents
from countersign.cli.apply import add
from countersign.cli.kubectl import KubectlError
from countersign.cli.terminal import NoTerminalError
from countersign.kube.errors import CountersignError, WireError
from tests.support.fake_kubectl import FakeKubectl

WAIT = (
    "wait",
    "--for=condition=InForce",
    "agentidentities.kube-countersign.dev/kiro",
    "--timeout=60s",
)


@pytest.fixture(autouse=True)
def _words_alone(monkeypatch):
    monkeypatch.setenv("NO_COLOR", "1")


def reviewer(**spec):
    return {
        "apiVersion": "kube-countersign.dev/v1alpha1",
        "kind": "Reviewer",
        "metadata": {"name": "bob"},
        "spec": spec,
    }


def test_it_is_shown_before_it_is_asked():
    cluster = FakeKubectl()
    assert add(cluster, cluster.typing("y"), [reviewer(usernames=["bob"])]) == 0
    shown, _, after = cluster.shown.partition("Apply this to prod-eu-1? [y/N]")
    assert "kind: Reviewer" in shown
    assert after.split() == ["Reviewer", "bob", "is", "applied."]
    assert cluster.written == [("create", reviewer(usernames=["bob"]))]


def test_scripts_hear_how_they_can_agree(monkeypatch):
    cluster = FakeKubectl()
    monkeypatch.setattr(apply, "kubectl_of", lambda _: cluster)
    parser = argparse.ArgumentParser()
    apply.add_flags(parser)
    with pytest.raises(
        NoTerminalError, match=r"add --yes\. To only print them, add --dry-run=client -o yaml"
    ):
        apply.submit(parser.parse_args([]), [reviewer(usernames=["bob"])])
    assert cluster.written == []
    assert apply.submit(parser.parse_args(["-y"]), [reviewer(usernames=["bob"])]) == 0


@pytest.mark.parametrize("answer", ["", "n", "no", "prod-eu-1"])
def test_whatever_is_no_yes_changes_nothing(answer):
    cluster = FakeKubectl()
    with pytest.raises(CountersignError, match="Nothing was changed"):
        add(cluster, cluster.typing(answer), [reviewer(usernames=["bob"])])
    assert cluster.written == []


def test_what_exists_loses_nothing():
    old = {"name": "old", "publicKey": "ssh-ed25519 AAAA"}
    new = {"name": "new", "publicKey": "ssh-ed25519 BBBB"}
    live = reviewer(usernames=["bob@example.com"], keys=[old]) | {
        "status": {"observedGeneration": 1}
    }
    cluster = FakeKubectl(live)
    add(cluster, cluster.typing("y"), [reviewer(keys=[new])])
    assert cluster.written == [("patch", reviewer(usernames=["bob@example.com"], keys=[old, new]))]
    cluster.written.clear()
    add(cluster, cluster.typing(), [reviewer(keys=[old])])
    assert cluster.written == []
    assert cluster.shown.endswith(
        "\nNothing to do: these objects already exist and are up to date.\n"
    )


def test_what_takes_the_place_of_the_old():
    live = reviewer(usernames=["bob"], keys=[{"name": "old", "publicKey": "ssh-ed25519 AAAA"}])
    new = reviewer(usernames=["bob"], keys=[{"name": "new", "publicKey": "ssh-ed25519 BBBB"}])
    cluster = FakeKubectl(live)
    add(cluster, cluster.typing("y"), [new], replace=True)
    assert cluster.written == [("patch", new)]
    _, _, difference = cluster.shown.partition(
        "Reviewer bob already exists, and will be changed as follows:\n"
    )
    assert [line.split()[-1] for line in difference.splitlines()[:4]] == [
        "old",
        "AAAA",
        "new",
        "BBBB",
    ]
    assert [line[0] for line in difference.splitlines()[:4]] == ["-", "-", "+", "+"]


def test_what_a_colleague_removed_meanwhile_does_not_come_back():
    old, new = ({"name": name, "publicKey": f"ssh-ed25519 {name}"} for name in ("old", "new"))
    cluster = FakeKubectl(reviewer(usernames=["bob"], keys=[old]))
    person = cluster.typing()
    person.ask = lambda _: cluster.put(reviewer(usernames=["bob"], keys=[])) or "y"
    with pytest.raises(CountersignError, match="Somebody has changed Reviewer bob in the meantime"):
        add(cluster, person, [reviewer(keys=[new])])
    assert cluster.written == []


def test_what_is_changed_in_the_last_moment_conflicts():
    """The API server compares the version."""
    live = reviewer(usernames=["bob"])
    live["metadata"]["resourceVersion"] = "7"
    cluster = FakeKubectl(live)
    with patch.object(cluster, "write") as write:
        add(cluster, cluster.typing("y"), [reviewer(teams=["sre"])])
    assert '"resourceVersion": "7"' in write.call_args.args[-1]


def test_an_agent_gets_no_rights_before_it_is_known_as_one():
    documents = agent_documents("kiro", ["alice"], new_namespace=True)
    cluster = FakeKubectl(
        documents[0], answers={WAIT: KubectlError("", "error: timed out waiting for the condition")}
    )
    for _ in range(2):
        with pytest.raises(
            KubectlError, match=r"not in force after a minute(?s:.*) run the same command again"
        ):
            add(cluster, cluster.typing("y"), documents)
    assert [each["kind"] for _, each in cluster.written] == ["ServiceAccount", "AgentIdentity"]
    cluster.answers[WAIT] = "condition met"
    add(cluster, cluster.typing("y"), documents)
    assert [each["kind"] for _, each in cluster.written[2:]] == ["ClusterRoleBinding"], (
        "done again, it goes on where it stopped"
    )


def test_an_account_that_does_not_exist_is_told_before_it_is_asked():
    identity = agent_documents("claud", ["alice"])[1]
    account = {"kind": "ServiceAccount", "metadata": {"namespace": "agents", "name": "claude"}}
    cluster = FakeKubectl(account)
    with pytest.raises(CountersignError, match="Nothing was changed"):
        add(cluster, cluster.typing("n"), [identity])
    assert "Did you mean agents/claude?" in cluster.shown


def test_what_the_api_server_would_refuse_is_not_asked_about():
    cluster = FakeKubectl()
    with pytest.raises(WireError, match=r"spec\.teams\[0\]: write letters and digits"):
        add(cluster, cluster.typing("y"), [reviewer(usernames=["bob"], teams=["the team"])])


@pytest.mark.parametrize(
    ("exists", "said"),
    [
        (True, 'Warning: unknown field "spec.teams"\nerror: 1 warning received'),
        (True, 'Warning: unknown field "spec.teams"\nError from server (Forbidden): DRY RUN'),
        (
            False,
            'Error from server (BadRequest): strict decoding error: unknown field "spec.teams"',
        ),
    ],
)
def test_an_older_cluster_gets_no_half_of_a_change(exists, said):
    cluster = FakeKubectl(*[reviewer(usernames=["bob"])] * exists)
    with (
        patch.object(cluster, "text" if exists else "write", side_effect=KubectlError(said, said)),
        pytest.raises(
            CountersignError,
            match=r"older version of Countersign, which does not support spec\.teams",
        ),
    ):
        add(cluster, cluster.typing("y"), [reviewer(usernames=["bob", "robert"], teams=["sre"])])
    assert cluster.written == []
