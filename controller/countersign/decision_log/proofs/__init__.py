"""Keeps reviewers' signatures in the log, so that they can be checked without the cluster.

The hash chain has no key, so whoever can edit the log can write "bob" into a record. They cannot
make Bob's signature. The record of an accepted Approval therefore has the field `proof`
(docs/reference/decision-log.md).

In the webhook, `writer.py` adds that field. For `log verify`, `checks.py` checks one proof, and
`audit.py` finds out which votes in a whole log are signed.
"""
