"""Builds the admission policies and webhook configurations that the operator applies."""
