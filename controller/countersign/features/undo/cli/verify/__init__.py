"""Finds out what is still missing, and what is left to do."""
