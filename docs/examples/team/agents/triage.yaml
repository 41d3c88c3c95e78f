# Bob's agent only reads in production.
# kubectl countersign add agent triage --sponsor bob@example.com --read payments --dry-run=client -o yaml
apiVersion: v1
kind: ServiceAccount
metadata: {name: triage, namespace: agents}
---
apiVersion: kube-countersign.dev/v1alpha1
kind: AgentIdentity
metadata: {name: triage}
spec:
  sponsors: [bob@example.com]
  subjects:
  - {kind: ServiceAccount, namespace: agents, name: triage}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: read-agent-triage, namespace: payments}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: view}
subjects:
- {kind: ServiceAccount, namespace: agents, name: triage}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: agent-triage-requests}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: countersign-agent-requests}
subjects:
- {kind: ServiceAccount, namespace: agents, name: triage}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: run-triage}
rules:
- apiGroups: [kube-countersign.dev]
  resources: [agentidentities]
  verbs: [get]
  resourceNames: [triage]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: run-triage}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: run-triage}
subjects:
- {apiGroup: rbac.authorization.k8s.io, kind: User, name: bob@example.com}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: run-triage, namespace: agents}
rules:
- apiGroups: ['']
  resources: [serviceaccounts/token]
  verbs: [create]
  resourceNames: [triage]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: run-triage, namespace: agents}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: run-triage}
subjects:
- {apiGroup: rbac.authorization.k8s.io, kind: User, name: bob@example.com}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: sponsor-triage}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: countersign-agent-requests}
subjects:
- {apiGroup: rbac.authorization.k8s.io, kind: User, name: bob@example.com}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: countersign-agent-triage-namespaces}
rules:
- apiGroups: ['']
  resources: [namespaces]
  verbs: [get, list, watch]
  resourceNames: [payments]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: countersign-agent-triage-namespaces}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: countersign-agent-triage-namespaces}
subjects:
- {kind: ServiceAccount, namespace: agents, name: triage}
