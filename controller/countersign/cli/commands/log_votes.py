"""`countersign log verify`: says which votes in the log are signed, and with which keys."""

import sys
from collections import Counter
from collections.abc import Iterator
from typing import Final

from countersign.cli.console.terminal import Terminal
from countersign.decision_log.proofs.audit import VoteAudit, VoteCollector
from countersign.presentation.printable import sanitize_line

_MAX_UNPROVEN_SHOWN: Final = 20


def audit_votes(votes: VoteCollector) -> VoteAudit:
    """Checks the proofs, and says so on stderr if that takes long."""
    terminal = Terminal(sys.stderr)
    with terminal.show_progress():
        terminal.set_progress("Checking the reviewers' signatures ...")
        return votes.check_proofs()


def print_votes(audit: VoteAudit, terminal: Terminal) -> None:
    for line in _describe_votes(audit):
        terminal.print_line(sanitize_line(line))


def _describe_votes(audit: VoteAudit) -> Iterator[str]:
    unproven = []
    counts: Counter[tuple[str, str]] = Counter()
    for vote, keys in audit.keys_by_vote.items():
        counts.update((vote.reviewer, key) for key in keys)
        if not keys:
            unproven.append(vote)
    total = len(audit.keys_by_vote)
    if counts:
        yield f"Signed votes: {total - len(unproven)} of {total}. Check that these keys are the reviewers' own:"
    for (reviewer, key), count in sorted(counts.items()):
        yield f"  {reviewer}: {count} signed with {key}"
    if unproven:
        yield f"Unproven votes: {len(unproven)} of {total}. This log lacks their signatures, or the lists that those cover:"
    for vote in unproven[:_MAX_UNPROVEN_SHOWN]:
        yield f"  {vote}"
    if len(unproven) > _MAX_UNPROVEN_SHOWN:
        yield f"  and {len(unproven) - _MAX_UNPROVEN_SHOWN} more"
