"""Prints the plan and the result."""
