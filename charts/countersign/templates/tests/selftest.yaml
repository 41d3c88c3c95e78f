{{- /* `helm test` (docs/installation/install.md): a temporary agent deletes a temporary namespace in a dry run, which must be denied.
       All hooks have the same name, because `helm test --logs` reads the logs of a pod with each hook's name. They exist only during the test,
       because an uninstallation would leave them. With outOfCluster, the pod is omitted, and the rest serves `countersign selftest`. */}}
{{- define "countersign.selftest.meta" -}}
labels:
  {{- include "countersign.labels" . | nindent 2 }}
  app.kubernetes.io/component: selftest
annotations:
  helm.sh/hook: test
  helm.sh/hook-weight: "-1"
  helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded,hook-failed
{{- end -}}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: countersign-selftest
  namespace: {{ .Release.Namespace }}
  {{- include "countersign.selftest.meta" . | nindent 2 }}
automountServiceAccountToken: false
---
# The test creates a namespace and an AgentIdentity, which RBAC cannot limit by name, and can delete only these two. The agent is bound to
# this role so that RBAC allows its deletion. Countersign denies agents the rest anyway.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: countersign-selftest
  {{- include "countersign.selftest.meta" . | nindent 2 }}
rules:
- apiGroups: [""]
  resources: [namespaces]
  verbs: [create]
- apiGroups: [""]
  resources: [namespaces]
  resourceNames: [countersign-selftest]
  verbs: [get, delete]
- apiGroups: [kube-countersign.dev]
  resources: [agentidentities]
  verbs: [create]
- apiGroups: [kube-countersign.dev]
  resources: [agentidentities]
  resourceNames: [countersign-selftest]
  verbs: [get, delete]
- apiGroups: [kube-countersign.dev]
  resources: [protectedenvironments]
  resourceNames: [default]
  verbs: [get]
- apiGroups: [admissionregistration.k8s.io]
  resources: [validatingwebhookconfigurations]
  resourceNames: [countersign]
  verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: countersign-selftest
  {{- include "countersign.selftest.meta" . | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: countersign-selftest}
subjects:
- {kind: ServiceAccount, name: countersign-selftest, namespace: {{ .Release.Namespace }}}
- {kind: ServiceAccount, name: countersign-selftest-agent, namespace: {{ .Release.Namespace }}}
---
# The test creates and deletes the agent's ServiceAccount, and requests a token for ten minutes.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: countersign-selftest
  namespace: {{ .Release.Namespace }}
  {{- include "countersign.selftest.meta" . | nindent 2 }}
rules:
- apiGroups: [""]
  resources: [serviceaccounts]
  verbs: [create]
- apiGroups: [""]
  resources: [serviceaccounts]
  resourceNames: [countersign-selftest-agent]
  verbs: [get, delete]
- apiGroups: [""]
  resources: [serviceaccounts/token]
  resourceNames: [countersign-selftest-agent]
  verbs: [create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: countersign-selftest
  namespace: {{ .Release.Namespace }}
  {{- include "countersign.selftest.meta" . | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: countersign-selftest}
subjects:
- {kind: ServiceAccount, name: countersign-selftest, namespace: {{ .Release.Namespace }}}
{{- if not .Values.outOfCluster.url }}
---
apiVersion: v1
kind: Pod
metadata:
  name: countersign-selftest
  namespace: {{ .Release.Namespace }}
  labels:
    {{- /* The operator's pod labels and annotations may turn off sidecar injection. A sidecar here would never exit. */}}
    {{- merge (deepCopy (.Values.operator.podLabels | default dict)) (include "countersign.labels" . | fromYaml) | toYaml | nindent 4 }}
    app.kubernetes.io/component: selftest
  annotations:
    {{- with .Values.operator.podAnnotations }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
    helm.sh/hook: test
    helm.sh/hook-weight: "0"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded,hook-failed
    # Helm prints the pod's log before it deletes the pod.
    helm.sh/hook-output-log-policy: hook-succeeded,hook-failed
spec:
  restartPolicy: Never
  activeDeadlineSeconds: 180
  serviceAccountName: countersign-selftest
  automountServiceAccountToken: true
  enableServiceLinks: false
  {{- with .Values.imagePullSecrets }}
  imagePullSecrets:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  securityContext:
    runAsNonRoot: true
    seccompProfile: {type: RuntimeDefault}
  containers:
  - name: selftest
    image: {{ include "countersign.image" . | quote }}
    imagePullPolicy: {{ .Values.image.pullPolicy }}
    args: [selftest]
    env:
    - name: COUNTERSIGN_NAMESPACE
      valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
    resources:
      {{- toYaml .Values.operator.resources | nindent 6 }}
    securityContext:
      allowPrivilegeEscalation: false
      readOnlyRootFilesystem: true
      capabilities: {drop: [ALL]}
  nodeSelector:
    {{- include "countersign.nodeSelector" .Values.operator | nindent 4 }}
  {{- with (.Values.operator.affinity).nodeAffinity }}
  affinity:
    nodeAffinity:
      {{- toYaml . | nindent 6 }}
  {{- end }}
  {{- with .Values.operator.tolerations }}
  tolerations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
{{- end }}
