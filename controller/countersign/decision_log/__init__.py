"""Writes, reads and verifies the hash-chained log of decisions."""
