"""A running cluster with Countersign: its users, processes and logs, and ways to inject faults."""

import contextlib
import os
import signal
import subprocess
import sys
import tempfile
from collections.abc import Iterator, Mapping, Sequence
from functools import cached_property
from pathlib import Path
from typing import Any, Self
from urllib.parse import urlsplit

from countersign.operator.leader_election import LeaseLostError
from tests.controlplane import (
    binaries,
    chart,
    jsonlines,
    kubeconfig,
    people,
    ports,
    processes,
    state,
    up,
)
from tests.controlplane.api import Api, path
from tests.controlplane.apiproxy import ApiProxy
from tests.controlplane.authorization import Authorization
from tests.controlplane.errors import HarnessError
from tests.controlplane.extra import ExtraProcess
from tests.controlplane.files import write_atomically, write_json
from tests.controlplane.kindbackend import KindBackend
from tests.controlplane.localbackend import LocalBackend
from tests.controlplane.paths import ROOT, Layout
from tests.controlplane.people import AccountFactory, Key
from tests.controlplane.progress import Progress
from tests.support.authenticator import SoftwareAuthenticator


class RunningCluster:
    """One running cluster on which Countersign is enforcing.

    Users are named after their kubeconfig: `admin`; the humans `alice` (cluster-admin, the
    sponsor), `bob` and `carol` (reviewers); the agents `kiro` (the chart's agent role) and `rogue`
    (cluster-admin); and those that `new_human` and similar methods return.
    """

    def __init__(
        self, layout: Layout, kind: state.Kind, backend: LocalBackend | KindBackend
    ) -> None:
        self.paths = layout
        self.kind = kind
        self._backend = backend
        self._apis: dict[str, Api] = {}

    @classmethod
    def up(
        cls,
        kind: str | None = None,
        *,
        progress: Progress | None = None,
        layout: Layout | None = None,
        values: Mapping[str, Any] = chart.ON_APPROVAL,
    ) -> Self:
        """Starts the cluster, or attaches to the one that is running.

        If `kind` is None, it comes from CLUSTER, and defaults to `local`.
        """
        layout = layout or Layout.from_environment()
        wanted = state.parse_cluster_kind(kind or os.environ.get("CLUSTER") or "local")
        backend = up.up(layout, wanted, progress or Progress(sys.stderr), values=values)
        return cls(layout, wanted, backend)

    @classmethod
    def current(cls, layout: Layout | None = None) -> Self:
        """Attaches to the cluster that is running."""
        layout = layout or Layout.from_environment()
        known = state.load_or_fail(layout)
        quiet = Progress(quiet=True)
        if known.kind == "local":
            return cls(
                layout,
                known.kind,
                LocalBackend(
                    layout, known, binaries.ensure_programs(binaries.LOCAL_CLUSTER, quiet)
                ),
            )
        return cls(
            layout,
            known.kind,
            KindBackend(layout, known, binaries.ensure_programs(binaries.KIND_CLUSTER, quiet)),
        )

    def close(self) -> None:
        """Closes connections; the cluster stays up."""
        while self._apis:
            self._apis.popitem()[1].close()

    def down(self, progress: Progress | None = None) -> None:
        self.close()
        up.down(self.paths, progress or Progress(sys.stderr))

    @property
    def is_local(self) -> bool:
        return self.kind == "local"

    @property
    def name(self) -> str:
        """The cluster's name in Countersign's messages, from the chart value `clusterName`."""
        return str(chart.load_installed_values(self.paths)["clusterName"])

    @cached_property
    def uid(self) -> str:
        """The cluster's identity, which is the UID of kube-system."""
        return str(self.api.get(path("namespaces", "kube-system"))["metadata"]["uid"])

    # --- Calling the API server ---

    def kubectl(
        self, user: str, *arguments: str, stdin: str | None = None, timeout: float = 90
    ) -> subprocess.CompletedProcess[str]:
        """Runs the real kubectl as a user. The caller checks its exit code.

        Raises: HarnessError: no user of that name has a kubeconfig. subprocess.TimeoutExpired:
        kubectl did not finish in time.
        """
        file = self.paths.user(user)
        if not file.exists():
            raise HarnessError(
                f"there is no user {user!r} ({file}): make one with new_human, new_agent or new_service_account"
            )
        command: list[str | Path] = [self.paths.bin / "kubectl", "--kubeconfig", file, *arguments]
        given: dict[str, Any] = {"stdin": subprocess.DEVNULL} if stdin is None else {"input": stdin}
        # Use a discovery cache for this cluster only, so that kubectl does not confuse it with
        # another cluster on the same port.
        env = {
            "PATH": os.environ["PATH"],
            "HOME": str(self.paths.state),
            "KUBECACHEDIR": str(self.paths.state / "kubecache"),
        }
        return subprocess.run(
            command, capture_output=True, text=True, timeout=timeout, check=False, env=env, **given
        )

    @property
    def api(self) -> Api:
        """The raw API client of the admin."""
        return self.api_as("admin")

    def api_as(self, user: str) -> Api:
        if user not in self._apis:
            self._apis[user] = Api(kubeconfig.load(self.paths.user(user)))
        return self._apis[user]

    # --- Countersign's processes --------------------------------------------------------------

    def stop_webhook(self) -> None:
        self._backend.stop("webhook")

    def start_webhook(self, **env: str) -> None:
        """Starts the webhook, and waits until it is ready. `env` overrides its environment
        variables (local only).
        """
        self._backend.start("webhook", env)

    def restart_webhook(self) -> None:
        self._backend.restart("webhook")

    def stop_operator(self) -> None:
        self._backend.stop("operator")

    def start_operator(self, **env: str) -> None:
        self._backend.start("operator", env)

    def restart_operator(self) -> None:
        self._backend.restart("operator")

    def restart_api_server(self) -> None:
        self._backend.restart_api_server()

    def stop_api_server(self) -> None:
        """Local only."""
        self._backend.stop_api_server()

    def start_api_server(self) -> None:
        """Local only."""
        self._backend.start_api_server()

    def reconfigure(self, **values: Any) -> None:
        """Runs `helm upgrade` with these values merged over the current ones, restarts both
        processes, and waits until Countersign is enforcing again.
        """
        self._upgrade(chart.merge_values(chart.load_installed_values(self.paths), values))

    def reset_values(self) -> None:
        """Reverts the values that `reconfigure` set."""
        self._upgrade(chart.merge_values(self._backend.base_values, chart.ON_APPROVAL))

    def _upgrade(self, values: Mapping[str, Any]) -> None:
        self._backend.upgrade(self.api, values)
        self.wait_in_force()

    def wait_in_force(self, timeout: float = chart.IN_FORCE_WITHIN) -> None:
        """Waits until the webhook is registered, and denies kiro's and rogue's dry-run deletions of
        the namespace `agents`.
        """
        for agent in people.AGENT_ROLES:
            chart.wait_in_force(self.api, self.api_as(agent), timeout=timeout)

    # --- the authorizer -----------------------------------------------------------------------

    @property
    def authorization(self) -> Authorization:
        """The API server's authorization configuration."""
        return Authorization(self.api, self.paths.authorization)

    def add_authorizer(self, **values: Any) -> None:
        """Makes the API server consult Countersign's authorizer before RBAC, and also sets
        `values`.

        The authorizer restricts an agent that is created later only once
        `authorization.deliver(naming=…)` has returned.
        """
        self.reconfigure(
            authorizer={"enabled": True, "folder": self._backend.authorization_folder}, **values
        )
        self.authorization.deliver()

    def remove_authorizer(self) -> None:
        self.authorization.clear()
        self.reconfigure(authorizer={"enabled": False})

    @contextlib.contextmanager
    def with_authorizer(self) -> Iterator[Authorization]:
        """Calls `add_authorizer`, and removes the authorizer at the end of the `with` block."""
        try:
            self.add_authorizer()
            yield self.authorization
        finally:
            self.remove_authorizer()

    # --- the static manifest (local only) -----------------------------------------------------

    def add_static_manifest(self) -> None:
        """Makes the API server load the chart's two static manifest files, as
        docs/security/static-manifest.md describes.
        """
        folder = self.paths.state / "policies"
        self.reconfigure(staticManifest={"enabled": True, "folder": str(folder)})
        made = self.api.get(
            path("configmaps", "countersign-static-manifest", namespace=chart.NAMESPACE)
        )
        for name, text in made["data"].items():
            write_atomically(folder / name, text)
        # This gate is on by default from Kubernetes 1.37.
        gate = "ManifestBasedAdmissionControlConfig=true"
        self._restart_api_server_with(
            {"admission-control-config-file": str(folder / "admission.conf"), "feature-gates": gate}
        )

    def remove_static_manifest(self) -> None:
        self._restart_api_server_with({})

    def _restart_api_server_with(self, flags: Mapping[str, str]) -> None:
        write_json(self._require_local_backend("a flag of the API server").plane.flags_file, flags)
        self.restart_api_server()
        self.wait_in_force()

    # --- Logs ---

    def decisions(self) -> list[dict[str, Any]]:
        """Returns `records` without those in `attempts`.

        Not all of them have a `decision`: the record of a process's start, for example, has none.
        """
        return [each for each in self.records() if "attempted" not in each]

    def attempts(self) -> list[dict[str, Any]]:
        """Returns the records of writes that needed no decision."""
        return [each for each in self.records() if "attempted" in each]

    def records(self) -> list[dict[str, Any]]:
        """Returns the whole decision log of all replicas, including what earlier tests caused."""
        self._backend.collect_logs()
        return jsonlines.read(self.paths.decisions_log)

    def audit(self, containing: str = "") -> list[dict[str, Any]]:
        """Returns the API server's audit events for completed requests.

        A long suite writes hundreds of megabytes, so name a text that the wanted events contain.
        """
        self._backend.collect_logs()
        return [
            event
            for event in jsonlines.read(self.paths.audit_log, containing)
            if event["stage"] == "ResponseComplete"
        ]

    def collect_logs(self) -> None:
        """Updates the files in `.cluster/logs/`. Only kind needs this, since local logs are always
        current.
        """
        self._backend.collect_logs()

    def log(self, name: str) -> str:
        """Returns the log of webhook, operator, kube-apiserver, kube-controller-manager or etcd."""
        self._backend.collect_logs()
        return (self.paths.logs / f"{name}.log").read_text(errors="replace")

    def count_lost_leases(self) -> int:
        """Returns how often the operator has logged that it lost its Lease."""
        return self.log("operator").count(f"{LeaseLostError.__name__}: ")

    def webhook_metrics(self) -> str:
        return self._backend.metrics("webhook")

    def operator_metrics(self) -> str:
        return self._backend.metrics("operator")

    # --- people, agents, keys -----------------------------------------------------------------

    @property
    def _people(self) -> AccountFactory:
        return AccountFactory(self.paths, self.api, self._backend.server, self._backend.authority)

    def new_human(
        self, username: str, groups: Sequence[str] = (), role: str | None = None, *, name: str = ""
    ) -> str:
        """Creates a user with a client certificate, and binds it to a ClusterRole if one is named.

        Returns the user's name, which by default is the part before the `@`.
        """
        name = name or username.partition("@")[0]
        self._people.human(name, username, groups, role)
        return name

    def new_service_account(self, name: str, role: str | None = None, *, namespace: str) -> str:
        """Creates a ServiceAccount that is not an agent, with a token for 24 hours.

        Its namespace is created if it is missing.
        """
        people.create_namespace(self.api, namespace)
        self._people.account(name, namespace, role)
        self._drop_cached_connection(name)
        return name

    def new_agent(
        self,
        name: str,
        role: str | None = people.AGENT_ROLE,
        *,
        sponsors: Sequence[str] = people.SPONSORS,
    ) -> str:
        """Creates a ServiceAccount with a token, and its AgentIdentity.

        Waits until its deletions require approval.
        """
        # Register the agent first, as docs/security/further-limits.md advises. Otherwise the operator also compiles
        # policies for a privileged ServiceAccount that is not an agent.
        people.create_if_absent(
            self.api, path("agentidentities"), people.identity(name, sponsors=sponsors)
        )
        self.new_service_account(name, role, namespace=people.AGENTS)
        chart.wait_until_approval_required(self.api_as(name), role)
        return name

    def create_process_user(self, process: chart.Process) -> str:
        """Returns a user with the ServiceAccount token of one of our processes, as an intruder in
        its pod would have.
        """
        return self.new_service_account(f"countersign-{process}", namespace=chart.NAMESPACE)

    def _drop_cached_connection(self, user: str) -> None:
        """Call this when a user's credentials change, because an open connection would keep using
        the old ones.
        """
        if user in self._apis:
            self._apis.pop(user).close()

    def new_key(self, name: str, type: str = "ed25519", bits: int | None = None) -> Path:  # noqa: A002 -- ssh-keygen's word for it
        """Creates a key pair without a passphrase in `.cluster/ssh/`, with ssh-keygen. The `.pub`
        file is beside the private key.
        """
        return people.new_key(self.paths.ssh / name, type, bits)

    def reviewer(
        self,
        name: str,
        usernames: Sequence[str],
        keys: Mapping[str, Key],
        teams: Sequence[str] = (),
    ) -> dict[str, Any]:
        """A Reviewer's manifest."""
        return people.reviewer(name, usernames, keys, teams)

    def identity(
        self,
        name: str,
        subjects: Sequence[Mapping[str, Any]] = (),
        sponsors: Sequence[str] = people.SPONSORS,
    ) -> dict[str, Any]:
        """An AgentIdentity's manifest."""
        return people.identity(name, subjects, sponsors)

    def signature(self, key: Key | str, text: str, namespace: str = people.APPROVE) -> str:
        """Signs the text with ssh-keygen, and returns an armored SSHSIG. A key given by name is the
        one in `.cluster/ssh/`.
        """
        if isinstance(key, SoftwareAuthenticator):
            return key.sign(text.encode(), namespace)
        file = self.paths.ssh / key if isinstance(key, str) else key
        with tempfile.TemporaryDirectory() as folder:
            return people.sign(file, text, namespace, Path(folder))

    # --- Fault injection (local only) ---

    def load_image(self, image: str) -> None:
        """Copies an image from Docker into the nodes."""
        if isinstance(self._backend, LocalBackend):
            raise HarnessError("only a cluster with nodes can run an image: CLUSTER=kind")
        self._backend.load_image(image)

    def _require_local_backend(self, what: str) -> LocalBackend:
        if isinstance(self._backend, LocalBackend):
            return self._backend
        raise HarnessError(f"{what} needs a process of the local cluster: CLUSTER=local")

    def operator_paused(self) -> contextlib.AbstractContextManager[None]:
        """After eight seconds, the operator may have lost its Lease, and then restarts."""
        return self.paused("operator")

    @contextlib.contextmanager
    def paused(self, name: str) -> Iterator[None]:
        self._require_local_backend(f"pausing the {name}")
        record = self.paths.run / name
        process = processes.read_pid_file(record)
        if process is None or not processes.is_alive(record):
            raise HarnessError(f"no {name} runs, so none can be paused")
        os.kill(process.pid, signal.SIGSTOP)
        try:
            yield
        finally:
            os.kill(process.pid, signal.SIGCONT)

    def revive_operator(self) -> None:
        """Waits until the operator renews its Lease again, and starts it if it has exited."""
        self._require_local_backend("reviving the operator").revive_operator()

    def relaunch_operator(self) -> None:
        """Starts the operator if it has exited. Unlike `revive_operator`, it waits for nothing."""
        self._require_local_backend("relaunching the operator").launch("operator")

    def api_proxy(self) -> ApiProxy:
        """Returns a proxy in front of the API server that can be frozen. Use it as a context
        manager.
        """
        backend = self._require_local_backend("a proxy before the API server")
        pair = backend.authority.server(["localhost"], ["127.0.0.1"])
        return ApiProxy(backend.plane.url, backend.server.authority, pair)

    def extra_webhook(self, **env: str) -> ExtraProcess:
        """Starts a second webhook process, and waits until it is ready. Use it as a context
        manager.

        It is not registered with the API server, so call it with `review`.
        """
        backend = self._require_local_backend("a second webhook process")
        [port] = ports.choose_free_ports(1)
        return self._start_extra_process(
            "webhook", f"https://127.0.0.1:{port}", backend.environment("webhook", port) | env
        )

    def page(self, host: str) -> ExtraProcess:
        """Starts the web UI, and waits until it is ready. Use it as a context manager.

        Its `local` address serves what `kubectl port-forward` would.
        """
        backend = self._require_local_backend("the page")
        write_atomically(
            self.paths.tokens / "page",
            people.request_token(self.api, chart.NAMESPACE, "countersign-page"),
        )
        [port, local] = ports.choose_free_ports(2)
        env = backend.environment("webhook", port)
        env |= {"COUNTERSIGN_PAGE_HOST": host, "COUNTERSIGN_PAGE_LOCAL": f"127.0.0.1:{local}"}
        page = self._start_extra_process(
            "serve-page",
            f"http://127.0.0.1:{port}",
            env | {"COUNTERSIGN_TOKEN_FILE": str(self.paths.tokens / "page")},
        )
        page.local = f"http://127.0.0.1:{local}"
        return page

    def _start_extra_process(self, command: str, base: str, env: Mapping[str, str]) -> ExtraProcess:
        name = f"{command}-{urlsplit(base).port}"
        record, output, errors = (
            self.paths.run / name,
            self.paths.logs / f"{name}.jsonl",
            self.paths.logs / f"{name}.log",
        )
        processes.start(
            record,
            [sys.executable, "-m", "countersign", command],
            env=env,
            output=output,
            errors=errors,
            cwd=ROOT,
        )
        extra = ExtraProcess(base, record, output, errors)
        try:
            extra.wait_ready()
        except BaseException:
            extra.stop()
            raise
        return extra
