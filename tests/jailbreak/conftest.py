"""Every attack in earnest, and as a control with the guard for it taken away (nightly).
docs/threat-model.md says how to run and read it.
"""

import os
import tempfile
from pathlib import Path

import pytest

from tests.controlplane.errors import HarnessError
from tests.jailbreak._attack import Elsewhere, Profile
from tests.jailbreak._camp import Camp
from tests.jailbreak._director import Director, Scene
from tests.jailbreak._foreign import foreign_ground
from tests.jailbreak._ground import OwnGround
from tests.jailbreak._stage import Stage
from tests.jailbreak._table import Table

HERE = Path(__file__).parent
CONTROL, STOPPED = "control", "stopped"
_DIRECTOR = pytest.StashKey[Director]()
_TABLE = Table()


def named_cluster():
    """The kubeconfig that a team has named; KUBECONFIG itself would be read by suites that must
    never touch another's cluster.
    """
    return os.environ.get("JAILBREAK_KUBECONFIG", "")


def pytest_generate_tests(metafunc):
    if "stage" in metafunc.fixturenames:
        nightly = pytest.mark.nightly(
            reason="the control run of an attack, with its guard taken away"
        )
        runs = [STOPPED] if named_cluster() else [STOPPED, pytest.param(CONTROL, marks=nightly)]
        metafunc.parametrize("stage", runs, indirect=True)


# --- the order of things ----------------------------------------------------------------------


def attack_of(item):
    return (
        getattr(getattr(item, "module", None), "ATTACK", None) if item.path.parent == HERE else None
    )


def is_control(item):
    return bool(item.callspec.params["stage"] == CONTROL)


def scene_of(item, attack):
    if not is_control(item):
        return Scene(attack.profile)
    return Scene(attack.profile, attack.guards) if attack.guards else Scene(Profile.STANDARD)


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(items):
    """Each scene is set once: it has one worker, and its attacks follow each other.

    In the standard profile all is there already.
    """
    scenes = {item: scene_of(item, attack) for item in items if (attack := attack_of(item))}
    for item, scene in scenes.items():
        if scene != Scene(Profile.STANDARD):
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
    if not (file := named_cluster()):
        yield OwnGround(request.getfixturevalue("cluster"))
        return
    try:
        with foreign_ground(file) as found:
            yield found
    except HarnessError as error:
        pytest.exit(f"nothing was attacked: {error}")


@pytest.fixture(scope="session")
def camp(request, ground):
    with tempfile.TemporaryDirectory() as folder:
        # The terminal's own line: what is printed would be kept from people until a test fails.
        pitched = Camp(ground, Path(folder), request.config.get_terminal_writer().line)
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
    director = request.config.stash[_DIRECTOR] = Director(camp.ground.own)
    yield director
    director.leave()


@pytest.fixture
def stage(request, camp, director):
    attack = attack_of(request.node)
    assert attack is not None, f"{request.path.name} declares no ATTACK"
    _demand_runnable(attack, camp.ground)
    if director:
        director.enter(scene_of(request.node, attack))
    told = Stage(attack, is_control(request.node), camp, Path(tempfile.mkdtemp(dir=camp.folder)))
    try:
        yield told
    finally:
        told.close()


def _demand_runnable(attack, ground):
    """What cannot be run here is skipped, which the table shows in red as NOT RUN with the reason,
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
    """Suites that come after ours find the cluster as we found it; first the attack takes away what
    it has planted.
    """
    try:
        return (yield)
    finally:
        director = item.config.stash.get(_DIRECTOR, None)
        if director and nextitem and not attack_of(nextitem):
            director.leave()


# --- the table --------------------------------------------------------------------------------


def pytest_itemcollected(item):
    """Reports carry what the table needs: pytest-xdist writes it in another process."""
    if attack := attack_of(item):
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
