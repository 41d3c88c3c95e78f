"""docs/reference/labels.md lists exactly the labels and annotations that the code and the chart use."""

import re

from countersign.api import protection_levels
from countersign.api.names import GROUP
from countersign.api.types import ProtectFrom
from tests.controlplane.paths import ROOT
from tests.docs.pages import load_page

_PAGE = load_page("docs/reference/labels.md")
_LISTED = set(re.findall(r"(?m)^\| `([^`]+)` \|", _PAGE.text))
# A key ends in a letter, unlike an API version or a prefix such as `aggregate-`.
_KEY = re.compile(rf"\b((?:[a-z]+\.)?{re.escape(GROUP)}/[a-z-]*[a-z])(?![\w{{-])")


def find_keys() -> set[str]:
    files = [
        *(ROOT / "controller/countersign").rglob("*.py"),
        *(file for file in (ROOT / "charts/countersign/templates").rglob("*") if file.is_file()),
    ]
    keys = {
        key for file in files for key in _KEY.findall(file.read_text().replace("{GROUP}", GROUP))
    }
    # `changerequests.GROUP/NAME` names an object for kubectl.
    return {key for key in keys if not key.startswith("changerequests.")}


def test_labels_docs_list_every_label_and_annotation_and_no_other() -> None:
    prefix, *names = _PAGE.section("Used internally").inline_code()
    internal = {prefix + name for name in names}
    assert {key for key in _LISTED if GROUP in key} | internal == find_keys()


def test_labels_docs_list_every_value_of_the_protected_label() -> None:
    levels = (ProtectFrom.PEOPLE, ProtectFrom.EVERYONE)
    values = {
        *protection_levels.list_label_values_for_enforce_mode(levels),
        *protection_levels.list_label_values_for_audit_mode(levels),
    }
    assert {key for key in _LISTED if "/" not in key} == values
