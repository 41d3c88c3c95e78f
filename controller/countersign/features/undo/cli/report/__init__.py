"""Prints the list of deletions, the plan and the verdict. It reads nothing, and decides nothing.

One run of `undo` prints twice. Before it writes, `plan.py` prints the steps, and `approvers.py`
adds who had approved the changes that they reverse. `findings.py` adds what is known to fall short.
Afterwards, it prints the rest of the verdict that the folder `verify` has built, and what to do next.
Start with `print_plan` in `plan.py`.

`deletions.py` prints the table of `undo` without arguments, whose rows the folder `listing` builds.
It also has the phrases about one deletion, such as its age and its volumes, that `plan.py` uses.
"""
