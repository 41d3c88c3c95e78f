"""Prints the list of deletions, the plan and the verdict. It reads nothing, and decides nothing.

One run of `undo` prints twice. Before it writes, `plan.py` prints the steps, with the values that
they write (`values.py`) and who had approved the changes that they reverse (`approvers.py`).
`findings.py` adds the problems that are already known. After the writes, it prints the rest of the
verdict from the folder `verify`, and what to do next. Start with `print_plan` in `plan.py`.

`deletions.py` prints the table of `undo` without arguments, whose rows the folder `listing` builds.
It also has the phrases about one deletion, such as its age and its volumes, that `plan.py` uses.
"""
