# The webhook reads the objects that its decisions depend on, creates ChangeRequests, and stores its log. It deletes nothing.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: countersign-webhook
  labels:
    {{- include "countersign.labels" . | nindent 4 }}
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
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: countersign-webhook
  labels:
    {{- include "countersign.labels" . | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: countersign-webhook}
subjects:
- {kind: ServiceAccount, name: countersign-webhook, namespace: {{ .Release.Namespace }}}
---
# Its certificate, and no other Secret.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: countersign-webhook
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "countersign.labels" . | nindent 4 }}
rules:
- apiGroups: [""]
  resources: [secrets]
  resourceNames: [countersign-webhook-tls]
  verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: countersign-webhook
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "countersign.labels" . | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: countersign-webhook}
subjects:
- {kind: ServiceAccount, name: countersign-webhook, namespace: {{ .Release.Namespace }}}
---
# For the kinds that environments list under `resources`, add a ClusterRole with `get` on them and the label below. Kubernetes aggregates
# those into this role. It has no rules here, so that an upgrade does not conflict with the aggregated ones.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: countersign-webhook-listed
  labels:
    {{- include "countersign.labels" . | nindent 4 }}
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
    {{- include "countersign.labels" . | nindent 4 }}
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
# The operator reads them too: it has to see that the target is gone.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: countersign-webhook-listed
  labels:
    {{- include "countersign.labels" . | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: countersign-webhook-listed}
subjects:
- {kind: ServiceAccount, name: countersign-webhook, namespace: {{ .Release.Namespace }}}
- {kind: ServiceAccount, name: countersign-operator, namespace: {{ .Release.Namespace }}}
