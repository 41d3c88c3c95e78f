"""The web UI in which reviewers approve with a passkey."""
