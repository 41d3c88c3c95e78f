{{/* Helm deletes whatever a release no longer renders, so a mistake in the roster must fail here. */}}
{{- define "roster.check" }}
  {{- include "roster.checkFields" (list "the roster" .Values (list "agent" "teams")) }}
  {{- include "roster.checkList" (list "teams" .Values.teams) }}
  {{- $seen := dict }}
  {{- $people := 0 }}
  {{- $keys := 0 }}
  {{- range $team := .Values.teams }}
    {{- include "roster.checkFields" (list "a team" $team (list "name" "namespaces" "people")) }}
    {{- include "roster.checkName" (list "a team's name" $team.name) }}
    {{- include "roster.checkOnce" (list $seen (print "The team " $team.name) "Merge the two entries.") }}
    {{- include "roster.checkList" (list (print "the namespaces of " $team.name) $team.namespaces) }}
    {{- range $team.namespaces }}
      {{- include "roster.checkName" (list (print "a namespace of " $team.name) .) }}
      {{- include "roster.checkOnce" (list $seen (printf "The namespace %s of %s" . $team.name) "Remove one line.") }}
    {{- end }}
    {{- include "roster.checkList" (list (print "the people of " $team.name) $team.people) }}
    {{- range $team.people }}
      {{- include "roster.checkPerson" (list $seen $team.name .) }}
      {{- $people = add1 $people }}
      {{- $keys = add $keys (len (.keys | default list)) }}
    {{- end }}
  {{- end }}
  {{- if not $people }}
    {{- fail "The roster is empty, so Helm would delete every agent and reviewer. List teams and their people in values.yaml." }}
  {{- end }}
  {{- include "roster.checkName" (list "agent" .Values.agent) }}
  {{- if and (eq .Release.Name "roster-reviewers") (not $keys) }}
    {{- fail "Nobody in the roster has a key, so nobody could approve anything. Give the reviewers their keys in values.yaml." }}
  {{- end }}
{{- end }}

{{- define "roster.checkPerson" }}
  {{- $seen := index . 0 }}
  {{- $team := index . 1 }}
  {{- $person := index . 2 }}
  {{- include "roster.checkFields" (list (print "a person of " $team) $person (list "name" "usernames" "keys")) }}
  {{- include "roster.checkName" (list (print "a person's name in " $team) $person.name) }}
  {{- include "roster.checkOnce" (list $seen (print "The person " $person.name) "Keep each person in one team, and give namesakes different names.") }}
  {{- include "roster.checkList" (list (print "the usernames of " $person.name) $person.usernames) }}
  {{- range $person.usernames | default (list "") }}
    {{- if not (and (kindIs "string" .) .) }}
      {{- fail (printf "Give %s the usernames that `kubectl auth whoami` shows, in quotes." $person.name) }}
    {{- end }}
    {{- include "roster.checkOnce" (list $seen (print "The username " (lower .)) "Keep each person in one team.") }}
  {{- end }}
  {{- include "roster.checkList" (list (print "the keys of " $person.name) $person.keys) }}
  {{- range $person.keys }}
    {{- if kindIs "map" . }}
      {{- include "roster.checkFields" (list (print "a key of " $person.name) . (list "name" "publicKey" "notAfter")) }}
    {{- else if not (regexMatch "^\\S+ +AAAA.+\\s*$" (toString .)) }}
      {{- fail (printf "A key of %s is not a public SSH key. Replace it with the line in their .pub file." $person.name) }}
    {{- end }}
    {{- $key := include "roster.key" . | fromJson }}
    {{- include "roster.checkOnce" (list $seen (printf "The key %v of %s" $key.name $person.name) "End each key's line with a different comment.") }}
  {{- end }}
{{- end }}

{{/* Takes a description, a value, and the fields that the value may have. */}}
{{- define "roster.checkFields" }}
  {{- $what := index . 0 }}
  {{- $fields := index . 2 }}
  {{- if not (kindIs "map" (index . 1)) }}
    {{- fail (printf "Write %s with the fields %s." $what (join ", " $fields)) }}
  {{- end }}
  {{- range keys (index . 1) }}
    {{- if not (has . $fields) }}
      {{- fail (printf "The field %q of %s is unknown. Use only %s." . $what (join ", " $fields)) }}
    {{- end }}
  {{- end }}
{{- end }}

{{/* Takes a description, and a value that may be absent. */}}
{{- define "roster.checkList" }}
  {{- if not (has (kindOf (index . 1)) (list "slice" "invalid")) }}
    {{- fail (printf "Write %s as a list." (index . 0)) }}
  {{- end }}
{{- end }}

{{/* Takes a description and a name. YAML reads 007 as 7 and no as false, so these need quotes. */}}
{{- define "roster.checkName" }}
  {{- $name := index . 1 }}
  {{- if not (kindIs "string" $name) }}
    {{- fail (printf "Write %s as text, in quotes. YAML read it as %s." (index . 0) (toJson $name)) }}
  {{- else if not (regexMatch "^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$" $name) }}
    {{- fail (printf "%q cannot be %s. Use up to 63 lowercase letters and digits, with '-' only between them." $name (index . 0)) }}
  {{- end }}
{{- end }}

{{/* Takes the descriptions that were seen so far, a new one, and the remedy for a repetition. */}}
{{- define "roster.checkOnce" }}
  {{- if hasKey (index . 0) (index . 1) }}
    {{- fail (printf "%s is listed twice. %s" (index . 1) (index . 2)) }}
  {{- end }}
  {{- $_ := set (index . 0) (index . 1) true }}
{{- end }}
