{{- if (.Values.grafanaDashboard).enabled }}
{{- $dashboard := .Values.grafanaDashboard }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: countersign-dashboard
  namespace: {{ $dashboard.namespace | default .Release.Namespace | quote }}
  labels:
    {{- /* An upgrade with --reuse-values may bring no labels. */}}
    {{- $labels := $dashboard.labels | default (dict "grafana_dashboard" "1") }}
    {{- merge (deepCopy $labels) (include "countersign.labels" . | fromYaml) | toYaml | nindent 4 }}
  {{- with $dashboard.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
data:
  countersign.json: |
    {{- .Files.Get "files/dashboard.json" | trim | nindent 4 }}
{{- end }}
