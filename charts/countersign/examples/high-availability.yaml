# For a cluster with three zones (docs/installation/high-availability.md). Nodes without the label topology.kubernetes.io/zone get none of these pods.
webhook:
  # Two pods still answer while a zone is down, or while a node is drained.
  replicas: 3
  podDisruptionBudget:
    minAvailable: 2
  topologySpreadConstraints: &zones
  - maxSkew: 1
    topologyKey: topology.kubernetes.io/zone
    whenUnsatisfiable: DoNotSchedule
    # Ignores tainted nodes, so that the pod of a failed zone can start in another.
    nodeTaintsPolicy: Honor

operator:
  # Only the leader works, so one standby in another zone is enough.
  replicas: 2
  topologySpreadConstraints: *zones
