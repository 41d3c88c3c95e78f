{{- /* A key with nothing under it is null. */}}
{{- $except := .Values.default.except | default list }}
{{- $exclude := .Values.default.exclude | default list }}
{{- $selector := .Values.default.selector | default dict }}
{{- $resources := .Values.default.resources | default list }}
{{- $retainVolumes := .Values.default.retainVolumes | default (include "countersign.undoDefault" .) }}
{{- $recordDeletions := .Values.default.recordDeletions | default (include "countersign.undoDefault" .) }}
{{- $presets := .Files.Get "files/presets.yaml" | fromYaml }}
{{- $known := list }}
{{- range .Values.default.presets }}
{{- $known = concat $known (get $presets .) }}
{{- end }}
{{- $all := concat $except $known | default list }}
{{- /* Add-ons in these namespaces, such as storage drivers, delete protected objects, so only agents need approval there. */}}
{{- $clustersOwn := list "kube-system" "kube-public" "kube-node-lease" }}
{{- $beyondAgents := concat $clustersOwn $exclude | uniq }}
{{- if ne .Values.default.protectFrom "Agents" }}
# Agents also need approval in the system namespaces, which `default` excludes with these values. This environment comes first, because
# an upgrade applies them in this order, and no namespace may be unprotected in between.
apiVersion: kube-countersign.dev/v1alpha1
kind: ProtectedEnvironment
metadata:
  name: system-namespaces
  labels:
    {{- include "countersign.labels" . | nindent 4 }}
spec:
  {{- with .Values.default }}
  {{- $these := dict "key" "kubernetes.io/metadata.name" "operator" "In" "values" $clustersOwn }}
  namespaces:
    selector:
      {{- toYaml (set (deepCopy $selector) "matchExpressions" (append ($selector.matchExpressions | default list) $these)) | nindent 6 }}
    exclude:
      {{- toYaml $exclude | nindent 6 }}
  protectFrom: Agents
  {{- if eq .protect "Data" }}
  protect: Data
  {{- end }}
  {{- with .ownWork }}
  ownWork: {{ . | quote }}
  {{- end }}
  {{- with .keepDeleted }}
  {{- if ne . "168h" }}
  keepDeleted: {{ . | quote }}
  {{- end }}
  {{- end }}
  {{- if eq $retainVolumes "Always" }}
  retainVolumes: Always
  {{- with .excludedStorageClasses }}
  excludedStorageClasses:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- end }}
  {{- if eq $recordDeletions "Always" }}
  recordDeletions: Always
  {{- end }}
  mode: {{ .mode }}
  approvals:
    {{- toYaml .approvals | nindent 4 }}
  resources:
    {{- toYaml $resources | nindent 4 }}
  {{- end }}
---
{{- end }}
{{- with .Values.default }}
apiVersion: kube-countersign.dev/v1alpha1
kind: ProtectedEnvironment
metadata:
  name: default
  labels:
    {{- include "countersign.labels" $ | nindent 4 }}
spec:
  namespaces:
    selector:
      {{- toYaml $selector | nindent 6 }}
    exclude:
      {{- toYaml (eq .protectFrom "Agents" | ternary $exclude $beyondAgents) | nindent 6 }}
  protectFrom: {{ .protectFrom }}
  {{- /* With protectFrom Agents, the presets are left out: their ServiceAccounts need no approval anyway, and an exemption would let them register Reviewers. */}}
  except:
    {{- toYaml (eq .protectFrom "Agents" | ternary $except $all) | nindent 4 }}
  {{- if eq .protect "Data" }}
  protect: Data
  {{- end }}
  {{- with .ownWork }}
  ownWork: {{ . | quote }}
  {{- end }}
  {{- /* Omitted if it is the default, so that an upgrade leaves the stored environment as it is. */}}
  {{- with .keepDeleted }}
  {{- if ne . "168h" }}
  keepDeleted: {{ . | quote }}
  {{- end }}
  {{- end }}
  {{- if eq $retainVolumes "Always" }}
  retainVolumes: Always
  {{- with .excludedStorageClasses }}
  excludedStorageClasses:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- end }}
  {{- if eq $recordDeletions "Always" }}
  recordDeletions: Always
  {{- end }}
  {{- if .peopleConfirm }}
  peopleConfirm: true
  {{- end }}
  mode: {{ .mode }}
  approvals:
    {{- toYaml .approvals | nindent 4 }}
  {{- /* The operator closes registration, and it never opens again. With a default here, the next upgrade would try to open it. */}}
  {{- with .registration }}
  registration: {{ . }}
  {{- end }}
  resources:
    {{- toYaml $resources | nindent 4 }}
{{- end }}
{{- if .Values.trial.protectFrom }}
---
# A second environment, in Audit mode. The decision log records who would have needed approval (docs/installation/roll-out-gradually.md).
apiVersion: kube-countersign.dev/v1alpha1
kind: ProtectedEnvironment
metadata:
  name: trial
  labels:
    {{- include "countersign.labels" . | nindent 4 }}
spec:
  namespaces:
    selector:
      {{- toYaml $selector | nindent 6 }}
    exclude:
      {{- toYaml $beyondAgents | nindent 6 }}
  protectFrom: {{ .Values.trial.protectFrom }}
  except:
    {{- toYaml $all | nindent 4 }}
  {{- with .Values.default.ownWork }}
  ownWork: {{ . | quote }}
  {{- end }}
  mode: Audit
  resources:
    {{- toYaml $resources | nindent 4 }}
{{- end }}
