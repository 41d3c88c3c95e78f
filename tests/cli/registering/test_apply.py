"""The `add` commands show the objects, ask for confirmation, and apply them in order. Existing
objects lose no fields.
"""

import argparse
from unittest.mock import patch

import pytest

from countersign.cli.cluster.kubectl import KubectlError
from countersign.cli.console.terminal import NoTerminalError
from countersign.cli.registering import apply
from countersign.cli.registering.agent_setup import build_agent_manifests
from countersign.cli.registering.apply import apply_manifests
from countersign.kube.errors import CountersignError, MalformedObjectError
from tests.support.fake_kubectl import FakeKubectl

WAIT = (
    "wait",
    "--for=condition=InForce",
    "agentidentities.kube-countersign.dev/kiro",
)
WAITS = [(*WAIT, f"--timeout={seconds}s") for seconds in (5, 10, 45)]


@pytest.fixture(autouse=True)
def _disable_color(monkeypatch):
    monkeypatch.setenv("NO_COLOR", "1")


def build_reviewer(**spec):
    return {
        "apiVersion": "kube-countersign.dev/v1alpha1",
        "kind": "Reviewer",
        "metadata": {"name": "bob"},
        "spec": spec,
    }


def test_add_shows_one_line_for_each_object_before_asking_for_confirmation():
    cluster = FakeKubectl()
    assert (
        apply_manifests(
            cluster, cluster.build_interactive_terminal("y"), [build_reviewer(usernames=["bob"])]
        )
        == 0
    )
    shown, _, after = cluster.shown.partition("Apply this to prod-eu-1? [y/N]")
    assert shown == "Create Reviewer bob: usernames=bob\n"
    assert after.split() == ["Applied."]
    assert cluster.written == [("create", build_reviewer(usernames=["bob"]))]


def test_add_prints_the_yaml_into_a_pipe():
    cluster = FakeKubectl()
    documents = [build_reviewer(usernames=["bob"])]
    apply_manifests(cluster, cluster.build_redirected_terminal(), documents, yes=True)
    assert "kind: Reviewer" in cluster.shown
    assert cluster.shown.endswith("Reviewer bob is applied.\n")


def test_add_without_a_terminal_fails_unless_yes_is_passed(monkeypatch):
    cluster = FakeKubectl()
    monkeypatch.setattr(apply, "build_kubectl", lambda _: cluster)
    parser = argparse.ArgumentParser()
    apply.add_apply_flags(parser)
    with pytest.raises(
        NoTerminalError,
        match=r"add --yes\. To only print the changes, add --dry-run=client -o yaml",
    ):
        apply.apply_or_print_manifests(parser.parse_args([]), [build_reviewer(usernames=["bob"])])
    assert cluster.written == []
    assert (
        apply.apply_or_print_manifests(
            parser.parse_args(["-y"]), [build_reviewer(usernames=["bob"])]
        )
        == 0
    )


@pytest.mark.parametrize("answer", ["", "n", "no", "prod-eu-1"])
def test_any_answer_other_than_yes_changes_nothing(answer):
    cluster = FakeKubectl()
    with pytest.raises(CountersignError, match="Nothing was changed"):
        apply_manifests(
            cluster, cluster.build_interactive_terminal(answer), [build_reviewer(usernames=["bob"])]
        )
    assert cluster.written == []


def test_adding_a_key_to_an_existing_reviewer_keeps_the_existing_keys():
    old = {"name": "old", "publicKey": "ssh-ed25519 AAAA"}
    new = {"name": "new", "publicKey": "ssh-ed25519 BBBB"}
    live = build_reviewer(usernames=["bob@example.com"], keys=[old]) | {
        "status": {"observedGeneration": 1}
    }
    cluster = FakeKubectl(live)
    apply_manifests(cluster, cluster.build_interactive_terminal("y"), [build_reviewer(keys=[new])])
    assert cluster.written == [
        ("patch", build_reviewer(usernames=["bob@example.com"], keys=[old, new]))
    ]
    cluster.written.clear()
    apply_manifests(cluster, cluster.build_interactive_terminal(), [build_reviewer(keys=[old])])
    assert cluster.written == []
    assert cluster.shown.endswith(
        "\nNothing to do: these objects already exist and are up to date.\n"
    )


def test_add_with_replace_swaps_the_old_keys_and_shows_a_diff():
    live = build_reviewer(
        usernames=["bob"], keys=[{"name": "old", "publicKey": "ssh-ed25519 AAAA"}]
    )
    new = build_reviewer(usernames=["bob"], keys=[{"name": "new", "publicKey": "ssh-ed25519 BBBB"}])
    cluster = FakeKubectl(live)
    apply_manifests(cluster, cluster.build_interactive_terminal("y"), [new], replace=True)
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


def test_add_aborts_if_the_object_changed_while_it_waited_for_confirmation():
    old, new = ({"name": name, "publicKey": f"ssh-ed25519 {name}"} for name in ("old", "new"))
    cluster = FakeKubectl(build_reviewer(usernames=["bob"], keys=[old]))
    person = cluster.build_interactive_terminal()

    def remove_key_and_confirm(_question):
        """Somebody else removes the old key while the command waits for the answer."""
        cluster.put(build_reviewer(usernames=["bob"], keys=[]))
        return "y"

    person.prompt = remove_key_and_confirm
    with pytest.raises(CountersignError, match="Somebody has changed Reviewer bob in the meantime"):
        apply_manifests(cluster, person, [build_reviewer(keys=[new])])
    assert cluster.written == []


def test_patch_includes_the_resource_version_to_detect_conflicts():
    """The API server rejects the patch if the resourceVersion has changed."""
    live = build_reviewer(usernames=["bob"])
    live["metadata"]["resourceVersion"] = "7"
    cluster = FakeKubectl(live)
    with patch.object(cluster, "send_manifest") as write:
        apply_manifests(
            cluster, cluster.build_interactive_terminal("y"), [build_reviewer(teams=["sre"])]
        )
    # The last argument for kubectl is --patch=JSON.
    assert '"resourceVersion": "7"' in write.call_args.args[-1]


def test_agent_gets_no_role_binding_until_the_admission_policies_cover_it():
    documents = build_agent_manifests("kiro", ["alice"], create_namespace=True)
    cluster = FakeKubectl(
        documents[0],
        answers=dict.fromkeys(
            WAITS, KubectlError("", "error: timed out waiting for the condition")
        ),
    )
    for _ in range(2):
        with pytest.raises(
            CountersignError, match=r"not in force after a minute(?s:.*) run the same command again"
        ):
            apply_manifests(cluster, cluster.build_interactive_terminal("y"), documents)
    assert [each["kind"] for _, each in cluster.written] == ["ServiceAccount", "AgentIdentity"]
    cluster.answers[WAITS[-1]] = "condition met"
    apply_manifests(cluster, cluster.build_interactive_terminal("y"), documents)
    assert [each["kind"] for _, each in cluster.written[2:]] == ["ClusterRoleBinding"], (
        "done again, it goes on where it stopped"
    )


def test_missing_service_account_is_reported_before_the_confirmation():
    identity = build_agent_manifests("claud", ["alice"])[1]
    account = {"kind": "ServiceAccount", "metadata": {"namespace": "agents", "name": "claude"}}
    cluster = FakeKubectl(account)
    with pytest.raises(CountersignError, match="Nothing was changed"):
        apply_manifests(cluster, cluster.build_interactive_terminal("n"), [identity])
    assert "Did you mean agents/claude?" in cluster.shown


def test_invalid_object_is_rejected_before_the_confirmation():
    cluster = FakeKubectl()
    with pytest.raises(MalformedObjectError, match=r"spec\.teams\[0\]: write letters and digits"):
        apply_manifests(
            cluster,
            cluster.build_interactive_terminal("y"),
            [build_reviewer(usernames=["bob"], teams=["the team"])],
        )


@pytest.mark.parametrize(
    ("exists", "said"),
    [
        # For a patch, the API server only warns. kubectl fails because of --warnings-as-errors.
        (True, 'Warning: unknown field "spec.teams"\nerror: 1 warning received'),
        # The warning also counts if the dry run is denied because the change requires approval.
        (True, 'Warning: unknown field "spec.teams"\nError from server (Forbidden): DRY RUN'),
        # For a creation, the unknown field is an error.
        (
            False,
            'Error from server (BadRequest): strict decoding error: unknown field "spec.teams"',
        ),
    ],
)
def test_nothing_is_written_if_an_older_cluster_does_not_know_a_field(exists, said):
    """`exists` says whether the Reviewer exists already, and `said` is kubectl's error output."""
    stored = [build_reviewer(usernames=["bob"])] if exists else []
    cluster = FakeKubectl(*stored)
    # The dry run of a patch goes through `run_text`, and a creation through `send_manifest`.
    failing_method = "run_text" if exists else "send_manifest"
    with (
        patch.object(cluster, failing_method, side_effect=KubectlError(said, said)),
        pytest.raises(
            CountersignError,
            match=r"older version of Countersign, which does not support spec\.teams",
        ),
    ):
        apply_manifests(
            cluster,
            cluster.build_interactive_terminal("y"),
            [build_reviewer(usernames=["bob", "robert"], teams=["sre"])],
        )
    assert cluster.written == []
