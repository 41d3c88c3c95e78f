"""Limits the objects that are copied with a deleted CRD. Beyond either limit, none is copied."""

from typing import Final

MAX_CRD_OBJECTS: Final = 1000
MAX_CRD_BYTES: Final = 8 * 2**20
"""The limit on the compressed bodies of one CRD's objects together."""
