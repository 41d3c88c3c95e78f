"""Starts an agent with its own credentials instead of the user's.

`agent_token.py` requests the agent's token, `agent_kubeconfig.py` builds its kubeconfig,
`impersonation.py` checks that it cannot act as another user, and `child_process.py` starts it.
`process_lock.py` keeps two processes on one machine from running the same job.
"""
