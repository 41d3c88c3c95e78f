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
{{- if .Values.hook }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: farewell
  annotations:
    helm.sh/hook: pre-delete
{{- end }}
