"""Reports how each agent's RBAC permissions would let it bypass Countersign.

The assessment itself is `find_bypasses_open_to_agent` in `rbac/assess.py`. This package collects
its input and reports its result, in two independent ways:

- `command.py` is `kubectl countersign posture`. It reads roles and bindings from the cluster or
  from a file, and prints the bypasses. It needs no operator. Start reading here.
- `reconciler.py` runs in the operator, to which `operator_wiring.py` adds it. It also sends
  SubjectAccessReviews, so it sees what other authorizers allow. It reports in the status of each
  AgentIdentity, in a metric and in Events.
"""
