"""What an agent may not do besides deleting, such as using a privileged ServiceAccount.

Start with `rule.py`, which defines an `AgentRule`, and then read the table of rules in `table.py`.
`owners.py`, `finalizers.py` and `deletion_triggers.py` each add one rule, and `list_rules` in the
last returns all of them. The rules are used twice:

1. The operator compiles them with `match_conditions.py` into webhook entries, so that the API
   server sends only the requests that match a rule. Where the webhook cannot be called, they become
   admission policies.
2. The webhook evaluates the rules that match a request (webhook/agent_rules.py). A rule allows the
   request, denies it, or returns a change that reviewers can approve. `acts.py` builds such an
   access request, and defines what its approval covers for a workload, a token or `exec`.

The longer conditions and the evaluators have one file for each subject:

- `accounts.py` covers the use of a ServiceAccount, and `cloud.py` of one that a cloud provider
  trusts. `pods.py` finds the pod spec and the ServiceAccount in a workload.
- `permissions.py` covers roles and bindings, `secrets.py` the Secrets that the history does not
  record, and `pod_security.py` a namespace's Pod Security labels.
- `deployers.py` covers Flux and Argo CD. The files whose names begin with `deployer_` detect which
  writes have an effect, and word the denials.
"""
