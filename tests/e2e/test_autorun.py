"""docs/autorun.md with real clients: whom the API server sees when a person types, and when a
tool's child does.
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
from tests.controlplane.objects import unique
from tests.demo.person import Person

KUBECTL = "kubectl auth whoami -o jsonpath={.status.userInfo.username}"
PYTHON = """python -c 'from kubernetes import client, config
config.load_kube_config()
print(client.AuthenticationV1Api().create_self_subject_review({}).status.user_info.username)'"""
HELM = """helm list -n kube-public 2>&1 | sed -n 's/.*User "\\([^"]*\\)".*/\\1/p'"""  # neither of them may, and the refusal names them
BETA = "client.authentication.k8s.io/v1beta1"
SIGN_ON = """#!/bin/sh
[ "$1,$PROFILE" = "get token,work" ] || exit 3
cat "$HOME/session" || { echo "Open https://login.example.com/device and enter WDJB-MJHT" >&2; exit 1; }
"""


@pytest.fixture(scope="module")
def admin(cluster, tmp_path_factory):
    return Person.at(cluster.paths, "admin", tmp_path_factory.mktemp("admin"))


@pytest.fixture(scope="module")
def name(cluster, admin):
    """Of a developer who has the agent claude-NAME, and no other right."""
    name = cluster.new_human(f"{unique('erin')}@example.com")
    done(
        admin,
        f"echo {name}@example.com > people && kubectl countersign add agent claude --each people --yes",
    )
    return name


@pytest.fixture
def erin(cluster, name, tmp_path):
    return laptop(cluster, name, tmp_path)


def laptop(cluster, name, tmp_path):
    """Two files in KUBECONFIG. The context `prod` has single sign-on, `second` the same at another
    address, and `static` a certificate.
    """
    person = Person.at(cluster.paths, name, tmp_path / "Erin's home")
    home = person.folder
    for folder in (".kube", ".claude", ".codex", ".kiro", "bin", "tmp"):
        (home / folder).mkdir()
    (home / ".codex/config.toml").write_text('model = "best"  # for now\n')
    shutil.copy(Path(sys.executable).with_name("kubectl-countersign"), home / "bin")
    (home / "bin/sign-on").write_text(SIGN_ON)
    (home / "bin/sign-on").chmod(0o755)
    sign_on(cluster, person, name)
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
    return child(
        person,
        KUBECONFIG=f"{home}/.kube/config:{home}/.kube/my logins",
        PATH=path,
        TMPDIR=f"{home}/tmp",
    )


def sign_on(cluster, person, name):
    pair = kubeconfig.load(cluster.paths.user(name)).pair
    status = {
        "clientCertificateData": pair.certificate.decode(),
        "clientKeyData": pair.key.decode(),
    }
    (person.folder / "session").write_text(
        json.dumps({"apiVersion": BETA, "kind": "ExecCredential", "status": status})
    )


def child(person, **variables):
    return replace(person, environment={**person.environment, **variables})


def claude(person):
    return child(
        person,
        CLAUDE_CODE_SESSION_ID="1",
        **json.loads((person.folder / ".claude/settings.json").read_text())["env"],
    )


def done(person, command, **how):
    ran = person.run(command, **how)
    assert ran.code == 0, ran.text
    return ran.text


def seen(person, *clients):
    return {(person.run(client).text.splitlines() or [""])[-1] for client in clients or [KUBECTL]}


def agent_of(person):
    return f"system:serviceaccount:agents:claude-{person.name}"


def files(person):
    return {
        file: file.read_bytes()
        for file in person.folder.glob(".[ckg][luoe]*/**/*")
        if file.is_file()
    }


def test_the_first_day(cluster, erin):
    before = files(erin)
    line = f"kubectl countersign autorun claude-{erin.name} --context static --context second"
    assert "+ env.KUBECONFIG = " in erin.run(line, answers=[("Change these files?", "n")]).text
    assert files(erin) == before
    told = done(erin, line, answers=[("Change these files?", "y")])
    assert all(
        each in told for each in ("Claude Code: covered", "Codex: covered", "Kiro: not covered")
    ), told
    assert [file.name for file in before if file.read_bytes() != before[file]] == ["config.toml"]
    codex = child(
        erin,
        **tomllib.loads((erin.folder / ".codex/config.toml").read_text())[
            "shell_environment_policy"
        ]["set"],
    )
    assert seen(claude(erin), KUBECTL, HELM, PYTHON) == {agent_of(erin)}
    assert seen(codex, f"{KUBECTL} --context prod", f"{KUBECTL} --context second") == {
        agent_of(erin)
    }
    assert seen(erin) == {f"{erin.name}@example.com"}
    refused = claude(erin).run(f"kubectl delete namespace {cluster.namespace()}").text
    assert (
        refused.count(
            f"Authenticated as agent claude-{erin.name}, because this shell was started by Claude Code. "
        )
        == 1
    )
    assert "WAITING FOR HUMAN SIGNATURES" in refused

    done(codex, f"kubectl config set-credentials claude-{erin.name}@two --token=hers")
    assert (
        "has different credentials in context second"
        in erin.run("kubectl countersign show --help", terminal=True).text
    )

    done(erin, "kubectl countersign autorun --off --yes")
    assert files(erin) == before
    assert not list((erin.folder / "tmp").glob("countersign*"))


def test_a_wrapped_login_locks_nobody_out(erin):
    before, herself = files(erin), {f"{erin.name}@example.com"}
    told = done(erin, f"kubectl countersign autorun claude-{erin.name} --wrap-login --yes")
    assert (
        "Those tools still use your credentials in context static (it uses a certificate or token"
        in told
    )
    kiro = child(erin, KIRO_AGENT_PATH="/x")
    assert seen(kiro, KUBECTL, HELM, PYTHON) == {agent_of(erin)}
    assert seen(erin, KUBECTL, HELM, PYTHON) == herself
    assert seen(kiro, f"{KUBECTL} --context second") == herself, (
        "another cluster with the same entry gets no token of this one"
    )
    assert seen(kiro, f"COUNTERSIGN_PERSON=1 {KUBECTL}") == herself

    done(erin, "mv session ended && rm -r .kube/countersign/tokens")
    refused = kiro.run("kubectl get namespaces").text
    assert refused.count("Ask the person you work for to log in.") == 1
    assert not re.search("WDJB|login.example", refused)
    assert "WDJB-MJHT" in erin.run(KUBECTL).text

    done(erin, "mv ended session && rm bin/kubectl-countersign")
    assert seen(erin) == herself
    assert "plugin is missing here" in kiro.run(KUBECTL).text
    done(erin, "rm .kube/countersign/login.sh && kubectl config view --minify --flatten > tmp/copy")
    assert seen(erin, KUBECTL, f"{KUBECTL} --kubeconfig tmp/copy") == herself
    done(erin, "kubectl countersign autorun --off --yes")
    assert files(erin) == before


@pytest.mark.nightly(reason="autorun, several times")
def test_a_kubeconfig_that_others_have_written_since(erin):
    done(erin, f"kubectl countersign autorun claude-{erin.name} --wrap-login --yes")
    done(
        erin,
        "kubectl config set-context prod --user sso && kubectl config set-context later --cluster two --user sso",
    )
    warned = done(erin, "kubectl countersign show --help", terminal=True)
    [repair] = re.findall(
        r"Context prod no longer uses the wrapped credential plugin.* To repair it, run: (.*\S)",
        warned,
    )
    done(erin, f"{repair} --yes")
    assert seen(child(erin, CURSOR_AGENT="1")) == {agent_of(erin)}
    assert "Nothing to change." in done(erin, repair)
    done(erin, "kubectl config set-credentials sso --exec-env=REGION=north")
    assert "Your kubeconfig user sso has changed" in done(
        erin, "kubectl countersign show --help", terminal=True
    )
    done(
        erin,
        "kubectl config delete-user sso && rm -r .kube/countersign && kubectl countersign autorun --off --yes",
    )
    assert seen(erin, KUBECTL, f"{KUBECTL} --context later") == {f"{erin.name}@example.com"}
    assert not [file for file, text in files(erin).items() if b"countersign" in text]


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
def test_a_login_that_cannot_be_wrapped_changes_nothing(erin, change, why):
    done(erin, change)
    before = files(erin)
    assert (
        why in erin.run(f"kubectl countersign autorun claude-{erin.name} --wrap-login --yes").text
    )
    assert files(erin) == before


def test_a_company_rolls_out_the_same_files_to_everybody(admin, erin):
    parts = re.split(
        r"(?m)^==> (\S+).* <==\n", done(admin, "kubectl countersign autorun --managed claude")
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
    tool = child(erin, KUBECONFIG=str(erin.folder / "rolled-out"))
    assert seen(child(tool, COUNTERSIGN_OWN_KUBECONFIG=erin.environment["KUBECONFIG"])) == {
        agent_of(erin)
    }
    done(erin, "kubectl config view --flatten > whole && mv whole .kube/config")
    assert seen(tool) == {agent_of(erin)}
    assert (
        "add agent nobody --each FILE"
        in admin.run("kubectl countersign autorun --managed nobody").text
    )


@pytest.mark.nightly(reason="autorun, several times")
def test_a_marked_login_is_handed_on_only_with_its_mark(cluster, admin, name, tmp_path):
    group, agent = unique("via-agent"), unique("assisted")
    done(admin, f"kubectl countersign add agent {agent} --group {group} --yes")
    dave = laptop(cluster, cluster.new_human(f"{unique('dave')}@example.com", [group]), tmp_path)
    for context in ("static", "prod"):
        done(dave, f"kubectl countersign autorun {agent} --context {context} --yes")
        assert group in done(claude(dave), "kubectl auth whoami")
    sign_on(cluster, dave, name)
    refused = claude(dave).run(f"rm -r .kube/countersign/tokens; {KUBECTL}")
    assert refused.code == 1
    assert "no longer match its AgentIdentity" in refused.text


@pytest.mark.nightly(reason="autorun and doctor, twice each")
def test_a_new_agent_and_what_doctor_says(admin):
    agent, admin = unique("kiro"), child(admin, TMPDIR=str(admin.folder))
    assert (
        "Claude Code: not covered" in admin.run("mkdir -p .claude; kubectl countersign doctor").text
    )
    assert f"autorun --new {agent}" in admin.run(f"kubectl countersign autorun {agent} --yes").text
    done(admin, f"kubectl countersign autorun --new {agent} --yes")
    assert seen(claude(admin)) == {f"system:serviceaccount:agents:{agent}"}
    assert "✔ Claude Code: covered" in admin.run("kubectl countersign doctor").text
