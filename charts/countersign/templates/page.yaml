{{- if (.Values.page).host }}
# The web UI, in which reviewers approve with passkeys. It reads what reviewers may read, and creates Approvals. The webhook allows
# these only if a passkey that is registered for this host has signed them.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: countersign-page
  labels:
    {{- include "countersign.labels" . | nindent 4 }}
rules:
- apiGroups: [kube-countersign.dev]
  resources: [changerequests, reviewers]
  verbs: [get, list, watch]
- apiGroups: [kube-countersign.dev]
  resources: [approvals]
  verbs: [create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: countersign-page
  labels:
    {{- include "countersign.labels" . | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: countersign-page}
subjects:
- {kind: ServiceAccount, name: countersign-page, namespace: {{ .Release.Namespace }}}
{{- if not .Values.outOfCluster.url }}
---
{{ include "countersign.deployment" (dict "root" $ "process" "page" "command" "serve-page" "port" 8080 "portName" "http") }}
---
# For your Ingress or Gateway, which terminates TLS (docs/administration/set-up-web-ui.md).
apiVersion: v1
kind: Service
metadata:
  name: countersign-page
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "countersign.labels" . | nindent 4 }}
    app.kubernetes.io/component: page
spec:
  type: ClusterIP
  selector:
    {{- include "countersign.selector" "page" | nindent 4 }}
  ports:
  - {name: http, port: 80, targetPort: http, protocol: TCP, appProtocol: http}
{{- if include "countersign.hasBudget" .Values.page }}
---
{{ include "countersign.budget" (dict "root" $ "process" "page") }}
{{- end }}
{{- end }}
{{- end }}
