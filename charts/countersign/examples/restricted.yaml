# For teams that want Countersign to store and expose as little as possible.
# It does not narrow the operator's ClusterRole: RBAC cannot limit which admission policies and webhook configurations it creates.
# Also give each agent only the namespaces that it needs: kubectl countersign add agent NAME -n NAMESPACE

history:
  # Copies no Secrets. In exchange, undo cannot restore them, and agents need approval to delete or empty Secrets that they did not create.
  secrets: false
  # Other objects are still recorded. `enabled: false` records nothing, but then undo restores only volumes and their PVCs.
  enabled: true

# Deletes ended ChangeRequests and their Approvals after one day instead of seven. The decision log still has them, so ship it.
keepEnded: 24h

# Also stops agents from emptying protected namespaces, and blocks their writes to admission policies (docs/security/hardened-profile.md).
profile: hardened

default:
  # Retains the history and the volumes of approved deletions for one day instead of seven.
  keepDeleted: 24h
  # Agents need approval even to delete what they created themselves.
  ownWork: ""

# Restrict the network too. The addresses depend on your cluster, and a wrong one denies all protected changes:
#
# networkPolicy:
#   from: [192.0.2.0/28]       # your API servers
#   apiServer: [192.0.2.0/28]  # the endpoints of the Service `kubernetes`
#   metricsFrom: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: monitoring}}}]
