"""The command `doctor`, which checks whether protection is in force.

Start with `command.py`, which reads the cluster and runs the checks. Each check returns Findings
(`setup.py`), which `output.py` prints. The other files each have the checks of one subject.
"""
