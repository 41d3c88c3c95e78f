{{- if .Values.authorizer.enabled }}
# Two files for the API server's host (docs/security/authorizer.md). The chart makes them empty, since a template knows neither the agents nor the
# certificate's authority: the operator fills them in and keeps them as the AgentIdentities are.
apiVersion: v1
kind: ConfigMap
metadata:
  name: countersign-authorizer
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "countersign.labels" . | nindent 4 }}
{{- end }}
