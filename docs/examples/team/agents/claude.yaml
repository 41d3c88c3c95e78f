# Dave's agent writes only in staging.
# kubectl countersign add agent claude --sponsor dave@example.com -n staging --dry-run=client -o yaml
apiVersion: v1
kind: ServiceAccount
metadata: {name: claude, namespace: agents}
---
apiVersion: kube-countersign.dev/v1alpha1
kind: AgentIdentity
metadata: {name: claude}
spec:
  sponsors: [dave@example.com]
  subjects:
  - {kind: ServiceAccount, namespace: agents, name: claude}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: agent-claude, namespace: staging}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: countersign-agent}
subjects:
- {kind: ServiceAccount, namespace: agents, name: claude}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: agent-claude-requests}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: countersign-agent-requests}
subjects:
- {kind: ServiceAccount, namespace: agents, name: claude}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: run-claude}
rules:
- apiGroups: [kube-countersign.dev]
  resources: [agentidentities]
  verbs: [get]
  resourceNames: [claude]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: run-claude}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: run-claude}
subjects:
- {apiGroup: rbac.authorization.k8s.io, kind: User, name: dave@example.com}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: run-claude, namespace: agents}
rules:
- apiGroups: ['']
  resources: [serviceaccounts/token]
  verbs: [create]
  resourceNames: [claude]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: run-claude, namespace: agents}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: run-claude}
subjects:
- {apiGroup: rbac.authorization.k8s.io, kind: User, name: dave@example.com}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: sponsor-claude}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: countersign-agent-requests}
subjects:
- {apiGroup: rbac.authorization.k8s.io, kind: User, name: dave@example.com}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: countersign-agent-claude-namespaces}
rules:
- apiGroups: ['']
  resources: [namespaces]
  verbs: [get, list, watch]
  resourceNames: [staging]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: countersign-agent-claude-namespaces}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: countersign-agent-claude-namespaces}
subjects:
- {kind: ServiceAccount, namespace: agents, name: claude}
