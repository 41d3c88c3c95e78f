"""The copy of the decision log that the cluster stores (docs/reference/decision-log.md).

The log has two shares. Each is a ring: a fixed number of slots, each of which holds one segment, a
DecisionLogSegment with the name SHARE-SLOT. All processes append batches of records to a share's
newest segment, and `resourceVersion` puts their writes in order. A segment that is full or a day
old is closed, and names the slot of its successor. The successor overwrites whatever is in that
slot, so the size is bounded without any deletion.

Start with `segment.py`, which has the format of segments and batches.

`writer.py` queues a process's records, and limits how much it writes. `shares.py` says which
records each share gets, and how large it is. `ring.py` appends a batch to one share through the API
server.

`reader.py` reads what is stored, and checks the chains of segments and batches. From what it has
read, `verification.py` also checks each record, and `coverage.py` finds the periods in which no
process is known to have stored its records.
"""
