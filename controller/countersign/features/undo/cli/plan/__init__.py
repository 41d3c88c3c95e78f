"""Turns a Selection into one step for each object."""
