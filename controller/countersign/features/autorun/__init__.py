"""Configures coding tools to authenticate as an agent automatically (docs/autorun.md)."""
