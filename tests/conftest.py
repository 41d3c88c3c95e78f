"""What holds for every suite: which cases are run where and when; and the cluster that the
end-to-end suites and the attacks share.
"""

import functools
import os
import re
import sys
import zlib
from contextlib import ExitStack
from pathlib import Path

import pytest
from hypothesis import HealthCheck, settings

from tests.controlplane import binaries, up
from tests.controlplane.cluster import running_cluster
from tests.controlplane.errors import HarnessError
from tests.controlplane.paths import Layout
from tests.controlplane.progress import Progress

# Tests never fail because a machine is slow: `make bench` measures speed. They try the same few
# examples in every run, so that what passes here passes in CI. HYPOTHESIS=random tries many new
# ones, every night; so does `make fuzz`.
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

KIND = os.environ.get("CLUSTER") or "local"
# Which cases marked `nightly` run: none, `all`, or a share. 7/6 is share 1 of 6, so that a number
# that only grows will do.
NIGHTLY = os.environ.get("NIGHTLY", "")
ON_A_CLUSTER = ("e2e", "jailbreak")
# These answers mean "ask again", and the machine may be the reason. Such a case is tried once more,
# and shown. A wrong answer never is.
ASK_AGAIN = (
    r"\bStartFailed: ",  # the test waited in vain
    # Younger than the webhook's memory.
    "COULD NOT DECIDE, so this request changed nothing: The namespace '[^']+' is not in the webhook's cache yet",
    # The API server reads a kind anew after its definition was changed.
    r"COULD NOT DECIDE, .*storage is \(re\)initializing",
    # A controller wrote at the same moment.
    r"\b409 (Conflict:|\{.*\}) Operation cannot be fulfilled",
)


def pytest_configure():
    """Workers of pytest-xdist have a cluster each."""
    if worker := os.environ.get("PYTEST_XDIST_WORKER"):
        os.environ["COUNTERSIGN_STATE"] = (
            f"{os.environ.get('COUNTERSIGN_STATE', '.cluster')}-{worker}"
        )


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(config, items):
    """What is not meant for this run is deselected, so that "skipped" means "could not run"."""
    left_out = {item for item in items if not is_selected(item)}
    if left_out:
        config.hook.pytest_deselected(items=list(left_out))
        items[:] = [item for item in items if item not in left_out]
    for item in items:
        if item.path.parent.name in ON_A_CLUSTER:
            item.add_marker(pytest.mark.flaky(reruns=1, only_rerun=list(ASK_AGAIN)))
        if item.path.parent.name == "e2e":
            # One worker runs a whole file: what the file sets up is set up once.
            item.add_marker(pytest.mark.xdist_group(item.path.stem))


def is_selected(item):
    if any(kind != KIND and item.get_closest_marker(f"{kind}_only") for kind in ("local", "kind")):
        return False
    if not all(os.environ.get(each.args[0]) for each in item.iter_markers("needs_variable")):
        return False
    marks = list(item.iter_markers_with_node("nightly"))
    # The last is the file's, if that is marked as a whole.
    if marks and not is_tonight(marks[-1][0].nodeid, NIGHTLY):
        return False
    return not item.get_closest_marker("kubernetes_1_36") or local_minor_version() >= 36


@functools.cache
def local_minor_version():
    """Of the local control plane. Of another cluster, we assume the newest."""
    if KIND != "local" or os.environ.get("JAILBREAK_KUBECONFIG"):
        return 36
    programs = binaries.ensure(binaries.LOCAL_CLUSTER, Progress(quiet=True))
    return int(re.search(r"v1\.(\d+)", binaries.describe(programs))[1])


def is_tonight(marked, nightly):
    """Whether what bears the mark `nightly`, a file or a case, is in this share."""
    if nightly in ("", "all"):
        return nightly == "all"
    number, shares = map(int, nightly.split("/"))
    return zlib.crc32(marked.encode()) % shares == number % shares


@pytest.fixture(scope="session")
def cluster(request):
    """The one cluster of this worker, with Countersign in force."""
    capture = request.config.pluginmanager.getplugin("capturemanager")
    with ExitStack() as stack:
        with capture.global_and_fixture_disabled():
            try:
                running = stack.enter_context(running_cluster())
            except HarnessError as error:
                print(f"no cluster, so nothing was tested: {error}", file=sys.stderr)
                pytest.exit("no cluster")
        yield running


@pytest.hookimpl(trylast=True)
def pytest_sessionfinish(session):
    """After Ctrl-C xdist gives its workers ten seconds.

    What they have not taken down by then ends here.
    """
    if session.config.getoption("dist", "no") == "loadgroup" and not os.environ.get("KEEP_CLUSTER"):
        state = Layout.from_environment().state
        folders = [
            *state.parent.glob(f"{state.name}-gw*"),
            Path(session.config._tmp_path_factory.getbasetemp()),
        ]
        for left in [file.parent for folder in folders for file in folder.rglob("state.json")]:
            up.down(Layout(left), Progress(sys.stderr))
