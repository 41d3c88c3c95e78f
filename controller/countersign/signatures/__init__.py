"""Builds the text that a reviewer signs, and verifies SSH and passkey signatures."""
