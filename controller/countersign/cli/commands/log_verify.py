"""`countersign log verify`: finds changed or missing records in a log, and checks its signatures.

Each start of a replica is a new process, and each process writes its own hash chain. So the number
of chains is the number of processes. A witness is a position in a chain that is stored outside the
log (decision_log/witnesses.py).

A proof does not depend on the chain, so the signatures are checked even if the chain is broken.
"""

import argparse
import sys
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Final

from countersign.api.names import GROUP, MANUAL
from countersign.cli.arguments import build_kubectl
from countersign.cli.cluster.kubectl import KubectlClient
from countersign.cli.commands.log_input import (
    build_log_parser,
    print_and_return_status,
    read_log,
    read_logs,
    report_unusable_log,
)
from countersign.cli.commands.log_stored import (
    describe_completeness,
    describe_unstopped_processes,
    fetch_stored_log,
    find_complete_period,
    list_running_pods,
)
from countersign.cli.commands.log_votes import audit_votes, print_votes
from countersign.cli.console.terminal import Terminal
from countersign.decision_log.periods import Period
from countersign.decision_log.proofs.audit import VoteAudit
from countersign.decision_log.stored.verification import verify_stored_log
from countersign.decision_log.verification import (
    HashChain,
    LogVerification,
    RecordObserver,
    verify_log,
)
from countersign.decision_log.witness_formats import extract_witnesses
from countersign.decision_log.witnesses import Witness, find_witnesses_contradicting_log
from countersign.kube.clock import SystemClock
from countersign.kube.errors import CountersignError
from countersign.kube.words import format_count

_MAX_ERRORS_SHOWN: Final = 20
_COMPARE_WITH_COPY: Final = "Compare the log with another copy, and report it to your security team if you cannot explain the difference."
_DESCRIPTION: Final = """\
Verify the hash chain of the decision log, to detect changed or missing records, and the reviewers' signatures in it. \
It cannot see that a pod's whole log is missing from a file, unless a witness refers to that pod.

The exit status is 0 if the log is intact, and 1 if records were changed or are missing, or a signature does not fit its record. \
It is 2 if the log or the witnesses cannot be read, for example because your credentials have expired."""


@dataclass(frozen=True, slots=True)
class CheckedLog:
    """What the verification of a log has found."""

    votes: VoteAudit
    state: Sequence[str] = ()
    """Sentences about the chains, if these are intact."""
    errors: Sequence[str] = ()
    """Otherwise, one sentence for each error in the chains."""
    failure: str = ""
    """Sums up the `errors`, and says what to do."""
    complete_period: Period | None = None
    """Only an intact stored log knows in which period it is complete."""
    broken_chains: LogVerification | None = None
    """Set if the `errors` are faults in the chains of files, and no witness contradicts the files."""


def verify_command(arguments: Sequence[str]) -> int:
    parser = build_log_parser("verify", _DESCRIPTION)
    add_witness_arguments(parser)
    options = parser.parse_args(arguments)
    try:
        log = check_log(options)
    except CountersignError as error:
        return report_unusable_log(error, options)
    return print_verification(log, Terminal())


def add_witness_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "--rotated",
        action="store_true",
        help="with --against, accept that the log was rotated, so that older records are missing",
    )
    parser.add_argument(
        "--against",
        metavar="WITNESSES",
        help="also detect truncation, by comparing the log with witnesses, which are other records that refer to it: a file with the API server's audit log, or with the output of "
        "`kubectl get changerequests -o json` (saved before you fetch the log); or `cluster` to read the change requests now",
    )


def check_log(options: argparse.Namespace, observe: RecordObserver | None = None) -> CheckedLog:
    """Reads and verifies the log that the options name. Raises CountersignError."""
    cluster = build_kubectl(options)
    witnesses = _read_witnesses(options.against, cluster)
    if options.stored:
        return _check_stored_log(cluster, witnesses, observe)
    result = LogVerification()
    read_logs(options.files, partial(verify_log, observe=observe, earlier=result))
    return _check_log_file(result, witnesses, is_complete_log=not options.rotated)


def print_verification(log: CheckedLog, terminal: Terminal) -> int:
    """Prints the state of the chains and the votes, and returns the exit status.

    Errors go to stderr. They come last, so that a long list of votes cannot hide them.
    """
    invalid_proofs = log.votes.faults
    if not invalid_proofs:  # Otherwise, intact chains only show that the hashes were recomputed.
        for sentence in log.state:
            terminal.print_line(sentence)
    print_votes(log.votes, terminal)
    _print_errors(log.errors)
    _print_errors(invalid_proofs)
    if log.failure:
        return print_and_return_status(1, log.failure)
    if invalid_proofs:
        return print_and_return_status(
            1,
            f"Verification failed, because records do not match what reviewers signed: {format_count(len(invalid_proofs), 'error')}. "
            "The hashes fit, so the log may have been rewritten. Compare it with another copy, and tell your security team.",
        )
    return 0


def _check_stored_log(
    cluster: KubectlClient, witnesses: Sequence[Witness], observe: RecordObserver | None
) -> CheckedLog:
    """Raises CountersignError."""
    log = fetch_stored_log(cluster, SystemClock().now())
    result = verify_stored_log(log, witnesses, observe)
    votes = audit_votes(result.votes)
    if result.faults:
        failure = f"Verification failed, because stored records were changed or deleted: {format_count(len(result.faults), 'error')}. {_COMPARE_WITH_COPY}"
        return CheckedLog(votes, errors=result.faults, failure=failure)
    running = list_running_pods(cluster)
    state = [
        # `log.all` is the share of the stored log that gets every record (`Share.ALL`).
        f"{format_count(result.records, 'stored record')} of {format_count(len(log.all.processes), 'process')} verified: no record was changed or deleted.",
        *describe_completeness(log, running),
        *describe_unstopped_processes(log, running),
    ]
    if witnesses:
        state.append(
            f"{result.confirmed} of {len(witnesses)} witnesses (from --against) confirm a stored record. None contradicts one."
        )
    return CheckedLog(votes, state, complete_period=find_complete_period(log, running))


def _read_witnesses(source: str | None, cluster: KubectlClient) -> list[Witness]:
    """Raises CountersignError."""
    if not source:
        return []
    if source == "cluster":
        requests = cluster.run_text("get", f"changerequests.{GROUP}", "-o", "json")
        witnesses = list(extract_witnesses([requests]))
    else:
        witnesses = read_log(source, _collect_witnesses)
    if not witnesses:
        raise CountersignError(
            f"{source} refers to no record of a decision log. Pass change requests or the API server's audit log to --against, as JSON or CSV, not as YAML or a table. "
            f"An audit log must have the annotations of requests that Countersign decided: {MANUAL}operations/ship-the-decision-log.md#compare-with-the-audit-log",
        )
    return witnesses


def _collect_witnesses(entries: Iterable[str]) -> list[Witness]:
    unreadable = 0

    def count_unreadable() -> None:
        nonlocal unreadable
        unreadable += 1

    witnesses = list(extract_witnesses(entries, count_unreadable))
    if unreadable:
        Terminal(sys.stderr).print_line(
            f"Skipped {format_count(unreadable, 'event')} (from --against) with broken or truncated JSON. To compare the log with all witnesses, export them again."
        )
    return witnesses


def _check_log_file(
    result: LogVerification, witnesses: Sequence[Witness], *, is_complete_log: bool
) -> CheckedLog:
    votes = audit_votes(result.votes)
    contradictions = list(
        find_witnesses_contradicting_log(witnesses, result.chains, is_complete_log=is_complete_log)
    )
    if errors := [fault for _, fault in sorted(result.faults.items())]:
        failure = f"Verification failed, because records were changed or are missing: {format_count(len(errors), 'error')} in {format_count(result.records, 'record')}. {_COMPARE_WITH_COPY}"
        broken_chains = None if contradictions else result
        return CheckedLog(votes, errors=errors, failure=failure, broken_chains=broken_chains)
    if contradictions:
        failure = f"Verification failed: {len(contradictions)} of {len(witnesses)} witnesses (from --against) refer to a record that is not in the log. Check that you have the complete log of every replica. If only old records were rotated away, add --rotated."
        return CheckedLog(votes, errors=contradictions, failure=failure)
    return CheckedLog(votes, list(_describe_intact_file(result, witnesses)))


def _describe_intact_file(result: LogVerification, witnesses: Sequence[Witness]) -> Iterator[str]:
    rotated = any(chain.first_seq for chain in result.chains.values())
    yield (
        f"{format_count(result.records, 'record')} of {format_count(len(result.chains), 'process')} verified: no record was changed, and there is no gap"
        f"{' since the oldest' if rotated else ''}."
    )
    for name, chain in result.chains.items():
        older = (
            f", and begins with record {chain.first_seq}: older ones are not in this log"
            if chain.first_seq
            else ""
        )
        yield f"  {name} ends with record {chain.last_seq}{older}."
    if result.repeated:
        yield f"Not counted: {format_count(result.repeated, 'repeated record')}. The copies are identical, so this is harmless."
    if result.added:
        yield f"These fields were added by a log collector, so they cannot be verified: {', '.join(sorted(result.added))}."
    if not witnesses:
        yield "This does not detect records removed from the end of the log, or that a pod's whole log is missing. To check that too, add --against cluster."
        return
    here = sum(
        _chain_contains_witness(result.chains.get(witness.chain), witness) for witness in witnesses
    )
    older = "" if here == len(witnesses) else " (the others refer to rotated records)"
    yield f"{here} of {len(witnesses)} witnesses (from --against) refer to a record of this log{older}, so none of those records was truncated."
    yield "This does not detect that a pod's whole log is missing, if no witness refers to that pod."


def _chain_contains_witness(chain: HashChain | None, witness: Witness) -> bool:
    return chain is not None and chain.get_hash(witness.seq) == witness.hash


def _print_errors(messages: Sequence[str]) -> None:
    for sentence in messages[:_MAX_ERRORS_SHOWN]:
        Terminal(sys.stderr).print_line(sentence)
    if len(messages) > _MAX_ERRORS_SHOWN:
        Terminal(sys.stderr).print_line(f"{len(messages) - _MAX_ERRORS_SHOWN} more are not shown.")
