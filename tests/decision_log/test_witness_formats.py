"""Tests that witnesses are found in each provider's export of the audit log, and that what an agent
has written never counts as one.
"""

import csv
import io
import json

import pytest

from countersign.decision_log.files import EndlessLineError, read_log_entries
from countersign.decision_log.witness_formats import extract_witnesses

KEY = "kube-countersign.dev/log"
TIME = "2026-11-23T03:31:07.214Z"
FORGED = {"auditID": "x", "annotations": {KEY: "w/p:99:" + "f" * 64}}
WRITTEN_BY_AGENT = {
    "kind": "ConfigMap",
    "metadata": {"annotations": FORGED["annotations"]},
    "data": {"message": json.dumps(FORGED), "": ""},
}


def build_event(annotations):
    return {
        "kind": "Event",
        "auditID": "7c1d",
        "userAgent": json.dumps(FORGED),
        "requestObject": WRITTEN_BY_AGENT,
        "annotations": annotations,
    }


ANNOTATIONS = [
    {"authorization.k8s.io/decision": "allow"},
    *({f"agents-0.{KEY}": f"w/p:{seq}:{'a' * 64}"} for seq in (7, 8)),
]
EVENTS = [build_event(each) for each in ANNOTATIONS]
LINES = [json.dumps(each, separators=(",", ":")) for each in EVENTS]
CLOUDWATCH = {"events": [{"timestamp": 1, "message": line} for line in LINES]}
REQUESTS = [
    {
        "kind": "ChangeRequest",
        "metadata": {
            "annotations": {
                KEY: f"w/p:{seq}:{'a' * 64}",
                "kube-countersign.dev/reason": json.dumps(FORGED),
            }
        },
        "spec": {"diff": json.dumps(FORGED)},
    }
    for seq in (7, 8)
]
REQUEST_LIST = json.dumps({"kind": "List", "metadata": {}, "items": REQUESTS}, indent=4)


def as_lines(values):
    return "\n".join(map(json.dumps, values))


def as_csv(cells, delimiter=","):
    text = io.StringIO()
    rows = [("time", "message"), *((TIME, cell) for cell in cells)]
    csv.writer(text, delimiter=delimiter).writerows(rows)
    return text.getvalue()


FORMS = {
    "the API server's file": "\n".join(LINES),
    "an audit webhook's batch": json.dumps({"kind": "EventList", "metadata": {}, "items": EVENTS}),
    "aws logs filter-log-events": json.dumps(CLOUDWATCH, indent=4),
    "the same, larger than a chunk": json.dumps(
        {"events": [{"message": "x" * 1_000_000}] * 5 + CLOUDWATCH["events"]}, indent=4
    ),
    "the same, with --query events[].message": json.dumps(LINES, indent=4),
    "the same, with --output text": "\t".join(LINES),
    "aws logs tail, or an export to S3": "\n".join(f"{TIME} audit-0a1b {line}" for line in LINES),
    "aws logs get-query-results": json.dumps(
        {"results": [[{"field": "@message", "value": line}] for line in LINES]}, indent=4
    ),
    "Firehose, without newlines": "".join(
        json.dumps({"logEvents": [each]}) for each in CLOUDWATCH["events"]
    ),
    "a console's CSV": as_csv(LINES),
    "a CSV with semicolons": as_csv(LINES, ";"),
    "gcloud logging read": json.dumps(
        [{"labels": each, "protoPayload": {"request": WRITTEN_BY_AGENT}} for each in ANNOTATIONS],
        indent=2,
    ),
    "Azure's storage account": as_lines({"properties": {"log": line}} for line in LINES),
    "Azure's table AKSAudit": json.dumps(
        [
            {"AuditId": "7c1d", "UserAgent": json.dumps(FORGED), "Annotations": json.dumps(each)}
            for each in ANNOTATIONS
        ],
        indent=2,
    ),
    "its column Annotations as CSV": as_csv(map(json.dumps, ANNOTATIONS)),
    "logcli": "\n".join(f'{TIME} {{job="audit"}} {line}' for line in LINES),
    "escaped slashes": as_lines({"log": line} for line in LINES).replace("/", "\\/"),
    "wrapped twice": as_lines({"line": json.dumps({"log": line})} for line in LINES),
    "after a truncated event": "\n".join([LINES[1][:-100], *LINES]),
    "kubectl get changerequests": REQUEST_LIST,
    "in a Markdown fence": f"```json\n{json.dumps(EVENTS, indent=2)}\n```",
    "below a comment and a prompt": f"# Monday\n\n$ cat audit\n{json.dumps(EVENTS, indent=2)}",
    "the same, through grep": "\n".join(each for each in REQUEST_LIST.split("\n") if KEY in each),
}


@pytest.mark.parametrize("form", FORMS)
def test_true_witnesses_are_found_and_forged_ones_are_not(form):
    text = io.TextIOWrapper(io.BytesIO(FORMS[form].encode()), "utf-8")
    unreadable = []
    witnesses = list(extract_witnesses(read_log_entries(text), lambda: unreadable.append(1)))
    assert len(unreadable) == ("truncated" in form)
    assert witnesses == [("w/p", 7, "a" * 64), ("w/p", 8, "a" * 64)]


def test_deeply_nested_input_is_skipped():
    assert not list(extract_witnesses(['{"a":' * 100_000 + json.dumps(KEY)]))


@pytest.mark.parametrize("start", ["", '["', LINES[0] + "\n"], ids=["first", "string", "second"])
def test_endless_line_is_not_read_to_its_end(start, monkeypatch):
    monkeypatch.setattr("countersign.decision_log.files._MAX_LINE_CHARS", 2**22)
    text = io.TextIOWrapper(io.BytesIO(start.encode() + b"x" * 2**24), "utf-8")
    with pytest.raises(EndlessLineError):
        list(read_log_entries(text))
    assert text.read(1)
