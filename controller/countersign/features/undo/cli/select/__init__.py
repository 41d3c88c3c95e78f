"""Decides what is to come back. It only reads: gather.py prints, asks and waits."""
