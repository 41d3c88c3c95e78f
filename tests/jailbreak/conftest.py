"""Runs every attack against the protected cluster, and nightly as a control with the relevant
protection disabled. docs/security/threat-model.md explains how to run it and read the results.

Each test file is one attack, which it declares as `ATTACK` (`_attack.py`). Its tests create their
targets, send their requests and check the outcome through the fixture `stage` (`_stage.py`). Start
reading there.

Each test has two runs. In the *real run*, whose test ID says `stopped`, all protections are
enabled. In the *control run*, the protections that `ATTACK` names are disabled, and the attack must
succeed. That proves that the attack works, and that those protections are what stops it.

The attacks run on the *harness cluster*, which tests/controlplane starts, or on an *external
cluster*, which is a team's own (`_cluster_under_test.py`). An external cluster has no control runs.
"""

import os
import tempfile
from pathlib import Path

import pytest

from tests.controlplane.errors import HarnessError
from tests.jailbreak._agents import AgentPool
from tests.jailbreak._attack import ExternalMode, Profile
from tests.jailbreak._cluster_setup import ClusterSetup, ClusterSetupManager
from tests.jailbreak._cluster_under_test import HarnessCluster
from tests.jailbreak._external_cluster import connect_external_cluster
from tests.jailbreak._stage import Stage
from tests.jailbreak._table import AttackResultTable

HERE = Path(__file__).parent
CONTROL, STOPPED = "control", "stopped"
_SETUP_MANAGER = pytest.StashKey[ClusterSetupManager]()
_TABLE = AttackResultTable()


def get_external_kubeconfig():
    """Returns the kubeconfig of an external cluster. It has its own variable, because KUBECONFIG is
    also read by suites that must never touch such a cluster.
    """
    return os.environ.get("JAILBREAK_KUBECONFIG", "")


def pytest_generate_tests(metafunc):
    if "stage" in metafunc.fixturenames:
        nightly = pytest.mark.nightly(
            reason="the control run of an attack, with its guard taken away"
        )
        runs = (
            [STOPPED]
            if get_external_kubeconfig()
            else [STOPPED, pytest.param(CONTROL, marks=[nightly, pytest.mark.control])]
        )
        metafunc.parametrize("stage", runs, indirect=True)


# --- test order ---


def get_attack(item):
    return (
        getattr(getattr(item, "module", None), "ATTACK", None) if item.path.parent == HERE else None
    )


def is_control(item):
    return bool(item.callspec.params["stage"] == CONTROL)


def get_cluster_setup(item, attack):
    if not is_control(item):
        return ClusterSetup(attack.profile)
    return (
        ClusterSetup(attack.profile, attack.protections)
        if attack.protections
        else ClusterSetup(Profile.STANDARD)
    )


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(items):
    """Groups the attacks by cluster setup, so that one worker prepares each setup once.

    The standard profile needs no preparation.
    """
    setups = {
        item: get_cluster_setup(item, attack) for item in items if (attack := get_attack(item))
    }
    for item, setup in setups.items():
        if setup != ClusterSetup(Profile.STANDARD):
            item.add_marker(
                pytest.mark.xdist_group(
                    f"{setup.profile}{'' if setup.disabled is None else '-controls'}"
                )
            )
    attacks = sorted(setups, key=lambda item: setups[item].sort_key)
    items[:] = [*(item for item in items if item not in setups), *attacks]


# --- the cluster ------------------------------------------------------------------------------


@pytest.fixture(scope="session")
def cluster_under_test(request):
    if not (file := get_external_kubeconfig()):
        yield HarnessCluster(request.getfixturevalue("cluster"))
        return
    try:
        with connect_external_cluster(file) as found:
            yield found
    except HarnessError as error:
        pytest.exit(f"nothing was attacked: {error}")


@pytest.fixture(scope="session")
def agent_pool(request, cluster_under_test):
    with tempfile.TemporaryDirectory() as folder:
        # Write directly to the terminal, because pytest hides printed output unless a test fails.
        pool = AgentPool(
            cluster_under_test, Path(folder), request.config.get_terminal_writer().line
        )
        try:
            pool.create_namespaces()
            yield pool
        finally:
            pool.close()


@pytest.fixture(scope="session")
def setup_manager(request, agent_pool):
    if agent_pool.cluster_under_test.harness is None:
        yield None
        return
    setup_manager = request.config.stash[_SETUP_MANAGER] = ClusterSetupManager(
        agent_pool.cluster_under_test.harness
    )
    yield setup_manager
    # If the cluster breaks, this fixture ends before the session does.
    del request.config.stash[_SETUP_MANAGER]
    setup_manager.reset()


@pytest.fixture
def stage(request, agent_pool, setup_manager):
    attack = get_attack(request.node)
    assert attack is not None, f"{request.path.name} declares no ATTACK"
    _skip_unless_runnable(attack, agent_pool.cluster_under_test)
    if setup_manager:
        setup_manager.apply(get_cluster_setup(request.node, attack))
    stage = Stage(
        attack, is_control(request.node), agent_pool, Path(tempfile.mkdtemp(dir=agent_pool.folder))
    )
    try:
        yield stage
    finally:
        stage.close()


def _skip_unless_runnable(attack, cluster_under_test):
    """Skips an attack that cannot run here. The table shows it in red as NOT RUN with the reason,
    never as blocked.
    """
    if cluster_under_test.harness is None and attack.on_external_cluster is ExternalMode.SKIP:
        pytest.skip(f"OWN CLUSTER ONLY: {attack.because}")
    if (
        attack.local_only
        and cluster_under_test.harness is not None
        and not cluster_under_test.harness.is_local
    ):
        pytest.skip(f"LOCAL ONLY: {attack.local_only}")
    if why := cluster_under_test.find_skip_reason(attack.profile):
        pytest.skip(f"NOT RUN: {why}")


@pytest.hookimpl(wrapper=True)
def pytest_runtest_teardown(item, nextitem):
    """Restores the cluster for later suites, after the attack has removed its own objects."""
    try:
        return (yield)
    finally:
        setup_manager = item.config.stash.get(_SETUP_MANAGER, None)
        if setup_manager and nextitem and not get_attack(nextitem):
            setup_manager.reset()


# --- the results table ---


def pytest_itemcollected(item):
    """Attaches the table's data to each report, because pytest-xdist writes the table in another
    process.
    """
    if attack := get_attack(item):
        item.user_properties += [("attack", attack.report_fields), ("control", is_control(item))]


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call(item):
    stage = item.funcargs["stage"]
    try:
        result = yield
    finally:
        item.user_properties.append(("evidence", stage.evidence))
    stage.require_verdict()
    return result


def pytest_runtest_logreport(report):
    _TABLE.record(report)


def pytest_terminal_summary(terminalreporter):
    _TABLE.show(terminalreporter)
