# For agents. The role is broad, so that Countersign, and not RBAC, denies the few changes that require approval. But it has no permission
# that directly bypasses Countersign (docs/security/check-for-bypasses.md). To add kinds of other API groups, create a ClusterRole
# with the label below.
# These roles end with the release, because nothing else restricts them. Their bindings stay, and work again after a new installation.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: countersign-agent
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
  labels:
    {{- include "countersign.labels" . | nindent 4 }}
    kube-countersign.dev/aggregate-to-agent: "true"
rules:
- apiGroups: [""]
  # Omitted: secrets (other people's credentials, see below), serviceaccounts/token (another identity), */proxy (bypasses admission), and namespaces/finalize (a deletion's last step).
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
  # An agent may request a certificate, but may not approve or sign one.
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
  # Without bind and escalate, the API server lets an agent grant only the permissions that it has.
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
# Read-only, because whoever writes these decides whose requests the API server answers.
- apiGroups: [flowcontrol.apiserver.k8s.io]
  resources: [flowschemas, prioritylevelconfigurations]
  verbs: {{ $read }}
# Read-only, because no admission webhook sees a write to an admission policy, and an APIService could replace an API that
# Countersign reads with the agent's own server.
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
# An agent reads the status of its change requests, and gives its reason in the annotation kube-countersign.dev/reason. An admission
# policy limits what it may patch. An agent that has the role above in only some namespaces is bound to this one too, and so are sponsors.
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
# This role is not aggregated into the one above. Grant it with a RoleBinding in the namespaces where an agent uses Helm, which stores
# its releases in Secrets. With a ClusterRoleBinding, the agent could read every Secret.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: countersign-agent-secrets
  labels:
    {{- include "countersign.labels" . | nindent 4 }}
rules:
- apiGroups: [""]
  resources: [secrets]
  verbs: {{ $ordinary }}
