"""The steps of `make up` and `make down`, which are the same for both kinds of cluster."""

import shutil
import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import replace
from typing import Any

from tests.controlplane import cache, chart, files, kubeconfig, reruns, state
from tests.controlplane.api import Api
from tests.controlplane.errors import HarnessError
from tests.controlplane.kindbackend import KindBackend
from tests.controlplane.localbackend import LocalBackend
from tests.controlplane.paths import ROOT, Layout
from tests.controlplane.people import AGENT_ROLES, AccountFactory
from tests.controlplane.progress import Progress


@contextmanager
def lock_state_folder(layout: Layout, progress: Progress) -> Iterator[None]:
    """Allows only one `up` or `down` for a state folder at a time.

    The lock file is in the cache, because `down` removes the state folder.
    """
    place = cache.get_cache_folder() / "locks" / layout.kind_name
    with files.lock(
        place, lambda: progress.say("  waiting for another `up` or `down` of this checkout")
    ):
        yield


def prepare_backend(
    layout: Layout, kind: state.Kind, progress: Progress
) -> LocalBackend | KindBackend:
    known = state.load(layout)
    if known is not None and known.kind != kind:
        raise HarnessError(
            f"a {known.kind} cluster is up in {layout.state}; `make down` first, then `make up CLUSTER={kind}`"
        )
    if kind == "local":
        return LocalBackend.prepare(layout, known, progress)
    return KindBackend.prepare(layout, known, progress)


def up(
    layout: Layout,
    kind: state.Kind,
    progress: Progress,
    *,
    bare: bool = False,
    values: Mapping[str, Any] | None = None,
) -> LocalBackend | KindBackend:
    """Starts the cluster, and waits until Countersign is enforcing. It resumes an interrupted `up`.
    With `bare`, Countersign is not installed. `values` are additional Helm values.
    """
    begun = time.monotonic()
    with lock_state_folder(layout, progress):
        backend = _start_control_plane(layout, kind, progress, bare=bare)
        with Api(kubeconfig.load(layout.kubeconfig)) as admin:
            everybody = AccountFactory(layout, admin, backend.server, backend.authority)
            with progress.step("people, agents and their credentials"):
                everybody.create_predefined_accounts()
            if not bare:
                _install(layout, backend, admin, everybody, progress, values or {})
        backend.collect_logs()
        state.save(layout, replace(state.load_or_fail(layout), ready=not bare))
    progress.say(f"  ready in {time.monotonic() - begun:.1f} s")
    return backend


def _start_control_plane(
    layout: Layout, kind: state.Kind, progress: Progress, *, bare: bool
) -> LocalBackend | KindBackend:
    """A new control plane that fails to start gets one more attempt, with new ports and no state.

    Countersign is not installed yet, so the second attempt cannot hide a fault of ours.
    """
    is_new = state.load(layout) is None
    backend = prepare_backend(layout, kind, progress)
    if not bare:
        backend.begin_installation()
    try:
        backend.start_plane(progress)
    except HarnessError as error:
        if not is_new:
            raise
        progress.say(f"  The control plane did not start, and gets one more attempt: {error}")
        reruns.record(f"the start of a {kind} control plane: {error}")
        backend.tear_down(progress)
        shutil.rmtree(layout.state, ignore_errors=True)
        backend = prepare_backend(layout, kind, progress)
        backend.start_plane(progress)
    return backend


def _install(
    layout: Layout,
    backend: LocalBackend | KindBackend,
    admin: Api,
    everybody: AccountFactory,
    progress: Progress,
    more_values: Mapping[str, Any],
) -> None:
    with progress.step("registering Reviewers and AgentIdentities"):
        # Do this first, so that the operator compiles all admission policies only once.
        chart.install_crds(admin)
        everybody.register()
    values = chart.merge_values(backend.base_values, chart.load_installed_values(layout))
    values = chart.merge_values(values, more_values)
    backend.install(admin, values, progress)
    is_audit = values.get("default", {}).get("mode") == "Audit"
    with progress.step("waiting until every agent's deletion is denied"):
        for name in AGENT_ROLES:
            with Api(kubeconfig.load(layout.user(name))) as agent:
                chart.wait_in_force(admin, agent, is_audit=is_audit)
                chart.wait_labelled(agent)


def down(layout: Layout, progress: Progress) -> None:
    """Stops everything that `up` started, and removes the state folder."""
    with lock_state_folder(layout, progress):
        known = state.load(layout)
        if known is None:
            progress.say(f"  nothing is up in {layout.state}")
        elif known.kind == "local":
            LocalBackend(layout, known, {}).tear_down(progress)
        else:
            KindBackend(layout, known, {}).tear_down(progress)
        shutil.rmtree(layout.state, ignore_errors=True)


def format_next_steps(layout: Layout, kind: state.Kind) -> str:
    """Returns the commands that a user may want to run next."""
    folder = layout.state.relative_to(ROOT) if layout.state.is_relative_to(ROOT) else layout.state
    kubectl = f"{folder}/bin/kubectl --kubeconfig {folder}"
    return "\n".join(
        [
            "",
            f"Countersign is in force on a {kind} cluster.",
            "",
            f"  as admin     {kubectl}/kubeconfig get protectedenvironments.kube-countersign.dev",
            f"  as an agent  {kubectl}/users/kiro.kubeconfig delete namespace agents",
            "  as people    the same with users/alice (sponsor, cluster-admin), users/bob, users/carol (reviewers)",
            f"  keys         {folder}/ssh/{{alice,bob,carol}}      logs  {folder}/logs/      end  make down",
        ]
    )
