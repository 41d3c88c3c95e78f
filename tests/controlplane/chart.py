"""Countersign's chart, installed as anybody would."""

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
from tests.controlplane.errors import HarnessError, last_lines
from tests.controlplane.files import write_json
from tests.controlplane.paths import ROOT, Layout
from tests.controlplane.people import ADMIN_ROLE, AGENT_ROLE, AGENTS, create_if_absent

RELEASE = NAMESPACE = "countersign"
CHART = ROOT / "charts" / "countersign"
CONFIGURATION = "countersign"
Process = Literal["webhook", "operator"]
PROCESSES: tuple[Process, ...] = ("operator", "webhook")
IN_FORCE_WITHIN = 60.0
# The suites ask for hundreds of things as the same few agents.
ROOMY: Mapping[str, Any] = {"maxOpenRequests": 1000}


def merged(base: Mapping[str, Any], over: Mapping[str, Any]) -> dict[str, Any]:
    """As helm merges values: maps are merged, all else is replaced."""
    result = dict(base)
    for key, value in over.items():
        below = result.get(key)
        result[key] = (
            merged(below, value)
            if isinstance(below, Mapping) and isinstance(value, Mapping)
            else value
        )
    return result


def values(layout: Layout) -> dict[str, Any]:
    """The values of the last installation, none before the first."""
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
    """`values` go in by stdin."""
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
        # It ends in a second.
        env={"PATH": os.environ["PATH"], "HOME": str(layout.state), "GOGC": "off", **homes},
        timeout=timeout,
    )


def install(layout: Layout, helm: Path, wanted: Mapping[str, Any]) -> None:
    """`helm upgrade --install` with these values, which are remembered.

    Raises:
        HarnessError: helm refused; with its last lines
    """
    _forget_interrupted(layout)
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
            f"helm upgrade --install {RELEASE} failed:\n{last_lines(answer.stdout + answer.stderr)}"
        )


def define(admin: Api) -> None:
    """Our kinds, as Helm would define them; those that are there are left as they are."""
    bodies = [yaml.safe_load(file.read_text()) for file in (CHART / "crds").iterdir()]
    for body in bodies:
        create_if_absent(admin, path("customresourcedefinitions"), body)
    served = [path(body["spec"]["names"]["plural"]) for body in bodies]
    waiting.until(
        lambda: all(admin.request("GET", url).ok for url in served), "our kinds were to be served"
    )


def _forget_interrupted(layout: Layout) -> None:
    """Helm refuses to go on from an installation that was killed half-way; without its note of that
    it starts anew and adopts what is there.
    """
    secrets = path("secrets", namespace=NAMESPACE)
    with Api(kubeconfig.load(layout.kubeconfig)) as admin:
        for secret in admin.list(
            secrets,
            labelSelector=f"owner=helm,name={RELEASE},status in (pending-install,pending-upgrade)",
        ):
            admin.delete(f"{secrets}/{secret['metadata']['name']}")


def wait_in_force(admin: Api, agent: Api, *, timeout: float = IN_FORCE_WITHIN) -> None:
    """Until the webhook is registered everywhere and holds an agent's deletion back.

    The probe is a dry run on the agents' own namespace: it leaves nothing behind, and would delete
    nothing if it passed.

    Raises:
        StartFailed: with what stands in the way
    """
    waiting.until_nothing(
        lambda: _unregistered(admin) or _unguarded(agent),
        "Countersign was to come into force",
        timeout=timeout,
    )


def wait_labelled(agent: Api) -> None:
    """Until an agent's objects get their label, which may begin a second after the denials.

    Raises:
        StartFailed
    """
    probe = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "label-probe"}}

    def obstacle() -> str:
        answer = agent.request("POST", path("namespaces"), probe, {"dryRun": "All"})
        labels = answer.body["metadata"].get("labels", {}) if answer.ok else {}
        return "" if "kube-countersign.dev/agent" in labels else f"a dry run got {answer}"

    waiting.until_nothing(obstacle, f"the objects of {agent.user} were to be labelled")


def wait_held(agent: Api, role: str | None) -> None:
    """Until a new agent's deletions are held back, which takes the operator and the API server a
    second.

    Returns at once for one whose role lets it delete no namespace: there is nothing to see.

    Raises:
        StartFailed
    """

    def obstacle() -> str:
        found = _unguarded(agent)
        return (
            ""
            if role not in (AGENT_ROLE, ADMIN_ROLE) and "cannot delete resource" in found
            else found
        )

    waiting.until_nothing(obstacle, f"the agent {agent.user} was to be held", timeout=15)


def registered(admin: Api) -> list[dict[str, Any]]:
    """The webhook entries of our configuration, none while there is no configuration."""
    answer = admin.request("GET", path("validatingwebhookconfigurations", CONFIGURATION))
    webhooks: list[dict[str, Any]] = answer.body.get("webhooks") or [] if answer.ok else []
    return webhooks


def _unregistered(admin: Api) -> str:
    webhooks = registered(admin)
    if not webhooks:
        return f"the ValidatingWebhookConfiguration {CONFIGURATION} is missing or empty: see the operator's log"
    bare = [webhook["name"] for webhook in webhooks if not webhook["clientConfig"].get("caBundle")]
    return f"no caBundle yet in {', '.join(bare)}: see the operator's log" if bare else ""


def _unguarded(agent: Api) -> str:
    try:
        answer = agent.request("DELETE", path("namespaces", AGENTS), params={"dryRun": "All"})
    except httpx.TransportError as error:
        return f"the API server does not answer: {error}"
    message = str(answer.body.get("message", ""))
    if answer.ok:
        return f"a dry run of deleting the namespace {AGENTS} as {agent.user} is let through"
    # An entry for everybody may go soon.
    if answer.status != httpx.codes.FORBIDDEN or 'admission webhook "agents-' not in message:
        return f"a dry run of deleting the namespace {AGENTS} as {agent.user} is answered: {answer.status} {message}"
    return ""
