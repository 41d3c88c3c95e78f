"""What a reviewer must notice about a change request before anything else."""

from collections.abc import Iterator, Sequence
from datetime import datetime
from typing import Final, NamedTuple

from countersign.api.suspension import find_resumed_suspension_id
from countersign.kube.words import format_truncated_list
from countersign.presentation.change_requests import TRUNCATION_PATTERN, format_time_ago
from countersign.presentation.cloud import describe_credential_expiry
from countersign.presentation.kinds import RequestKind, ends_lockdown, find_kind
from countersign.presentation.production import find_signs_of_production
from countersign.presentation.request_view import LabelChangeView, RequestView, TargetView
from countersign.presentation.text import Alert, Code, Line, truncate
from countersign.presentation.titles import format_kind

_MAX_SIGNS: Final = 2
_MAX_LABEL_LENGTH: Final = 60
"""Agents write labels, so they must not be able to fill a phone's screen with them."""
_AFTER_RETENTION: Final = "If that happens after the retention has ended, the data is lost."


class RequestWarning(NamedTuple):
    headline: str
    detail: Line

    @property
    def line(self) -> Line:
        return (Alert(f"{self.headline}:"), " ", *self.detail)


_ENDS_LOCKDOWN: Final = RequestWarning(
    "Ends a lockdown",
    ("Agents can make protected changes again. Approve it only after the tampering is explained.",),
)
_CHANGES_REVIEWERS: Final = RequestWarning(
    "Changes reviewers", ("It changes whose approvals count.",)
)
_FIXED_WARNINGS: Final = {
    RequestKind.CREATE_ENVIRONMENT: RequestWarning(
        "Removes protection", ("The identities in spec.except can register Reviewers alone.",)
    ),
    RequestKind.DELETE_ENVIRONMENT: RequestWarning(
        "Removes protection", ("Its namespaces keep only the protection of other environments.",)
    ),
    RequestKind.END_LOCKDOWN: _ENDS_LOCKDOWN,
    RequestKind.DELETE_AGENT: RequestWarning(
        "Removes protection", ("Its identities no longer count as this agent.",)
    ),
    RequestKind.CREATE_REVIEWER: _CHANGES_REVIEWERS,
    RequestKind.UPDATE_REVIEWER: _CHANGES_REVIEWERS,
}
_ACCESS_HEADLINES: Final = {
    RequestKind.ERASE_SECRET: "Irreversible",
    RequestKind.CHANGE_POD_SECURITY: "May expose nodes",
    RequestKind.RESUME_SYNC: "May delete objects",
    RequestKind.TURN_ON_PRUNING: "May delete objects",
}


def list_warnings(change_request: RequestView, now: datetime) -> list[RequestWarning]:
    return [*_warn_about_target(change_request, now), *_warn_about_change(change_request, now)]


def describe_label_change(change: LabelChangeView, now: datetime) -> Line:
    who = f"Agent {change.agent}"
    when = f" {format_time_ago(change.at, now)}" if change.at else ""
    if not change.key:
        what = "its namespace" if change.on_namespace else "it"
        return (f"{who} updated {what}{when}, and may have changed labels.",)
    label = "namespace label" if change.on_namespace else "label"
    if change.old is None:
        return (f"{who} added {label} ", _format_label(f"{change.key}={change.new}"), f"{when}.")
    old = _format_label(f"{change.key}={change.old}")
    if change.new is None:
        return (f"{who} removed {label} ", old, f"{when}.")
    return (f"{who} changed {label} ", old, " to ", _format_label(change.new), f"{when}.")


def _warn_about_target(change_request: RequestView, now: datetime) -> Iterator[RequestWarning]:
    if change_request.rejections:
        yield RequestWarning("After a rejection", ("; ".join(change_request.rejections),))
    if change_request.suspension:
        yield RequestWarning("Agent suspended", (change_request.suspension,))
    if signs := find_signs_of_production(change_request):
        yield RequestWarning("Looks like production", _describe_signs_of_production(signs))
    if changes := change_request.review.label_changes:
        more = (f" {len(changes) - 1} more changed.",) if changes[1:] else ()
        headline = "Labels changed" if changes[0].key else "Labels not verified"
        yield RequestWarning(headline, (*describe_label_change(changes[0], now), *more))


def _warn_about_dependents(change_request: RequestView) -> Iterator[RequestWarning]:
    names = []
    for each in change_request.dependents.besides_pvcs:
        dependent = TargetView(each.group, each.resource, "", each.namespace, each.name)
        name = dependent.name if change_request.target.namespace else dependent.full_name
        names.append(f"{format_kind(dependent)} {name}")
    omitted = change_request.dependents.omitted
    if omitted and not change_request.target.is_namespace:  # Its review counts all its PVCs.
        names.append(f"{omitted} more that cannot be listed")
    if names:
        yield RequestWarning("Also deletes what it owns", (f"{', '.join(names)}.",))


def _warn_about_change(change_request: RequestView, now: datetime) -> Iterator[RequestWarning]:
    yield from _warn_about_dependents(change_request)
    yield from _warn_about_protection(change_request)
    if change_request.operation != "DELETE" and any(
        map(TRUNCATION_PATTERN.search, change_request.change_lines)
    ):
        yield RequestWarning(
            "Partly hidden",
            ("The change is too long to show in full. Reject it, and ask for smaller changes.",),
        )
    if change_request.is_triggered_deletion:
        consequence = "".join(change_request.change_lines[:1])
        yield RequestWarning(
            "Another tool deletes it",
            (f"A label or annotation changes. {consequence} {_AFTER_RETENTION}",),
        )
    if change_request.is_subresource_access:
        headline = _ACCESS_HEADLINES.get(find_kind(change_request), "Grants access")
        yield RequestWarning(headline, change_request.change_lines[:1])
    if expiry := describe_credential_expiry(change_request, now):
        yield RequestWarning("Cloud access ends", (expiry,))


def _warn_about_protection(request: RequestView) -> Iterator[RequestWarning]:
    kind = find_kind(request)
    lines = request.change_lines
    if kind in _FIXED_WARNINGS:
        yield _FIXED_WARNINGS[kind]
    if kind is RequestKind.RELABEL_NAMESPACE:
        left = format_truncated_list(request.environments, 3)
        yield RequestWarning(
            "Removes protection", (f"The namespace leaves ProtectedEnvironment {left}.",)
        )
    # The lines of the spec come first, so a long change cannot hide all of them.
    spec = [line for line in lines if line.startswith("spec.")]
    if kind is RequestKind.UPDATE_ENVIRONMENT:
        if any(map(ends_lockdown, spec)):
            yield _ENDS_LOCKDOWN
        if not all(map(ends_lockdown, spec)):
            yield RequestWarning("Changes protection", ("It may weaken a ProtectedEnvironment.",))
    if kind is RequestKind.UPDATE_AGENT:
        if any(line.startswith("spec.shared") for line in spec):
            yield RequestWarning(
                "Changes protection",
                (
                    "An agent that is not shared needs one approval fewer, and can delete what it recently created without any.",
                ),
            )
        if any(not line.startswith("spec.shared") for line in spec):
            yield RequestWarning(
                "Changes protection", ("It changes who counts as an agent or its sponsor.",)
            )
        if find_resumed_suspension_id(lines):
            yield RequestWarning(
                "May resume the agent", ("It also sets the annotation that ends a suspension.",)
            )


def _describe_signs_of_production(signs: Sequence[tuple[str, str]]) -> Line:
    parts: list[str] = []
    for source, label in signs[:_MAX_SIGNS]:
        if parts:
            parts.append(", ")
        if label:
            parts += [f"{source} ", _format_label(label)]
        else:
            parts.append(source)
    more = len(signs) - _MAX_SIGNS
    return (*parts, f" and {more} more" if more > 0 else "")


def _format_label(label: str) -> Code:
    return Code(truncate(label, _MAX_LABEL_LENGTH))
