"""Tests for `kubectl countersign add agent`: an agent with a ServiceAccount, one agent for each
person, and agents identified by a group.
"""

import pytest

from countersign.__main__ import main
from countersign.api.types import Subject, SubjectKind
from countersign.api.v1alpha1 import parse_agent_identity
from countersign.cli.cluster.kubectl import KubectlError
from countersign.cli.commands import add_agent
from countersign.cli.commands.add_agent import resolve_sponsor_usernames
from countersign.cli.registering import apply
from countersign.cli.registering.agent_setup import build_agent_manifests
from countersign.cli.registering.resource_names import derive_agent_name
from tests.cli.commands._adding import BOB, print_manifests
from tests.support.fake_kubectl import FakeKubectl


@pytest.fixture(autouse=True)
def _no_kubectl(monkeypatch):
    monkeypatch.setenv("PATH", "")


def test_agent_name_with_spaces_and_capitals_gets_a_valid_object_name(capsys):
    _, account, identity, *_ = print_manifests(
        capsys, "add", "agent", "Claude Code", "--sponsor", "alice", "--all-namespaces"
    )
    assert (
        account["metadata"]["name"]
        == identity["metadata"]["name"]
        == derive_agent_name("Claude Code")
    )


def test_sponsor_gets_permission_to_run_only_this_agent(capsys):
    documents = print_manifests(
        capsys, "add", "agent", "kiro", "--sponsor", "frank@example.com", "--all-namespaces"
    )
    roles = {
        (each["kind"], each["metadata"].get("namespace")): each["rules"]
        for each in documents
        if "rules" in each
    }
    assert roles == {
        ("ClusterRole", None): [
            {
                "apiGroups": ["kube-countersign.dev"],
                "resources": ["agentidentities"],
                "resourceNames": ["kiro"],
                "verbs": ["get"],
            }
        ],
        ("Role", "agents"): [
            {
                "apiGroups": [""],
                "resources": ["serviceaccounts/token"],
                "resourceNames": ["kiro"],
                "verbs": ["create"],
            }
        ],
    }
    bound = [
        each
        for each in documents
        if each.get("subjects", [{}])[0].get("name") == "frank@example.com"
    ]
    assert [
        (
            each["kind"],
            each["metadata"].get("namespace"),
            each["roleRef"]["kind"],
            each["roleRef"]["name"],
        )
        for each in bound
    ] == [
        ("ClusterRoleBinding", None, "ClusterRole", "run-kiro"),
        ("RoleBinding", "agents", "Role", "run-kiro"),
        ("ClusterRoleBinding", None, "ClusterRole", "countersign-agent-requests"),
    ]


def test_sponsor_who_is_a_reviewer_is_bound_under_each_username():
    """RBAC binds usernames, and knows nothing about Reviewers."""
    assert resolve_sponsor_usernames(FakeKubectl(BOB), ["bob", "frank@example.com"]) == [
        "bob@example.com",
        "frank@example.com",
    ]


def test_adding_a_sponsor_keeps_the_agent_limited_to_its_namespaces(monkeypatch):
    limited = build_agent_manifests(
        "kiro", ["alice@example.com"], create_namespace=True, allowed_namespaces=["shop"]
    )
    cluster = FakeKubectl(*limited)
    monkeypatch.setattr(add_agent, "build_kubectl", lambda _: cluster)
    monkeypatch.setattr(apply, "build_kubectl", lambda _: cluster)
    assert main(["add", "agent", "kiro", "--sponsor", "frank@example.com", "--yes"]) == 0
    written = {(each["kind"], each["metadata"]["name"]) for _, each in cluster.written}
    assert ("AgentIdentity", "kiro") in written
    assert ("ClusterRoleBinding", "run-kiro") in written
    assert ("ClusterRoleBinding", "agent-kiro") not in written


@pytest.mark.parametrize(
    "flags",
    [
        "bot --yes",
        "bot --sponsor=bob -o yaml",
        "kiro --sponsor=bob --dry-run=client",
        "claude --each people --yes",
        "claude --each people -o yaml",
    ],
)
def test_new_agent_needs_namespaces_or_the_flag_for_all(monkeypatch, capsys, tmp_path, flags):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "people").write_text("frank@example.com\nerin@example.com\n")
    cluster = FakeKubectl(*build_agent_manifests("claude-frank", ["frank@example.com"]))
    monkeypatch.setattr(add_agent, "build_kubectl", lambda _: cluster)
    monkeypatch.setattr(apply, "build_kubectl", lambda _: cluster)
    assert main(["add", "agent", *flags.split()]) == 1
    printed = capsys.readouterr()
    assert all(choice in printed.err for choice in ("-n ", "--read ", "--all-namespaces"))
    assert not printed.out
    assert not cluster.written


@pytest.mark.parametrize("bound", ["kiro", "somebody-else", ""])
@pytest.mark.parametrize("flags", [[], ["--all-namespaces"]])
def test_cluster_wide_binding_of_an_existing_agent_changes_only_with_the_flag(
    monkeypatch, bound, flags
):
    account, identity, binding = build_agent_manifests("kiro", ["bob"])
    binding["subjects"] = [{**binding["subjects"][0], "name": bound}]
    cluster = FakeKubectl(account, identity, *([binding] if bound else []))
    monkeypatch.setattr(add_agent, "build_kubectl", lambda _: cluster)
    monkeypatch.setattr(apply, "build_kubectl", lambda _: cluster)
    assert main(["add", "agent", "kiro", "--sponsor=frank@example.com", "--yes", *flags]) == 0
    stored = cluster.objects.get(("clusterrolebindings", "", "agent-kiro"), {})
    names = [subject["name"] for subject in stored.get("subjects", [])]
    assert ("kiro" in names) is (bound == "kiro" or bool(flags))


@pytest.mark.parametrize("flag", ["-na", "--read=a", "--account=a/b", "--group=a", "--user=a@b.c"])
def test_all_namespaces_contradicts_other_permissions(capsys, flag):
    with pytest.raises(SystemExit, match="2"):
        main(["add", "agent", "bot", "--all-namespaces", flag])
    assert "cannot be combined" in capsys.readouterr().err


@pytest.mark.parametrize(
    ("given", "stored"),
    [
        ("bob", ["bob", "bob@example.com", "oidc:bob"]),
        ("Bob@example.com", ["Bob@example.com", "oidc:bob"]),
        ("frank@example.com", ["frank@example.com"]),
    ],
)
def test_sponsor_is_stored_with_all_usernames_of_their_reviewer(monkeypatch, given, stored):
    bob = {**BOB, "spec": {**BOB["spec"], "usernames": ["bob@example.com", "oidc:bob"]}}
    cluster = FakeKubectl(bob)
    monkeypatch.setattr(add_agent, "build_kubectl", lambda _: cluster)
    monkeypatch.setattr(apply, "build_kubectl", lambda _: cluster)
    assert main(["add", "agent", "kiro", "--sponsor", given, "--all-namespaces", "--yes"]) == 0
    assert cluster.objects["agentidentities", "", "kiro"]["spec"]["sponsors"] == stored


@pytest.mark.parametrize("given", ["bob", "bob@example.com"])
def test_existing_sponsor_is_not_added_again_under_any_name(monkeypatch, given):
    """A change of sponsors can require approval."""
    cluster = FakeKubectl(BOB, *build_agent_manifests("kiro", ["bob"]))
    monkeypatch.setattr(add_agent, "build_kubectl", lambda _: cluster)
    monkeypatch.setattr(apply, "build_kubectl", lambda _: cluster)
    assert main(["add", "agent", "kiro", "--sponsor", given, "--yes"]) == 0
    assert "AgentIdentity" not in {each["kind"] for _, each in cluster.written}


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_add_agent_with_a_file_of_people_creates_one_agent_per_person(capsys, tmp_path, encoding):
    people = tmp_path / "people.txt"
    people.write_bytes(
        "# the shop's\r\nFrank@example.com\r\n\r\noidc:łukasz@example.com\r\nFrank@example.com\r\n".encode(
            encoding
        )
    )
    documents = print_manifests(
        capsys, "add", "agent", "claude", "--each", str(people), "-n", "shop"
    )
    frank, lukasz = (
        parse_agent_identity(each) for each in documents if each["kind"] == "AgentIdentity"
    )
    assert (frank.meta.name, frank.sponsors, lukasz.sponsors) == (
        "claude-frank",
        ("Frank@example.com",),
        ("oidc:łukasz@example.com",),
    )
    assert [each["kind"] for each in documents].count("Namespace") == 1
    starters = {
        each["metadata"]["name"]: each["subjects"][0]["name"]
        for each in documents
        if each["metadata"]["name"].startswith("run-") and "subjects" in each
    }
    assert starters == {
        "run-claude-frank": "Frank@example.com",
        f"run-{lukasz.meta.name}": "oidc:łukasz@example.com",
    }


@pytest.mark.parametrize(
    ("content", "says"),
    [
        (b"", "contains no usernames. Write one username per line"),
        (b"frank@example.com,Frank\n", "'frank@example.com,Frank' is not a username"),
        ("jörg@example.com".encode("cp1252"), "save the file as UTF-8"),
        (
            b"frank@example.com\nfrank@example.org\n",
            "frank@example.com and frank@example.org would both get the agent claude-frank",
        ),
        (None, "cannot be read: No such file"),
    ],
)
def test_add_agent_reports_a_missing_or_invalid_file_of_people(capsys, tmp_path, content, says):
    if content is not None:
        (tmp_path / "people").write_bytes(content)
    assert main(["add", "agent", "claude", "--each", str(tmp_path / "people"), "-o", "yaml"]) == 1
    assert says in capsys.readouterr().err


def test_registering_an_existing_service_account_grants_only_access_to_change_requests(capsys):
    identity, binding, sponsors = print_manifests(
        capsys, "add", "agent", "release", "--sponsor=alice", "--account=ci/bot"
    )
    assert parse_agent_identity(identity).subjects == (
        Subject(SubjectKind.SERVICE_ACCOUNT, "bot", "ci"),
    )
    assert "shared" not in identity["spec"]
    assert binding["roleRef"]["name"] == "countersign-agent-requests"
    assert binding["subjects"] == identity["spec"]["subjects"]
    assert (sponsors["roleRef"], sponsors["subjects"][0]["name"]) == (binding["roleRef"], "alice")


def test_all_accounts_of_a_namespace_are_bound_by_their_group(capsys):
    _, binding, _ = print_manifests(
        capsys, "add", "agent", "ci", "--sponsor=alice", "--account=ci/*"
    )
    assert [each["name"] for each in binding["subjects"]] == ["system:serviceaccounts:ci"]


@pytest.mark.parametrize("flag", ["--account=ci/bot", "--namespace=shop"])
def test_shared_flag_sets_the_field(capsys, flag):
    printed = print_manifests(capsys, "add", "agent", "bot", "--sponsor=alice", "--shared", flag)
    [identity] = [each for each in printed if each["kind"] == "AgentIdentity"]
    assert parse_agent_identity(identity).shared


def test_group_flag_registers_agents_by_group_membership(capsys):
    """Members of the group keep their permissions, and every authenticated user may read the
    AgentIdentity.
    """
    identity, role, binding = print_manifests(
        capsys, "add", "agent", "assisted", "--group", "via-agent"
    )
    parsed = parse_agent_identity(identity)
    assert (parsed.subjects, parsed.sponsor_from_username) == (
        (Subject(SubjectKind.GROUP, "via-agent"),),
        True,
    )
    assert role["rules"] == [
        {
            "apiGroups": ["kube-countersign.dev"],
            "resources": ["agentidentities"],
            "resourceNames": ["assisted"],
            "verbs": ["get"],
        }
    ]
    assert [each["name"] for each in binding["subjects"]] == ["system:authenticated"]


@pytest.mark.parametrize(
    ("account", "is_warned"),
    [
        ("argocd/argocd-server", True),
        ("gitops/team-argocd-application-controller", True),
        ("flux-system/kustomize-controller", True),
        ("argocd/bot", False),
    ],
)
def test_registering_a_gitops_tool_warns_that_it_stops_peoples_syncs(capsys, account, is_warned):
    main(["add", "agent", "bot", "--sponsor=alice", f"--account={account}", "--dry-run=client"])
    assert ("people's syncs" in capsys.readouterr().err) is is_warned


def test_printed_manifests_come_with_a_note_on_the_shared_namespace(capsys):
    main(["add", "agent", "bot", "--sponsor=alice", "-n", "shop", "--dry-run=client"])
    printed = capsys.readouterr()
    assert "keep the Namespace agents in exactly one file" in printed.err
    assert "exactly one file" not in printed.out


@pytest.mark.parametrize(
    ("kind", "answer", "says"),
    [
        ("RoleBinding", 'namespaces "previews" not found', "kubectl create namespace previews"),
        ("ClusterRole", 'User "bob" cannot create resource', "cannot create"),
        ("AgentIdentity", "denied the request: invalid", "invalid"),
    ],
)
def test_nothing_is_written_if_a_later_object_cannot_be_created(
    monkeypatch, capsys, kind, answer, says
):
    cluster = FakeKubectl(answers={("try", kind): KubectlError(answer, answer)})
    monkeypatch.setattr(add_agent, "build_kubectl", lambda _: cluster)
    monkeypatch.setattr(apply, "build_kubectl", lambda _: cluster)
    assert main(["add", "agent", "bot", "--sponsor=bob", "-n", "previews", "--yes"]) == 1
    error = capsys.readouterr().err
    assert says in error
    assert "Nothing was changed." in error
    assert not cluster.written


@pytest.mark.parametrize(
    ("kind", "answer"),
    [("AgentIdentity", "DRY RUN: would need"), ("ServiceAccount", 'namespaces "agents" not found')],
)
def test_needing_approval_or_an_earlier_object_does_not_stop_the_command(monkeypatch, kind, answer):
    cluster = FakeKubectl(answers={("try", kind): KubectlError(answer, answer)})
    monkeypatch.setattr(add_agent, "build_kubectl", lambda _: cluster)
    monkeypatch.setattr(apply, "build_kubectl", lambda _: cluster)
    assert main(["add", "agent", "bot", "--all-namespaces", "--yes"]) == 0
    assert kind in {each["kind"] for _, each in cluster.written}
