"""Shared pytest configuration: which tests run where and when, and the cluster that the end-to-end
and attack suites share.
"""

import functools
import gc
import os
import re
import sys
import zlib
from contextlib import ExitStack
from pathlib import Path

import pytest
from hypothesis import HealthCheck, settings
from hypothesis.internal.conjecture import providers
from hypothesis.internal.entropy import deterministic_PRNG

from tests.controlplane import binaries, up
from tests.controlplane.cluster import running_cluster
from tests.controlplane.errors import HarnessError
from tests.controlplane.paths import Layout
from tests.controlplane.progress import Progress
from tests.e2e._recording import forget_gaps
from tests.runner import containment, parts

# Tests must not fail because a machine is slow; `make bench` measures speed. Hypothesis tries the
# same few examples in every run, so that a test that passes locally also passes in CI.
# HYPOTHESIS=random tries many new examples every night, and so does `make fuzz`.
_RANDOM = os.environ.get("HYPOTHESIS") == "random"
settings.register_profile(
    "countersign",
    deadline=None,
    suppress_health_check=[HealthCheck.too_slow],
    print_blob=True,
    derandomize=not _RANDOM,
    max_examples=1000 if _RANDOM else 50,
)
settings.load_profile("countersign")
if not _RANDOM:
    # Hypothesis also draws the literals of every module that is imported so far, and has no setting
    # for that. The examples would then depend on which tests this process has run before.
    pytest.MonkeyPatch().setattr(providers, "_get_local_constants", providers.Constants)

KIND = os.environ.get("CLUSTER") or "local"
# Selects which tests marked `nightly` run: none, `all`, or one shard. 7/6 means shard 1 of 6, so an
# ever-increasing run number can be used.
NIGHTLY = os.environ.get("NIGHTLY", "")


def pytest_addoption(parser):
    parser.addoption(
        "--everywhere",
        action="store_true",
        help="with --collect-only: also list the tests for other clusters and versions",
    )
    parser.addoption(
        "--part", choices=parts.PARTS, help="only this part's tests, whatever NIGHTLY says"
    )


def pytest_configure():
    """Gives each pytest-xdist worker its own cluster."""
    if worker := os.environ.get("PYTEST_XDIST_WORKER"):
        os.environ["COUNTERSIGN_STATE"] = (
            f"{os.environ.get('COUNTERSIGN_STATE', '.cluster')}-{worker}"
        )


@pytest.hookimpl(wrapper=True)
def pytest_collection():
    """What collection imports lives until the end, so the garbage collector need not scan it.

    Afterwards it runs less often than by default, which saves the tests a few percent.
    """
    # At its first use, Hypothesis warns unless the collector sees who holds its random generator.
    with deterministic_PRNG():
        pass
    gc.disable()
    try:
        return (yield)
    finally:
        gc.freeze()
        gc.set_threshold(50_000, 20, 100)
        gc.enable()


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(config, items):
    """Deselects tests that are not meant for this run, so that "skipped" always means "could not
    run".
    """
    if config.option.collectonly and config.getoption("everywhere"):
        return
    left_out = {item for item in items if not is_selected(item)}
    if config.getoption("part") == parts.MAIN:
        selected = [item for item in items if item not in left_out]
        left_out.update(parts.list_variants_of_attacks(selected))
    if left_out:
        config.hook.pytest_deselected(items=list(left_out))
        items[:] = [item for item in items if item not in left_out]
    for item in items:
        if item.path.parent.name == "e2e":
            # One worker runs a whole file, so that the file's setup happens only once.
            item.add_marker(pytest.mark.xdist_group(item.path.stem))


@pytest.hookimpl(specname="pytest_collection_modifyitems", trylast=True)
def pytest_sort_groups(config, items):
    if config.getoption("loadgroup", default=False):  # Only pytest-xdist's workers have this.
        parts.sort_longest_first(items)


def is_selected(item):
    if any(kind != KIND and item.get_closest_marker(f"{kind}_only") for kind in ("local", "kind")):
        return False
    marks = list(item.iter_markers_with_node("nightly"))
    if part := item.config.getoption("part"):
        if parts.find_part(item) != part:
            return False
    # The last marker is the file's own, if the whole file is marked.
    elif marks and not is_in_nightly_shard(marks[-1][0].nodeid, NIGHTLY):
        return False
    if item.get_closest_marker("kubernetes_1_36"):
        return get_local_minor_version(item.config.option.collectonly) >= 36
    return True


@functools.cache
def get_local_minor_version(is_only_collecting):
    """Returns the Kubernetes minor version of the local control plane. For any other cluster, it
    assumes the newest.
    """
    if KIND != "local" or os.environ.get("JAILBREAK_KUBECONFIG"):
        return 36
    # So that `make membership` need not compile Kubernetes.
    if is_only_collecting and os.environ.get("KUBERNETES_VERSION"):
        return 36
    programs = binaries.ensure_programs(binaries.LOCAL_CLUSTER, Progress(quiet=True))
    return int(re.search(r"v1\.(\d+)", binaries.describe_version_and_source(programs))[1])


def is_in_nightly_shard(marked, nightly):
    """Returns whether a file or test that is marked `nightly` belongs to this shard."""
    if nightly in ("", "all"):
        return nightly == "all"
    number, shares = map(int, nightly.split("/"))
    return zlib.crc32(marked.encode()) % shares == number % shares


@pytest.fixture(scope="session")
def cluster(request):
    """This worker's cluster, with Countersign installed and enforcing."""
    capture = request.config.pluginmanager.getplugin("capturemanager")
    with ExitStack() as stack:
        with capture.global_and_fixture_disabled():
            try:
                running = stack.enter_context(running_cluster())
            except HarnessError as error:
                print(f"no cluster, so nothing was tested: {error}", file=sys.stderr)
                pytest.exit("no cluster")

        def finish_file(name):
            running.check_health(name)
            forget_gaps(running)

        request.config.stash[containment.CHECK] = finish_file
        yield running
        del request.config.stash[containment.CHECK]


@pytest.hookimpl(trylast=True)
def pytest_sessionfinish(session):
    """After Ctrl-C, xdist gives its workers ten seconds.

    This hook stops any cluster that they have not stopped by then.
    """
    if session.config.getoption("dist", "no") == "loadgroup" and not os.environ.get("KEEP_CLUSTER"):
        state = Layout.from_environment().state
        folders = [
            *state.parent.glob(f"{state.name}-gw*"),
            Path(session.config._tmp_path_factory.getbasetemp()),
        ]
        for left in [file.parent for folder in folders for file in folder.rglob("state.json")]:
            up.down(Layout(left), Progress(sys.stderr))
