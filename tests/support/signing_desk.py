"""What a reviewer sits at, without a cluster: kubectl, and SSH keys in files."""

from dataclasses import replace
from pathlib import Path
from threading import Lock
from typing import Any

from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

from countersign.api.types import ChangeRequest, Meta, Target
from countersign.api.v1alpha1 import parse_approval, parse_reviewer, render_change_request
from countersign.cli.kubectl import KubectlError
from countersign.decision.quorum import check, standing
from countersign.decision.request import UserInfo
from countersign.decision.votes import ApprovalRefused
from countersign.kube.document import Json, JsonObject, mapping
from countersign.operator.change_request.status import Seen, outcome_of, request_report, signers
from tests.support.fake_kubectl import FakeKubectl
from tests.support.objects import MINUTE, NOW, change_request, key_of, snapshot

PAYMENTS = "delete-namespace-payments-00000000"
"""The name of `change_request()`."""


def looked_at(
    use: str = "Unused", words: str = "nothing runs", *, lost: str = "", **review: Any
) -> Json:
    """The status of a deletion that the operator has looked at.

    By default it is harmless: unused, and all of it comes back.
    """
    kept = "Kept for 7d after the deletion: every object in it." + (
        f" Lost for good: {lost}." if lost else ""
    )
    return {
        "impact": {"deployments": 1},
        "losses": [],
        "kept": kept,
        "review": {"at": "2026-11-22T12:00:00Z", "use": use, "inUse": words, **review},
    }


class Desk(FakeKubectl):
    """Approvals are judged, and the status is written, by the rules of the webhook and the
    operator. It differs from them: all at once.
    """

    def __init__(self, *requests: ChangeRequest, username: str = "bob@example.com") -> None:
        super().__init__(username=username)
        self.requests = {request.meta.name: request for request in requests}
        self.approvals: list[Any] = []
        self.operator_works = True
        self.one_by_one = Lock()
        for name in ("alice", "bob", "carol"):
            self.put(reviewer(name))
        for request in requests:
            self.put({**render_change_request(request), "status": {"outcome": "Pending"}})
        self.write_status()

    def harmless(self) -> "Desk":
        for name in self.requests:
            self.set_status(name, **looked_at())
        return self

    def write(self, verb: str, document: JsonObject, *arguments: str) -> Any:
        if document["kind"] != "Approval":
            return super().write(verb, document, *arguments)
        with self.one_by_one:
            return self._take(verb, document, *arguments)

    def _take(self, verb: str, document: JsonObject, *arguments: str) -> Any:
        approval = parse_approval(document)
        approval = replace(approval, meta=replace(approval.meta, created=NOW + MINUTE))
        try:
            check(
                approval,
                self.requests.get(approval.change_request),
                UserInfo(self.username),
                self.snapshot(),
                NOW + MINUTE,
            )
        except ApprovalRefused as refused:
            raise KubectlError(str(refused), f"Error from server (Forbidden): {refused}") from None
        stored = super().write(verb, document, *arguments)
        self.approvals.append(approval)
        self.write_status()
        return stored

    def snapshot(self) -> Any:
        people = [
            parse_reviewer(document)
            for (kind, _, _), document in self.objects.items()
            if kind == "reviewers"
        ]
        return snapshot(*self.requests.values(), *self.approvals, *people)

    def write_status(self) -> None:
        if not self.operator_works:
            return
        now = NOW + MINUTE
        for name, request in self.requests.items():
            state = standing(request, self.snapshot(), now)
            end = outcome_of(state, Seen(), request, signers(request, state, self.snapshot()))
            self.set_status(name, **request_report(request, state, end, {}).fields)

    def set_status(self, name: str, **fields: Any) -> None:
        document = self.objects["changerequests", "", name]
        document["status"] = {**mapping(document, "status"), **fields}


def asked(name: str, number: int, **fields: Any) -> ChangeRequest:
    """The deletion of this namespace by kiro."""
    target = Target("", "v1", "namespaces", name, uid=f"uid-of-{name}")
    return change_request(
        **{
            "target": target,
            "meta": Meta(f"delete-namespace-{name}-{number:08x}", created=NOW),
            **fields,
        }
    )


def reviewer(name: str) -> Json:
    spec = {
        "usernames": [f"{name}@example.com"],
        "keys": [{"name": "laptop", "publicKey": key_of(name).public_key}],
    }
    return {
        "apiVersion": "kube-countersign.dev/v1alpha1",
        "kind": "Reviewer",
        "metadata": {"name": name},
        "spec": spec,
    }


def key_file(folder: Path, name: str) -> Path:
    """Both halves of a person's key, as ssh-keygen writes them."""
    file = folder / f"id_{name}"
    file.touch(mode=0o600)
    file.write_bytes(
        key_of(name).private.private_bytes(Encoding.PEM, PrivateFormat.OpenSSH, NoEncryption())
    )
    file.with_suffix(".pub").write_text(key_of(name).public_key)
    return file
