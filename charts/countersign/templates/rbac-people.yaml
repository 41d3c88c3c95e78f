# For reviewers: bind it to the group of people who may sign. Who may sign what is decided by Reviewers and environments, not by RBAC.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: countersign-reviewer
  labels:
    {{- include "countersign.labels" . | nindent 4 }}
rules:
- apiGroups: [kube-countersign.dev]
  resources: [agentidentities, reviewers, protectedenvironments, changerequests, approvals]
  verbs: [get, list, watch]
- apiGroups: [kube-countersign.dev]
  resources: [approvals]
  verbs: [create]
---
# For everybody who wants to look: auditors, dashboards, people whose requests wait. Whoever holds view, edit or admin in the whole cluster
# holds it as well; nothing that writes is gathered into these, since edit and admin are given to agents, too.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: countersign-viewer
  labels:
    {{- include "countersign.labels" . | nindent 4 }}
    rbac.authorization.k8s.io/aggregate-to-view: "true"
rules:
- apiGroups: [kube-countersign.dev]
  resources: [agentidentities, reviewers, protectedenvironments, changerequests, approvals]
  verbs: [get, list, watch]
---
# For those who run agents: they say who is one, and whose. Taking an identity away again is held back as docs/rules.md says.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: countersign-agent-owner
  labels:
    {{- include "countersign.labels" . | nindent 4 }}
rules:
- apiGroups: [kube-countersign.dev]
  resources: [agentidentities, reviewers, protectedenvironments, changerequests, approvals]
  verbs: [get, list, watch]
- apiGroups: [kube-countersign.dev]
  resources: [agentidentities]
  verbs: [create, update, patch, delete]
---
# For people on call who may do without signatures for an hour, announced and told to everybody (docs/breaking-glass.md). They then register
# new reviewers with `kubectl countersign add`, which binds these to countersign-reviewer: nobody binds a role with more rights than their own.
# Nobody is bound to it; cluster-admin can do it anyway.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: countersign-break-glass
  labels:
    {{- include "countersign.labels" . | nindent 4 }}
rules:
- apiGroups: [kube-countersign.dev]
  resources: [protectedenvironments]
  resourceNames: [default]
  verbs: [patch, break-glass]
- apiGroups: [kube-countersign.dev]
  resources: [agentidentities, reviewers, protectedenvironments, changerequests, approvals]
  verbs: [get, list, watch]
- apiGroups: [kube-countersign.dev]
  resources: [reviewers, approvals]
  verbs: [create]
- apiGroups: [kube-countersign.dev]
  resources: [reviewers]
  verbs: [patch]
- apiGroups: [rbac.authorization.k8s.io]
  resources: [clusterrolebindings]
  verbs: [get, create]
---
# For people on call: `changes`, and `undo` of all but Secrets, roles, bindings and custom resources (docs/undo.md). Nobody is bound to it.
# It creates workloads in every namespace, so give it only to people who could have `edit` there.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: countersign-undo
  labels:
    {{- include "countersign.labels" . | nindent 4 }}
rules:
- apiGroups: [rbac.authorization.k8s.io]
  resources: [clusterrolebindings]
  resourceNames: [countersign-history, countersign-operator]
  verbs: [get]
# To see which steps would give an agent more rights.
- apiGroups: [rbac.authorization.k8s.io]
  resources: [clusterrolebindings, clusterroles, rolebindings, roles]
  verbs: [list]
- apiGroups: [kube-countersign.dev]
  resources: [agentidentities, protectedenvironments]
  verbs: [get, list]
# `suspend`. The policy countersign-records narrows the patch to adding a suspension. The Lease shows whether an operator runs.
- {apiGroups: [kube-countersign.dev], resources: [agentidentities/status], verbs: [get, patch]}
- {apiGroups: [coordination.k8s.io], resources: [leases], resourceNames: [countersign-operator], verbs: [get]}
- apiGroups: [kube-countersign.dev]
  resources: [changerequests]
  verbs: [get, list]
- apiGroups: [""]
  resources: [persistentvolumes, pods]
  verbs: [get, list]
- apiGroups: [""]
  resources: [configmaps]
  verbs: [patch]
# For --created and --replace. Nothing here holds data that the history cannot save first.
- apiGroups: [""]
  resources: [configmaps, endpoints, limitranges, resourcequotas, serviceaccounts, services]
  verbs: [delete]
- apiGroups: [apps]
  resources: [daemonsets, deployments]
  verbs: [delete]
- apiGroups: [autoscaling]
  resources: [horizontalpodautoscalers]
  verbs: [delete]
- apiGroups: [batch]
  resources: [cronjobs, jobs]
  verbs: [delete]
- apiGroups: [networking.k8s.io]
  resources: [ingresses, networkpolicies]
  verbs: [delete]
- apiGroups: [policy]
  resources: [poddisruptionbudgets]
  verbs: [delete]
- apiGroups: [""]
  resources: [configmaps, endpoints, limitranges, namespaces, nodes, persistentvolumeclaims, podtemplates, replicationcontrollers, resourcequotas, serviceaccounts, services]
  verbs: [get, list, create, update]
- apiGroups: [apps]
  resources: [daemonsets, deployments, replicasets, statefulsets]
  verbs: [get, list, create, update]
- apiGroups: [autoscaling]
  resources: [horizontalpodautoscalers]
  verbs: [get, list, create, update]
- apiGroups: [batch]
  resources: [cronjobs, jobs]
  verbs: [get, list, create, update]
- apiGroups: [discovery.k8s.io]
  resources: [endpointslices]
  verbs: [get, list, create, update]
- apiGroups: [networking.k8s.io]
  resources: [ingressclasses, ingresses, networkpolicies]
  verbs: [get, list, create, update]
- apiGroups: [policy]
  resources: [poddisruptionbudgets]
  verbs: [get, list, create, update]
- apiGroups: [scheduling.k8s.io]
  resources: [priorityclasses]
  verbs: [get, list, create, update]
- apiGroups: [storage.k8s.io]
  resources: [storageclasses]
  verbs: [get, list, create, update]
