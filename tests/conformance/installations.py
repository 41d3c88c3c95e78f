"""The configurations to compare, each on its own control plane.

The tests run as a dedicated human user, who is a cluster administrator and deletes dozens of
namespaces. Under `People` and `Everyone`, that would rightly require approval. So `default`, which
covers every namespace, exempts this user, as a team would exempt anyone who may delete without
approval. `canary` covers one labelled namespace and exempts nobody. Before each run, dry runs check
that both environments require approval where they should.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

from tests.controlplane import up, waiting
from tests.controlplane.api import path
from tests.controlplane.cluster import Cluster
from tests.controlplane.objects import manifest
from tests.controlplane.paths import Layout
from tests.controlplane.progress import Progress
from tests.e2e._recording import wait_until_recording

USER: Final = "conformance"
TESTER: Final = f"{USER}@example.com"
IN_FORCE_WITHIN: Final = 30.0
"""A new environment takes effect once the API server has loaded the webhook configuration that
names it.
"""

WITHOUT: Final = "without"
ALWAYS: Final = "always"
"""The README's installation: `standard/Agents` with its two `Always` values."""
CONFIGURATIONS: Final = (
    WITHOUT,
    ALWAYS,
    *(
        f"{profile}/{scope}"
        for profile in ("standard", "hardened")
        for scope in ("Agents", "People", "Everyone")
    ),
)


@contextmanager
def start_configured_cluster(
    configuration: str, layout: Layout, progress: Progress
) -> Iterator[Cluster]:
    """Starts a new control plane in this configuration, with the test user.

    Raises: HarnessError: it could not be started, or it does not require approval where it should.
    """
    up.down(layout, Progress(quiet=True))
    if configuration == WITHOUT:
        up.up(layout, "local", progress, bare=True)
        cluster = Cluster.current(layout)
    else:
        cluster = Cluster.up("local", progress=progress, layout=layout)
    try:
        cluster.new_human(TESTER, groups=("system:masters",))
        if configuration == ALWAYS:
            cluster.reconfigure(default={"recordDeletions": "Always", "retainVolumes": "Always"})
            _configure(cluster, "standard", "Agents", progress=progress)
            wait_until_recording(cluster, "canary")
        elif configuration != WITHOUT:
            _configure(cluster, *configuration.split("/"), progress=progress)
        yield cluster
    finally:
        cluster.down(Progress(quiet=True))


def _configure(cluster: Cluster, profile: str, scope: str, *, progress: Progress) -> None:
    excepted = [] if scope == "Agents" else [{"kind": "User", "name": TESTER}]
    canary = {"protectFrom": scope, "namespaces": {"selector": {"matchLabels": {"canary": "yes"}}}}
    with progress.step(f"profile {profile}, protectFrom {scope}"):
        # Do this first and in one step, because once any environment says `People`, adding an
        # exception requires approval.
        cluster.reconfigure(profile=profile, default={"protectFrom": scope, "except": excepted})
        cluster.api.create(
            path("protectedenvironments"), manifest("ProtectedEnvironment", "canary", canary)
        )
        cluster.namespace(name="canary", labels={"canary": "yes"})
        cluster.wait_in_force()
    with progress.step("it holds back whom it should, and nobody else"):
        _check_protection(cluster, scope)


def _check_protection(cluster: Cluster, scope: str) -> None:
    """Checks protection with dry runs. The predefined agents require approval in every scope, and
    `reconfigure` has already waited for that.
    """
    machine = cluster.new_service_account("deployer", "cluster-admin", namespace="default")
    held = {"alice": scope != "Agents", machine: scope == "Everyone", "rogue": True}
    for who, expected in held.items():
        _wait_for_dry_run_result(cluster, who, "agents", held=expected)
    _wait_for_dry_run_result(cluster, USER, "agents", held=False)
    _wait_for_dry_run_result(cluster, USER, "canary", held=scope != "Agents")


def _wait_for_dry_run_result(cluster: Cluster, who: str, namespace: str, *, held: bool) -> None:
    def is_as_expected() -> bool:
        answer = cluster.delete_namespace(who, namespace, dry_run=True)
        seen.append(f"{answer.status} {answer.body}")
        return answer.status == 403 and "countersign" in str(answer.body) if held else answer.ok

    seen: list[str] = []
    what = f"the deletion of {namespace} by {who} was {'' if held else 'not '}to be held back"
    waiting.until(is_as_expected, what, timeout=IN_FORCE_WITHIN, explain=lambda: seen[-1])
