"""Tests for `countersign posture [FILE]`, which reports the bypasses that RBAC leaves open. It
reads kubectl's output from a file, or reads the cluster.
"""

import json

import pytest
import yaml

from countersign.features.posture.command import assess_agents_for_rbac_bypasses, posture_command
from tests.support.fake_kubectl import FakeTty, install_kubectl_script

RBAC = "rbac.authorization.k8s.io/v1"
KIRO = {"kind": "ServiceAccount", "namespace": "agents", "name": "kiro"}


def build_agent(name, *subjects):
    spec = {"sponsors": ["alice"], "subjects": list(subjects)}
    return {
        "apiVersion": "kube-countersign.dev/v1alpha1",
        "kind": "AgentIdentity",
        "metadata": {"name": name},
        "spec": spec,
    }


def build_cluster_role(name, verb, group, resource):
    rules = [{"apiGroups": [group], "resources": [resource], "verbs": [verb]}]
    return {"apiVersion": RBAC, "kind": "ClusterRole", "metadata": {"name": name}, "rules": rules}


def build_binding(name, to, subject):
    who = {"roleRef": {"kind": "ClusterRole", "name": to}, "subjects": [subject]}
    return {"apiVersion": RBAC, "kind": "ClusterRoleBinding", "metadata": {"name": name}, **who}


POLICY = "validatingadmissionpolicies"
CODEX = {"kind": "ServiceAccount", "namespace": "agents", "name": "codex"}
LISTED = [
    build_agent("kiro", KIRO),
    build_agent("codex", CODEX),
    build_cluster_role("writer", "create", "admissionregistration.k8s.io", POLICY),
    build_cluster_role("reader", "get", "", "pods"),
    build_binding("kiro", "writer", KIRO),
    build_binding("codex", "reader", CODEX),
    build_binding(
        "countersign-operator",
        "reader",
        {"kind": "ServiceAccount", "namespace": "guards", "name": "countersign-operator"},
    ),
]


def write_rbac_file(folder, *more, without="", encoding="utf-8"):
    listed = [each for each in [*LISTED, *more] if each["kind"] != without]
    file = folder / "rights.json"
    file.write_text(json.dumps({"kind": "List", "items": listed}), encoding=encoding)
    return str(file)


def test_agent_that_can_bypass_approval_is_reported_with_its_role_binding_and_a_remedy(
    tmp_path, capsys
):
    assert posture_command([write_rbac_file(tmp_path)]) == 1
    said = capsys.readouterr().out
    assert "**These agents can bypass Countersign: kiro.**" in said
    assert "CanWritePolicies everywhere: it may write admission policies" in said
    assert "Granted by ClusterRoleBinding/kiro (ClusterRole/writer). Remedy: " in said
    assert "## codex\n\nIts permissions allow no known bypass." in said


def test_agent_flag_limits_the_report_to_one_agent(tmp_path, capsys):
    assert posture_command([write_rbac_file(tmp_path), "--agent", "codex"]) == 0
    assert "kiro" not in capsys.readouterr().out
    assert posture_command([write_rbac_file(tmp_path), "--agent", "nobody"]) == 2
    assert "There is no AgentIdentity 'nobody'" in capsys.readouterr().err


def test_json_output_keeps_its_field_names(tmp_path, capsys):
    # Windows PowerShell writes UTF-16 when it redirects output.
    assert posture_command(["--output", "json", write_rbac_file(tmp_path, encoding="utf-16")]) == 1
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


def test_throttling_flow_schema_stops_policy_write_permission_from_counting_as_a_bypass(tmp_path):
    assert (
        posture_command(
            [
                write_rbac_file(
                    tmp_path, {"kind": "FlowSchema", "metadata": {"name": "countersign-jail"}}
                )
            ]
        )
        == 0
    )


def test_permission_to_create_tokens_in_the_operators_namespace_is_not_reported_as_a_bypass(
    tmp_path, capsys
):
    """Agents cannot write in that namespace, so permission to create tokens there is no bypass."""
    minting = build_cluster_role("minting", "create", "", "serviceaccounts/token")
    for namespace, opened in (("guards", False), ("shop", True)):
        bound = build_binding("codex-mints", "minting", CODEX) | {
            "kind": "RoleBinding",
            "metadata": {"name": "mints", "namespace": namespace},
        }
        audit = {
            "kind": "ProtectedEnvironment",
            "metadata": {"name": "default"},
            "spec": {"mode": "Audit"},
        }
        posture_command([write_rbac_file(tmp_path, minting, bound, audit), "--agent", "codex"])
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
def test_invalid_input_file_is_reported_with_the_right_command(tmp_path, capsys, content, said):
    file = tmp_path / "x.json"
    if content is not None:
        file.write_text(content)
    assert posture_command([str(file)]) == 2
    assert said in capsys.readouterr().err


def test_posture_command_succeeds_on_a_cluster_without_agents(tmp_path, monkeypatch, capsys):
    install_kubectl_script(
        tmp_path, monkeypatch, f"cat {write_rbac_file(tmp_path, without='AgentIdentity')}"
    )
    assert posture_command([]) == 0
    assert (
        "No agent is registered, so no agent needs approval. Until you register your AI agents, Countersign does not recognize them as agents.** Register one with `countersign add agent NAME -n NAMESPACE`."
        in capsys.readouterr().out
    )


def test_posture_command_reads_the_cluster_when_no_file_is_given(tmp_path, monkeypatch, capsys):
    install_kubectl_script(
        tmp_path, monkeypatch, f'echo "$@" > {tmp_path}/asked\ncat {write_rbac_file(tmp_path)}'
    )
    assert posture_command(["--context", "prod"]) == 1
    assert "can bypass Countersign: kiro" in capsys.readouterr().out
    asked = (tmp_path / "asked").read_text()
    assert asked.startswith("--context=prod get clusterroles,")
    assert asked.endswith("--all-namespaces -o json\n")


def test_a_terminal_gets_formatted_text_unless_markdown_is_requested(tmp_path, monkeypatch):
    monkeypatch.setenv("NO_COLOR", "1")
    monkeypatch.setattr("sys.stdout", screen := FakeTty())
    assert posture_command([write_rbac_file(tmp_path)]) == 1
    shown = screen.getvalue()
    assert "Agent kiro\n  CanWritePolicies (direct bypass)\n" in shown
    assert "ClusterRoleBinding/kiro" in shown
    assert not {"#", "*"} & set(shown)
    posture_command([write_rbac_file(tmp_path), "--output=markdown"])
    assert screen.getvalue().removeprefix(shown).startswith("# What agents could do\n")


def test_yaml_output_contains_the_same_data_as_json(tmp_path, capsys):
    assert posture_command([write_rbac_file(tmp_path), "-o", "json"]) == 1
    as_json = json.loads(capsys.readouterr().out)
    assert posture_command([write_rbac_file(tmp_path), "-o", "yaml"]) == 1
    as_yaml = capsys.readouterr().out
    assert (as_yaml.splitlines()[0], yaml.safe_load(as_yaml)) == ("held: false", as_json)


@pytest.mark.parametrize(
    "other",
    [
        {"kind": "User", "name": "alice"},
        {"kind": "User", "name": "oidc:team:alice"},
        {"kind": "User", "name": "countersign-operator"},
        {"kind": "ServiceAccount", "namespace": "shop", "name": "debug"},
    ],
)
def test_other_subject_of_the_operators_binding_does_not_change_the_report(other):
    *others, operator = LISTED
    mints = build_binding("mints", "minting", CODEX) | {"kind": "RoleBinding"}
    mints["metadata"]["namespace"] = "guards"
    environment = {
        "kind": "ProtectedEnvironment",
        "metadata": {"name": "default"},
        "spec": {"mode": "Audit"},
    }
    others += [
        build_cluster_role("minting", "create", "", "serviceaccounts/token"),
        mints,
        environment,
    ]
    shared = operator | {"subjects": [other, *operator["subjects"]]}
    expected = assess_agents_for_rbac_bypasses({"items": [*others, operator]})
    assert assess_agents_for_rbac_bypasses({"items": [*others, shared]}) == expected
