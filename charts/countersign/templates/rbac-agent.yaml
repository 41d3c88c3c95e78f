# For agents: broad, so that Countersign and not RBAC is what holds back the few things that need a signature, but without any right that
# opens a direct bypass (docs/security/check-for-bypasses.md). Kinds of other API groups are added by a ClusterRole of yours
# with the label below.
# These roles outlive the release: agents go on working while Countersign is away.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: countersign-agent
  annotations:
    {{- include "countersign.kept" . | nindent 4 }}
  labels:
    {{- include "countersign.labels" . | nindent 4 }}
aggregationRule:
  clusterRoleSelectors:
  - matchLabels: {kube-countersign.dev/aggregate-to-agent: "true"}
---
{{- /* Every verb that kubectl uses on objects; not impersonate, bind, escalate, approve, sign, attest. */}}
{{- $ordinary := "[get, list, watch, create, update, patch, delete, deletecollection]" }}
{{- $read := "[get, list, watch]" }}
{{- $scale := "[get, update, patch]" }}
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: countersign-agent-builtin
  annotations:
    {{- include "countersign.kept" . | nindent 4 }}
  labels:
    {{- include "countersign.labels" . | nindent 4 }}
    kube-countersign.dev/aggregate-to-agent: "true"
rules:
- apiGroups: [""]
  # Not secrets (other people's credentials: below), not serviceaccounts/token (another identity), not */proxy (another way in), not namespaces/finalize (a deletion's last step).
  resources:
  - configmaps
  - endpoints
  - events
  - limitranges
  - namespaces
  - nodes
  - persistentvolumeclaims
  - persistentvolumes
  - pods
  - podtemplates
  - replicationcontrollers
  - resourcequotas
  - serviceaccounts
  - services
  verbs: {{ $ordinary }}
- apiGroups: [""]
  resources: [pods/log, pods/status, namespaces/status, nodes/status, persistentvolumeclaims/status, persistentvolumes/status, services/status]
  verbs: [get]
- apiGroups: [""]
  resources: [pods/exec, pods/attach, pods/portforward]
  verbs: [get, create]
- apiGroups: [""]
  resources: [pods/eviction]
  verbs: [create]
- apiGroups: [""]
  resources: [pods/ephemeralcontainers, pods/resize, replicationcontrollers/scale]
  verbs: {{ $scale }}
- apiGroups: [apps]
  resources: [controllerrevisions, daemonsets, deployments, replicasets, statefulsets]
  verbs: {{ $ordinary }}
- apiGroups: [apps]
  resources: [deployments/scale, replicasets/scale, statefulsets/scale]
  verbs: {{ $scale }}
- apiGroups: [apps]
  resources: [daemonsets/status, deployments/status, replicasets/status, statefulsets/status]
  verbs: [get]
- apiGroups: [autoscaling]
  resources: [horizontalpodautoscalers]
  verbs: {{ $ordinary }}
- apiGroups: [batch]
  resources: [cronjobs, jobs]
  verbs: {{ $ordinary }}
- apiGroups: [certificates.k8s.io]
  # A request for a certificate is ordinary; approving and signing one (its subresources, the verbs approve and sign) is not.
  resources: [certificatesigningrequests]
  verbs: {{ $ordinary }}
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: {{ $ordinary }}
- apiGroups: [discovery.k8s.io]
  resources: [endpointslices]
  verbs: {{ $ordinary }}
- apiGroups: [events.k8s.io]
  resources: [events]
  verbs: {{ $ordinary }}
- apiGroups: [gateway.networking.k8s.io]
  resources: [gateways, grpcroutes, httproutes, tcproutes, tlsroutes, udproutes]
  verbs: {{ $ordinary }}
- apiGroups: [networking.k8s.io]
  resources: [ingressclasses, ingresses, ipaddresses, networkpolicies, servicecidrs]
  verbs: {{ $ordinary }}
- apiGroups: [node.k8s.io]
  resources: [runtimeclasses]
  verbs: {{ $ordinary }}
- apiGroups: [policy]
  resources: [poddisruptionbudgets]
  verbs: {{ $ordinary }}
- apiGroups: [rbac.authorization.k8s.io]
  # Without bind and escalate the API server lets it grant only what it holds itself.
  resources: [clusterrolebindings, clusterroles, rolebindings, roles]
  verbs: {{ $ordinary }}
- apiGroups: [resource.k8s.io]
  resources: [deviceclasses, resourceclaims, resourceclaimtemplates, resourceslices]
  verbs: {{ $ordinary }}
- apiGroups: [scheduling.k8s.io]
  resources: [priorityclasses]
  verbs: {{ $ordinary }}
- apiGroups: [storage.k8s.io]
  resources: [csidrivers, csinodes, csistoragecapacities, storageclasses, volumeattachments, volumeattributesclasses]
  verbs: {{ $ordinary }}
- apiGroups: [apiextensions.k8s.io]
  resources: [customresourcedefinitions]
  verbs: {{ $ordinary }}
# Reads only: who writes these decides whose requests the API server answers.
- apiGroups: [flowcontrol.apiserver.k8s.io]
  resources: [flowschemas, prioritylevelconfigurations]
  verbs: {{ $read }}
# Reads only: no admission webhook ever sees a write to an admission policy, and an APIService could put a server of the agent's own in
# the place of an API that Countersign decides by.
- apiGroups: [admissionregistration.k8s.io]
  resources:
  - mutatingadmissionpolicies
  - mutatingadmissionpolicybindings
  - mutatingwebhookconfigurations
  - validatingadmissionpolicies
  - validatingadmissionpolicybindings
  - validatingwebhookconfigurations
  verbs: {{ $read }}
- apiGroups: [apiregistration.k8s.io]
  resources: [apiservices]
  verbs: {{ $read }}
---
# Change requests: an agent sees where its own stand, and says why in the annotation kube-countersign.dev/reason, the one thing that
# Countersign lets a requester write. An agent that has the role above in some namespaces only is bound to this one besides.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: countersign-agent-requests
  labels:
    {{- include "countersign.labels" . | nindent 4 }}
    kube-countersign.dev/aggregate-to-agent: "true"
rules:
- apiGroups: [kube-countersign.dev]
  resources: [changerequests]
  verbs: [get, list, watch, patch]
---
# Not gathered into the role above: bind it, by a RoleBinding, in the namespaces where an agent installs with Helm, which keeps its releases in
# Secrets. Bound in the whole cluster, it reads everybody's.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: countersign-agent-secrets
  annotations:
    {{- include "countersign.kept" . | nindent 4 }}
  labels:
    {{- include "countersign.labels" . | nindent 4 }}
rules:
- apiGroups: [""]
  resources: [secrets]
  verbs: {{ $ordinary }}
