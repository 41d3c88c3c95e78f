# Generated from charts/countersign by `make generate`; do not change it here.
#
# Countersign without Helm: the chart with an image and --set profile=hardened. First write the name of an image of your own
# after `image:` (twice), since nobody has published one. Then apply the definitions, and this file:
#
#     kubectl apply --server-side -f deploy/manifests/definitions.yaml
#     kubectl wait --for condition=Established --timeout 60s -f deploy/manifests/definitions.yaml
#     kubectl apply --server-side -f deploy/manifests/countersign-hardened.yaml
#
# What Helm does besides, and nobody does here: it refuses a second Countersign in the cluster, a Kubernetes that is too old, and values that
# cannot go together, before anything is changed; it says in its NOTES what comes next and which agents can impersonate (kubectl get
# agentidentities says that too); and `helm test`. To upgrade, apply the three commands with the newer files: what a newer version makes no more
# stays until you delete it. To take it away: kubectl delete -f deploy/manifests/countersign-hardened.yaml, and the definitions last, if at all: with them go
# Reviewers, requests and approvals.
---
apiVersion: v1
kind: Namespace
metadata:
  name: countersign
  labels:
    app.kubernetes.io/part-of: countersign
    pod-security.kubernetes.io/enforce: restricted
---
# The history records here what agents delete and change (docs/operations/undo.md). It outlives the release, as retained volumes do.
apiVersion: v1
kind: Namespace
metadata:
  name: countersign-history
  labels:
    app.kubernetes.io/name: countersign
    app.kubernetes.io/part-of: countersign
    app.kubernetes.io/instance: countersign
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: kubectl
    helm.sh/chart: countersign-0.1.0
    pod-security.kubernetes.io/enforce: restricted
    velero.io/exclude-from-backup: "true"
  annotations:
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    kustomize.toolkit.fluxcd.io/prune: disabled
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: countersign-operator
  namespace: countersign
  labels:
    app.kubernetes.io/name: countersign
    app.kubernetes.io/part-of: countersign
    app.kubernetes.io/instance: countersign
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: kubectl
    helm.sh/chart: countersign-0.1.0
    app.kubernetes.io/component: operator
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: countersign
      app.kubernetes.io/component: operator
  policyTypes: ["Ingress"]
  ingress:
  - ports:
    - {port: 8080, protocol: TCP}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: countersign-webhook
  namespace: countersign
  labels:
    app.kubernetes.io/name: countersign
    app.kubernetes.io/part-of: countersign
    app.kubernetes.io/instance: countersign
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: kubectl
    helm.sh/chart: countersign-0.1.0
    app.kubernetes.io/component: webhook
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: countersign
      app.kubernetes.io/component: webhook
  policyTypes: ["Ingress"]
  ingress:
  - ports:
    - {port: 8443, protocol: TCP}
---
# Some clusters, such as GKE, admit pods of Kubernetes' two built-in priority classes only in namespaces that have a quota for them
# (https://kubernetes.io/docs/concepts/policy/resource-quotas/#limit-priority-class-consumption-by-default). The quota allows twice
# the maximum replicas of both processes.
apiVersion: v1
kind: ResourceQuota
metadata:
  name: countersign-critical-pods
  namespace: countersign
  labels:
    app.kubernetes.io/name: countersign
    app.kubernetes.io/part-of: countersign
    app.kubernetes.io/instance: countersign
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: kubectl
    helm.sh/chart: countersign-0.1.0
spec:
  hard: {pods: "40"}
  scopeSelector:
    matchExpressions:
    - {scopeName: PriorityClass, operator: In, values: ["system-cluster-critical"]}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: countersign-operator
  namespace: countersign
  labels:
    app.kubernetes.io/name: countersign
    app.kubernetes.io/part-of: countersign
    app.kubernetes.io/instance: countersign
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: kubectl
    helm.sh/chart: countersign-0.1.0
    app.kubernetes.io/component: operator
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/name: countersign
      app.kubernetes.io/component: operator
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: countersign-webhook
  namespace: countersign
  labels:
    app.kubernetes.io/name: countersign
    app.kubernetes.io/part-of: countersign
    app.kubernetes.io/instance: countersign
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: kubectl
    helm.sh/chart: countersign-0.1.0
    app.kubernetes.io/component: webhook
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/name: countersign
      app.kubernetes.io/component: webhook
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: countersign-webhook
  namespace: countersign
  labels:
    app.kubernetes.io/name: countersign
    app.kubernetes.io/part-of: countersign
    app.kubernetes.io/instance: countersign
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: kubectl
    helm.sh/chart: countersign-0.1.0
    app.kubernetes.io/component: webhook
# Countersign's pods mount the token explicitly, so that no other pod with this ServiceAccount gets one by accident.
automountServiceAccountToken: false
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: countersign-operator
  namespace: countersign
  labels:
    app.kubernetes.io/name: countersign
    app.kubernetes.io/part-of: countersign
    app.kubernetes.io/instance: countersign
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: kubectl
    helm.sh/chart: countersign-0.1.0
    app.kubernetes.io/component: operator
# Countersign's pods mount the token explicitly, so that no other pod with this ServiceAccount gets one by accident.
automountServiceAccountToken: false
---
# This role owns the webhook configuration of the same name.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: countersign-history
  labels:
    app.kubernetes.io/name: countersign
    app.kubernetes.io/part-of: countersign
    app.kubernetes.io/instance: countersign
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: kubectl
    helm.sh/chart: countersign-0.1.0
rules:
- apiGroups: [admissionregistration.k8s.io]
  resources: [validatingwebhookconfigurations]
  resourceNames: [countersign-history]
  verbs: [patch]
# To make countersign-operator this role's owner, as it is of all admission policies. OpenShift requires `delete` to set an owner.
- apiGroups: [rbac.authorization.k8s.io]
  resources: [clusterroles]
  resourceNames: [countersign-history]
  verbs: [patch, delete]
# To tell reviewers whether a namespace has objects that `undo` does not create again.
- {apiGroups: [argoproj.io], resources: [workflows], verbs: [list]}
- {apiGroups: [snapshot.storage.k8s.io], resources: [volumesnapshots], verbs: [list]}
- {apiGroups: [tekton.dev], resources: [pipelineruns, taskruns], verbs: [list]}
- {apiGroups: [velero.io], resources: [backups, restores], verbs: [list]}
---
# For agents. The role is broad, so that Countersign, and not RBAC, denies the few changes that require approval. But it has no permission
# that directly bypasses Countersign (docs/security/check-for-bypasses.md). To add kinds of other API groups, create a ClusterRole
# with the label below.
# These roles end with the release, because nothing else restricts them. Their bindings stay, and work again after a new installation.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: countersign-agent
  labels:
    app.kubernetes.io/name: countersign
    app.kubernetes.io/part-of: countersign
    app.kubernetes.io/instance: countersign
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: kubectl
    helm.sh/chart: countersign-0.1.0
aggregationRule:
  clusterRoleSelectors:
  - matchLabels: {kube-countersign.dev/aggregate-to-agent: "true"}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: countersign-agent-builtin
  labels:
    app.kubernetes.io/name: countersign
    app.kubernetes.io/part-of: countersign
    app.kubernetes.io/instance: countersign
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: kubectl
    helm.sh/chart: countersign-0.1.0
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
  verbs: [get, list, watch, create, update, patch, delete, deletecollection]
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
  verbs: [get, update, patch]
- apiGroups: [apps]
  resources: [controllerrevisions, daemonsets, deployments, replicasets, statefulsets]
  verbs: [get, list, watch, create, update, patch, delete, deletecollection]
- apiGroups: [apps]
  resources: [deployments/scale, replicasets/scale, statefulsets/scale]
  verbs: [get, update, patch]
- apiGroups: [apps]
  resources: [daemonsets/status, deployments/status, replicasets/status, statefulsets/status]
  verbs: [get]
- apiGroups: [autoscaling]
  resources: [horizontalpodautoscalers]
  verbs: [get, list, watch, create, update, patch, delete, deletecollection]
- apiGroups: [batch]
  resources: [cronjobs, jobs]
  verbs: [get, list, watch, create, update, patch, delete, deletecollection]
- apiGroups: [certificates.k8s.io]
  # An agent may request a certificate, but may not approve or sign one.
  resources: [certificatesigningrequests]
  verbs: [get, list, watch, create, update, patch, delete, deletecollection]
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [get, list, watch, create, update, patch, delete, deletecollection]
- apiGroups: [discovery.k8s.io]
  resources: [endpointslices]
  verbs: [get, list, watch, create, update, patch, delete, deletecollection]
- apiGroups: [events.k8s.io]
  resources: [events]
  verbs: [get, list, watch, create, update, patch, delete, deletecollection]
- apiGroups: [gateway.networking.k8s.io]
  resources: [gateways, grpcroutes, httproutes, tcproutes, tlsroutes, udproutes]
  verbs: [get, list, watch, create, update, patch, delete, deletecollection]
- apiGroups: [networking.k8s.io]
  resources: [ingressclasses, ingresses, ipaddresses, networkpolicies, servicecidrs]
  verbs: [get, list, watch, create, update, patch, delete, deletecollection]
- apiGroups: [node.k8s.io]
  resources: [runtimeclasses]
  verbs: [get, list, watch, create, update, patch, delete, deletecollection]
- apiGroups: [policy]
  resources: [poddisruptionbudgets]
  verbs: [get, list, watch, create, update, patch, delete, deletecollection]
- apiGroups: [rbac.authorization.k8s.io]
  # Without bind and escalate, the API server lets an agent grant only the permissions that it has.
  resources: [clusterrolebindings, clusterroles, rolebindings, roles]
  verbs: [get, list, watch, create, update, patch, delete, deletecollection]
- apiGroups: [resource.k8s.io]
  resources: [deviceclasses, resourceclaims, resourceclaimtemplates, resourceslices]
  verbs: [get, list, watch, create, update, patch, delete, deletecollection]
- apiGroups: [scheduling.k8s.io]
  resources: [priorityclasses]
  verbs: [get, list, watch, create, update, patch, delete, deletecollection]
- apiGroups: [storage.k8s.io]
  resources: [csidrivers, csinodes, csistoragecapacities, storageclasses, volumeattachments, volumeattributesclasses]
  verbs: [get, list, watch, create, update, patch, delete, deletecollection]
- apiGroups: [apiextensions.k8s.io]
  resources: [customresourcedefinitions]
  verbs: [get, list, watch, create, update, patch, delete, deletecollection]
# Read-only, because whoever writes these decides whose requests the API server answers.
- apiGroups: [flowcontrol.apiserver.k8s.io]
  resources: [flowschemas, prioritylevelconfigurations]
  verbs: [get, list, watch]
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
  verbs: [get, list, watch]
- apiGroups: [apiregistration.k8s.io]
  resources: [apiservices]
  verbs: [get, list, watch]
---
# An agent reads the status of its change requests, and gives its reason in the annotation kube-countersign.dev/reason. An admission
# policy limits what it may patch. An agent that has the role above in only some namespaces is bound to this one too, and so are sponsors.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: countersign-agent-requests
  labels:
    app.kubernetes.io/name: countersign
    app.kubernetes.io/part-of: countersign
    app.kubernetes.io/instance: countersign
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: kubectl
    helm.sh/chart: countersign-0.1.0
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
    app.kubernetes.io/name: countersign
    app.kubernetes.io/part-of: countersign
    app.kubernetes.io/instance: countersign
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: kubectl
    helm.sh/chart: countersign-0.1.0
rules:
- apiGroups: [""]
  resources: [secrets]
  verbs: [get, list, watch, create, update, patch, delete, deletecollection]
---
# The operator makes this ClusterRole the owner of its webhook configuration and admission policies. `helm uninstall` deletes the role,
# and the garbage collector then deletes them, even if no Countersign process is running.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: countersign-operator
  labels:
    app.kubernetes.io/name: countersign
    app.kubernetes.io/part-of: countersign
    app.kubernetes.io/instance: countersign
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: kubectl
    helm.sh/chart: countersign-0.1.0
rules:
# --- Countersign's custom resources: it writes their status, deletes ended change requests, and closes registration.
- apiGroups: [kube-countersign.dev]
  resources: [agentidentities, reviewers, protectedenvironments, changerequests]
  verbs: [get, list, watch]
- apiGroups: [kube-countersign.dev]
  resources: [approvals]
  verbs: [list, watch]
- apiGroups: [kube-countersign.dev]
  resources: [agentidentities/status, reviewers/status, protectedenvironments/status, changerequests/status, approvals/status]
  verbs: [patch]
- apiGroups: [kube-countersign.dev]
  resources: [changerequests, approvals]
  verbs: [delete]
- apiGroups: [kube-countersign.dev]
  resources: [protectedenvironments]
  resourceNames: [default]
  verbs: [patch]
# --- The stored decision log: it adds its own records, and deletes expired segments.
- {apiGroups: [kube-countersign.dev], resources: [decisionlogsegments], verbs: [get, list, create, update, delete]}
# --- The label `protected` on namespaces.
- apiGroups: [""]
  resources: [namespaces]
  verbs: [get, list, watch, patch]
# --- Events on change requests and their targets.
- apiGroups: [""]
  resources: [events]
  verbs: [create]
# --- The priority levels of the webhook and of agents' deletions, and the FlowSchema that throttles agents' writes to admission policies (the value policyJail).
- apiGroups: [flowcontrol.apiserver.k8s.io]
  resources: [flowschemas, prioritylevelconfigurations]
  verbs: [get, list, watch, create]
- apiGroups: [flowcontrol.apiserver.k8s.io]
  resources: [flowschemas, prioritylevelconfigurations]
  resourceNames: [countersign-jail]
  verbs: [patch, delete]
# To update the list of agents whose deletions queue.
- {apiGroups: [flowcontrol.apiserver.k8s.io], resources: [flowschemas], resourceNames: [countersign-deletions], verbs: [patch]}
# --- Admission policies and webhook configurations. RBAC cannot limit `create` by name, but the operator can change and delete only its own.
- apiGroups: [admissionregistration.k8s.io]
  resources:
  - validatingwebhookconfigurations
  - mutatingwebhookconfigurations
  - validatingadmissionpolicies
  - validatingadmissionpolicybindings
  - mutatingadmissionpolicies
  - mutatingadmissionpolicybindings
  verbs: [get, list, watch, create]
- apiGroups: [admissionregistration.k8s.io]
  resources: [validatingwebhookconfigurations]
  resourceNames: [countersign]
  verbs: [patch]
- apiGroups: [admissionregistration.k8s.io]
  resources: [validatingadmissionpolicies, validatingadmissionpolicybindings]
  resourceNames:
  - countersign-agent-tokens
  - countersign-agents
  - countersign-agents-escalation
  - countersign-agents-credentials
  - countersign-agents-data
  - countersign-agents-inside
  - countersign-controllers
  - countersign-guards
  - countersign-guards-2
  - countersign-kept
  - countersign-leaving
  - countersign-records
  - countersign-suspended
  - countersign-volume-hold
  verbs: [patch, delete]
# The hardened profile's policies. The operator deletes them in the standard profile.
- apiGroups: [admissionregistration.k8s.io]
  resources: [validatingadmissionpolicies, validatingadmissionpolicybindings]
  resourceNames:
  - countersign-hardened-definitions
  - countersign-hardened-emptying
  verbs: [patch, delete]
# To see that a target is gone.
- apiGroups: [apps]
  resources: [daemonsets, deployments, statefulsets]
  verbs: [get]
- apiGroups: [batch]
  resources: [cronjobs]
  verbs: [get]
- apiGroups: [""]
  resources: [services]
  verbs: [get]
- apiGroups: [networking.k8s.io]
  resources: [ingresses]
  verbs: [get]
- apiGroups: [gateway.networking.k8s.io]
  resources: [gateways, grpcroutes, httproutes, tcproutes, tlsroutes, udproutes]
  verbs: [get]
# Nodes and classes, when an agent asks to delete one.
- {apiGroups: [""], resources: [nodes], verbs: [get]}
- {apiGroups: [networking.k8s.io], resources: [ingressclasses], verbs: [get]}
- {apiGroups: [node.k8s.io], resources: [runtimeclasses], verbs: [get]}
- {apiGroups: [resource.k8s.io], resources: [deviceclasses], verbs: [get]}
- {apiGroups: [scheduling.k8s.io], resources: [priorityclasses], verbs: [get]}
- {apiGroups: [storage.k8s.io], resources: [storageclasses, volumeattributesclasses], verbs: [get]}
# The fallback policies, which replace the webhook configuration while the operator cannot restore it.
- apiGroups: [admissionregistration.k8s.io]
  resources: [validatingadmissionpolicies, validatingadmissionpolicybindings]
  resourceNames:
  - countersign-stand-in-agents-0
  - countersign-stand-in-agents-1
  - countersign-stand-in-agents-2
  - countersign-stand-in-agents-3
  - countersign-stand-in-agents-4
  - countersign-stand-in-agents-5
  - countersign-stand-in-agents-access-0-0
  - countersign-stand-in-agents-access-0-1
  - countersign-stand-in-agents-access-0-2
  - countersign-stand-in-agents-access-0-3
  - countersign-stand-in-agents-access-0-4
  - countersign-stand-in-agents-access-0-5
  - countersign-stand-in-agents-access-1-0
  - countersign-stand-in-agents-access-1-1
  - countersign-stand-in-agents-access-1-2
  - countersign-stand-in-agents-access-1-3
  - countersign-stand-in-agents-access-1-4
  - countersign-stand-in-agents-access-1-5
  - countersign-stand-in-agents-access-2-0
  - countersign-stand-in-agents-access-2-1
  - countersign-stand-in-agents-access-2-2
  - countersign-stand-in-agents-access-2-3
  - countersign-stand-in-agents-access-2-4
  - countersign-stand-in-agents-access-2-5
  - countersign-stand-in-agents-access-3-0
  - countersign-stand-in-agents-access-3-1
  - countersign-stand-in-agents-access-3-2
  - countersign-stand-in-agents-access-3-3
  - countersign-stand-in-agents-access-3-4
  - countersign-stand-in-agents-access-3-5
  - countersign-stand-in-agents-claims
  - countersign-stand-in-agents-credentials
  - countersign-stand-in-agents-data
  - countersign-stand-in-agents-escalation
  - countersign-stand-in-agents-finalizers-0
  - countersign-stand-in-agents-finalizers-1
  - countersign-stand-in-agents-finalizers-2
  - countersign-stand-in-agents-finalizers-3
  - countersign-stand-in-agents-finalizers-4
  - countersign-stand-in-agents-finalizers-5
  - countersign-stand-in-agents-pods
  - countersign-stand-in-agents-scaling
  - countersign-stand-in-approvals
  - countersign-stand-in-everyone
  - countersign-stand-in-everyone-inside
  - countersign-stand-in-own
  - countersign-stand-in-people
  - countersign-stand-in-people-cloud
  - countersign-stand-in-people-inside
  verbs: [patch, delete]
# The webhook that sets labels where the mutating policy cannot be stored, as below Kubernetes 1.36.
- apiGroups: [admissionregistration.k8s.io]
  resources: [mutatingwebhookconfigurations]
  resourceNames: [countersign-label]
  verbs: [patch, delete]
# The policies for all of Countersign's labels and annotations, and their bindings.
- apiGroups: [admissionregistration.k8s.io]
  resources:
  - validatingadmissionpolicies
  - validatingadmissionpolicybindings
  - mutatingadmissionpolicies
  - mutatingadmissionpolicybindings
  resourceNames: [countersign-label]
  verbs: [patch, delete]
- apiGroups: [rbac.authorization.k8s.io]
  resources: [clusterroles]
  resourceNames: [countersign-operator, countersign-webhook]
  verbs: [get]
# --- Countersign's CRDs. The operator updates them to the image's version, because Helm never upgrades a CRD.
- apiGroups: [apiextensions.k8s.io]
  resources: [customresourcedefinitions]
  verbs: [get, create]
- apiGroups: [apiextensions.k8s.io]
  resources: [customresourcedefinitions]
  resourceNames:
  - agentidentities.kube-countersign.dev
  - reviewers.kube-countersign.dev
  - protectedenvironments.kube-countersign.dev
  - changerequests.kube-countersign.dev
  - approvals.kube-countersign.dev
  - decisionlogsegments.kube-countersign.dev
  verbs: [update]
# --- Targets, to see that they are gone. CRDs and Countersign's custom resources are above, and the kinds that environments list are in
# countersign-webhook-listed.
- apiGroups: [""]
  resources: [persistentvolumeclaims, persistentvolumes]
  verbs: [get]
# --- PersistentVolumes, to retain them for undo. The policy countersign-kept limits the patch to the reclaim policy, the PVC's UID, and Countersign's label and annotation.
- apiGroups: [""]
  resources: [persistentvolumes]
  verbs: [list, watch, patch]
# To try the policy countersign-volume-hold. The policy countersign-kept allows only dry runs.
- {apiGroups: [""], resources: [persistentvolumes/status], verbs: [patch]}
# --- PVCs and workloads, to see what owns them.
- {apiGroups: [""], resources: [persistentvolumeclaims, services], verbs: [watch]}
- {apiGroups: [apps], resources: [daemonsets, deployments, statefulsets], verbs: [watch]}
- {apiGroups: [batch], resources: [cronjobs], verbs: [watch]}
- {apiGroups: [networking.k8s.io], resources: [ingresses], verbs: [watch]}
# --- Which PVCs the workloads of a custom resource use. The other kinds of workload are below.
- {apiGroups: [""], resources: [replicationcontrollers], verbs: [get, list]}
- {apiGroups: [apps], resources: [replicasets], verbs: [get, list]}
- {apiGroups: [batch], resources: [jobs], verbs: [get]}
# --- Roles and bindings, to report what agents can do with their permissions. SubjectAccessReviews also cover authorizers other than RBAC.
- apiGroups: [rbac.authorization.k8s.io]
  resources: [clusterroles, clusterrolebindings, roles, rolebindings]
  verbs: [list, watch]
- apiGroups: [authorization.k8s.io]
  resources: [subjectaccessreviews]
  verbs: [create]
# --- A namespace's contents, which are counted for reviewers, and may own PVCs. Secrets are omitted, because listing them would reveal their data.
- apiGroups: [""]
  resources: [configmaps, persistentvolumeclaims, pods, services]
  verbs: [get, list]
- apiGroups: [apps]
  resources: [daemonsets, deployments, statefulsets]
  verbs: [get, list]
- apiGroups: [batch]
  resources: [cronjobs, jobs]
  verbs: [list]
- apiGroups: [networking.k8s.io]
  resources: [ingresses]
  verbs: [list]
---
# For reviewers: bind it to the group of people who may approve. Reviewers and environments, and not RBAC, decide who may approve what.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: countersign-reviewer
  labels:
    app.kubernetes.io/name: countersign
    app.kubernetes.io/part-of: countersign
    app.kubernetes.io/instance: countersign
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: kubectl
    helm.sh/chart: countersign-0.1.0
rules:
- apiGroups: [kube-countersign.dev]
  resources: [agentidentities, reviewers, protectedenvironments, changerequests, approvals]
  verbs: [get, list, watch]
- apiGroups: [kube-countersign.dev]
  resources: [approvals]
  verbs: [create]
---
# Read-only, for auditors, dashboards and people whose requests are pending. It is aggregated into view, edit and admin. No role that
# writes is aggregated into those, because agents are given edit and admin too.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: countersign-viewer
  labels:
    app.kubernetes.io/name: countersign
    app.kubernetes.io/part-of: countersign
    app.kubernetes.io/instance: countersign
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: kubectl
    helm.sh/chart: countersign-0.1.0
    rbac.authorization.k8s.io/aggregate-to-view: "true"
rules:
- apiGroups: [kube-countersign.dev]
  resources: [agentidentities, reviewers, protectedenvironments, changerequests, approvals]
  verbs: [get, list, watch]
- {apiGroups: [kube-countersign.dev], resources: [decisionlogsegments], verbs: [get, list, watch]}
---
# For people who register agents and name their sponsors. docs/reference/decision-rules.md says when removing an AgentIdentity requires approval.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: countersign-agent-owner
  labels:
    app.kubernetes.io/name: countersign
    app.kubernetes.io/part-of: countersign
    app.kubernetes.io/instance: countersign
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: kubectl
    helm.sh/chart: countersign-0.1.0
rules:
- apiGroups: [kube-countersign.dev]
  resources: [agentidentities, reviewers, protectedenvironments, changerequests, approvals]
  verbs: [get, list, watch]
- apiGroups: [kube-countersign.dev]
  resources: [agentidentities]
  verbs: [create, update, patch, delete]
# For `resume --reason`. An admission policy limits it to their own requests' reason, and to withdrawals.
- apiGroups: [kube-countersign.dev]
  resources: [changerequests]
  verbs: [patch]
---
# For people on call who may start a break-glass hour, which is announced in advance (docs/operations/break-glass.md). They then register
# new reviewers with `kubectl countersign add`, which binds these to countersign-reviewer. RBAC lets nobody grant permissions that they lack.
# The chart binds nobody to this role. A cluster administrator does not need it.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: countersign-break-glass
  labels:
    app.kubernetes.io/name: countersign
    app.kubernetes.io/part-of: countersign
    app.kubernetes.io/instance: countersign
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: kubectl
    helm.sh/chart: countersign-0.1.0
rules:
- apiGroups: [kube-countersign.dev]
  resources: [protectedenvironments]
  resourceNames: [default]
  verbs: [patch, break-glass]
- apiGroups: [kube-countersign.dev]
  resources: [agentidentities, reviewers, protectedenvironments, changerequests, approvals]
  verbs: [get, list, watch]
- apiGroups: [kube-countersign.dev]
  resources: [reviewers, approvals]
  verbs: [create]
- apiGroups: [kube-countersign.dev]
  resources: [reviewers]
  verbs: [patch]
- apiGroups: [rbac.authorization.k8s.io]
  resources: [clusterrolebindings]
  verbs: [get, create]
---
# For people on call and alerting systems: `suspend`, and nothing else (docs/operations/suspend-an-agent.md).
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: countersign-suspend
  labels:
    app.kubernetes.io/name: countersign
    app.kubernetes.io/part-of: countersign
    app.kubernetes.io/instance: countersign
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: kubectl
    helm.sh/chart: countersign-0.1.0
rules:
- {apiGroups: [kube-countersign.dev], resources: [agentidentities], verbs: [get, list]}
# The policy countersign-records narrows the patch to adding a suspension.
- {apiGroups: [kube-countersign.dev], resources: [agentidentities/status], verbs: [get, patch]}
# To see whether an operator runs.
- {apiGroups: [coordination.k8s.io], resources: [leases], resourceNames: [countersign-operator], verbs: [get]}
- {apiGroups: [rbac.authorization.k8s.io], resources: [clusterrolebindings], resourceNames: [countersign-operator], verbs: [get]}
# To see whether the agent could bypass its suspension.
- {apiGroups: [rbac.authorization.k8s.io], resources: [clusterrolebindings, clusterroles, rolebindings, roles], verbs: [list]}
- {apiGroups: [flowcontrol.apiserver.k8s.io], resources: [flowschemas], resourceNames: [countersign-jail], verbs: [get]}
---
# For people on call: `undo` in the namespaces where a RoleBinding grants it (docs/operations/undo.md). It is a subset of `edit`.
# It deletes nothing, because its holder cannot save objects in the history first. They also need countersign-history-reader.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: countersign-undo-namespace
  labels:
    app.kubernetes.io/name: countersign
    app.kubernetes.io/part-of: countersign
    app.kubernetes.io/instance: countersign
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: kubectl
    helm.sh/chart: countersign-0.1.0
rules:
- {apiGroups: [""], resources: [namespaces, persistentvolumeclaims, pods], verbs: [get, list]}
- {apiGroups: [""], resources: [configmaps, replicationcontrollers, serviceaccounts, services], verbs: [get, list, create, update]}
- {apiGroups: [apps], resources: [daemonsets, deployments, replicasets, statefulsets], verbs: [get, list, create, update]}
- {apiGroups: [autoscaling], resources: [horizontalpodautoscalers], verbs: [get, list, create, update]}
- {apiGroups: [batch], resources: [cronjobs, jobs], verbs: [get, list, create, update]}
- {apiGroups: [networking.k8s.io], resources: [ingresses, networkpolicies], verbs: [get, list, create, update]}
- {apiGroups: [policy], resources: [poddisruptionbudgets], verbs: [get, list, create, update]}
---
# What `changes` and `undo` read outside namespaces. Bind it together with the two Roles of the same name, below.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: countersign-history-reader
  labels:
    app.kubernetes.io/name: countersign
    app.kubernetes.io/part-of: countersign
    app.kubernetes.io/instance: countersign
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: kubectl
    helm.sh/chart: countersign-0.1.0
rules:
- {apiGroups: [rbac.authorization.k8s.io], resources: [clusterrolebindings], resourceNames: [countersign-history, countersign-operator], verbs: [get]}
- {apiGroups: [""], resources: [namespaces, persistentvolumes], verbs: [get, list]}
- {apiGroups: [kube-countersign.dev], resources: [agentidentities, changerequests, protectedenvironments], verbs: [get, list]}
# To see which steps would give an agent more permissions.
- {apiGroups: [rbac.authorization.k8s.io], resources: [clusterrolebindings, clusterroles, rolebindings, roles], verbs: [list]}
# To see which CRDs are terminating, so that `undo` does not start their operator.
- {apiGroups: [apiextensions.k8s.io], resources: [customresourcedefinitions], verbs: [list]}
---
# `suspend`, `changes`, and `undo` of all but Secrets, roles, bindings and custom resources, in all namespaces (docs/operations/undo.md). Nobody is bound to it.
# It amounts to cluster-admin, because it creates workloads in Countersign's namespace too. Prefer the roles above.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: countersign-undo
  labels:
    app.kubernetes.io/name: countersign
    app.kubernetes.io/part-of: countersign
    app.kubernetes.io/instance: countersign
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: kubectl
    helm.sh/chart: countersign-0.1.0
rules:
- apiGroups: [rbac.authorization.k8s.io]
  resources: [clusterrolebindings]
  resourceNames: [countersign-history, countersign-operator]
  verbs: [get]
# To see which steps would give an agent more permissions.
- apiGroups: [rbac.authorization.k8s.io]
  resources: [clusterrolebindings, clusterroles, rolebindings, roles]
  verbs: [list]
- apiGroups: [kube-countersign.dev]
  resources: [agentidentities, protectedenvironments]
  verbs: [get, list]
# `suspend`. The policy countersign-records narrows the patch to adding a suspension. The Lease shows whether an operator runs.
- {apiGroups: [kube-countersign.dev], resources: [agentidentities/status], verbs: [get, patch]}
- {apiGroups: [coordination.k8s.io], resources: [leases], resourceNames: [countersign-operator], verbs: [get]}
- apiGroups: [kube-countersign.dev]
  resources: [changerequests]
  verbs: [get, list]
- apiGroups: [""]
  resources: [persistentvolumes, pods]
  verbs: [get, list]
- apiGroups: [""]
  resources: [configmaps]
  verbs: [patch]
# For --created and --replace. Nothing here holds data that the history cannot save first.
- apiGroups: [""]
  resources: [configmaps, endpoints, limitranges, resourcequotas, serviceaccounts, services]
  verbs: [delete]
- apiGroups: [apps]
  resources: [daemonsets, deployments]
  verbs: [delete]
- apiGroups: [autoscaling]
  resources: [horizontalpodautoscalers]
  verbs: [delete]
- apiGroups: [batch]
  resources: [cronjobs, jobs]
  verbs: [delete]
- apiGroups: [networking.k8s.io]
  resources: [ingresses, networkpolicies]
  verbs: [delete]
- apiGroups: [policy]
  resources: [poddisruptionbudgets]
  verbs: [delete]
- apiGroups: [""]
  resources: [configmaps, endpoints, limitranges, namespaces, nodes, persistentvolumeclaims, podtemplates, replicationcontrollers, resourcequotas, serviceaccounts, services]
  verbs: [get, list, create, update]
- apiGroups: [apps]
  resources: [daemonsets, deployments, replicasets, statefulsets]
  verbs: [get, list, create, update]
- apiGroups: [autoscaling]
  resources: [horizontalpodautoscalers]
  verbs: [get, list, create, update]
- apiGroups: [batch]
  resources: [cronjobs, jobs]
  verbs: [get, list, create, update]
- apiGroups: [discovery.k8s.io]
  resources: [endpointslices]
  verbs: [get, list, create, update]
- apiGroups: [networking.k8s.io]
  resources: [ingressclasses, ingresses, networkpolicies]
  verbs: [get, list, create, update]
- apiGroups: [policy]
  resources: [poddisruptionbudgets]
  verbs: [get, list, create, update]
- apiGroups: [scheduling.k8s.io]
  resources: [priorityclasses]
  verbs: [get, list, create, update]
- apiGroups: [storage.k8s.io]
  resources: [storageclasses]
  verbs: [get, list, create, update]
---
# The webhook reads the objects that its decisions depend on, creates ChangeRequests, and stores its log. It deletes nothing.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: countersign-webhook
  labels:
    app.kubernetes.io/name: countersign
    app.kubernetes.io/part-of: countersign
    app.kubernetes.io/instance: countersign
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: kubectl
    helm.sh/chart: countersign-0.1.0
rules:
- apiGroups: [kube-countersign.dev]
  resources: [agentidentities, reviewers, protectedenvironments, changerequests]
  verbs: [get, list, watch]
- apiGroups: [kube-countersign.dev]
  resources: [approvals]
  verbs: [list, watch]
# A policy lets it patch three annotations: what the agent has tried while its request waits, the Helm uninstallation that needs it, and the rejection that it has verified.
- apiGroups: [kube-countersign.dev]
  resources: [changerequests]
  verbs: [create, patch]
# The stored decision log. Its oldest segments are overwritten, so that needs no deletion.
- {apiGroups: [kube-countersign.dev], resources: [decisionlogsegments], verbs: [get, list, create, update]}
- apiGroups: [""]
  resources: [namespaces]
  verbs: [get, list, watch]
# The target of a request, and what would be permanently lost with it, which is counted at each decision.
- apiGroups: [""]
  resources: [persistentvolumeclaims, services]
  verbs: [get, list]
- apiGroups: [""]
  resources: [persistentvolumes]
  verbs: [get, list]
- apiGroups: [apiextensions.k8s.io]
  resources: [customresourcedefinitions]
  verbs: [get]
# Workloads, and the objects that route traffic to them.
- apiGroups: [apps]
  resources: [daemonsets, deployments, statefulsets]
  verbs: [get, list]
- apiGroups: [batch]
  resources: [cronjobs]
  verbs: [get, list]
- apiGroups: [networking.k8s.io]
  resources: [ingresses]
  verbs: [get, list]
- apiGroups: [gateway.networking.k8s.io]
  resources: [gateways, grpcroutes, httproutes, tcproutes, tlsroutes, udproutes]
  verbs: [get, list]
# Which PVCs the workloads of a custom resource use.
- {apiGroups: [""], resources: [replicationcontrollers], verbs: [get, list]}
- {apiGroups: [apps], resources: [replicasets], verbs: [get, list]}
- {apiGroups: [batch], resources: [jobs], verbs: [get, list]}
# Nodes and classes, when an agent asks to delete one.
- {apiGroups: [""], resources: [nodes], verbs: [get]}
- {apiGroups: [networking.k8s.io], resources: [ingressclasses], verbs: [get]}
- {apiGroups: [node.k8s.io], resources: [runtimeclasses], verbs: [get]}
- {apiGroups: [resource.k8s.io], resources: [deviceclasses], verbs: [get]}
- {apiGroups: [scheduling.k8s.io], resources: [priorityclasses], verbs: [get]}
- {apiGroups: [storage.k8s.io], resources: [storageclasses, volumeattributesclasses], verbs: [get]}
# To follow ownerReferences through ConfigMaps, as the operator does.
- {apiGroups: [""], resources: [configmaps], verbs: [get]}
# To find the Ingress for which cert-manager has created the Service of an ACME challenge.
- {apiGroups: [cert-manager.io], resources: [certificaterequests, certificates], verbs: [get]}
- {apiGroups: [acme.cert-manager.io], resources: [challenges, orders], verbs: [get]}
# Which of Flux's sources read the source that an agent changes.
- {apiGroups: [source.toolkit.fluxcd.io], resources: [externalartifacts, gitrepositories, helmcharts], verbs: [list]}
- {apiGroups: [source.extensions.fluxcd.io], resources: [artifactgenerators], verbs: [list]}
# To decide whether an agent may exec into a pod, and to see what runs on a node that it cordons after a denial.
- apiGroups: [""]
  resources: [pods]
  verbs: [get, list]
# To find privileged ServiceAccounts, and the roles that would make one privileged.
- apiGroups: [rbac.authorization.k8s.io]
  resources: [clusterroles, roles]
  verbs: [get, list, watch]
- apiGroups: [rbac.authorization.k8s.io]
  resources: [clusterrolebindings, rolebindings]
  verbs: [list, watch]
- apiGroups: [authorization.k8s.io]
  resources: [subjectaccessreviews]
  verbs: [create]
# To read the CA bundle with which the API servers verify the webhook's certificate.
- apiGroups: [admissionregistration.k8s.io]
  resources: [validatingwebhookconfigurations]
  resourceNames: [countersign]
  verbs: [get]
---
# For the kinds that environments list under `resources`, add a ClusterRole with `get` on them and the label below. Kubernetes aggregates
# those into this role. It has no rules here, so that an upgrade does not conflict with the aggregated ones.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: countersign-webhook-listed
  labels:
    app.kubernetes.io/name: countersign
    app.kubernetes.io/part-of: countersign
    app.kubernetes.io/instance: countersign
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: kubectl
    helm.sh/chart: countersign-0.1.0
aggregationRule:
  clusterRoleSelectors:
  - matchLabels: {kube-countersign.dev/aggregate-to-webhook: "true"}
---
# Kinds that own data, wherever they are installed (controller/countersign/api/data_owners.py).
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: countersign-data-owners
  labels:
    app.kubernetes.io/name: countersign
    app.kubernetes.io/part-of: countersign
    app.kubernetes.io/instance: countersign
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: kubectl
    helm.sh/chart: countersign-0.1.0
    kube-countersign.dev/aggregate-to-webhook: "true"
rules:
- {apiGroups: [acid.zalan.do], resources: [postgresqls], verbs: [get, list]}
- {apiGroups: [argoproj.io], resources: [applications, applicationsets], verbs: [get, list]}
- {apiGroups: [capsule.clastix.io], resources: [tenants], verbs: [get, list]}
- {apiGroups: [cassandra.datastax.com], resources: [cassandradatacenters], verbs: [get, list]}
- {apiGroups: [ceph.rook.io], resources: [cephblockpools, cephclusters, cephfilesystems, cephobjectstores], verbs: [get, list]}
- {apiGroups: [clickhouse.altinity.com], resources: [clickhouseinstallations], verbs: [get, list]}
- {apiGroups: [cluster.x-k8s.io], resources: [clusters], verbs: [get, list]}
- {apiGroups: [core.pingcap.com], resources: [clusters], verbs: [get, list]}
- {apiGroups: [databases.spotahome.com], resources: [redisfailovers], verbs: [get, list]}
- {apiGroups: [elasticsearch.k8s.elastic.co], resources: [elasticsearches], verbs: [get, list]}
- {apiGroups: [helm.toolkit.fluxcd.io], resources: [helmreleases], verbs: [get, list]}
- {apiGroups: [k8s.mariadb.com], resources: [databases, mariadbs], verbs: [get, list]}
- {apiGroups: [k8ssandra.io], resources: [k8ssandraclusters], verbs: [get, list]}
- {apiGroups: [kafka.strimzi.io], resources: [kafkanodepools, kafkas, kafkatopics], verbs: [get, list]}
- {apiGroups: [kubeflow.org], resources: [profiles], verbs: [get, list]}
- {apiGroups: [kustomize.toolkit.fluxcd.io], resources: [kustomizations], verbs: [get, list]}
- {apiGroups: [longhorn.io], resources: [volumes], verbs: [get, list]}
- {apiGroups: [management.cattle.io], resources: [clusters, projects], verbs: [get, list]}
- {apiGroups: [minio.min.io], resources: [tenants], verbs: [get, list]}
- {apiGroups: [mongodbcommunity.mongodb.com], resources: [mongodbcommunity], verbs: [get, list]}
- {apiGroups: [mysql.oracle.com], resources: [innodbclusters], verbs: [get, list]}
- {apiGroups: [objectbucket.io], resources: [objectbucketclaims], verbs: [get, list]}
- {apiGroups: [opensearch.opster.io], resources: [opensearchclusters], verbs: [get, list]}
- {apiGroups: [opensearch.org], resources: [opensearchclusters], verbs: [get, list]}
- {apiGroups: [pgv2.percona.com], resources: [perconapgclusters], verbs: [get, list]}
- {apiGroups: [pingcap.com], resources: [tidbclusters], verbs: [get, list]}
- {apiGroups: [planetscale.com], resources: [vitessclusters], verbs: [get, list]}
- {apiGroups: [postgres-operator.crunchydata.com], resources: [postgresclusters], verbs: [get, list]}
- {apiGroups: [postgresql.cnpg.io], resources: [clusters], verbs: [get, list]}
- {apiGroups: [provisioning.cattle.io], resources: [clusters], verbs: [get, list]}
- {apiGroups: [psmdb.percona.com], resources: [perconaservermongodbs], verbs: [get, list]}
- {apiGroups: [pxc.percona.com], resources: [perconaxtradbclusters], verbs: [get, list]}
- {apiGroups: [rabbitmq.com], resources: [queues, rabbitmqclusters, superstreams], verbs: [get, list]}
- {apiGroups: [redis.redis.opstreelabs.in], resources: [redis, redisclusters, redisreplications], verbs: [get, list]}
- {apiGroups: [scylla.scylladb.com], resources: [scyllaclusters], verbs: [get, list]}
# Its finalizers protect a VolumeSnapshot, and a change request needs a readable target.
- {apiGroups: [snapshot.storage.k8s.io], resources: [volumesnapshots], verbs: [get]}
---
# The plugin finds the history by this binding.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: countersign-history
  labels:
    app.kubernetes.io/name: countersign
    app.kubernetes.io/part-of: countersign
    app.kubernetes.io/instance: countersign
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: kubectl
    helm.sh/chart: countersign-0.1.0
  annotations:
    kube-countersign.dev/history: "on"
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: countersign-history}
subjects:
- {kind: ServiceAccount, name: countersign-operator, namespace: countersign}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: countersign-operator
  labels:
    app.kubernetes.io/name: countersign
    app.kubernetes.io/part-of: countersign
    app.kubernetes.io/instance: countersign
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: kubectl
    helm.sh/chart: countersign-0.1.0
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: countersign-operator}
subjects:
- {kind: ServiceAccount, name: countersign-operator, namespace: countersign}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: countersign-webhook
  labels:
    app.kubernetes.io/name: countersign
    app.kubernetes.io/part-of: countersign
    app.kubernetes.io/instance: countersign
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: kubectl
    helm.sh/chart: countersign-0.1.0
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: countersign-webhook}
subjects:
- {kind: ServiceAccount, name: countersign-webhook, namespace: countersign}
---
# The operator reads them too: it has to see that the target is gone.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: countersign-webhook-listed
  labels:
    app.kubernetes.io/name: countersign
    app.kubernetes.io/part-of: countersign
    app.kubernetes.io/instance: countersign
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: kubectl
    helm.sh/chart: countersign-0.1.0
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: countersign-webhook-listed}
subjects:
- {kind: ServiceAccount, name: countersign-webhook, namespace: countersign}
- {kind: ServiceAccount, name: countersign-operator, namespace: countersign}
---
# The webhook adds entries to the history, and reads none of its Secrets. It reads an entry when people ask to discard it.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: countersign-history-webhook
  namespace: countersign-history
  labels:
    app.kubernetes.io/name: countersign
    app.kubernetes.io/part-of: countersign
    app.kubernetes.io/instance: countersign
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: kubectl
    helm.sh/chart: countersign-0.1.0
rules:
- apiGroups: [""]
  resources: [configmaps]
  verbs: [get, create]
# The evidence of when deletions were recorded.
- {apiGroups: [""], resources: [configmaps], resourceNames: [coverage], verbs: [update]}
# What it has answered to agents' recent Helm uninstallations.
- {apiGroups: [""], resources: [configmaps], resourceNames: [uninstallations], verbs: [patch]}
- apiGroups: [""]
  resources: [secrets]
  verbs: [create]
---
# The operator evicts entries. It reads no Secret either, but could, because the answer to a deletion can contain the object.
# It creates Secrets for its trial write, and for the copies of deleted webhook configurations and admission policies.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: countersign-history-operator
  namespace: countersign-history
  labels:
    app.kubernetes.io/name: countersign
    app.kubernetes.io/part-of: countersign
    app.kubernetes.io/instance: countersign
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: kubectl
    helm.sh/chart: countersign-0.1.0
rules:
- apiGroups: [""]
  resources: [configmaps]
  verbs: [get, list, watch, create, patch, delete]
- {apiGroups: [""], resources: [configmaps], resourceNames: [coverage], verbs: [update]}
- apiGroups: [""]
  resources: [secrets]
  verbs: [create, delete]
---
# The webhook reads the record of a deletion when people ask to discard it.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: countersign-history-records
  namespace: countersign
  labels:
    app.kubernetes.io/name: countersign
    app.kubernetes.io/part-of: countersign
    app.kubernetes.io/instance: countersign
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: kubectl
    helm.sh/chart: countersign-0.1.0
rules:
- apiGroups: [""]
  resources: [configmaps]
  verbs: [get]
---
# The operator's Lease, the webhook's certificate, its certificate authority, and the addresses that have been notified. No other process
# reads the last two. RBAC cannot limit `create` by name.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: countersign-operator
  namespace: countersign
  labels:
    app.kubernetes.io/name: countersign
    app.kubernetes.io/part-of: countersign
    app.kubernetes.io/instance: countersign
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: kubectl
    helm.sh/chart: countersign-0.1.0
rules:
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [create]
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  resourceNames: [countersign-operator]
  verbs: [get, update]
- apiGroups: [""]
  resources: [secrets]
  verbs: [create]
- apiGroups: [""]
  resources: [secrets]
  resourceNames: [countersign-webhook-tls, countersign-webhook-ca, countersign-notified]
  verbs: [get, update]
# The retention records, which are named after their change requests.
- apiGroups: [""]
  resources: [configmaps]
  verbs: [get, list, watch, create, patch, delete]
---
# Reads the records of retained deletions, or the history's entries, of all namespaces. It reads no Secret.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: countersign-history-reader
  namespace: countersign
  labels:
    app.kubernetes.io/name: countersign
    app.kubernetes.io/part-of: countersign
    app.kubernetes.io/instance: countersign
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: kubectl
    helm.sh/chart: countersign-0.1.0
rules:
- {apiGroups: [""], resources: [configmaps], verbs: [get, list]}
---
# Reads the records of retained deletions, or the history's entries, of all namespaces. It reads no Secret.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: countersign-history-reader
  namespace: countersign-history
  labels:
    app.kubernetes.io/name: countersign
    app.kubernetes.io/part-of: countersign
    app.kubernetes.io/instance: countersign
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: kubectl
    helm.sh/chart: countersign-0.1.0
rules:
- {apiGroups: [""], resources: [configmaps], verbs: [get, list]}
---
# Its certificate, and no other Secret.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: countersign-webhook
  namespace: countersign
  labels:
    app.kubernetes.io/name: countersign
    app.kubernetes.io/part-of: countersign
    app.kubernetes.io/instance: countersign
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: kubectl
    helm.sh/chart: countersign-0.1.0
rules:
- apiGroups: [""]
  resources: [secrets]
  resourceNames: [countersign-webhook-tls]
  verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: countersign-history-webhook
  namespace: countersign-history
  labels:
    app.kubernetes.io/name: countersign
    app.kubernetes.io/part-of: countersign
    app.kubernetes.io/instance: countersign
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: kubectl
    helm.sh/chart: countersign-0.1.0
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: countersign-history-webhook}
subjects:
- {kind: ServiceAccount, name: countersign-webhook, namespace: countersign}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: countersign-history-operator
  namespace: countersign-history
  labels:
    app.kubernetes.io/name: countersign
    app.kubernetes.io/part-of: countersign
    app.kubernetes.io/instance: countersign
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: kubectl
    helm.sh/chart: countersign-0.1.0
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: countersign-history-operator}
subjects:
- {kind: ServiceAccount, name: countersign-operator, namespace: countersign}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: countersign-history-records
  namespace: countersign
  labels:
    app.kubernetes.io/name: countersign
    app.kubernetes.io/part-of: countersign
    app.kubernetes.io/instance: countersign
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: kubectl
    helm.sh/chart: countersign-0.1.0
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: countersign-history-records}
subjects:
- {kind: ServiceAccount, name: countersign-webhook, namespace: countersign}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: countersign-operator
  namespace: countersign
  labels:
    app.kubernetes.io/name: countersign
    app.kubernetes.io/part-of: countersign
    app.kubernetes.io/instance: countersign
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: kubectl
    helm.sh/chart: countersign-0.1.0
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: countersign-operator}
subjects:
- {kind: ServiceAccount, name: countersign-operator, namespace: countersign}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: countersign-webhook
  namespace: countersign
  labels:
    app.kubernetes.io/name: countersign
    app.kubernetes.io/part-of: countersign
    app.kubernetes.io/instance: countersign
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: kubectl
    helm.sh/chart: countersign-0.1.0
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: countersign-webhook}
subjects:
- {kind: ServiceAccount, name: countersign-webhook, namespace: countersign}
---
apiVersion: v1
kind: Service
metadata:
  name: countersign-webhook
  namespace: countersign
  labels:
    app.kubernetes.io/name: countersign
    app.kubernetes.io/part-of: countersign
    app.kubernetes.io/instance: countersign
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: kubectl
    helm.sh/chart: countersign-0.1.0
    app.kubernetes.io/component: webhook
spec:
  type: ClusterIP
  selector:
    app.kubernetes.io/name: countersign
    app.kubernetes.io/component: webhook
  ports:
  - {name: https, port: 443, targetPort: https, protocol: TCP, appProtocol: https}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: countersign-operator
  namespace: countersign
  labels:
    app.kubernetes.io/name: countersign
    app.kubernetes.io/part-of: countersign
    app.kubernetes.io/instance: countersign
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: kubectl
    helm.sh/chart: countersign-0.1.0
    app.kubernetes.io/component: operator
spec:
  replicas: 2
  revisionHistoryLimit: 3
  selector:
    matchLabels:
      app.kubernetes.io/name: countersign
      app.kubernetes.io/component: operator
  strategy:
    type: RollingUpdate
    # A new replica is ready before an old one stops, because protected requests are denied whenever no webhook answers.
    rollingUpdate: {maxUnavailable: 0, maxSurge: 1}
  template:
    metadata:
      labels:
        app.kubernetes.io/instance: countersign
        app.kubernetes.io/managed-by: kubectl
        app.kubernetes.io/name: countersign
        app.kubernetes.io/part-of: countersign
        app.kubernetes.io/version: 0.1.0
        helm.sh/chart: countersign-0.1.0
        istio.io/dataplane-mode: none
        sidecar.istio.io/inject: "false"
        app.kubernetes.io/component: operator
      annotations:
        linkerd.io/inject: disabled
    spec:
      serviceAccountName: countersign-operator
      automountServiceAccountToken: true
      enableServiceLinks: false
      # Longer than the process needs to drain its connections after SIGTERM, so no preStop hook is needed.
      terminationGracePeriodSeconds: 30
      priorityClassName: system-cluster-critical
      # The image sets the user. OpenShift assigns another one, and denies pods that specify their own.
      securityContext:
        runAsNonRoot: true
        seccompProfile: {type: RuntimeDefault}
      containers:
      - name: operator
        image: "registry.example.com/countersign:0.1.0"
        imagePullPolicy: IfNotPresent
        args: [operator]
        env:
        - name: COUNTERSIGN_CLUSTER_NAME
          value: ""
        - name: COUNTERSIGN_NAMESPACE
          valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
        - name: COUNTERSIGN_REPLICA
          valueFrom: {fieldRef: {fieldPath: metadata.name}}
        - name: COUNTERSIGN_REQUEST_TTL
          value: "24h"
        - name: COUNTERSIGN_COOL_OFF
          value: "1h"
        - name: COUNTERSIGN_KEEP_ENDED
          value: "7d"
        - name: COUNTERSIGN_MAX_OPEN_REQUESTS
          value: "100"
        - name: COUNTERSIGN_OWN_CERTIFICATE
          value: "true"
        - name: COUNTERSIGN_STALE_AFTER
          value: "60s"
        - name: COUNTERSIGN_NAMESPACE_OWNERS
          value: ""
        - name: COUNTERSIGN_DELETION_TRIGGERS
          value: "[]"
        - name: COUNTERSIGN_UNLABELLED_KINDS
          value: ""
        - name: COUNTERSIGN_EXEMPT_FINALIZERS
          value: ""
        - name: COUNTERSIGN_PROFILE
          value: "hardened"
        - name: COUNTERSIGN_AUTHORIZER
          value: "false"
        - name: COUNTERSIGN_AUTHORIZER_FOLDER
          value: "/etc/kubernetes/countersign"
        - name: COUNTERSIGN_POLICY_JAIL
          value: "true"
        - name: COUNTERSIGN_SPLIT_WEBHOOKS
          value: "false"
        - name: COUNTERSIGN_LOCKDOWN_AFTER_TAMPERING
          value: "false"
        - name: COUNTERSIGN_GLASS_AHEAD
          value: "5m"
        - name: COUNTERSIGN_HISTORY
          value: "true"
        - name: COUNTERSIGN_HISTORY_FAILURE_POLICY
          value: "Ignore"
        - name: COUNTERSIGN_HISTORY_MIB
          value: "128"
        - name: COUNTERSIGN_HISTORY_MAX_ENTRIES
          value: "20000"
        - name: COUNTERSIGN_HISTORY_SECRETS
          value: "true"
        - name: COUNTERSIGN_STORED_LOG
          value: "true"
        - name: COUNTERSIGN_STORED_LOG_MIB
          value: "16"
        - name: COUNTERSIGN_LOG_LEVEL
          value: "info"
        # The family of this address tells the process whether to listen on IPv4 or IPv6.
        - name: COUNTERSIGN_POD_IP
          valueFrom: {fieldRef: {fieldPath: status.podIP}}
        - name: COUNTERSIGN_LISTEN
          value: "*:8080"
        ports:
        - {name: http, containerPort: 8080, protocol: TCP}
        # The process has two minutes to start. A replica is ready once it has a certificate and has filled its caches. Liveness needs
        # neither, nor the API server, because a restart would not help during its outage.
        startupProbe:
          httpGet: {path: /livez, port: http, scheme: HTTP}
          periodSeconds: 1
          timeoutSeconds: 5
          failureThreshold: 120
        readinessProbe:
          httpGet: {path: /readyz, port: http, scheme: HTTP}
          periodSeconds: 2
          timeoutSeconds: 2
          failureThreshold: 2
        livenessProbe:
          httpGet: {path: /livez, port: http, scheme: HTTP}
          periodSeconds: 10
          timeoutSeconds: 5
          failureThreshold: 3
          # A process that hangs cannot drain its connections, so it is killed after this time, and not after the pod's grace period.
          terminationGracePeriodSeconds: 5
        resources:
          limits:
            memory: 256Mi
          requests:
            cpu: 50m
            memory: 96Mi
        volumeMounts:
        - {name: notifications, mountPath: /etc/countersign/notifications, readOnly: true}
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities: {drop: [ALL]}
      # The addresses for notifications. None are sent until you create the Secret (docs/administration/notify-reviewers.md).
      volumes:
      - name: notifications
        secret: {secretName: countersign-notifications, optional: true}
      # Spreads pods over zones and nodes, but never blocks scheduling. Each rollout is counted separately, so that old pods do not skew it.
      topologySpreadConstraints:
      - maxSkew: 1
        topologyKey: topology.kubernetes.io/zone
        whenUnsatisfiable: ScheduleAnyway
        matchLabelKeys: [pod-template-hash]
        labelSelector:
          matchLabels:
            app.kubernetes.io/name: countersign
            app.kubernetes.io/component: operator
      - maxSkew: 1
        topologyKey: kubernetes.io/hostname
        whenUnsatisfiable: ScheduleAnyway
        matchLabelKeys: [pod-template-hash]
        labelSelector:
          matchLabels:
            app.kubernetes.io/name: countersign
            app.kubernetes.io/component: operator
      nodeSelector:
        kubernetes.io/os: linux
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - podAffinityTerm:
              labelSelector:
                matchLabels:
                  app.kubernetes.io/component: operator
                  app.kubernetes.io/name: countersign
              topologyKey: kubernetes.io/hostname
            weight: 100
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: countersign-webhook
  namespace: countersign
  labels:
    app.kubernetes.io/name: countersign
    app.kubernetes.io/part-of: countersign
    app.kubernetes.io/instance: countersign
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: kubectl
    helm.sh/chart: countersign-0.1.0
    app.kubernetes.io/component: webhook
spec:
  replicas: 2
  revisionHistoryLimit: 3
  selector:
    matchLabels:
      app.kubernetes.io/name: countersign
      app.kubernetes.io/component: webhook
  strategy:
    type: RollingUpdate
    # A new replica is ready before an old one stops, because protected requests are denied whenever no webhook answers.
    rollingUpdate: {maxUnavailable: 0, maxSurge: 1}
  template:
    metadata:
      labels:
        app.kubernetes.io/instance: countersign
        app.kubernetes.io/managed-by: kubectl
        app.kubernetes.io/name: countersign
        app.kubernetes.io/part-of: countersign
        app.kubernetes.io/version: 0.1.0
        helm.sh/chart: countersign-0.1.0
        istio.io/dataplane-mode: none
        sidecar.istio.io/inject: "false"
        app.kubernetes.io/component: webhook
      annotations:
        linkerd.io/inject: disabled
    spec:
      serviceAccountName: countersign-webhook
      automountServiceAccountToken: true
      enableServiceLinks: false
      # Longer than the process needs to drain its connections after SIGTERM, so no preStop hook is needed.
      terminationGracePeriodSeconds: 30
      priorityClassName: system-cluster-critical
      # The image sets the user. OpenShift assigns another one, and denies pods that specify their own.
      securityContext:
        runAsNonRoot: true
        seccompProfile: {type: RuntimeDefault}
      containers:
      - name: webhook
        image: "registry.example.com/countersign:0.1.0"
        imagePullPolicy: IfNotPresent
        args: [webhook]
        env:
        - name: COUNTERSIGN_CLUSTER_NAME
          value: ""
        - name: COUNTERSIGN_NAMESPACE
          valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
        - name: COUNTERSIGN_REPLICA
          valueFrom: {fieldRef: {fieldPath: metadata.name}}
        - name: COUNTERSIGN_REQUEST_TTL
          value: "24h"
        - name: COUNTERSIGN_COOL_OFF
          value: "1h"
        - name: COUNTERSIGN_KEEP_ENDED
          value: "7d"
        - name: COUNTERSIGN_MAX_OPEN_REQUESTS
          value: "100"
        - name: COUNTERSIGN_OWN_CERTIFICATE
          value: "true"
        - name: COUNTERSIGN_STALE_AFTER
          value: "60s"
        - name: COUNTERSIGN_NAMESPACE_OWNERS
          value: ""
        - name: COUNTERSIGN_DELETION_TRIGGERS
          value: "[]"
        - name: COUNTERSIGN_UNLABELLED_KINDS
          value: ""
        - name: COUNTERSIGN_EXEMPT_FINALIZERS
          value: ""
        - name: COUNTERSIGN_PROFILE
          value: "hardened"
        - name: COUNTERSIGN_AUTHORIZER
          value: "false"
        - name: COUNTERSIGN_AUTHORIZER_FOLDER
          value: "/etc/kubernetes/countersign"
        - name: COUNTERSIGN_POLICY_JAIL
          value: "true"
        - name: COUNTERSIGN_SPLIT_WEBHOOKS
          value: "false"
        - name: COUNTERSIGN_LOCKDOWN_AFTER_TAMPERING
          value: "false"
        - name: COUNTERSIGN_GLASS_AHEAD
          value: "5m"
        - name: COUNTERSIGN_HISTORY
          value: "true"
        - name: COUNTERSIGN_HISTORY_FAILURE_POLICY
          value: "Ignore"
        - name: COUNTERSIGN_HISTORY_MIB
          value: "128"
        - name: COUNTERSIGN_HISTORY_MAX_ENTRIES
          value: "20000"
        - name: COUNTERSIGN_HISTORY_SECRETS
          value: "true"
        - name: COUNTERSIGN_STORED_LOG
          value: "true"
        - name: COUNTERSIGN_STORED_LOG_MIB
          value: "16"
        - name: COUNTERSIGN_LOG_LEVEL
          value: "info"
        # The family of this address tells the process whether to listen on IPv4 or IPv6.
        - name: COUNTERSIGN_POD_IP
          valueFrom: {fieldRef: {fieldPath: status.podIP}}
        - name: COUNTERSIGN_LISTEN
          value: "*:8443"
        ports:
        - {name: https, containerPort: 8443, protocol: TCP}
        # The process has two minutes to start. A replica is ready once it has a certificate and has filled its caches. Liveness needs
        # neither, nor the API server, because a restart would not help during its outage.
        startupProbe:
          httpGet: {path: /livez, port: https, scheme: HTTPS}
          periodSeconds: 1
          timeoutSeconds: 5
          failureThreshold: 120
        readinessProbe:
          httpGet: {path: /readyz, port: https, scheme: HTTPS}
          periodSeconds: 2
          timeoutSeconds: 2
          failureThreshold: 2
        livenessProbe:
          httpGet: {path: /livez, port: https, scheme: HTTPS}
          periodSeconds: 10
          timeoutSeconds: 5
          failureThreshold: 3
          # A process that hangs cannot drain its connections, so it is killed after this time, and not after the pod's grace period.
          terminationGracePeriodSeconds: 5
        resources:
          limits:
            memory: 256Mi
          requests:
            cpu: 100m
            memory: 96Mi
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities: {drop: [ALL]}
      # Spreads pods over zones and nodes, but never blocks scheduling. Each rollout is counted separately, so that old pods do not skew it.
      topologySpreadConstraints:
      - maxSkew: 1
        topologyKey: topology.kubernetes.io/zone
        whenUnsatisfiable: ScheduleAnyway
        matchLabelKeys: [pod-template-hash]
        labelSelector:
          matchLabels:
            app.kubernetes.io/name: countersign
            app.kubernetes.io/component: webhook
      - maxSkew: 1
        topologyKey: kubernetes.io/hostname
        whenUnsatisfiable: ScheduleAnyway
        matchLabelKeys: [pod-template-hash]
        labelSelector:
          matchLabels:
            app.kubernetes.io/name: countersign
            app.kubernetes.io/component: webhook
      nodeSelector:
        kubernetes.io/os: linux
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - podAffinityTerm:
              labelSelector:
                matchLabels:
                  app.kubernetes.io/component: webhook
                  app.kubernetes.io/name: countersign
              topologyKey: kubernetes.io/hostname
            weight: 100
---
apiVersion: kube-countersign.dev/v1alpha1
kind: ProtectedEnvironment
metadata:
  name: default
  labels:
    app.kubernetes.io/name: countersign
    app.kubernetes.io/part-of: countersign
    app.kubernetes.io/instance: countersign
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: kubectl
    helm.sh/chart: countersign-0.1.0
spec:
  namespaces:
    selector:
      {}
    exclude:
      []
  protectFrom: Agents
  except:
    []
  ownWork: "24h"
  retainVolumes: Always
  recordDeletions: Always
  mode: Enforce
  approvals:
    hardwareKeysOnly: false
    required: 1
    teams: []
    useWithin: 1h
  resources:
    []
