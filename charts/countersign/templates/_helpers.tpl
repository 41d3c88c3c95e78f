{{- /* The manual's address: the chart's home, or a path in the checkout if the chart is not published (as in api/names.py). */}}
{{- define "countersign.manual" -}}
{{- if and .Chart.Home (not (contains "/ORGAN" .Chart.Home)) -}}{{ .Chart.Home }}/blob/HEAD/{{- end -}}docs/
{{- end -}}

{{- define "countersign.labels" -}}
app.kubernetes.io/name: countersign
app.kubernetes.io/part-of: countersign
app.kubernetes.io/instance: {{ .Release.Name }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" }}
{{- with .Values.commonLabels }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{- /* Annotations that stop Helm, Argo CD and Flux from deleting an object with the release. */}}
{{- define "countersign.kept" -}}
helm.sh/resource-policy: keep
argocd.argoproj.io/sync-options: Prune=false,Delete=false
kustomize.toolkit.fluxcd.io/prune: disabled
{{- end }}

{{- /* The labels that select the pods of one process. A Deployment's selector is immutable, so they must not change between releases. */}}
{{- define "countersign.selector" -}}
app.kubernetes.io/name: countersign
app.kubernetes.io/component: {{ . }}
{{- end }}

{{- /* Whether image.repository includes a tag or a digest, as it does in a released chart and in the output of deploy/build-image. */}}
{{- define "countersign.wholeImage" -}}
{{- if regexMatch "[:@]" (base .Values.image.repository) -}}yes{{- end -}}
{{- end }}

{{- define "countersign.image" -}}
{{- $image := .Values.image -}}
{{- if include "countersign.wholeImage" . -}}
{{ $image.repository }}
{{- else if $image.digest -}}
{{ $image.repository }}@{{ $image.digest }}
{{- else -}}
{{ $image.repository }}:{{ $image.tag | default .Chart.AppVersion }}
{{- end -}}
{{- end }}

{{- /* The cluster's name for people. Without the value, it is derived from the UID of kube-system (as in api/names.py), if Helm can read that. */}}
{{- define "countersign.clusterName" -}}
{{- $uid := dig "metadata" "uid" "" (lookup "v1" "Namespace" "" "kube-system") -}}
{{- .Values.clusterName | default (printf "cluster-%s" ($uid | default "xxxxxxxx" | trunc 8)) -}}
{{- end }}

{{- /* One process: {root, process, port, portName}, and its command if that has another name. */}}
{{- define "countersign.deployment" -}}
{{- $root := .root -}}
{{- $own := index $root.Values .process -}}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: countersign-{{ .process }}
  namespace: {{ $root.Release.Namespace }}
  labels:
    {{- include "countersign.labels" $root | nindent 4 }}
    app.kubernetes.io/component: {{ .process }}
spec:
  {{- if not (dig "autoscaling" "enabled" false $own) }}
  replicas: {{ $own.replicas }}
  {{- end }}
  revisionHistoryLimit: 3
  selector:
    matchLabels:
      {{- include "countersign.selector" .process | nindent 6 }}
  strategy:
    type: RollingUpdate
    {{- if $own.hostNetwork }}
    # If every node's port is in use, a new replica cannot be scheduled until an old one has stopped.
    rollingUpdate: {maxUnavailable: 1, maxSurge: 0}
    {{- else }}
    # A new replica is ready before an old one stops, because protected requests are denied whenever no webhook answers.
    rollingUpdate: {maxUnavailable: 0, maxSurge: 1}
    {{- end }}
  template:
    metadata:
      labels:
        {{- merge (deepCopy ($own.podLabels | default dict)) (include "countersign.labels" $root | fromYaml) | toYaml | nindent 8 }}
        app.kubernetes.io/component: {{ .process }}
      {{- with $own.podAnnotations }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      serviceAccountName: countersign-{{ .process }}
      automountServiceAccountToken: true
      enableServiceLinks: false
      # Longer than the process needs to drain its connections after SIGTERM, so no preStop hook is needed.
      terminationGracePeriodSeconds: 30
      {{- if $own.hostNetwork }}
      hostNetwork: true
      dnsPolicy: ClusterFirstWithHostNet
      {{- end }}
      {{- with $root.Values.imagePullSecrets }}
      imagePullSecrets:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with $own.priorityClassName }}
      priorityClassName: {{ . }}
      {{- end }}
      # The image sets the user. OpenShift assigns another one, and denies pods that specify their own.
      securityContext:
        runAsNonRoot: true
        seccompProfile: {type: RuntimeDefault}
      containers:
      - name: {{ .process }}
        image: {{ include "countersign.image" $root | quote }}
        imagePullPolicy: {{ $root.Values.image.pullPolicy }}
        args: [{{ .command | default .process }}]
        env:
        {{- with $own.extraEnv }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
        - name: COUNTERSIGN_CLUSTER_NAME
          value: {{ $root.Values.clusterName | quote }}
        - name: COUNTERSIGN_NAMESPACE
          valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
        - name: COUNTERSIGN_REPLICA
          valueFrom: {fieldRef: {fieldPath: metadata.name}}
        - name: COUNTERSIGN_REQUEST_TTL
          value: {{ $root.Values.requestTTL | quote }}
        - name: COUNTERSIGN_COOL_OFF
          value: {{ $root.Values.coolOff | quote }}
        - name: COUNTERSIGN_KEEP_ENDED
          value: {{ $root.Values.keepEnded | quote }}
        - name: COUNTERSIGN_MAX_OPEN_REQUESTS
          value: {{ $root.Values.maxOpenRequests | int | quote }}
        {{- if and (eq .process "webhook") $root.Values.apiServerClient.ca }}
        - name: COUNTERSIGN_CLIENT_CA
          value: {{ $root.Values.apiServerClient.ca | quote }}
        - name: COUNTERSIGN_CLIENT_NAMES
          value: {{ join "," $root.Values.apiServerClient.commonNames | quote }}
        {{- end }}
        - name: COUNTERSIGN_OWN_CERTIFICATE
          value: {{ $root.Values.ownCertificate | quote }}
        - name: COUNTERSIGN_STALE_AFTER
          value: {{ $root.Values.staleAfter | quote }}
        - name: COUNTERSIGN_NAMESPACE_OWNERS
          value: {{ join "," $root.Values.namespaceOwners | quote }}
        - name: COUNTERSIGN_DELETION_TRIGGERS
          value: {{ $root.Values.deletionTriggers | default list | toJson | quote }}
        - name: COUNTERSIGN_UNLABELLED_KINDS
          value: {{ $root.Values.unlabelledKinds | default list | join "," | quote }}
        - name: COUNTERSIGN_EXEMPT_FINALIZERS
          value: {{ $root.Values.exemptFinalizers | default list | join "," | quote }}
        - name: COUNTERSIGN_PROFILE
          value: {{ $root.Values.profile | quote }}
        - name: COUNTERSIGN_AUTHORIZER
          value: {{ $root.Values.authorizer.enabled | quote }}
        - name: COUNTERSIGN_AUTHORIZER_FOLDER
          value: {{ $root.Values.authorizer.folder | quote }}
        - name: COUNTERSIGN_POLICY_JAIL
          value: {{ or (eq $root.Values.policyJail "always") (and (eq $root.Values.policyJail "profile") (eq $root.Values.profile "hardened")) | quote }}
        - name: COUNTERSIGN_SPLIT_WEBHOOKS
          value: {{ $root.Values.splitWebhooks | default false | quote }}
        - name: COUNTERSIGN_LOCKDOWN_AFTER_TAMPERING
          value: {{ $root.Values.lockdownAfterTampering | quote }}
        - name: COUNTERSIGN_GLASS_AHEAD
          value: {{ $root.Values.glassAhead | quote }}
        {{- with ($root.Values.page).host }}
        - name: COUNTERSIGN_PAGE_HOST
          value: {{ . | quote }}
        - name: COUNTERSIGN_PAGE_KEYS_LAST
          value: {{ $root.Values.page.keysLast | quote }}
        {{- end }}
        - name: COUNTERSIGN_HISTORY
          value: {{ ne (toString ($root.Values.history).enabled) "false" | quote }}
        - name: COUNTERSIGN_HISTORY_FAILURE_POLICY
          value: {{ ($root.Values.history).failurePolicy | default "Ignore" | quote }}
        - name: COUNTERSIGN_HISTORY_MIB
          value: {{ ($root.Values.history).sizeMiB | default 128 | int | quote }}
        - name: COUNTERSIGN_HISTORY_MAX_ENTRIES
          value: {{ ($root.Values.history).maxEntries | default 20000 | int | quote }}
        - name: COUNTERSIGN_HISTORY_SECRETS
          value: {{ ne (toString ($root.Values.history).secrets) "false" | quote }}
        - name: COUNTERSIGN_STORED_LOG
          value: {{ ne (toString ($root.Values.decisionLog).stored) "false" | quote }}
        - name: COUNTERSIGN_STORED_LOG_MIB
          value: {{ ($root.Values.decisionLog).sizeMiB | default 16 | int | quote }}
        - name: COUNTERSIGN_LOG_LEVEL
          value: {{ $root.Values.logLevel | quote }}
        # The family of this address tells the process whether to listen on IPv4 or IPv6.
        - name: COUNTERSIGN_POD_IP
          valueFrom: {fieldRef: {fieldPath: status.podIP}}
        - name: COUNTERSIGN_LISTEN
          value: "*:{{ .port }}"
        ports:
        - {name: {{ .portName }}, containerPort: {{ .port }}, protocol: TCP}
        # The process has two minutes to start. A replica is ready once it has a certificate and has filled its caches. Liveness needs
        # neither, nor the API server, because a restart would not help during its outage.
        startupProbe:
          httpGet: {path: /livez, port: {{ .portName }}, scheme: {{ upper .portName }}}
          periodSeconds: 1
          timeoutSeconds: 5
          failureThreshold: 120
        readinessProbe:
          httpGet: {path: /readyz, port: {{ .portName }}, scheme: {{ upper .portName }}}
          periodSeconds: 2
          timeoutSeconds: 2
          failureThreshold: 2
        livenessProbe:
          httpGet: {path: /livez, port: {{ .portName }}, scheme: {{ upper .portName }}}
          periodSeconds: 10
          timeoutSeconds: 5
          failureThreshold: 3
          # A process that hangs cannot drain its connections, so it is killed after this time, and not after the pod's grace period.
          terminationGracePeriodSeconds: 5
        resources:
          {{- toYaml $own.resources | nindent 10 }}
        {{- if eq .process "operator" }}
        volumeMounts:
        - {name: notifications, mountPath: /etc/countersign/notifications, readOnly: true}
        {{- end }}
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities: {drop: [ALL]}
      {{- if eq .process "operator" }}
      # The addresses for notifications. None are sent until you create the Secret (docs/administration/notify-reviewers.md).
      volumes:
      - name: notifications
        secret: {secretName: countersign-notifications, optional: true}
      {{- end }}
      {{- if $own.topologySpreadConstraints }}
      {{- $selector := dict "matchLabels" (include "countersign.selector" .process | fromYaml) }}
      {{- $pods := dict "labelSelector" $selector "matchLabelKeys" (list "pod-template-hash") }}
      topologySpreadConstraints:
      {{- range $own.topologySpreadConstraints }}
      {{- /* A constraint without a labelSelector would count no pods. */}}
      - {{ hasKey . "labelSelector" | ternary . (merge (deepCopy .) $pods) | toJson }}
      {{- end }}
      {{- else }}
      # Spreads pods over zones and nodes, but never blocks scheduling. Each rollout is counted separately, so that old pods do not skew it.
      topologySpreadConstraints:
      {{- range list "topology.kubernetes.io/zone" "kubernetes.io/hostname" }}
      - maxSkew: 1
        topologyKey: {{ . }}
        whenUnsatisfiable: ScheduleAnyway
        matchLabelKeys: [pod-template-hash]
        labelSelector:
          matchLabels:
            {{- include "countersign.selector" $.process | nindent 12 }}
      {{- end }}
      {{- end }}
      nodeSelector:
        {{- include "countersign.nodeSelector" $own | nindent 8 }}
      {{- with $own.tolerations }}
      tolerations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      affinity:
        {{- merge (deepCopy ($own.affinity | default dict)) (include "countersign.apart" . | fromYaml) | toYaml | nindent 8 }}
{{- end }}

{{- /* The node selector of a process. There is no image for Windows. */}}
{{- define "countersign.nodeSelector" -}}
{{- merge (dict "kubernetes.io/os" "linux") (.nodeSelector | default dict) | toYaml }}
{{- end }}

{{- /* {root, process}: the affinity that puts its replicas on different nodes. On the host's network that is required, because they share a port. */}}
{{- define "countersign.apart" -}}
{{- $selector := dict "matchLabels" (include "countersign.selector" .process | fromYaml) -}}
{{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" $selector -}}
podAntiAffinity:
{{- if (index .root.Values .process).hostNetwork }}
  requiredDuringSchedulingIgnoredDuringExecution: {{ list $term | toJson }}
{{- else }}
  preferredDuringSchedulingIgnoredDuringExecution: {{ list (dict "weight" 100 "podAffinityTerm" $term) | toJson }}
{{- end }}
{{- end }}

{{- /* The fewest replicas that a process runs with. */}}
{{- define "countersign.replicas" -}}
{{- dig "autoscaling" "enabled" false . | ternary (dig "autoscaling" "minReplicas" 0 .) .replicas }}
{{- end }}

{{- /* Whether a process has a PodDisruptionBudget. A single replica has none, because that would block every drain of its node. */}}
{{- define "countersign.hasBudget" -}}
{{- if and (dig "podDisruptionBudget" "enabled" true .) (gt (include "countersign.replicas" . | int) 1) -}}yes{{- end -}}
{{- end }}

{{- /* {root, process}. */}}
{{- define "countersign.budget" -}}
{{- $budget := (index .root.Values .process).podDisruptionBudget | default dict -}}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: countersign-{{ .process }}
  namespace: {{ .root.Release.Namespace }}
  labels:
    {{- include "countersign.labels" .root | nindent 4 }}
    app.kubernetes.io/component: {{ .process }}
spec:
  {{- if $budget.minAvailable }}
  minAvailable: {{ $budget.minAvailable }}
  {{- else }}
  maxUnavailable: {{ $budget.maxUnavailable | default 1 }}
  {{- end }}
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      {{- include "countersign.selector" .process | nindent 6 }}
{{- end }}

{{- /* What default.recordDeletions and default.retainVolumes mean if they are unset. */}}
{{- define "countersign.undoDefault" -}}
{{- $historyOff := eq (toString (.Values.history).enabled) "false" -}}
{{- $keepsNothing := regexMatch "^(0+[dhms])+$" (toString .Values.default.keepDeleted) -}}
{{- or $historyOff $keepsNothing | ternary "OnApproval" "Always" -}}
{{- end -}}
