{{- if and .Values.webhook.autoscaling.enabled (not .Values.outOfCluster.url) }}
{{- with .Values.webhook.autoscaling }}
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: countersign-webhook
  namespace: {{ $.Release.Namespace }}
  labels:
    {{- include "countersign.labels" $ | nindent 4 }}
    app.kubernetes.io/component: webhook
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: countersign-webhook}
  minReplicas: {{ .minReplicas }}
  maxReplicas: {{ .maxReplicas }}
  metrics:
  - type: Resource
    resource:
      name: cpu
      target: {type: Utilization, averageUtilization: {{ .targetCPUUtilizationPercentage }}}
  # A replica drains for ten seconds when it stops. So scale down one at a time, and not after every short drop in the load.
  behavior:
    scaleDown:
      stabilizationWindowSeconds: 300
      policies:
      - {type: Pods, value: 1, periodSeconds: 60}
{{- end }}
{{- end }}
