"""`countersign log verify`: says which votes in the log are signed, and with which keys."""

import sys
from collections import Counter, defaultdict
from collections.abc import Iterator
from typing import Final

from countersign.cli.console.terminal import Terminal
from countersign.decision_log.proofs.audit import VoteAudit, VoteCollector
from countersign.kube.words import truncate_list

_MAX_UNPROVEN_SHOWN: Final = 20
"""The votes that allowed a deletion do not count towards this limit."""


def audit_votes(votes: VoteCollector) -> VoteAudit:
    """Checks the proofs, and says so on stderr if that takes long."""
    terminal = Terminal(sys.stderr)
    with terminal.show_progress():
        terminal.set_progress("Checking the reviewers' signatures ...")
        return votes.check_proofs()


def print_votes(audit: VoteAudit, terminal: Terminal) -> None:
    for line in (*_describe_signed_votes(audit), *_describe_unproven_votes(audit)):
        terminal.print_line(line)


def _describe_signed_votes(audit: VoteAudit) -> Iterator[str]:
    counts: Counter[tuple[str, str]] = Counter()
    for vote, keys in audit.keys_by_vote.items():
        counts.update((vote.reviewer, key) for key in keys)
    if not counts:
        return
    yield f"Signed votes: {len(audit.statements_by_vote)} of {len(audit.keys_by_vote)}. Check that these keys are the reviewers' own:"
    reviewers_by_key = defaultdict(list)
    for (reviewer, key), count in sorted(counts.items()):
        reviewers_by_key[key].append(reviewer)
        yield f"  {reviewer}: {count} signed with {key}"
    for key, reviewers in reviewers_by_key.items():
        if len(reviewers) > 1:
            yield f"Warning: {' and '.join(reviewers)} signed with the same key, so they may be one person: {key}"
    clusters = (statement.cluster for statement in audit.statements_by_vote.values())
    for uid, name in sorted({cluster.uid: cluster.name for cluster in clusters}.items()):
        yield f"Signed for the cluster {name}, whose namespace kube-system has the UID {uid}."


def _describe_unproven_votes(audit: VoteAudit) -> Iterator[str]:
    unproven = [vote for vote, keys in audit.keys_by_vote.items() if not keys]
    if unproven:
        yield f"Unproven votes: {len(unproven)} of {len(audit.keys_by_vote)}. This log lacks valid signatures for them, or the lists that those cover:"
    others = []
    for vote in unproven:
        if vote in audit.deleting_votes:
            yield f"  {vote}, which allowed a deletion"
        else:
            others.append(str(vote))
    for line in truncate_list(others, _MAX_UNPROVEN_SHOWN):
        yield f"  {line}"
