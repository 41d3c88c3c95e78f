"""`python -m tests.bench at-rest` counts the API requests that Countersign sends while nobody uses
the cluster, beside those of Kubernetes' own components.

The API server logs each request at the level `Metadata`. A watch counts once, when it ends.
"""

import json
import sys
import time
from collections import defaultdict
from collections.abc import Iterator
from contextlib import contextmanager

from countersign.certificates.serving import POLL_SECONDS
from tests.bench.bystanders import set_always_values
from tests.controlplane import jsonlines, kubeconfig, people, up
from tests.controlplane.api import Api, Json, path
from tests.controlplane.chart import NAMESPACE
from tests.controlplane.localplane import LocalControlPlane
from tests.controlplane.paths import ROOT, Layout
from tests.controlplane.progress import Progress

MINUTES = 2
AGENTS = 40
OPERATOR_BAR = 330
"""The most requests that the operator may send in a minute."""
_SETTLE = 30.0  # seconds
_READS = ("get", "list", "watch")
_OUR_ACCOUNTS = f"system:serviceaccount:{NAMESPACE}:"
# The tests' usual policy omits Leases and probes.
_POLICY = {
    "apiVersion": "audit.k8s.io/v1",
    "kind": "Policy",
    "omitStages": ["RequestReceived"],
    "rules": [{"level": "Metadata"}],
}


def _add_agents(admin: Api) -> None:
    for number in range(len(people.AGENT_ROLES), AGENTS):
        name = f"agent-{number}"
        admin.create(path("agentidentities"), people.identity(name))
        people.bind(admin, people.AGENT_ROLE, people.service_account(people.AGENTS, name), name)


@contextmanager
def _start_audited_cluster(layout: Layout, progress: Progress) -> Iterator[None]:
    layout.make()
    policy = layout.state / "audit-policy.json"
    policy.write_text(json.dumps(_POLICY))
    flags = {"audit-policy-file": str(policy)}
    LocalControlPlane(layout, {}, {}).flags_file.write_text(json.dumps(flags))
    try:
        backend = up.up(layout, "local", progress)
        # In tests, the webhook reads its certificate more often than in a pod.
        backend.stop("webhook")
        backend.start("webhook", {"COUNTERSIGN_CERTIFICATE_EVERY": f"{POLL_SECONDS:.0f}s"})
        set_always_values(layout)
        with Api(kubeconfig.load(layout.kubeconfig)) as admin:
            _add_agents(admin)
        time.sleep(_SETTLE)
        yield
    finally:
        up.down(layout, progress)


def _print_rates(events: list[Json]) -> dict[str, float]:
    """Returns each sender's requests per minute."""
    by_sender = defaultdict[str, list[Json]](list)
    for event in events:
        user = event["user"].get("username", "")
        is_ours = user.startswith(_OUR_ACCOUNTS)
        by_sender[user.removeprefix(_OUR_ACCOUNTS) if is_ours else "Kubernetes"].append(event)
    print("\n  each minute at rest     requests   writes   kB of audit log")
    rates = {}
    for sender, logged in sorted(by_sender.items()):
        verbs = [event["verb"] for event in logged if event["stage"] == "ResponseComplete"]
        rates[sender] = len(verbs) / MINUTES
        writes = sum(verb not in _READS for verb in verbs)
        kilobytes = len(json.dumps(logged, separators=(",", ":"))) / 1000
        print(
            f"  {sender:<22} {rates[sender]:>9.0f} {writes / MINUTES:>8.0f} {kilobytes / MINUTES:>17.0f}"
        )
    return rates


def main() -> int:
    progress = Progress(sys.stderr)
    layout = Layout(ROOT / ".cluster-bench-at-rest")
    with _start_audited_cluster(layout, progress):
        earlier = len(jsonlines.read(layout.audit_log))
        time.sleep(60 * MINUTES)
        rates = _print_rates(jsonlines.read(layout.audit_log)[earlier:])
    is_met = rates["countersign-operator"] <= OPERATOR_BAR
    verdict = "met" if is_met else "missed"
    print(f"\n  With {AGENTS} agents, the operator's bar of {OPERATOR_BAR} requests is {verdict}.")
    return 0 if is_met else 1
