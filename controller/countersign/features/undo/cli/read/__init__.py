"""Reads the history, the deletion records and the live objects, and changes nothing.

The other folders of `undo` get their facts from three sources here.

The history. Start with `history.py`, which defines the `History`: an immutable part of the history
that knows which namespaces it covers. `history_store.py` finds the namespace that stores the
entries, and `history_reader.py` reads them into a `History`. `history_filter.py` matches entries
against the user's arguments. `cascades.py` finds out which deletions belong together, and
`hooks.py` which of them only cleaned up after a hook of Helm or Argo CD. `entries_by_name.py` is an
index for matching many names. `coverage.py` reads the history's gaps.

The deletion records. `records.py` lists these ConfigMaps, which the operator writes.
`change_requests.py` reads the ChangeRequests, which say who approved what.

The live objects. `live.py` reads them into the three types of `presence.py`, and `cache.py`
remembers them for the commands that write nothing. `kinds.py` asks the API server which kinds it
serves, and `recorded_kinds.py` finds the plural of a kind whose CRD is gone.

The remaining files each answer one question:

- Who owns what (`dependents.py`), and which pods use a PVC (`claims.py`)?
- Why does a deletion not finish (`blockers.py`)? Which custom resources do finalizers hold
  (`terminating.py`, with `custom_kinds.py`), and whose pods could run those (`operators.py`)?
- What may the user do (`permissions.py`), and who else has which permissions (`access.py`)?
- Does a Service have a ready endpoint (`backends.py`)?
- What is an object called in messages and arguments (`object_names.py`)?
"""
