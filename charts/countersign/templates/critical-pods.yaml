{{- $classes := list }}
{{- range list .Values.webhook .Values.operator (.Values.page | default dict) }}
{{- if hasPrefix "system-" (.priorityClassName | default "") }}
{{- $classes = append $classes .priorityClassName }}
{{- end }}
{{- end }}
{{- if and $classes (not .Values.outOfCluster.url) }}
# Some clusters, such as GKE, admit pods of Kubernetes' two built-in priority classes only in namespaces that have a quota for them
# (https://kubernetes.io/docs/concepts/policy/resource-quotas/#limit-priority-class-consumption-by-default). The quota allows twice
# the maximum replicas of both processes.
apiVersion: v1
kind: ResourceQuota
metadata:
  name: countersign-critical-pods
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "countersign.labels" . | nindent 4 }}
spec:
  hard: {pods: "40"}
  scopeSelector:
    matchExpressions:
    - {scopeName: PriorityClass, operator: In, values: {{ $classes | uniq | sortAlpha | toJson }}}
{{- end }}
