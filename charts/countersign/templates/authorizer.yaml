{{- if .Values.authorizer.enabled }}
# Two files for the API server's host (docs/security/authorizer.md). The chart creates them empty, because a template knows neither the agents
# nor the certificate authority. The operator fills them in, and updates them when AgentIdentities change.
apiVersion: v1
kind: ConfigMap
metadata:
  name: countersign-authorizer
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "countersign.labels" . | nindent 4 }}
{{- end }}
