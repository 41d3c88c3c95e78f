# Lets the agent `previewer` create namespaces and deploy into them (docs/agents/preview-namespaces.md).
# These permissions apply in EVERY namespace. Only preview-policy.yaml limits the writes, so apply that first.
# Add no Secrets, roles, bindings or exec: the policy cannot limit reads, and the others lead to credentials that it does not match.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: previewer
rules:
- apiGroups: [""]
  resources: [namespaces, configmaps, persistentvolumeclaims, pods, serviceaccounts, services]
  verbs: [get, list, watch, create, update, patch, delete]
- apiGroups: [apps]
  resources: [deployments, statefulsets]
  verbs: [get, list, watch, create, update, patch, delete]
- apiGroups: [apps]
  resources: [deployments/scale, statefulsets/scale]
  verbs: [get, update, patch]
- apiGroups: [batch]
  resources: [cronjobs, jobs]
  verbs: [get, list, watch, create, update, patch, delete]
- apiGroups: [networking.k8s.io]
  resources: [ingresses]
  verbs: [get, list, watch, create, update, patch, delete]
- apiGroups: [apps]
  resources: [replicasets]
  verbs: [get, list, watch]
- apiGroups: [""]
  resources: [events]
  verbs: [get, list, watch]
# Remove this rule if the agent must not read the logs of production.
- apiGroups: [""]
  resources: [pods/log]
  verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: previewer
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: previewer}
subjects:
# Each subject here must also be in the policy's condition `the-agent`.
- {kind: ServiceAccount, namespace: agents, name: previewer}
