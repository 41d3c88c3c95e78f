"""Tests for `add agent` with --user, --read or --helm, and for `protect --exempt`."""

import shlex

import pytest
import yaml

from countersign.__main__ import main
from countersign.cli.cluster.kubectl import KubectlError
from tests.cli.commands._team import (
    build_binding,
    build_environment,
    build_role,
    build_team,
    get_spec,
)

ACCOUNT = "arn:aws:sts::111122223333"
SESSIONS = f"{ACCOUNT}:assumed-role/ci/*"
GOOGLE = "ci@shop.iam.gserviceaccount.com"
NAMING_A_USER = ("add agent ci --user", "protect vault --required 1 --exempt")
BOT = {"kind": "ServiceAccount", "namespace": "agents", "name": "bot"}


@pytest.fixture
def cluster(monkeypatch):
    team = build_team()
    labels = {"kubernetes.io/metadata.name": "vault"}
    team.put({"kind": "Namespace", "metadata": {"name": "vault", "labels": labels}})
    for module in ("commands.add_agent", "commands.protect", "registering.apply"):
        monkeypatch.setattr(f"countersign.cli.{module}.build_kubectl", lambda _: team)
    return team


@pytest.fixture
def run(cluster, capsys):
    """Runs a command, and checks that it writes nothing if it fails."""

    def run_command(command, status=0):
        cluster.written.clear()
        try:
            code = main([*shlex.split(command), "--yes"])
        except SystemExit as stopped:
            code = stopped.code
        said = " ".join("".join(capsys.readouterr()).split())
        assert code == status, said
        assert not (status and cluster.written)
        return said

    return run_command


def list_bindings(cluster, subject_name):
    """The namespace and role of each binding that names the subject."""
    found = set()
    for (_, namespace, _), document in cluster.objects.items():
        if subject_name in [subject["name"] for subject in document.get("subjects", ())]:
            found.add((namespace, document["roleRef"]["name"]))
    return found


@pytest.mark.parametrize(
    ("flags", "is_shared"),
    [("", True), ("--sponsor alice", False), ("--sponsor alice --shared", True)],
)
def test_user_is_shared_unless_its_sponsors_are_named(cluster, run, flags, is_shared):
    run(f"add agent ci --user {GOOGLE} {flags}")
    assert get_spec(cluster, "agentidentities", "ci").get("shared", False) is is_shared
    assert list_bindings(cluster, GOOGLE) == {("", "countersign-agent-requests")}
    assert "Nothing to do" in run(f"add agent ci --user {GOOGLE} {flags}")


def test_naming_sponsors_later_leaves_the_agent_shared_and_says_so(cluster, run):
    run(f"add agent ci --user {GOOGLE}")
    assert "stays shared" in run(f"add agent ci --user {GOOGLE} --sponsor alice")
    assert get_spec(cluster, "agentidentities", "ci")["shared"]


def test_group_of_a_pattern_is_bound_but_identifies_nobody(cluster, run):
    assert "needs --bind-group" in run(f"add agent ci --user {SESSIONS}")
    assert not list_bindings(cluster, SESSIONS)
    assert "needs --bind-group" not in run(f"add agent ci --user {SESSIONS} --bind-group jobs")
    assert list_bindings(cluster, "jobs") == {("", "countersign-agent-requests")}
    subjects = get_spec(cluster, "agentidentities", "ci")["subjects"]
    assert subjects == [{"kind": "User", "name": SESSIONS}]


@pytest.mark.parametrize("command", NAMING_A_USER)
@pytest.mark.parametrize(
    "user",
    [
        "*",
        "oidc:*",
        "*@shop.iam.gserviceaccount.com",
        "repo:acme/*",
        "github:repo:acme/shop:*",
        "ci?",
        "arn:*:sts::111122223333:assumed-role/ci/*",
        "arn:aws:sts::*:assumed-role/ci/*",
        "arn:aws:iam::111122223333:role/ci/*",
        f"{ACCOUNT}:assumed-role/*",
        f"{ACCOUNT}:assumed-role//*",
        f"{ACCOUNT}:assumed-role/*/*",
        f"{ACCOUNT}:assumed-role/*/run",
        f"{ACCOUNT}:assumed-role/ci*",
        f"{ACCOUNT}:assumed-role/c?/*",
        f"{ACCOUNT}:assumed-role/ci/run-*",
        f"{ACCOUNT}:assumed-role/ci/**",
        f"{ACCOUNT}:assumed-role/ci/{{{{SessionName}}}}",
    ],
)
def test_wildcard_stands_only_for_a_whole_session_name(run, command, user):
    assert "the only wildcard is *" in run(f"{command} '{user}'", 2)


@pytest.mark.parametrize("command", NAMING_A_USER)
@pytest.mark.parametrize(
    ("user", "warning"),
    [
        ("arn:aws:iam::111122223333:role/ci", "does not cover all sessions"),
        (f"{ACCOUNT}:assumed-role/ci/run-1", "does not cover all sessions"),
        ("build,deploy", "is read as one username"),
        ("build deploy", "is read as one username"),
        (f"serviceAccount:{GOOGLE}", "looks like a member in Google's IAM"),
        ("argocd/controller", "is read as a username"),
        (GOOGLE, ""),
        (SESSIONS, ""),
        ("github:repo:acme/shop:ref:refs/heads/main", ""),
    ],
)
def test_username_that_is_rarely_meant_gets_a_warning(run, command, user, warning):
    assert (f"Warning: {user} {warning}" in run(f"{command} '{user}'")) is bool(warning)


def test_list_of_groups_gets_a_warning(run):
    assert "a,b is read as one group" in run("add agent assisted --group a,b")


def test_repeated_users_add_up(cluster, run):
    command = f"add agent ci --user {GOOGLE} --user {SESSIONS} --user other --user {GOOGLE}"
    assert "needs --bind-group" in run(command)
    run(f"{command} --bind-group jobs")
    subjects = get_spec(cluster, "agentidentities", "ci")["subjects"]
    assert [subject["name"] for subject in subjects] == [GOOGLE, SESSIONS, "other"]
    for name in (GOOGLE, "other", "jobs"):
        assert list_bindings(cluster, name) == {("", "countersign-agent-requests")}


@pytest.mark.parametrize(
    "repository",
    [
        "github:repo:acme/shop",
        "repo:acme@123/shop@456",
        "https://token.actions.githubusercontent.com#repo:acme/shop",
    ],
)
def test_other_usernames_of_a_github_job_are_shown_once(run, repository):
    said = run(f"add agent ci --user {repository}:pull_request --user {repository}:environment:a")
    assert "Register each with --user" in said
    assert said.count(f" {repository}:ref:refs/heads/BRANCH ") == 1


@pytest.mark.parametrize("command", NAMING_A_USER)
@pytest.mark.parametrize(
    ("user", "person"),
    [
        (f"{ACCOUNT}:assumed-role/admins/*", "you"),
        (f"{ACCOUNT}:assumed-role/SRE/*", "the Reviewer carol"),
        ("Alice@example.com", "the Reviewer alice"),
        ("alice", "the Reviewer alice"),
    ],
)
def test_user_must_match_no_reviewer_and_not_the_caller(cluster, run, command, user, person):
    cluster.username = f"{ACCOUNT}:assumed-role/admins/dave"
    get_spec(cluster, "reviewers", "carol")["usernames"] += [f"{ACCOUNT}:assumed-role/sre/carol"]
    assert f"matches {person} (" in run(f"{command} {user}", 1)


@pytest.mark.parametrize(
    ("flags", "status", "says"),
    [
        ("--user ''", 2, "is not a username"),
        ("--account ''", 2, "cannot be empty"),
        ("--group ''", 2, "cannot be empty"),
        ("--each ''", 2, "cannot be empty"),
        ("--user a --user system:admin --user b", 2, "use --account"),
        ("--user a --user alice --user b", 1, "matches the Reviewer alice"),
        ("--user a --user dave --user b --sponsor dave", 1, "matches its sponsor"),
        ("--user 'ci '", 2, "is not a username"),
        ("--user system:serviceaccount:ci:bot", 2, "use --account"),
        (f"--user {GOOGLE} -n shop", 2, "do not change permissions"),
        (f"--user {GOOGLE} --bind-group jobs", 2, "remove --bind-group"),
        ("--bind-group jobs", 2, "remove --bind-group"),
        (f"--user {SESSIONS} --bind-group system:authenticated", 2, "only the role's sessions"),
        (f"--user {SESSIONS} --bind-group ''", 2, "only the role's sessions"),
        (f"--user {GOOGLE} --sponsor {GOOGLE}", 1, "matches its sponsor"),
        ("--user bob@example.com -o yaml", 1, "matches its sponsor"),
        ("--account ci/bot --read vault", 2, "do not change permissions"),
        ("-n vault --read vault", 2, "lets the agent write there"),
        ("--read countersign -o yaml", 1, "Countersign's namespaces"),
        ("--read countersign-history", 1, "Countersign's namespaces"),
        ("--helm", 2, "--helm needs -n"),
        ("--helm --read vault", 2, "--helm needs -n"),
        ("--helm --all-namespaces", 2, "--helm needs -n"),
        ("--helm --account ci/bot", 2, "--helm needs -n"),
        ("--helm -n shop -n kube-system -o yaml", 1, "Remove --helm, or -n kube-system."),
        ("--helm -n countersign -o yaml", 1, "may not use Helm in countersign,"),
        ("--helm -n countersign-history -o yaml", 1, "may not use Helm in countersign-history,"),
    ],
)
def test_bad_flags_of_add_agent_name_the_remedy(run, flags, status, says):
    assert says in run(f"add agent ci {flags}", status)


def test_user_and_service_account_do_not_become_one_agent(run):
    assert "exists as the ServiceAccount kiro" in run(f"add agent kiro --user {GOOGLE}", 1)
    run(f"add agent ci --user {SESSIONS}")
    for flags in ("--sponsor alice", "--read vault", "--account ci/bot"):
        assert "exists as the User" in run(f"add agent ci {flags}", 1)


@pytest.mark.parametrize("command", NAMING_A_USER)
def test_notes_stay_out_of_the_printed_yaml(cluster, capsys, command):
    assert main([*command.split(), SESSIONS, "-o", "yaml"]) == 0
    printed = capsys.readouterr()
    spec = yaml.safe_load(printed.out)["spec"]
    assert spec.get("except", spec.get("subjects")) == [{"kind": "User", "name": SESSIONS}]
    assert printed.err
    assert not cluster.written


def test_exemptions_are_added_once_and_kept(cluster, run):
    said = run(f"protect vault --required 1 --exempt {SESSIONS} --exempt {SESSIONS}")
    assert "whoever can assume that role" in said
    run(f"protect vault --exempt {GOOGLE}")
    assert "Nothing to do" in run(f"protect vault --exempt {SESSIONS}")
    run("protect vault --from People")
    exempt = get_spec(cluster, "protectedenvironments", "vault")["except"]
    assert [subject["name"] for subject in exempt] == [SESSIONS, GOOGLE]


def test_environment_with_a_selector_is_changed_by_its_name(cluster, run):
    assert "not found" in run(f"protect production --exempt {GOOGLE}", 1)
    run("protect production --selector tier=production --required 1 --from People")
    before = dict(get_spec(cluster, "protectedenvironments", "production"))
    run(f"protect production --exempt {GOOGLE}")
    after = get_spec(cluster, "protectedenvironments", "production")
    assert after == before | {"except": [{"kind": "User", "name": GOOGLE}]}


def test_namespace_is_not_mistaken_for_an_environment_of_the_same_name(run):
    run("protect vault --selector tier=production --required 1")
    assert "Repeat its --selector" in run("protect vault --from People", 1)


@pytest.mark.parametrize("user", [SESSIONS, "system:serviceaccount:agents:kiro"])
def test_agent_is_not_exempted(run, user):
    run(f"add agent ci --user {SESSIONS}")
    assert "agents cannot be exempted" in run(f"protect vault --required 1 --exempt {user}", 1)


@pytest.mark.parametrize(
    ("spec", "is_named"),
    [
        ({}, False),
        ({"protectFrom": "People"}, True),
        ({"protectFrom": "People", "mode": "Audit"}, False),
        ({"protectFrom": "People", "except": [{"kind": "User", "name": SESSIONS}]}, False),
    ],
)
def test_environment_that_does_not_exempt_the_pipeline_is_named(cluster, run, spec, is_named):
    cluster.put(build_environment("default", **spec))
    said = run(f"protect vault --required 1 --from People --exempt {SESSIONS}")
    assert (f"default still requires approval from {SESSIONS}" in said) is is_named


@pytest.mark.parametrize(
    ("flags", "is_said"),
    [
        ("--from People", True),
        ("--from Everyone -o yaml", True),
        ("--people-confirm", True),
        ("--from Agents", False),
        ("", False),
    ],
)
def test_protecting_from_people_says_that_cloud_identities_are_people(run, flags, is_said):
    said = run(f"protect vault --required 1 {flags}")
    assert ("count as people" in said and "--exempt USER" in said) is is_said


@pytest.mark.parametrize(("flags", "agent"), [("", "bot"), ("--each {file}", "bot-frank")])
def test_read_alone_grants_no_write_access_even_after_a_command_without_flags(
    cluster, run, tmp_path, flags, agent
):
    (tmp_path / "people").write_text("frank@example.com\n")
    command = f"add agent bot {flags.format(file=tmp_path / 'people')}"
    assert "shows pods' logs, ConfigMaps" in run(f"{command} --read vault --read vault")
    assert "Nothing to do" in run(f"{command} --read vault")
    assert "Nothing to do" in run(command)
    watching = ("", f"countersign-agent-{agent}-namespaces")
    requests = ("", "countersign-agent-requests")  # Older plugins recognise a limited agent by it.
    assert list_bindings(cluster, agent) == {("vault", "view"), watching, requests}


def test_later_write_access_is_granted_and_ends_the_promise_of_read(cluster, run):
    run("add agent bot -n shop --read vault")
    assert ("vault", "countersign-agent") not in list_bindings(cluster, "bot")
    run("add agent bot -n vault")
    assert "write in vault, by RoleBinding" in run("add agent bot --read vault", 1)


@pytest.mark.parametrize(
    ("verb", "namespace", "subject", "status"),
    [
        ("delete", "", BOT, 1),
        ("create", "", BOT, 1),
        ("create", "vault", {"kind": "Group", "name": "system:serviceaccounts:agents"}, 1),
        ("*", "", {"kind": "Group", "name": "system:serviceaccounts"}, 1),
        ("delete", "shop", BOT, 0),
        ("get", "vault", BOT, 0),
    ],
)
def test_read_fails_where_any_binding_allows_writes(cluster, run, verb, namespace, subject, status):
    binding = build_binding("other", "other", subject)
    if namespace:
        binding |= {"kind": "RoleBinding", "metadata": {"name": "other", "namespace": namespace}}
    cluster.put(binding)
    cluster.put(build_role("other", verb, "pods"))
    assert ("can already write" in run("add agent bot --read vault", status)) is bool(status)


def test_read_fails_if_another_account_of_the_agent_can_write(cluster, run):
    run("add agent bot --account ci/bot")
    cluster.put(build_binding("its-own", "countersign-agent", BOT | {"namespace": "ci"}))
    assert "ClusterRoleBinding/its-own" in run("add agent bot --read vault", 1)


@pytest.mark.parametrize("namespace", ["guards", "guards-history"])
def test_read_finds_the_namespace_in_which_countersign_is_installed(cluster, run, namespace):
    cluster.put(build_binding("countersign-operator", "operator", BOT | {"namespace": "guards"}))
    assert "Countersign's namespaces" in run(f"add agent bot --read {namespace}", 1)


def test_read_fails_if_bindings_cannot_be_listed(cluster, run):
    listing = ("get", "rolebindings.rbac.authorization.k8s.io", "--all-namespaces")
    cluster.answers[listing] = KubectlError("no", "Error from server (Forbidden): forbidden")
    assert "unknown where the agent can write" in run("add agent bot --read vault", 1)


@pytest.fixture
def installed_in_guards(cluster):
    operator = {"kind": "ServiceAccount", "namespace": "guards", "name": "countersign-operator"}
    cluster.put(build_binding("countersign-operator", "countersign-operator", operator))


@pytest.mark.usefixtures("installed_in_guards")
@pytest.mark.parametrize(("flags", "agent"), [("", "bot"), ("--each {file}", "bot-frank")])
def test_helm_binds_secrets_only_where_its_command_lets_the_agent_write(
    cluster, run, tmp_path, flags, agent
):
    (tmp_path / "people").write_text("frank@example.com\n")
    command = f"add agent bot {flags.format(file=tmp_path / 'people')}"
    run(f"{command} -n web")
    assert "deleting every Secret in shop." in run(f"{command} -n shop -n shop --read vault --helm")
    bindings = list_bindings(cluster, agent)
    assert [place for place, role in bindings if role == "countersign-agent-secrets"] == ["shop"]


@pytest.mark.usefixtures("installed_in_guards")
@pytest.mark.parametrize("namespace", ["kube-system", "guards", "guards-history"])
def test_helm_finds_the_namespace_in_which_countersign_is_installed(run, namespace):
    assert f"may not use Helm in {namespace}," in run(f"add agent bot -n {namespace} --helm", 1)
