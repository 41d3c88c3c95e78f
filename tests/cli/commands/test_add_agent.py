"""`kubectl countersign add agent`: one with an account, one for each person, and logins that a
group marks.
"""

import pytest

from countersign.__main__ import main
from countersign.api.types import Subject, SubjectKind
from countersign.api.v1alpha1 import parse_agent_identity
from countersign.cli import apply
from countersign.cli.agent_setup import agent_documents
from countersign.cli.commands import add_agent
from countersign.cli.commands.add_agent import logins_of, people_in
from countersign.cli.resource_names import agent_name
from countersign.kube.errors import CountersignError
from tests.cli.commands._adding import BOB, printed
from tests.support.fake_kubectl import FakeKubectl


@pytest.fixture(autouse=True)
def _no_kubectl(monkeypatch):
    monkeypatch.setenv("PATH", "")


def test_an_agent_whose_name_kubernetes_does_not_take(capsys):
    _, account, identity, *_ = printed(capsys, "add", "agent", "Claude Code", "--sponsor", "alice")
    assert account["metadata"]["name"] == identity["metadata"]["name"] == agent_name("Claude Code")


def test_a_sponsor_may_start_this_agent_and_nothing_else(capsys):
    documents = printed(capsys, "add", "agent", "kiro", "--sponsor", "frank@example.com")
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
    ]


def test_a_reviewer_starts_it_by_each_username():
    """RBAC knows no Reviewers."""
    assert logins_of(FakeKubectl(BOB), ["bob", "frank@example.com"]) == [
        "bob@example.com",
        "frank@example.com",
    ]


def test_an_agent_keeps_to_its_namespaces_when_it_gets_one_more_sponsor(monkeypatch):
    limited = agent_documents("kiro", ["alice@example.com"], new_namespace=True, only_in=["shop"])
    cluster = FakeKubectl(*limited)
    monkeypatch.setattr(add_agent, "kubectl_of", lambda _: cluster)
    monkeypatch.setattr(apply, "kubectl_of", lambda _: cluster)
    assert main(["add", "agent", "kiro", "--sponsor", "frank@example.com", "--yes"]) == 0
    written = {(each["kind"], each["metadata"]["name"]) for _, each in cluster.written}
    assert ("AgentIdentity", "kiro") in written
    assert ("ClusterRoleBinding", "run-kiro") in written
    assert ("ClusterRoleBinding", "agent-kiro") not in written


def test_whoever_is_its_sponsor_by_another_name_is_no_further_one(monkeypatch):
    cluster = FakeKubectl(BOB, *agent_documents("kiro", ["bob"]))
    monkeypatch.setattr(add_agent, "kubectl_of", lambda _: cluster)
    monkeypatch.setattr(apply, "kubectl_of", lambda _: cluster)
    assert main(["add", "agent", "kiro", "--sponsor", "bob@example.com", "--yes"]) == 0
    assert "AgentIdentity" not in {each["kind"] for _, each in cluster.written}


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_an_agent_for_each_person_in_a_file(capsys, tmp_path, encoding):
    people = tmp_path / "people.txt"
    people.write_bytes(
        "# the shop's\r\nFrank@example.com\r\n\r\noidc:łukasz@example.com\r\nFrank@example.com\r\n".encode(
            encoding
        )
    )
    documents = printed(capsys, "add", "agent", "claude", "--each", str(people), "-n", "shop")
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
def test_a_file_that_does_not_name_people(capsys, tmp_path, content, says):
    if content is not None:
        (tmp_path / "people").write_bytes(content)
    assert main(["add", "agent", "claude", "--each", str(tmp_path / "people"), "-o", "yaml"]) == 1
    assert says in capsys.readouterr().err


def test_an_account_that_exists_keeps_its_rights(capsys):
    (identity,) = printed(capsys, "add", "agent", "release", "--sponsor=alice", "--account=ci/bot")
    assert parse_agent_identity(identity).subjects == (
        Subject(SubjectKind.SERVICE_ACCOUNT, "bot", "ci"),
    )


def test_logins_that_a_group_marks(capsys):
    """They keep their rights, and everybody may read who they are."""
    identity, role, binding = printed(capsys, "add", "agent", "assisted", "--group", "via-agent")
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
    "written",
    [
        "Email\nfrank@example.com\nerin@example.com",
        '"mail"\n"frank@example.com"\n"erin@example.com"',
        "userPrincipalName,\nfrank@example.com,\n,\nerin@example.com;",
        "frank@example.com # team a, on call\n'erin@example.com'\t# b",
        "frank@example.com\u200b\n\ufefferin@example.com\u00a0",
        "users:\n- frank@example.com\n- \u201cerin@example.com\u201d",
    ],
)
def test_a_list_of_people_as_programs_export_it(tmp_path, written):
    (tmp_path / "people").write_text(written, encoding="utf-8")
    assert people_in(str(tmp_path / "people")) == ["frank@example.com", "erin@example.com"]


@pytest.mark.parametrize(
    "written",
    [
        "frank@example.com erin@example.com",
        "Adresse des Kontos\nfrank@example.com",
        '"frank',
        "Email",
    ],
)
def test_a_list_that_could_be_misread_is_denied(tmp_path, written):
    (tmp_path / "people").write_text(written)
    with pytest.raises(CountersignError):
        people_in(str(tmp_path / "people"))


def test_usernames_keep_their_inner_characters(tmp_path):
    names = ["https://issuer.example#frank", "Erin O'Neil", "admin"]
    (tmp_path / "people").write_text("\n".join(names))
    assert people_in(str(tmp_path / "people")) == names
