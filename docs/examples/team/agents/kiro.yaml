# Alice's agent writes in staging and in production.
# kubectl countersign add agent kiro --sponsor alice@example.com -n staging -n payments --dry-run=client -o yaml
apiVersion: v1
kind: ServiceAccount
metadata: {name: kiro, namespace: agents}
---
apiVersion: kube-countersign.dev/v1alpha1
kind: AgentIdentity
metadata: {name: kiro}
spec:
  sponsors: [alice@example.com]
  subjects:
  - {kind: ServiceAccount, namespace: agents, name: kiro}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: agent-kiro, namespace: staging}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: countersign-agent}
subjects:
- {kind: ServiceAccount, namespace: agents, name: kiro}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: agent-kiro, namespace: payments}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: countersign-agent}
subjects:
- {kind: ServiceAccount, namespace: agents, name: kiro}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: agent-kiro-requests}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: countersign-agent-requests}
subjects:
- {kind: ServiceAccount, namespace: agents, name: kiro}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: run-kiro}
rules:
- apiGroups: [kube-countersign.dev]
  resources: [agentidentities]
  verbs: [get]
  resourceNames: [kiro]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: run-kiro}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: run-kiro}
subjects:
- {apiGroup: rbac.authorization.k8s.io, kind: User, name: alice@example.com}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: run-kiro, namespace: agents}
rules:
- apiGroups: ['']
  resources: [serviceaccounts/token]
  verbs: [create]
  resourceNames: [kiro]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: run-kiro, namespace: agents}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: run-kiro}
subjects:
- {apiGroup: rbac.authorization.k8s.io, kind: User, name: alice@example.com}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: sponsor-kiro}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: countersign-agent-requests}
subjects:
- {apiGroup: rbac.authorization.k8s.io, kind: User, name: alice@example.com}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: countersign-agent-kiro-namespaces}
rules:
- apiGroups: ['']
  resources: [namespaces]
  verbs: [get, list, watch]
  resourceNames: [staging]
- apiGroups: ['']
  resources: [namespaces]
  verbs: [get, list, watch]
  resourceNames: [payments]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: countersign-agent-kiro-namespaces}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: countersign-agent-kiro-namespaces}
subjects:
- {kind: ServiceAccount, namespace: agents, name: kiro}
