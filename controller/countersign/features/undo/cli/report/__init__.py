"""Prints the list of deletions, the plan and the verdict. It reads nothing, and decides nothing."""
