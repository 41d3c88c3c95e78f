"""Runs the real Argo CD beside a local control plane: its application controller, ApplicationSet
controller, repo server and API server, with Redis.

Each has its own ServiceAccount. The processes are recorded in the cluster's state folder, so they
end with the cluster. The application controller has no flag for the address of its metrics, so it
runs in a network of its own. Git repositories are local folders.

`argocd --core` runs the API server's code with the caller's kubeconfig, but needs a kubelet to
reach the repo server. So a second API server with an agent's kubeconfig stands in for it.
"""

import json
import os
import secrets
import socket
import subprocess
from pathlib import Path
from urllib.parse import urlsplit

import yaml

from tests.controlplane import conda, kubeconfig, people, ports, private_network, processes, waiting
from tests.controlplane.api import path
from tests.controlplane.errors import format_file_tail
from tests.controlplane.objects import build_crd, manifest
from tests.controlplane.progress import Progress

NAMESPACE = "argocd"
API = "argoproj.io/v1alpha1"
ROOT = f"/apis/{API}/namespaces/{NAMESPACE}"
IN_CLUSTER = "https://kubernetes.default.svc"
CLUSTER_SECRET = path("secrets", "in-cluster", namespace=NAMESPACE)
FINALIZER = "resources-finalizer.argocd.argoproj.io"
PATIENCE = 180
"""Seconds to wait for Argo CD on a busy machine."""

CONTROLLER = "argocd-application-controller"
_SET_CONTROLLER = "argocd-applicationset-controller"
_SERVER = "argocd-server"
_REPO_SERVER = "argocd-repo-server"
_PART_OF = {"app.kubernetes.io/part-of": "argocd"}
_READ = ["get", "list", "watch"]
_OWN_KINDS = {"apiGroups": ["argoproj.io"], "resources": ["*"], "verbs": ["*"]}
_SETTINGS = {"apiGroups": [""], "resources": ["configmaps", "secrets"], "verbs": _READ}
_EVENTS = {"apiGroups": [""], "resources": ["events"], "verbs": ["create", "list", "patch"]}
CORE_RULES = [_OWN_KINDS, _SETTINGS, _EVENTS]
"""What `argocd --core` needs in Argo CD's namespace."""
_CLUSTER_RULES = {
    CONTROLLER: [
        {"apiGroups": ["*"], "resources": ["*"], "verbs": ["*"]},
        {"nonResourceURLs": ["*"], "verbs": ["*"]},
    ],
    _SERVER: [{"apiGroups": ["*"], "resources": ["*"], "verbs": ["delete", "get", "patch"]}],
}
_NAMESPACE_RULES = {
    _SERVER: [_OWN_KINDS, {**_SETTINGS, "verbs": ["*"]}, _EVENTS],
    _SET_CONTROLLER: CORE_RULES,
}


def explain_why_unavailable():
    if not conda.is_installed(conda.ARGO_CD) and not conda.find_conda_client():
        return "Argo CD comes from conda-forge: put micromamba, mamba or conda on the PATH"
    if not private_network.is_available():
        return "Argo CD's controller needs a private network: `unshare --user --net` must work"
    return ""


class Repository:
    """A Git repository in a folder."""

    def __init__(self, folder):
        self.folder = folder
        self.url = f"file://{folder}"
        folder.mkdir(parents=True)
        self._git("init", "--initial-branch=main")

    def commit(self, files):
        """Writes manifests by file name, or removes a file for None. Returns the commit."""
        for name, body in files.items():
            file = self.folder / name
            if body is None:
                file.unlink()
            else:
                file.parent.mkdir(exist_ok=True)
                file.write_text(json.dumps(body))
        self._git("add", "--all")
        self._git("commit", "--message=Change")
        return self._git("rev-parse", "HEAD").strip()

    def _git(self, *arguments):
        author = ["-c", "user.name=Alice", "-c", "user.email=alice@example.com"]
        return subprocess.run(
            ["git", *author, *arguments],
            cwd=self.folder,
            env={"PATH": os.environ["PATH"], "HOME": str(self.folder)},
            capture_output=True,
            text=True,
            check=True,
        ).stdout


class ArgoCd:
    def __init__(self, cluster, folder):
        """`folder` must have a short path, because it holds a Unix socket."""
        self.cluster = cluster
        self.folder = folder
        self._programs = conda.ensure_programs(
            ["argocd", "redis-server"], Progress(quiet=True), conda.ARGO_CD
        )
        self._redis, self._repo_server = ports.choose_free_ports(2)
        self._servers = {}

    # --- Starting it ---

    def start(self):
        self._install()
        redis = ["--bind", "127.0.0.1", "--port", str(self._redis), "--save", ""]
        self._launch("redis", [self._programs["redis-server"], *redis], {})
        self._wait_for_port("redis", self._redis)
        self._launch_component(_REPO_SERVER, *self._build_listen_flags(self._repo_server))
        self._start_api_server("alice", _SERVER)
        self._wait_for_port(_REPO_SERVER, self._repo_server)
        server = kubeconfig.load(self.cluster.paths.kubeconfig).server
        reached = [urlsplit(server.url).port, self._redis, self._repo_server]
        self._launch_component(
            CONTROLLER,
            f"--redis=127.0.0.1:{self._redis}",
            f"--repo-server=127.0.0.1:{self._repo_server}",
            wrapper=private_network.build_command(reached),
        )
        [webhook] = ports.choose_free_ports(1)
        self._launch_component(
            _SET_CONTROLLER,
            f"--argocd-repo-server=127.0.0.1:{self._repo_server}",
            f"--webhook-addr=127.0.0.1:{webhook}",
            "--metrics-addr=0",
            "--probe-addr=0",
        )

    def start_core_mode(self, user):
        """Makes `run(user, …)` write with that user's own credentials."""
        self._start_api_server(user, user)

    def _install(self):
        api = self.cluster.api
        for kind in ("Application", "ApplicationSet", "AppProject"):
            definition = build_crd(kind, "argoproj.io", versions=("v1alpha1",))
            if kind == "ApplicationSet":  # An Application's status is not a subresource.
                definition["spec"]["versions"][0]["subresources"] = {"status": {}}
            api.create(path("customresourcedefinitions"), definition)
            waiting.until(
                lambda kind=kind: api.request("GET", f"{ROOT}/{kind.lower()}s").ok,
                f"{kind} was to be served",
                timeout=PATIENCE,
            )
        for name in (CONTROLLER, _SET_CONTROLLER, _SERVER, _REPO_SERVER):
            self.cluster.new_service_account(name, namespace=NAMESPACE)
        for name, rules in _CLUSTER_RULES.items():
            api.create(path("clusterroles"), manifest("ClusterRole", name, rules=rules))
            people.bind(api, name, people.service_account(NAMESPACE, name), name)
        for name, rules in _NAMESPACE_RULES.items():
            self.grant(people.service_account(NAMESPACE, name), rules)
        for name in ("argocd-cm", "argocd-rbac-cm"):
            settings = manifest("ConfigMap", name, labels=_PART_OF)
            api.create(path("configmaps", namespace=NAMESPACE), settings)
        secret = manifest("Secret", "argocd-secret", labels=_PART_OF)
        secret["stringData"] = {"server.secretkey": secrets.token_hex(16)}
        api.create(path("secrets", namespace=NAMESPACE), secret)
        labels = {"argocd.argoproj.io/secret-type": "cluster"}
        destination = manifest("Secret", "in-cluster", labels=labels)
        destination["stringData"] = {"name": "in-cluster", "server": IN_CLUSTER}
        api.create(path("secrets", namespace=NAMESPACE), destination)

    def grant(self, subject, rules):
        """Gives a ServiceAccount permissions in Argo CD's namespace."""
        name = subject["name"]
        role = manifest("Role", name, rules=rules)
        self.cluster.api.create(path("roles", namespace=NAMESPACE), role)
        binding = manifest(
            "RoleBinding", name, roleRef={"kind": "Role", "name": name}, subjects=[subject]
        )
        self.cluster.api.create(path("rolebindings", namespace=NAMESPACE), binding)

    def _start_api_server(self, caller, account):
        [port] = ports.choose_free_ports(1)
        self._launch_component(
            _SERVER,
            *self._build_listen_flags(port),
            f"--repo-server=127.0.0.1:{self._repo_server}",
            "--insecure",
            "--disable-auth",
            account=account,
        )
        self._wait_for_port(account, port)
        self._servers[caller] = port
        waiting.until(
            lambda: self.run(caller, "proj", "get", "default").returncode == 0,
            "Argo CD's API was to answer",
            timeout=PATIENCE,
            explain=lambda: format_file_tail(self._get_log(account)),
        )

    def _build_listen_flags(self, port):
        [metrics] = ports.choose_free_ports(1)
        return [
            "--address=127.0.0.1",
            f"--port={port}",
            "--metrics-address=127.0.0.1",
            f"--metrics-port={metrics}",
            f"--redis=127.0.0.1:{self._redis}",
        ]

    def _launch_component(self, component, *flags, account="", wrapper=()):
        account = account or component
        config = yaml.safe_load(self.cluster.paths.user(account).read_text())
        config["contexts"][0]["context"]["namespace"] = NAMESPACE
        file = self.folder / f"{account}.kubeconfig"
        file.write_text(json.dumps(config))
        empty = self.folder / "empty"
        empty.mkdir(exist_ok=True)
        folders = ("APP_CONF_PATH", "PLUGINSOCKFILEPATH", "SSH_DATA_PATH", "TLS_DATA_PATH")
        variables = {
            "KUBECONFIG": str(file),
            "ARGOCD_BINARY_NAME": component,
            "ARGOCD_FAKE_IN_CLUSTER": "true",
            "ARGOCD_GPG_ENABLED": "false",
            "ARGOCD_LOG_FORMAT": "text",
            "ARGOCD_ASK_PASS_SOCK": str(self.folder / "ask.sock"),
            **{f"ARGOCD_{name}": str(empty) for name in folders},
        }
        self._launch(account, [*wrapper, self._programs["argocd"], *flags], variables)

    def _launch(self, name, command, variables):
        home = self.folder / name
        home.mkdir()
        env = {**self._build_environment(home), **variables}
        processes.start(
            self.cluster.paths.run / name, command, env=env, output=self._get_log(name), cwd=home
        )

    def _build_environment(self, home):
        search = os.pathsep.join([str(self._programs["argocd"].parent), os.environ["PATH"]])
        return {"PATH": search, "HOME": str(home), "TMPDIR": str(home)}

    def _get_log(self, name) -> Path:
        return self.cluster.paths.logs / f"{name}.log"

    def _wait_for_port(self, name, port):
        def is_open():
            with socket.socket() as probe:
                return probe.connect_ex(("127.0.0.1", port)) == 0

        waiting.until(
            is_open,
            f"{name} was to listen",
            timeout=PATIENCE,
            explain=lambda: format_file_tail(self._get_log(name)),
            give_up=lambda: not processes.is_alive(self.cluster.paths.run / name),
        )

    # --- Using it ---

    def run(self, user, *arguments):
        """Runs the CLI. Alice's requests reach Kubernetes as argocd-server's."""
        server = f"--server=127.0.0.1:{self._servers[user]}"
        return subprocess.run(
            [self._programs["argocd"], server, "--plaintext", *arguments],
            env=self._build_environment(self.folder),
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            timeout=PATIENCE,
            check=False,
        )

    def create_repository(self, name):
        return Repository(self.folder / "git" / name)

    def read(self, name):
        return self.cluster.api.get(get_url(name))

    def refresh(self, name):
        """Makes Argo CD read Git now, and waits until it has."""
        key = "argocd.argoproj.io/refresh"
        self.cluster.api.patch(get_url(name), {"metadata": {"annotations": {key: "hard"}}})
        self.wait(name, "refresh", lambda app: key not in app["metadata"].get("annotations", {}))

    def wait(self, name, what, holds):
        """Waits until the condition holds for the Application."""
        self.wait_until(f"{name} was to {what}", lambda: holds(self.read(name)), name)

    def wait_until(self, what, condition, application=""):
        def explain():
            found = self.cluster.api.request("GET", get_url(application)).body
            status = {**found.get("status", {}), "resources": None, "history": None}
            return f"{str(status)[:3000]}\n{format_file_tail(self._get_log(CONTROLLER))}"

        waiting.until(condition, what, timeout=PATIENCE, pause=0.2, explain=explain)

    def wait_for_operation(self, name):
        """Waits until the requested operation has ended, and asserts that it succeeded."""
        self.wait(name, "finish its operation", lambda app: "operation" not in app)
        state = get_state(self.read(name))
        assert state["phase"] == "Succeeded", state["message"]

    def wait_until_synced(self, name):
        def is_synced(app):
            status = app.get("status", {}).get("sync", {}).get("status")
            return status == "Synced" and "operation" not in app

        self.wait(name, "be synced", is_synced)


def get_url(name):
    return f"{ROOT}/applications/{name}"


def get_state(application):
    return application.get("status", {}).get("operationState", {})
