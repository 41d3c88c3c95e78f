# Every output of `add agent` begins with this Namespace. Kustomize accepts it only once, so the
# agents' files leave it out.
apiVersion: v1
kind: Namespace
metadata:
  name: agents
  labels: {kube-countersign.dev/accounts: agents}
