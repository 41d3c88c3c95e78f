{{- if (.Values.staticManifest).enabled }}
# Two files for the API server's host (docs/security/static-manifest.md). In the cluster, they do nothing.
apiVersion: v1
kind: ConfigMap
metadata:
  name: countersign-static-manifest
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "countersign.labels" . | nindent 4 }}
data:
  # Not named .yaml: the API server reads all such files of the folder as policies.
  admission.conf: |
    apiVersion: apiserver.config.k8s.io/v1
    kind: AdmissionConfiguration
    plugins:
    - name: ValidatingAdmissionPolicy
      configuration:
        apiVersion: apiserver.config.k8s.io/v1
        kind: ValidatingAdmissionPolicyConfiguration
        staticManifestsDir: {{ .Values.staticManifest.folder }}
  # By the object's own name: a deletecollection arrives without one.
  policies.yaml: |
    apiVersion: admissionregistration.k8s.io/v1
    kind: ValidatingAdmissionPolicy
    metadata:
      name: countersign-guards.static.k8s.io
    spec:
      matchConstraints:
        resourceRules:
        - apiGroups: [admissionregistration.k8s.io]
          apiVersions: ["*"]
          operations: [CREATE, UPDATE, DELETE]
          resources: ["*"]
      validations:
      - expression: >-
          !(object == null ? oldObject : object).metadata.name.startsWith("countersign") || request.userInfo.username in [
          "system:serviceaccount:{{ .Release.Namespace }}:countersign-operator",
          "system:serviceaccount:kube-system:generic-garbage-collector", "system:kube-controller-manager"]
        message: >-
          Admission policies and webhook configurations named countersign… are kept by Countersign's operator. Choose another name.
          To remove Countersign, uninstall its Helm release.
    ---
    apiVersion: admissionregistration.k8s.io/v1
    kind: ValidatingAdmissionPolicyBinding
    metadata:
      name: countersign-guards.static.k8s.io
    spec:
      policyName: countersign-guards.static.k8s.io
      validationActions: [Deny]
{{- end }}
