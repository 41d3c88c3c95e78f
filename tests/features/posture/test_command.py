"""`countersign posture [FILE]`: the bypasses that roles and bindings leave open, from a file as
kubectl writes it or from the cluster.
"""

import json

import pytest
import yaml

from countersign.features.posture.command import posture_command
from tests.support.fake_kubectl import Screen, install

RBAC = "rbac.authorization.k8s.io/v1"
KIRO = {"kind": "ServiceAccount", "namespace": "agents", "name": "kiro"}


def agent(name, *subjects):
    spec = {"sponsors": ["alice"], "subjects": list(subjects)}
    return {
        "apiVersion": "kube-countersign.dev/v1alpha1",
        "kind": "AgentIdentity",
        "metadata": {"name": name},
        "spec": spec,
    }


def role(name, verb, group, resource):
    rules = [{"apiGroups": [group], "resources": [resource], "verbs": [verb]}]
    return {"apiVersion": RBAC, "kind": "ClusterRole", "metadata": {"name": name}, "rules": rules}


def binding(name, to, subject):
    who = {"roleRef": {"kind": "ClusterRole", "name": to}, "subjects": [subject]}
    return {"apiVersion": RBAC, "kind": "ClusterRoleBinding", "metadata": {"name": name}, **who}


POLICY = "validatingadmissionpolicies"
CODEX = {"kind": "ServiceAccount", "namespace": "agents", "name": "codex"}
LISTED = [
    agent("kiro", KIRO),
    agent("codex", CODEX),
    role("writer", "create", "admissionregistration.k8s.io", POLICY),
    role("reader", "get", "", "pods"),
    binding("kiro", "writer", KIRO),
    binding("codex", "reader", CODEX),
    binding(
        "countersign-operator",
        "reader",
        {"kind": "ServiceAccount", "namespace": "guards", "name": "countersign-operator"},
    ),
]


def written(folder, *more, without="", encoding="utf-8"):
    listed = [each for each in [*LISTED, *more] if each["kind"] != without]
    file = folder / "rights.json"
    file.write_text(json.dumps({"kind": "List", "items": listed}), encoding=encoding)
    return str(file)


def test_who_is_not_held_is_named_with_the_binding_and_the_remedy(tmp_path, capsys):
    assert posture_command([written(tmp_path)]) == 1
    said = capsys.readouterr().out
    assert "**These agents can bypass Countersign: kiro.**" in said
    assert "CanWritePolicies everywhere: it may write admission policies" in said
    assert "Granted by ClusterRoleBinding/kiro (ClusterRole/writer). Remedy: " in said
    assert "## codex\n\nIts permissions allow no known bypass." in said


def test_one_agent_alone(tmp_path, capsys):
    assert posture_command([written(tmp_path), "--agent", "codex"]) == 0
    assert "kiro" not in capsys.readouterr().out
    assert posture_command([written(tmp_path), "--agent", "nobody"]) == 2
    assert "There is no AgentIdentity 'nobody'" in capsys.readouterr().err


def test_scripts_read_the_fields_that_they_know(tmp_path, capsys):
    # As Windows PowerShell redirects it.
    assert posture_command(["--output", "json", written(tmp_path, encoding="utf-16")]) == 1
    report = json.loads(capsys.readouterr().out)
    assert (report["held"], report["authorizersAsked"]) == (False, False)
    codex, kiro = report["agents"]
    assert codex == {"name": "codex", "held": True, "known": True, "reason": "", "waysRound": []}
    assert (kiro["name"], kiro["held"], kiro["reason"]) == ("kiro", False, "CanWritePolicies")
    assert kiro["waysRound"][0] | {"what": "", "remedy": ""} == {
        "way": "CanWritePolicies",
        "direct": True,
        "what": "",
        "where": "everywhere",
        "by": ["ClusterRoleBinding/kiro (ClusterRole/writer)"],
        "remedy": "",
    }


def test_the_policy_jail_closes_what_it_closes(tmp_path):
    assert (
        posture_command(
            [written(tmp_path, {"kind": "FlowSchema", "metadata": {"name": "countersign-jail"}})]
        )
        == 0
    )


def test_our_own_namespace_is_the_operators(tmp_path, capsys):
    """Agents write nothing there, so rights on its tokens are no bypass."""
    minting = role("minting", "create", "", "serviceaccounts/token")
    for namespace, opened in (("guards", False), ("shop", True)):
        bound = binding("codex-mints", "minting", CODEX) | {
            "kind": "RoleBinding",
            "metadata": {"name": "mints", "namespace": namespace},
        }
        audit = {
            "kind": "ProtectedEnvironment",
            "metadata": {"name": "default"},
            "spec": {"mode": "Audit"},
        }
        posture_command([written(tmp_path, minting, bound, audit), "--agent", "codex"])
        assert ("CanMintTokens" in capsys.readouterr().out) is opened


@pytest.mark.parametrize(
    ("content", "said"),
    [
        (
            None,
            "x.json cannot be read: No such file or directory. Check the path and its permissions.",
        ),
        ("apiVersion: v1\n", "is not JSON"),
        (
            '{"items": []}',
            "The input contains no AgentIdentity and no ClusterRole and no ClusterRoleBinding. Export it with: kubectl get ",
        ),
    ],
)
def test_a_wrong_file_is_named_with_the_right_command(tmp_path, capsys, content, said):
    file = tmp_path / "x.json"
    if content is not None:
        file.write_text(content)
    assert posture_command([str(file)]) == 2
    assert said in capsys.readouterr().err


def test_a_cluster_without_agents_is_no_error(tmp_path, monkeypatch, capsys):
    install(tmp_path, monkeypatch, f"cat {written(tmp_path, without='AgentIdentity')}")
    assert posture_command([]) == 0
    assert (
        "No agent is registered, so no agent needs approval.** Register one with `countersign add agent NAME`."
        in capsys.readouterr().out
    )


def test_without_a_file_the_cluster_is_read(tmp_path, monkeypatch, capsys):
    install(tmp_path, monkeypatch, f'echo "$@" > {tmp_path}/asked\ncat {written(tmp_path)}')
    assert posture_command(["--context", "prod"]) == 1
    assert "can bypass Countersign: kiro" in capsys.readouterr().out
    asked = (tmp_path / "asked").read_text()
    assert asked.startswith("--context=prod get clusterroles,")
    assert asked.endswith("--all-namespaces -o json\n")


def test_a_terminal_gets_formatted_text_unless_markdown_is_requested(tmp_path, monkeypatch):
    monkeypatch.setenv("NO_COLOR", "1")
    monkeypatch.setattr("sys.stdout", screen := Screen())
    assert posture_command([written(tmp_path)]) == 1
    shown = screen.getvalue()
    assert "Agent kiro\n  CanWritePolicies (direct bypass)\n" in shown
    assert "ClusterRoleBinding/kiro" in shown
    assert not {"#", "*"} & set(shown)
    posture_command([written(tmp_path), "--output=markdown"])
    assert screen.getvalue().removeprefix(shown).startswith("# What agents could do\n")


def test_yaml_output_contains_the_same_data_as_json(tmp_path, capsys):
    assert posture_command([written(tmp_path), "-o", "json"]) == 1
    as_json = json.loads(capsys.readouterr().out)
    assert posture_command([written(tmp_path), "-o", "yaml"]) == 1
    as_yaml = capsys.readouterr().out
    assert (as_yaml.splitlines()[0], yaml.safe_load(as_yaml)) == ("held: false", as_json)
