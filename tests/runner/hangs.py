"""A pytest plugin that ends a hanging test with a failure and its stack.

pytest-timeout raises in the test once, and stops its timer at the first failure. That is not
enough: leaving `with Popen(...)` then waits for the child, and a fixture's teardown has no limit.
So the alarm repeats, and starts again for the teardown. If the exception cannot end the test
either, because it is swallowed or Python does not get control, faulthandler prints all stacks and
ends the process.
"""

import faulthandler
import os
import signal
import sys

import pytest

_ALARMS = 3
_STDERR = pytest.StashKey[int]()
_SETTINGS = pytest.StashKey[object]()


def pytest_configure(config):
    # While a test runs, pytest captures the original descriptor.
    config.stash[_STDERR] = os.dup(sys.__stderr__.fileno())


def pytest_unconfigure(config):
    os.close(config.stash[_STDERR])


@pytest.hookimpl(wrapper=True)
def pytest_timeout_set_timer(item, settings):
    result = yield
    item.stash[_SETTINGS] = settings
    if settings.method == "signal" and signal.getitimer(signal.ITIMER_REAL)[0]:
        signal.setitimer(signal.ITIMER_REAL, settings.timeout, settings.timeout)
    # Between two alarms: faulthandler reads stacks without the GIL, and may crash on a running one.
    last_resort = settings.timeout * (_ALARMS + 0.5)
    faulthandler.dump_traceback_later(last_resort, file=item.config.stash[_STDERR], exit=True)
    return result


@pytest.hookimpl(wrapper=True)
def pytest_timeout_cancel_timer():
    faulthandler.cancel_dump_traceback_later()
    return (yield)


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_runtest_teardown(item):
    if settings := item.stash.get(_SETTINGS, None):
        item.config.hook.pytest_timeout_cancel_timer(item=item)
        item.config.hook.pytest_timeout_set_timer(item=item, settings=settings)
    return (yield)
