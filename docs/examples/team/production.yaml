# In namespaces with the label tier=production, agents and people need two approvals from the team sre.
# kubectl countersign protect production --selector tier=production --from People --required 2 --team sre --retain-volumes Always --record-deletions Always --dry-run=client -o yaml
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
