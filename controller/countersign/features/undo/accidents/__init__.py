"""Finds in the history the deletions of namespaces, PVCs and CRDs that nobody approved.

Start with `finder.py`. It runs in the operator, and takes the recorded deletions from the history.
An entry records only an attempt, so it checks with live reads which of the objects are gone.

`grouping.py` reads nothing from the cluster. It works out which deletions were intended, and which
belong to one accident, such as a namespace and the PVCs in it. It describes each accident, with the
arguments for `undo` that restore it. features/notifications/deletions.py then announces it.
"""
