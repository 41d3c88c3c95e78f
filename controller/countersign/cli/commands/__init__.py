"""The plugin's core commands. Each optional feature brings its own.

`countersign/__main__.py` maps each command to a function such as `list_command`, which takes the
arguments and returns the exit status. That function parses the flags, builds what the command needs
(the kubectl client, the terminal, the clock), and usually hands these to a function that does the
work. `doctor` and `run` get their features' extensions on the way, in `countersign/app/plugin.py`.
Start with `list.py`, and then follow an approval from `approve.py` into `signing.py`.

- Reviewers read change requests with `list.py` and `show.py`. `approve.py` also holds `reject`, and
  `confirm.py` also holds `delete`. The signing itself is in `signing.py`.
- `run.py` starts an agent with its own identity, or prints its kubeconfig. After a denial, the
  requester waits for the decision with `wait.py`, or ends its change request with `withdraw.py`.
- Administrators register reviewers with `add.py` and agents with `add_agent.py`, and remove both
  with `remove.py`. `protect.py` writes a ProtectedEnvironment, and `protect_summary.py` then says
  which settings apply.
- In an incident, `suspend.py` stops an agent, with help from `suspend_access.py`, and `resume.py`
  lets it write again. Both look the agents up with `suspended_agents.py`. `break_glass.py`
  announces an hour in which people need no approval.
- `doctor/` checks whether protection is in force.
- `log.py` shows and verifies a decision log, which `log_stored.py` can fetch from the cluster.
  `log_votes.py` says which of its votes are signed. `report.py` counts the changes in such a log,
  or in the cluster's change requests.
- `completion_scripts.py` prints a script for the shell, which asks `completion.py` for suggestions.
"""
