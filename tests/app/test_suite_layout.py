"""Each test can be read, moved and run without the other test modules."""

import re

from tests.controlplane.paths import ROOT


def find_lines(folder, pattern):
    return [
        f"{file.relative_to(ROOT)}: {line}"
        for file in sorted((ROOT / folder).rglob("*.py"))
        for line in re.findall(pattern, file.read_text(), re.MULTILINE)
    ]


def test_no_module_imports_a_test_module():
    imports = find_lines("tests", r"^ *(?:from|import) tests\.[\w.]*(?: import )?\btest_\w+")
    assert imports == [], "move what they share into a module such as _helpers.py"


def test_end_to_end_tests_are_not_numbered():
    numbered = find_lines("tests/e2e", r"def test_\d+_\w+")
    assert numbered == [], "steps that depend on their order belong in one test"
