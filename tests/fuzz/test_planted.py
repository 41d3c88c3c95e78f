"""The faults that `python -m tests.fuzz.planted` puts into the core still have their places;
whether they are found is for the nightly run.
"""

import pytest

from tests.fuzz.planted import FAULTS, ROOT


@pytest.mark.parametrize("fault", FAULTS, ids=lambda fault: fault.what)
def test_a_fault_has_its_place(fault):
    text = (ROOT / "controller" / "countersign" / fault.file).read_text()
    assert text.count(fault.old) == 1, f"write it anew in tests/fuzz/planted.py: {fault.old!r}"
    compile(text.replace(fault.old, fault.new), fault.file, "exec")
