"""Runs Kubernetes' own conformance tests with and without Countersign, to show that it breaks
nothing else: `make conformance`.
"""
