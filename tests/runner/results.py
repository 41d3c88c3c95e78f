"""A pytest plugin that reports what the exit code hides: reruns, and which tests really ran.

The last line counts the reruns (tests/controlplane/reruns.py). If OUTCOMES_FILE is set, each test's
outcome is appended to it, for the table of `make test-release`. With `--durations`, the
summary also names the slowest files.
"""

import os
import re
import tempfile
from collections import Counter
from pathlib import Path

import pytest

from tests.controlplane import reruns

OUTCOMES_VARIABLE = "OUTCOMES_FILE"
# pytest-xdist appends the name of a test's group to its ID.
_GROUP = re.compile(r"@[^\]@]+$")
_SLOWEST_FILES = 30


def pytest_configure(config):
    if not hasattr(config, "workerinput"):
        config.pluginmanager.register(_Reporter(config))


class _Reporter:
    """Runs in the process that starts the workers, which inherit its environment."""

    def __init__(self, config):
        self._outcomes = os.environ.get(OUTCOMES_VARIABLE)
        if not os.environ.get(reruns.VARIABLE):
            folder = tempfile.TemporaryDirectory()
            config.add_cleanup(folder.cleanup)
            os.environ[reruns.VARIABLE] = str(Path(folder.name, "reruns"))
        self._file = Path(os.environ[reruns.VARIABLE])
        self._earlier = len(reruns.read(self._file))
        self._seconds = Counter()

    def pytest_runtest_logreport(self, report):
        self._seconds[report.nodeid.partition("::")[0]] += report.duration
        if self._outcomes and (report.when == "call" or not report.passed):
            with Path(self._outcomes).open("a") as file:
                print(report.outcome, _GROUP.sub("", report.nodeid), file=file)

    def pytest_terminal_summary(self, terminalreporter, config):
        if config.option.durations is None:
            return
        terminalreporter.section(f"slowest files, of {self._seconds.total():.0f}s in all")
        for file, seconds in self._seconds.most_common(_SLOWEST_FILES):
            terminalreporter.line(f"{seconds:.0f}s {file}")

    @pytest.hookimpl(trylast=True)
    def pytest_unconfigure(self, config):
        terminal = config.pluginmanager.get_plugin("terminalreporter")
        if terminal is None or config.option.collectonly or config.option.help:
            return
        causes = reruns.read(self._file)[self._earlier :]
        for cause in causes:
            terminal.line(f"RERUN {cause}", yellow=True)
        terminal.line(f"reruns: {len(causes)}", yellow=bool(causes))
