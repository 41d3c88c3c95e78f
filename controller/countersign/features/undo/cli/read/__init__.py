"""Reads the history, the deletion records and the live objects, and changes nothing."""
