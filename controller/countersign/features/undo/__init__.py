"""Records agents' changes, retains deleted volumes, and restores both."""
