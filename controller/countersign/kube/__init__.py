"""The Kubernetes client, and helpers for its JSON, CEL, times and durations."""
