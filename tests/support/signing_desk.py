"""A reviewer's workstation without a cluster: a fake kubectl, and SSH key files."""

from dataclasses import replace
from pathlib import Path
from threading import Lock
from typing import Any

from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

from countersign.api.types import ChangeRequest, Meta, ProtectedEnvironment, Target
from countersign.api.v1alpha1 import parse_approval, parse_reviewer, render_change_request
from countersign.cli.cluster.kubectl import KubectlError
from countersign.decision.new_approval import validate_new_approval
from countersign.decision.observation import NOTHING_SEEN
from countersign.decision.quorum import evaluate_change_request
from countersign.decision.request import UserInfo
from countersign.decision.votes import ApprovalRefused
from countersign.kube.document import Json, JsonObject, get_mapping
from countersign.operator.change_request.status import (
    build_change_request_status_update,
    describe_outcome,
)
from tests.support.fake_kubectl import FakeKubectl
from tests.support.objects import (
    MINUTE,
    NOW,
    build_change_request,
    build_environment,
    build_snapshot,
    get_software_key,
)

PAYMENTS = "delete-namespace-payments-00000000"
"""The name of the request that `build_change_request()` returns."""


def build_reviewed_status(
    use: str = "Unused", words: str = "nothing runs", *, lost: str = "", **review: Any
) -> Json:
    """Builds the status of a deletion request after the operator has analysed it.

    By default the deletion is harmless: the target is unused, and everything can be restored.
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


class FakeReviewKubectl(FakeKubectl):
    """A fake kubectl that validates Approvals and writes status with the real rules of the webhook
    and the operator. Unlike them, it does so synchronously.
    """

    def __init__(self, *requests: ChangeRequest, username: str = "bob@example.com") -> None:
        super().__init__(username=username)
        self.requests = {request.meta.name: request for request in requests}
        self.approvals: list[Any] = []
        self.environments: list[ProtectedEnvironment] = []
        self.operator_works = True
        self.one_by_one = Lock()
        for name in ("alice", "bob", "carol"):
            self.put(build_reviewer_document(name))
        for request in requests:
            self.put({**render_change_request(request), "status": {"outcome": "Pending"}})
        self.write_status()

    def mark_all_harmless(self) -> FakeReviewKubectl:
        for name in self.requests:
            self.set_status(name, **build_reviewed_status())
        return self

    def add_teams(self, **members: str) -> FakeReviewKubectl:
        """Adds `default`, and for each team its only member and an environment with its name."""
        self.environments = [build_environment()]
        for team, member in members.items():
            reviewer = build_reviewer_document(member)
            reviewer["spec"]["teams"] = [team]
            self.put(reviewer)
            self.environments.append(build_environment(team, teams=(team,)))
        self.write_status()
        return self

    def send_manifest(self, verb: str, document: JsonObject, *arguments: str) -> Any:
        if document["kind"] != "Approval":
            return super().send_manifest(verb, document, *arguments)
        with self.one_by_one:
            return self._admit_approval(verb, document, *arguments)

    def _admit_approval(self, verb: str, document: JsonObject, *arguments: str) -> Any:
        approval = parse_approval(document)
        approval = replace(approval, meta=replace(approval.meta, created=NOW + MINUTE))
        try:
            validate_new_approval(
                approval,
                self.requests.get(approval.change_request),
                UserInfo(self.username),
                self.snapshot(),
                NOW + MINUTE,
            )
        except ApprovalRefused as refused:
            raise KubectlError(str(refused), f"Error from server (Forbidden): {refused}") from None
        stored = super().send_manifest(verb, document, *arguments)
        self.approvals.append(approval)
        self.write_status()
        return stored

    def snapshot(self) -> Any:
        people = [
            parse_reviewer(document)
            for (kind, _, _), document in self.objects.items()
            if kind == "reviewers"
        ]
        return build_snapshot(*self.requests.values(), *self.approvals, *people, *self.environments)

    def write_status(self) -> None:
        """Updates every change request's status as the operator would, if `operator_works`."""
        if not self.operator_works:
            return
        now = NOW + MINUTE
        for name, request in self.requests.items():
            state = evaluate_change_request(request, self.snapshot(), now)
            end = describe_outcome(state, NOTHING_SEEN, request, self.snapshot())
            self.set_status(
                name, **build_change_request_status_update(request, state, end, {}).fields
            )

    def set_status(self, name: str, **fields: Any) -> None:
        document = self.objects["changerequests", "", name]
        document["status"] = {**get_mapping(document, "status"), **fields}


def build_namespace_deletion_request(name: str, number: int, **fields: Any) -> ChangeRequest:
    """Builds kiro's change request to delete this namespace."""
    target = Target("", "v1", "namespaces", name, uid=f"uid-of-{name}")
    return build_change_request(
        **{
            "target": target,
            "meta": Meta(f"delete-namespace-{name}-{number:08x}", created=NOW),
            **fields,
        }
    )


def build_reviewer_document(name: str) -> Json:
    spec = {
        "usernames": [f"{name}@example.com"],
        "keys": [{"name": "laptop", "publicKey": get_software_key(name).public_key}],
    }
    return {
        "apiVersion": "kube-countersign.dev/v1alpha1",
        "kind": "Reviewer",
        "metadata": {"name": name},
        "spec": spec,
    }


def write_key_files(folder: Path, name: str) -> Path:
    """Writes a person's private and public key files, as ssh-keygen does."""
    file = folder / f"id_{name}"
    file.touch(mode=0o600)
    file.write_bytes(
        get_software_key(name).private.private_bytes(
            Encoding.PEM, PrivateFormat.OpenSSH, NoEncryption()
        )
    )
    file.with_suffix(".pub").write_text(get_software_key(name).public_key)
    return file
