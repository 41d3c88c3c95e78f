"""Runs a command with cloud credentials once people have approved it."""
