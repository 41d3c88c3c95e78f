"""Wires the webhook, the operator and the plugin together, and lists the optional features."""
