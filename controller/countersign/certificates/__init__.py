"""Issues, validates and serves the webhook's TLS certificate."""
