{{- /* The release roster-agents: the permissions of `kubectl countersign add agent --each`. */}}
{{- if eq .Release.Name "roster-agents" }}
{{- include "roster.check" . }}
apiVersion: v1
kind: Namespace
metadata:
  name: agents
  # Every ServiceAccount here counts as an agent, also before its AgentIdentity exists.
  labels: {kube-countersign.dev/accounts: agents}
  # It may hold other agents too, so neither Helm nor a GitOps tool may delete it.
  annotations:
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    kustomize.toolkit.fluxcd.io/prune: disabled

{{- range $team := .Values.teams }}
{{- $accounts := list }}

{{- /* Nothing of a person names their team, so a move changes only the teams' bindings. */}}
{{- range $team.people }}
{{- $agent := printf "%s-%s" $.Values.agent .name }}
{{- $account := dict "kind" "ServiceAccount" "namespace" "agents" "name" $agent }}
{{- $accounts = append $accounts $account }}
{{- $users := include "roster.users" . | fromJsonArray }}
{{- $run := printf "run-%s" $agent }}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: {{ quote $agent }}, namespace: agents}
---
apiVersion: kube-countersign.dev/v1alpha1
kind: AgentIdentity
metadata: {name: {{ quote $agent }}}
spec:
  sponsors: {{ toJson .usernames }}
  subjects: [{{ toJson $account }}]
---
# To start the agent, its sponsor reads the AgentIdentity and requests a token.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: {{ $run }}}
rules:
- {apiGroups: [kube-countersign.dev], resources: [agentidentities], verbs: [get], resourceNames: [{{ quote $agent }}]}
---
{{ include "roster.binding" (dict "name" $run "role" $run "subjects" $users) }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: {{ $run }}, namespace: agents}
rules:
- {apiGroups: [""], resources: [serviceaccounts/token], verbs: [create], resourceNames: [{{ quote $agent }}]}
---
{{ include "roster.binding" (dict "name" $run "namespace" "agents" "roleKind" "Role" "role" $run "subjects" $users) }}
---
# The sponsor may withdraw the agent's requests.
{{ include "roster.binding" (dict "name" (print "sponsor-" $agent) "role" "countersign-agent-requests" "subjects" $users) }}
{{- end }}

{{- $name := printf "roster-%s" $team.name }}
{{- range $team.namespaces }}
---
{{ include "roster.binding" (dict "name" $name "namespace" . "role" "countersign-agent" "subjects" $accounts) }}
{{- end }}
---
{{ include "roster.binding" (dict "name" (print $name "-requests") "role" "countersign-agent-requests" "subjects" $accounts) }}
{{- /* Without this condition, an empty `resourceNames` would mean all namespaces. */}}
{{- if $team.namespaces }}
---
# `kubectl delete namespace` watches the namespace until it is gone.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: {{ $name }}-namespaces}
rules:
- {apiGroups: [""], resources: [namespaces], verbs: [get, list, watch], resourceNames: {{ toJson $team.namespaces }}}
---
{{ include "roster.binding" (dict "name" (print $name "-namespaces") "role" (print $name "-namespaces") "subjects" $accounts) }}
{{- end }}
{{- end }}
{{- end }}
