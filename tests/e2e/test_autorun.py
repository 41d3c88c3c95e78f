"""Tests docs/agents/coding-tools.md with real clients: which identity the API server sees for a human's
commands, and for a coding tool's subprocesses.
"""

import json
import re
import shutil
import sys
import tomllib
from dataclasses import replace
from pathlib import Path

import pytest
import yaml

from tests.controlplane import kubeconfig
from tests.controlplane.objects import unique_name
from tests.support.person import ShellUser

KUBECTL = "kubectl auth whoami -o jsonpath={.status.userInfo.username}"
PYTHON = """python -c 'from kubernetes import client, config
config.load_kube_config()
print(client.AuthenticationV1Api().create_self_subject_review({}).status.user_info.username)'"""
# Neither identity has this permission, and the error message names the user.
HELM = """helm list -n kube-public 2>&1 | sed -n 's/.*User "\\([^"]*\\)".*/\\1/p'"""
BETA = "client.authentication.k8s.io/v1beta1"
SIGN_ON = """#!/bin/sh
[ "$1,$PROFILE" = "get token,work" ] || exit 3
cat "$HOME/session" || { echo "Open https://login.example.com/device and enter WDJB-MJHT" >&2; exit 1; }
"""


@pytest.fixture(scope="module")
def admin(cluster, tmp_path_factory):
    return ShellUser.at(cluster.paths, "admin", tmp_path_factory.mktemp("admin"))


@pytest.fixture(scope="module")
def name(cluster, admin):
    """The name of a developer who sponsors the agent claude-NAME and has no other permissions."""
    name = cluster.new_human(f"{unique_name('erin')}@example.com")
    run_successfully(
        admin,
        f"echo {name}@example.com > people && kubectl countersign add agent claude --each people --all-namespaces --yes",
    )
    return name


@pytest.fixture
def erin(cluster, name, tmp_path):
    return set_up_workstation(cluster, name, tmp_path)


def set_up_workstation(cluster, name, tmp_path):
    """Sets up two files in KUBECONFIG. The context `prod` uses single sign-on, `second` uses it
    with another server address, and `static` uses a client certificate.
    """
    person = ShellUser.at(cluster.paths, name, tmp_path / "Erin's home")
    home = person.folder
    for folder in (".kube", ".claude", ".codex", ".kiro", "bin", "tmp"):
        (home / folder).mkdir()
    (home / ".codex/config.toml").write_text('model = "best"  # for now\n')
    shutil.copy(Path(sys.executable).with_name("kubectl-countersign"), home / "bin")
    (home / "bin/sign-on").write_text(SIGN_ON)
    (home / "bin/sign-on").chmod(0o755)
    start_sso_session(cluster, person, name)
    given = yaml.safe_load(cluster.paths.user(name).read_text())
    server = kubeconfig.load(cluster.paths.user(name)).server
    (home / ".kube/ca.crt").write_bytes(server.authority)
    place = {"server": server.url, "certificate-authority": "ca.crt"}
    places = {
        "one": place,
        "two": {**place, "server": place["server"].replace("127.0.0.1", "localhost")},
    }
    login = {
        "apiVersion": BETA,
        "command": "sign-on",
        "args": ["get token"],
        "env": [{"name": "PROFILE", "value": "work"}],
    }
    contexts = {"prod": ("one", "sso"), "second": ("two", "sso"), "static": ("one", name)}
    first = {
        "current-context": "prod",
        "clusters": [{"name": key, "cluster": value} for key, value in places.items()],
        "contexts": [
            {"name": key, "context": {"cluster": where, "user": user}}
            for key, (where, user) in contexts.items()
        ],
    }
    second = {
        "users": [{"name": "sso", "user": {"exec": login}}, {**given["users"][0], "name": name}]
    }
    for file, config in {"config": first, "my logins": second}.items():
        (home / ".kube" / file).write_text(
            "# mine\n" + yaml.safe_dump({"apiVersion": "v1", "kind": "Config", **config})
        )
    path = f"{home}/bin:{person.environment['PATH']}"
    return with_env_variables(
        person,
        KUBECONFIG=f"{home}/.kube/config:{home}/.kube/my logins",
        PATH=path,
        TMPDIR=f"{home}/tmp",
    )


def start_sso_session(cluster, person, name):
    pair = kubeconfig.load(cluster.paths.user(name)).pair
    status = {
        "clientCertificateData": pair.certificate.decode(),
        "clientKeyData": pair.key.decode(),
    }
    (person.folder / "session").write_text(
        json.dumps({"apiVersion": BETA, "kind": "ExecCredential", "status": status})
    )


def with_env_variables(person, **variables):
    return replace(person, environment={**person.environment, **variables})


def as_claude_subprocess(person):
    return with_env_variables(
        person,
        CLAUDE_CODE_SESSION_ID="1",
        **json.loads((person.folder / ".claude/settings.json").read_text())["env"],
    )


def run_successfully(person, command, **how):
    ran = person.run(command, **how)
    assert ran.code == 0, ran.text
    return ran.text


def get_authenticated_usernames(person, *clients):
    return {(person.run(client).text.splitlines() or [""])[-1] for client in clients or [KUBECTL]}


def get_agent_username(person):
    return f"system:serviceaccount:agents:claude-{person.name}"


def snapshot_files(person):
    return {
        file: file.read_bytes()
        for file in person.folder.glob(".[ckg][luoe]*/**/*")
        if file.is_file()
    }


def test_autorun_setup_gives_tools_the_agent_identity_and_can_be_undone(cluster, erin):
    before = snapshot_files(erin)
    line = f"kubectl countersign autorun claude-{erin.name} --context static --context second"
    assert "+ env.KUBECONFIG = " in erin.run(line, answers=[("Change these files?", "n")]).text
    assert snapshot_files(erin) == before
    told = run_successfully(erin, line, answers=[("Change these files?", "y")])
    assert all(
        each in told for each in ("Claude Code: covered", "Codex: covered", "Kiro: not covered")
    ), told
    assert [file.name for file in before if file.read_bytes() != before[file]] == ["config.toml"]
    codex = with_env_variables(
        erin,
        **tomllib.loads((erin.folder / ".codex/config.toml").read_text())[
            "shell_environment_policy"
        ]["set"],
    )
    assert get_authenticated_usernames(as_claude_subprocess(erin), KUBECTL, HELM, PYTHON) == {
        get_agent_username(erin)
    }
    assert get_authenticated_usernames(
        codex, f"{KUBECTL} --context prod", f"{KUBECTL} --context second"
    ) == {get_agent_username(erin)}
    assert get_authenticated_usernames(erin) == {f"{erin.name}@example.com"}
    refused = as_claude_subprocess(erin).run(f"kubectl delete namespace {cluster.namespace()}").text
    assert (
        refused.count(
            f"Authenticated as agent claude-{erin.name}, because this shell was started by Claude Code. "
        )
        == 1
    )
    assert "WAITING FOR HUMAN SIGNATURES" in refused

    run_successfully(codex, f"kubectl config set-credentials claude-{erin.name}@two --token=hers")
    assert (
        "has different credentials in context second"
        in erin.run("kubectl countersign show --help", terminal=True).text
    )

    run_successfully(erin, "kubectl countersign autorun --off --yes")
    assert snapshot_files(erin) == before
    assert not list((erin.folder / "tmp").glob("countersign*"))


@pytest.mark.nightly(reason="another way to set up autorun")
def test_wrapping_the_credential_plugin_keeps_the_users_own_credentials_working(erin):
    before, herself = snapshot_files(erin), {f"{erin.name}@example.com"}
    told = run_successfully(
        erin, f"kubectl countersign autorun claude-{erin.name} --wrap-login --yes"
    )
    assert (
        "Those tools still use your credentials in context static (it uses a certificate or token"
        in told
    )
    kiro = with_env_variables(erin, KIRO_AGENT_PATH="/x")
    assert get_authenticated_usernames(kiro, KUBECTL, HELM, PYTHON) == {get_agent_username(erin)}
    assert get_authenticated_usernames(erin, KUBECTL, HELM, PYTHON) == herself
    assert get_authenticated_usernames(kiro, f"{KUBECTL} --context second") == herself, (
        "another cluster with the same entry gets no token of this one"
    )
    assert get_authenticated_usernames(kiro, f"COUNTERSIGN_PERSON=1 {KUBECTL}") == herself

    run_successfully(erin, "mv session ended && rm -r .kube/countersign/tokens")
    refused = kiro.run("kubectl get namespaces").text
    assert refused.count("Ask the person you work for to log in.") == 1
    assert not re.search("WDJB|login.example", refused)
    assert "WDJB-MJHT" in erin.run(KUBECTL).text

    run_successfully(erin, "mv ended session && rm bin/kubectl-countersign")
    assert get_authenticated_usernames(erin) == herself
    assert "plugin is missing here" in kiro.run(KUBECTL).text
    run_successfully(
        erin, "rm .kube/countersign/login.sh && kubectl config view --minify --flatten > tmp/copy"
    )
    assert get_authenticated_usernames(erin, KUBECTL, f"{KUBECTL} --kubeconfig tmp/copy") == herself
    run_successfully(erin, "kubectl countersign autorun --off --yes")
    assert snapshot_files(erin) == before


@pytest.mark.nightly(reason="autorun, several times")
def test_autorun_repairs_a_kubeconfig_changed_after_its_credential_plugin_was_wrapped(erin):
    run_successfully(erin, f"kubectl countersign autorun claude-{erin.name} --wrap-login --yes")
    run_successfully(
        erin,
        "kubectl config set-context prod --user sso && kubectl config set-context later --cluster two --user sso",
    )
    warned = run_successfully(erin, "kubectl countersign show --help", terminal=True)
    [repair] = re.findall(
        r"Context prod no longer uses the wrapped credential plugin.* To repair it, run: (.*\S)",
        warned,
    )
    run_successfully(erin, f"{repair} --yes")
    assert get_authenticated_usernames(with_env_variables(erin, CURSOR_AGENT="1")) == {
        get_agent_username(erin)
    }
    assert "Nothing to change." in run_successfully(erin, repair)
    run_successfully(erin, "kubectl config set-credentials sso --exec-env=REGION=north")
    assert "Your kubeconfig user sso has changed" in run_successfully(
        erin, "kubectl countersign show --help", terminal=True
    )
    run_successfully(
        erin,
        "kubectl config delete-user sso && rm -r .kube/countersign && kubectl countersign autorun --off --yes",
    )
    assert get_authenticated_usernames(erin, KUBECTL, f"{KUBECTL} --context later") == {
        f"{erin.name}@example.com"
    }
    assert not [file for file, text in snapshot_files(erin).items() if b"countersign" in text]


@pytest.mark.nightly(reason="autorun, several times")
@pytest.mark.parametrize(
    ("change", "why"),
    [
        ("printf '#!/bin/sh\\nexit 1' > bin/sh && chmod +x bin/sh", "failed when it was tested"),
        (
            "kubectl config use-context static && kubectl config delete-context prod",
            "No context can be wrapped safely",
        ),
    ],
)
def test_wrapping_the_credential_plugin_changes_no_files_for_unsupported_credentials(
    erin, change, why
):
    run_successfully(erin, change)
    before = snapshot_files(erin)
    assert (
        why in erin.run(f"kubectl countersign autorun claude-{erin.name} --wrap-login --yes").text
    )
    assert snapshot_files(erin) == before


@pytest.mark.nightly(reason="another way to set up autorun")
def test_company_managed_autorun_files_work_without_user_specific_content(admin, erin):
    parts = re.split(
        r"(?m)^==> (\S+).* <==\n",
        run_successfully(admin, "kubectl countersign autorun --managed claude"),
    )
    printed = dict(zip(parts[1::2], parts[2::2], strict=True))
    path = json.loads(printed["/etc/claude-code/managed-settings.d/countersign.json"])["env"][
        "KUBECONFIG"
    ]
    assert (
        tomllib.loads(printed["/etc/codex/managed_config.toml"])["shell_environment_policy"]["set"][
            "KUBECONFIG"
        ]
        == path
    )
    assert "client-" not in printed[path]
    (erin.folder / "rolled-out").write_text(printed[path])
    tool = with_env_variables(erin, KUBECONFIG=str(erin.folder / "rolled-out"))
    assert get_authenticated_usernames(
        with_env_variables(tool, COUNTERSIGN_OWN_KUBECONFIG=erin.environment["KUBECONFIG"])
    ) == {get_agent_username(erin)}
    run_successfully(erin, "kubectl config view --flatten > whole && mv whole .kube/config")
    assert get_authenticated_usernames(tool) == {get_agent_username(erin)}
    assert (
        "add agent nobody --each FILE"
        in admin.run("kubectl countersign autorun --managed nobody").text
    )


@pytest.mark.nightly(reason="autorun, several times")
def test_group_based_agent_gets_credentials_only_if_they_have_the_group(
    cluster, admin, name, tmp_path
):
    group, agent = unique_name("via-agent"), unique_name("assisted")
    run_successfully(admin, f"kubectl countersign add agent {agent} --group {group} --yes")
    dave = set_up_workstation(
        cluster, cluster.new_human(f"{unique_name('dave')}@example.com", [group]), tmp_path
    )
    for context in ("static", "prod"):
        run_successfully(dave, f"kubectl countersign autorun {agent} --context {context} --yes")
        assert group in run_successfully(as_claude_subprocess(dave), "kubectl auth whoami")
    start_sso_session(cluster, dave, name)
    refused = as_claude_subprocess(dave).run(f"rm -r .kube/countersign/tokens; {KUBECTL}")
    assert refused.code == 1
    assert "no longer match its AgentIdentity" in refused.text


@pytest.mark.nightly(reason="autorun and doctor, twice each")
def test_autorun_creates_a_new_agent_and_doctor_confirms_that_the_coding_tool_uses_it(admin):
    agent, admin = unique_name("kiro"), with_env_variables(admin, TMPDIR=str(admin.folder))
    assert (
        "Claude Code: not covered" in admin.run("mkdir -p .claude; kubectl countersign doctor").text
    )
    assert f"autorun --new {agent}" in admin.run(f"kubectl countersign autorun {agent} --yes").text
    run_successfully(admin, f"kubectl countersign autorun --new {agent} -n default --yes")
    assert get_authenticated_usernames(as_claude_subprocess(admin)) == {
        f"system:serviceaccount:agents:{agent}"
    }
    assert "✔ Claude Code: covered" in admin.run("kubectl countersign doctor").text
