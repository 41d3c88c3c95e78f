"""Settings and wiring of the webhook and the operator, and the list of optional features."""
