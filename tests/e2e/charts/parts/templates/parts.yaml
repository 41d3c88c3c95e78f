{{- range .Values.parts }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ . }}
spec:
  replicas: 0
  selector: {matchLabels: {app: {{ . }}}}
  template:
    metadata:
      labels: {app: {{ . }}}
    spec:
      containers: [{name: app, image: registry.example.com/app:1}]
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ . }}
stringData:
  password: example
{{- end }}
{{- with .Values.elsewhere }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: route
  namespace: {{ . }}
{{- end }}
{{- with .Values.scratch }}
---
apiVersion: v1
kind: Namespace
metadata:
  name: {{ . }}
{{- end }}
{{- with .Values.role }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ . }}
rules: [{apiGroups: [""], resources: [nodes], verbs: [get]}]
{{- end }}
{{- if .Values.disk }}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: data
  finalizers: [example.com/pod-runs]
spec:
  storageClassName: ""
  accessModes: [ReadWriteOnce]
  resources: {requests: {storage: 1Gi}}
{{- end }}
{{- range $name, $events := .Values.hooks }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  annotations:
    helm.sh/hook: {{ $events }}
{{- end }}
