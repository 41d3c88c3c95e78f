"""docs/posture.md has a row for each bypass, with the words that the code says it with.

`doctor` tells the rest, and the remedies.
"""

from countersign.escalation.posture.bypasses import BYPASSES, Bypass, Refused
from tests.docs.pages import page


def row(bypass: Bypass) -> str:
    closers = [] if bypass.refused is Refused.NOWHERE else [bypass.refused.value]
    if bypass.denied:
        closers.append(
            "the authorizer"
            + (", in some namespaces" if all(denied.namespaces for denied in bypass.denied) else "")
        )
    lets, *_ = bypass.lets.split(", which ")
    return f"| `{bypass.name}` | {lets} | {'; '.join(closers) or 'nothing'} |"


def test_the_tables_are_those_of_the_code() -> None:
    direct, indirect = page("docs/posture.md").section("Bypasses").text.split("**Indirect**")
    for text, is_direct in ((direct, True), (indirect, False)):
        shown = [line for line in text.splitlines() if line.startswith("| `Can")]
        assert shown == [row(bypass) for bypass in BYPASSES if bypass.direct is is_direct]
