"""Configures coding tools to authenticate as an agent automatically (docs/agents/coding-tools.md)."""
