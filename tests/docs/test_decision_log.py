"""docs/decision-log.md shows a record as the webhook writes it, and has each field and each
reason.
"""

import json
import re

from countersign.decision.response import Reason
from countersign.decision_log.record import verify
from tests.compatibility.offered import offered
from tests.docs.pages import page

LOG = page("docs/decision-log.md")


def test_the_record_has_its_hash() -> None:
    [shown] = LOG.blocks("")
    found = verify([json.dumps(json.loads(shown.text))])
    assert (found.records, found.faults) == (1, {})


def test_each_field_and_each_reason_has_a_row() -> None:
    said = {
        word
        for line in LOG.text.splitlines()
        if line.startswith("| `")
        for word in re.findall(r"`(\w+)`", line.split(" | ")[0])
    }
    fields = {name.partition(".")[0] for name in offered()["fields of the decision log"]}
    assert fields | set(map(str, Reason)) <= said
