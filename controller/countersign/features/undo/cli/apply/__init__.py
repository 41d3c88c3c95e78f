"""Writes a plan to the cluster, with the caller's own permissions."""
