"""The operator logs each withdrawal once, also a sponsor's that lifts a stop."""

import json

import pytest

from countersign.decision_log.filters import RecordFilter
from countersign.decision_log.reader import format_record
from tests.operator._rounds import reconcile_requests
from tests.support.objects import KIRO, MINUTE
from tests.support.operator import OperatorHarness
from tests.support.replicas import get_change_request_name

ALICE = "alice@example.com"


def read_withdrawals(operator):
    reconcile_requests(operator)
    reconcile_requests(operator, after=MINUTE)
    return [record for record in map(json.loads, operator.log.lines) if "withdrawal" in record]


@pytest.mark.parametrize("before", ["pending", "rejected", "withdrawn"])
def test_each_withdrawal_is_logged_once_even_after_a_restart(story, operator, before):
    name = get_change_request_name(story.delete())
    if before == "rejected":
        story.sign(name, verdict="Reject")
    if before == "withdrawn":
        story.withdraw(name, KIRO)
    assert len(read_withdrawals(operator)) == (before == "withdrawn")

    story.withdraw(name, ALICE)
    *earlier, record = read_withdrawals(operator)
    assert len(earlier) == (before == "withdrawn")
    assert format_record(record).endswith(f"  Withdrawn            {name}, by {ALICE}")
    assert RecordFilter(change_request=name).matches(record)
    assert read_withdrawals(OperatorHarness(story.world)) == []
