"""Builds the webhook configuration, which says what the API server sends to the webhook.

Start with `configuration.py`. It joins the entries for the agent rules, which
agent_rules/match_conditions.py builds, with those of four files:

- `agents.py` selects the destructive requests of agents, in every namespace.
- `non_agents.py` selects those of people and machines, where an environment protects from them.
- `custom_resources.py` selects writes to our own custom resources.
- `write_access.py` selects all writes of agents, where an environment has `agentWrites`.

The first two take the protected kinds, and the CEL that recognises a destructive request, from
`destructive_requests.py`. All four build their entries with `entry.py`.
"""
