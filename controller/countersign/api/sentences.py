"""The sentences of the cluster side that our code parses. No other module may parse one.

- Code reads the fields of a status (api/status.py). It parses a sentence only if a stored object
  has nothing else: `kept` without `retention`, for example, and the notes on write access.
- kubectl prints only the text of a denial, without its `details.causes`. So the plugin recognises
  denials by the phrases below.
"""

import re
from collections.abc import Iterable
from datetime import date
from typing import Final

from countersign.api.retention import Retention
from countersign.api.status_types import Cause, Loss, LossKind, LossList, ReportedBypass

# --- Texts of denials and warnings ---

AWAITS_APPROVAL: Final = "WAITING FOR HUMAN SIGNATURES"
AWAITS_CONFIRMATION: Final = "WAITING FOR A PERSON'S TOUCH"
AWAITS_RETENTION: Final = "SIGNED, BUT NOT KEPT YET"
DRY_RUN: Final = "DRY RUN"
"""Begins the denial of a dry run that would require approval."""
UNDECIDED: Final = "COUNTERSIGN COULD NOT DECIDE"
AGENT_SUSPENDED: Final = "AGENT SUSPENDED"
AUDITED: Final = "would be refused"
"""In the warning about a request that only Audit mode allows."""
DENIED_TO_AGENTS: Final = "denied request: Agents "
"""The API server's words, then the first word of each admission policy message for agents."""
SUSPENSION_POLICY: Final = "countersign-suspended"
TURNS_ON_PRUNING: Final = "This turns on automated sync with pruning. Argo CD would then delete whatever this Application tracks and Git does not contain, with its data."
"""The first signed line of such a change request."""

_AWAITS_CONFIRMATION: Final = re.compile(rf"{AWAITS_CONFIRMATION}: (\S+)\. ")
_PENDING: Final = re.compile(rf"(?:{AWAITS_APPROVAL}|{AWAITS_CONFIRMATION}): (\S+)\. ")
# The API server's error around the message of `render_suspension_dry_run_denial`. The groups are
# the AgentIdentity's name and the suspension's ID.
_PROOF: Final = re.compile(
    rf"\"([^\"]+)\" is forbidden: ValidatingAdmissionPolicy '{SUSPENSION_POLICY}' .*?: The suspension (\S+) is in force"
)


def parse_pending_request_name(denial: str) -> str:
    """The change request for which the denied change waits; "" for any other error."""
    if found := _PENDING.search(denial):
        return found[1]
    return ""


def parse_confirmable_request_names(denial_messages: str) -> list[str]:
    """The names of the change requests that the requester may confirm."""
    return list(dict.fromkeys(_AWAITS_CONFIRMATION.findall(denial_messages)))


def render_suspension_dry_run_denial(suspension_id: str) -> str:
    """Return the policy's denial of a dry-run status update of a suspended AgentIdentity.

    Only an API server that has loaded the policy with this suspension returns it.
    """
    return f"The suspension {suspension_id} is in force."


def parse_suspension_ids_from_denials(dry_run_errors: str) -> dict[str, str]:
    """Return the ID of the enforced suspension for each AgentIdentity.

    `dry_run_errors` are the API server's errors for dry-run status updates.
    """
    return dict(_PROOF.findall(dry_run_errors))


# --- Texts in a ChangeRequest's status.message ---

TARGET_DELETED: Final = "The target was deleted: there is nothing left to approve."
_FAILED: Final = ", and that failed: "
_REJECTER: Final = re.compile(r"(\S+?)(?: rejected it| ended it at |'s rejection )")


def render_retention_failure(approvers: str, error: str) -> str:
    return f"{approvers} approved. Countersign must retain the data first{_FAILED}{error}"


def parse_rejecter(message: str) -> str:
    """Who rejected the request or ended its access, or "". No field of the status names them."""
    found = _REJECTER.search(message)
    return found[1] if found else ""


def parse_cause_from_status_message(message: str, *, is_pending: bool) -> Cause | None:
    if is_pending:
        return Cause.RETENTION_FAILED if _FAILED in message else None
    return Cause.TARGET_DELETED if message.startswith(TARGET_DELETED.partition(":")[0]) else None


# --- Texts in a ChangeRequest's status.kept: what can be restored after the deletion ---

_LOST: Final = "Lost for good: "
# Such as "Kept for 7d after the deletion: 2 volumes, 100 GiB." or "Kept until 2030-01-31: …."
_RETAINED: Final = re.compile(
    r"Kept (?:for (?P<span>(?:\d{1,5}[dhms]){1,4}) after the deletion"
    r"|until (?P<day>\d{4}-\d\d-\d\d)): (?P<what>.*)\."
)
_ENDED: Final = re.compile(r"(?:Brought back at (?P<restored>\S+)|No longer kept since (\S+))\.")
_VOLUMES: Final = re.compile(r"(\d{1,9}) volumes?, (.+)")
_ALL_OBJECTS: Final = ("every object", "the object and")
NO_CONTROLLER: Final = ", which has no controller"
"""Follows the name of a pod that is permanently lost with its namespace."""


def names_lost_pod(retention: Retention) -> bool:
    return any(loss.endswith(NO_CONTROLLER) for loss in retention.lost)


def render_data_retention_message(retention: Retention) -> str:
    if retention.restorable_items:
        when = (
            f"until {retention.until.isoformat()}"
            if retention.until
            else f"for {retention.span} after the deletion"
        )
        first = f"Kept {when}: {'; '.join(retention.restorable_items)}."
    elif retention.restored_at:
        first = f"Brought back at {retention.restored_at}."
    else:
        first = f"No longer kept since {retention.released_at}." if retention.released_at else ""
    return f"{first} {_LOST}{'; '.join(retention.lost)}.".lstrip() if retention.lost else first


def parse_data_retention_message(message: str) -> Retention:
    """Parse `status.kept`. If its first sentence is unknown here, nothing counts as restorable."""
    first, _, rest = message.partition(_LOST)
    lost = tuple(rest.removesuffix(".").split("; ")) if rest else ()
    retention = _parse_retained_data_message(first.strip())._replace(lost=lost)
    if not retention.restorable_items and lost and (volumes := _VOLUMES.fullmatch(lost[0])):
        retention = retention._replace(volume_count=int(volumes[1]), volume_size=volumes[2])
    parts = (*retention.restorable_items, *lost)
    return retention._replace(
        covers_all_objects=any(part.startswith(_ALL_OBJECTS) for part in parts)
    )


def _parse_retained_data_message(message: str) -> Retention:
    if ended := _ENDED.fullmatch(message):
        return Retention(restored_at=ended["restored"] or "", released_at=ended[2] or "")
    found = _RETAINED.fullmatch(message)
    if found is None:
        return Retention()
    try:
        until = date.fromisoformat(found["day"]) if found["day"] else None
    except ValueError:
        return Retention()
    first, _, objects = found["what"].partition("; ")
    if volumes := _VOLUMES.fullmatch(first):
        return Retention(found["span"] or "", until, int(volumes[1]), volumes[2], objects)
    return Retention(found["span"] or "", until, objects=found["what"])


# --- Texts in a ChangeRequest's status.losses: what the deletion would destroy ---

_NO_VOLUME: Final = "no volume yet"
_NO_ADDRESS: Final = "no address yet"
_DISK_RETAINED: Final = ", but its disk stays (Retain)"
_LOSS_WORDS: Final = {
    LossKind.CLAIM: "claim",
    LossKind.VOLUME: "volume",
    LossKind.LOAD_BALANCER: "load balancer",
}
# Such as "claim shop/data, 10Gi" or "volume pv-1 of claim shop/data, 10Gi"
_LOSS: Final = re.compile(r"(claim|volume|load balancer) (\S+)(?: of claim (\S+))?, (.*)")
_MORE: Final = re.compile(r"and (\d{1,9}) more (claims|load balancers)")


def render_deletion_loss_lines(losses: LossList) -> list[str]:
    balancers = [each for each in losses.items if each.kind is LossKind.LOAD_BALANCER]
    return [
        *(_render_deletion_loss_line(each) for each in losses.items if each not in balancers),
        *([f"and {losses.more_claims} more claims"] if losses.more_claims else []),
        *map(_render_deletion_loss_line, balancers),
        *(
            [f"and {losses.more_load_balancers} more load balancers"]
            if losses.more_load_balancers
            else []
        ),
    ]


def _render_deletion_loss_line(loss: Loss) -> str:
    subject = (
        f"{_LOSS_WORDS[loss.kind]} {loss.name}{f' of claim {loss.claim}' if loss.claim else ''}"
    )
    if loss.kind is LossKind.LOAD_BALANCER:
        return f"{subject}, {' and '.join(loss.addresses) or _NO_ADDRESS}"
    size = loss.size or (_NO_VOLUME if loss.kind is LossKind.CLAIM else "")
    return f"{subject}, {size}{_DISK_RETAINED if loss.is_disk_retained else ''}"


def parse_deletion_loss_lines(lines: Iterable[str]) -> LossList:
    """Lines that this version does not know are skipped. `spec.losses` still counts them."""
    kinds = {words: kind for kind, words in _LOSS_WORDS.items()}
    losses, more = [], {"claims": 0, "load balancers": 0}
    for line in lines:
        if found := _MORE.fullmatch(line):
            more[found[2]] = int(found[1])
        elif found := _LOSS.fullmatch(line):
            losses.append(
                _parse_deletion_loss_line(kinds[found[1]], found[2], found[3] or "", found[4])
            )
    return LossList(tuple(losses), more["claims"], more["load balancers"])


def _parse_deletion_loss_line(kind: LossKind, name: str, pvc_name: str, rest_of_line: str) -> Loss:
    if kind is LossKind.LOAD_BALANCER:
        return Loss(
            kind,
            name,
            addresses=() if rest_of_line == _NO_ADDRESS else tuple(rest_of_line.split(" and ")),
        )
    size = rest_of_line.removesuffix(_DISK_RETAINED)
    return Loss(kind, name, "" if size == _NO_VOLUME else size, pvc_name, size != rest_of_line)


# --- Texts in an AgentIdentity's status.bypasses ---

EVERYWHERE: Final = "everywhere"
OTHER_AUTHORIZER: Final = "another authorizer than RBAC"
_REMEDY: Final = " Remedy: "
# Finds "blog, ci, shop" in "in blog, ci, shop and 2 more and for admin"
_NAMESPACES: Final = re.compile(r"in (.+?)(?: and \d+ more)?(?: and for .*)?")


def render_agent_bypass_message(bypass: ReportedBypass) -> str:
    """The description must have the form `NAME WHERE: …`."""
    return f"{bypass.description}{_REMEDY}{bypass.remedy}"


def parse_agent_bypass_message(message: str) -> ReportedBypass:
    """Parse a line of `status.bypasses`. Such a line names only the first few namespaces."""
    description, _, remedy = message.partition(_REMEDY)
    name, _, where = description.partition(": ")[0].partition(" ")
    namespaces = _NAMESPACES.fullmatch(where)
    return ReportedBypass(
        name,
        description,
        remedy,
        is_cluster_wide=where == EVERYWHERE,
        namespaces=tuple(namespaces[1].split(", ")) if namespaces else (),
        is_granted_by_rbac=OTHER_AUTHORIZER not in description,
    )


# --- The notes on write access, which begin `status.message` ---

PENDING: Final = "Waiting for approval"
LOST_QUORUM: Final = "because its approvals were no longer enough."


def parse_access_notes(pending_message: str) -> str:
    """Says that the access would be shorter than an hour, or was open before. Usually it is ""."""
    return pending_message.partition(PENDING)[0].strip()


def parse_lost_quorum(message: str) -> str:
    """The sentences about each time that the access has lost its quorum, or ""."""
    sentences, end, _ = message.rpartition(LOST_QUORUM)
    return sentences + end
