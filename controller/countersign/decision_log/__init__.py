"""Writes, reads and verifies the hash-chained log of decisions.

Start with `record.py`, which defines a record, and the hash chain that links the records of one
process. In the webhook and the operator, `writer.py` writes each record to stdout. It also passes
the line to `stored/`, which stores a copy in the cluster.

The plugin reads a log back, often after a log collector has reformatted it. `files.py` opens a file
and splits it into entries, and `collector_formats.py` extracts the records from those. Then:

- `reader.py` formats the records for people, and `filters.py` selects among them.
- `periods.py` finds out which times the log covers.
- `verification.py` checks each record's hash, and that the chains are complete.
- `fault_dates.py` finds out whether what is changed or missing concerns a period.
- `proofs/` checks the reviewers' signatures, which the records of their Approvals carry.
- `deletions.py` finds what agents deleted, and compares each object (`targets.py`) with the proofs.

A chain cannot show that its own end was cut off, or that all of it was rewritten. So the webhook
also writes its position in the log to ChangeRequests and to the API server's audit log.
`witness_formats.py` extracts these witnesses, and `witnesses.py` compares them with the chains.
"""
