"""Builds, checks and applies the manifests of `add`, `protect` and `remove`.

1. Read the input: a reviewer's keys (`public_keys.py`, `saved_keys.py`), or a list of usernames
   (`people_file.py`).
2. Build the manifests. `agent_setup.py` builds an agent's, `resource_names.py` derives the objects'
   names, and `sponsors.py` keeps a sponsor from ever approving for their own agent.
3. Check for mistakes, in `accounts.py`, `ci_users.py`, `existing_account.py`, `helm_access.py`,
   `read_access.py` and `write_access_gaps.py`.
4. `apply.py` shows the manifests, asks, and applies them.

`removal.py` plans the reverse.

`sync` reads a roster (`roster_file.py`), finds its people's objects (`roster_objects.py`), and plans
its requests (`roster_steps.py`, `roster_plan.py`).
"""
