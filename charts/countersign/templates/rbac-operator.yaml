# The operator makes this ClusterRole the owner of its webhook configuration and admission policies. `helm uninstall` deletes the role,
# and the garbage collector then deletes them, even if no Countersign process is running.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: countersign-operator
  labels:
    {{- include "countersign.labels" . | nindent 4 }}
rules:
# --- Countersign's custom resources: it writes their status, deletes ended change requests, and closes registration.
- apiGroups: [kube-countersign.dev]
  resources: [agentidentities, reviewers, protectedenvironments, changerequests]
  verbs: [get, list, watch]
- apiGroups: [kube-countersign.dev]
  resources: [approvals]
  verbs: [list, watch]
- apiGroups: [kube-countersign.dev]
  resources: [agentidentities/status, reviewers/status, protectedenvironments/status, changerequests/status, approvals/status]
  verbs: [patch]
- apiGroups: [kube-countersign.dev]
  resources: [changerequests, approvals]
  verbs: [delete]
- apiGroups: [kube-countersign.dev]
  resources: [protectedenvironments]
  resourceNames: [default]
  verbs: [patch]
# --- The stored decision log: it adds its own records, and deletes expired segments.
- {apiGroups: [kube-countersign.dev], resources: [decisionlogsegments], verbs: [get, list, create, update, delete]}
# --- The label `protected` on namespaces.
- apiGroups: [""]
  resources: [namespaces]
  verbs: [get, list, watch, patch]
# --- Events on change requests and their targets.
- apiGroups: [""]
  resources: [events]
  verbs: [create]
# --- The priority levels of the webhook and of agents' deletions, and the FlowSchema that throttles agents' writes to admission policies (the value policyJail).
- apiGroups: [flowcontrol.apiserver.k8s.io]
  resources: [flowschemas, prioritylevelconfigurations]
  verbs: [get, list, watch, create]
- apiGroups: [flowcontrol.apiserver.k8s.io]
  resources: [flowschemas, prioritylevelconfigurations]
  resourceNames: [countersign-jail]
  verbs: [patch, delete]
# To update the list of agents whose deletions queue.
- {apiGroups: [flowcontrol.apiserver.k8s.io], resources: [flowschemas], resourceNames: [countersign-deletions], verbs: [patch]}
# --- Admission policies and webhook configurations. RBAC cannot limit `create` by name, but the operator can change and delete only its own.
- apiGroups: [admissionregistration.k8s.io]
  resources:
  - validatingwebhookconfigurations
  - mutatingwebhookconfigurations
  - validatingadmissionpolicies
  - validatingadmissionpolicybindings
  - mutatingadmissionpolicies
  - mutatingadmissionpolicybindings
  verbs: [get, list, watch, create]
- apiGroups: [admissionregistration.k8s.io]
  resources: [validatingwebhookconfigurations]
  resourceNames: [countersign]
  verbs: [patch]
- apiGroups: [admissionregistration.k8s.io]
  resources: [validatingadmissionpolicies, validatingadmissionpolicybindings]
  resourceNames:
  - countersign-agent-tokens
  - countersign-agents
  - countersign-agents-escalation
  - countersign-agents-credentials
  - countersign-agents-data
  - countersign-agents-inside
  - countersign-controllers
  - countersign-guards
  - countersign-guards-2
  - countersign-kept
  - countersign-leaving
  - countersign-records
  - countersign-suspended
  - countersign-volume-hold
  verbs: [patch, delete]
# The hardened profile's policies. The operator deletes them in the standard profile.
- apiGroups: [admissionregistration.k8s.io]
  resources: [validatingadmissionpolicies, validatingadmissionpolicybindings]
  resourceNames:
  - countersign-hardened-definitions
  - countersign-hardened-emptying
  verbs: [patch, delete]
# To see that a target is gone.
- apiGroups: [apps]
  resources: [daemonsets, deployments, statefulsets]
  verbs: [get]
- apiGroups: [batch]
  resources: [cronjobs]
  verbs: [get]
- apiGroups: [""]
  resources: [services]
  verbs: [get]
- apiGroups: [networking.k8s.io]
  resources: [ingresses]
  verbs: [get]
- apiGroups: [gateway.networking.k8s.io]
  resources: [gateways, grpcroutes, httproutes, tcproutes, tlsroutes, udproutes]
  verbs: [get]
# Nodes and classes, when an agent asks to delete one.
- {apiGroups: [""], resources: [nodes], verbs: [get]}
- {apiGroups: [networking.k8s.io], resources: [ingressclasses], verbs: [get]}
- {apiGroups: [node.k8s.io], resources: [runtimeclasses], verbs: [get]}
- {apiGroups: [resource.k8s.io], resources: [deviceclasses], verbs: [get]}
- {apiGroups: [scheduling.k8s.io], resources: [priorityclasses], verbs: [get]}
- {apiGroups: [storage.k8s.io], resources: [storageclasses, volumeattributesclasses], verbs: [get]}
# The fallback policies, which replace the webhook configuration while the operator cannot restore it.
- apiGroups: [admissionregistration.k8s.io]
  resources: [validatingadmissionpolicies, validatingadmissionpolicybindings]
  resourceNames:
  - countersign-stand-in-agents-0
  - countersign-stand-in-agents-1
  - countersign-stand-in-agents-2
  - countersign-stand-in-agents-3
  - countersign-stand-in-agents-4
  - countersign-stand-in-agents-5
  {{- range $selector := until 4 }}
  {{- range $shard := until 6 }}
  - countersign-stand-in-agents-access-{{ $selector }}-{{ $shard }}
  {{- end }}
  {{- end }}
  - countersign-stand-in-agents-claims
  - countersign-stand-in-agents-credentials
  - countersign-stand-in-agents-data
  - countersign-stand-in-agents-escalation
  {{- range $shard := until 6 }}
  - countersign-stand-in-agents-finalizers-{{ $shard }}
  {{- end }}
  - countersign-stand-in-agents-pods
  - countersign-stand-in-agents-scaling
  - countersign-stand-in-approvals
  - countersign-stand-in-everyone
  - countersign-stand-in-everyone-inside
  - countersign-stand-in-own
  - countersign-stand-in-people
  - countersign-stand-in-people-cloud
  - countersign-stand-in-people-inside
  verbs: [patch, delete]
# The webhook that sets labels where the mutating policy cannot be stored, as below Kubernetes 1.36.
- apiGroups: [admissionregistration.k8s.io]
  resources: [mutatingwebhookconfigurations]
  resourceNames: [countersign-label]
  verbs: [patch, delete]
# The policies for all of Countersign's labels and annotations, and their bindings.
- apiGroups: [admissionregistration.k8s.io]
  resources:
  - validatingadmissionpolicies
  - validatingadmissionpolicybindings
  - mutatingadmissionpolicies
  - mutatingadmissionpolicybindings
  resourceNames: [countersign-label]
  verbs: [patch, delete]
- apiGroups: [rbac.authorization.k8s.io]
  resources: [clusterroles]
  resourceNames: [countersign-operator, countersign-webhook]
  verbs: [get]
# --- Countersign's CRDs. The operator updates them to the image's version, because Helm never upgrades a CRD.
- apiGroups: [apiextensions.k8s.io]
  resources: [customresourcedefinitions]
  verbs: [get, create]
- apiGroups: [apiextensions.k8s.io]
  resources: [customresourcedefinitions]
  resourceNames:
  - agentidentities.kube-countersign.dev
  - reviewers.kube-countersign.dev
  - protectedenvironments.kube-countersign.dev
  - changerequests.kube-countersign.dev
  - approvals.kube-countersign.dev
  - decisionlogsegments.kube-countersign.dev
  verbs: [update]
# --- Targets, to see that they are gone. CRDs and Countersign's custom resources are above, and the kinds that environments list are in
# countersign-webhook-listed.
- apiGroups: [""]
  resources: [persistentvolumeclaims, persistentvolumes]
  verbs: [get]
# --- PersistentVolumes, to retain them for undo. The policy countersign-kept limits the patch to the reclaim policy, the PVC's UID, and Countersign's label and annotation.
- apiGroups: [""]
  resources: [persistentvolumes]
  verbs: [list, watch, patch]
# To try the policy countersign-volume-hold. The policy countersign-kept allows only dry runs.
- {apiGroups: [""], resources: [persistentvolumes/status], verbs: [patch]}
# --- PVCs and workloads, to see what owns them.
- {apiGroups: [""], resources: [persistentvolumeclaims, services], verbs: [watch]}
- {apiGroups: [apps], resources: [daemonsets, deployments, statefulsets], verbs: [watch]}
- {apiGroups: [batch], resources: [cronjobs], verbs: [watch]}
- {apiGroups: [networking.k8s.io], resources: [ingresses], verbs: [watch]}
# --- Which PVCs the workloads of a custom resource use. The other kinds of workload are below.
- {apiGroups: [""], resources: [replicationcontrollers], verbs: [get, list]}
- {apiGroups: [apps], resources: [replicasets], verbs: [get, list]}
- {apiGroups: [batch], resources: [jobs], verbs: [get]}
# --- Roles and bindings, to report what agents can do with their permissions. SubjectAccessReviews also cover authorizers other than RBAC.
- apiGroups: [rbac.authorization.k8s.io]
  resources: [clusterroles, clusterrolebindings, roles, rolebindings]
  verbs: [list, watch]
- apiGroups: [authorization.k8s.io]
  resources: [subjectaccessreviews]
  verbs: [create]
# --- A namespace's contents, which are counted for reviewers, and may own PVCs. Secrets are omitted, because listing them would reveal their data.
- apiGroups: [""]
  resources: [configmaps, persistentvolumeclaims, pods, services]
  verbs: [get, list]
- apiGroups: [apps]
  resources: [daemonsets, deployments, statefulsets]
  verbs: [get, list]
- apiGroups: [batch]
  resources: [cronjobs, jobs]
  verbs: [list]
- apiGroups: [networking.k8s.io]
  resources: [ingresses]
  verbs: [list]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: countersign-operator
  labels:
    {{- include "countersign.labels" . | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: countersign-operator}
subjects:
- {kind: ServiceAccount, name: countersign-operator, namespace: {{ .Release.Namespace }}}
---
# The operator's Lease, the webhook's certificate, its certificate authority, and the addresses that have been notified. No other process
# reads the last two. RBAC cannot limit `create` by name.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: countersign-operator
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "countersign.labels" . | nindent 4 }}
rules:
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [create]
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  resourceNames: [countersign-operator]
  verbs: [get, update]
- apiGroups: [""]
  resources: [secrets]
  verbs: [create]
- apiGroups: [""]
  resources: [secrets]
  resourceNames: [countersign-webhook-tls, countersign-webhook-ca, countersign-notified]
  verbs: [get, update]
# The retention records, which are named after their change requests.
- apiGroups: [""]
  resources: [configmaps]
  verbs: [get, list, watch, create, patch, delete]
{{- if .Values.authorizer.enabled }}
# The files for the API server's authorizer, and the address of the webhook's Service, which they contain.
- apiGroups: [""]
  resources: [configmaps]
  resourceNames: [countersign-authorizer]
  verbs: [get, patch]
- apiGroups: [""]
  resources: [services]
  resourceNames: [countersign-webhook]
  verbs: [get]
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: countersign-operator
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "countersign.labels" . | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: countersign-operator}
subjects:
- {kind: ServiceAccount, name: countersign-operator, namespace: {{ .Release.Namespace }}}
