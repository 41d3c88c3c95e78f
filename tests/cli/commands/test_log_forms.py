"""Tests that `log verify`, `log show` and `report --log` read the decision log in each format that
log collectors produce, and detect a changed record in it.
"""

import bz2
import csv
import gzip
import io
import json
import lzma
import tracemalloc
from compression import zstd
from datetime import UTC, datetime, timedelta

import pytest

from countersign.cli.commands.log import log_command
from countersign.cli.commands.report import report_command
from countersign.decision_log import files
from countersign.decision_log.record import ChainHead, build_process_start_record
from countersign.kube.times import render_time_microseconds

NOW = datetime.now(UTC).replace(microsecond=120_000)
LONG = ["e" * 60 + str(number) for number in range(600)]
"""Environment names that make a record so long that container runtimes split its line."""


def build_decision(number):
    return {
        "time": render_time_microseconds(NOW - timedelta(minutes=9 - number)),
        "agents": ["kiro"],
        "sponsors": ["alice"],
        "user": 'oidc:"kiro", \\ {"x": 1} é\x1b[31m',
        "environments": LONG if number == 3 else ["default"],
        "operation": "DELETE",
        "target": {"resource": "namespaces", "name": f"payments-{number}\x1b[31m"},
        "decision": "Refuse",
        "reason": "Pending",
        "changeRequest": f"delete-namespace-payments-{number}",
        "milliseconds": 0 if number == 5 else number / 2,  # as in the record of a removal
    }


def build_log_lines():
    line, link = ChainHead("webhook-a", "p1").append(
        build_process_start_record(now=NOW - timedelta(minutes=10), version="0.1.0")
    )
    found = [line]
    for number in range(1, 7):
        line, link = link.append(build_decision(number))
        found.append(line)
    return found


def join_lines(lines, end="\n"):
    return "".join(line + end for line in lines)


def make_json_lines_format(wrap):
    """Returns a format that wraps each log line in one line of JSON."""
    return lambda lines: join_lines([json.dumps(wrap(line)) for line in lines]).encode()


def make_prefixed_format(prefix):
    return lambda lines: join_lines(
        [
            prefix + line
            for line in ["2026-12-21 21:00:00,123 INFO    countersign: listening", *lines]
        ]
    ).encode()


def split_long_line(line):
    return [line[start : start + 16_384] for start in range(0, len(line), 16_384)]


def format_as_containerd(lines):
    """The format of /var/log/pods, in which stderr lines may appear between the parts of one stdout
    line.
    """
    parts = [
        (part, "F" if part == split_long_line(line)[-1] else "P")
        for line in lines
        for part in split_long_line(line)
    ]
    return join_lines(
        [
            f"{STAMP} stdout {tag} {part}\n{STAMP} stderr F 2026-12-21 INFO    x: y"
            for part, tag in parts
        ]
    ).encode()


def format_as_docker(lines):
    parts = [part for line in lines for part in split_long_line(line + "\n")]
    return join_lines(
        [
            json.dumps({"log": part, "stream": "stdout", "time": STAMP}, separators=(",", ":"))
            for part in parts
        ]
    ).encode()


def format_as_cloud_logging(line):
    """Cloud Logging moves the time out of the payload, reorders the fields, and writes 1.0 as 1."""
    payload = {key: value for key, value in reversed(json.loads(line).items()) if key != "time"}
    if payload.get("milliseconds") == int(payload.get("milliseconds", 0.5)):
        payload["milliseconds"] = int(payload["milliseconds"])
    time = json.loads(line)["time"].replace("120000Z", "12Z")
    return {
        "insertId": "1a",
        "jsonPayload": payload,
        "labels": {"k8s-pod/app": "countersign"},
        "severity": "INFO",
        "timestamp": time,
    }


def convert_integers_to_floats(line):
    """Lua scripts in log collectors have no integer type."""
    return {
        key: float(value) if type(value) is int else value
        for key, value in json.loads(line).items()
    }


def format_as_csv(lines):
    file = io.StringIO()
    csv.writer(file).writerows(
        [["@timestamp", "@message", "labels"], *([STAMP, line, '{"a": "b"}'] for line in lines)]
    )
    return file.getvalue().encode()


def merge_with_collector_fields(line):
    return {
        "@timestamp": STAMP,
        "stream": "stdout",
        "_p": "F",
        **json.loads(line),
        "kubernetes": {"pod_name": "webhook-a"},
    }


def format_as_loki(lines):
    streams = [
        {
            "stream": {"app": "countersign"},
            "values": [["1766350000000000000", line] for line in part],
        }
        for part in (lines[::2], lines[1::2])
    ]
    return json.dumps(
        {"status": "success", "data": {"resultType": "streams", "result": streams}}
    ).encode()


STAMP = "2026-12-21T21:00:00.123456789Z"
FORMS = {
    "as written": lambda x: join_lines(x).encode(),
    "PowerShell 5": lambda x: join_lines(x, "\r\n").encode("utf-16"),
    "UTF-16 without a mark": lambda x: join_lines(x, "\r\n").encode("utf-16-le"),
    "PowerShell, UTF-8": lambda x: join_lines(x, "\r\n").encode("utf-8-sig"),
    "two files with marks": lambda x: (
        join_lines(x[:3]).encode("utf-8-sig") + join_lines(x[3:]).encode("utf-8-sig")
    ),
    "kubectl logs --prefix": make_prefixed_format("[pod/countersign-webhook-5d8f-x2x9k/webhook] "),
    "kubectl logs --timestamps": make_prefixed_format(f"{STAMP} "),
    "kubectl logs with both": make_prefixed_format(
        f"[pod/countersign-webhook-5d8f-x2x9k/webhook] {STAMP} "
    ),
    "stern": make_prefixed_format("countersign-webhook-5d8f-x2x9k webhook "),
    "journald": make_prefixed_format("Dec 21 21:00:00 node-7 webhook[812]: "),
    "syslog": make_prefixed_format("<134>1 2026-12-21T21:00:00.003Z node-7 webhook 812 - - "),
    "syslog with a level": make_prefixed_format(
        "<134>1 2026-12-21T21:00:00.003Z node-7 webhook 812 INFO - "
    ),
    "syslog with structured data": make_prefixed_format(
        r'<134>1 2026-12-21T21:00:00.003Z node-7 webhook 812 ID47 [k8s@32473 pod="webhook-a" app="a\"b\]\\"][x@1 y="{" z="{\"seq\":1}"] '
        "\ufeff"
    ),
    "a node's file": format_as_containerd,
    "Docker": format_as_docker,
    "Vector": make_json_lines_format(
        lambda line: {
            "file": "/var/log/pods/x/0.log",
            "kubernetes": {"pod_labels": {"a": "b"}},
            "message": line,
            "stream": "stdout",
        }
    ),
    "Vector's objects in S3, one after the other": lambda x: (
        "\n".join(x[:2]) + "\n".join(x[2:5]) + "\n".join(x[5:])
    ).encode(),
    "Kinesis Firehose": lambda x: "".join(x).encode(),
    "Fluent Bit": make_json_lines_format(
        lambda line: {"date": 1766350000.1, "log": line, "stream": "stdout", "logtag": "F"}
    ),
    "Fluent Bit, with a script": make_json_lines_format(
        lambda line: {"date": 1766350000.1, "parsed": convert_integers_to_floats(line)}
    ),
    "Fluent Bit, merged": make_json_lines_format(merge_with_collector_fields),
    "Fluent Bit, merged and kept": make_json_lines_format(
        lambda line: {**merge_with_collector_fields(line), "log": line}
    ),
    "Fluent Bit for CloudWatch": make_json_lines_format(
        lambda line: {"log": line, "log_processed": json.loads(line)}
    ),
    "logcli": lambda x: join_lines(
        [f'2026-12-21T21:00:00Z {{app="countersign", pod="a"}} {line}' for line in x[::-1]]
    ).encode(),
    "logcli, of labels with quotes": make_prefixed_format(
        r'2026-12-21T21:00:00Z {app="counter\"sign\"", pod="{a}"} '
    ),
    "logcli without labels": lambda x: join_lines(
        [f"2026-12-21T21:00:00+01:00 {{}} {line}" for line in x[::-1]]
    ).encode(),
    "logcli -o jsonl": make_json_lines_format(
        lambda line: {"labels": {"app": "countersign"}, "line": line, "timestamp": STAMP}
    ),
    "Grafana": lambda x: json.dumps(
        [{"line": line, "timestamp": "1766350000000000000", "fields": {}} for line in x]
    ).encode(),
    "Loki's API": format_as_loki,
    "aws logs filter-log-events": lambda x: json.dumps(
        {"events": [{"timestamp": 1, "message": line} for line in x]}, indent=4
    ).encode(),
    "aws logs tail": make_prefixed_format(
        "2026-12-21T21:00:00.123000+00:00 countersign/webhook-a "
    ),
    "CloudWatch, exported to S3": lambda x: gzip.compress(
        join_lines([f"{STAMP} {line}" for line in x]).encode()
    ),
    "CloudWatch Insights, CSV": format_as_csv,
    "gcloud logging read": lambda x: json.dumps(
        [format_as_cloud_logging(line) for line in x[::-1]], indent=2
    ).encode(),
    "Google Cloud, lines": make_json_lines_format(format_as_cloud_logging),
    "Google Cloud, text": make_json_lines_format(
        lambda line: {"textPayload": line, "timestamp": STAMP}
    ),
    "Elasticsearch": lambda x: json.dumps(
        {"hits": {"hits": [{"_id": "a", "_source": {"message": line}} for line in x]}}
    ).encode(),
    "jq": lambda x: join_lines([json.dumps(json.loads(line), indent=2) for line in x]).encode(),
    "jq -s": lambda x: json.dumps(list(map(json.loads, x)), indent=2).encode(),
    "jq -cs": lambda x: json.dumps(list(map(json.loads, x))).encode(),
    "an array, one record a line": lambda x: ("[" + ",\n".join(x) + "]").encode(),
    "gzip": lambda x: gzip.compress(join_lines(x).encode()),
    "several in gzip": lambda x: b"".join(gzip.compress(join_lines([line]).encode()) for line in x),
    "bzip2": lambda x: bz2.compress(join_lines(x).encode()),
    "zstd": lambda x: zstd.compress(join_lines(x).encode()),
    "xz, of UTF-16": lambda x: lzma.compress(join_lines(x).encode("utf-16")),
    "several in bzip2": lambda x: b"".join(bz2.compress(join_lines([line]).encode()) for line in x),
    "Kusto, with a seventh digit": make_json_lines_format(
        lambda line: {"LogMessage": line.replace("120000Z", "1200000Z")}
    ),
    "a time without its zeros": lambda x: join_lines(x).replace("120000Z", "12+00:00").encode(),
    "newest first": lambda x: join_lines(x[::-1]).encode(),
}


@pytest.fixture(params=[1 << 21, 40_000], ids=["at once", "in pieces"])
def piece(request, monkeypatch):
    """Runs the test with two chunk sizes, because large JSON documents are read in chunks."""
    monkeypatch.setattr(files, "_CHUNK_CHARS", request.param)


@pytest.mark.usefixtures("piece")
@pytest.mark.parametrize("form", FORMS)
def test_each_command_reads_each_log_format(form, tmp_path, capsys):
    file = tmp_path / "log"
    file.write_bytes(FORMS[form](build_log_lines()))
    assert log_command(["verify", str(file)]) == 0, capsys.readouterr().err
    said = capsys.readouterr().out
    assert said.startswith(
        "7 records of 1 process verified: no record was changed, and there is no gap.\n  webhook-a/p1 ends with record 6.\n"
    )
    assert log_command(["show", str(file)]) == 0
    shown = capsys.readouterr().out
    assert shown.count("\n") == 7
    assert all(f"DELETE namespaces payments-{number}" in shown for number in range(1, 7))
    assert "\x1b" not in shown
    assert report_command(["--log", str(file), "-o", "json"]) == 0
    assert sorted(
        (row["requester"], row["held"]) for row in json.loads(capsys.readouterr().out)
    ) == [("kiro", 1), ("kiro", 5)]


@pytest.mark.parametrize("form", FORMS)
def test_show_prints_a_repeated_record_once_but_hides_no_changed_one(form, tmp_path, capsys):
    lines = build_log_lines()
    changed = lines[2].replace('"Refuse"', '"Allow"')
    file = tmp_path / "log"
    file.write_bytes(FORMS[form]([changed, *lines, *lines[1:4], changed, lines[1]]))
    assert log_command(["show", str(file)]) == 0
    shown = capsys.readouterr().out
    assert (shown.count("\n"), shown.count("Refuse"), shown.count("Allow")) == (8, 6, 1)


def test_each_file_may_have_its_own_format(tmp_path, capsys):
    forms = (
        "as written",
        "PowerShell 5",
        "jq",
        "gzip",
        "bzip2",
        "CloudWatch Insights, CSV",
        "zstd",
    )
    (tmp_path / "empty").touch()
    for form, line in zip(forms, build_log_lines(), strict=True):
        (tmp_path / form).write_bytes(FORMS[form]([line]))
    assert log_command(["verify", *map(str, tmp_path.iterdir())]) == 0
    assert capsys.readouterr().out.startswith("7 records of 1 process verified")


@pytest.mark.parametrize("command", ["verify", "deletions"])
@pytest.mark.parametrize("plain", ["as written", "Kinesis Firehose", "kubectl logs --prefix", "jq"])
@pytest.mark.parametrize("order", ["plain gzip", "gzip plain", "plain gzip plain"])
def test_plain_and_gzipped_files_in_one_are_refused(command, plain, order, tmp_path, capsys):
    parts = {"plain": FORMS[plain](build_log_lines()), "gzip": FORMS["gzip"](build_log_lines())}
    (tmp_path / "log").write_bytes(b"".join(parts[name] for name in order.split()))
    assert log_command([command, str(tmp_path / "log")]) == 2
    assert "pass each as an argument" in capsys.readouterr().err


@pytest.mark.parametrize(("name", "form"), [("log.gz", "as written"), ("log.xz", "gzip")])
def test_contents_decide_the_compression_and_not_the_name(name, form, tmp_path):
    (tmp_path / name).write_bytes(FORMS[form](build_log_lines()))
    assert log_command(["verify", str(tmp_path / name)]) == 0


@pytest.mark.parametrize(
    "line", [f"settings reloaded, hash={'a' * 64}", "\x07\x00 beep", "語" * 100, f'"{"a" * 64}"']
)
def test_line_of_another_program_is_ignored(line, tmp_path):
    (tmp_path / "log").write_bytes(join_lines([*build_log_lines(), line]).encode())
    assert log_command(["verify", str(tmp_path / "log")]) == 0


def test_invalid_byte_damages_only_its_own_record(tmp_path, capsys):
    log = FORMS["as written"](build_log_lines()).replace(b"payments-2", b"payments\xff2", 1)
    (tmp_path / "log").write_bytes(log)
    assert log_command(["verify", str(tmp_path / "log")]) == 1
    assert "1 error in 7 records" in capsys.readouterr().err


def test_several_files_are_one_log(tmp_path, capsys):
    lines = build_log_lines()
    parts = {"old": lines[:3], "middle": lines[2:5], "new": lines[5:], "other": ["PK\x03\x04"]}
    for name, part in parts.items():
        (tmp_path / name).write_text(join_lines(part))
    old, middle, new, other = (str(tmp_path / name) for name in parts)
    assert log_command(["show", old, middle, new]) == 0
    assert capsys.readouterr().out.count("\n") == 7
    assert log_command(["verify", old, new]) == 1
    assert "Records 3 to 4 of webhook-a/p1 are missing." in capsys.readouterr().err
    assert log_command(["deletions", old, other, middle]) == 2
    assert f"There is no decision record in {other}." in capsys.readouterr().err


EMPTY_EXPORTS = {
    "JSON list": b"[ ]\n",
    "CSV": b'"@timestamp","k8s.pod.name","@message"\r\n',
    "CSV in UTF-16": "timestamp,message\r\n".encode("utf-16"),
    "CloudWatch": b'{\n  "events": [],\n  "nextToken": "f/3600"\n}\n',
    "Loki": b'{"status":"success","data":{"resultType":"streams","result":[]}}',
    "gzip": gzip.compress(b"[]"),
}
OTHER_LINES = {
    "stderr": b"2026-12-21 21:00:00,123 INFO    countersign: listening\n",
    "JSON lines": b'{"level":"info","tags":[]}\n{"level":"info","tags":[]}\n',
    "CloudWatch": b'{"events":[{"message":"started"}],"searchedLogStreams":[]}',
    "CSV": b"timestamp,message\n2026-12-21T21:00:00Z,started\n",
}
UNREADABLE_RECORDS = {
    "YAML": b"x: y\n" * 1000 + b"jsonPayload:\n  prev: ab\n",
    "a column for each field": b"decision,hash,prev\nAllow,ab,cd\n",
    "zip": b"PK\x03\x04\x14\x00",
}


@pytest.fixture(params=["show", "verify", "deletions"])
def read_beside_records(request, tmp_path, capsys):
    """Returns the status and stderr of a command that gets this file before one with records."""

    def read(content):
        (tmp_path / "quiet").write_bytes(content)
        (tmp_path / "log").write_text(join_lines(build_log_lines()))
        status = log_command([request.param, f"{tmp_path}/quiet", f"{tmp_path}/log"])
        return status, capsys.readouterr().err

    return read


@pytest.mark.parametrize("form", EMPTY_EXPORTS)
def test_quiet_days_export_is_an_empty_file(form, read_beside_records):
    assert read_beside_records(EMPTY_EXPORTS[form]) == (0, "")


@pytest.mark.parametrize("form", OTHER_LINES)
def test_file_of_other_lines_is_named_and_skipped(form, read_beside_records, tmp_path):
    status, err = read_beside_records(OTHER_LINES[form])
    assert (status, err.count("\n")) == (0, 1)
    assert err.startswith(f"Skipped a file. There is no decision record in {tmp_path}/quiet.")


@pytest.mark.parametrize("form", UNREADABLE_RECORDS)
def test_file_that_may_hide_records_is_not_skipped(form, read_beside_records):
    assert read_beside_records(UNREADABLE_RECORDS[form])[0] == 2


def test_files_without_any_record_are_refused(tmp_path, capsys):
    (tmp_path / "empty").write_bytes(EMPTY_EXPORTS["JSON list"])
    (tmp_path / "stderr").write_bytes(OTHER_LINES["stderr"])
    assert log_command(["deletions", f"{tmp_path}/empty", f"{tmp_path}/stderr"]) == 2
    assert capsys.readouterr().err.startswith(f"There is no decision record in {tmp_path}/stderr.")


def test_text_from_an_agent_cannot_make_a_log_unreadable(tmp_path):
    name = f"hash: {'a' * 64} \x1f\ufffd\x08{'語' * 100}"
    line, _ = ChainHead("webhook-a", "p1").append({**build_decision(1), "user": name})
    exported = json.dumps(json.loads(line), ensure_ascii=False)
    stderr = f"2026-12-21 21:00:00,123 ERROR   countersign: {name}"
    (tmp_path / "log").write_text(join_lines([stderr, exported]))
    assert log_command(["verify", str(tmp_path / "log")]) == 0


@pytest.mark.parametrize("digits", ["1200001Z", "120001Z", "1Z", "120000+01:00"])
def test_another_instant_is_a_changed_record(digits, tmp_path, capsys):
    (tmp_path / "log").write_text(join_lines(build_log_lines()).replace("120000Z", digits, 1))
    assert log_command(["verify", str(tmp_path / "log")]) == 1
    assert "Record 0 of webhook-a/p1 was changed" in capsys.readouterr().err


def test_copies_from_different_collectors_are_one_record(tmp_path, capsys):
    """These collectors add fields, and write numbers and times differently."""
    forms = ("Fluent Bit, merged", "Google Cloud, lines", "Kusto, with a seventh digit")
    file = tmp_path / "log"
    file.write_bytes(b"".join(FORMS[form](build_log_lines()) for form in forms))
    assert log_command(["show", str(file), "-o", "json"]) == 0
    assert capsys.readouterr().out.count("\n") == 7
    assert log_command(["verify", str(file)]) == 0
    assert capsys.readouterr().out.startswith("7 records of 1 process verified")


@pytest.mark.parametrize("text", ["a", 'a"'], ids=["plain", "with quotes"])
def test_long_csv_cell_needs_little_memory(text, tmp_path, capsys):
    file = tmp_path / "log"
    file.write_bytes(format_as_csv([*build_log_lines(), json.dumps({"note": text * 1_000_000})]))
    tracemalloc.start()
    status = log_command(["show", str(file)])
    _, peak = tracemalloc.get_traced_memory()
    tracemalloc.stop()
    assert (status, capsys.readouterr().out.count("\n")) == (0, 7)
    assert peak < 10 * file.stat().st_size


@pytest.mark.parametrize("number", [1, 3, 6])
@pytest.mark.parametrize("form", FORMS)
def test_verify_detects_a_changed_record_in_every_collector_format(form, number, tmp_path, capsys):
    file, changed = tmp_path / "log", build_log_lines()
    changed[number] = changed[number].replace('"Refuse"', '"Allow"')
    file.write_bytes(FORMS[form](changed))
    assert log_command(["verify", str(file)]) == 1
    assert capsys.readouterr().err == (
        f"Record {number} of webhook-a/p1 was changed: its content does not have the hash that it states.\n"
        "Verification failed, because records were changed or are missing: 1 error in 7 records. Compare the log with another copy, and report it to your security team if you cannot explain the difference.\n"
    )


@pytest.mark.parametrize("form", ["Fluent Bit, merged and kept", "Fluent Bit for CloudWatch"])
def test_verify_fails_if_raw_line_and_collectors_parsed_copy_differ(form, tmp_path, capsys):
    """Other tools may read the copy that was changed."""
    file, whole = tmp_path / "log", FORMS[form](build_log_lines())
    for written in ('"Refuse"', '\\"Refuse\\"'):
        assert whole.decode().count(written) >= 6
        file.write_text(whole.decode().replace(written, written.replace("Refuse", "Allow"), 1))
        assert log_command(["verify", str(file)]) == 1
        assert "Record 1 of webhook-a/p1 was changed" in capsys.readouterr().err


def test_verify_names_the_fields_that_a_collector_added(tmp_path, capsys):
    """Otherwise somebody could add a field to a record unnoticed."""
    file = tmp_path / "log"
    file.write_bytes(FORMS["Fluent Bit, merged"](build_log_lines()))
    assert log_command(["verify", str(file)]) == 0
    assert (
        "These fields were added by a log collector, so they cannot be verified: @timestamp, _p, kubernetes, stream.\n"
        in capsys.readouterr().out
    )


OTHERS = {
    "empty": (b"", "It is empty."),
    "stderr": (
        b"2026-12-21 21:00:00,123 INFO    countersign: listening\n",
        "It looks like what a process writes to stderr",
    ),
    "audit log": (
        b'{"kind":"Event","apiVersion":"audit.k8s.io/v1","level":"Metadata"}\n',
        "the API server's audit log",
    ),
    "change requests": (
        b'{\n "items": [{"apiVersion": "kube-countersign.dev/v1alpha1"}]}',
        "It looks like Countersign's objects",
    ),
    "YAML": (
        b"---\ninsertId: a\njsonPayload:\n  agents:\n  - kiro\n",
        "It looks like YAML: export JSON instead",
    ),
    "zip": (b"PK\x03\x04\x14\x00", "It looks like a zip archive"),
    "other JSON": (b'{"level":"info"}\n', "It looks like other JSON: export"),
    "no end of lists": (b"[" * 1_000_000, "It looks like other JSON: export"),
    "no JSON, on one line": (b'{""' * 1_000_000, "It begins with "),
    "other text": (b"Dear \x1b[31mBob\n", "It begins with 'Dear \\x1b[31mBob'."),
}


@pytest.mark.timeout(20)  # The slowest case takes 0.2 seconds.
@pytest.mark.parametrize(
    "command", [["log", "verify"], ["log", "show"], ["report", "--log"]], ids=" ".join
)
@pytest.mark.parametrize("what", OTHERS)
def test_file_without_decision_records_is_reported_in_one_line(what, command, tmp_path, capsys):
    content, words = OTHERS[what]
    file = tmp_path / "file"
    file.write_bytes(content)
    run = log_command if command[0] == "log" else report_command
    assert run([*command[1:], str(file)]) == 2
    out, err = capsys.readouterr()
    assert (out, err.count("\n")) == ("", 1)
    assert err.startswith(f"There is no decision record in {file}. ")
    assert words in err


def test_truncated_gzip_log_is_reported(tmp_path, capsys):
    file = tmp_path / "log.gz"
    file.write_bytes(gzip.compress(join_lines(build_log_lines()).encode())[:-20])
    assert log_command(["verify", str(file)]) == 2
    assert (
        "log.gz cannot be read to its end: Compressed file ended before" in capsys.readouterr().err
    )


@pytest.mark.parametrize("compress", [gzip.compress, bz2.compress, lzma.compress])
@pytest.mark.parametrize("rest", [b"", b"\xff" * 100], ids=["truncated", "corrupt"])
def test_compressed_log_that_is_damaged_at_its_start_is_reported(compress, rest, tmp_path, capsys):
    file = tmp_path / "log"
    file.write_bytes(compress(join_lines(build_log_lines()).encode())[:20] + rest)
    assert log_command(["verify", str(file)]) == 2
    assert "It may be truncated or corrupt: fetch it again." in capsys.readouterr().err


@pytest.mark.parametrize("depth", [700, 20_000])
@pytest.mark.parametrize(("opening", "closing"), [('{"a":', "}"), ("[", "]"), ("[", "")])
@pytest.mark.parametrize("seq", ['"seq":6', '"seq":6.0', '"sec":6'])
def test_deeply_nested_record_is_a_fault(depth, opening, closing, seq, tmp_path):
    *lines, last = build_log_lines()
    nested = last.replace('"seq":6', f'{seq},"x":{opening * depth}1{closing * depth}')
    file = tmp_path / "log"
    file.write_text(join_lines([*lines, nested]))
    assert log_command(["verify", str(file)]) == 1
    assert log_command(["show", str(file), "-o", "json"]) == 0
