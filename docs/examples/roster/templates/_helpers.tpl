{{/* A binding. It takes name, role and subjects, and may take namespace and roleKind. */}}
{{- define "roster.binding" -}}
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ if .namespace }}RoleBinding{{ else }}ClusterRoleBinding{{ end }}
metadata:
  name: {{ quote .name }}
  {{- with .namespace }}
  namespace: {{ quote . }}
  {{- end }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: {{ .roleKind | default "ClusterRole" }}, name: {{ quote .role }}}
subjects: {{ toJson .subjects }}
{{- end }}

{{/* A person's usernames, as a JSON list of a binding's subjects. */}}
{{- define "roster.users" }}
  {{- $users := list }}
  {{- range .usernames }}
    {{- $users = append $users (dict "apiGroup" "rbac.authorization.k8s.io" "kind" "User" "name" .) }}
  {{- end }}
  {{- toJson $users }}
{{- end }}

{{/*
A key, as a JSON entry of a Reviewer's `keys`. A line gets the name that `add reviewer` gives it, so
that Helm finds nothing to change after somebody has added the same key by hand.
*/}}
{{- define "roster.key" }}
  {{- if kindIs "map" . }}
    {{- toJson . }}
  {{- else }}
    {{- $words := regexSplit "\\s+" (trim .) -1 }}
    {{- $comment := slice $words 2 | join " " | default (first $words) }}
    {{- $name := regexReplaceAll "[^A-Za-z0-9._]+" $comment "-" | trimAll "-._" | trunc 50 | default "key" }}
    {{- toJson (dict "name" $name "publicKey" (slice $words 0 2 | join " ")) }}
  {{- end }}
{{- end }}
