"""Evaluates RBAC: who may do what, and which ServiceAccounts are privileged."""
