"""Makes logs with proofs, forges them as their administrator could, and verifies them."""

import json
from contextlib import redirect_stderr, redirect_stdout
from io import StringIO

import pytest

from countersign.__main__ import main
from countersign.api.log_segment import COLLECTION
from countersign.decision.request import Operation
from countersign.kube.clock import SystemClock
from countersign.signatures.statement_list import format_checksum_line, render_checksum_list_to_sign
from tests.support.fake_kubectl import install_kubectl_script
from tests.support.objects import build_user_info, get_software_key
from tests.support.replicas import get_change_request_name, run_sync
from tests.support.stored_log import LoggingProcess
from tests.support.world import InMemoryCluster

FORMS = ("raw lines", "export", "stored")
"""The forms of a log, which take different ways through `log verify`."""


def sign_requests(story, names, *, by="bob", verdict="Approve", sign=None):
    """Returns the specs of Approvals with one signature, which covers a list if there are several."""
    texts = [
        story.world.get("changerequests", name)["spec"]["statement"].encode() for name in names
    ]
    text, purpose, lines = texts[0], verdict.lower(), []
    if len(names) > 1:
        lines = list(map(format_checksum_line, names, texts, strict=True))
        text, purpose = render_checksum_list_to_sign(lines).encode(), f"{purpose}-list"
    signature = (sign or get_software_key(by).sign)(text, f"{purpose}@kube-countersign.dev")
    spec = {"reviewer": by, "decision": verdict, "signature": signature, "statements": lines}
    return [{**spec, "changeRequest": name} for name in names]


def submit(story, spec, *, at=None, creator=None):
    """Asks the webhook about an Approval, without storing it."""
    name = f"{spec['changeRequest']}-{spec['reviewer']}"
    creator = creator or build_user_info(f"{spec['reviewer']}@example.com")
    new = {"metadata": {"name": name}, "spec": spec}
    asked = story.world.build_admission_request(
        creator, Operation.CREATE, "approvals", name, new=new
    )
    return (at or story.main).ask(asked)


def read_records(*replicas):
    return [json.loads(line) for replica in replicas for line in replica.log.lines]


def approve_and_delete(story):
    """Returns the records of the Approval and of the deletion."""
    story.sign(get_change_request_name(story.delete()))
    assert story.delete().allowed
    return read_records(story.main)[-2:]


def log_again(process, records):
    for record in records:
        process.log(**{key: value for key, value in record.items() if key != "hash"})
    run_sync(process.writer.flush())


def verify_with_new_hashes(records, form, folder, command=("verify",)):
    """Returns the exit status and the output of `log verify`, or of another subcommand.

    A script serves the stored log.
    """
    world = InMemoryCluster(SystemClock().now())
    process = LoggingProcess(world)
    log_again(process, records)
    file = folder / "rewritten"
    texts = {
        "raw lines": "\n".join(process.lines),
        "export": json.dumps([{"message": line} for line in process.lines], indent=2),
        "stored": json.dumps({"items": world.list_collection(COLLECTION)}),
    }
    file.write_text(texts[form])
    script = f"""case "$*" in *decisionlogsegments*) cat {file} ;; *) echo '{{}}' ;; esac"""
    output = StringIO()
    with pytest.MonkeyPatch.context() as patch, redirect_stdout(output), redirect_stderr(output):
        install_kubectl_script(folder, patch, script)
        status = main(["log", *command, "--stored" if form == "stored" else str(file)])
    return status, output.getvalue()
