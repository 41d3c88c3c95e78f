"""The reconcilers of the operator's process.

Start with `manager.py`. After a watch event, and every few seconds, its loop calls each of its
reconcilers with a snapshot of the cache. app/operator_wiring.py puts them into three loops, which
run only in the leader (`leader_election.py`):

1. The first keeps the protection in force. It updates our CRDs (`crds.py`), and writes the
   admission objects (`protection/`). For that it needs the webhook's CA bundle (`certificate.py`).
   It also reports whether the API server reaches the webhook (`webhook_probe.py`).
2. The second reports and cleans up. It writes the status of ChangeRequests (`change_request/`),
   reports lost protection (`protection/`) and break-glass (`break_glass.py`), and deletes expired
   segments of the decision log (`stored_log.py`). It also creates the priority levels of the
   webhook and of agents' deletions (`webhook_priority.py`).
3. The third verifies, reports and ends the suspensions of agents (`suspensions.py`).

Outside the loops, `handlers.py` passes kopf's watch events to the cache, `watch_health.py` reports
stopped watches, and `uninstall.py` writes the last conditions when Countersign is uninstalled.

A reconciler describes what it reports with the types in `reports.py`. `status.py` writes a status,
which `truncate.py` fits to the CRD's limits. `events.py` records Events, and `metrics.py` has the
metrics. `context.py` holds these outputs, together with the shared clients and caches.

Optional features add their reconcilers through `extension.py`. `accidents.py` defines what one
feature tells another about deletions that nobody approved.
"""
