"""Checks that the bugs which `python -m tests.fuzz.planted` injects still apply to the code. The
nightly run checks that they are found.
"""

import pytest

from tests.fuzz.planted import FAULTS, ROOT


@pytest.mark.parametrize("fault", FAULTS, ids=lambda fault: fault.what)
def test_patch_that_injects_a_bug_to_test_the_fuzzer_still_applies(fault):
    text = (ROOT / "controller" / "countersign" / fault.file).read_text()
    assert text.count(fault.old) == 1, f"write it anew in tests/fuzz/planted.py: {fault.old!r}"
    compile(text.replace(fault.old, fault.new), fault.file, "exec")
