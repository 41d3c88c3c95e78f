"""Divides the tests into the parts that `--part` selects. Each test is in exactly one.

tests/README.md says when to run which.
"""

from collections import Counter
from collections.abc import Iterable
from fnmatch import fnmatch
from pathlib import PurePath

import pytest

MAIN = "main"
"""The cluster tests of CI: those that share a cluster and are not `nightly`, the upgrade, and the
comparison with docs/security/admission-objects.yaml. Of each attack, it has only the first test.
"""
_REST = "rest"

SLOW_UNIT_TESTS = (
    "tests/browser/*",
    "tests/chart/test_alert_rules.py",
    "tests/compatibility/test_results.py",
    "tests/compatibility/test_stored_history.py",
    # The tests of our test tools.
    "tests/chaos/*",
    "tests/controlplane/*",
    "tests/docs/test_comparing.py",
    "tests/fuzz/test_planted.py",
    "tests/runner/*",
)
"""`make test` leaves these out, and every other test that needs Chromium."""

OWN_CLUSTER = {
    "compatibility": ("test_unreliable_api_server", "test_versions"),
    "gitops": ("test_gitops", "test_real_argo_cd"),
    "installation": (
        "test_approval_only",
        "test_back_up",
        "test_commands",
        "test_install",
        "test_last_resort",
        "test_manifests",
        "test_remove_records",
        "test_roster",
        "test_roster_random",
        "test_team_in_git",
        "test_tutorial",
        "test_undo_pages",
        "test_uninstall",
    ),
}
"""The files that start clusters of their own. All their tests are in that part."""

NIGHTLY_TESTS = {
    "compatibility": ("test_unknown_fields",),
    "gitops": ("test_examples", "test_real_flux"),
    "undo": (
        "test_always_*",
        "test_history*",
        "test_no_copy_*",
        "test_odd_*",
        "test_retained_*",
        "test_undo*",
    ),
}
"""The parts of the other files' `nightly` tests. Those of any file not named here are the rest."""

END_TO_END = (MAIN, *sorted(OWN_CLUSTER | NIGHTLY_TESTS), _REST)
PARTS = ("unit-fast", "unit-slow", *END_TO_END)

LONGEST = (
    "test_unreliable_api_server",
    "test_uninstall",
    "test_real_argo_cd",
    "test_upgrade",
    "test_last_resort",
    "test_tutorial",
    "test_commands",
    "test_gitops",
    "test_promise",
    "test_undo_applications",
    "test_undo_model",
    "test_undo",
    "test_always_retained",
    "test_always_recorded",
    "test_history_gaps",
)
"""These files start first, so that no worker ends long after the others. `--durations=1` times files."""


def find_part(item: pytest.Item) -> str:
    file = PurePath(item.nodeid.partition("::")[0])
    if file.parent.name not in ("e2e", "jailbreak"):
        if _matches(str(file), SLOW_UNIT_TESTS) or "browser" in getattr(item, "fixturenames", ()):
            return "unit-slow"
        return "unit-fast"
    for part, names in OWN_CLUSTER.items():
        if file.stem in names:
            return part
    if not item.get_closest_marker("nightly"):
        return MAIN
    for part, patterns in NIGHTLY_TESTS.items():
        if _matches(file.stem, patterns):
            return part
    return _REST


def list_variants_of_attacks(items: Iterable[pytest.Item]) -> list[pytest.Item]:
    """All tests of each attack but its first. `make jailbreak` runs them."""
    attacks = set()
    variants = []
    for item in items:
        if item.path in attacks:
            variants.append(item)
        elif item.path.parent.name == "jailbreak":
            attacks.add(item.path)
    return variants


def _matches(name: str, patterns: Iterable[str]) -> bool:
    return any(fnmatch(name, pattern) for pattern in patterns)


def sort_longest_first(items: list[pytest.Item]) -> None:
    """Sorts the groups that pytest-xdist deals out: LONGEST, and then those with the most tests."""
    groups = {item: _get_group(item) for item in items}
    sizes = Counter(groups.values())

    def rank(item: pytest.Item) -> tuple[int, int]:
        group = groups[item]
        if group in LONGEST:
            return LONGEST.index(group), 0
        return len(LONGEST), -sizes[group]

    items.sort(key=rank)


def _get_group(item: pytest.Item) -> str:
    if marker := item.get_closest_marker("xdist_group"):
        return str(marker.args[0])
    return item.nodeid
