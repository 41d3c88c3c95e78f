# For reviewers: bind it to the group of people who may approve. Reviewers and environments, and not RBAC, decide who may approve what.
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
# Read-only, for auditors, dashboards and people whose requests are pending. It is aggregated into view, edit and admin. No role that
# writes is aggregated into those, because agents are given edit and admin too.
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
- {apiGroups: [kube-countersign.dev], resources: [decisionlogsegments], verbs: [get, list, watch]}
---
# For people who register agents and name their sponsors. docs/reference/decision-rules.md says when removing an AgentIdentity requires approval.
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
# For `resume --reason`. An admission policy limits it to their own requests' reason, and to withdrawals.
- apiGroups: [kube-countersign.dev]
  resources: [changerequests]
  verbs: [patch]
---
# For people on call who may start a break-glass hour, which is announced in advance (docs/operations/break-glass.md). They then register
# new reviewers with `kubectl countersign add`, which binds these to countersign-reviewer. RBAC lets nobody grant permissions that they lack.
# The chart binds nobody to this role. A cluster administrator does not need it.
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
# For people on call and alerting systems: `suspend`, and nothing else (docs/operations/suspend-an-agent.md).
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: countersign-suspend
  labels:
    {{- include "countersign.labels" . | nindent 4 }}
rules:
- {apiGroups: [kube-countersign.dev], resources: [agentidentities], verbs: [get, list]}
# The policy countersign-records narrows the patch to adding a suspension.
- {apiGroups: [kube-countersign.dev], resources: [agentidentities/status], verbs: [get, patch]}
# To see whether an operator runs.
- {apiGroups: [coordination.k8s.io], resources: [leases], resourceNames: [countersign-operator], verbs: [get]}
- {apiGroups: [rbac.authorization.k8s.io], resources: [clusterrolebindings], resourceNames: [countersign-operator], verbs: [get]}
# To see whether the agent could bypass its suspension.
- {apiGroups: [rbac.authorization.k8s.io], resources: [clusterrolebindings, clusterroles, rolebindings, roles], verbs: [list]}
- {apiGroups: [flowcontrol.apiserver.k8s.io], resources: [flowschemas], resourceNames: [countersign-jail], verbs: [get]}
---
# For people on call: `undo` in the namespaces where a RoleBinding grants it (docs/operations/undo.md). It is a subset of `edit`.
# It deletes nothing, because its holder cannot save objects in the history first. They also need countersign-history-reader.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: countersign-undo-namespace
  labels:
    {{- include "countersign.labels" . | nindent 4 }}
rules:
{{- $restore := "[get, list, create, update]" }}
- {apiGroups: [""], resources: [namespaces, persistentvolumeclaims, pods], verbs: [get, list]}
- {apiGroups: [""], resources: [configmaps, replicationcontrollers, serviceaccounts, services], verbs: {{ $restore }}}
- {apiGroups: [apps], resources: [daemonsets, deployments, replicasets, statefulsets], verbs: {{ $restore }}}
- {apiGroups: [autoscaling], resources: [horizontalpodautoscalers], verbs: {{ $restore }}}
- {apiGroups: [batch], resources: [cronjobs, jobs], verbs: {{ $restore }}}
- {apiGroups: [networking.k8s.io], resources: [ingresses, networkpolicies], verbs: {{ $restore }}}
- {apiGroups: [policy], resources: [poddisruptionbudgets], verbs: {{ $restore }}}
---
# What `changes` and `undo` read outside namespaces. Bind it together with the two Roles of the same name, below.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: countersign-history-reader
  labels:
    {{- include "countersign.labels" . | nindent 4 }}
rules:
- {apiGroups: [rbac.authorization.k8s.io], resources: [clusterrolebindings], resourceNames: [countersign-history, countersign-operator], verbs: [get]}
- {apiGroups: [""], resources: [namespaces, persistentvolumes], verbs: [get, list]}
- {apiGroups: [kube-countersign.dev], resources: [agentidentities, changerequests, protectedenvironments], verbs: [get, list]}
# To see which steps would give an agent more permissions.
- {apiGroups: [rbac.authorization.k8s.io], resources: [clusterrolebindings, clusterroles, rolebindings, roles], verbs: [list]}
# To see which CRDs are terminating, so that `undo` does not start their operator.
- {apiGroups: [apiextensions.k8s.io], resources: [customresourcedefinitions], verbs: [list]}
{{- range list .Release.Namespace (printf "%s-history" (trunc 55 .Release.Namespace)) }}
---
# Reads the records of retained deletions, or the history's entries, of all namespaces. It reads no Secret.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: countersign-history-reader
  namespace: {{ . }}
  labels:
    {{- include "countersign.labels" $ | nindent 4 }}
rules:
- {apiGroups: [""], resources: [configmaps], verbs: [get, list]}
{{- end }}
---
# `suspend`, `changes`, and `undo` of all but Secrets, roles, bindings and custom resources, in all namespaces (docs/operations/undo.md). Nobody is bound to it.
# It amounts to cluster-admin, because it creates workloads in Countersign's namespace too. Prefer the roles above.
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
# To see which steps would give an agent more permissions.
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
