"""A pytest plugin that keeps a broken cluster from failing the tests of later files.

After each file, it checks the cluster that the files share. If that is broken, the file fails, and
the session's fixtures end. The next test that needs them then starts a new cluster.
"""

from collections.abc import Callable

import pytest

CHECK = pytest.StashKey[Callable[[str], None]]()
"""Set while a shared cluster runs. It takes the file's name, and raises if the cluster is broken."""
_IS_BROKEN = pytest.StashKey[bool]()
_SHOULD_CHECK = pytest.StashKey[bool]()


@pytest.fixture(scope="module", autouse=True)
def _check_shared_cluster(request):
    """It is set up before the file's own fixtures, so it ends after they have cleaned up."""
    yield
    stash = request.config.stash
    if CHECK not in stash or not stash.get(_SHOULD_CHECK, False):
        return
    try:
        stash[CHECK](request.path.stem)
    except Exception as error:
        stash[_IS_BROKEN] = True
        raise AssertionError(f"{request.path.name} left the shared cluster broken") from error


@pytest.hookimpl(wrapper=True)
def pytest_runtest_teardown(item):
    stash = item.config.stash
    # The control of an attack leaves its protection off on purpose, for the next control.
    stash[_SHOULD_CHECK] = item.get_closest_marker("control") is None
    stash[_IS_BROKEN] = False
    try:
        return (yield)
    finally:
        stash[_SHOULD_CHECK] = False  # After Ctrl-C, the fixtures end without this hook.
        if stash[_IS_BROKEN]:
            # pytest has no public way to end the session's fixtures early.
            item.session._setupstate.teardown_exact(None)
