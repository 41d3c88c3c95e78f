{{- /* The name chooses the objects, and not a value, so that no upgrade can replace the reviewers with the agents. */}}
{{- if not (has .Release.Name (list "roster-agents" "roster-reviewers")) }}
  {{- fail "Name the release roster-agents or roster-reviewers, and install both." }}
{{- end }}
