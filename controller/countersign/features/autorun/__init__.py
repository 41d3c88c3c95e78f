"""Makes coding tools log in as an agent by themselves (docs/autorun.md)."""
