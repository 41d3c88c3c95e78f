"""The cluster's state as the processes know it: from watches, and from live reads.

Start with `views.py`. It defines the two views that decisions use.

The first view is the cache, which is fast but may be stale. `informer.py` lists and watches
resources, and passes each event to `store.py`, which parses the object and provides the snapshot.
If a watch is silent for too long, there is no snapshot. In the operator, kopf watches some of our
custom resources instead, and `kopf_events.py` passes its events to the informer.

The second view is the live read. `live_read.py` reads again from the API server what a decision
depends on, and lays it over the cache's snapshot. It extends `targets.py`, which reads the target
of a change. `pvcs_at_risk.py` finds the volumes to retain before the target is deleted, and
`losses.py` what the deletion would destroy. These files help them:

- `discovery.py` finds the paths at which the API server serves a kind.
- `owners.py` follows ownerReferences upwards, and finds the PVCs that are deleted with the target.
- `workload_owners.py` finds the other protected objects that are deleted with it.
- `custom_contents.py` finds a namespace's custom resources that may stand for data elsewhere.
- `used_pvcs.py` finds the PVCs that a custom resource's workloads use.
- `loss_creators.py` and `creators.py` find out who created the lost objects. Whether that makes the
  deletion own work is decided in decision/own_work.py.
"""
