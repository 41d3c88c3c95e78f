"""Decides what the arguments of `undo` mean. It only reads: gather.py prints, asks and waits.

arguments.py turns them into a `Selection` (selection.py). It reads the part of the history that
scope.py chooses, and asks names.py what a single name means. The other modules each know one
source: changes.py, deletions.py (deletion records), disks.py and causes.py (deletions with effects).
"""
