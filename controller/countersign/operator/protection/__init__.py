"""Keeps the admission policies and webhook configurations in place."""
