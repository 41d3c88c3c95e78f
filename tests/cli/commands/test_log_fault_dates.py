"""`log deletions` fails only for a changed or missing record that may belong to its period."""

import json
import random

import pytest

from countersign.__main__ import main
from countersign.decision_log.record import ChainHead

PERIOD = "--since 2026-10-15 --until 2026-10-17"
"""Record N is of October 10 + N, so this has the records 5 to 7."""
LONG_AGO = "2026-10-01T12:00:00.000000Z"


def build_lines():
    head, lines = ChainHead("webhook", "one"), []
    for day in range(10, 23):
        line, head = head.append({"time": f"2026-10-{day}T12:00:00.000000Z", "decision": "Refuse"})
        lines.append(line)
    return lines


def change(line, **fields):
    return json.dumps({**json.loads(line), **fields})


def change_and_hash(line, **fields):
    record = {**json.loads(line), **fields}
    del record["hash"]
    return ChainHead("webhook", "one", record["seq"], record["prev"]).append(record)[0]


@pytest.fixture(params=["in order", "shuffled"])
def run(request, tmp_path):
    """Returns the status for the period. `replaced` has the new text of some lines."""

    def run(replaced, flags=PERIOD):
        lines = [replaced.get(seq, line) for seq, line in enumerate(build_lines())]
        if request.param == "shuffled":
            random.Random(1).shuffle(lines)
        (tmp_path / "log").write_text("\n".join(lines))
        assert main(["log", "verify", f"{tmp_path}/log"]) == 1
        assert main(["log", "deletions", f"{tmp_path}/log"]) == 1
        return main(["log", "deletions", f"{tmp_path}/log", *flags.split()])

    return run


LINES = build_lines()


@pytest.mark.parametrize("seq", range(1, 12))
def test_fault_counts_if_its_neighbours_enclose_a_part_of_the_period(run, seq):
    status = 1 if 4 <= seq <= 8 else 0
    assert run({seq: ""}) == status
    assert run({seq: change(LINES[seq], decision="Allow")}) == status


def test_faults_outside_the_period_are_counted_in_a_note(run, capsys):
    assert run({0: change(LINES[0], user="x"), 2: "", 10: "", 11: ""}) == 0
    assert "Outside it, the log has 3 errors. For details, run: " in capsys.readouterr().out


@pytest.mark.parametrize(
    "replaced",
    [
        {6: change(LINES[6], time=LONG_AGO)},
        {6: change(LINES[6], time=LONG_AGO, seq=1)},
        {6: change(LINES[6], time=LONG_AGO, process="other")},
        {5: change_and_hash(LINES[5], time=LONG_AGO)},
        {5: "", 6: change_and_hash(LINES[6], time=LONG_AGO)},
        {6: change_and_hash(LINES[6], time=LONG_AGO, seq=1000)},
        {5: "", 6: "", 7: ""},
        {1: change(LINES[1], time="2026-10-16T00:00:00Z")},
    ],
    ids=[
        "backdated",
        "moved to an old place",
        "moved to another process",
        "backdated with a new hash",
        "removed, and its neighbour backdated",
        "moved behind the end",
        "all of the period removed",
        "moved into the period",
    ],
)
def test_false_date_hides_no_fault(run, replaced):
    assert run(replaced) == 1


@pytest.mark.parametrize(
    "line", [LINES[1][:-9], change(LINES[1], seq=None)], ids=["torn", "no seq"]
)
def test_fault_that_cannot_be_dated_counts(run, line):
    assert run({1: line}) == 1


def test_changed_end_of_a_chain_may_be_of_any_later_time(run):
    assert run({12: change(LINES[12], user="x")}, "--since 2026-12-01") == 1


def test_old_fault_hides_no_truncation(run, tmp_path):
    (tmp_path / "witness").write_text(f'"kube-countersign.dev/log": "webhook/one:13:{"a" * 64}"')
    assert run({1: ""}, f"{PERIOD} --against {tmp_path}/witness") == 1
