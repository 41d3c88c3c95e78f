# In namespaces with the label tier=production, agents and people need two approvals from the team sre.
# kubectl countersign protect production --selector tier=production --from People --required 2 --team sre --retain-volumes Always --record-deletions Always --dry-run=client -o yaml
# That command also sets `ownWork: 24h`, which this file omits. With it, an agent or person could delete a production namespace
# that they created in the last 24 hours without any approval.
apiVersion: kube-countersign.dev/v1alpha1
kind: ProtectedEnvironment
metadata: {name: production}
spec:
  protectFrom: People
  namespaces:
    selector:
      matchLabels: {tier: production}
  retainVolumes: Always
  recordDeletions: Always
  approvals:
    required: 2
    teams: [sre]
