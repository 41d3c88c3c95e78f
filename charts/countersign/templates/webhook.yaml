{{- if not .Values.outOfCluster.url }}
{{ include "countersign.deployment" (dict "root" $ "process" "webhook" "port" (int .Values.webhook.port) "portName" "https") }}
---
apiVersion: v1
kind: Service
metadata:
  name: countersign-webhook
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "countersign.labels" . | nindent 4 }}
    app.kubernetes.io/component: webhook
spec:
  type: ClusterIP
  {{- with .Values.authorizer.clusterIP }}
  clusterIP: {{ . | quote }}
  {{- end }}
  selector:
    {{- include "countersign.selector" "webhook" | nindent 4 }}
  ports:
  - {name: https, port: 443, targetPort: https, protocol: TCP, appProtocol: https}
{{- if include "countersign.hasBudget" .Values.webhook }}
---
{{ include "countersign.budget" (dict "root" $ "process" "webhook") }}
{{- end }}
{{- end }}
