"""The admission webhook: from an AdmissionReview to its response.

Start with `review.py`, which takes one request through six numbered steps. A request gets there
through `app.py` and `routes.py`, and the steps share it as the `Admission` of `admission.py`.

- Step 1 classifies the request. `approvals.py` validates a new Approval, and `scale_down.py`
  classifies a request that scales down. `agent_rules.py` applies the agent rules, for which
  `rule_lookups.py`, `deletion_triggers.py` and `owners.py` read from the cluster.
- Step 2 decides from the cache: `evaluate.py` gathers the facts, and passes them to the package
  decision/. It parses our custom resources with `parsers.py`.
- Step 3 decides again from a live read (`live_decision.py`).
- Step 4 builds the answer in `allows.py` or `denials.py`, and `annotations.py` adds the warnings
  and log fields. If the change lacks approval, `change_requests.py` opens its change request
  through `change_request_client.py`.
- Steps 5 and 6, in `review.py` itself, call the history and write the decision log.

`decider.py` runs steps 2 to 4 for one protected change. `write_access.py` uses it to answer /access,
and to check an agent's access for the other routes. docs/architecture.md has a table of the routes.

`writes.py` answers for agents' other writes. It asks `follow_up.py`, and `uninstallations.py` for the
parts of a `helm uninstall`. That judges a release with `release_check.py`, and shares its answer
with the other replicas through `uninstallation_verdicts.py`.

`dependencies.py` defines what the steps do their I/O with, and `metrics.py` has the metrics.
Optional features add their routes and the history through `extension.py`.

Four files take no part in a decision. `labelling.py` answers /label with the patch that sets our
labels and annotations. `attempt_log.py` records the writes by agents that need no decision, and
`removal_log.py` the deletions of our custom resources that need none.
`apiserver_probe.py` makes the replica unready while the API server does not respond to it.
"""
