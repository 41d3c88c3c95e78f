{{- /* Without metrics, CountersignNoLeader fires for ever, and no other alert ever does. */}}
{{- $alerts := .Values.prometheusRule }}
{{- $labels := .Values.podMonitor.labels | default (and $alerts.enabled $alerts.labels) | default dict }}
{{- if and (or .Values.podMonitor.enabled (and $alerts.enabled (not $alerts.ownScraping))) (not .Values.outOfCluster.url) }}
{{- range list "webhook" "operator" }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: countersign-{{ . }}
  namespace: {{ $.Release.Namespace }}
  labels:
    {{- merge (deepCopy $labels) (include "countersign.labels" $ | fromYaml) | toYaml | nindent 4 }}
    app.kubernetes.io/component: {{ . }}
spec:
  selector:
    matchLabels:
      {{- include "countersign.selector" . | nindent 6 }}
  podMetricsEndpoints:
  - port: {{ eq . "webhook" | ternary "https" "http" }}
    path: /metrics
    interval: {{ $.Values.podMonitor.interval }}
    {{- if eq . "webhook" }}
    scheme: https
    tlsConfig:
      {{- with $.Values.podMonitor.tlsConfig }}
      {{- toYaml . | nindent 6 }}
      {{- else }}
      serverName: countersign-webhook.{{ $.Release.Namespace }}.svc
      ca: {secret: {name: countersign-webhook-tls, key: ca.crt}}
      {{- end }}
    {{- end }}
{{- end }}
{{- end }}
{{- if .Values.prometheusRule.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: countersign
  namespace: {{ .Release.Namespace }}
  labels:
    {{- merge (deepCopy (.Values.prometheusRule.labels | default dict)) (include "countersign.labels" . | fromYaml) | toYaml | nindent 4 }}
spec:
  {{- $manual := $alerts.docsUrl | default (include "countersign.manual" .) | trimSuffix "/" }}
  {{- $spec := .Files.Get "files/alerts.yaml" | fromYaml }}
  {{- range $spec.groups }}
  {{- range .rules }}
  {{- $_ := set .annotations "runbook" (print $manual (trimPrefix "docs" .annotations.runbook)) }}
  {{- if contains "://" $manual }}
  {{- $_ := set .annotations "runbook_url" .annotations.runbook }}
  {{- end }}
  {{- end }}
  {{- end }}
  {{- toYaml $spec | nindent 2 }}
{{- end }}
