"""Builders of domain objects for tests. The agent kiro is sponsored by alice, and bob and carol are
reviewers.
"""

from dataclasses import replace
from datetime import UTC, datetime, timedelta
from functools import cache
from typing import Any

from countersign.api.digests import compute_deletion_digest
from countersign.api.outcomes import ReviewerVerdict
from countersign.api.types import (
    AgentIdentity,
    Approval,
    ApprovalRules,
    Change,
    ChangeRequest,
    Cluster,
    Losses,
    Meta,
    Namespace,
    ProtectedEnvironment,
    ProtectFrom,
    Requester,
    Reviewer,
    ReviewerKey,
    Subject,
    SubjectKind,
    Target,
)
from countersign.decision.queues import RequestQueues
from countersign.decision.request import UserInfo
from countersign.decision.snapshot import Snapshot, select_rejections
from countersign.signatures.ssh_signature import APPROVE, REJECT
from countersign.signatures.statement import compute_act_digest, render_text_to_sign
from tests.support.signing import Key, SoftwareKey

NOW = datetime(2026, 11, 22, 12, 0, 0, tzinfo=UTC)
HOUR = timedelta(hours=1)
MINUTE = timedelta(minutes=1)
CLUSTER = Cluster("prod-eu-1", "0c5b6b5e-0000-4000-8000-00000000000c")
KIRO = "system:serviceaccount:agents:kiro"


@cache
def get_software_key(name: str) -> SoftwareKey:
    return SoftwareKey.from_seed(name)


def build_user_info(username: str, *groups: str, **extra: tuple[str, ...]) -> UserInfo:
    return UserInfo(username, groups=frozenset(groups), extra=extra)


def build_account_subject(namespace: str, name: str) -> Subject:
    return Subject(SubjectKind.SERVICE_ACCOUNT, name, namespace)


def build_identity(
    name: str = "kiro", *subjects: Subject, sponsors: tuple[str, ...] = ("alice",), **fields: Any
) -> AgentIdentity:
    return AgentIdentity(
        Meta(name), subjects or (build_account_subject("agents", name),), sponsors, **fields
    )


def build_person(
    name: str,
    *,
    teams: tuple[str, ...] = (),
    usernames: tuple[str, ...] = (),
    keys: tuple[Key, ...] | None = None,
) -> Reviewer:
    """Builds a Reviewer. By default it has the software key for that name."""
    held = (get_software_key(name),) if keys is None else keys
    return Reviewer(
        Meta(name),
        usernames or (f"{name}@example.com",),
        teams,
        tuple(ReviewerKey(f"key-{index}", key.public_key) for index, key in enumerate(held)),
    )


def build_environment(
    name: str = "default", protect_from: ProtectFrom = ProtectFrom.AGENTS, **fields: Any
) -> ProtectedEnvironment:
    """`required`, `teams`, `hardware_keys_only` and `use_within` go into the environment's approval
    rules.
    """
    rules = {
        rule: fields.pop(rule)
        for rule in ("required", "teams", "hardware_keys_only", "use_within")
        if rule in fields
    }
    return ProtectedEnvironment(
        Meta(name), protect_from, approvals=ApprovalRules(**rules), **fields
    )


def build_change_request(**fields: Any) -> ChangeRequest:
    """By default, builds round 1 of kiro's request to delete the namespace `payments`, created at
    NOW. The statement and the name are derived to match.
    """
    draft = ChangeRequest(
        meta=Meta("delete-namespace-payments-00000000", created=NOW),
        cluster=CLUSTER,
        operation="DELETE",
        target=Target(
            group="",
            version="v1",
            resource="namespaces",
            name="payments",
            uid="6b1f0000-0000-4000-8000-000000000001",
        ),
        change=Change(old=f"sha256:{'0' * 64}"),
        losses=Losses(volumes=2, load_balancers=1),
        requester=Requester(KIRO, KIRO, ("kiro",), ("alice",)),
        environments=("default",),
        required=1,
        round=1,
        expires_at=NOW + 24 * HOUR,
    )
    draft = replace(draft, **fields)
    return draft if "statement" in fields else replace(draft, statement=render_text_to_sign(draft))


def build_approval(
    request: ChangeRequest,
    by: str = "bob",
    *,
    at: datetime = NOW + MINUTE,
    verdict: ReviewerVerdict = ReviewerVerdict.APPROVE,
    key: Key | None = None,
    name: str = "",
    text: str | bytes | None = None,
    namespace: str | None = None,
) -> Approval:
    """Builds an Approval that is signed with the reviewer's own key by default.

    `text` and `namespace` override the message and the SSHSIG namespace that are signed.
    """
    signed_as = namespace or (APPROVE if verdict is ReviewerVerdict.APPROVE else REJECT)
    message = render_text_to_sign(request) if text is None else text
    return Approval(
        Meta(name or f"{request.meta.name}-{by}", created=at),
        request.meta.name,
        by,
        verdict,
        "",
        (key or get_software_key(by)).sign(
            message if isinstance(message, bytes) else message.encode(), signed_as
        ),
    )


def build_namespace(name: str, labels: dict[str, str] | None = None, *, uid: str = "") -> Namespace:
    return Namespace(
        Meta(name, uid=uid or f"uid-of-{name}"),
        labels or {},
        {},
        compute_deletion_digest({"spec": {"finalizers": ["kubernetes"]}}),
    )


def build_snapshot(*objects: object, cluster: Cluster = CLUSTER) -> Snapshot:
    """Builds an indexed snapshot of these objects.

    If no identities, reviewers or environments are given, it contains kiro, alice, bob, carol, dave
    and `default`.
    """
    kinds: dict[type, dict[str, Any]] = {
        kind: {}
        for kind in (
            AgentIdentity,
            Reviewer,
            ProtectedEnvironment,
            ChangeRequest,
            Approval,
            Namespace,
        )
    }
    for each in objects:
        kinds[type(each)][each.meta.name] = each
    if not kinds[AgentIdentity]:
        kinds[AgentIdentity] = {"kiro": build_identity()}
    if not kinds[Reviewer]:
        kinds[Reviewer] = {name: build_person(name) for name in ("alice", "bob", "carol", "dave")}
    if not kinds[ProtectedEnvironment]:
        kinds[ProtectedEnvironment] = {"default": build_environment()}
    rounds: dict[str, list[ChangeRequest]] = {}
    for request in kinds[ChangeRequest].values():
        rounds.setdefault(compute_act_digest(request), []).append(request)
    signed: dict[str, list[Approval]] = {}
    for each in kinds[Approval].values():
        signed.setdefault(each.change_request, []).append(each)
    return Snapshot(
        cluster=cluster,
        identities=kinds[AgentIdentity],
        reviewers=kinds[Reviewer],
        environments=kinds[ProtectedEnvironment],
        requests=kinds[ChangeRequest],
        rounds=rounds,
        approvals=signed,
        rejections=select_rejections(signed),
        queues=RequestQueues(kinds[ChangeRequest].values()),
        namespaces=kinds[Namespace],
    )
