"""Reads the history, the deletion records and the live objects, and changes nothing.

The other folders of `undo` get their facts from three sources here.

The history. Start with `history.py`, which defines the `History`: an immutable part of the history
that knows which namespaces it covers. `history_store.py` finds the namespace that stores the
entries, and `history_reader.py` reads them into a `History`. `history_filter.py` matches entries
against the user's arguments. `cascades.py` finds out which deletions belong together, and
`hooks.py` which of them only cleaned up after a hook of Helm or Argo CD. `entries_by_name.py` is an
index for matching many names.

The deletion records. `records.py` lists these ConfigMaps, which the operator writes.
`change_requests.py` reads the ChangeRequests, which say who approved what.

The live objects. `cache.py` remembers them for the commands that write nothing.
`live.py` reads them into the three types of `presence.py`, and `kinds.py` asks the
API server which kinds it serves.
The remaining files each answer one question: who owns what (`dependents.py`), which pods use a PVC
(`claims.py`), why a deletion does not finish (`blockers.py`), whether a Service has a ready
endpoint (`backends.py`), and who has which permissions today (`access.py`). `terminating.py` finds
the custom resources that finalizers hold, and `operators.py` whose pods could run those.
`custom_kinds.py` lists the kinds that such objects can have. `permissions.py` asks what the user may
do, and `recorded_kinds.py` finds the plural of a kind whose CRD is gone.
"""
