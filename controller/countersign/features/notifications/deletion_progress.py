"""What the operator stores about the deletions that it has announced (deletions.py).

Each live read that confirms deletions is a numbered *round*. So one number says what an address has
been told, in whatever order the objects disappeared.
"""

import logging
from dataclasses import dataclass, field
from datetime import datetime
from typing import Final, NamedTuple

from countersign.kube.document import get_mapping, get_string, parse_json, render_canonical_json
from countersign.kube.times import parse_optional_time, parse_time, render_time

NO_ACCIDENT: Final = 0
"""The round of an approved deletion, which is never announced.

It is stored, since the approval may expire before the deletion's history entries do. The deletion
would then look like an *accident*: one that nobody approved.
"""

_log: Final = logging.getLogger(__name__)


class AddressProgress(NamedTuple):
    since: datetime
    """When the operator first saw the address."""
    told_round: int = NO_ACCIDENT
    told_at: datetime | None = None


@dataclass(slots=True)
class DeletionProgress:
    addresses: dict[str, AddressProgress] = field(default_factory=dict)
    """By the digest of the URL."""
    rounds: dict[str, int] = field(default_factory=dict)
    """By the key of the deleted object, while the history has its entry."""
    last_round: int = NO_ACCIDENT


def render_progress(progress: DeletionProgress) -> str:
    """Returns "" without addresses, so that nothing is stored where the feature is not used."""
    if not progress.addresses:
        return ""
    addresses = {
        digest: {
            "since": render_time(since),
            "toldRound": told_round,
            "toldAt": render_time(told_at) if told_at else "",
        }
        for digest, (since, told_round, told_at) in progress.addresses.items()
    }
    return render_canonical_json(
        {"addresses": addresses, "rounds": progress.rounds, "lastRound": progress.last_round}
    )


def parse_progress(text: str) -> DeletionProgress:
    """Parses what `render_progress` wrote. If the text is damaged, all addresses count as new."""
    if not text:
        return DeletionProgress()
    try:
        stored = parse_json(text)
        addresses = {
            digest: AddressProgress(
                parse_time(get_string(fields, "since")),
                int(fields["toldRound"]),
                parse_optional_time(get_string(fields, "toldAt")),
            )
            for digest, fields in get_mapping(stored, "addresses").items()
        }
        rounds = {key: int(number) for key, number in get_mapping(stored, "rounds").items()}
        return DeletionProgress(addresses, rounds, int(stored["lastRound"]))
    except ValueError, KeyError, TypeError:
        _log.warning("the list of announced deletions is damaged, so only new ones are announced")
        return DeletionProgress()
