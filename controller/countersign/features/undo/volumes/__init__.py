"""Retains the PersistentVolumes of a deletion until its undo window ends."""
