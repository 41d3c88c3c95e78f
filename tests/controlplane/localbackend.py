"""The local backend: the control plane and Countersign's two processes run as plain processes.
Countersign's use the credentials of their ServiceAccounts.
"""

import json
import os
import re
import sys
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any, Self

import httpx

from tests.controlplane import (
    binaries,
    chart,
    kubeconfig,
    people,
    ports,
    processes,
    source,
    state,
    waiting,
)
from tests.controlplane.api import Api, path
from tests.controlplane.chart import NAMESPACE, Process
from tests.controlplane.errors import format_file_tail
from tests.controlplane.files import create_symlinks, write_atomically
from tests.controlplane.localplane import COMPONENTS, LocalControlPlane
from tests.controlplane.paths import ROOT, Layout
from tests.controlplane.pki import Authority
from tests.controlplane.progress import Progress

CLUSTER_NAME = "local"
PROCESS_READY_WITHIN = 60.0

# The variables that each process never reads. Changing one of them does not restart that process,
# which saves seconds.
UNREAD: Mapping[Process, frozenset[str]] = {
    "operator": frozenset(
        {f"COUNTERSIGN_{name}" for name in ("REQUEST_TTL", "MAX_OPEN_REQUESTS", "GLASS_AHEAD")}
    ),
    "webhook": frozenset(
        {
            f"COUNTERSIGN_{name}"
            for name in (
                "KEEP_ENDED",
                "OWN_CERTIFICATE",
                "POLICY_JAIL",
                "SPLIT_WEBHOOKS",
                "LOCKDOWN_AFTER_TAMPERING",
            )
        }
    ),
}


class LocalBackend:
    """KindBackend has the same methods.

    On failure, each method raises HarnessError with the last lines of the relevant log.
    """

    def __init__(self, layout: Layout, known: state.State, tools: Mapping[str, Path]) -> None:
        self._layout = layout
        self._state = known
        self._tools = tools
        self.plane = LocalControlPlane(layout, known.ports, tools)
        self._operator_ran = False

    @classmethod
    def prepare(cls, layout: Layout, known: state.State | None, progress: Progress) -> Self:
        tools = binaries.ensure_programs(binaries.LOCAL_CLUSTER, progress)
        progress.say(f"  {binaries.describe_version_and_source(tools)}")
        if known is None:
            chosen = dict(zip(state.PORTS, ports.choose_free_ports(len(state.PORTS)), strict=True))
            known = state.State("local", ports=chosen)
        layout.make()
        create_symlinks(layout.bin, {name: tools[name] for name in ("kubectl", "helm")})
        state.save(layout, replace(known, ready=False))
        return cls(layout, known, tools)

    @property
    def server(self) -> kubeconfig.Server:
        return self.plane.server

    @property
    def authority(self) -> Authority:
        return self.plane.authority()

    @property
    def base_values(self) -> dict[str, Any]:
        return {
            "clusterName": CLUSTER_NAME,
            "outOfCluster": {"url": self.webhook_url},
            **chart.ROOMY,
        }

    @property
    def webhook_url(self) -> str:
        return f"https://127.0.0.1:{self._state.ports['webhook']}/validate"

    @property
    def authorization_folder(self) -> str:
        return str(self._layout.authorization)

    # --- the control plane --------------------------------------------------------------------

    def begin_installation(self) -> None:
        """The local backend has nothing to build."""

    def start_plane(self, progress: Progress) -> None:
        with progress.step("certificates"):
            self.plane.make_certificates()
        with progress.step("etcd and kube-apiserver"):
            self.plane.start("etcd")
            self.plane.start("kube-apiserver")
            self.plane.wait_ready()
        with progress.step("kube-controller-manager"):
            self.plane.start("kube-controller-manager")

    def restart_api_server(self) -> None:
        self.stop_api_server()
        self.start_api_server()

    def stop_api_server(self) -> None:
        self._operator_ran = processes.is_alive(self._layout.run / "operator")
        self.plane.stop("kube-apiserver")

    def start_api_server(self) -> None:
        self.plane.start("kube-apiserver")
        self.plane.wait_ready()
        # The controller manager exits if the API server is down while it starts.
        self.plane.start("kube-controller-manager")
        if self._operator_ran:
            self.revive_operator()

    def revive_operator(self) -> None:
        """Waits until the operator renews its Lease again, and starts it if it has exited."""
        record = self._layout.run / "operator"
        with Api(kubeconfig.load(self._layout.kubeconfig)) as admin:

            def renewed() -> str:
                lease = admin.request(
                    "GET", path("leases", "countersign-operator", namespace=NAMESPACE)
                )
                return str(lease.body.get("spec", {}).get("renewTime", ""))

            before = renewed()
            waiting.until(
                lambda: not processes.is_alive(record) or renewed() not in ("", before),
                "the operator was to renew its Lease, or to end",
                timeout=PROCESS_READY_WITHIN,
            )
        self.start("operator", {})

    def tear_down(self, progress: Progress) -> None:
        """Stops all recorded processes, each before the processes that it depends on."""
        order = [*chart.PROCESSES, *reversed(COMPONENTS)]
        others = sorted(
            record.name for record in self._layout.run.glob("*") if record.name not in order
        )
        for name in [*others, *order]:
            if processes.is_alive(self._layout.run / name):
                with progress.step(f"stopping {name}"):
                    if name in COMPONENTS:
                        self.plane.stop(name)
                    else:
                        processes.stop(self._layout.run / name)

    # --- Countersign --------------------------------------------------------------------------

    def install(self, admin: Api, values: Mapping[str, Any], progress: Progress) -> None:
        with progress.step("installing the chart"):
            chart.install(self._layout, self._tools["helm"], values)
        with progress.step("Countersign's operator and webhook"):
            for process in chart.PROCESSES:
                write_atomically(
                    self.token_file(process),
                    people.request_token(admin, NAMESPACE, f"countersign-{process}"),
                )
            self._roll_out()

    def upgrade(self, admin: Api, values: Mapping[str, Any]) -> None:
        del admin
        chart.install(self._layout, self._tools["helm"], values)
        self._roll_out()

    def _roll_out(self) -> None:
        """Restarts only the processes whose code or settings have changed, as a Deployment would."""
        for process in chart.PROCESSES:
            made_of = self._compute_fingerprint(
                process, self.environment(process, self._state.ports[process])
            )
            if (
                not self._get_fingerprint_file(process).exists()
                or self._get_fingerprint_file(process).read_text() != made_of
            ):
                self.stop(process)
            self.launch(process)
        for process in chart.PROCESSES:
            self._wait_ready(process)

    def token_file(self, process: Process) -> Path:
        return self._layout.tokens / process

    def environment(self, process: Process, port: int) -> dict[str, str]:
        """Returns the environment variables of the chart's pods, with local paths and addresses.

        The chart names each variable after its value: requestTTL becomes REQUEST_TTL.
        """
        values = chart.load_installed_values(self._layout)
        env = {
            name: os.environ[name]
            for name in ("PATH", "HOME", "LANG", "TMPDIR")
            if name in os.environ
        }
        for name, value in values.items():
            if isinstance(value, str | int):
                variable = re.sub("(?<=[a-z])(?=[A-Z])", "_", name).upper()
                env[f"COUNTERSIGN_{variable}"] = (
                    str(value).lower() if isinstance(value, bool) else str(value)
                )
        env |= {
            "COUNTERSIGN_API_SERVER": self.plane.url,
            "COUNTERSIGN_API_CA_FILE": str(self.plane.ca_file),
            "COUNTERSIGN_TOKEN_FILE": str(self.token_file(process)),
            "COUNTERSIGN_NAMESPACE": NAMESPACE,
            "COUNTERSIGN_EXEMPT_FINALIZERS": ",".join(values.get("exemptFinalizers", ())),
            "COUNTERSIGN_LISTEN": f"127.0.0.1:{port}",
            "COUNTERSIGN_REPLICA": f"{process}-{port}",
            # There is no load balancer here, so a process can exit without draining.
            "COUNTERSIGN_DRAIN": "0s",
            "COUNTERSIGN_WEBHOOK_URL": self.webhook_url,
            "COUNTERSIGN_CERTIFICATE_EVERY": "1s",
            # The processes trust only the cluster's CA. aiohttp reads this file on import, and the
            # system's CA bundle is large.
            "SSL_CERT_FILE": str(self.plane.ca_file),
            "MALLOC_MMAP_THRESHOLD_": "65536",  # As in deploy/Dockerfile.
        }
        if process == "webhook" and (client := values.get("apiServerClient", {})).get("ca"):
            env |= {
                "COUNTERSIGN_CLIENT_CA": client["ca"],
                "COUNTERSIGN_CLIENT_NAMES": ",".join(client["commonNames"]),
            }
        if host := values.get("page", {}).get("host"):
            env["COUNTERSIGN_PAGE_HOST"] = host
        chosen = values.get("authorizer", {})
        env["COUNTERSIGN_AUTHORIZER"] = "true" if chosen.get("enabled") else "false"
        env["COUNTERSIGN_AUTHORIZER_FOLDER"] = chosen.get("folder", self.authorization_folder)
        jailed = {"always": True, "never": False}.get(
            values.get("policyJail", "profile"), values.get("profile") == "hardened"
        )
        history = values.get("history", {})
        env["COUNTERSIGN_HISTORY"] = str(history.get("enabled", True)).lower()
        env["COUNTERSIGN_HISTORY_SECRETS"] = str(history.get("secrets", True)).lower()
        env["COUNTERSIGN_HISTORY_FAILURE_POLICY"] = history.get("failurePolicy", "Ignore")
        env["COUNTERSIGN_HISTORY_MIB"] = str(history.get("sizeMiB", 128))
        env["COUNTERSIGN_HISTORY_MAX_ENTRIES"] = str(history.get("maxEntries", 20_000))
        log = values.get("decisionLog", {})
        env["COUNTERSIGN_STORED_LOG"] = str(log.get("stored", True)).lower()
        env["COUNTERSIGN_STORED_LOG_MIB"] = str(log.get("sizeMiB", 16))
        env["COUNTERSIGN_DELETION_TRIGGERS"] = json.dumps(values.get("deletionTriggers", []))
        env["COUNTERSIGN_POLICY_JAIL"] = "true" if jailed else "false"
        return env

    def launch(self, process: Process, env: Mapping[str, str] | None = None) -> None:
        """Starts the process unless it is running, and does not wait for it."""
        record = self._layout.run / process
        if processes.is_alive(record):
            return
        logs = self._layout.logs
        environment = self.environment(process, self._state.ports[process]) | dict(env or {})
        if process == "webhook":
            command = [sys.executable, "-m", "countersign", "webhook"]
            output = self._layout.decisions_log
        else:
            command = [sys.executable, "-m", "tests.controlplane.restarting_operator"]
            output = logs / "operator-records.jsonl"
        write_atomically(
            self._get_fingerprint_file(process), self._compute_fingerprint(process, environment)
        )
        processes.start(
            record,
            command,
            env=environment,
            output=output,
            errors=logs / f"{process}.log",
            cwd=ROOT,
        )

    def _get_fingerprint_file(self, process: Process) -> Path:
        return self._layout.run / f"{process}.recipe"

    def _compute_fingerprint(self, process: Process, env: Mapping[str, str]) -> str:
        """Identifies the code and the settings with which the process runs."""
        read = {
            name: value
            for name, value in env.items()
            if name.startswith("COUNTERSIGN_") and name not in UNREAD[process]
        }
        return source.compute_source_digest([source.PACKAGE], json.dumps(read, sort_keys=True))

    def start(self, process: Process, env: Mapping[str, str]) -> None:
        self.launch(process, env)
        self._wait_ready(process)

    def stop(self, process: Process) -> None:
        processes.stop(self._layout.run / process)

    def restart(self, process: Process) -> None:
        self.stop(process)
        self.start(process, {})

    def _get_base_url(self, process: Process) -> str:
        return f"{'https' if process == 'webhook' else 'http'}://127.0.0.1:{self._state.ports[process]}"

    def _wait_ready(self, process: Process) -> None:
        log = self._layout.logs / f"{process}.log"
        record = self._layout.run / process
        waiting.until(
            lambda: is_ready(self._get_base_url(process)),
            f"Countersign's {process} was to become ready",
            timeout=PROCESS_READY_WITHIN,
            explain=lambda: format_file_tail(log),
            give_up=lambda: not processes.is_alive(record),
        )

    # --- Logs and metrics ---

    def collect_logs(self) -> None:
        """Local logs are already in the log folder."""

    def metrics(self, process: Process) -> str:
        return fetch(f"{self._get_base_url(process)}/metrics")


def fetch(url: str) -> str:
    """Fetches a URL from one of our own processes on loopback, without verifying its certificate.

    Raises: httpx.HTTPError
    """
    return httpx.get(url, verify=False, timeout=10, trust_env=False).raise_for_status().text


def is_ready(base: str) -> bool:
    try:
        fetch(f"{base}/readyz")
    except httpx.HTTPError:
        return False
    return True
