"""Notifies reviewers by chat or email."""
