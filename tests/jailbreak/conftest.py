"""Runs every attack against the protected cluster, and nightly as a control with the relevant
protection disabled. docs/security/threat-model.md explains how to run it and read the results.
"""

import os
import tempfile
from pathlib import Path

import pytest

from tests.controlplane.errors import HarnessError
from tests.jailbreak._attack import Elsewhere, Profile
from tests.jailbreak._camp import AgentPool
from tests.jailbreak._director import ClusterSetup, ClusterSetupManager
from tests.jailbreak._foreign import connect_external_cluster
from tests.jailbreak._ground import HarnessCluster
from tests.jailbreak._stage import Stage
from tests.jailbreak._table import AttackResultTable

HERE = Path(__file__).parent
CONTROL, STOPPED = "control", "stopped"
_DIRECTOR = pytest.StashKey[ClusterSetupManager]()
_TABLE = AttackResultTable()


def get_external_kubeconfig():
    """Returns the kubeconfig of a team's cluster. It has its own variable, because KUBECONFIG is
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
        ClusterSetup(attack.profile, attack.guards)
        if attack.guards
        else ClusterSetup(Profile.STANDARD)
    )


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(items):
    """Groups the attacks by cluster setup, so that one worker prepares each setup once.

    The standard profile needs no preparation.
    """
    scenes = {
        item: get_cluster_setup(item, attack) for item in items if (attack := get_attack(item))
    }
    for item, scene in scenes.items():
        if scene != ClusterSetup(Profile.STANDARD):
            item.add_marker(
                pytest.mark.xdist_group(
                    f"{scene.profile}{'' if scene.away is None else '-controls'}"
                )
            )
    ours = sorted(scenes, key=lambda item: scenes[item].place)
    items[:] = [*(item for item in items if item not in scenes), *ours]


# --- the cluster ------------------------------------------------------------------------------


@pytest.fixture(scope="session")
def ground(request):
    if not (file := get_external_kubeconfig()):
        yield HarnessCluster(request.getfixturevalue("cluster"))
        return
    try:
        with connect_external_cluster(file) as found:
            yield found
    except HarnessError as error:
        pytest.exit(f"nothing was attacked: {error}")


@pytest.fixture(scope="session")
def camp(request, ground):
    with tempfile.TemporaryDirectory() as folder:
        # Write directly to the terminal, because pytest hides printed output unless a test fails.
        pitched = AgentPool(ground, Path(folder), request.config.get_terminal_writer().line)
        try:
            pitched.pitch()
            yield pitched
        finally:
            pitched.close()


@pytest.fixture(scope="session")
def director(request, camp):
    if camp.ground.own is None:
        yield None
        return
    director = request.config.stash[_DIRECTOR] = ClusterSetupManager(camp.ground.own)
    yield director
    del request.config.stash[_DIRECTOR]  # A broken cluster ends it before the session does.
    director.leave()


@pytest.fixture
def stage(request, camp, director):
    attack = get_attack(request.node)
    assert attack is not None, f"{request.path.name} declares no ATTACK"
    _skip_unless_runnable(attack, camp.ground)
    if director:
        director.enter(get_cluster_setup(request.node, attack))
    told = Stage(attack, is_control(request.node), camp, Path(tempfile.mkdtemp(dir=camp.folder)))
    try:
        yield told
    finally:
        told.close()


def _skip_unless_runnable(attack, ground):
    """Skips an attack that cannot run here. The table shows it in red as NOT RUN with the reason,
    never as blocked.
    """
    if ground.own is None and attack.elsewhere is Elsewhere.NOT:
        pytest.skip(f"OWN CLUSTER ONLY: {attack.because}")
    if attack.local_only and ground.own is not None and not ground.own.is_local:
        pytest.skip(f"LOCAL ONLY: {attack.local_only}")
    if why := ground.obstacle(attack.profile):
        pytest.skip(f"NOT RUN: {why}")


@pytest.hookimpl(wrapper=True)
def pytest_runtest_teardown(item, nextitem):
    """Restores the cluster for later suites, after the attack has removed its own objects."""
    try:
        return (yield)
    finally:
        director = item.config.stash.get(_DIRECTOR, None)
        if director and nextitem and not get_attack(nextitem):
            director.leave()


# --- the results table ---


def pytest_itemcollected(item):
    """Attaches the table's data to each report, because pytest-xdist writes the table in another
    process.
    """
    if attack := get_attack(item):
        item.user_properties += [("attack", attack.told), ("control", is_control(item))]


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call(item):
    stage = item.funcargs["stage"]
    try:
        result = yield
    finally:
        item.user_properties.append(("evidence", stage.evidence))
    stage.demand_judgement()
    return result


def pytest_runtest_logreport(report):
    _TABLE.note(report)


def pytest_terminal_summary(terminalreporter):
    _TABLE.show(terminalreporter)
