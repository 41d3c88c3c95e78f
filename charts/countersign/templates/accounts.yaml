{{- range (.Values.page).host | empty | ternary (list "webhook" "operator") (list "webhook" "operator" "page") }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: countersign-{{ . }}
  namespace: {{ $.Release.Namespace }}
  labels:
    {{- include "countersign.labels" $ | nindent 4 }}
    app.kubernetes.io/component: {{ . }}
# Countersign's pods mount the token explicitly, so that no other pod with this ServiceAccount gets one by accident.
automountServiceAccountToken: false
{{- end }}
