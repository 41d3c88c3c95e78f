{{- $store := printf "%s-history" (trunc 55 .Release.Namespace) }}
# The history records here what agents delete and change (docs/operations/undo.md). It outlives the release, as retained volumes do.
apiVersion: v1
kind: Namespace
metadata:
  name: {{ $store }}
  labels:
    {{- include "countersign.labels" . | nindent 4 }}
    pod-security.kubernetes.io/enforce: restricted
    velero.io/exclude-from-backup: "true"
  annotations:
    {{- include "countersign.kept" . | nindent 4 }}
---
# The webhook adds entries to the history, and reads none of its Secrets. It reads an entry when people ask to discard it.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: countersign-history-webhook
  namespace: {{ $store }}
  labels:
    {{- include "countersign.labels" . | nindent 4 }}
rules:
- apiGroups: [""]
  resources: [configmaps]
  verbs: [get, create]
# The evidence of when deletions were recorded.
- {apiGroups: [""], resources: [configmaps], resourceNames: [coverage], verbs: [update]}
# What it has answered to agents' recent Helm uninstallations.
- {apiGroups: [""], resources: [configmaps], resourceNames: [uninstallations], verbs: [patch]}
- apiGroups: [""]
  resources: [secrets]
  verbs: [create]
---
# The operator evicts entries. It reads no Secret either, but could, because the answer to a deletion can contain the object.
# It creates Secrets for its trial write, and for the copies of deleted webhook configurations and admission policies.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: countersign-history-operator
  namespace: {{ $store }}
  labels:
    {{- include "countersign.labels" . | nindent 4 }}
rules:
- apiGroups: [""]
  resources: [configmaps]
  verbs: [get, list, watch, create, patch, delete]
- {apiGroups: [""], resources: [configmaps], resourceNames: [coverage], verbs: [update]}
- apiGroups: [""]
  resources: [secrets]
  verbs: [create, delete]
---
# The webhook reads the record of a deletion when people ask to discard it.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: countersign-history-records
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "countersign.labels" . | nindent 4 }}
rules:
- apiGroups: [""]
  resources: [configmaps]
  verbs: [get]
{{- range list (list "webhook" "webhook" $store) (list "operator" "operator" $store) (list "records" "webhook" .Release.Namespace) }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: countersign-history-{{ index . 0 }}
  namespace: {{ index . 2 }}
  labels:
    {{- include "countersign.labels" $ | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: countersign-history-{{ index . 0 }}}
subjects:
- {kind: ServiceAccount, name: countersign-{{ index . 1 }}, namespace: {{ $.Release.Namespace }}}
{{- end }}
---
# This role owns the webhook configuration of the same name.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: countersign-history
  labels:
    {{- include "countersign.labels" . | nindent 4 }}
rules:
- apiGroups: [admissionregistration.k8s.io]
  resources: [validatingwebhookconfigurations]
  resourceNames: [countersign-history]
  verbs: [patch]
# To make countersign-operator this role's owner, as it is of all admission policies. OpenShift requires `delete` to set an owner.
- apiGroups: [rbac.authorization.k8s.io]
  resources: [clusterroles]
  resourceNames: [countersign-history]
  verbs: [patch, delete]
# To tell reviewers whether a namespace has objects that `undo` does not create again.
- {apiGroups: [argoproj.io], resources: [workflows], verbs: [list]}
- {apiGroups: [snapshot.storage.k8s.io], resources: [volumesnapshots], verbs: [list]}
- {apiGroups: [tekton.dev], resources: [pipelineruns, taskruns], verbs: [list]}
- {apiGroups: [velero.io], resources: [backups, restores], verbs: [list]}
---
# The plugin finds the history by this binding.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: countersign-history
  labels:
    {{- include "countersign.labels" . | nindent 4 }}
  annotations:
    kube-countersign.dev/history: {{ ternary "off" "on" (eq (toString (.Values.history).enabled) "false") | quote }}
    {{- with .Values.exemptFinalizers }}
    kube-countersign.dev/exempt-finalizers: {{ join " " . | quote }}
    {{- end }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: countersign-history}
subjects:
- {kind: ServiceAccount, name: countersign-operator, namespace: {{ .Release.Namespace }}}
