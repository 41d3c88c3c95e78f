{{- /* The release roster-reviewers: what `kubectl countersign add reviewer --team` creates. */}}
{{- if eq .Release.Name "roster-reviewers" }}
{{- include "roster.check" . }}
{{- range $team := .Values.teams }}
{{- range $team.people }}
{{- if hasKey . "keys" }}
{{- $keys := list }}
{{- range .keys }}
  {{- $keys = append $keys (include "roster.key" . | fromJson) }}
{{- end }}
---
apiVersion: kube-countersign.dev/v1alpha1
kind: Reviewer
metadata: {name: {{ quote .name }}}
spec:
  usernames: {{ toJson .usernames }}
  teams: [{{ quote $team.name }}]
  keys: {{ toJson $keys }}
---
{{ include "roster.binding" (dict "name" (print "reviewer-" .name) "role" "countersign-reviewer" "subjects" (include "roster.users" . | fromJsonArray)) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
