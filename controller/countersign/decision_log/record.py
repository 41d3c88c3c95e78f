"""The decision record, and the hash chain that links each record of a process to the previous one.

A line is one JSON object. Its `hash` is the sha256 of the canonical JSON (kube/document.py) of
all other fields. One of these is `prev`, the hash of the previous record. A log therefore still
verifies (verification.py) after a log collector has changed white space, the order of fields, or
the order of lines.

A hash chain cannot show that its start, its end or a whole process is missing. It has no secret
key, so whoever can edit the log can also compute new hashes. Witnesses, which are log positions
stored outside the log, can reveal a chain that was cut or rewritten (witnesses.py).
"""

import hashlib
import json
from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime
from typing import Final, Protocol

from countersign.decision.identify import Agent
from countersign.decision.request import Request, UserInfo
from countersign.decision.response import AdmissionAnswer
from countersign.kube.document import is_terminating
from countersign.kube.times import render_time_microseconds


class DecisionLog(Protocol):
    @property
    def position(self) -> str:
        """The position of the last record: REPLICA/PROCESS:SEQ:HASH."""

    def append(self, record: Mapping[str, object]) -> None:
        """Writes one record, chained to the previous one.

        The operating system has the record when this returns. Raises OSError.
        """


_USER_EXTRA_PREFIX: Final = "authentication.kubernetes.io/"

_SERVICE_ACCOUNT_PREFIX: Final = "system:serviceaccount:"

_MAX_TEXT_LENGTH: Final = 4096


def build_decision_record(
    request: Request, answer: AdmissionAnswer, *, now: datetime, milliseconds: float
) -> dict[str, object]:
    """The log record of one decision.

    `answer.log_fields` adds the decision's context, such as the sponsors and the reviewers.

    The fields `pod`, `node` and `credential` describe the requester's token (KEP-4193). A user who
    may impersonate others with `extra` values can forge them.
    """
    return {
        **answer.log_fields,
        **_build_request_fields(request, now),
        "decision": "Allow" if answer.allowed else "Refuse",
        "reason": answer.reason.value,
        "milliseconds": round(milliseconds, 3),
    }


def build_record_of_undecided_write(
    request: Request, agent: Agent | None, *, now: datetime
) -> dict[str, object]:
    """The log record of a write request on which the webhook made no decision.

    It has no `decision`, and none of the object's contents. `agent` is None if the webhook could
    not identify the requester.
    """
    who: dict[str, object] = {}
    if agent:
        who = {"kind": "Agent", "agents": list(agent.identities), "sponsors": list(agent.sponsors)}
    # When reader.py looks only for approvals, it skips this line by its empty `changeRequest`.
    return {**who, **_build_request_fields(request, now), "attempted": True, "changeRequest": ""}


def _build_request_fields(request: Request, now: datetime) -> dict[str, object]:
    resource = request.resource
    if request.subresource:
        resource = f"{resource}/{request.subresource}"
    fields: dict[str, object] = {
        "time": render_time_microseconds(now),
        "uid": request.uid,
        "user": request.user.username,
        "operation": request.operation.value,
        "target": {
            "group": request.group,
            "version": request.version,
            "resource": resource,
            "namespace": request.namespace,
            "name": truncate_text(request.target_name),
            "uid": truncate_text(request.target_uid),
        },
        "dryRun": request.dry_run,
        **extract_credential_fields(request.user),
    }
    if is_terminating(request.old_object):
        fields["terminating"] = True
    return fields


def extract_credential_fields(user: UserInfo) -> dict[str, object]:
    record: dict[str, object] = {}
    if user.username.startswith(_SERVICE_ACCOUNT_PREFIX):
        account = user.username.removeprefix(_SERVICE_ACCOUNT_PREFIX)
        record["serviceAccount"] = account.replace(":", "/", 1)
    for name, key in (("pod", "pod-name"), ("node", "node-name"), ("credential", "credential-id")):
        if values := user.extra.get(_USER_EXTRA_PREFIX + key):
            record[name] = truncate_text(values[0])
    return record


def truncate_text(text: str) -> str:
    """Truncates text from a review, because a forged one may contain megabytes."""
    return text[:_MAX_TEXT_LENGTH]


def build_process_start_record(*, now: datetime, version: str) -> dict[str, object]:
    """The first record of a process."""
    return {"time": render_time_microseconds(now), "start": {"version": version}}


@dataclass(frozen=True, slots=True)
class ChainHead:
    """The current end of one process's hash chain. Each run of a replica is another `process`."""

    replica: str
    process: str
    seq: int = 0
    """The sequence number of the next record."""
    head: str = ""
    """The hash of the last record."""

    @property
    def position(self) -> str:
        """The position of the last record, as witnesses store it: REPLICA/PROCESS:SEQ:HASH."""
        return f"{self.replica}/{self.process}:{self.seq - 1}:{self.head}"

    def append(self, record: Mapping[str, object]) -> tuple[str, ChainHead]:
        """Returns the next record's line, without a newline, and the new head of the chain."""
        members = {
            **record,
            "replica": self.replica,
            "process": self.process,
            "seq": self.seq,
            "prev": self.head,
        }
        # `json.dumps` is faster than `render_canonical_json`, and writes the same text for records.
        body = json.dumps(members, sort_keys=True, separators=(",", ":"), allow_nan=False)
        digest = hashlib.sha256(body.encode("ascii")).hexdigest()
        # The hash becomes the last field, before the closing brace.
        line = f'{body[:-1]},"hash":"{digest}"}}'
        return line, ChainHead(self.replica, self.process, self.seq + 1, digest)
