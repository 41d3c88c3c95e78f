"""Installs Countersign's chart with Helm, as a user would."""

import json
import os
import subprocess
from collections.abc import Mapping
from pathlib import Path
from typing import Any, Literal

import httpx
import yaml

from tests.controlplane import kubeconfig, waiting
from tests.controlplane.api import Api, path
from tests.controlplane.errors import HarnessError, format_last_lines
from tests.controlplane.files import write_json
from tests.controlplane.paths import ROOT, Layout
from tests.controlplane.people import ADMIN_ROLE, AGENT_ROLE, AGENTS, create_if_absent

RELEASE = NAMESPACE = "countersign"
CHART = ROOT / "charts" / "countersign"
CONFIGURATION = "countersign"
Process = Literal["webhook", "operator"]
PROCESSES: tuple[Process, ...] = ("operator", "webhook")
IN_FORCE_WITHIN = 60.0
# The suites open hundreds of change requests as the same few agents.
ROOMY: Mapping[str, Any] = {"maxOpenRequests": 1000}
# Most tests turn `Always` on for an environment of their own, and expect it to be off elsewhere.
ON_APPROVAL: Mapping[str, Any] = {
    "default": {"recordDeletions": "OnApproval", "retainVolumes": "OnApproval"}
}


def merge_values(base: Mapping[str, Any], over: Mapping[str, Any]) -> dict[str, Any]:
    """Merges values as Helm does: maps are merged, and everything else is replaced."""
    result = dict(base)
    for key, value in over.items():
        below = result.get(key)
        result[key] = (
            merge_values(below, value)
            if isinstance(below, Mapping) and isinstance(value, Mapping)
            else value
        )
    return result


def load_installed_values(layout: Layout) -> dict[str, Any]:
    """Returns the values of the last installation, or no values before the first."""
    try:
        read: dict[str, Any] = json.loads(layout.values_file.read_text())
    except FileNotFoundError:
        return {}
    return read


def run_helm(
    helm: Path,
    layout: Layout,
    user: str,
    *arguments: str | Path,
    values: Mapping[str, Any] | None = None,
    timeout: float = 300,
) -> subprocess.CompletedProcess[str]:
    """Runs helm, and passes `values` on stdin."""
    homes = {
        f"HELM_{name}_HOME": str(layout.state / "helm") for name in ("CACHE", "CONFIG", "DATA")
    }
    given = [] if values is None else ["--values", "-"]
    return subprocess.run(
        [helm, *arguments, "--kubeconfig", layout.user(user), *given],
        input="" if values is None else json.dumps(values),
        capture_output=True,
        text=True,
        check=False,
        # helm exits within a second, so it needs no garbage collection.
        env={"PATH": os.environ["PATH"], "HOME": str(layout.state), "GOGC": "off", **homes},
        timeout=timeout,
    )


def install(layout: Layout, helm: Path, wanted: Mapping[str, Any]) -> None:
    """Runs `helm upgrade --install` with these values, and saves them.

    Raises: HarnessError: helm failed; the message has its last lines.
    """
    _delete_interrupted_releases(layout)
    write_json(layout.values_file, wanted)
    arguments = (
        "upgrade",
        "--install",
        RELEASE,
        CHART,
        "--namespace",
        NAMESPACE,
        "--create-namespace",
    )
    answer = run_helm(helm, layout, "admin", *arguments, values=wanted)
    if answer.returncode != 0:
        raise HarnessError(
            f"helm upgrade --install {RELEASE} failed:\n{format_last_lines(answer.stdout + answer.stderr)}"
        )


def install_crds(admin: Api) -> None:
    """Creates our CRDs, as Helm would. Existing ones are left unchanged."""
    bodies = [yaml.safe_load(file.read_text()) for file in (CHART / "crds").iterdir()]
    for body in bodies:
        create_if_absent(admin, path("customresourcedefinitions"), body)
    served = [path(body["spec"]["names"]["plural"]) for body in bodies]
    waiting.until(
        lambda: all(admin.request("GET", url).ok for url in served), "our kinds were to be served"
    )


def _delete_interrupted_releases(layout: Layout) -> None:
    """Helm cannot continue after an installation that was killed halfway. Without that release's
    Secret, it starts again and adopts the existing objects.
    """
    secrets = path("secrets", namespace=NAMESPACE)
    with Api(kubeconfig.load(layout.kubeconfig)) as admin:
        for secret in admin.list(
            secrets,
            labelSelector=f"owner=helm,name={RELEASE},status in (pending-install,pending-upgrade)",
        ):
            admin.delete(f"{secrets}/{secret['metadata']['name']}")


def wait_in_force(
    admin: Api, agent: Api, *, timeout: float = IN_FORCE_WITHIN, is_audit: bool = False
) -> None:
    """Waits until the webhook is fully registered, and denies an agent's deletion. With
    `is_audit`, it is enough that the webhook would deny it.

    The probe is a dry run on the agents' own namespace, so it leaves nothing behind, and would
    delete nothing if it were allowed.

    Raises: StartFailed: the message says what is missing.
    """
    waiting.until_no_obstacle(
        lambda: (
            _describe_missing_registration(admin)
            or _describe_missing_protection(agent, is_audit=is_audit)
        ),
        "Countersign was to come into force",
        timeout=timeout,
    )


def wait_labelled(agent: Api) -> None:
    """Waits until an agent's objects get their label, which may start a second after the denials.

    Raises: StartFailed
    """
    probe = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "label-probe"}}

    def obstacle() -> str:
        answer = agent.request("POST", path("namespaces"), probe, {"dryRun": "All"})
        labels = answer.body["metadata"].get("labels", {}) if answer.ok else {}
        return "" if "kube-countersign.dev/agent" in labels else f"a dry run got {answer}"

    waiting.until_no_obstacle(obstacle, f"the objects of {agent.user} were to be labelled")


def wait_until_approval_required(agent: Api, role: str | None) -> None:
    """Waits until a new agent's deletions require approval, which takes the operator and the API
    server a second.

    Returns at once if the agent's role cannot delete namespaces, because then there is nothing to
    observe.

    Raises: StartFailed
    """

    def obstacle() -> str:
        found = _describe_missing_protection(agent)
        return (
            ""
            if role not in (AGENT_ROLE, ADMIN_ROLE) and "cannot delete resource" in found
            else found
        )

    waiting.until_no_obstacle(obstacle, f"the agent {agent.user} was to be held", timeout=15)


def get_webhook_entries(admin: Api) -> list[dict[str, Any]]:
    """Returns the entries of our webhook configuration, or none if it does not exist."""
    answer = admin.request("GET", path("validatingwebhookconfigurations", CONFIGURATION))
    webhooks: list[dict[str, Any]] = answer.body.get("webhooks") or [] if answer.ok else []
    return webhooks


def _describe_missing_registration(admin: Api) -> str:
    webhooks = get_webhook_entries(admin)
    if not webhooks:
        return f"the ValidatingWebhookConfiguration {CONFIGURATION} is missing or empty: see the operator's log"
    bare = [webhook["name"] for webhook in webhooks if not webhook["clientConfig"].get("caBundle")]
    return f"no caBundle yet in {', '.join(bare)}: see the operator's log" if bare else ""


def _describe_missing_protection(agent: Api, *, is_audit: bool = False) -> str:
    try:
        answer = agent.request("DELETE", path("namespaces", AGENTS), params={"dryRun": "All"})
    except httpx.TransportError as error:
        return f"the API server does not answer: {error}"
    message = str(answer.body.get("message", ""))
    if is_audit and any("would be refused" in warning for warning in answer.warnings):
        return ""
    if answer.ok:
        return f"a dry run of deleting the namespace {AGENTS} as {agent.user} is let through"
    # A webhook entry that matches all users may soon be removed, so it is no proof.
    if answer.status != httpx.codes.FORBIDDEN or 'admission webhook "agents-' not in message:
        return f"a dry run of deleting the namespace {AGENTS} as {agent.user} is answered: {answer.status} {message}"
    return ""
