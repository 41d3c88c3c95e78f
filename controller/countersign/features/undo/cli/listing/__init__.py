"""Builds the list that `undo` prints without arguments.

restorable.py makes the rows, from the deletion records and from the deletions that
open_deletions.py finds and accidents.py groups.
"""
