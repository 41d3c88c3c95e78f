"""Finds out what is still missing and what is left to do, and says so in one `UndoVerdict`.

verdict.py has that type. judge.py builds it from the findings of the other modules.
"""
