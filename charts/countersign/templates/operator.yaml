{{- if not .Values.outOfCluster.url }}
{{ include "countersign.deployment" (dict "root" $ "process" "operator" "port" 8080 "portName" "http") }}
{{- if include "countersign.hasBudget" .Values.operator }}
---
{{ include "countersign.budget" (dict "root" $ "process" "operator") }}
{{- end }}
{{- end }}
