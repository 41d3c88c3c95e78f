"""Configures coding tools to always authenticate as an agent (docs/agents/coding-tools.md)."""
