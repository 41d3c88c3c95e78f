# Generated from controller/countersign by `make generate`. Do not edit.
#
# All webhook configurations, admission policies and bindings that Countersign's operator creates in this cluster:
#
# - Kubernetes 1.36, with no CRDs other than Countersign's.
# - The chart with its default values, in the namespace countersign. The README's two `Always` values are not set.
# - The reviewers alice, bob and carol, and one agent: kubectl countersign add agent kiro --sponsor alice -n payments
#
# Other versions, values, agents, CRDs and RBAC roles give other objects, and an approved deletion adds webhooks for a while.
# CERTIFICATES and UID-OF-… stand for values that differ in each cluster. permissions.md says what each object is for.
#
# This file is only for reading. Everything is nested under one key, so that kubectl rejects it.
admissionObjects:
- apiVersion: admissionregistration.k8s.io/v1
  kind: ValidatingWebhookConfiguration
  metadata:
    name: countersign
    labels:
      app.kubernetes.io/name: countersign
      app.kubernetes.io/managed-by: countersign-operator
      app.kubernetes.io/part-of: kube-countersign.dev
      admissions.enforcer/disabled: 'true'
      remediation.webhook.shoot.gardener.cloud/exclude: 'true'
    ownerReferences:
    - apiVersion: rbac.authorization.k8s.io/v1
      kind: ClusterRole
      name: countersign-operator
      uid: UID-OF-OPERATOR-ROLE
  webhooks:
  - name: agents-0.kube-countersign.dev
    clientConfig:
      service:
        namespace: countersign
        name: countersign-webhook
        path: /validate/nothing-was-changed/countersign-does-not-answer/tell-a-human
        port: 443
      caBundle: CERTIFICATES
    rules:
    - apiGroups: ['']
      apiVersions: ['*']
      operations: [DELETE]
      resources:
      - namespaces
      - nodes
      - persistentvolumeclaims
      - persistentvolumes
      - services
      scope: '*'
    - apiGroups: [acid.zalan.do]
      apiVersions: ['*']
      operations: [DELETE]
      resources: [postgresqls]
      scope: '*'
    - apiGroups: [apiextensions.k8s.io]
      apiVersions: ['*']
      operations: [DELETE]
      resources: [customresourcedefinitions]
      scope: '*'
    - apiGroups: [apps]
      apiVersions: ['*']
      operations: [DELETE]
      resources: [daemonsets, deployments, statefulsets]
      scope: '*'
    - apiGroups: [argoproj.io]
      apiVersions: ['*']
      operations: [DELETE]
      resources: [applications, applicationsets]
      scope: '*'
    - apiGroups: [batch]
      apiVersions: ['*']
      operations: [DELETE]
      resources: [cronjobs]
      scope: '*'
    - apiGroups: [capsule.clastix.io]
      apiVersions: ['*']
      operations: [DELETE]
      resources: [tenants]
      scope: '*'
    - apiGroups: [cassandra.datastax.com]
      apiVersions: ['*']
      operations: [DELETE]
      resources: [cassandradatacenters]
      scope: '*'
    - apiGroups: [ceph.rook.io]
      apiVersions: ['*']
      operations: [DELETE]
      resources:
      - cephblockpools
      - cephclusters
      - cephfilesystems
      - cephobjectstores
      scope: '*'
    - apiGroups: [clickhouse.altinity.com]
      apiVersions: ['*']
      operations: [DELETE]
      resources: [clickhouseinstallations]
      scope: '*'
    - apiGroups: [cluster.x-k8s.io]
      apiVersions: ['*']
      operations: [DELETE]
      resources: [clusters]
      scope: '*'
    - apiGroups: [core.pingcap.com]
      apiVersions: ['*']
      operations: [DELETE]
      resources: [clusters]
      scope: '*'
    - apiGroups: [databases.spotahome.com]
      apiVersions: ['*']
      operations: [DELETE]
      resources: [redisfailovers]
      scope: '*'
    - apiGroups: [elasticsearch.k8s.elastic.co]
      apiVersions: ['*']
      operations: [DELETE]
      resources: [elasticsearches]
      scope: '*'
    - apiGroups: [gateway.networking.k8s.io]
      apiVersions: ['*']
      operations: [DELETE]
      resources:
      - gateways
      - grpcroutes
      - httproutes
      - tcproutes
      - tlsroutes
      - udproutes
      scope: '*'
    - apiGroups: [helm.toolkit.fluxcd.io]
      apiVersions: ['*']
      operations: [DELETE]
      resources: [helmreleases]
      scope: '*'
    - apiGroups: [k8s.mariadb.com]
      apiVersions: ['*']
      operations: [DELETE]
      resources: [databases, mariadbs]
      scope: '*'
    - apiGroups: [k8ssandra.io]
      apiVersions: ['*']
      operations: [DELETE]
      resources: [k8ssandraclusters]
      scope: '*'
    - apiGroups: [kafka.strimzi.io]
      apiVersions: ['*']
      operations: [DELETE]
      resources: [kafkanodepools, kafkas, kafkatopics]
      scope: '*'
    - apiGroups: [kube-countersign.dev]
      apiVersions: ['*']
      operations: [DELETE]
      resources: [agentidentities, protectedenvironments, reviewers]
      scope: '*'
    - apiGroups: [kubeflow.org]
      apiVersions: ['*']
      operations: [DELETE]
      resources: [profiles]
      scope: '*'
    - apiGroups: [kustomize.toolkit.fluxcd.io]
      apiVersions: ['*']
      operations: [DELETE]
      resources: [kustomizations]
      scope: '*'
    - apiGroups: [longhorn.io]
      apiVersions: ['*']
      operations: [DELETE]
      resources: [volumes]
      scope: '*'
    - apiGroups: [management.cattle.io]
      apiVersions: ['*']
      operations: [DELETE]
      resources: [clusters, projects]
      scope: '*'
    - apiGroups: [minio.min.io]
      apiVersions: ['*']
      operations: [DELETE]
      resources: [tenants]
      scope: '*'
    - apiGroups: [mongodbcommunity.mongodb.com]
      apiVersions: ['*']
      operations: [DELETE]
      resources: [mongodbcommunity]
      scope: '*'
    - apiGroups: [mysql.oracle.com]
      apiVersions: ['*']
      operations: [DELETE]
      resources: [innodbclusters]
      scope: '*'
    - apiGroups: [networking.k8s.io]
      apiVersions: ['*']
      operations: [DELETE]
      resources: [ingressclasses, ingresses]
      scope: '*'
    - apiGroups: [node.k8s.io]
      apiVersions: ['*']
      operations: [DELETE]
      resources: [runtimeclasses]
      scope: '*'
    - apiGroups: [objectbucket.io]
      apiVersions: ['*']
      operations: [DELETE]
      resources: [objectbucketclaims]
      scope: '*'
    - apiGroups: [opensearch.opster.io]
      apiVersions: ['*']
      operations: [DELETE]
      resources: [opensearchclusters]
      scope: '*'
    - apiGroups: [opensearch.org]
      apiVersions: ['*']
      operations: [DELETE]
      resources: [opensearchclusters]
      scope: '*'
    - apiGroups: [pgv2.percona.com]
      apiVersions: ['*']
      operations: [DELETE]
      resources: [perconapgclusters]
      scope: '*'
    - apiGroups: [pingcap.com]
      apiVersions: ['*']
      operations: [DELETE]
      resources: [tidbclusters]
      scope: '*'
    - apiGroups: [planetscale.com]
      apiVersions: ['*']
      operations: [DELETE]
      resources: [vitessclusters]
      scope: '*'
    - apiGroups: [postgres-operator.crunchydata.com]
      apiVersions: ['*']
      operations: [DELETE]
      resources: [postgresclusters]
      scope: '*'
    - apiGroups: [postgresql.cnpg.io]
      apiVersions: ['*']
      operations: [DELETE]
      resources: [clusters]
      scope: '*'
    - apiGroups: [provisioning.cattle.io]
      apiVersions: ['*']
      operations: [DELETE]
      resources: [clusters]
      scope: '*'
    - apiGroups: [psmdb.percona.com]
      apiVersions: ['*']
      operations: [DELETE]
      resources: [perconaservermongodbs]
      scope: '*'
    - apiGroups: [pxc.percona.com]
      apiVersions: ['*']
      operations: [DELETE]
      resources: [perconaxtradbclusters]
      scope: '*'
    - apiGroups: [rabbitmq.com]
      apiVersions: ['*']
      operations: [DELETE]
      resources: [queues, rabbitmqclusters, superstreams]
      scope: '*'
    - apiGroups: [redis.redis.opstreelabs.in]
      apiVersions: ['*']
      operations: [DELETE]
      resources: [redis, redisclusters, redisreplications]
      scope: '*'
    - apiGroups: [resource.k8s.io]
      apiVersions: ['*']
      operations: [DELETE]
      resources: [deviceclasses]
      scope: '*'
    - apiGroups: [scheduling.k8s.io]
      apiVersions: ['*']
      operations: [DELETE]
      resources: [priorityclasses]
      scope: '*'
    - apiGroups: [scylla.scylladb.com]
      apiVersions: ['*']
      operations: [DELETE]
      resources: [scyllaclusters]
      scope: '*'
    - apiGroups: [storage.k8s.io]
      apiVersions: ['*']
      operations: [DELETE]
      resources: [storageclasses, volumeattributesclasses]
      scope: '*'
    - apiGroups: [apps]
      apiVersions: ['*']
      operations: [UPDATE]
      resources: [statefulsets/scale]
      scope: '*'
    failurePolicy: Fail
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    sideEffects: NoneOnDryRun
    timeoutSeconds: 10
    admissionReviewVersions: [v1]
    matchConditions:
    - name: an-agent
      expression: >-
        (request.userInfo.?username.orValue("").startsWith("system:serviceaccount:")
        && request.userInfo.?username.orValue("").split(":")[2] in ["agents"])
    - name: a-change-that-matters
      expression: >-
        request.operation == "DELETE"
        && (!(false)
        || request.?options.propagationPolicy.orValue("") != "Orphan"
        && (oldObject.?spec.persistentVolumeClaimRetentionPolicy.whenDeleted.orValue("") == "Delete"
        || oldObject.metadata.?uid.orValue("") in []))
        || request.?subResource.orValue("") == "scale"
        && object.?spec.replicas.orValue(0) < oldObject.?spec.replicas.orValue(0)
        || (request.operation == "UPDATE"
        && (false))
  - name: agents-claims.kube-countersign.dev
    clientConfig:
      service:
        namespace: countersign
        name: countersign-webhook
        path: /validate/nothing-was-changed/countersign-does-not-answer/tell-a-human
        port: 443
      caBundle: CERTIFICATES
    rules:
    - apiGroups: [apps]
      apiVersions: ['*']
      operations: [CREATE]
      resources: [statefulsets]
      scope: '*'
    - apiGroups: [autoscaling]
      apiVersions: ['*']
      operations: [CREATE, UPDATE]
      resources: [horizontalpodautoscalers]
      scope: '*'
    - apiGroups: [keda.sh]
      apiVersions: ['*']
      operations: [CREATE, UPDATE]
      resources: [scaledobjects]
      scope: '*'
    - apiGroups: ['']
      apiVersions: ['*']
      operations: [UPDATE]
      resources: [services]
      scope: '*'
    - apiGroups: [apps]
      apiVersions: ['*']
      operations: [UPDATE]
      resources: [deployments, statefulsets]
      scope: '*'
    failurePolicy: Fail
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    sideEffects: NoneOnDryRun
    timeoutSeconds: 10
    admissionReviewVersions: [v1]
    matchConditions:
    - name: an-agent
      expression: >-
        (request.userInfo.?username.orValue("").startsWith("system:serviceaccount:")
        && request.userInfo.?username.orValue("").split(":")[2] in ["agents"])
    - name: may-stop-or-drop-claims
      expression: >-
        request.operation == "CREATE"
        && (object.?spec.persistentVolumeClaimRetentionPolicy.whenDeleted.orValue("Retain") != "Retain"
        || object.?spec.persistentVolumeClaimRetentionPolicy.whenScaled.orValue("Retain") != "Retain")
        || object.?spec.scaleTargetRef.kind.orValue("").lowerAscii() == "statefulset"
        && (oldObject == null
        || object.spec != oldObject.spec
        || object.metadata.?annotations != oldObject.metadata.?annotations)
        || ((request.operation == "UPDATE"
        && request.resource.group == "apps"
        && object.?spec.replicas.orValue(request.?subResource.orValue("") == "scale" ? 0 : 1) == 0
        && oldObject.?spec.replicas.orValue(request.?subResource.orValue("") == "scale" ? 0 : 1) > 0)
        || request.operation == "UPDATE"
        && request.resource.group == ""
        && request.resource.resource == "services"
        && request.?subResource.orValue("") == ""
        && oldObject.?spec.type.orValue("") == "LoadBalancer"
        && oldObject.?status.loadBalancer.ingress.orValue([]).size() > 0
        && object.?spec.type.orValue("") != "LoadBalancer")
  - name: agents-scaling.kube-countersign.dev
    clientConfig:
      service:
        namespace: countersign
        name: countersign-webhook
        path: /validate/nothing-was-changed/countersign-does-not-answer/tell-a-human
        port: 443
      caBundle: CERTIFICATES
    rules:
    - apiGroups: [apps]
      apiVersions: ['*']
      operations: [UPDATE]
      resources: [deployments/scale]
      scope: '*'
    failurePolicy: Fail
    matchPolicy: Equivalent
    namespaceSelector:
      matchExpressions:
      - key: kubernetes.io/metadata.name
        operator: NotIn
        values: [kube-system]
    objectSelector: {}
    sideEffects: NoneOnDryRun
    timeoutSeconds: 10
    admissionReviewVersions: [v1]
    matchConditions:
    - name: an-agent
      expression: >-
        (request.userInfo.?username.orValue("").startsWith("system:serviceaccount:")
        && request.userInfo.?username.orValue("").split(":")[2] in ["agents"])
    - name: stops-it
      expression: >-
        request.operation == "UPDATE"
        && request.resource.group == "apps"
        && object.?spec.replicas.orValue(request.?subResource.orValue("") == "scale" ? 0 : 1) == 0
        && oldObject.?spec.replicas.orValue(request.?subResource.orValue("") == "scale" ? 0 : 1) > 0
  - name: agents-scaling-system.kube-countersign.dev
    clientConfig:
      service:
        namespace: countersign
        name: countersign-webhook
        path: /validate/nothing-was-changed/countersign-does-not-answer/tell-a-human
        port: 443
      caBundle: CERTIFICATES
    rules:
    - apiGroups: [apps]
      apiVersions: ['*']
      operations: [UPDATE]
      resources: [deployments/scale]
      scope: '*'
    failurePolicy: Ignore
    matchPolicy: Equivalent
    namespaceSelector:
      matchExpressions:
      - key: kubernetes.io/metadata.name
        operator: In
        values: [kube-system]
    objectSelector: {}
    sideEffects: NoneOnDryRun
    timeoutSeconds: 3
    admissionReviewVersions: [v1]
    matchConditions:
    - name: an-agent
      expression: >-
        (request.userInfo.?username.orValue("").startsWith("system:serviceaccount:")
        && request.userInfo.?username.orValue("").split(":")[2] in ["agents"])
    - name: stops-it
      expression: >-
        request.operation == "UPDATE"
        && request.resource.group == "apps"
        && object.?spec.replicas.orValue(request.?subResource.orValue("") == "scale" ? 0 : 1) == 0
        && oldObject.?spec.replicas.orValue(request.?subResource.orValue("") == "scale" ? 0 : 1) > 0
  - name: agents-pods.kube-countersign.dev
    clientConfig:
      service:
        namespace: countersign
        name: countersign-webhook
        path: /rules/nothing-was-changed/countersign-does-not-answer/tell-a-human
        port: 443
      caBundle: CERTIFICATES
    rules:
    - apiGroups: ['']
      apiVersions: ['*']
      operations: [CONNECT]
      resources: [pods/attach, pods/exec]
      scope: '*'
    failurePolicy: Fail
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    sideEffects: NoneOnDryRun
    timeoutSeconds: 10
    admissionReviewVersions: [v1]
    matchConditions:
    - name: an-agent
      expression: >-
        (request.userInfo.?username.orValue("").startsWith("system:serviceaccount:")
        && request.userInfo.?username.orValue("").split(":")[2] in ["agents"])
  - name: agents-data.kube-countersign.dev
    clientConfig:
      service:
        namespace: countersign
        name: countersign-webhook
        path: /rules/nothing-was-changed/countersign-does-not-answer/tell-a-human
        port: 443
      caBundle: CERTIFICATES
    rules:
    - apiGroups: ['']
      apiVersions: ['*']
      operations: [UPDATE]
      resources:
      - namespaces/finalize
      - namespaces/status
      - persistentvolumeclaims/status
      - persistentvolumes/status
      - pods/ephemeralcontainers
      - services/status
      scope: '*'
    - apiGroups: ['']
      apiVersions: ['*']
      operations: [CONNECT]
      resources: [nodes/proxy]
      scope: '*'
    - apiGroups: ['']
      apiVersions: ['*']
      operations: [CREATE, UPDATE]
      resources: [persistentvolumeclaims, persistentvolumes]
      scope: '*'
    - apiGroups:
      - acid.zalan.do
      - argoproj.io
      - capsule.clastix.io
      - cassandra.datastax.com
      - ceph.rook.io
      - clickhouse.altinity.com
      - cluster.x-k8s.io
      - core.pingcap.com
      - databases.spotahome.com
      - elasticsearch.k8s.elastic.co
      - helm.toolkit.fluxcd.io
      - k8s.mariadb.com
      - k8ssandra.io
      - kafka.strimzi.io
      - keda.sh
      - kubeflow.org
      - kustomize.toolkit.fluxcd.io
      - longhorn.io
      - management.cattle.io
      - minio.min.io
      - mongodbcommunity.mongodb.com
      - mysql.oracle.com
      - objectbucket.io
      - opensearch.opster.io
      - opensearch.org
      - pgv2.percona.com
      - pingcap.com
      - planetscale.com
      - postgres-operator.crunchydata.com
      - postgresql.cnpg.io
      - provisioning.cattle.io
      - psmdb.percona.com
      - pxc.percona.com
      - rabbitmq.com
      - redis.redis.opstreelabs.in
      - scylla.scylladb.com
      - serving.knative.dev
      - source.extensions.fluxcd.io
      - source.toolkit.fluxcd.io
      - tekton.dev
      apiVersions: ['*']
      operations: [CREATE, UPDATE]
      resources:
      - applications
      - applicationsets
      - artifactgenerators
      - buckets
      - cassandradatacenters
      - cephblockpools
      - cephclusters
      - cephfilesystems
      - cephobjectstores
      - clickhouseinstallations
      - clusters
      - cronworkflows
      - databases
      - elasticsearches
      - externalartifacts
      - gitrepositories
      - helmcharts
      - helmreleases
      - helmrepositories
      - innodbclusters
      - k8ssandraclusters
      - kafkanodepools
      - kafkas
      - kafkatopics
      - kustomizations
      - mariadbs
      - mongodbcommunity
      - objectbucketclaims
      - ocirepositories
      - opensearchclusters
      - perconapgclusters
      - perconaservermongodbs
      - perconaxtradbclusters
      - pipelineruns
      - postgresclusters
      - postgresqls
      - profiles
      - projects
      - queues
      - rabbitmqclusters
      - redis
      - redisclusters
      - redisfailovers
      - redisreplications
      - rollouts
      - scaledjobs
      - scyllaclusters
      - services
      - superstreams
      - taskruns
      - tenants
      - tidbclusters
      - vitessclusters
      - volumes
      - workflows
      scope: '*'
    - apiGroups: [apiextensions.k8s.io]
      apiVersions: ['*']
      operations: [CREATE, UPDATE]
      resources: [customresourcedefinitions]
      scope: '*'
    - apiGroups: [apiextensions.k8s.io]
      apiVersions: ['*']
      operations: [UPDATE]
      resources: [customresourcedefinitions/status]
      scope: '*'
    - apiGroups: [apps]
      apiVersions: ['*']
      operations: [UPDATE]
      resources: [daemonsets/status, deployments/status, statefulsets/status]
      scope: '*'
    - apiGroups: [batch]
      apiVersions: ['*']
      operations: [UPDATE]
      resources: [cronjobs/status]
      scope: '*'
    - apiGroups: [certificates.k8s.io]
      apiVersions: ['*']
      operations: [CREATE]
      resources: [certificatesigningrequests]
      scope: '*'
    - apiGroups: [certificates.k8s.io]
      apiVersions: ['*']
      operations: [UPDATE]
      resources:
      - certificatesigningrequests/approval
      - certificatesigningrequests/status
      - podcertificaterequests/approval
      - podcertificaterequests/status
      scope: '*'
    - apiGroups: [gateway.networking.k8s.io]
      apiVersions: ['*']
      operations: [CREATE, UPDATE]
      resources:
      - gateways
      - grpcroutes
      - httproutes
      - tcproutes
      - tlsroutes
      - udproutes
      scope: '*'
    - apiGroups: [gateway.networking.k8s.io]
      apiVersions: ['*']
      operations: [UPDATE]
      resources:
      - gateways/status
      - grpcroutes/status
      - httproutes/status
      - tcproutes/status
      - tlsroutes/status
      - udproutes/status
      scope: '*'
    - apiGroups: [groupsnapshot.storage.k8s.io]
      apiVersions: ['*']
      operations: [CREATE, UPDATE]
      resources: [volumegroupsnapshotcontents]
      scope: '*'
    - apiGroups:
      - helm.toolkit.fluxcd.io
      - keda.sh
      - kustomize.toolkit.fluxcd.io
      - source.extensions.fluxcd.io
      - source.toolkit.fluxcd.io
      apiVersions: ['*']
      operations: [UPDATE]
      resources:
      - artifactgenerators/status
      - buckets/status
      - externalartifacts/status
      - gitrepositories/status
      - helmcharts/status
      - helmreleases/status
      - helmrepositories/status
      - kustomizations/status
      - ocirepositories/status
      - scaledobjects
      scope: '*'
    - apiGroups: [networking.k8s.io]
      apiVersions: ['*']
      operations: [UPDATE]
      resources: [ingresses/status]
      scope: '*'
    - apiGroups: [postgresql.cnpg.io]
      apiVersions: ['*']
      operations: [CREATE, DELETE, UPDATE]
      resources: [databases]
      scope: '*'
    - apiGroups: [snapshot.storage.k8s.io]
      apiVersions: ['*']
      operations: [CREATE, UPDATE]
      resources: [volumesnapshotcontents]
      scope: '*'
    - apiGroups: [snapshot.storage.k8s.io]
      apiVersions: ['*']
      operations: [UPDATE]
      resources: [volumesnapshots]
      scope: '*'
    - apiGroups: [sparkoperator.k8s.io]
      apiVersions: ['*']
      operations: [CREATE, UPDATE]
      resources: [sparkapplications]
      scope: '*'
    failurePolicy: Fail
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    sideEffects: NoneOnDryRun
    timeoutSeconds: 10
    admissionReviewVersions: [v1]
    matchConditions:
    - name: an-agent-meets-a-rule
      expression: >-
        ((request.userInfo.?username.orValue("").startsWith("system:serviceaccount:")
        && request.userInfo.?username.orValue("").split(":")[2] in ["agents"]))
        && [request.resource.resource + (has(request.subResource) ? "/" + request.subResource : "")].exists(kind,
        (request.operation in ["CREATE", "UPDATE"]
        && kind in ["applications", "applicationsets", "customresourcedefinitions", "helmreleases", "kustomizations",
        "persistentvolumeclaims", "persistentvolumes"]
        || request.operation in ["UPDATE"]
        && kind in ["cassandradatacenters", "cephblockpools", "cephclusters", "cephfilesystems", "cephobjectstores",
        "clickhouseinstallations", "clusters", "cronworkflows", "databases", "elasticsearches", "gateways", "grpcroutes",
        "httproutes", "innodbclusters", "k8ssandraclusters", "kafkanodepools", "kafkas", "kafkatopics", "mariadbs",
        "mongodbcommunity", "objectbucketclaims", "opensearchclusters", "perconapgclusters", "perconaservermongodbs",
        "perconaxtradbclusters", "pipelineruns", "postgresclusters", "postgresqls", "profiles", "projects", "queues",
        "rabbitmqclusters", "redis", "redisclusters", "redisfailovers", "redisreplications", "rollouts", "scaledjobs",
        "scaledobjects", "scyllaclusters", "services", "sparkapplications", "superstreams", "taskruns", "tcproutes", "tenants",
        "tidbclusters", "tlsroutes", "udproutes", "vitessclusters", "volumegroupsnapshotcontents", "volumes",
        "volumesnapshotcontents", "volumesnapshots", "workflows"]
        && !(request.resource.group + "/" + kind in ["postgresql.cnpg.io/databases"]))
        && object.?metadata.ownerReferences.orValue([]).exists(new, (oldObject == null
        || !(oldObject.?metadata.ownerReferences.orValue([]).exists(old, old.?apiVersion.orValue("") ==
        new.?apiVersion.orValue("")
        && !((!(old.?kind.orValue("") == new.?kind.orValue(""))
        || !(old.?name.orValue("") == new.?name.orValue(""))
        || !(old.?uid.orValue("") == new.?uid.orValue(""))))))))
        || request.operation in ["UPDATE"]
        && kind in ["persistentvolumeclaims"]
        && object.metadata.?managedFields.orValue([]).exists(entry, (entry.?manager.orValue("") in ["k3s",
        "kube-controller-manager", "kubelite"]
        && entry.?fieldsV1[?"f:spec"][?"f:accessModes"].hasValue()))
        && !oldObject.metadata.?managedFields.orValue([]).exists(entry, (entry.?manager.orValue("") in ["k3s",
        "kube-controller-manager", "kubelite"]
        && entry.?fieldsV1[?"f:spec"][?"f:accessModes"].hasValue()))
        || request.operation in ["UPDATE"]
        && kind in ["applications", "applicationsets", "cassandradatacenters", "cephblockpools", "cephclusters",
        "cephfilesystems", "cephobjectstores", "clickhouseinstallations", "clusters", "cronworkflows",
        "customresourcedefinitions", "databases", "elasticsearches", "gateways", "grpcroutes", "helmreleases", "httproutes",
        "innodbclusters", "k8ssandraclusters", "kafkanodepools", "kafkas", "kafkatopics", "kustomizations", "mariadbs",
        "mongodbcommunity", "objectbucketclaims", "opensearchclusters", "perconapgclusters", "perconaservermongodbs",
        "perconaxtradbclusters", "persistentvolumeclaims", "persistentvolumes", "pipelineruns", "postgresclusters",
        "postgresqls", "profiles", "projects", "queues", "rabbitmqclusters", "redis", "redisclusters", "redisfailovers",
        "redisreplications", "rollouts", "scaledjobs", "scaledobjects", "scyllaclusters", "services", "sparkapplications",
        "superstreams", "taskruns", "tcproutes", "tenants", "tidbclusters", "tlsroutes", "udproutes", "vitessclusters",
        "volumegroupsnapshotcontents", "volumes", "volumesnapshotcontents", "volumesnapshots", "workflows"]
        && !(request.resource.group + "/" + kind in ["postgresql.cnpg.io/databases"])
        && oldObject.?metadata.finalizers.orValue([]).exists(old, (old == "orphan"
        || request.resource.resource in ["customresourcedefinitions", "namespaces", "persistentvolumeclaims",
        "persistentvolumes"])
        && !(old in object.?metadata.finalizers.orValue([])))
        || request.operation in ["UPDATE"]
        && kind in ["namespaces/finalize"]
        || request.operation in ["UPDATE"]
        && kind in ["artifactgenerators/status", "buckets/status", "cronjobs/status", "customresourcedefinitions/status",
        "daemonsets/status", "deployments/status", "externalartifacts/status", "gateways/status", "gitrepositories/status",
        "grpcroutes/status", "helmcharts/status", "helmreleases/status", "helmrepositories/status", "httproutes/status",
        "ingresses/status", "kustomizations/status", "namespaces/status", "ocirepositories/status",
        "persistentvolumeclaims/status", "persistentvolumes/status", "services/status", "statefulsets/status",
        "tcproutes/status", "tlsroutes/status", "udproutes/status"]
        && !(request.resource.resource in ["certificatesigningrequests", "podcertificaterequests"])
        || request.operation in ["UPDATE"]
        && kind in ["customresourcedefinitions"]
        && (oldObject.?spec.versions.orValue([]).exists(old, !(object.?spec.versions.orValue([]).exists(new,
        new.?name.orValue("") == old.?name.orValue("")
        && (new.?served.orValue(false)
        || !(old.?served.orValue(false))))))
        || object.?spec.conversion != oldObject.?spec.conversion)
        || request.operation in ["CREATE", "UPDATE"]
        && kind in ["customresourcedefinitions"]
        && object.?spec.names.listKind.hasValue()
        && !(object.?spec.names.listKind.orValue("") == (object.?spec.names.kind.orValue("") + "List"))
        && (oldObject == null
        || object.?spec.names != oldObject.?spec.names)
        || request.operation in ["CREATE", "UPDATE"]
        && kind in ["persistentvolumes"]
        && !(object.?spec.persistentVolumeReclaimPolicy.orValue("Retain") == "Retain")
        && (oldObject == null
        || object.?spec.persistentVolumeReclaimPolicy != oldObject.?spec.persistentVolumeReclaimPolicy)
        || request.operation in ["UPDATE"]
        && kind in ["persistentvolumes"]
        && (object.?spec.claimRef.namespace != oldObject.?spec.claimRef.namespace
        || object.?spec.claimRef.name != oldObject.?spec.claimRef.name
        || object.?spec.claimRef.uid != oldObject.?spec.claimRef.uid)
        && (oldObject.?spec.claimRef.hasValue()
        || !(object.?spec.persistentVolumeReclaimPolicy.orValue("Retain") == "Retain"))
        || request.operation in ["CREATE", "UPDATE"]
        && kind in ["volumegroupsnapshotcontents", "volumesnapshotcontents"]
        && !(object.?spec.deletionPolicy.orValue("Retain") == "Retain")
        && (oldObject == null
        || object.?spec.deletionPolicy != oldObject.?spec.deletionPolicy)
        || request.operation in ["UPDATE"]
        && kind in ["pods/ephemeralcontainers"]
        && ["alpha.cnpg.io/unrecoverable", "strimzi.io/delete-pod-and-pvc"].exists(key, !((request.resource.resource == "pods" ?
        object.?metadata.annotations.orValue({}) : (request.resource.resource == "cronjobs" ?
        object.?spec.jobTemplate.spec.orValue({}) :
        object.?spec.orValue({})).?template.metadata.annotations.orValue({}))[?key].orValue("") in ["", "false"])
        && (oldObject == null
        || !((request.resource.resource == "pods" ? object.?metadata.annotations.orValue({}) : (request.resource.resource ==
        "cronjobs" ? object.?spec.jobTemplate.spec.orValue({}) :
        object.?spec.orValue({})).?template.metadata.annotations.orValue({}))[?key].orValue("") == (request.resource.resource ==
        "pods" ? oldObject.?metadata.annotations.orValue({}) : (request.resource.resource == "cronjobs" ?
        oldObject.?spec.jobTemplate.spec.orValue({}) :
        oldObject.?spec.orValue({})).?template.metadata.annotations.orValue({}))[?key].orValue(""))))
        || request.operation in ["CREATE", "DELETE", "UPDATE"]
        && kind in ["databases"]
        && request.resource.group in ["postgresql.cnpg.io"]
        && (object == null ? oldObject.?spec.databaseReclaimPolicy.orValue("") == "delete" : (object.?spec.ensure.orValue("") ==
        "absent"
        || object.?spec.databaseReclaimPolicy.orValue("") == "delete")
        && ((oldObject == null
        || object.?spec != oldObject.?spec)
        || object.?metadata.ownerReferences.orValue([]).exists(new, (oldObject == null
        || !(oldObject.?metadata.ownerReferences.orValue([]).exists(old, old.?apiVersion.orValue("").split("/")[0] ==
        new.?apiVersion.orValue("").split("/")[0]
        && !((!(old.?kind.orValue("") == new.?kind.orValue(""))
        || !(old.?name.orValue("") == new.?name.orValue(""))
        || !(old.?uid.orValue("") == new.?uid.orValue(""))))))))))
        || request.operation in ["UPDATE"]
        && kind in ["pods/ephemeralcontainers"]
        && [(request.resource.resource == "cronjobs" ? object.?spec.jobTemplate.spec.template.spec.orValue({}) :
        (request.resource.resource == "podtemplates" ? object.?template.spec.orValue({}) : (request.resource.resource == "pods"
        ? object.?spec.orValue({}) : object.?spec.template.spec.orValue({}))))].exists(pod, (pod.?hostPID.orValue(false)
        || pod.?hostIPC.orValue(false)
        || pod.?hostNetwork.orValue(false)
        || pod.?securityContext.windowsOptions.hostProcess.orValue(false)
        || pod.?volumes.orValue([]).exists(volume, volume.?hostPath.hasValue())
        || ((pod.?initContainers.orValue([]) + pod.?containers.orValue([])) + pod.?ephemeralContainers.orValue([])).exists(one,
        [one.?securityContext.orValue({})].exists(context, (context.?privileged.orValue(false)
        || context.?windowsOptions.hostProcess.orValue(false)
        || !(context.?procMount.orValue("Default") == "Default")
        || context.?capabilities.add.orValue([]).exists(added, !(added in ["AUDIT_WRITE", "CHOWN", "DAC_OVERRIDE", "FOWNER",
        "FSETID", "IPC_LOCK", "KILL", "MKNOD", "NET_ADMIN", "NET_BIND_SERVICE", "NET_RAW", "SETFCAP", "SETGID", "SETPCAP",
        "SETUID", "SYS_CHROOT", "SYS_NICE", "SYS_PTRACE", "SYS_RESOURCE"])))))))
        && (oldObject == null
        || !((request.resource.resource == "cronjobs" ? object.?spec.jobTemplate.spec.template.spec.orValue({}) :
        (request.resource.resource == "podtemplates" ? object.?template.spec.orValue({}) : (request.resource.resource == "pods"
        ? object.?spec.orValue({}) : object.?spec.template.spec.orValue({})))) == (request.resource.resource == "cronjobs" ?
        oldObject.?spec.jobTemplate.spec.template.spec.orValue({}) : (request.resource.resource == "podtemplates" ?
        oldObject.?template.spec.orValue({}) : (request.resource.resource == "pods" ? oldObject.?spec.orValue({}) :
        oldObject.?spec.template.spec.orValue({})))))
        || (request.resource.resource == "cronjobs" ? object.?spec.jobTemplate.spec.orValue({}) :
        object.?spec.orValue({})).?template.metadata.annotations.orValue({}).exists(note, !(note ==
        "kubectl.kubernetes.io/restartedAt")
        && !((request.resource.resource == "cronjobs" ? object.?spec.jobTemplate.spec.orValue({}) :
        object.?spec.orValue({})).?template.metadata.annotations.orValue({})[?note].orValue("") == (request.resource.resource ==
        "cronjobs" ? oldObject.?spec.jobTemplate.spec.orValue({}) :
        oldObject.?spec.orValue({})).?template.metadata.annotations.orValue({})[?note].orValue(""))))
        || request.operation in ["CREATE"]
        && kind in ["persistentvolumes"]
        && (object.?spec.hostPath.hasValue()
        || object.?spec.local.hasValue())
        || request.operation in ["CONNECT"]
        || (request.operation in ["CREATE"]
        && kind in ["certificatesigningrequests"]
        || request.operation in ["UPDATE"]
        && kind in ["certificatesigningrequests/approval", "certificatesigningrequests/status",
        "podcertificaterequests/approval", "podcertificaterequests/status"])
        && (!(oldObject == null)
        || ["kubernetes.io/kube-apiserver-client", "kubernetes.io/legacy-unknown"].exists(p,
        object.?spec.signerName.orValue("").startsWith(p)))
        || request.operation in ["UPDATE"]
        && kind in ["applications", "artifactgenerators", "buckets", "externalartifacts", "gitrepositories", "helmcharts",
        "helmreleases", "helmrepositories", "kustomizations", "ocirepositories"]
        && ((request.resource.resource == "applications" ? !(oldObject.?spec.syncPolicy.automated.hasValue()
        && oldObject.?spec.syncPolicy.automated.enabled.orValue(true)) : oldObject.?spec.suspend.orValue(false))
        && !((request.resource.resource == "applications" ? !(object.?spec.syncPolicy.automated.hasValue()
        && object.?spec.syncPolicy.automated.enabled.orValue(true)) : object.?spec.suspend.orValue(false)))
        || request.resource.resource == "applications"
        && !(oldObject.?metadata.annotations.orValue({})[?"argocd.argoproj.io/skip-reconcile"].orValue("") == "")
        && !(object.?metadata.annotations.orValue({})[?"argocd.argoproj.io/skip-reconcile"].orValue("") ==
        oldObject.?metadata.annotations.orValue({})[?"argocd.argoproj.io/skip-reconcile"].orValue("")))
        || request.operation in ["CREATE", "UPDATE"]
        && kind in ["helmreleases", "kustomizations"]
        && !(!(object.?spec.serviceAccountName.orValue("") == "")
        && !(object.?spec.kubeConfig.hasValue()))
        && (oldObject == null
        || (request.resource.resource == "helmreleases" ? ((object.?spec.orValue({}).exists(field, !(field in ["interval",
        "retryInterval", "suspend"])
        && !(object.?spec.orValue({})[?field].orValue("") == oldObject.?spec.orValue({})[?field].orValue("")))
        || oldObject.?spec.orValue({}).exists(field, !(field in ["interval", "retryInterval", "suspend"])
        && !(object.?spec.orValue({})[?field].orValue("") == oldObject.?spec.orValue({})[?field].orValue(""))))
        || object.?metadata.annotations.orValue({}).exists(note, ["reconcile.fluxcd.io/forceAt",
        "reconcile.fluxcd.io/resetAt"].exists(p, note.startsWith(p))
        && !(object.?metadata.annotations.orValue({})[?note].orValue("") ==
        oldObject.?metadata.annotations.orValue({})[?note].orValue("")))) : (object.?spec.orValue({}).exists(field, !(field in
        ["healthCheckExprs", "healthChecks", "interval", "retryInterval", "suspend", "timeout", "wait"])
        && !(object.?spec.orValue({})[?field].orValue("") == oldObject.?spec.orValue({})[?field].orValue("")))
        || oldObject.?spec.orValue({}).exists(field, !(field in ["healthCheckExprs", "healthChecks", "interval",
        "retryInterval", "suspend", "timeout", "wait"])
        && !(object.?spec.orValue({})[?field].orValue("") == oldObject.?spec.orValue({})[?field].orValue(""))))))
        || request.operation in ["CREATE", "UPDATE"]
        && kind in ["applications", "applicationsets"]
        && (oldObject == null
        || (object.?metadata.finalizers.orValue([]).exists(finalizer, ["resources-finalizer.argocd.argoproj.io",
        "pre-delete-finalizer.argocd.argoproj.io", "post-delete-finalizer.argocd.argoproj.io"].exists(p,
        finalizer.startsWith(p))
        && !(finalizer in oldObject.?metadata.finalizers.orValue([])))
        || oldObject.?metadata.finalizers.orValue([]).exists(finalizer, ["resources-finalizer.argocd.argoproj.io",
        "pre-delete-finalizer.argocd.argoproj.io", "post-delete-finalizer.argocd.argoproj.io"].exists(p,
        finalizer.startsWith(p))
        && !(finalizer in object.?metadata.finalizers.orValue([])))
        && !(oldObject.?metadata.deletionTimestamp.hasValue()))
        || (request.resource.resource == "applications" ? ((object.?spec.orValue({}).exists(field, !(field in ["info",
        "revisionHistoryLimit", "syncPolicy"])
        && !(object.?spec.orValue({})[?field].orValue("") == oldObject.?spec.orValue({})[?field].orValue("")))
        || oldObject.?spec.orValue({}).exists(field, !(field in ["info", "revisionHistoryLimit", "syncPolicy"])
        && !(object.?spec.orValue({})[?field].orValue("") == oldObject.?spec.orValue({})[?field].orValue(""))))
        || (object.?spec.syncPolicy.orValue({}).exists(field, !(field in ["automated", "retry"])
        && !(object.?spec.syncPolicy.orValue({})[?field].orValue("") ==
        oldObject.?spec.syncPolicy.orValue({})[?field].orValue("")))
        || oldObject.?spec.syncPolicy.orValue({}).exists(field, !(field in ["automated", "retry"])
        && !(object.?spec.syncPolicy.orValue({})[?field].orValue("") ==
        oldObject.?spec.syncPolicy.orValue({})[?field].orValue(""))))
        || object.?spec.syncPolicy.automated.prune.orValue(false)
        && !(oldObject.?spec.syncPolicy.automated.prune.orValue(false))
        && !(object.?spec.syncPolicy.automated.hasValue()
        && object.?spec.syncPolicy.automated.enabled.orValue(true)
        && !(oldObject.?spec.syncPolicy.automated.hasValue()
        && oldObject.?spec.syncPolicy.automated.enabled.orValue(true)))
        || object.?spec.syncPolicy.automated.allowEmpty.orValue(false)
        && !(oldObject.?spec.syncPolicy.automated.allowEmpty.orValue(false))
        && !(object.?spec.syncPolicy.automated.hasValue()
        && object.?spec.syncPolicy.automated.enabled.orValue(true)
        && !(oldObject.?spec.syncPolicy.automated.hasValue()
        && oldObject.?spec.syncPolicy.automated.enabled.orValue(true)))
        || object.?status.operationState != oldObject.?status.operationState
        && !(!(object.?status.operationState.hasValue())
        && oldObject.?status.operationState.phase.orValue("") in ["Error", "Failed", "Succeeded"]
        && (object.?operation != oldObject.?operation
        && object.?operation.sync.hasValue()
        || !(object.?spec.syncPolicy.automated.hasValue()
        && object.?spec.syncPolicy.automated.enabled.orValue(true)
        && object.?spec.syncPolicy.automated.prune.orValue(false))))
        || (object.?status.orValue({}).exists(field, !(field in ["operationState"])
        && !(object.?status.orValue({})[?field].orValue("") == oldObject.?status.orValue({})[?field].orValue("")))
        || oldObject.?status.orValue({}).exists(field, !(field in ["operationState"])
        && !(object.?status.orValue({})[?field].orValue("") == oldObject.?status.orValue({})[?field].orValue(""))))
        || object.?metadata.annotations.orValue({}).exists(note, ["argocd.argoproj.io/deletion-approved"].exists(p,
        note.startsWith(p))
        && !(object.?metadata.annotations.orValue({})[?note].orValue("") ==
        oldObject.?metadata.annotations.orValue({})[?note].orValue("")))
        || object.?metadata.annotations.orValue({}).exists(note, ["argocd-image-updater.argoproj.io/"].exists(p,
        note.startsWith(p))
        && !(object.?metadata.annotations.orValue({})[?note].orValue("") ==
        oldObject.?metadata.annotations.orValue({})[?note].orValue("")))
        || object.?operation != oldObject.?operation
        && object.?operation.sync.hasValue()
        && (object.?spec.syncPolicy.syncOptions.orValue([]).exists(option, !(option in
        object.?operation.sync.orValue({}).?syncOptions.orValue([])))
        || [object.?operation.sync.orValue({}), object.?status.operationState.operation.sync.orValue({})].exists(sync,
        (sync.?prune.orValue(false)
        || sync.?syncStrategy.apply.force.orValue(false)
        || sync.?syncStrategy.hook.force.orValue(false)
        || sync.exists(field, !(field in ["autoHealAttemptsCount", "dryRun", "prune", "resources", "revision", "revisions",
        "source", "sources", "syncOptions", "syncStrategy"]))
        || sync.?source.hasValue()
        && (object.?spec.sources.hasValue()
        || !((object.?spec.sourceHydrator.hasValue() ? object.?status.sync.comparedTo.orValue({}) :
        object.?spec.orValue({})).?source.hasValue())
        || !(sync.?source.orValue({}) == (object.?spec.sourceHydrator.hasValue() ? object.?status.sync.comparedTo.orValue({}) :
        object.?spec.orValue({})).?source.orValue({})))
        || sync.?sources.hasValue()
        && !(sync.?sources.orValue([]) == object.?spec.sources.orValue([]))
        || !(sync.?revision.orValue("") == "")
        && !(sync.?revision.orValue("") == object.?spec.source.targetRevision.orValue("HEAD"))
        && !(sync.?revision.orValue("") == object.?status.sync.revision.orValue(""))
        || sync.?revisions.hasValue()
        && !(sync.?revisions.orValue([]) == object.?status.sync.revisions.orValue([]))
        || sync.?syncOptions.orValue([]).exists(option, !(option in object.?spec.syncPolicy.syncOptions.orValue([]))))))) :
        object.?spec != oldObject.?spec))
        || request.operation in ["CREATE", "UPDATE"]
        && kind in ["artifactgenerators", "buckets", "externalartifacts", "gitrepositories", "helmcharts", "helmrepositories",
        "ocirepositories"]
        && (oldObject == null
        || (object.?spec.orValue({}).exists(field, !(field in ["interval", "retryInterval", "suspend", "timeout"])
        && !(object.?spec.orValue({})[?field].orValue("") == oldObject.?spec.orValue({})[?field].orValue("")))
        || oldObject.?spec.orValue({}).exists(field, !(field in ["interval", "retryInterval", "suspend", "timeout"])
        && !(object.?spec.orValue({})[?field].orValue("") == oldObject.?spec.orValue({})[?field].orValue("")))))
        || request.operation in ["UPDATE"]
        && kind in ["pods/ephemeralcontainers"]
        && (oldObject == null
        || !((request.resource.resource == "cronjobs" ? object.?spec.jobTemplate.spec.template.spec.orValue({}) :
        (request.resource.resource == "podtemplates" ? object.?template.spec.orValue({}) : (request.resource.resource == "pods"
        ? object.?spec.orValue({}) : object.?spec.template.spec.orValue({})))) == (request.resource.resource == "cronjobs" ?
        oldObject.?spec.jobTemplate.spec.template.spec.orValue({}) : (request.resource.resource == "podtemplates" ?
        oldObject.?template.spec.orValue({}) : (request.resource.resource == "pods" ? oldObject.?spec.orValue({}) :
        oldObject.?spec.template.spec.orValue({})))))
        || (request.resource.resource == "cronjobs" ? object.?spec.jobTemplate.spec.orValue({}) :
        object.?spec.orValue({})).?template.metadata.annotations.orValue({}).exists(note, !(note ==
        "kubectl.kubernetes.io/restartedAt")
        && !((request.resource.resource == "cronjobs" ? object.?spec.jobTemplate.spec.orValue({}) :
        object.?spec.orValue({})).?template.metadata.annotations.orValue({})[?note].orValue("") == (request.resource.resource ==
        "cronjobs" ? oldObject.?spec.jobTemplate.spec.orValue({}) :
        oldObject.?spec.orValue({})).?template.metadata.annotations.orValue({})[?note].orValue(""))))
        && ([((request.resource.resource == "cronjobs" ? object.?spec.jobTemplate.spec.template.spec.orValue({}) :
        (request.resource.resource == "podtemplates" ? object.?template.spec.orValue({}) : (request.resource.resource == "pods"
        ? object.?spec.orValue({}) :
        object.?spec.template.spec.orValue({})))).?serviceAccountName.orValue("default"))].exists(name, name != ""
        && request.userInfo.?username.orValue("") != "system:serviceaccount:" + request.?namespace.orValue("") + ":" + name
        && (((request.?namespace.orValue("") in ["agents"]
        || request.?namespace.orValue("") + "/" + name in ["countersign/countersign-operator"])
        || request.?namespace.orValue("") == "kube-system"
        && (name.endsWith("-controller")
        || name in ["bootstrap-signer", "cloud-provider", "generic-garbage-collector", "horizontal-pod-autoscaler",
        "kube-apiserver-serving-clustertrustbundle-publisher", "legacy-service-account-token-cleaner",
        "persistent-volume-binder", "pod-garbage-collector", "podcertificaterequestcleaner", "root-ca-cert-publisher",
        "storage-version-garbage-collector", "token-cleaner"]))
        || ["persistentvolumeclaims", "namespaces"].exists(what, [authorizer.serviceAccount(request.?namespace.orValue(""),
        name).group("").resource(what).namespace(request.?namespace.orValue("")).check("delete")] .exists(it, it.allowed()
        || it.errored())))))
        || request.operation in ["CREATE", "UPDATE"]
        && kind in ["cronworkflows", "helmreleases", "kustomizations", "pipelineruns", "rollouts", "scaledjobs", "services",
        "sparkapplications", "taskruns", "workflows"]
        && (request.resource.resource in ["helmreleases", "kustomizations"] ? !(object.?spec.serviceAccountName.orValue("") ==
        "")
        && !(object.?spec.kubeConfig.hasValue())
        && (oldObject == null
        || (request.resource.resource == "helmreleases" ? ((object.?spec.orValue({}).exists(field, !(field in ["interval",
        "retryInterval", "suspend"])
        && !(object.?spec.orValue({})[?field].orValue("") == oldObject.?spec.orValue({})[?field].orValue("")))
        || oldObject.?spec.orValue({}).exists(field, !(field in ["interval", "retryInterval", "suspend"])
        && !(object.?spec.orValue({})[?field].orValue("") == oldObject.?spec.orValue({})[?field].orValue(""))))
        || object.?metadata.annotations.orValue({}).exists(note, ["reconcile.fluxcd.io/forceAt",
        "reconcile.fluxcd.io/resetAt"].exists(p, note.startsWith(p))
        && !(object.?metadata.annotations.orValue({})[?note].orValue("") ==
        oldObject.?metadata.annotations.orValue({})[?note].orValue("")))) : (object.?spec.orValue({}).exists(field, !(field in
        ["healthCheckExprs", "healthChecks", "interval", "retryInterval", "suspend", "timeout", "wait"])
        && !(object.?spec.orValue({})[?field].orValue("") == oldObject.?spec.orValue({})[?field].orValue("")))
        || oldObject.?spec.orValue({}).exists(field, !(field in ["healthCheckExprs", "healthChecks", "interval",
        "retryInterval", "suspend", "timeout", "wait"])
        && !(object.?spec.orValue({})[?field].orValue("") == oldObject.?spec.orValue({})[?field].orValue("")))))) : (oldObject
        == null
        || object.?spec != oldObject.?spec))
        && ([((request.resource.resource in ["sparkapplications"] ? (object.?spec.driver.serviceAccount.orValue("") == "" ?
        "default" : object.?spec.driver.serviceAccount.orValue("")) : (request.resource.resource in ["scaledjobs"] ?
        (object.?spec.jobTargetRef.template.spec.serviceAccountName.orValue("") == "" ?
        (object.?spec.jobTargetRef.template.spec.serviceAccount.orValue("") == "" ? "default" :
        object.?spec.jobTargetRef.template.spec.serviceAccount.orValue("")) :
        object.?spec.jobTargetRef.template.spec.serviceAccountName.orValue("")) : (request.resource.resource in ["rollouts",
        "services"] ? (object.?spec.template.spec.serviceAccountName.orValue("") == "" ?
        (object.?spec.template.spec.serviceAccount.orValue("") == "" ? "default" :
        object.?spec.template.spec.serviceAccount.orValue("")) : object.?spec.template.spec.serviceAccountName.orValue("")) :
        (request.resource.resource in ["pipelineruns"] ? (object.?spec.taskRunTemplate.serviceAccountName.orValue("") == "" ?
        (object.?spec.serviceAccountName.orValue("") == "" ? "default" : object.?spec.serviceAccountName.orValue("")) :
        object.?spec.taskRunTemplate.serviceAccountName.orValue("")) : (request.resource.resource in ["cronworkflows"] ?
        (object.?spec.workflowSpec.serviceAccountName.orValue("") == "" ? "default" :
        object.?spec.workflowSpec.serviceAccountName.orValue("")) : (object.?spec.serviceAccountName.orValue("") == "" ?
        "default" : object.?spec.serviceAccountName.orValue(""))))))))].exists(name, name != ""
        && request.userInfo.?username.orValue("") != "system:serviceaccount:" + request.?namespace.orValue("") + ":" + name
        && (((request.?namespace.orValue("") in ["agents"]
        || request.?namespace.orValue("") + "/" + name in ["countersign/countersign-operator"])
        || request.?namespace.orValue("") == "kube-system"
        && (name.endsWith("-controller")
        || name in ["bootstrap-signer", "cloud-provider", "generic-garbage-collector", "horizontal-pod-autoscaler",
        "kube-apiserver-serving-clustertrustbundle-publisher", "legacy-service-account-token-cleaner",
        "persistent-volume-binder", "pod-garbage-collector", "podcertificaterequestcleaner", "root-ca-cert-publisher",
        "storage-version-garbage-collector", "token-cleaner"]))
        || ["persistentvolumeclaims", "namespaces"].exists(what, [authorizer.serviceAccount(request.?namespace.orValue(""),
        name).group("").resource(what).namespace(request.?namespace.orValue("")).check("delete")] .exists(it, it.allowed()
        || it.errored())))))
        || (request.operation in ["UPDATE"]
        && kind in ["cronworkflows", "customresourcedefinitions", "persistentvolumeclaims", "persistentvolumes", "pipelineruns",
        "rollouts", "scaledjobs", "scaledobjects", "services", "sparkapplications", "taskruns", "volumegroupsnapshotcontents",
        "volumesnapshotcontents", "volumesnapshots", "workflows"]
        || request.operation in ["CREATE", "UPDATE"]
        && kind in ["applications", "applicationsets", "cassandradatacenters", "cephblockpools", "cephclusters",
        "cephfilesystems", "cephobjectstores", "clickhouseinstallations", "clusters", "databases", "elasticsearches",
        "gateways", "grpcroutes", "helmreleases", "httproutes", "innodbclusters", "k8ssandraclusters", "kafkanodepools",
        "kafkas", "kafkatopics", "kustomizations", "mariadbs", "mongodbcommunity", "objectbucketclaims", "opensearchclusters",
        "perconapgclusters", "perconaservermongodbs", "perconaxtradbclusters", "postgresclusters", "postgresqls", "profiles",
        "projects", "queues", "rabbitmqclusters", "redis", "redisclusters", "redisfailovers", "redisreplications",
        "scyllaclusters", "superstreams", "tcproutes", "tenants", "tidbclusters", "tlsroutes", "udproutes", "vitessclusters",
        "volumes"]
        && !(request.resource.group + "/" + kind in ["postgresql.cnpg.io/databases"]))
        && (oldObject == null
        || oldObject.?metadata.ownerReferences.hasValue()
        && object.?metadata.ownerReferences != oldObject.?metadata.ownerReferences)
        && object.?metadata.ownerReferences.orValue([]).exists(new, !(((request.?resource.group.orValue("") + "/") +
        request.resource.resource) in ["/services", "apps/daemonsets", "apps/deployments", "apps/statefulsets",
        "batch/cronjobs", "networking.k8s.io/ingresses"]
        && (((new.?apiVersion.orValue("").split("/")[0] + "/") + new.?kind.orValue("").lowerAscii()) in ["apps/daemonset",
        "apps/deployment", "apps/statefulset", "batch/cronjob", "gateway.networking.k8s.io/gateway",
        "gateway.networking.k8s.io/grpcroute", "gateway.networking.k8s.io/httproute", "gateway.networking.k8s.io/tcproute",
        "gateway.networking.k8s.io/tlsroute", "gateway.networking.k8s.io/udproute", "networking.k8s.io/ingress", "v1/service"]
        || new.?apiVersion.orValue("").matches("^([^/]+/[a-z0-9-]+)$")
        && !(new.?apiVersion.orValue("").split("/")[0] in ["admissionregistration.k8s.io", "apiextensions.k8s.io",
        "apiregistration.k8s.io", "apps", "autoscaling", "batch", "certificates.k8s.io", "coordination.k8s.io",
        "discovery.k8s.io", "events.k8s.io", "flowcontrol.apiserver.k8s.io", "kube-countersign.dev", "networking.k8s.io",
        "node.k8s.io", "policy", "rbac.authorization.k8s.io", "resource.k8s.io", "scheduling.k8s.io", "storage.k8s.io",
        "storagemigration.k8s.io", "v1"])
        && !(((new.?apiVersion.orValue("").split("/")[0] + "/") + new.?kind.orValue("").lowerAscii()) in
        ["argoproj.io/workflow", "batch/job", "tekton.dev/pipelinerun", "tekton.dev/taskrun", "v1/pod"]))))
        || request.operation in ["UPDATE"]
        && kind in ["applications", "applicationsets", "cassandradatacenters", "cephblockpools", "cephclusters",
        "cephfilesystems", "cephobjectstores", "clickhouseinstallations", "clusters", "cronworkflows",
        "customresourcedefinitions", "databases", "elasticsearches", "gateways", "grpcroutes", "helmreleases", "httproutes",
        "innodbclusters", "k8ssandraclusters", "kafkanodepools", "kafkas", "kafkatopics", "kustomizations", "mariadbs",
        "mongodbcommunity", "objectbucketclaims", "opensearchclusters", "perconapgclusters", "perconaservermongodbs",
        "perconaxtradbclusters", "persistentvolumeclaims", "persistentvolumes", "pipelineruns", "postgresclusters",
        "postgresqls", "profiles", "projects", "queues", "rabbitmqclusters", "redis", "redisclusters", "redisfailovers",
        "redisreplications", "rollouts", "scaledjobs", "scaledobjects", "scyllaclusters", "services", "sparkapplications",
        "superstreams", "taskruns", "tcproutes", "tenants", "tidbclusters", "tlsroutes", "udproutes", "vitessclusters",
        "volumegroupsnapshotcontents", "volumes", "volumesnapshotcontents", "volumesnapshots", "workflows"]
        && !(request.resource.group + "/" + kind in ["postgresql.cnpg.io/databases"])
        && ((["app.kubernetes.io/instance", "argocd.argoproj.io/instance", "cleanup.kyverno.io/ttl",
        "kustomize.toolkit.fluxcd.io/force"].exists(key, key in object.?metadata.labels.orValue({})
        && !(key in oldObject.?metadata.labels.orValue({})
        && object.?metadata.labels.orValue({})[?key].orValue("") == oldObject.?metadata.labels.orValue({})[?key].orValue("")))
        || ["kustomize.toolkit.fluxcd.io/prune", "kustomize.toolkit.fluxcd.io/reconcile",
        "kustomize.toolkit.fluxcd.io/ssa"].exists(key, key in oldObject.?metadata.labels.orValue({})
        && !(key in object.?metadata.labels.orValue({})
        && oldObject.?metadata.labels.orValue({})[?key].orValue("") == object.?metadata.labels.orValue({})[?key].orValue(""))))
        || (["argocd.argoproj.io/sync-options", "argocd.argoproj.io/tracking-id", "janitor/expires", "janitor/ttl",
        "k8s-ttl-controller.twin.sh/refreshed-at", "k8s-ttl-controller.twin.sh/ttl",
        "kustomize.toolkit.fluxcd.io/force"].exists(key, key in object.?metadata.annotations.orValue({})
        && !(key in oldObject.?metadata.annotations.orValue({})
        && object.?metadata.annotations.orValue({})[?key].orValue("") ==
        oldObject.?metadata.annotations.orValue({})[?key].orValue("")))
        || ["argocd.argoproj.io/sync-options", "helm.sh/resource-policy", "janitor/ttl",
        "k8s-ttl-controller.twin.sh/refreshed-at", "kustomize.toolkit.fluxcd.io/prune", "kustomize.toolkit.fluxcd.io/reconcile",
        "kustomize.toolkit.fluxcd.io/ssa"].exists(key, key in oldObject.?metadata.annotations.orValue({})
        && !(key in object.?metadata.annotations.orValue({})
        && oldObject.?metadata.annotations.orValue({})[?key].orValue("") ==
        object.?metadata.annotations.orValue({})[?key].orValue("")))))
        && ((kind + "." + request.resource.group in ["applications.argoproj.io", "applicationsets.argoproj.io",
        "cassandradatacenters.cassandra.datastax.com", "cephblockpools.ceph.rook.io", "cephclusters.ceph.rook.io",
        "cephfilesystems.ceph.rook.io", "cephobjectstores.ceph.rook.io", "clickhouseinstallations.clickhouse.altinity.com",
        "clusters.cluster.x-k8s.io", "clusters.core.pingcap.com", "clusters.management.cattle.io",
        "clusters.postgresql.cnpg.io", "clusters.provisioning.cattle.io", "customresourcedefinitions.apiextensions.k8s.io",
        "databases.k8s.mariadb.com", "elasticsearches.elasticsearch.k8s.elastic.co", "helmreleases.helm.toolkit.fluxcd.io",
        "innodbclusters.mysql.oracle.com", "k8ssandraclusters.k8ssandra.io", "kafkanodepools.kafka.strimzi.io",
        "kafkas.kafka.strimzi.io", "kafkatopics.kafka.strimzi.io", "kustomizations.kustomize.toolkit.fluxcd.io",
        "mariadbs.k8s.mariadb.com", "mongodbcommunity.mongodbcommunity.mongodb.com", "namespaces.",
        "objectbucketclaims.objectbucket.io", "opensearchclusters.opensearch.opster.io", "opensearchclusters.opensearch.org",
        "perconapgclusters.pgv2.percona.com", "perconaservermongodbs.psmdb.percona.com",
        "perconaxtradbclusters.pxc.percona.com", "persistentvolumeclaims.", "persistentvolumes.",
        "postgresclusters.postgres-operator.crunchydata.com", "postgresqls.acid.zalan.do", "profiles.kubeflow.org",
        "projects.management.cattle.io", "queues.rabbitmq.com", "rabbitmqclusters.rabbitmq.com",
        "redis.redis.redis.opstreelabs.in", "redisclusters.redis.redis.opstreelabs.in",
        "redisfailovers.databases.spotahome.com", "redisreplications.redis.redis.opstreelabs.in",
        "scyllaclusters.scylla.scylladb.com", "superstreams.rabbitmq.com", "tenants.capsule.clastix.io", "tenants.minio.min.io",
        "tidbclusters.pingcap.com", "vitessclusters.planetscale.com", "volumes.longhorn.io"])
        || (oldObject.?metadata.uid.orValue("") in [])
        || oldObject.?spec.persistentVolumeClaimRetentionPolicy.whenDeleted.orValue("Retain") != "Retain"))
  - name: agents-escalation.kube-countersign.dev
    clientConfig:
      service:
        namespace: countersign
        name: countersign-webhook
        path: /rules/nothing-was-changed/countersign-does-not-answer/tell-a-human
        port: 443
      caBundle: CERTIFICATES
    rules:
    - apiGroups: ['']
      apiVersions: ['*']
      operations: [CREATE, UPDATE]
      resources:
      - namespaces
      - nodes
      - pods
      - podtemplates
      - replicationcontrollers
      - services
      scope: '*'
    - apiGroups: [apps]
      apiVersions: ['*']
      operations: [CREATE, UPDATE]
      resources:
      - controllerrevisions
      - daemonsets
      - deployments
      - replicasets
      - statefulsets
      scope: '*'
    - apiGroups: [autoscaling]
      apiVersions: ['*']
      operations: [UPDATE]
      resources: [horizontalpodautoscalers]
      scope: '*'
    - apiGroups: [batch]
      apiVersions: ['*']
      operations: [CREATE, UPDATE]
      resources: [cronjobs, jobs]
      scope: '*'
    - apiGroups: [networking.k8s.io]
      apiVersions: ['*']
      operations: [CREATE, UPDATE]
      resources: [ingressclasses, ingresses]
      scope: '*'
    - apiGroups: [node.k8s.io]
      apiVersions: ['*']
      operations: [CREATE, UPDATE]
      resources: [runtimeclasses]
      scope: '*'
    - apiGroups: [rbac.authorization.k8s.io]
      apiVersions: ['*']
      operations: [CREATE, UPDATE]
      resources:
      - clusterrolebindings
      - clusterroles
      - rolebindings
      - roles
      scope: '*'
    - apiGroups: [resource.k8s.io]
      apiVersions: ['*']
      operations: [CREATE, UPDATE]
      resources: [deviceclasses]
      scope: '*'
    - apiGroups: [scheduling.k8s.io]
      apiVersions: ['*']
      operations: [CREATE, UPDATE]
      resources: [priorityclasses]
      scope: '*'
    - apiGroups: [storage.k8s.io]
      apiVersions: ['*']
      operations: [CREATE, UPDATE]
      resources: [storageclasses, volumeattributesclasses]
      scope: '*'
    failurePolicy: Fail
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    sideEffects: NoneOnDryRun
    timeoutSeconds: 10
    admissionReviewVersions: [v1]
    matchConditions:
    - name: an-agent-meets-a-rule
      expression: >-
        ((request.userInfo.?username.orValue("").startsWith("system:serviceaccount:")
        && request.userInfo.?username.orValue("").split(":")[2] in ["agents"]))
        && [request.resource.resource + (has(request.subResource) ? "/" + request.subResource : "")].exists(kind,
        request.operation in ["UPDATE"]
        && object.?metadata.ownerReferences.orValue([]).exists(new, (oldObject == null
        || !(oldObject.?metadata.ownerReferences.orValue([]).exists(old, old.?apiVersion.orValue("") ==
        new.?apiVersion.orValue("")
        && !((!(old.?kind.orValue("") == new.?kind.orValue(""))
        || !(old.?name.orValue("") == new.?name.orValue(""))
        || !(old.?uid.orValue("") == new.?uid.orValue(""))))))))
        || kind in ["statefulsets"]
        && object.?spec.volumeClaimTemplates.orValue([]).exists(claim, claim.?metadata.ownerReferences.hasValue())
        && (oldObject == null
        || object.?spec.volumeClaimTemplates != oldObject.?spec.volumeClaimTemplates)
        || request.operation in ["UPDATE"]
        && oldObject.?metadata.finalizers.orValue([]).exists(old, (old == "orphan"
        || request.resource.resource in ["customresourcedefinitions", "namespaces", "persistentvolumeclaims",
        "persistentvolumes"])
        && !(old in object.?metadata.finalizers.orValue([])))
        || request.operation in ["UPDATE"]
        && kind in ["statefulsets"]
        && (!(object.?spec.persistentVolumeClaimRetentionPolicy.whenDeleted.orValue("Retain") == "Retain")
        && (oldObject == null
        || object.?spec.persistentVolumeClaimRetentionPolicy.whenDeleted !=
        oldObject.?spec.persistentVolumeClaimRetentionPolicy.whenDeleted)
        || !(object.?spec.persistentVolumeClaimRetentionPolicy.whenScaled.orValue("Retain") == "Retain")
        && (oldObject == null
        || object.?spec.persistentVolumeClaimRetentionPolicy.whenScaled !=
        oldObject.?spec.persistentVolumeClaimRetentionPolicy.whenScaled))
        || request.operation in ["UPDATE"]
        && kind in ["statefulsets"]
        && !(object.?spec.persistentVolumeClaimRetentionPolicy.whenScaled.orValue("Retain") == "Retain")
        && (oldObject.?spec.ordinals.start.orValue(0) < object.?spec.ordinals.start.orValue(0)
        || (object.?spec.ordinals.start.orValue(0) + object.?spec.replicas.orValue(1)) <
        (oldObject.?spec.ordinals.start.orValue(0) + oldObject.?spec.replicas.orValue(1)))
        || kind in ["cronjobs", "daemonsets", "deployments", "jobs", "pods", "podtemplates", "replicasets",
        "replicationcontrollers", "statefulsets"]
        && ["alpha.cnpg.io/unrecoverable", "strimzi.io/delete-pod-and-pvc"].exists(key, !((request.resource.resource == "pods" ?
        object.?metadata.annotations.orValue({}) : (request.resource.resource == "cronjobs" ?
        object.?spec.jobTemplate.spec.orValue({}) :
        object.?spec.orValue({})).?template.metadata.annotations.orValue({}))[?key].orValue("") in ["", "false"])
        && (oldObject == null
        || !((request.resource.resource == "pods" ? object.?metadata.annotations.orValue({}) : (request.resource.resource ==
        "cronjobs" ? object.?spec.jobTemplate.spec.orValue({}) :
        object.?spec.orValue({})).?template.metadata.annotations.orValue({}))[?key].orValue("") == (request.resource.resource ==
        "pods" ? oldObject.?metadata.annotations.orValue({}) : (request.resource.resource == "cronjobs" ?
        oldObject.?spec.jobTemplate.spec.orValue({}) :
        oldObject.?spec.orValue({})).?template.metadata.annotations.orValue({}))[?key].orValue(""))))
        || kind in ["cronjobs", "daemonsets", "deployments", "jobs", "pods", "podtemplates", "replicasets",
        "replicationcontrollers", "statefulsets"]
        && [(request.resource.resource == "cronjobs" ? object.?spec.jobTemplate.spec.template.spec.orValue({}) :
        (request.resource.resource == "podtemplates" ? object.?template.spec.orValue({}) : (request.resource.resource == "pods"
        ? object.?spec.orValue({}) : object.?spec.template.spec.orValue({}))))].exists(pod, (pod.?hostPID.orValue(false)
        || pod.?hostIPC.orValue(false)
        || pod.?hostNetwork.orValue(false)
        || pod.?securityContext.windowsOptions.hostProcess.orValue(false)
        || pod.?volumes.orValue([]).exists(volume, volume.?hostPath.hasValue())
        || ((pod.?initContainers.orValue([]) + pod.?containers.orValue([])) + pod.?ephemeralContainers.orValue([])).exists(one,
        [one.?securityContext.orValue({})].exists(context, (context.?privileged.orValue(false)
        || context.?windowsOptions.hostProcess.orValue(false)
        || !(context.?procMount.orValue("Default") == "Default")
        || context.?capabilities.add.orValue([]).exists(added, !(added in ["AUDIT_WRITE", "CHOWN", "DAC_OVERRIDE", "FOWNER",
        "FSETID", "IPC_LOCK", "KILL", "MKNOD", "NET_ADMIN", "NET_BIND_SERVICE", "NET_RAW", "SETFCAP", "SETGID", "SETPCAP",
        "SETUID", "SYS_CHROOT", "SYS_NICE", "SYS_PTRACE", "SYS_RESOURCE"])))))))
        && (oldObject == null
        || !((request.resource.resource == "cronjobs" ? object.?spec.jobTemplate.spec.template.spec.orValue({}) :
        (request.resource.resource == "podtemplates" ? object.?template.spec.orValue({}) : (request.resource.resource == "pods"
        ? object.?spec.orValue({}) : object.?spec.template.spec.orValue({})))) == (request.resource.resource == "cronjobs" ?
        oldObject.?spec.jobTemplate.spec.template.spec.orValue({}) : (request.resource.resource == "podtemplates" ?
        oldObject.?template.spec.orValue({}) : (request.resource.resource == "pods" ? oldObject.?spec.orValue({}) :
        oldObject.?spec.template.spec.orValue({})))))
        || (request.resource.resource == "cronjobs" ? object.?spec.jobTemplate.spec.orValue({}) :
        object.?spec.orValue({})).?template.metadata.annotations.orValue({}).exists(note, !(note ==
        "kubectl.kubernetes.io/restartedAt")
        && !((request.resource.resource == "cronjobs" ? object.?spec.jobTemplate.spec.orValue({}) :
        object.?spec.orValue({})).?template.metadata.annotations.orValue({})[?note].orValue("") == (request.resource.resource ==
        "cronjobs" ? oldObject.?spec.jobTemplate.spec.orValue({}) :
        oldObject.?spec.orValue({})).?template.metadata.annotations.orValue({})[?note].orValue(""))))
        || kind in ["namespaces"]
        && (oldObject == null ? object.?metadata.labels.orValue({})[?"pod-security.kubernetes.io/enforce"].orValue("") ==
        "privileged" : (["pod-security.kubernetes.io/enforce", "pod-security.kubernetes.io/enforce-version"].exists(key, key in
        oldObject.?metadata.labels.orValue({}))
        || object.?metadata.labels.orValue({})[?"pod-security.kubernetes.io/enforce"].orValue("") == "privileged")
        && ["pod-security.kubernetes.io/enforce", "pod-security.kubernetes.io/enforce-version"].exists(key,
        !(oldObject.?metadata.labels.orValue({})[?key].orValue("") == object.?metadata.labels.orValue({})[?key].orValue(""))))
        || kind in ["clusterroles", "roles"]
        && !(object.?rules.orValue(null) == null)
        && ((oldObject == null
        || object.?rules != oldObject.?rules)
        || object.?metadata.labels.orValue({}).exists(key, !(["helm.sh/", "app.kubernetes.io/",
        "kube-countersign.dev/agent"].exists(p, key.startsWith(p)))
        && !(key in oldObject.?metadata.labels.orValue({})
        && object.?metadata.labels.orValue({})[?key].orValue("") == oldObject.?metadata.labels.orValue({})[?key].orValue(""))))
        && (object.rules.exists(rule, rule.?verbs.orValue([]).exists(verb, verb.startsWith("impersonate"))
        || (" namespaces,nodes,persistentvolumeclaims,persistentvolumes,services
        create,delete,deletecollection,patch,update;apiextensions.k8s.io customresourcedefinitions
        create,delete,deletecollection,patch,update;apps daemonsets,deployments,statefulsets
        create,delete,deletecollection,patch,update;batch cronjobs create,delete,deletecollection,patch,update;networking.k8s.io
        ingressclasses,ingresses create,delete,deletecollection,patch,update;gateway.networking.k8s.io
        gateways,grpcroutes,httproutes,tcproutes,tlsroutes,udproutes create,delete,deletecollection,patch,update;resource.k8s.io
        deviceclasses create,delete,deletecollection,patch,update;scheduling.k8s.io priorityclasses
        create,delete,deletecollection,patch,update;node.k8s.io runtimeclasses
        create,delete,deletecollection,patch,update;storage.k8s.io storageclasses,volumeattributesclasses
        create,delete,deletecollection,patch,update;argoproj.io applications,applicationsets
        create,delete,deletecollection,patch,update;cassandra.datastax.com cassandradatacenters
        create,delete,deletecollection,patch,update;ceph.rook.io cephblockpools,cephclusters,cephfilesystems,cephobjectstores
        create,delete,deletecollection,patch,update;clickhouse.altinity.com clickhouseinstallations
        create,delete,deletecollection,patch,update;cluster.x-k8s.io clusters
        create,delete,deletecollection,patch,update;core.pingcap.com clusters
        create,delete,deletecollection,patch,update;management.cattle.io clusters,projects
        create,delete,deletecollection,patch,update;postgresql.cnpg.io clusters,databases
        create,delete,deletecollection,patch,update;provisioning.cattle.io clusters
        create,delete,deletecollection,patch,update;k8s.mariadb.com databases,mariadbs
        create,delete,deletecollection,patch,update;elasticsearch.k8s.elastic.co elasticsearches
        create,delete,deletecollection,patch,update;helm.toolkit.fluxcd.io helmreleases
        create,delete,deletecollection,patch,update;mysql.oracle.com innodbclusters
        create,delete,deletecollection,patch,update;k8ssandra.io k8ssandraclusters
        create,delete,deletecollection,patch,update;kafka.strimzi.io kafkanodepools,kafkas,kafkatopics
        create,delete,deletecollection,patch,update;kustomize.toolkit.fluxcd.io kustomizations
        create,delete,deletecollection,patch,update;mongodbcommunity.mongodb.com mongodbcommunity
        create,delete,deletecollection,patch,update;objectbucket.io objectbucketclaims
        create,delete,deletecollection,patch,update;opensearch.opster.io opensearchclusters
        create,delete,deletecollection,patch,update;opensearch.org opensearchclusters
        create,delete,deletecollection,patch,update;pgv2.percona.com perconapgclusters
        create,delete,deletecollection,patch,update;psmdb.percona.com perconaservermongodbs
        create,delete,deletecollection,patch,update;pxc.percona.com perconaxtradbclusters
        create,delete,deletecollection,patch,update;postgres-operator.crunchydata.com postgresclusters
        create,delete,deletecollection,patch,update;acid.zalan.do postgresqls
        create,delete,deletecollection,patch,update;kubeflow.org profiles
        create,delete,deletecollection,patch,update;rabbitmq.com queues,rabbitmqclusters,superstreams
        create,delete,deletecollection,patch,update;redis.redis.opstreelabs.in redis,redisclusters,redisreplications
        create,delete,deletecollection,patch,update;databases.spotahome.com redisfailovers
        create,delete,deletecollection,patch,update;scylla.scylladb.com scyllaclusters
        create,delete,deletecollection,patch,update;capsule.clastix.io tenants
        create,delete,deletecollection,patch,update;minio.min.io tenants create,delete,deletecollection,patch,update;pingcap.com
        tidbclusters create,delete,deletecollection,patch,update;planetscale.com vitessclusters
        create,delete,deletecollection,patch,update;longhorn.io volumes
        create,delete,deletecollection,patch,update;kube-countersign.dev agentidentities,protectedenvironments,reviewers
        create,delete,deletecollection,patch,update;
        */finalize,*/status,namespaces/finalize,namespaces/status,nodes/status,persistentvolumeclaims/status,persistentvolumes/status,services/status
        patch,update;apiextensions.k8s.io */status,customresourcedefinitions/status patch,update;apps
        */scale,*/status,daemonsets/status,deployments/scale,deployments/status,statefulsets/scale,statefulsets/status
        patch,update;batch */status,cronjobs/status patch,update;networking.k8s.io
        */status,ingressclasses/status,ingresses/status patch,update;resource.k8s.io */status,deviceclasses/status
        patch,update;scheduling.k8s.io */status,priorityclasses/status patch,update;node.k8s.io */status,runtimeclasses/status
        patch,update;storage.k8s.io */status,storageclasses/status,volumeattributesclasses/status patch,update;argoproj.io
        */status,applications/status,applicationsets/status patch,update;helm.toolkit.fluxcd.io */status,helmreleases/status
        patch,update;kustomize.toolkit.fluxcd.io */status,kustomizations/status patch,update;snapshot.storage.k8s.io
        volumesnapshotcontents create,delete,deletecollection,patch,update;autoscaling horizontalpodautoscalers
        create,patch,update;keda.sh scaledobjects create,patch,update; groups,serviceaccounts,users
        impersonate;authentication.k8s.io users impersonate:user-info;authentication.k8s.io serviceaccounts
        impersonate:serviceaccount;authentication.k8s.io nodes
        impersonate:arbitrary-node,impersonate:associated-node;admissionregistration.k8s.io
        mutatingadmissionpolicies,mutatingadmissionpolicybindings create,delete,patch,update;admissionregistration.k8s.io
        mutatingwebhookconfigurations,validatingadmissionpolicies,validatingadmissionpolicybindings,validatingwebhookconfigurations
        create,delete,deletecollection,patch,update;rbac.authorization.k8s.io clusterroles
        bind,create,delete,deletecollection,escalate,patch,update;rbac.authorization.k8s.io roles
        bind,escalate;certificates.k8s.io */approval,certificatesigningrequests/approval patch,update;certificates.k8s.io
        signers approve,sign;certificates.k8s.io */nodeclient,certificatesigningrequests/nodeclient create; */proxy,nodes/proxy
        create,get;apiregistration.k8s.io apiservices create,delete,deletecollection,patch,update;rbac.authorization.k8s.io
        clusterrolebindings create,delete,deletecollection,patch,update;flowcontrol.apiserver.k8s.io
        */status,flowschemas,flowschemas/status,prioritylevelconfigurations,prioritylevelconfigurations/status
        create,delete,deletecollection,patch,update;groupsnapshot.storage.k8s.io volumegroupsnapshotcontents
        create,delete,deletecollection,patch,update;apps controllerrevisions create,patch,update;source.extensions.fluxcd.io
        artifactgenerators create,patch,update;source.toolkit.fluxcd.io
        buckets,externalartifacts,gitrepositories,helmcharts,helmrepositories,ocirepositories
        create,patch,update;source.extensions.fluxcd.io */status,artifactgenerators/status patch,update;source.toolkit.fluxcd.io
        */status,buckets/status,externalartifacts/status,gitrepositories/status,helmcharts/status,helmrepositories/status,ocirepositories/status
        patch,update".split(";").exists(right, rule.?apiGroups.orValue([]).exists(one, one == "*"
        || one in right.split(" ")[0].split(","))
        && rule.?resources.orValue([]).exists(one, one == "*"
        || one in right.split(" ")[1].split(","))
        && rule.?verbs.orValue([]).exists(one, one == "*"
        || one in right.split(" ")[2].split(","))))
        || (request.?namespace.orValue("") in ["", "countersign", "kube-system"])
        && (" */token,secrets,serviceaccounts/token create; pods,replicationcontrollers create,patch,update;apps
        daemonsets,deployments,replicasets,statefulsets create,patch,update;batch cronjobs,jobs create,patch,update;argoproj.io
        cronworkflows,rollouts,workflows create,patch,update;helm.toolkit.fluxcd.io helmreleases create,patch,update;keda.sh
        scaledjobs create,patch,update;kustomize.toolkit.fluxcd.io kustomizations create,patch,update;serving.knative.dev
        services create,patch,update;sparkoperator.k8s.io sparkapplications create,patch,update;tekton.dev pipelineruns,taskruns
        create,patch,update; */attach,*/exec,pods/attach,pods/exec create,get; */ephemeralcontainers,pods/ephemeralcontainers
        patch,update".split(";").exists(right, rule.?apiGroups.orValue([]).exists(one, one == "*"
        || one in right.split(" ")[0].split(","))
        && rule.?resources.orValue([]).exists(one, one == "*"
        || one in right.split(" ")[1].split(","))
        && rule.?verbs.orValue([]).exists(one, one == "*"
        || one in right.split(" ")[2].split(","))))))
        || kind in ["clusterroles", "roles"]
        && (object.?aggregationRule.hasValue()
        && (oldObject == null
        || object.?aggregationRule != oldObject.?aggregationRule)
        || object.?metadata.labels.orValue({}).exists(key, ["rbac.authorization.k8s.io/aggregate-to-"].exists(p,
        key.startsWith(p))
        && (oldObject == null
        || !(key in oldObject.?metadata.labels.orValue({})))))
        || kind in ["clusterrolebindings", "rolebindings"]
        && object.?subjects.orValue([]).exists(one, (oldObject == null
        || !(one in oldObject.?subjects.orValue([]))))
        && (object.roleRef.kind == "ClusterRole" ? (object.roleRef.name in ["admin", "cluster-admin", "countersign-agent",
        "countersign-agent-builtin", "countersign-operator", "countersign-undo", "countersign-undo-namespace", "edit",
        "system:aggregate-to-edit", "system:controller:clusterrole-aggregation-controller",
        "system:controller:cronjob-controller", "system:controller:daemon-set-controller",
        "system:controller:deployment-controller", "system:controller:ephemeral-volume-controller",
        "system:controller:expand-controller", "system:controller:generic-garbage-collector",
        "system:controller:horizontal-pod-autoscaler", "system:controller:namespace-controller",
        "system:controller:persistent-volume-binder", "system:controller:pvc-protection-controller",
        "system:controller:service-controller", "system:controller:statefulset-controller", "system:node",
        "system:persistent-volume-provisioner", "system:volume-scheduler"])
        || (request.?namespace.orValue("") in ["", "countersign", "kube-system"])
        && (object.roleRef.name in ["countersign-agent-owner", "countersign-agent-secrets", "countersign-break-glass",
        "countersign-history", "system:certificates.k8s.io:certificatesigningrequests:nodeclient",
        "system:certificates.k8s.io:kube-apiserver-client-approver",
        "system:certificates.k8s.io:kube-apiserver-client-kubelet-approver",
        "system:certificates.k8s.io:kubelet-serving-approver", "system:certificates.k8s.io:legacy-unknown-approver",
        "system:controller:attachdetach-controller", "system:controller:certificate-controller",
        "system:controller:job-controller", "system:controller:node-controller", "system:controller:pv-protection-controller",
        "system:controller:replicaset-controller", "system:controller:replication-controller",
        "system:controller:route-controller", "system:controller:ttl-controller",
        "system:controller:volumeattributesclass-protection-controller", "system:kube-controller-manager",
        "system:kubelet-api-admin", "system:node-problem-detector"]) : (request.?namespace.orValue("") in []
        || request.?namespace.orValue("") + "/" + object.roleRef.name in ["countersign/countersign-operator"]))
        || kind in ["rolebindings", "roles"]
        && (!(object.?rules.orValue(null) == null)
        && ((oldObject == null
        || object.?rules != oldObject.?rules)
        || object.?metadata.labels.orValue({}).exists(key, !(["helm.sh/", "app.kubernetes.io/",
        "kube-countersign.dev/agent"].exists(p, key.startsWith(p)))
        && !(key in oldObject.?metadata.labels.orValue({})
        && object.?metadata.labels.orValue({})[?key].orValue("") == oldObject.?metadata.labels.orValue({})[?key].orValue(""))))
        || object.?subjects.orValue([]).exists(one, (oldObject == null
        || !(one in oldObject.?subjects.orValue([])))))
        && (has(object.roleRef) ? (object.roleRef.kind == "ClusterRole" ? (object.roleRef.name in ["admin", "cluster-admin",
        "countersign-agent", "countersign-agent-builtin", "countersign-undo", "countersign-undo-namespace", "edit",
        "system:aggregate-to-edit", "system:controller:cronjob-controller", "system:controller:daemon-set-controller",
        "system:controller:deployment-controller", "system:controller:generic-garbage-collector",
        "system:controller:job-controller", "system:controller:persistent-volume-binder",
        "system:controller:replicaset-controller", "system:controller:replication-controller",
        "system:controller:statefulset-controller", "system:node"]) : (request.?namespace.orValue("") in []
        || request.?namespace.orValue("") + "/" + object.roleRef.name in [])) : object.rules.exists(rule,
        (rule.?verbs.orValue([]).exists(verb, verb in ["create", "update", "patch", "delete", "deletecollection", "*"])
        && " pods create; podtemplates,replicationcontrollers create,patch,update;apps
        controllerrevisions,daemonsets,deployments,replicasets,statefulsets create,patch,update;batch cronjobs,jobs
        create,patch,update;argoproj.io cronworkflows,rollouts,workflows create,patch,update;helm.toolkit.fluxcd.io helmreleases
        create,patch,update;keda.sh scaledjobs create,patch,update;kustomize.toolkit.fluxcd.io kustomizations
        create,patch,update;serving.knative.dev services create,patch,update;sparkoperator.k8s.io sparkapplications
        create,patch,update;tekton.dev pipelineruns,taskruns create,patch,update; */ephemeralcontainers,pods/ephemeralcontainers
        patch,update".split(";").exists(right, rule.?apiGroups.orValue([]).exists(one, one == "*"
        || one in right.split(" ")[0].split(","))
        && rule.?resources.orValue([]).exists(one, one == "*"
        || one in right.split(" ")[1].split(","))
        && rule.?verbs.orValue([]).exists(one, one == "*"
        || one in right.split(" ")[2].split(","))))))
        || kind in ["clusterrolebindings", "clusterroles"]
        && (!(object.?rules.orValue(null) == null)
        && ((oldObject == null
        || object.?rules != oldObject.?rules)
        || object.?metadata.labels.orValue({}).exists(key, !(["helm.sh/", "app.kubernetes.io/",
        "kube-countersign.dev/agent"].exists(p, key.startsWith(p)))
        && !(key in oldObject.?metadata.labels.orValue({})
        && object.?metadata.labels.orValue({})[?key].orValue("") == oldObject.?metadata.labels.orValue({})[?key].orValue(""))))
        || object.?subjects.orValue([]).exists(one, (oldObject == null
        || !(one in oldObject.?subjects.orValue([])))))
        && (has(object.roleRef) ? (object.roleRef.kind == "ClusterRole" ? (object.roleRef.name in ["admin", "cluster-admin",
        "countersign-agent", "countersign-agent-builtin", "countersign-agent-owner", "countersign-agent-requests",
        "countersign-agent-secrets", "countersign-break-glass", "countersign-history", "countersign-operator",
        "countersign-reviewer", "countersign-suspend", "countersign-undo", "countersign-undo-namespace", "countersign-webhook",
        "edit", "system:aggregate-to-admin", "system:aggregate-to-edit", "system:auth-delegator", "system:basic-user",
        "system:certificates.k8s.io:certificatesigningrequests:nodeclient",
        "system:certificates.k8s.io:certificatesigningrequests:selfnodeclient", "system:controller:attachdetach-controller",
        "system:controller:certificate-controller", "system:controller:clusterrole-aggregation-controller",
        "system:controller:cronjob-controller", "system:controller:daemon-set-controller",
        "system:controller:deployment-controller", "system:controller:device-taint-eviction-controller",
        "system:controller:disruption-controller", "system:controller:endpoint-controller",
        "system:controller:endpointslice-controller", "system:controller:endpointslicemirroring-controller",
        "system:controller:ephemeral-volume-controller", "system:controller:expand-controller",
        "system:controller:generic-garbage-collector", "system:controller:horizontal-pod-autoscaler",
        "system:controller:job-controller", "system:controller:legacy-service-account-token-cleaner",
        "system:controller:namespace-controller", "system:controller:node-controller",
        "system:controller:persistent-volume-binder", "system:controller:pod-garbage-collector",
        "system:controller:pv-protection-controller", "system:controller:pvc-protection-controller",
        "system:controller:replicaset-controller", "system:controller:replication-controller",
        "system:controller:resource-claim-controller", "system:controller:resourcequota-controller",
        "system:controller:root-ca-cert-publisher", "system:controller:route-controller",
        "system:controller:selinux-warning-controller", "system:controller:service-account-controller",
        "system:controller:service-cidrs-controller", "system:controller:service-controller",
        "system:controller:statefulset-controller", "system:controller:ttl-after-finished-controller",
        "system:controller:ttl-controller", "system:controller:validatingadmissionpolicy-status-controller",
        "system:controller:volumeattributesclass-protection-controller", "system:kube-controller-manager",
        "system:kube-scheduler", "system:kubelet-api-admin", "system:node", "system:node-bootstrapper",
        "system:node-problem-detector", "system:node-proxier", "system:persistent-volume-provisioner",
        "system:volume-scheduler"]) : (request.?namespace.orValue("") in []
        || request.?namespace.orValue("") + "/" + object.roleRef.name in [])) : object.rules.exists(rule,
        (rule.?verbs.orValue([]).exists(verb, verb in ["create", "update", "patch", "delete", "deletecollection", "*"]))))
        || kind in ["controllerrevisions"]
        || kind in ["cronjobs", "daemonsets", "deployments", "jobs", "pods", "podtemplates", "replicasets",
        "replicationcontrollers", "statefulsets"]
        && (oldObject == null
        || !((request.resource.resource == "cronjobs" ? object.?spec.jobTemplate.spec.template.spec.orValue({}) :
        (request.resource.resource == "podtemplates" ? object.?template.spec.orValue({}) : (request.resource.resource == "pods"
        ? object.?spec.orValue({}) : object.?spec.template.spec.orValue({})))) == (request.resource.resource == "cronjobs" ?
        oldObject.?spec.jobTemplate.spec.template.spec.orValue({}) : (request.resource.resource == "podtemplates" ?
        oldObject.?template.spec.orValue({}) : (request.resource.resource == "pods" ? oldObject.?spec.orValue({}) :
        oldObject.?spec.template.spec.orValue({})))))
        || (request.resource.resource == "cronjobs" ? object.?spec.jobTemplate.spec.orValue({}) :
        object.?spec.orValue({})).?template.metadata.annotations.orValue({}).exists(note, !(note ==
        "kubectl.kubernetes.io/restartedAt")
        && !((request.resource.resource == "cronjobs" ? object.?spec.jobTemplate.spec.orValue({}) :
        object.?spec.orValue({})).?template.metadata.annotations.orValue({})[?note].orValue("") == (request.resource.resource ==
        "cronjobs" ? oldObject.?spec.jobTemplate.spec.orValue({}) :
        oldObject.?spec.orValue({})).?template.metadata.annotations.orValue({})[?note].orValue(""))))
        && ([((request.resource.resource == "cronjobs" ? object.?spec.jobTemplate.spec.template.spec.orValue({}) :
        (request.resource.resource == "podtemplates" ? object.?template.spec.orValue({}) : (request.resource.resource == "pods"
        ? object.?spec.orValue({}) :
        object.?spec.template.spec.orValue({})))).?serviceAccountName.orValue("default"))].exists(name, name != ""
        && request.userInfo.?username.orValue("") != "system:serviceaccount:" + request.?namespace.orValue("") + ":" + name
        && (((request.?namespace.orValue("") in ["agents"]
        || request.?namespace.orValue("") + "/" + name in ["countersign/countersign-operator"])
        || request.?namespace.orValue("") == "kube-system"
        && (name.endsWith("-controller")
        || name in ["bootstrap-signer", "cloud-provider", "generic-garbage-collector", "horizontal-pod-autoscaler",
        "kube-apiserver-serving-clustertrustbundle-publisher", "legacy-service-account-token-cleaner",
        "persistent-volume-binder", "pod-garbage-collector", "podcertificaterequestcleaner", "root-ca-cert-publisher",
        "storage-version-garbage-collector", "token-cleaner"]))
        || ["persistentvolumeclaims", "namespaces"].exists(what, [authorizer.serviceAccount(request.?namespace.orValue(""),
        name).group("").resource(what).namespace(request.?namespace.orValue("")).check("delete")] .exists(it, it.allowed()
        || it.errored())))))
        || (request.operation in ["UPDATE"]
        || kind in ["cronjobs", "daemonsets", "deployments", "deviceclasses", "ingressclasses", "ingresses", "nodes",
        "priorityclasses", "runtimeclasses", "services", "statefulsets", "storageclasses", "volumeattributesclasses"])
        && (oldObject == null
        || oldObject.?metadata.ownerReferences.hasValue()
        && object.?metadata.ownerReferences != oldObject.?metadata.ownerReferences)
        && object.?metadata.ownerReferences.orValue([]).exists(new, !(((request.?resource.group.orValue("") + "/") +
        request.resource.resource) in ["/services", "apps/daemonsets", "apps/deployments", "apps/statefulsets",
        "batch/cronjobs", "networking.k8s.io/ingresses"]
        && (((new.?apiVersion.orValue("").split("/")[0] + "/") + new.?kind.orValue("").lowerAscii()) in ["apps/daemonset",
        "apps/deployment", "apps/statefulset", "batch/cronjob", "gateway.networking.k8s.io/gateway",
        "gateway.networking.k8s.io/grpcroute", "gateway.networking.k8s.io/httproute", "gateway.networking.k8s.io/tcproute",
        "gateway.networking.k8s.io/tlsroute", "gateway.networking.k8s.io/udproute", "networking.k8s.io/ingress", "v1/service"]
        || new.?apiVersion.orValue("").matches("^([^/]+/[a-z0-9-]+)$")
        && !(new.?apiVersion.orValue("").split("/")[0] in ["admissionregistration.k8s.io", "apiextensions.k8s.io",
        "apiregistration.k8s.io", "apps", "autoscaling", "batch", "certificates.k8s.io", "coordination.k8s.io",
        "discovery.k8s.io", "events.k8s.io", "flowcontrol.apiserver.k8s.io", "kube-countersign.dev", "networking.k8s.io",
        "node.k8s.io", "policy", "rbac.authorization.k8s.io", "resource.k8s.io", "scheduling.k8s.io", "storage.k8s.io",
        "storagemigration.k8s.io", "v1"])
        && !(((new.?apiVersion.orValue("").split("/")[0] + "/") + new.?kind.orValue("").lowerAscii()) in
        ["argoproj.io/workflow", "batch/job", "tekton.dev/pipelinerun", "tekton.dev/taskrun", "v1/pod"]))))
        || request.operation in ["UPDATE"]
        && ((["app.kubernetes.io/instance", "argocd.argoproj.io/instance", "cleanup.kyverno.io/ttl",
        "kustomize.toolkit.fluxcd.io/force"].exists(key, key in object.?metadata.labels.orValue({})
        && !(key in oldObject.?metadata.labels.orValue({})
        && object.?metadata.labels.orValue({})[?key].orValue("") == oldObject.?metadata.labels.orValue({})[?key].orValue("")))
        || ["kustomize.toolkit.fluxcd.io/prune", "kustomize.toolkit.fluxcd.io/reconcile",
        "kustomize.toolkit.fluxcd.io/ssa"].exists(key, key in oldObject.?metadata.labels.orValue({})
        && !(key in object.?metadata.labels.orValue({})
        && oldObject.?metadata.labels.orValue({})[?key].orValue("") == object.?metadata.labels.orValue({})[?key].orValue(""))))
        || (["argocd.argoproj.io/sync-options", "argocd.argoproj.io/tracking-id", "janitor/expires", "janitor/ttl",
        "k8s-ttl-controller.twin.sh/refreshed-at", "k8s-ttl-controller.twin.sh/ttl",
        "kustomize.toolkit.fluxcd.io/force"].exists(key, key in object.?metadata.annotations.orValue({})
        && !(key in oldObject.?metadata.annotations.orValue({})
        && object.?metadata.annotations.orValue({})[?key].orValue("") ==
        oldObject.?metadata.annotations.orValue({})[?key].orValue("")))
        || ["argocd.argoproj.io/sync-options", "helm.sh/resource-policy", "janitor/ttl",
        "k8s-ttl-controller.twin.sh/refreshed-at", "kustomize.toolkit.fluxcd.io/prune", "kustomize.toolkit.fluxcd.io/reconcile",
        "kustomize.toolkit.fluxcd.io/ssa"].exists(key, key in oldObject.?metadata.annotations.orValue({})
        && !(key in object.?metadata.annotations.orValue({})
        && oldObject.?metadata.annotations.orValue({})[?key].orValue("") ==
        object.?metadata.annotations.orValue({})[?key].orValue("")))))
        && ((kind + "." + request.resource.group in ["applications.argoproj.io", "applicationsets.argoproj.io",
        "cassandradatacenters.cassandra.datastax.com", "cephblockpools.ceph.rook.io", "cephclusters.ceph.rook.io",
        "cephfilesystems.ceph.rook.io", "cephobjectstores.ceph.rook.io", "clickhouseinstallations.clickhouse.altinity.com",
        "clusters.cluster.x-k8s.io", "clusters.core.pingcap.com", "clusters.management.cattle.io",
        "clusters.postgresql.cnpg.io", "clusters.provisioning.cattle.io", "customresourcedefinitions.apiextensions.k8s.io",
        "databases.k8s.mariadb.com", "elasticsearches.elasticsearch.k8s.elastic.co", "helmreleases.helm.toolkit.fluxcd.io",
        "innodbclusters.mysql.oracle.com", "k8ssandraclusters.k8ssandra.io", "kafkanodepools.kafka.strimzi.io",
        "kafkas.kafka.strimzi.io", "kafkatopics.kafka.strimzi.io", "kustomizations.kustomize.toolkit.fluxcd.io",
        "mariadbs.k8s.mariadb.com", "mongodbcommunity.mongodbcommunity.mongodb.com", "namespaces.",
        "objectbucketclaims.objectbucket.io", "opensearchclusters.opensearch.opster.io", "opensearchclusters.opensearch.org",
        "perconapgclusters.pgv2.percona.com", "perconaservermongodbs.psmdb.percona.com",
        "perconaxtradbclusters.pxc.percona.com", "persistentvolumeclaims.", "persistentvolumes.",
        "postgresclusters.postgres-operator.crunchydata.com", "postgresqls.acid.zalan.do", "profiles.kubeflow.org",
        "projects.management.cattle.io", "queues.rabbitmq.com", "rabbitmqclusters.rabbitmq.com",
        "redis.redis.redis.opstreelabs.in", "redisclusters.redis.redis.opstreelabs.in",
        "redisfailovers.databases.spotahome.com", "redisreplications.redis.redis.opstreelabs.in",
        "scyllaclusters.scylla.scylladb.com", "superstreams.rabbitmq.com", "tenants.capsule.clastix.io", "tenants.minio.min.io",
        "tidbclusters.pingcap.com", "vitessclusters.planetscale.com", "volumes.longhorn.io"])
        || (oldObject.?metadata.uid.orValue("") in [])
        || oldObject.?spec.persistentVolumeClaimRetentionPolicy.whenDeleted.orValue("Retain") != "Retain"))
  - name: agents-credentials.kube-countersign.dev
    clientConfig:
      service:
        namespace: countersign
        name: countersign-webhook
        path: /rules/nothing-was-changed/countersign-does-not-answer/tell-a-human
        port: 443
      caBundle: CERTIFICATES
    rules:
    - apiGroups: ['']
      apiVersions: ['*']
      operations: [CREATE, DELETE, UPDATE]
      resources: [configmaps]
      scope: '*'
    - apiGroups: ['']
      apiVersions: ['*']
      operations: [CONNECT]
      resources: [pods/portforward]
      scope: '*'
    - apiGroups: ['']
      apiVersions: ['*']
      operations: [CREATE, UPDATE]
      resources: [secrets]
      scope: '*'
    - apiGroups: ['']
      apiVersions: ['*']
      operations: [CREATE]
      resources: [serviceaccounts/token]
      scope: '*'
    failurePolicy: Fail
    matchPolicy: Equivalent
    namespaceSelector:
      matchExpressions:
      - key: kubernetes.io/metadata.name
        operator: In
        values: [agents, countersign, kube-system]
    objectSelector: {}
    sideEffects: NoneOnDryRun
    timeoutSeconds: 10
    admissionReviewVersions: [v1]
    matchConditions:
    - name: an-agent-meets-a-rule
      expression: >-
        ((request.userInfo.?username.orValue("").startsWith("system:serviceaccount:")
        && request.userInfo.?username.orValue("").split(":")[2] in ["agents"]))
        && [request.resource.resource + (has(request.subResource) ? "/" + request.subResource : "")].exists(kind,
        request.operation in ["CONNECT"]
        && request.?namespace.orValue("") == "kube-system"
        && ["etcd-", "kube-apiserver-", "kube-controller-manager-", "kube-scheduler-"].exists(p,
        request.?name.orValue("").startsWith(p))
        || (request.operation in ["CREATE", "UPDATE"]
        && kind in ["secrets"]
        || request.operation in ["CREATE"]
        && kind in ["serviceaccounts/token"])
        && request.?namespace.orValue("") == "kube-system"
        && (request.resource.resource == "secrets" ? (object.?type.orValue("") == "kubernetes.io/service-account-token" ?
        object.?metadata.annotations.orValue({})[?"kubernetes.io/service-account.name"].orValue("") : "") :
        request.?name.orValue("")) in ["attachdetach-controller", "bootstrap-signer", "certificate-controller",
        "cloud-node-controller", "cloud-provider", "clusterrole-aggregation-controller", "cronjob-controller",
        "daemon-set-controller", "deployment-controller", "device-taint-eviction-controller", "disruption-controller",
        "endpoint-controller", "endpointslice-controller", "endpointslicemirroring-controller", "ephemeral-volume-controller",
        "expand-controller", "generic-garbage-collector", "horizontal-pod-autoscaler", "job-controller",
        "kube-apiserver-serving-clustertrustbundle-publisher", "legacy-service-account-token-cleaner", "namespace-controller",
        "node-controller", "persistent-volume-binder", "pod-garbage-collector", "podcertificaterequestcleaner",
        "podgroup-protection-controller", "pv-protection-controller", "pvc-protection-controller", "replicaset-controller",
        "replication-controller", "resource-claim-controller", "resourcepoolstatusrequest-controller",
        "resourcequota-controller", "root-ca-cert-publisher", "route-controller", "selinux-warning-controller",
        "service-account-controller", "service-cidrs-controller", "service-controller", "statefulset-controller",
        "storage-version-garbage-collector", "storage-version-migrator-controller", "taint-eviction-controller",
        "token-cleaner", "ttl-after-finished-controller", "ttl-controller", "validatingadmissionpolicy-status-controller",
        "volumeattributesclass-protection-controller"]
        || request.operation in ["CREATE", "UPDATE"]
        && kind in ["secrets"]
        && request.?namespace.orValue("") == "kube-system"
        && object.?type.orValue("") == "bootstrap.kubernetes.io/token"
        || request.operation in ["CREATE", "DELETE", "UPDATE"]
        && kind in ["configmaps"]
        && request.?namespace.orValue("") == "kube-system"
        && (oldObject == null ? object : oldObject).?metadata.name.orValue("") in ["aws-auth",
        "extension-apiserver-authentication"]
        || request.operation in ["UPDATE"]
        && kind in ["secrets"]
        && object.?type.orValue("") == "kubernetes.io/service-account-token"
        && !(object.?metadata.annotations.orValue({})[?"kubernetes.io/service-account.name"].orValue("") ==
        oldObject.?metadata.annotations.orValue({})[?"kubernetes.io/service-account.name"].orValue(""))
        || request.operation in ["CREATE", "UPDATE"]
        && kind in ["secrets"]
        && object.?type.orValue("") == "kubernetes.io/service-account-token"
        && ([(object.?metadata.annotations.orValue({})[?"kubernetes.io/service-account.name"].orValue(""))].exists(name, name !=
        ""
        && request.userInfo.?username.orValue("") != "system:serviceaccount:" + request.?namespace.orValue("") + ":" + name
        && ((request.?namespace.orValue("") in ["agents"]
        || request.?namespace.orValue("") + "/" + name in ["countersign/countersign-operator"])
        || request.?namespace.orValue("") == "kube-system"
        && (name.endsWith("-controller")
        || name in ["bootstrap-signer", "cloud-provider", "generic-garbage-collector", "horizontal-pod-autoscaler",
        "kube-apiserver-serving-clustertrustbundle-publisher", "legacy-service-account-token-cleaner",
        "persistent-volume-binder", "pod-garbage-collector", "podcertificaterequestcleaner", "root-ca-cert-publisher",
        "storage-version-garbage-collector", "token-cleaner"]))))
        || request.operation in ["CREATE"]
        && kind in ["serviceaccounts/token"]
        && ([(request.?name.orValue(""))].exists(name, name != ""
        && request.userInfo.?username.orValue("") != "system:serviceaccount:" + request.?namespace.orValue("") + ":" + name
        && ((request.?namespace.orValue("") in ["agents"]
        || request.?namespace.orValue("") + "/" + name in ["countersign/countersign-operator"])
        || request.?namespace.orValue("") == "kube-system"
        && (name.endsWith("-controller")
        || name in ["bootstrap-signer", "cloud-provider", "generic-garbage-collector", "horizontal-pod-autoscaler",
        "kube-apiserver-serving-clustertrustbundle-publisher", "legacy-service-account-token-cleaner",
        "persistent-volume-binder", "pod-garbage-collector", "podcertificaterequestcleaner", "root-ca-cert-publisher",
        "storage-version-garbage-collector", "token-cleaner"])))))
  - name: own.kube-countersign.dev
    clientConfig:
      service:
        namespace: countersign
        name: countersign-webhook
        path: /validate/nothing-was-changed/countersign-does-not-answer/tell-a-human
        port: 443
      caBundle: CERTIFICATES
    rules:
    - apiGroups: [kube-countersign.dev]
      apiVersions: ['*']
      operations: [CREATE, UPDATE]
      resources: [agentidentities, protectedenvironments, reviewers]
      scope: Cluster
    - apiGroups: [kube-countersign.dev]
      apiVersions: ['*']
      operations: [DELETE]
      resources: [agentidentities, protectedenvironments]
      scope: Cluster
    failurePolicy: Fail
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    sideEffects: NoneOnDryRun
    timeoutSeconds: 10
    admissionReviewVersions: [v1]
    matchConditions:
    - name: not-a-built-in-controller
      expression: >-
        !(request.userInfo.?username.orValue("") in ["system:kube-controller-manager"]
        || request.userInfo.?username.orValue("").startsWith("system:serviceaccount:kube-system:")
        && request.userInfo.?username.orValue("").substring(34) in ["attachdetach-controller", "bootstrap-signer",
        "certificate-controller", "cloud-node-controller", "cloud-provider", "clusterrole-aggregation-controller",
        "cronjob-controller", "daemon-set-controller", "deployment-controller", "device-taint-eviction-controller",
        "disruption-controller", "endpoint-controller", "endpointslice-controller", "endpointslicemirroring-controller",
        "ephemeral-volume-controller", "expand-controller", "generic-garbage-collector", "horizontal-pod-autoscaler",
        "job-controller", "kube-apiserver-serving-clustertrustbundle-publisher", "legacy-service-account-token-cleaner",
        "namespace-controller", "node-controller", "persistent-volume-binder", "pod-garbage-collector",
        "podcertificaterequestcleaner", "podgroup-protection-controller", "pv-protection-controller",
        "pvc-protection-controller", "replicaset-controller", "replication-controller", "resource-claim-controller",
        "resourcepoolstatusrequest-controller", "resourcequota-controller", "root-ca-cert-publisher", "route-controller",
        "selinux-warning-controller", "service-account-controller", "service-cidrs-controller", "service-controller",
        "statefulset-controller", "storage-version-garbage-collector", "storage-version-migrator-controller",
        "taint-eviction-controller", "token-cleaner", "ttl-after-finished-controller", "ttl-controller",
        "validatingadmissionpolicy-status-controller", "volumeattributesclass-protection-controller"])
    - name: a-change-that-matters
      expression: >-
        request.operation == "CREATE"
        || request.operation == "UPDATE"
        && (!has(object.spec)
        || !has(oldObject.spec)
        || object.spec != oldObject.spec
        || (((oldObject.?status.suspension.id.orValue("")) != ""
        && (oldObject.?status.suspension.id.orValue("")) !=
        (oldObject.metadata.?annotations[?"suspension.kube-countersign.dev/resumed"].orValue("")))
        && object.metadata.?annotations[?"suspension.kube-countersign.dev/resumed"].orValue("") ==
        (oldObject.?status.suspension.id.orValue(""))))
        && !(request.resource.resource == "reviewers"
        && request.operation == "UPDATE"
        && has(object.spec)
        && has(oldObject.spec)
        && object.spec != oldObject.spec
        && object.spec.all(field, field in ["keys", "confirmingKeys"]
        || object.spec[?field] == oldObject.spec[?field])
        && oldObject.spec.all(field, field in ["keys", "confirmingKeys"]
        || object.spec[?field] == oldObject.spec[?field])
        && object.spec.?keys.orValue([]).all(key, key in oldObject.spec.?keys.orValue([]))
        && object.spec.?confirmingKeys.orValue([]).all(key, key in oldObject.spec.?confirmingKeys.orValue([])))
        || request.operation == "DELETE"
        && (request.resource.resource == "protectedenvironments"
        && oldObject.?spec.mode.orValue("Enforce") == "Enforce"
        && (oldObject.?spec.protectFrom.orValue("") == "Everyone"
        || oldObject.?spec.protectFrom.orValue("") == "People"
        &&
        (!(request.userInfo.?username.orValue("")).matches("^(?s:system:.*|arn:aws[a-z-]*:sts::[0-9]+:assumed-role/AWSServiceRoleForAmazonEKS/[^/]+|eks:(managed|addon-manager|node-manager)|eks:(cloud-controller-manager|network-policy-controller|vpc-resource-controller)|(aks|hcp)Service|service-[0-9]+@container-engine-robot[.]iam[.]gserviceaccount[.]com)$")))
        || request.resource.resource == "agentidentities"
        && (false))
  - name: removals.kube-countersign.dev
    clientConfig:
      service:
        namespace: countersign
        name: countersign-webhook
        path: /removals
        port: 443
      caBundle: CERTIFICATES
    rules:
    - apiGroups: [kube-countersign.dev]
      apiVersions: ['*']
      operations: [DELETE]
      resources: [agentidentities, protectedenvironments, reviewers]
      scope: Cluster
    failurePolicy: Ignore
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    sideEffects: NoneOnDryRun
    timeoutSeconds: 3
    admissionReviewVersions: [v1]
    matchConditions:
    - name: not-a-built-in-controller
      expression: >-
        !(request.userInfo.?username.orValue("") in ["system:kube-controller-manager"]
        || request.userInfo.?username.orValue("").startsWith("system:serviceaccount:kube-system:")
        && request.userInfo.?username.orValue("").substring(34) in ["attachdetach-controller", "bootstrap-signer",
        "certificate-controller", "cloud-node-controller", "cloud-provider", "clusterrole-aggregation-controller",
        "cronjob-controller", "daemon-set-controller", "deployment-controller", "device-taint-eviction-controller",
        "disruption-controller", "endpoint-controller", "endpointslice-controller", "endpointslicemirroring-controller",
        "ephemeral-volume-controller", "expand-controller", "generic-garbage-collector", "horizontal-pod-autoscaler",
        "job-controller", "kube-apiserver-serving-clustertrustbundle-publisher", "legacy-service-account-token-cleaner",
        "namespace-controller", "node-controller", "persistent-volume-binder", "pod-garbage-collector",
        "podcertificaterequestcleaner", "podgroup-protection-controller", "pv-protection-controller",
        "pvc-protection-controller", "replicaset-controller", "replication-controller", "resource-claim-controller",
        "resourcepoolstatusrequest-controller", "resourcequota-controller", "root-ca-cert-publisher", "route-controller",
        "selinux-warning-controller", "service-account-controller", "service-cidrs-controller", "service-controller",
        "statefulset-controller", "storage-version-garbage-collector", "storage-version-migrator-controller",
        "taint-eviction-controller", "token-cleaner", "ttl-after-finished-controller", "ttl-controller",
        "validatingadmissionpolicy-status-controller", "volumeattributesclass-protection-controller"])
    - name: not-an-agent
      expression: >-
        !((request.userInfo.?username.orValue("").startsWith("system:serviceaccount:")
        && request.userInfo.?username.orValue("").split(":")[2] in ["agents"]))
    - name: needs-only-a-record
      expression: >-
        !request.?dryRun.orValue(false)
        && !(request.resource.resource == "protectedenvironments"
        && oldObject.?spec.mode.orValue("Enforce") == "Enforce"
        && (oldObject.?spec.protectFrom.orValue("") == "Everyone"
        || oldObject.?spec.protectFrom.orValue("") == "People"
        &&
        (!(request.userInfo.?username.orValue("")).matches("^(?s:system:.*|arn:aws[a-z-]*:sts::[0-9]+:assumed-role/AWSServiceRoleForAmazonEKS/[^/]+|eks:(managed|addon-manager|node-manager)|eks:(cloud-controller-manager|network-policy-controller|vpc-resource-controller)|(aks|hcp)Service|service-[0-9]+@container-engine-robot[.]iam[.]gserviceaccount[.]com)$")))
        || request.resource.resource == "agentidentities"
        && (false))
        && !(false)
  - name: approvals.kube-countersign.dev
    clientConfig:
      service:
        namespace: countersign
        name: countersign-webhook
        path: /validate/nothing-was-changed/countersign-does-not-answer/tell-a-human
        port: 443
      caBundle: CERTIFICATES
    rules:
    - apiGroups: [kube-countersign.dev]
      apiVersions: ['*']
      operations: [CREATE]
      resources: [approvals]
      scope: Cluster
    failurePolicy: Fail
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    sideEffects: NoneOnDryRun
    timeoutSeconds: 10
    admissionReviewVersions: [v1]
    matchConditions:
    - name: not-a-revocation
      expression: >-
        !(request.resource.resource == "approvals"
        && object.?spec.decision.orValue("") == "Reject"
        &&
        ((!(request.userInfo.?username.orValue("")).matches("^(?s:system:.*|arn:aws[a-z-]*:sts::[0-9]+:assumed-role/AWSServiceRoleForAmazonEKS/[^/]+|eks:(managed|addon-manager|node-manager)|eks:(cloud-controller-manager|network-policy-controller|vpc-resource-controller)|(aks|hcp)Service|service-[0-9]+@container-engine-robot[.]iam[.]gserviceaccount[.]com)$"))
        || (request.userInfo.?username.orValue("")) == "system:serviceaccount:countersign:countersign-page")
        && !((request.userInfo.?username.orValue("").startsWith("system:serviceaccount:")
        && request.userInfo.?username.orValue("").split(":")[2] in ["agents"]))
        && object.metadata.?finalizers.orValue([]).size() == 0
        && object.metadata.?ownerReferences.orValue([]).size() == 0
        && object.metadata.?labels.orValue({}).size() <= 8
        && object.metadata.?annotations.orValue({}).size() <= 8
        && object.metadata.?annotations.orValue({}).all(key, object.metadata.annotations[key].size() <= 8192)
        && object.metadata.?managedFields.orValue([]).size() <= 1
        && object.metadata.?managedFields.orValue([]).all(entry, entry.?apiVersion.orValue("").size() <= 320
        && (entry.?fieldsV1.orValue({}).size() <= 9
        && entry.?fieldsV1.orValue({}).all(key3, key3.size() <= 320
        && entry.?fieldsV1.orValue({})[key3].size() <= 9
        && entry.?fieldsV1.orValue({})[key3].all(key2, key2.size() <= 320
        && entry.?fieldsV1.orValue({})[key3][key2].size() <= 9
        && entry.?fieldsV1.orValue({})[key3][key2].all(key1, key1.size() <= 320
        && entry.?fieldsV1.orValue({})[key3][key2][key1].size() == 0))))))
  - name: revocations.kube-countersign.dev
    clientConfig:
      service:
        namespace: countersign
        name: countersign-webhook
        path: /validate/revocation
        port: 443
      caBundle: CERTIFICATES
    rules:
    - apiGroups: [kube-countersign.dev]
      apiVersions: ['*']
      operations: [CREATE]
      resources: [approvals]
      scope: Cluster
    - apiGroups: [kube-countersign.dev]
      apiVersions: ['*']
      operations: [UPDATE]
      resources: [reviewers]
      scope: Cluster
    failurePolicy: Ignore
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    sideEffects: NoneOnDryRun
    timeoutSeconds: 10
    admissionReviewVersions: [v1]
    matchConditions:
    - name: not-a-built-in-controller
      expression: >-
        !(request.userInfo.?username.orValue("") in ["system:kube-controller-manager"]
        || request.userInfo.?username.orValue("").startsWith("system:serviceaccount:kube-system:")
        && request.userInfo.?username.orValue("").substring(34) in ["attachdetach-controller", "bootstrap-signer",
        "certificate-controller", "cloud-node-controller", "cloud-provider", "clusterrole-aggregation-controller",
        "cronjob-controller", "daemon-set-controller", "deployment-controller", "device-taint-eviction-controller",
        "disruption-controller", "endpoint-controller", "endpointslice-controller", "endpointslicemirroring-controller",
        "ephemeral-volume-controller", "expand-controller", "generic-garbage-collector", "horizontal-pod-autoscaler",
        "job-controller", "kube-apiserver-serving-clustertrustbundle-publisher", "legacy-service-account-token-cleaner",
        "namespace-controller", "node-controller", "persistent-volume-binder", "pod-garbage-collector",
        "podcertificaterequestcleaner", "podgroup-protection-controller", "pv-protection-controller",
        "pvc-protection-controller", "replicaset-controller", "replication-controller", "resource-claim-controller",
        "resourcepoolstatusrequest-controller", "resourcequota-controller", "root-ca-cert-publisher", "route-controller",
        "selinux-warning-controller", "service-account-controller", "service-cidrs-controller", "service-controller",
        "statefulset-controller", "storage-version-garbage-collector", "storage-version-migrator-controller",
        "taint-eviction-controller", "token-cleaner", "ttl-after-finished-controller", "ttl-controller",
        "validatingadmissionpolicy-status-controller", "volumeattributesclass-protection-controller"])
    - name: a-revocation
      expression: >-
        (request.resource.resource == "approvals"
        && object.?spec.decision.orValue("") == "Reject"
        &&
        ((!(request.userInfo.?username.orValue("")).matches("^(?s:system:.*|arn:aws[a-z-]*:sts::[0-9]+:assumed-role/AWSServiceRoleForAmazonEKS/[^/]+|eks:(managed|addon-manager|node-manager)|eks:(cloud-controller-manager|network-policy-controller|vpc-resource-controller)|(aks|hcp)Service|service-[0-9]+@container-engine-robot[.]iam[.]gserviceaccount[.]com)$"))
        || (request.userInfo.?username.orValue("")) == "system:serviceaccount:countersign:countersign-page")
        && !((request.userInfo.?username.orValue("").startsWith("system:serviceaccount:")
        && request.userInfo.?username.orValue("").split(":")[2] in ["agents"]))
        && object.metadata.?finalizers.orValue([]).size() == 0
        && object.metadata.?ownerReferences.orValue([]).size() == 0
        && object.metadata.?labels.orValue({}).size() <= 8
        && object.metadata.?annotations.orValue({}).size() <= 8
        && object.metadata.?annotations.orValue({}).all(key, object.metadata.annotations[key].size() <= 8192)
        && object.metadata.?managedFields.orValue([]).size() <= 1
        && object.metadata.?managedFields.orValue([]).all(entry, entry.?apiVersion.orValue("").size() <= 320
        && (entry.?fieldsV1.orValue({}).size() <= 9
        && entry.?fieldsV1.orValue({}).all(key3, key3.size() <= 320
        && entry.?fieldsV1.orValue({})[key3].size() <= 9
        && entry.?fieldsV1.orValue({})[key3].all(key2, key2.size() <= 320
        && entry.?fieldsV1.orValue({})[key3][key2].size() <= 9
        && entry.?fieldsV1.orValue({})[key3][key2].all(key1, key1.size() <= 320
        && entry.?fieldsV1.orValue({})[key3][key2][key1].size() == 0))))))
        || (request.resource.resource == "reviewers"
        && request.operation == "UPDATE"
        && has(object.spec)
        && has(oldObject.spec)
        && object.spec != oldObject.spec
        && object.spec.all(field, field in ["keys", "confirmingKeys"]
        || object.spec[?field] == oldObject.spec[?field])
        && oldObject.spec.all(field, field in ["keys", "confirmingKeys"]
        || object.spec[?field] == oldObject.spec[?field])
        && object.spec.?keys.orValue([]).all(key, key in oldObject.spec.?keys.orValue([]))
        && object.spec.?confirmingKeys.orValue([]).all(key, key in oldObject.spec.?confirmingKeys.orValue([])))
  - name: heartbeat.kube-countersign.dev
    clientConfig:
      service:
        namespace: countersign
        name: countersign-webhook
        path: /heartbeat
        port: 443
      caBundle: CERTIFICATES
    rules:
    - apiGroups: [kube-countersign.dev]
      apiVersions: ['*']
      operations: [UPDATE]
      resources: [protectedenvironments/status]
      scope: Cluster
    failurePolicy: Fail
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    sideEffects: NoneOnDryRun
    timeoutSeconds: 3
    admissionReviewVersions: [v1]
    matchConditions:
    - name: a-heartbeat
      expression: request.?dryRun.orValue(false) && request.userInfo.username == "system:serviceaccount:countersign:countersign-operator"
- apiVersion: admissionregistration.k8s.io/v1
  kind: ValidatingWebhookConfiguration
  metadata:
    name: countersign-history
    labels:
      app.kubernetes.io/name: countersign
      app.kubernetes.io/managed-by: countersign-operator
      app.kubernetes.io/part-of: kube-countersign.dev
      admissions.enforcer/disabled: 'true'
      remediation.webhook.shoot.gardener.cloud/exclude: 'true'
    ownerReferences:
    - apiVersion: rbac.authorization.k8s.io/v1
      kind: ClusterRole
      name: countersign-history
      uid: UID-OF-HISTORY-ROLE
  webhooks:
  - name: agents-0.history.kube-countersign.dev
    clientConfig:
      service:
        namespace: countersign
        name: countersign-webhook
        path: /history/UID-OF-HISTORY-NAMESPACE
        port: 443
      caBundle: CERTIFICATES
    rules:
    - apiGroups: ['']
      apiVersions: ['*']
      operations: [DELETE]
      resources:
      - configmaps
      - endpoints
      - limitranges
      - namespaces
      - nodes
      - persistentvolumeclaims
      - persistentvolumes
      - pods
      - podtemplates
      - replicationcontrollers
      - resourcequotas
      - secrets
      - serviceaccounts
      - services
      scope: '*'
    - apiGroups:
      - apiextensions.k8s.io
      - apps
      - autoscaling
      - batch
      - discovery.k8s.io
      - networking.k8s.io
      - node.k8s.io
      - policy
      - rbac.authorization.k8s.io
      - resource.k8s.io
      - scheduling.k8s.io
      - storage.k8s.io
      apiVersions: ['*']
      operations: [DELETE]
      resources: ['*']
      scope: '*'
    failurePolicy: Ignore
    matchPolicy: Exact
    namespaceSelector: {}
    objectSelector: {}
    sideEffects: NoneOnDryRun
    timeoutSeconds: 10
    admissionReviewVersions: [v1]
    matchConditions:
    - name: condition-1
      expression: >-
        (request.userInfo.?username.orValue("").startsWith("system:serviceaccount:")
        && request.userInfo.?username.orValue("").split(":")[2] in ["agents"])
    - name: condition-2
      expression: >-
        !(request.resource.group == ""
        && request.resource.resource == "namespaces")
        || oldObject.metadata.?annotations["meta.helm.sh/release-name"].hasValue()
  - name: writes-0.history.kube-countersign.dev
    clientConfig:
      service:
        namespace: countersign
        name: countersign-webhook
        path: /history/UID-OF-HISTORY-NAMESPACE
        port: 443
      caBundle: CERTIFICATES
    rules:
    - apiGroups: ['']
      apiVersions: ['*']
      operations: [CREATE, UPDATE]
      resources:
      - configmaps
      - endpoints
      - limitranges
      - namespaces
      - nodes
      - persistentvolumeclaims
      - persistentvolumes
      - pods
      - podtemplates
      - replicationcontrollers
      - resourcequotas
      - secrets
      - serviceaccounts
      - services
      scope: '*'
    - apiGroups:
      - apiextensions.k8s.io
      - apps
      - autoscaling
      - batch
      - discovery.k8s.io
      - networking.k8s.io
      - node.k8s.io
      - policy
      - rbac.authorization.k8s.io
      - resource.k8s.io
      - scheduling.k8s.io
      - storage.k8s.io
      apiVersions: ['*']
      operations: [CREATE, UPDATE]
      resources: ['*']
      scope: '*'
    - apiGroups: [apps]
      apiVersions: ['*']
      operations: [UPDATE]
      resources: [deployments/scale, replicasets/scale, statefulsets/scale]
      scope: '*'
    - apiGroups: ['']
      apiVersions: ['*']
      operations: [CONNECT, CREATE, UPDATE]
      resources:
      - pods/attach
      - pods/ephemeralcontainers
      - pods/eviction
      - pods/exec
      - pods/resize
      scope: '*'
    - apiGroups: ['']
      apiVersions: ['*']
      operations: [CONNECT]
      resources: [pods/portforward]
      scope: '*'
    failurePolicy: Ignore
    matchPolicy: Exact
    namespaceSelector: {}
    objectSelector: {}
    sideEffects: NoneOnDryRun
    timeoutSeconds: 10
    admissionReviewVersions: [v1]
    matchConditions:
    - name: condition-1
      expression: >-
        (request.userInfo.?username.orValue("").startsWith("system:serviceaccount:")
        && request.userInfo.?username.orValue("").split(":")[2] in ["agents"])
  - name: outage-0.history.kube-countersign.dev
    clientConfig:
      service:
        namespace: countersign
        name: countersign-webhook
        path: /ready-to-copy/nothing-was-changed/countersign-does-not-answer/tell-a-human
        port: 443
      caBundle: CERTIFICATES
    rules:
    - apiGroups: ['']
      apiVersions: ['*']
      operations: [CREATE, UPDATE, DELETE]
      resources:
      - configmaps
      - endpoints
      - limitranges
      - nodes
      - persistentvolumeclaims
      - persistentvolumes
      - pods
      - podtemplates
      - replicationcontrollers
      - resourcequotas
      - secrets
      - serviceaccounts
      - services
      scope: '*'
    - apiGroups:
      - apiextensions.k8s.io
      - apps
      - autoscaling
      - batch
      - discovery.k8s.io
      - networking.k8s.io
      - node.k8s.io
      - policy
      - rbac.authorization.k8s.io
      - resource.k8s.io
      - scheduling.k8s.io
      - storage.k8s.io
      apiVersions: ['*']
      operations: [CREATE, UPDATE, DELETE]
      resources: ['*']
      scope: '*'
    failurePolicy: Fail
    matchPolicy: Exact
    namespaceSelector:
      matchExpressions:
      - key: kubernetes.io/metadata.name
        operator: NotIn
        values: [countersign, countersign-history]
    objectSelector: {}
    sideEffects: NoneOnDryRun
    timeoutSeconds: 10
    admissionReviewVersions: [v1]
    matchConditions:
    - name: condition-1
      expression: >-
        (request.userInfo.?username.orValue("").startsWith("system:serviceaccount:")
        && request.userInfo.?username.orValue("").split(":")[2] in ["agents"])
    - name: condition-2
      expression: >-
        !request.?dryRun.orValue(false)
        && !(oldObject != null
        && (has(oldObject.metadata.deletionTimestamp)
        || (request.resource.resource + (request.resource.group == "" ? "" : "." + request.resource.group)) in ["pods",
        "replicasets.apps", "controllerrevisions.apps", "endpointslices.discovery.k8s.io", "jobs.batch"]
        && oldObject.metadata.?ownerReferences.orValue([]).exists(owner, owner.?controller.orValue(false))))
    - name: condition-3
      expression: >-
        (request.operation == "DELETE"
        || request.operation == "UPDATE"
        && (object.?metadata.ownerReferences.orValue([]).exists(new, (oldObject == null
        || !(oldObject.?metadata.ownerReferences.orValue([]).exists(old, old.?apiVersion.orValue("") ==
        new.?apiVersion.orValue("")
        && !((!(old.?kind.orValue("") == new.?kind.orValue(""))
        || !(old.?name.orValue("") == new.?name.orValue(""))
        || !(old.?uid.orValue("") == new.?uid.orValue(""))))))))))
        || (request.operation == "UPDATE" ? object.metadata.name.startsWith("sh.helm.release.v1.")
        && object.metadata.?labels.status.orValue("") == "uninstalling" : request.operation == "DELETE" ?
        oldObject.metadata.?annotations["meta.helm.sh/release-name"].hasValue()
        || ((oldObject != null ? oldObject :
        object).?metadata.annotations["helm.sh/hook"].orValue("").lowerAscii()).contains("pre-delete") : ((oldObject != null ?
        oldObject : object).?metadata.annotations["helm.sh/hook"].orValue("").lowerAscii()).contains("pre-delete")
        && !(request.resource.resource in ["configmaps", "secrets", "serviceaccounts"]
        && ((oldObject != null ? oldObject :
        object).?metadata.annotations["helm.sh/hook"].orValue("").lowerAscii()).matches("install|upgrade|rollback|test")))
  - name: always.history.kube-countersign.dev
    clientConfig:
      service:
        namespace: countersign
        name: countersign-webhook
        path: /deletions/UID-OF-HISTORY-NAMESPACE
        port: 443
      caBundle: CERTIFICATES
    rules:
    - apiGroups: ['']
      apiVersions: ['*']
      operations: [DELETE]
      resources:
      - configmaps
      - endpoints
      - limitranges
      - namespaces
      - nodes
      - persistentvolumeclaims
      - persistentvolumes
      - podtemplates
      - replicationcontrollers
      - resourcequotas
      - secrets
      - serviceaccounts
      - services
      scope: Namespaced
    - apiGroups:
      - apiextensions.k8s.io
      - apps
      - autoscaling
      - batch
      - discovery.k8s.io
      - networking.k8s.io
      - node.k8s.io
      - policy
      - rbac.authorization.k8s.io
      - resource.k8s.io
      - scheduling.k8s.io
      - storage.k8s.io
      apiVersions: ['*']
      operations: [DELETE]
      resources: ['*']
      scope: Namespaced
    - apiGroups: ['']
      apiVersions: ['*']
      operations: [DELETE]
      resources: [namespaces]
      scope: '*'
    failurePolicy: Ignore
    matchPolicy: Exact
    namespaceSelector:
      matchExpressions:
      - key: kubernetes.io/metadata.name
        operator: NotIn
        values: [countersign, countersign-history, kube-system]
    objectSelector: {}
    sideEffects: NoneOnDryRun
    timeoutSeconds: 10
    admissionReviewVersions: [v1]
    matchConditions:
    - name: condition-1
      expression: >-
        !(has(oldObject.metadata.deletionTimestamp)
        || (request.resource.resource + (request.resource.group == "" ? "" : "." + request.resource.group)) in ["pods",
        "replicasets.apps", "controllerrevisions.apps", "endpointslices.discovery.k8s.io", "jobs.batch"]
        && oldObject.metadata.?ownerReferences.orValue([]).exists(owner, owner.?controller.orValue(false)))
    - name: no-dry-run
      expression: '!request.?dryRun.orValue(false)'
  - name: always-cluster.history.kube-countersign.dev
    clientConfig:
      service:
        namespace: countersign
        name: countersign-webhook
        path: /deletions/UID-OF-HISTORY-NAMESPACE
        port: 443
      caBundle: CERTIFICATES
    rules:
    - apiGroups: [apiregistration.k8s.io]
      apiVersions: ['*']
      operations: [DELETE]
      resources: [apiservices]
      scope: Cluster
    - apiGroups: [networking.k8s.io]
      apiVersions: ['*']
      operations: [DELETE]
      resources: [ingressclasses]
      scope: Cluster
    - apiGroups: [node.k8s.io]
      apiVersions: ['*']
      operations: [DELETE]
      resources: [runtimeclasses]
      scope: Cluster
    - apiGroups: [rbac.authorization.k8s.io]
      apiVersions: ['*']
      operations: [DELETE]
      resources: [clusterrolebindings, clusterroles]
      scope: Cluster
    - apiGroups: [resource.k8s.io]
      apiVersions: ['*']
      operations: [DELETE]
      resources: [deviceclasses]
      scope: Cluster
    - apiGroups: [scheduling.k8s.io]
      apiVersions: ['*']
      operations: [DELETE]
      resources: [priorityclasses]
      scope: Cluster
    - apiGroups: [storage.k8s.io]
      apiVersions: ['*']
      operations: [DELETE]
      resources: [csidrivers, storageclasses, volumeattributesclasses]
      scope: Cluster
    failurePolicy: Ignore
    matchPolicy: Exact
    namespaceSelector: {}
    objectSelector: {}
    sideEffects: NoneOnDryRun
    timeoutSeconds: 10
    admissionReviewVersions: [v1]
    matchConditions:
    - name: condition-1
      expression: >-
        request.resource.group in ["apiregistration.k8s.io", "networking.k8s.io", "node.k8s.io", "rbac.authorization.k8s.io",
        "resource.k8s.io", "scheduling.k8s.io", "storage.k8s.io"]
        ||
        (!(request.userInfo.?username.orValue("")).matches("^(?s:system:.*|arn:aws[a-z-]*:sts::[0-9]+:assumed-role/AWSServiceRoleForAmazonEKS/[^/]+|eks:(managed|addon-manager|node-manager)|eks:(cloud-controller-manager|network-policy-controller|vpc-resource-controller)|(aks|hcp)Service|service-[0-9]+@container-engine-robot[.]iam[.]gserviceaccount[.]com)$"))
        || oldObject.metadata.?annotations["meta.helm.sh/release-name"].hasValue()
        || oldObject.metadata.?annotations["argocd.argoproj.io/tracking-id"].hasValue()
        || oldObject.metadata.?labels["app.kubernetes.io/instance"].hasValue()
        || oldObject.metadata.?labels["argocd.argoproj.io/instance"].hasValue()
        || oldObject.metadata.?labels["helm.toolkit.fluxcd.io/name"].hasValue()
        || oldObject.metadata.?labels["kustomize.toolkit.fluxcd.io/name"].hasValue()
    - name: condition-2
      expression: >-
        !has(oldObject.metadata.deletionTimestamp)
        && !(request.resource.group == "apiregistration.k8s.io"
        && !has(oldObject.spec.service))
        && !(oldObject.metadata.name.startsWith("countersign-")
        && oldObject.metadata.?labels["app.kubernetes.io/part-of"].orValue("") == "countersign")
    - name: no-dry-run
      expression: '!request.?dryRun.orValue(false)'
  - name: always-crds.history.kube-countersign.dev
    clientConfig:
      service:
        namespace: countersign
        name: countersign-webhook
        path: /deletions/UID-OF-HISTORY-NAMESPACE
        port: 443
      caBundle: CERTIFICATES
    rules:
    - apiGroups: [apiextensions.k8s.io]
      apiVersions: ['*']
      operations: [DELETE]
      resources: [customresourcedefinitions]
      scope: Cluster
    failurePolicy: Ignore
    matchPolicy: Exact
    namespaceSelector: {}
    objectSelector: {}
    sideEffects: NoneOnDryRun
    timeoutSeconds: 10
    admissionReviewVersions: [v1]
    matchConditions:
    - name: condition-1
      expression: '!has(oldObject.metadata.deletionTimestamp) && oldObject.spec.group != "kube-countersign.dev"'
    - name: no-dry-run
      expression: '!request.?dryRun.orValue(false)'
  - name: always-system.history.kube-countersign.dev
    clientConfig:
      service:
        namespace: countersign
        name: countersign-webhook
        path: /deletions/UID-OF-HISTORY-NAMESPACE
        port: 443
      caBundle: CERTIFICATES
    rules:
    - apiGroups: [rbac.authorization.k8s.io]
      apiVersions: ['*']
      operations: [DELETE]
      resources: [rolebindings]
      scope: Namespaced
    - apiGroups: [rbac.authorization.k8s.io]
      apiVersions: ['*']
      operations: [DELETE]
      resources: [roles]
      scope: Namespaced
    - apiGroups: ['']
      apiVersions: ['*']
      operations: [DELETE]
      resources: [services]
      scope: Namespaced
    failurePolicy: Ignore
    matchPolicy: Exact
    namespaceSelector:
      matchExpressions:
      - key: kubernetes.io/metadata.name
        operator: In
        values: [kube-system]
    objectSelector:
      matchExpressions:
      - key: app.kubernetes.io/managed-by
        operator: In
        values: [Helm]
    sideEffects: NoneOnDryRun
    timeoutSeconds: 10
    admissionReviewVersions: [v1]
    matchConditions:
    - name: condition-1
      expression: >-
        !has(oldObject.metadata.deletionTimestamp)
        && oldObject.metadata.?annotations["meta.helm.sh/release-namespace"].orValue("kube-system") != "kube-system"
    - name: no-dry-run
      expression: '!request.?dryRun.orValue(false)'
- apiVersion: admissionregistration.k8s.io/v1
  kind: ValidatingAdmissionPolicy
  metadata:
    name: countersign-guards
    labels:
      app.kubernetes.io/name: countersign
      app.kubernetes.io/managed-by: countersign-operator
      app.kubernetes.io/part-of: kube-countersign.dev
    ownerReferences:
    - apiVersion: rbac.authorization.k8s.io/v1
      kind: ClusterRole
      name: countersign-operator
      uid: UID-OF-OPERATOR-ROLE
  spec:
    failurePolicy: Fail
    matchConstraints:
      matchPolicy: Equivalent
      namespaceSelector: {}
      objectSelector: {}
      resourceRules:
      - apiGroups: [admissionregistration.k8s.io]
        apiVersions: ['*']
        operations: [CREATE, UPDATE, DELETE]
        resources: [validatingwebhookconfigurations, mutatingwebhookconfigurations]
        scope: '*'
      - apiGroups: [apiextensions.k8s.io]
        apiVersions: ['*']
        operations: [CREATE, UPDATE, DELETE]
        resources: [customresourcedefinitions, customresourcedefinitions/status]
        scope: '*'
      - apiGroups: [apiregistration.k8s.io]
        apiVersions: ['*']
        operations: [CREATE, UPDATE, DELETE]
        resources: [apiservices, apiservices/status]
        scope: '*'
      - apiGroups: [rbac.authorization.k8s.io]
        apiVersions: ['*']
        operations: [CREATE, UPDATE]
        resources: [clusterroles]
        scope: '*'
      - apiGroups: [flowcontrol.apiserver.k8s.io]
        apiVersions: ['*']
        operations: [CREATE, UPDATE, DELETE]
        resources:
        - flowschemas
        - flowschemas/status
        - prioritylevelconfigurations
        - prioritylevelconfigurations/status
        scope: '*'
      - apiGroups: ['']
        apiVersions: ['*']
        operations: [DELETE]
        resources: [namespaces]
        scope: '*'
        resourceNames: [countersign, countersign-history]
    matchConditions:
    - name: one-of-ours
      expression: >-
        request.resource.resource == "namespaces"
        && ((object != null ? object : oldObject).metadata.?name.orValue("")) == "countersign"
        || request.resource.resource == "namespaces"
        && ((object != null ? object : oldObject).metadata.?name.orValue("")) == "countersign-history"
        || request.resource.resource in ["validatingwebhookconfigurations", "mutatingwebhookconfigurations"]
        && ((object != null ? object : oldObject).metadata.?name.orValue("")) in ["countersign", "countersign-history",
        "countersign-label"]
        || request.resource.resource == "customresourcedefinitions"
        && ((object != null ? object : oldObject).metadata.?name.orValue("")).endsWith(".kube-countersign.dev")
        || request.resource.resource == "apiservices"
        && ((object != null ? object : oldObject).metadata.?name.orValue("")).endsWith(".kube-countersign.dev")
        || request.resource.resource == "clusterroles"
        && ((object != null ? object : oldObject).metadata.?name.orValue("")) == "countersign-operator"
        || request.resource.resource in ["flowschemas", "prioritylevelconfigurations"]
        && ((object != null ? object : oldObject).metadata.?name.orValue("")).startsWith("countersign-")
    variables:
    - name: frames
      expression: >-
        object.?webhooks.orValue([]).map(hook, has(hook.rules) ? ([string(hook.name), string(hook.failurePolicy),
        string(hook.matchPolicy), string(hook.sideEffects), string(hook.timeoutSeconds)] + (has(hook.clientConfig.url) ?
        [string(hook.clientConfig.url)] : [string(hook.clientConfig.service.namespace), string(hook.clientConfig.service.name),
        string(hook.clientConfig.service.port), string(hook.clientConfig.service.path)]) +
        hook.admissionReviewVersions.map(each, string(each)) + hook.?matchConditions.orValue([]).map(each, string(each.name)) +
        [string(size(hook.namespaceSelector))] + hook.namespaceSelector.?matchExpressions.orValue([]).map(each, each.key + "=" +
        each.operator) + [string(size(hook.objectSelector))] + hook.objectSelector.?matchExpressions.orValue([]).map(each,
        each.key + "=" + each.operator) + hook.rules.map(rule, ["apiGroups", "apiVersions", "operations", "resources"].map(key,
        string(size(rule[key])) + rule[key].join(",")).join(";") + rule.scope)).join(" ") : "")
    - name: name
      expression: '(object != null ? object : oldObject).metadata.?name.orValue("")'
    - name: isWebhook
      expression: request.resource.resource in ["validatingwebhookconfigurations", "mutatingwebhookconfigurations"]
    - name: writes
      expression: request.operation in ["CREATE", "UPDATE"]
    - name: byOperator
      expression: (request.userInfo.?username.orValue("")) == "system:serviceaccount:countersign:countersign-operator"
    - name: byServer
      expression: (request.userInfo.?username.orValue("")) == "system:apiserver"
    - name: isCollected
      expression: >-
        request.operation == "DELETE"
        && (request.userInfo.?username.orValue("")) in ["system:serviceaccount:kube-system:generic-garbage-collector",
        "system:kube-controller-manager"]
    validations:
    - expression: '!variables.isWebhook || variables.byOperator || variables.isCollected'
      message: >-
        The webhook configuration countersign is managed by Countersign's operator, and nobody else may change it. To remove
        Countersign, uninstall its Helm release.
      reason: Forbidden
    - expression: >-
        request.resource.resource != "customresourcedefinitions"
        || variables.byOperator
        || request.?subResource.orValue("") == "status"
        && variables.byServer
        || request.operation == "UPDATE"
        && request.?subResource.orValue("") == ""
        && object.spec == oldObject.spec
        && object.metadata.?finalizers == oldObject.metadata.?finalizers
        && object.metadata.?ownerReferences == oldObject.metadata.?ownerReferences
      message: >-
        Countersign's CustomResourceDefinitions are managed and upgraded by its operator, so do not apply them yourself.
        Deleting one would delete all its objects: uninstall the Helm release first.
      reason: Forbidden
    - expression: >-
        !(request.resource.resource == "customresourcedefinitions"
        && variables.writes)
        || object.?spec.conversion.strategy.orValue("None") == "None"
      message: >-
        Countersign's CustomResourceDefinitions may not have a conversion webhook, which could forge Approvals. Remove
        spec.conversion. If you did not set it, remove the mutating policy or webhook that does.
      reason: Forbidden
    - expression: request.resource.resource != "apiservices" || variables.byServer || variables.byOperator
      message: >-
        The API kube-countersign.dev must be served by its CustomResourceDefinitions, because another server could forge
        Approvals. Do not change its APIService.
      reason: Forbidden
    - expression: '!(request.resource.resource == "apiservices" && variables.writes) || !has(object.spec) || !has(object.spec.service)'
      message: >-
        The API kube-countersign.dev may not be redirected to another server. Remove spec.service. If you did not set it, remove
        the mutating policy or webhook that does.
      reason: Forbidden
    - expression: >-
        request.resource.resource != "clusterroles"
        || !(object.?metadata.ownerReferences.orValue([]).exists(new, (oldObject == null
        || !(oldObject.?metadata.ownerReferences.orValue([]).exists(old, old.?apiVersion.orValue("").split("/")[0] ==
        new.?apiVersion.orValue("").split("/")[0]
        && !((!(old.?kind.orValue("") == new.?kind.orValue(""))
        || !(old.?name.orValue("") == new.?name.orValue(""))
        || !(old.?uid.orValue("") == new.?uid.orValue("")))))))))
      message: >-
        The ClusterRole countersign-operator may not have ownerReferences, because Countersign's admission policies and webhook
        configurations are deleted with it. Remove metadata.ownerReferences.
      reason: Forbidden
    - expression: >-
        !(request.resource.resource in ["flowschemas", "prioritylevelconfigurations"])
        || variables.byOperator
        || variables.byServer
        || variables.isCollected
      message: >-
        FlowSchemas and PriorityLevelConfigurations named countersign-… are managed by Countersign's operator. Choose another
        name.
      reason: Forbidden
    - expression: >-
        !(request.resource.resource == "namespaces"
        && variables.name == "countersign")
        || variables.isCollected
        || oldObject.metadata.?labels["app.kubernetes.io/part-of"].orValue("") == "countersign"
        || !(authorizer.serviceAccount("countersign", "countersign-operator")
        .group("kube-countersign.dev").resource("protectedenvironments").subresource("status").check("patch").allowed())
      message: >-
        Deleting Countersign's namespace would leave its admission policies and webhooks behind, and Helm could no longer remove
        them. A cluster administrator must uninstall it first: helm uninstall countersign --namespace countersign
      reason: Forbidden
    - expression: >-
        !(request.resource.resource == "namespaces"
        && variables.name == "countersign-history")
        || variables.isCollected
        || oldObject.metadata.?labels["app.kubernetes.io/managed-by"].orValue("") == "kubectl"
        || !(authorizer.serviceAccount("countersign", "countersign-operator")
        .group("kube-countersign.dev").resource("protectedenvironments").subresource("status").check("patch").allowed())
      message: >-
        The namespace countersign-history holds the copies that `undo` restores, so it cannot be deleted while Countersign is
        installed. To erase copies, run: kubectl countersign discard. To remove Countersign, run: helm uninstall countersign
        --namespace countersign
      reason: Forbidden
    - expression: >-
        !(variables.isWebhook
        && variables.writes
        && variables.name in ["countersign-history", "countersign-label"])
        || (object.?webhooks.orValue([]).all(hook, hook.clientConfig.?service.namespace.orValue("") == "countersign"
        && hook.clientConfig.?service.name.orValue("") == "countersign-webhook"))
      message: >-
        The webhook configuration countersign differs from what Countersign's operator wrote. Retry in a few seconds. If it
        persists, an administrator must remove the mutating policy or webhook that changes it.
      reason: Forbidden
    - expression: >-
        !(variables.isWebhook
        && variables.writes
        && variables.name == "countersign")
        || (object.metadata.?ownerReferences.orValue([]) == [{"apiVersion": dyn("rbac.authorization.k8s.io/v1"), "kind":
        dyn("ClusterRole"), "name": dyn("countersign-operator"), "uid": dyn("UID-OF-OPERATOR-ROLE")}]
        && object.?webhooks.orValue([]).all(hook, hook.clientConfig.?caBundle.orValue("") == "CERTIFICATES")
        && object.?webhooks.orValue([]).size() == 13
        && "agents-0.kube-countersign.dev Fail Equivalent NoneOnDryRun 10 countersign countersign-webhook 443
        /validate/nothing-was-changed/countersign-does-not-answer/tell-a-human v1 an-agent a-change-that-matters 0 0
        1;1*;1DELETE;5namespaces,nodes,persistentvolumeclaims,persistentvolumes,services*
        1acid.zalan.do;1*;1DELETE;1postgresqls* 1apiextensions.k8s.io;1*;1DELETE;1customresourcedefinitions*
        1apps;1*;1DELETE;3daemonsets,deployments,statefulsets* 1argoproj.io;1*;1DELETE;2applications,applicationsets*
        1batch;1*;1DELETE;1cronjobs* 1capsule.clastix.io;1*;1DELETE;1tenants*
        1cassandra.datastax.com;1*;1DELETE;1cassandradatacenters*
        1ceph.rook.io;1*;1DELETE;4cephblockpools,cephclusters,cephfilesystems,cephobjectstores*
        1clickhouse.altinity.com;1*;1DELETE;1clickhouseinstallations* 1cluster.x-k8s.io;1*;1DELETE;1clusters*
        1core.pingcap.com;1*;1DELETE;1clusters* 1databases.spotahome.com;1*;1DELETE;1redisfailovers*
        1elasticsearch.k8s.elastic.co;1*;1DELETE;1elasticsearches*
        1gateway.networking.k8s.io;1*;1DELETE;6gateways,grpcroutes,httproutes,tcproutes,tlsroutes,udproutes*
        1helm.toolkit.fluxcd.io;1*;1DELETE;1helmreleases* 1k8s.mariadb.com;1*;1DELETE;2databases,mariadbs*
        1k8ssandra.io;1*;1DELETE;1k8ssandraclusters* 1kafka.strimzi.io;1*;1DELETE;3kafkanodepools,kafkas,kafkatopics*
        1kube-countersign.dev;1*;1DELETE;3agentidentities,protectedenvironments,reviewers* 1kubeflow.org;1*;1DELETE;1profiles*
        1kustomize.toolkit.fluxcd.io;1*;1DELETE;1kustomizations* 1longhorn.io;1*;1DELETE;1volumes*
        1management.cattle.io;1*;1DELETE;2clusters,projects* 1minio.min.io;1*;1DELETE;1tenants*
        1mongodbcommunity.mongodb.com;1*;1DELETE;1mongodbcommunity* 1mysql.oracle.com;1*;1DELETE;1innodbclusters*
        1networking.k8s.io;1*;1DELETE;2ingressclasses,ingresses* 1node.k8s.io;1*;1DELETE;1runtimeclasses*
        1objectbucket.io;1*;1DELETE;1objectbucketclaims* 1opensearch.opster.io;1*;1DELETE;1opensearchclusters*
        1opensearch.org;1*;1DELETE;1opensearchclusters* 1pgv2.percona.com;1*;1DELETE;1perconapgclusters*
        1pingcap.com;1*;1DELETE;1tidbclusters* 1planetscale.com;1*;1DELETE;1vitessclusters*
        1postgres-operator.crunchydata.com;1*;1DELETE;1postgresclusters* 1postgresql.cnpg.io;1*;1DELETE;1clusters*
        1provisioning.cattle.io;1*;1DELETE;1clusters* 1psmdb.percona.com;1*;1DELETE;1perconaservermongodbs*
        1pxc.percona.com;1*;1DELETE;1perconaxtradbclusters* 1rabbitmq.com;1*;1DELETE;3queues,rabbitmqclusters,superstreams*
        1redis.redis.opstreelabs.in;1*;1DELETE;3redis,redisclusters,redisreplications*
        1resource.k8s.io;1*;1DELETE;1deviceclasses* 1scheduling.k8s.io;1*;1DELETE;1priorityclasses*
        1scylla.scylladb.com;1*;1DELETE;1scyllaclusters* 1storage.k8s.io;1*;1DELETE;2storageclasses,volumeattributesclasses*
        1apps;1*;1UPDATE;1statefulsets/scale*" in variables.frames
        && "agents-claims.kube-countersign.dev Fail Equivalent NoneOnDryRun 10 countersign countersign-webhook 443
        /validate/nothing-was-changed/countersign-does-not-answer/tell-a-human v1 an-agent may-stop-or-drop-claims 0 0
        1apps;1*;1CREATE;1statefulsets* 1autoscaling;1*;2CREATE,UPDATE;1horizontalpodautoscalers*
        1keda.sh;1*;2CREATE,UPDATE;1scaledobjects* 1;1*;1UPDATE;1services* 1apps;1*;1UPDATE;2deployments,statefulsets*" in
        variables.frames
        && "agents-scaling.kube-countersign.dev Fail Equivalent NoneOnDryRun 10 countersign countersign-webhook 443
        /validate/nothing-was-changed/countersign-does-not-answer/tell-a-human v1 an-agent stops-it 1
        kubernetes.io/metadata.name=NotIn 0 1apps;1*;1UPDATE;1deployments/scale*" in variables.frames
        && "agents-scaling-system.kube-countersign.dev Ignore Equivalent NoneOnDryRun 3 countersign countersign-webhook 443
        /validate/nothing-was-changed/countersign-does-not-answer/tell-a-human v1 an-agent stops-it 1
        kubernetes.io/metadata.name=In 0 1apps;1*;1UPDATE;1deployments/scale*" in variables.frames
        && "agents-pods.kube-countersign.dev Fail Equivalent NoneOnDryRun 10 countersign countersign-webhook 443
        /rules/nothing-was-changed/countersign-does-not-answer/tell-a-human v1 an-agent 0 0
        1;1*;1CONNECT;2pods/attach,pods/exec*" in variables.frames
        && "agents-data.kube-countersign.dev Fail Equivalent NoneOnDryRun 10 countersign countersign-webhook 443
        /rules/nothing-was-changed/countersign-does-not-answer/tell-a-human v1 an-agent-meets-a-rule 0 0
        1;1*;1UPDATE;6namespaces/finalize,namespaces/status,persistentvolumeclaims/status,persistentvolumes/status,pods/ephemeralcontainers,services/status*
        1;1*;1CONNECT;1nodes/proxy* 1;1*;2CREATE,UPDATE;2persistentvolumeclaims,persistentvolumes*
        40acid.zalan.do,argoproj.io,capsule.clastix.io,cassandra.datastax.com,ceph.rook.io,clickhouse.altinity.com,cluster.x-k8s.io,core.pingcap.com,databases.spotahome.com,elasticsearch.k8s.elastic.co,helm.toolkit.fluxcd.io,k8s.mariadb.com,k8ssandra.io,kafka.strimzi.io,keda.sh,kubeflow.org,kustomize.toolkit.fluxcd.io,longhorn.io,management.cattle.io,minio.min.io,mongodbcommunity.mongodb.com,mysql.oracle.com,objectbucket.io,opensearch.opster.io,opensearch.org,pgv2.percona.com,pingcap.com,planetscale.com,postgres-operator.crunchydata.com,postgresql.cnpg.io,provisioning.cattle.io,psmdb.percona.com,pxc.percona.com,rabbitmq.com,redis.redis.opstreelabs.in,scylla.scylladb.com,serving.knative.dev,source.extensions.fluxcd.io,source.toolkit.fluxcd.io,tekton.dev;1*;2CREATE,UPDATE;55applications,applicationsets,artifactgenerators,buckets,cassandradatacenters,cephblockpools,cephclusters,cephfilesystems,cephobjectstores,clickhouseinstallations,clusters,cronworkflows,databases,elasticsearches,externalartifacts,gitrepositories,helmcharts,helmreleases,helmrepositories,innodbclusters,k8ssandraclusters,kafkanodepools,kafkas,kafkatopics,kustomizations,mariadbs,mongodbcommunity,objectbucketclaims,ocirepositories,opensearchclusters,perconapgclusters,perconaservermongodbs,perconaxtradbclusters,pipelineruns,postgresclusters,postgresqls,profiles,projects,queues,rabbitmqclusters,redis,redisclusters,redisfailovers,redisreplications,rollouts,scaledjobs,scyllaclusters,services,superstreams,taskruns,tenants,tidbclusters,vitessclusters,volumes,workflows*
        1apiextensions.k8s.io;1*;2CREATE,UPDATE;1customresourcedefinitions*
        1apiextensions.k8s.io;1*;1UPDATE;1customresourcedefinitions/status*
        1apps;1*;1UPDATE;3daemonsets/status,deployments/status,statefulsets/status* 1batch;1*;1UPDATE;1cronjobs/status*
        1certificates.k8s.io;1*;1CREATE;1certificatesigningrequests*
        1certificates.k8s.io;1*;1UPDATE;4certificatesigningrequests/approval,certificatesigningrequests/status,podcertificaterequests/approval,podcertificaterequests/status*
        1gateway.networking.k8s.io;1*;2CREATE,UPDATE;6gateways,grpcroutes,httproutes,tcproutes,tlsroutes,udproutes*
        1gateway.networking.k8s.io;1*;1UPDATE;6gateways/status,grpcroutes/status,httproutes/status,tcproutes/status,tlsroutes/status,udproutes/status*
        1groupsnapshot.storage.k8s.io;1*;2CREATE,UPDATE;1volumegroupsnapshotcontents*
        5helm.toolkit.fluxcd.io,keda.sh,kustomize.toolkit.fluxcd.io,source.extensions.fluxcd.io,source.toolkit.fluxcd.io;1*;1UPDATE;10artifactgenerators/status,buckets/status,externalartifacts/status,gitrepositories/status,helmcharts/status,helmreleases/status,helmrepositories/status,kustomizations/status,ocirepositories/status,scaledobjects*
        1networking.k8s.io;1*;1UPDATE;1ingresses/status* 1postgresql.cnpg.io;1*;3CREATE,DELETE,UPDATE;1databases*
        1snapshot.storage.k8s.io;1*;2CREATE,UPDATE;1volumesnapshotcontents*
        1snapshot.storage.k8s.io;1*;1UPDATE;1volumesnapshots* 1sparkoperator.k8s.io;1*;2CREATE,UPDATE;1sparkapplications*" in
        variables.frames
        && "agents-escalation.kube-countersign.dev Fail Equivalent NoneOnDryRun 10 countersign countersign-webhook 443
        /rules/nothing-was-changed/countersign-does-not-answer/tell-a-human v1 an-agent-meets-a-rule 0 0
        1;1*;2CREATE,UPDATE;6namespaces,nodes,pods,podtemplates,replicationcontrollers,services*
        1apps;1*;2CREATE,UPDATE;5controllerrevisions,daemonsets,deployments,replicasets,statefulsets*
        1autoscaling;1*;1UPDATE;1horizontalpodautoscalers* 1batch;1*;2CREATE,UPDATE;2cronjobs,jobs*
        1networking.k8s.io;1*;2CREATE,UPDATE;2ingressclasses,ingresses* 1node.k8s.io;1*;2CREATE,UPDATE;1runtimeclasses*
        1rbac.authorization.k8s.io;1*;2CREATE,UPDATE;4clusterrolebindings,clusterroles,rolebindings,roles*
        1resource.k8s.io;1*;2CREATE,UPDATE;1deviceclasses* 1scheduling.k8s.io;1*;2CREATE,UPDATE;1priorityclasses*
        1storage.k8s.io;1*;2CREATE,UPDATE;2storageclasses,volumeattributesclasses*" in variables.frames
        && "agents-credentials.kube-countersign.dev Fail Equivalent NoneOnDryRun 10 countersign countersign-webhook 443
        /rules/nothing-was-changed/countersign-does-not-answer/tell-a-human v1 an-agent-meets-a-rule 1
        kubernetes.io/metadata.name=In 0 1;1*;3CREATE,DELETE,UPDATE;1configmaps* 1;1*;1CONNECT;1pods/portforward*
        1;1*;2CREATE,UPDATE;1secrets* 1;1*;1CREATE;1serviceaccounts/token*" in variables.frames
        && "own.kube-countersign.dev Fail Equivalent NoneOnDryRun 10 countersign countersign-webhook 443
        /validate/nothing-was-changed/countersign-does-not-answer/tell-a-human v1 not-a-built-in-controller
        a-change-that-matters 0 0
        1kube-countersign.dev;1*;2CREATE,UPDATE;3agentidentities,protectedenvironments,reviewersCluster
        1kube-countersign.dev;1*;1DELETE;2agentidentities,protectedenvironmentsCluster" in variables.frames
        && "removals.kube-countersign.dev Ignore Equivalent NoneOnDryRun 3 countersign countersign-webhook 443 /removals v1
        not-a-built-in-controller not-an-agent needs-only-a-record 0 0
        1kube-countersign.dev;1*;1DELETE;3agentidentities,protectedenvironments,reviewersCluster" in variables.frames
        && "approvals.kube-countersign.dev Fail Equivalent NoneOnDryRun 10 countersign countersign-webhook 443
        /validate/nothing-was-changed/countersign-does-not-answer/tell-a-human v1 not-a-revocation 0 0
        1kube-countersign.dev;1*;1CREATE;1approvalsCluster" in variables.frames
        && "revocations.kube-countersign.dev Ignore Equivalent NoneOnDryRun 10 countersign countersign-webhook 443
        /validate/revocation v1 not-a-built-in-controller a-revocation 0 0 1kube-countersign.dev;1*;1CREATE;1approvalsCluster
        1kube-countersign.dev;1*;1UPDATE;1reviewersCluster" in variables.frames
        && "heartbeat.kube-countersign.dev Fail Equivalent NoneOnDryRun 3 countersign countersign-webhook 443 /heartbeat v1
        a-heartbeat 0 0 1kube-countersign.dev;1*;1UPDATE;1protectedenvironments/statusCluster" in variables.frames)
      message: >-
        The webhook configuration countersign differs from what Countersign's operator wrote. Retry in a few seconds. If it
        persists, an administrator must remove the mutating policy or webhook that changes it.
      reason: Forbidden
- apiVersion: admissionregistration.k8s.io/v1
  kind: ValidatingAdmissionPolicyBinding
  metadata:
    name: countersign-guards
    labels:
      app.kubernetes.io/name: countersign
      app.kubernetes.io/managed-by: countersign-operator
      app.kubernetes.io/part-of: kube-countersign.dev
    ownerReferences:
    - apiVersion: rbac.authorization.k8s.io/v1
      kind: ClusterRole
      name: countersign-operator
      uid: UID-OF-OPERATOR-ROLE
  spec:
    policyName: countersign-guards
    validationActions: [Deny]
- apiVersion: admissionregistration.k8s.io/v1
  kind: ValidatingAdmissionPolicy
  metadata:
    name: countersign-guards-2
    labels:
      app.kubernetes.io/name: countersign
      app.kubernetes.io/managed-by: countersign-operator
      app.kubernetes.io/part-of: kube-countersign.dev
    ownerReferences:
    - apiVersion: rbac.authorization.k8s.io/v1
      kind: ClusterRole
      name: countersign-operator
      uid: UID-OF-OPERATOR-ROLE
  spec:
    failurePolicy: Fail
    matchConstraints:
      matchPolicy: Equivalent
      namespaceSelector: {}
      objectSelector: {}
      resourceRules:
      - apiGroups: [admissionregistration.k8s.io]
        apiVersions: ['*']
        operations: [CREATE, UPDATE, DELETE]
        resources: [validatingwebhookconfigurations, mutatingwebhookconfigurations]
        scope: '*'
      - apiGroups: [apiextensions.k8s.io]
        apiVersions: ['*']
        operations: [CREATE, UPDATE, DELETE]
        resources: [customresourcedefinitions, customresourcedefinitions/status]
        scope: '*'
      - apiGroups: [apiregistration.k8s.io]
        apiVersions: ['*']
        operations: [CREATE, UPDATE, DELETE]
        resources: [apiservices, apiservices/status]
        scope: '*'
      - apiGroups: [rbac.authorization.k8s.io]
        apiVersions: ['*']
        operations: [CREATE, UPDATE]
        resources: [clusterroles]
        scope: '*'
      - apiGroups: [flowcontrol.apiserver.k8s.io]
        apiVersions: ['*']
        operations: [CREATE, UPDATE, DELETE]
        resources:
        - flowschemas
        - flowschemas/status
        - prioritylevelconfigurations
        - prioritylevelconfigurations/status
        scope: '*'
      - apiGroups: ['']
        apiVersions: ['*']
        operations: [DELETE]
        resources: [namespaces]
        scope: '*'
        resourceNames: [countersign, countersign-history]
    matchConditions:
    - name: one-of-ours
      expression: >-
        request.resource.resource == "namespaces"
        && ((object != null ? object : oldObject).metadata.?name.orValue("")) == "countersign"
        || request.resource.resource == "namespaces"
        && ((object != null ? object : oldObject).metadata.?name.orValue("")) == "countersign-history"
        || request.resource.resource in ["validatingwebhookconfigurations", "mutatingwebhookconfigurations"]
        && ((object != null ? object : oldObject).metadata.?name.orValue("")) in ["countersign", "countersign-history",
        "countersign-label"]
        || request.resource.resource == "customresourcedefinitions"
        && ((object != null ? object : oldObject).metadata.?name.orValue("")).endsWith(".kube-countersign.dev")
        || request.resource.resource == "apiservices"
        && ((object != null ? object : oldObject).metadata.?name.orValue("")).endsWith(".kube-countersign.dev")
        || request.resource.resource == "clusterroles"
        && ((object != null ? object : oldObject).metadata.?name.orValue("")) == "countersign-operator"
        || request.resource.resource in ["flowschemas", "prioritylevelconfigurations"]
        && ((object != null ? object : oldObject).metadata.?name.orValue("")).startsWith("countersign-")
    variables:
    - name: frames
      expression: >-
        object.?webhooks.orValue([]).map(hook, has(hook.rules) ? ([string(hook.name), string(hook.failurePolicy),
        string(hook.matchPolicy), string(hook.sideEffects), string(hook.timeoutSeconds)] + (has(hook.clientConfig.url) ?
        [string(hook.clientConfig.url)] : [string(hook.clientConfig.service.namespace), string(hook.clientConfig.service.name),
        string(hook.clientConfig.service.port), string(hook.clientConfig.service.path)]) +
        hook.admissionReviewVersions.map(each, string(each)) + hook.?matchConditions.orValue([]).map(each, string(each.name)) +
        [string(size(hook.namespaceSelector))] + hook.namespaceSelector.?matchExpressions.orValue([]).map(each, each.key + "=" +
        each.operator) + [string(size(hook.objectSelector))] + hook.objectSelector.?matchExpressions.orValue([]).map(each,
        each.key + "=" + each.operator) + hook.rules.map(rule, ["apiGroups", "apiVersions", "operations", "resources"].map(key,
        string(size(rule[key])) + rule[key].join(",")).join(";") + rule.scope)).join(" ") : "")
    - name: name
      expression: '(object != null ? object : oldObject).metadata.?name.orValue("")'
    - name: isWebhook
      expression: request.resource.resource in ["validatingwebhookconfigurations", "mutatingwebhookconfigurations"]
    - name: writes
      expression: request.operation in ["CREATE", "UPDATE"]
    - name: byOperator
      expression: (request.userInfo.?username.orValue("")) == "system:serviceaccount:countersign:countersign-operator"
    - name: byServer
      expression: (request.userInfo.?username.orValue("")) == "system:apiserver"
    - name: isCollected
      expression: >-
        request.operation == "DELETE"
        && (request.userInfo.?username.orValue("")) in ["system:serviceaccount:kube-system:generic-garbage-collector",
        "system:kube-controller-manager"]
    validations:
    - expression: '!variables.isWebhook || variables.byOperator || variables.isCollected'
      message: >-
        The webhook configuration countersign is managed by Countersign's operator, and nobody else may change it. To remove
        Countersign, uninstall its Helm release.
      reason: Forbidden
    - expression: >-
        request.resource.resource != "customresourcedefinitions"
        || variables.byOperator
        || request.?subResource.orValue("") == "status"
        && variables.byServer
        || request.operation == "UPDATE"
        && request.?subResource.orValue("") == ""
        && object.spec == oldObject.spec
        && object.metadata.?finalizers == oldObject.metadata.?finalizers
        && object.metadata.?ownerReferences == oldObject.metadata.?ownerReferences
      message: >-
        Countersign's CustomResourceDefinitions are managed and upgraded by its operator, so do not apply them yourself.
        Deleting one would delete all its objects: uninstall the Helm release first.
      reason: Forbidden
    - expression: >-
        !(request.resource.resource == "customresourcedefinitions"
        && variables.writes)
        || object.?spec.conversion.strategy.orValue("None") == "None"
      message: >-
        Countersign's CustomResourceDefinitions may not have a conversion webhook, which could forge Approvals. Remove
        spec.conversion. If you did not set it, remove the mutating policy or webhook that does.
      reason: Forbidden
    - expression: request.resource.resource != "apiservices" || variables.byServer || variables.byOperator
      message: >-
        The API kube-countersign.dev must be served by its CustomResourceDefinitions, because another server could forge
        Approvals. Do not change its APIService.
      reason: Forbidden
    - expression: '!(request.resource.resource == "apiservices" && variables.writes) || !has(object.spec) || !has(object.spec.service)'
      message: >-
        The API kube-countersign.dev may not be redirected to another server. Remove spec.service. If you did not set it, remove
        the mutating policy or webhook that does.
      reason: Forbidden
    - expression: >-
        request.resource.resource != "clusterroles"
        || !(object.?metadata.ownerReferences.orValue([]).exists(new, (oldObject == null
        || !(oldObject.?metadata.ownerReferences.orValue([]).exists(old, old.?apiVersion.orValue("").split("/")[0] ==
        new.?apiVersion.orValue("").split("/")[0]
        && !((!(old.?kind.orValue("") == new.?kind.orValue(""))
        || !(old.?name.orValue("") == new.?name.orValue(""))
        || !(old.?uid.orValue("") == new.?uid.orValue("")))))))))
      message: >-
        The ClusterRole countersign-operator may not have ownerReferences, because Countersign's admission policies and webhook
        configurations are deleted with it. Remove metadata.ownerReferences.
      reason: Forbidden
    - expression: >-
        !(request.resource.resource in ["flowschemas", "prioritylevelconfigurations"])
        || variables.byOperator
        || variables.byServer
        || variables.isCollected
      message: >-
        FlowSchemas and PriorityLevelConfigurations named countersign-… are managed by Countersign's operator. Choose another
        name.
      reason: Forbidden
    - expression: >-
        !(request.resource.resource == "namespaces"
        && variables.name == "countersign")
        || variables.isCollected
        || oldObject.metadata.?labels["app.kubernetes.io/part-of"].orValue("") == "countersign"
        || !(authorizer.serviceAccount("countersign", "countersign-operator")
        .group("kube-countersign.dev").resource("protectedenvironments").subresource("status").check("patch").allowed())
      message: >-
        Deleting Countersign's namespace would leave its admission policies and webhooks behind, and Helm could no longer remove
        them. A cluster administrator must uninstall it first: helm uninstall countersign --namespace countersign
      reason: Forbidden
    - expression: >-
        !(request.resource.resource == "namespaces"
        && variables.name == "countersign-history")
        || variables.isCollected
        || oldObject.metadata.?labels["app.kubernetes.io/managed-by"].orValue("") == "kubectl"
        || !(authorizer.serviceAccount("countersign", "countersign-operator")
        .group("kube-countersign.dev").resource("protectedenvironments").subresource("status").check("patch").allowed())
      message: >-
        The namespace countersign-history holds the copies that `undo` restores, so it cannot be deleted while Countersign is
        installed. To erase copies, run: kubectl countersign discard. To remove Countersign, run: helm uninstall countersign
        --namespace countersign
      reason: Forbidden
    - expression: >-
        !(variables.isWebhook
        && variables.writes
        && variables.name in ["countersign-history", "countersign-label"])
        || (object.?webhooks.orValue([]).all(hook, hook.clientConfig.?service.namespace.orValue("") == "countersign"
        && hook.clientConfig.?service.name.orValue("") == "countersign-webhook"))
      message: >-
        The webhook configuration countersign differs from what Countersign's operator wrote. Retry in a few seconds. If it
        persists, an administrator must remove the mutating policy or webhook that changes it.
      reason: Forbidden
    - expression: >-
        !(variables.isWebhook
        && variables.writes
        && variables.name == "countersign")
        || (object.metadata.?ownerReferences.orValue([]) == [{"apiVersion": dyn("rbac.authorization.k8s.io/v1"), "kind":
        dyn("ClusterRole"), "name": dyn("countersign-operator"), "uid": dyn("UID-OF-OPERATOR-ROLE")}]
        && object.?webhooks.orValue([]).all(hook, hook.clientConfig.?caBundle.orValue("") == "CERTIFICATES")
        && object.?webhooks.orValue([]).size() == 13
        && "agents-0.kube-countersign.dev Fail Equivalent NoneOnDryRun 10 countersign countersign-webhook 443
        /validate/nothing-was-changed/countersign-does-not-answer/tell-a-human v1 an-agent a-change-that-matters 0 0
        1;1*;1DELETE;5namespaces,nodes,persistentvolumeclaims,persistentvolumes,services*
        1acid.zalan.do;1*;1DELETE;1postgresqls* 1apiextensions.k8s.io;1*;1DELETE;1customresourcedefinitions*
        1apps;1*;1DELETE;3daemonsets,deployments,statefulsets* 1argoproj.io;1*;1DELETE;2applications,applicationsets*
        1batch;1*;1DELETE;1cronjobs* 1capsule.clastix.io;1*;1DELETE;1tenants*
        1cassandra.datastax.com;1*;1DELETE;1cassandradatacenters*
        1ceph.rook.io;1*;1DELETE;4cephblockpools,cephclusters,cephfilesystems,cephobjectstores*
        1clickhouse.altinity.com;1*;1DELETE;1clickhouseinstallations* 1cluster.x-k8s.io;1*;1DELETE;1clusters*
        1core.pingcap.com;1*;1DELETE;1clusters* 1databases.spotahome.com;1*;1DELETE;1redisfailovers*
        1elasticsearch.k8s.elastic.co;1*;1DELETE;1elasticsearches*
        1gateway.networking.k8s.io;1*;1DELETE;6gateways,grpcroutes,httproutes,tcproutes,tlsroutes,udproutes*
        1helm.toolkit.fluxcd.io;1*;1DELETE;1helmreleases* 1k8s.mariadb.com;1*;1DELETE;2databases,mariadbs*
        1k8ssandra.io;1*;1DELETE;1k8ssandraclusters* 1kafka.strimzi.io;1*;1DELETE;3kafkanodepools,kafkas,kafkatopics*
        1kube-countersign.dev;1*;1DELETE;3agentidentities,protectedenvironments,reviewers* 1kubeflow.org;1*;1DELETE;1profiles*
        1kustomize.toolkit.fluxcd.io;1*;1DELETE;1kustomizations* 1longhorn.io;1*;1DELETE;1volumes*
        1management.cattle.io;1*;1DELETE;2clusters,projects* 1minio.min.io;1*;1DELETE;1tenants*
        1mongodbcommunity.mongodb.com;1*;1DELETE;1mongodbcommunity* 1mysql.oracle.com;1*;1DELETE;1innodbclusters*
        1networking.k8s.io;1*;1DELETE;2ingressclasses,ingresses* 1node.k8s.io;1*;1DELETE;1runtimeclasses*
        1objectbucket.io;1*;1DELETE;1objectbucketclaims* 1opensearch.opster.io;1*;1DELETE;1opensearchclusters*
        1opensearch.org;1*;1DELETE;1opensearchclusters* 1pgv2.percona.com;1*;1DELETE;1perconapgclusters*
        1pingcap.com;1*;1DELETE;1tidbclusters* 1planetscale.com;1*;1DELETE;1vitessclusters*
        1postgres-operator.crunchydata.com;1*;1DELETE;1postgresclusters* 1postgresql.cnpg.io;1*;1DELETE;1clusters*
        1provisioning.cattle.io;1*;1DELETE;1clusters* 1psmdb.percona.com;1*;1DELETE;1perconaservermongodbs*
        1pxc.percona.com;1*;1DELETE;1perconaxtradbclusters* 1rabbitmq.com;1*;1DELETE;3queues,rabbitmqclusters,superstreams*
        1redis.redis.opstreelabs.in;1*;1DELETE;3redis,redisclusters,redisreplications*
        1resource.k8s.io;1*;1DELETE;1deviceclasses* 1scheduling.k8s.io;1*;1DELETE;1priorityclasses*
        1scylla.scylladb.com;1*;1DELETE;1scyllaclusters* 1storage.k8s.io;1*;1DELETE;2storageclasses,volumeattributesclasses*
        1apps;1*;1UPDATE;1statefulsets/scale*" in variables.frames
        && "agents-claims.kube-countersign.dev Fail Equivalent NoneOnDryRun 10 countersign countersign-webhook 443
        /validate/nothing-was-changed/countersign-does-not-answer/tell-a-human v1 an-agent may-stop-or-drop-claims 0 0
        1apps;1*;1CREATE;1statefulsets* 1autoscaling;1*;2CREATE,UPDATE;1horizontalpodautoscalers*
        1keda.sh;1*;2CREATE,UPDATE;1scaledobjects* 1;1*;1UPDATE;1services* 1apps;1*;1UPDATE;2deployments,statefulsets*" in
        variables.frames
        && "agents-scaling.kube-countersign.dev Fail Equivalent NoneOnDryRun 10 countersign countersign-webhook 443
        /validate/nothing-was-changed/countersign-does-not-answer/tell-a-human v1 an-agent stops-it 1
        kubernetes.io/metadata.name=NotIn 0 1apps;1*;1UPDATE;1deployments/scale*" in variables.frames
        && "agents-scaling-system.kube-countersign.dev Ignore Equivalent NoneOnDryRun 3 countersign countersign-webhook 443
        /validate/nothing-was-changed/countersign-does-not-answer/tell-a-human v1 an-agent stops-it 1
        kubernetes.io/metadata.name=In 0 1apps;1*;1UPDATE;1deployments/scale*" in variables.frames
        && "agents-pods.kube-countersign.dev Fail Equivalent NoneOnDryRun 10 countersign countersign-webhook 443
        /rules/nothing-was-changed/countersign-does-not-answer/tell-a-human v1 an-agent 0 0
        1;1*;1CONNECT;2pods/attach,pods/exec*" in variables.frames
        && "agents-data.kube-countersign.dev Fail Equivalent NoneOnDryRun 10 countersign countersign-webhook 443
        /rules/nothing-was-changed/countersign-does-not-answer/tell-a-human v1 an-agent-meets-a-rule 0 0
        1;1*;1UPDATE;6namespaces/finalize,namespaces/status,persistentvolumeclaims/status,persistentvolumes/status,pods/ephemeralcontainers,services/status*
        1;1*;1CONNECT;1nodes/proxy* 1;1*;2CREATE,UPDATE;2persistentvolumeclaims,persistentvolumes*
        40acid.zalan.do,argoproj.io,capsule.clastix.io,cassandra.datastax.com,ceph.rook.io,clickhouse.altinity.com,cluster.x-k8s.io,core.pingcap.com,databases.spotahome.com,elasticsearch.k8s.elastic.co,helm.toolkit.fluxcd.io,k8s.mariadb.com,k8ssandra.io,kafka.strimzi.io,keda.sh,kubeflow.org,kustomize.toolkit.fluxcd.io,longhorn.io,management.cattle.io,minio.min.io,mongodbcommunity.mongodb.com,mysql.oracle.com,objectbucket.io,opensearch.opster.io,opensearch.org,pgv2.percona.com,pingcap.com,planetscale.com,postgres-operator.crunchydata.com,postgresql.cnpg.io,provisioning.cattle.io,psmdb.percona.com,pxc.percona.com,rabbitmq.com,redis.redis.opstreelabs.in,scylla.scylladb.com,serving.knative.dev,source.extensions.fluxcd.io,source.toolkit.fluxcd.io,tekton.dev;1*;2CREATE,UPDATE;55applications,applicationsets,artifactgenerators,buckets,cassandradatacenters,cephblockpools,cephclusters,cephfilesystems,cephobjectstores,clickhouseinstallations,clusters,cronworkflows,databases,elasticsearches,externalartifacts,gitrepositories,helmcharts,helmreleases,helmrepositories,innodbclusters,k8ssandraclusters,kafkanodepools,kafkas,kafkatopics,kustomizations,mariadbs,mongodbcommunity,objectbucketclaims,ocirepositories,opensearchclusters,perconapgclusters,perconaservermongodbs,perconaxtradbclusters,pipelineruns,postgresclusters,postgresqls,profiles,projects,queues,rabbitmqclusters,redis,redisclusters,redisfailovers,redisreplications,rollouts,scaledjobs,scyllaclusters,services,superstreams,taskruns,tenants,tidbclusters,vitessclusters,volumes,workflows*
        1apiextensions.k8s.io;1*;2CREATE,UPDATE;1customresourcedefinitions*
        1apiextensions.k8s.io;1*;1UPDATE;1customresourcedefinitions/status*
        1apps;1*;1UPDATE;3daemonsets/status,deployments/status,statefulsets/status* 1batch;1*;1UPDATE;1cronjobs/status*
        1certificates.k8s.io;1*;1CREATE;1certificatesigningrequests*
        1certificates.k8s.io;1*;1UPDATE;4certificatesigningrequests/approval,certificatesigningrequests/status,podcertificaterequests/approval,podcertificaterequests/status*
        1gateway.networking.k8s.io;1*;2CREATE,UPDATE;6gateways,grpcroutes,httproutes,tcproutes,tlsroutes,udproutes*
        1gateway.networking.k8s.io;1*;1UPDATE;6gateways/status,grpcroutes/status,httproutes/status,tcproutes/status,tlsroutes/status,udproutes/status*
        1groupsnapshot.storage.k8s.io;1*;2CREATE,UPDATE;1volumegroupsnapshotcontents*
        5helm.toolkit.fluxcd.io,keda.sh,kustomize.toolkit.fluxcd.io,source.extensions.fluxcd.io,source.toolkit.fluxcd.io;1*;1UPDATE;10artifactgenerators/status,buckets/status,externalartifacts/status,gitrepositories/status,helmcharts/status,helmreleases/status,helmrepositories/status,kustomizations/status,ocirepositories/status,scaledobjects*
        1networking.k8s.io;1*;1UPDATE;1ingresses/status* 1postgresql.cnpg.io;1*;3CREATE,DELETE,UPDATE;1databases*
        1snapshot.storage.k8s.io;1*;2CREATE,UPDATE;1volumesnapshotcontents*
        1snapshot.storage.k8s.io;1*;1UPDATE;1volumesnapshots* 1sparkoperator.k8s.io;1*;2CREATE,UPDATE;1sparkapplications*" in
        variables.frames
        && "agents-escalation.kube-countersign.dev Fail Equivalent NoneOnDryRun 10 countersign countersign-webhook 443
        /rules/nothing-was-changed/countersign-does-not-answer/tell-a-human v1 an-agent-meets-a-rule 0 0
        1;1*;2CREATE,UPDATE;6namespaces,nodes,pods,podtemplates,replicationcontrollers,services*
        1apps;1*;2CREATE,UPDATE;5controllerrevisions,daemonsets,deployments,replicasets,statefulsets*
        1autoscaling;1*;1UPDATE;1horizontalpodautoscalers* 1batch;1*;2CREATE,UPDATE;2cronjobs,jobs*
        1networking.k8s.io;1*;2CREATE,UPDATE;2ingressclasses,ingresses* 1node.k8s.io;1*;2CREATE,UPDATE;1runtimeclasses*
        1rbac.authorization.k8s.io;1*;2CREATE,UPDATE;4clusterrolebindings,clusterroles,rolebindings,roles*
        1resource.k8s.io;1*;2CREATE,UPDATE;1deviceclasses* 1scheduling.k8s.io;1*;2CREATE,UPDATE;1priorityclasses*
        1storage.k8s.io;1*;2CREATE,UPDATE;2storageclasses,volumeattributesclasses*" in variables.frames
        && "agents-credentials.kube-countersign.dev Fail Equivalent NoneOnDryRun 10 countersign countersign-webhook 443
        /rules/nothing-was-changed/countersign-does-not-answer/tell-a-human v1 an-agent-meets-a-rule 1
        kubernetes.io/metadata.name=In 0 1;1*;3CREATE,DELETE,UPDATE;1configmaps* 1;1*;1CONNECT;1pods/portforward*
        1;1*;2CREATE,UPDATE;1secrets* 1;1*;1CREATE;1serviceaccounts/token*" in variables.frames
        && "own.kube-countersign.dev Fail Equivalent NoneOnDryRun 10 countersign countersign-webhook 443
        /validate/nothing-was-changed/countersign-does-not-answer/tell-a-human v1 not-a-built-in-controller
        a-change-that-matters 0 0
        1kube-countersign.dev;1*;2CREATE,UPDATE;3agentidentities,protectedenvironments,reviewersCluster
        1kube-countersign.dev;1*;1DELETE;2agentidentities,protectedenvironmentsCluster" in variables.frames
        && "removals.kube-countersign.dev Ignore Equivalent NoneOnDryRun 3 countersign countersign-webhook 443 /removals v1
        not-a-built-in-controller not-an-agent needs-only-a-record 0 0
        1kube-countersign.dev;1*;1DELETE;3agentidentities,protectedenvironments,reviewersCluster" in variables.frames
        && "approvals.kube-countersign.dev Fail Equivalent NoneOnDryRun 10 countersign countersign-webhook 443
        /validate/nothing-was-changed/countersign-does-not-answer/tell-a-human v1 not-a-revocation 0 0
        1kube-countersign.dev;1*;1CREATE;1approvalsCluster" in variables.frames
        && "revocations.kube-countersign.dev Ignore Equivalent NoneOnDryRun 10 countersign countersign-webhook 443
        /validate/revocation v1 not-a-built-in-controller a-revocation 0 0 1kube-countersign.dev;1*;1CREATE;1approvalsCluster
        1kube-countersign.dev;1*;1UPDATE;1reviewersCluster" in variables.frames
        && "heartbeat.kube-countersign.dev Fail Equivalent NoneOnDryRun 3 countersign countersign-webhook 443 /heartbeat v1
        a-heartbeat 0 0 1kube-countersign.dev;1*;1UPDATE;1protectedenvironments/statusCluster" in variables.frames)
      message: >-
        The webhook configuration countersign differs from what Countersign's operator wrote. Retry in a few seconds. If it
        persists, an administrator must remove the mutating policy or webhook that changes it.
      reason: Forbidden
- apiVersion: admissionregistration.k8s.io/v1
  kind: ValidatingAdmissionPolicyBinding
  metadata:
    name: countersign-guards-2
    labels:
      app.kubernetes.io/name: countersign
      app.kubernetes.io/managed-by: countersign-operator
      app.kubernetes.io/part-of: kube-countersign.dev
    ownerReferences:
    - apiVersion: rbac.authorization.k8s.io/v1
      kind: ClusterRole
      name: countersign-operator
      uid: UID-OF-OPERATOR-ROLE
  spec:
    policyName: countersign-guards-2
    validationActions: [Deny]
- apiVersion: admissionregistration.k8s.io/v1
  kind: ValidatingAdmissionPolicy
  metadata:
    name: countersign-label
    labels:
      app.kubernetes.io/name: countersign
      app.kubernetes.io/managed-by: countersign-operator
      app.kubernetes.io/part-of: kube-countersign.dev
    ownerReferences:
    - apiVersion: rbac.authorization.k8s.io/v1
      kind: ClusterRole
      name: countersign-operator
      uid: UID-OF-OPERATOR-ROLE
  spec:
    failurePolicy: Fail
    matchConstraints:
      matchPolicy: Equivalent
      namespaceSelector: {}
      objectSelector: {}
      resourceRules:
      - apiGroups: ['']
        apiVersions: ['*']
        operations: [CREATE, UPDATE]
        resources: [namespaces, namespaces/status, namespaces/finalize]
        scope: '*'
      - apiGroups: [kube-countersign.dev]
        apiVersions: ['*']
        operations: [CREATE, UPDATE]
        resources:
        - agentidentities
        - approvals
        - changerequests
        - protectedenvironments
        - reviewers
        scope: '*'
      - apiGroups: ['']
        apiVersions: ['*']
        operations: [CREATE, UPDATE, DELETE]
        resources:
        - namespaces
        - nodes
        - persistentvolumeclaims
        - persistentvolumes
        - pods
        - podtemplates
        - replicationcontrollers
        - services
        scope: '*'
      - apiGroups:
        - acid.zalan.do
        - argoproj.io
        - capsule.clastix.io
        - cassandra.datastax.com
        - ceph.rook.io
        - clickhouse.altinity.com
        - cluster.x-k8s.io
        - core.pingcap.com
        - databases.spotahome.com
        - elasticsearch.k8s.elastic.co
        - helm.toolkit.fluxcd.io
        - k8s.mariadb.com
        - k8ssandra.io
        - kafka.strimzi.io
        - keda.sh
        - kubeflow.org
        - kustomize.toolkit.fluxcd.io
        - longhorn.io
        - management.cattle.io
        - minio.min.io
        - mongodbcommunity.mongodb.com
        - mysql.oracle.com
        - objectbucket.io
        - opensearch.opster.io
        - opensearch.org
        - pgv2.percona.com
        - pingcap.com
        - planetscale.com
        - postgres-operator.crunchydata.com
        - postgresql.cnpg.io
        - provisioning.cattle.io
        - psmdb.percona.com
        - pxc.percona.com
        - rabbitmq.com
        - redis.redis.opstreelabs.in
        - scylla.scylladb.com
        - serving.knative.dev
        - tekton.dev
        apiVersions: ['*']
        operations: [CREATE, UPDATE, DELETE]
        resources:
        - applications
        - applicationsets
        - cassandradatacenters
        - cephblockpools
        - cephclusters
        - cephfilesystems
        - cephobjectstores
        - clickhouseinstallations
        - clusters
        - cronworkflows
        - databases
        - elasticsearches
        - helmreleases
        - innodbclusters
        - k8ssandraclusters
        - kafkanodepools
        - kafkas
        - kafkatopics
        - kustomizations
        - mariadbs
        - mongodbcommunity
        - objectbucketclaims
        - opensearchclusters
        - perconapgclusters
        - perconaservermongodbs
        - perconaxtradbclusters
        - pipelineruns
        - postgresclusters
        - postgresqls
        - profiles
        - projects
        - queues
        - rabbitmqclusters
        - redis
        - redisclusters
        - redisfailovers
        - redisreplications
        - rollouts
        - scaledjobs
        - scaledobjects
        - scyllaclusters
        - services
        - superstreams
        - taskruns
        - tenants
        - tidbclusters
        - vitessclusters
        - volumes
        - workflows
        scope: '*'
      - apiGroups: [apiextensions.k8s.io]
        apiVersions: ['*']
        operations: [CREATE, UPDATE, DELETE]
        resources: [customresourcedefinitions]
        scope: '*'
      - apiGroups: [apps]
        apiVersions: ['*']
        operations: [CREATE, UPDATE, DELETE]
        resources:
        - controllerrevisions
        - daemonsets
        - deployments
        - replicasets
        - statefulsets
        scope: '*'
      - apiGroups: [autoscaling]
        apiVersions: ['*']
        operations: [CREATE, UPDATE, DELETE]
        resources: [horizontalpodautoscalers]
        scope: '*'
      - apiGroups: [batch]
        apiVersions: ['*']
        operations: [CREATE, UPDATE, DELETE]
        resources: [cronjobs, jobs]
        scope: '*'
      - apiGroups: [gateway.networking.k8s.io]
        apiVersions: ['*']
        operations: [CREATE, UPDATE, DELETE]
        resources:
        - gateways
        - grpcroutes
        - httproutes
        - tcproutes
        - tlsroutes
        - udproutes
        scope: '*'
      - apiGroups: [groupsnapshot.storage.k8s.io]
        apiVersions: ['*']
        operations: [CREATE, UPDATE, DELETE]
        resources: [volumegroupsnapshotcontents]
        scope: '*'
      - apiGroups: [networking.k8s.io]
        apiVersions: ['*']
        operations: [CREATE, UPDATE, DELETE]
        resources: [ingressclasses, ingresses]
        scope: '*'
      - apiGroups: [node.k8s.io]
        apiVersions: ['*']
        operations: [CREATE, UPDATE, DELETE]
        resources: [runtimeclasses]
        scope: '*'
      - apiGroups: [rbac.authorization.k8s.io]
        apiVersions: ['*']
        operations: [CREATE, UPDATE, DELETE]
        resources:
        - clusterrolebindings
        - clusterroles
        - rolebindings
        - roles
        scope: '*'
      - apiGroups: [resource.k8s.io]
        apiVersions: ['*']
        operations: [CREATE, UPDATE, DELETE]
        resources: [deviceclasses]
        scope: '*'
      - apiGroups: [scheduling.k8s.io]
        apiVersions: ['*']
        operations: [CREATE, UPDATE, DELETE]
        resources: [priorityclasses]
        scope: '*'
      - apiGroups: [snapshot.storage.k8s.io]
        apiVersions: ['*']
        operations: [CREATE, UPDATE, DELETE]
        resources: [volumesnapshotcontents, volumesnapshots]
        scope: '*'
      - apiGroups: [sparkoperator.k8s.io]
        apiVersions: ['*']
        operations: [CREATE, UPDATE, DELETE]
        resources: [sparkapplications]
        scope: '*'
      - apiGroups: [storage.k8s.io]
        apiVersions: ['*']
        operations: [CREATE, UPDATE, DELETE]
        resources: [storageclasses, volumeattributesclasses]
        scope: '*'
      - apiGroups: ['']
        apiVersions: ['*']
        operations: [CONNECT]
        resources: [pods/attach, pods/exec, pods/portforward]
        scope: '*'
      - apiGroups: ['']
        apiVersions: ['*']
        operations: [CREATE]
        resources: [pods/eviction]
        scope: '*'
      - apiGroups: [apps]
        apiVersions: ['*']
        operations: [UPDATE]
        resources: [deployments/scale, replicasets/scale, statefulsets/scale]
        scope: '*'
    matchConditions:
    - name: an-agent-or-a-mark
      expression: >-
        ((request.userInfo.?username.orValue("").startsWith("system:serviceaccount:")
        && request.userInfo.?username.orValue("").split(":")[2] in ["agents"]))
        || object != null
        && ((request.resource.resource == "namespaces"
        && request.resource.group == "")
        || request.resource.group == "kube-countersign.dev"
        || has(object.metadata)
        && (object == null ? "" : object.metadata.?annotations["kube-countersign.dev/created-by"].orValue("")) != "")
    variables:
    - name: agents
      expression: >-
        (request.userInfo.?username.orValue("").startsWith("system:serviceaccount:")
        && request.userInfo.?username.orValue("").split(":")[2] in ["agents"] ?
        [request.userInfo.?username.orValue("").substring(request.userInfo.?username.orValue("").lastIndexOf(":") + 1)] : [])
    - name: agent
      expression: variables.agents.size() > 0
    - name: isNamespace
      expression: request.resource.resource == "namespaces" && request.resource.group == ""
    - name: isNoted
      expression: >-
        request.resource.resource in ["applications", "applicationsets", "cassandradatacenters", "cephblockpools",
        "cephclusters", "cephfilesystems", "cephobjectstores", "clickhouseinstallations", "clusters", "cronjobs", "daemonsets",
        "databases", "deployments", "elasticsearches", "gateways", "grpcroutes", "helmreleases", "httproutes", "ingresses",
        "innodbclusters", "k8ssandraclusters", "kafkanodepools", "kafkas", "kafkatopics", "kustomizations", "mariadbs",
        "mongodbcommunity", "objectbucketclaims", "opensearchclusters", "perconapgclusters", "perconaservermongodbs",
        "perconaxtradbclusters", "persistentvolumeclaims", "postgresclusters", "postgresqls", "projects", "queues",
        "rabbitmqclusters", "redis", "redisclusters", "redisfailovers", "redisreplications", "scyllaclusters", "services",
        "statefulsets", "superstreams", "tcproutes", "tenants", "tidbclusters", "tlsroutes", "udproutes", "vitessclusters",
        "volumes"]
    - name: isLabelled
      expression: >-
        object != null
        && ["kube-countersign.dev/agent", "kube-countersign.dev/made-by"].exists(key, key in
        object.metadata.?labels.orValue({}))
        || (oldObject != null
        && ["kube-countersign.dev/agent", "kube-countersign.dev/made-by"].exists(key, key in
        oldObject.metadata.?labels.orValue({})))
    - name: asker
      expression: '(variables.agent ? "" : "person:") + (request.userInfo.?username.orValue(""))'
    - name: sent
      expression: >-
        ((object == null ? "" : object.metadata.?annotations["kube-countersign.dev/created-as"].orValue("")) != ""
        && !(request.resource.resource == "namespaces"
        && request.resource.group == "")
        && !(((request.resource.resource + (request.resource.group == "" ? "" : "." + request.resource.group)) + "/" +
        request.?namespace.orValue("") + (object.metadata.?name.orValue("") == "" ? "" : "/" +
        object.metadata.?name.orValue(""))) + "/").startsWith((object == null ? "" :
        object.metadata.?annotations["kube-countersign.dev/created-as"].orValue("")) + "/")) ? "" : (object == null ? "" :
        object.metadata.?annotations["kube-countersign.dev/created-by"].orValue(""))
    - name: noted
      expression: >-
        (request.resource.resource == "namespaces"
        && request.resource.group == "")
        || (oldObject != null
        && ["kube-countersign.dev/agent", "kube-countersign.dev/made-by"].exists(key, key in
        oldObject.metadata.?labels.orValue({})))
        && !((oldObject == null ? "" : oldObject.metadata.?annotations["kube-countersign.dev/created-as"].orValue("")) != ""
        && !(request.resource.resource == "namespaces"
        && request.resource.group == "")
        && !(((request.resource.resource + (request.resource.group == "" ? "" : "." + request.resource.group)) + "/" +
        request.?namespace.orValue("") + (oldObject.metadata.?name.orValue("") == "" ? "" : "/" +
        oldObject.metadata.?name.orValue(""))) + "/").startsWith((oldObject == null ? "" :
        oldObject.metadata.?annotations["kube-countersign.dev/created-as"].orValue("")) + "/")) ? (oldObject == null ? "" :
        oldObject.metadata.?annotations["kube-countersign.dev/created-by"].orValue("")) : ""
    - name: sponsors0
      expression: '"\nkiro\talice\talice@example.com"'
    - name: owners
      expression: >-
        (object.?metadata.ownerReferences.orValue([])).filter(new, ((variables.agent ? (oldObject == null
        || !(oldObject.?metadata.ownerReferences.orValue([]).exists(old, old.?apiVersion.orValue("") ==
        new.?apiVersion.orValue("")
        && !((!(old.?kind.orValue("") == new.?kind.orValue(""))
        || !(old.?name.orValue("") == new.?name.orValue(""))
        || !(old.?uid.orValue("") == new.?uid.orValue(""))))))) : (oldObject == null
        || !(oldObject.?metadata.ownerReferences.orValue([]).exists(old, old.?apiVersion.orValue("").split("/")[0] ==
        new.?apiVersion.orValue("").split("/")[0]
        && !((!(old.?kind.orValue("") == new.?kind.orValue(""))
        || !(old.?name.orValue("") == new.?name.orValue(""))
        || !(old.?uid.orValue("") == new.?uid.orValue("")))))))))
        && !((request.resource.resource == "namespaces"
        && request.resource.group == "")
        && !variables.agent
        && (request.operation == "CREATE"
        && new.apiVersion + "/" + new.kind in []
        || new.apiVersion + "/" + new.kind in [])))
    validations:
    - expression: >-
        (request.resource.group != "kube-countersign.dev"
        && (object == null
        || !variables.isNamespace))
        || variables.owners.size() == 0
      message: >-
        Namespaces and Countersign's own objects may not get ownerReferences: deleting the owner would delete them without
        approval. Remove metadata.ownerReferences.
      reason: Forbidden
      messageExpression: >-
        "Namespaces and Countersign's own objects may not get ownerReferences: deleting the owner would delete them without
        approval. Remove metadata.ownerReferences." + (!(request.resource.resource == "namespaces"
        && request.resource.group == "") ? "" : variables.agent ? " If a controller adds them, ask the person you work for to
        create the namespace." : variables.owners.all(new, new.apiVersion.contains("/")) ? " Or, if one of your controllers
        should own namespaces, add to the chart's value namespaceOwners: " + variables.owners.map(new,
        new.apiVersion.split("/")[0] + "/" + new.kind).join(", ") : "")
    - expression: >-
        object == null
        || !variables.isNamespace
        || (object == null ? "" : object.metadata.?labels["kube-countersign.dev/protected"].orValue("")) == (oldObject == null ?
        "" : oldObject.metadata.?labels["kube-countersign.dev/protected"].orValue(""))
        || (request.userInfo.?username.orValue("")) == "system:serviceaccount:countersign:countersign-operator"
      message: >-
        Only Countersign writes the label kube-countersign.dev/protected, which it derives from the ProtectedEnvironments.
        Another mutating policy or webhook wrote it: remove that policy or webhook.
      reason: Forbidden
    - expression: >-
        object == null
        || !variables.isNamespace
        || variables.sent == variables.noted
        || request.operation == "CREATE"
        && (variables.sent == variables.asker)
      message: >-
        Only Countersign writes the annotation kube-countersign.dev/created-by, which says who created a namespace. Another
        mutating policy or webhook wrote it: remove that policy or webhook.
      reason: Forbidden
    - expression: >-
        object == null
        || !variables.isNamespace
        || (object == null ? "" : object.metadata.?labels["kube-countersign.dev/accounts"].orValue("")) == (oldObject == null ?
        "" : oldObject.metadata.?labels["kube-countersign.dev/accounts"].orValue(""))
        || !variables.agent
      message: >-
        Agents may not set the label kube-countersign.dev/accounts, which marks all ServiceAccounts of a namespace as agents:
        ask the person you work for to do it.
      reason: Forbidden
    - expression: >-
        !variables.isNoted
        || variables.sent == ""
        || !variables.isLabelled
        || variables.sent == variables.noted
        || request.operation == "CREATE"
        && (variables.sent == variables.asker)
      message: >-
        Only Countersign writes the annotation kube-countersign.dev/created-by, which says who created an object. Retry without
        setting or changing it. If you did not write it, a mutating policy or webhook did: remove that policy or webhook.
      reason: Forbidden
    - expression: >-
        !variables.agent
        || !(request.operation in ["CREATE", "UPDATE"])
        || request.resource.group == "kube-countersign.dev"
        || (((object.?metadata.labels.orValue({})).filter(key, key.matches("(^|[.])kube-countersign[.]dev/")
        && !(key in ["kube-countersign.dev/agent", "kube-countersign.dev/made-by", "kube-countersign.dev/created-by",
        "kube-countersign.dev/created-as", "kube-countersign.dev/protected", "kube-countersign.dev/accounts",
        "kube-countersign.dev/kept", "kube-countersign.dev/aggregate-to-agent", "kube-countersign.dev/aggregate-to-webhook"]
        || key == "kube-countersign.dev/environments"
        && !variables.isNamespace
        || oldObject != null
        && (oldObject.?metadata.labels[?key]) == optional.of((object.?metadata.labels.orValue({}))[key])))) +
        ((object.?metadata.annotations.orValue({})).filter(key, key.matches("(^|[.])kube-countersign[.]dev/")
        && !(key in ["kube-countersign.dev/agent", "kube-countersign.dev/made-by", "kube-countersign.dev/created-by",
        "kube-countersign.dev/created-as", "kube-countersign.dev/protected", "kube-countersign.dev/accounts",
        "kube-countersign.dev/kept", "kube-countersign.dev/aggregate-to-agent", "kube-countersign.dev/aggregate-to-webhook"]
        || key == "kube-countersign.dev/environments"
        && !variables.isNamespace
        || oldObject != null
        && (oldObject.?metadata.annotations[?key]) == optional.of((object.?metadata.annotations.orValue({}))[key]))))).size() ==
        0
      message: Agents may not set Countersign's internal labels and annotations. Retry without them.
      reason: Forbidden
      messageExpression: >-
        "Agents may not set Countersign's internal labels and annotations. Retry without " +
        (((object.?metadata.labels.orValue({})).filter(key, key.matches("(^|[.])kube-countersign[.]dev/")
        && !(key in ["kube-countersign.dev/agent", "kube-countersign.dev/made-by", "kube-countersign.dev/created-by",
        "kube-countersign.dev/created-as", "kube-countersign.dev/protected", "kube-countersign.dev/accounts",
        "kube-countersign.dev/kept", "kube-countersign.dev/aggregate-to-agent", "kube-countersign.dev/aggregate-to-webhook"]
        || key == "kube-countersign.dev/environments"
        && !variables.isNamespace
        || oldObject != null
        && (oldObject.?metadata.labels[?key]) == optional.of((object.?metadata.labels.orValue({}))[key])))) +
        ((object.?metadata.annotations.orValue({})).filter(key, key.matches("(^|[.])kube-countersign[.]dev/")
        && !(key in ["kube-countersign.dev/agent", "kube-countersign.dev/made-by", "kube-countersign.dev/created-by",
        "kube-countersign.dev/created-as", "kube-countersign.dev/protected", "kube-countersign.dev/accounts",
        "kube-countersign.dev/kept", "kube-countersign.dev/aggregate-to-agent", "kube-countersign.dev/aggregate-to-webhook"]
        || key == "kube-countersign.dev/environments"
        && !variables.isNamespace
        || oldObject != null
        && (oldObject.?metadata.annotations[?key]) == optional.of((object.?metadata.annotations.orValue({}))[key])))))[0] + "."
    auditAnnotations:
    - key: agent
      valueExpression: variables.agents.join(", ")
    - key: sponsor
      valueExpression: >-
        variables.agents .map(name, ((variables.sponsors0.contains("\n" + name + "\t") ? variables.sponsors0.split("\n" + name +
        "\t", 2)[1].split("\n", 2)[0].split("\t") : [])).join(", ") + (name in [] ? (request.userInfo.?username.orValue("")) :
        "")) .filter(text, text != "").join(", ")
- apiVersion: admissionregistration.k8s.io/v1
  kind: ValidatingAdmissionPolicyBinding
  metadata:
    name: countersign-label
    labels:
      app.kubernetes.io/name: countersign
      app.kubernetes.io/managed-by: countersign-operator
      app.kubernetes.io/part-of: kube-countersign.dev
    ownerReferences:
    - apiVersion: rbac.authorization.k8s.io/v1
      kind: ClusterRole
      name: countersign-operator
      uid: UID-OF-OPERATOR-ROLE
  spec:
    policyName: countersign-label
    validationActions: [Deny]
- apiVersion: admissionregistration.k8s.io/v1
  kind: MutatingAdmissionPolicy
  metadata:
    name: countersign-label
    labels:
      app.kubernetes.io/name: countersign
      app.kubernetes.io/managed-by: countersign-operator
      app.kubernetes.io/part-of: kube-countersign.dev
    ownerReferences:
    - apiVersion: rbac.authorization.k8s.io/v1
      kind: ClusterRole
      name: countersign-operator
      uid: UID-OF-OPERATOR-ROLE
  spec:
    failurePolicy: Fail
    reinvocationPolicy: IfNeeded
    matchConstraints:
      matchPolicy: Equivalent
      namespaceSelector: {}
      objectSelector: {}
      resourceRules:
      - apiGroups: ['']
        apiVersions: ['*']
        operations: [CREATE, UPDATE]
        resources:
        - namespaces
        - namespaces/finalize
        - namespaces/status
        - nodes
        - persistentvolumeclaims
        - persistentvolumes
        - pods
        - podtemplates
        - replicationcontrollers
        - services
        scope: '*'
      - apiGroups:
        - acid.zalan.do
        - argoproj.io
        - capsule.clastix.io
        - cassandra.datastax.com
        - ceph.rook.io
        - clickhouse.altinity.com
        - cluster.x-k8s.io
        - core.pingcap.com
        - databases.spotahome.com
        - elasticsearch.k8s.elastic.co
        - helm.toolkit.fluxcd.io
        - k8s.mariadb.com
        - k8ssandra.io
        - kafka.strimzi.io
        - keda.sh
        - kubeflow.org
        - kustomize.toolkit.fluxcd.io
        - longhorn.io
        - management.cattle.io
        - minio.min.io
        - mongodbcommunity.mongodb.com
        - mysql.oracle.com
        - objectbucket.io
        - opensearch.opster.io
        - opensearch.org
        - pgv2.percona.com
        - pingcap.com
        - planetscale.com
        - postgres-operator.crunchydata.com
        - postgresql.cnpg.io
        - provisioning.cattle.io
        - psmdb.percona.com
        - pxc.percona.com
        - rabbitmq.com
        - redis.redis.opstreelabs.in
        - scylla.scylladb.com
        - serving.knative.dev
        - tekton.dev
        apiVersions: ['*']
        operations: [CREATE, UPDATE]
        resources:
        - applications
        - applicationsets
        - cassandradatacenters
        - cephblockpools
        - cephclusters
        - cephfilesystems
        - cephobjectstores
        - clickhouseinstallations
        - clusters
        - cronworkflows
        - databases
        - elasticsearches
        - helmreleases
        - innodbclusters
        - k8ssandraclusters
        - kafkanodepools
        - kafkas
        - kafkatopics
        - kustomizations
        - mariadbs
        - mongodbcommunity
        - objectbucketclaims
        - opensearchclusters
        - perconapgclusters
        - perconaservermongodbs
        - perconaxtradbclusters
        - pipelineruns
        - postgresclusters
        - postgresqls
        - profiles
        - projects
        - queues
        - rabbitmqclusters
        - redis
        - redisclusters
        - redisfailovers
        - redisreplications
        - rollouts
        - scaledjobs
        - scaledobjects
        - scyllaclusters
        - services
        - superstreams
        - taskruns
        - tenants
        - tidbclusters
        - vitessclusters
        - volumes
        - workflows
        scope: '*'
      - apiGroups: [apiextensions.k8s.io]
        apiVersions: ['*']
        operations: [CREATE, UPDATE]
        resources: [customresourcedefinitions]
        scope: '*'
      - apiGroups: [apps]
        apiVersions: ['*']
        operations: [CREATE, UPDATE]
        resources:
        - controllerrevisions
        - daemonsets
        - deployments
        - replicasets
        - statefulsets
        scope: '*'
      - apiGroups: [autoscaling]
        apiVersions: ['*']
        operations: [CREATE, UPDATE]
        resources: [horizontalpodautoscalers]
        scope: '*'
      - apiGroups: [batch]
        apiVersions: ['*']
        operations: [CREATE, UPDATE]
        resources: [cronjobs, jobs]
        scope: '*'
      - apiGroups: [gateway.networking.k8s.io]
        apiVersions: ['*']
        operations: [CREATE, UPDATE]
        resources:
        - gateways
        - grpcroutes
        - httproutes
        - tcproutes
        - tlsroutes
        - udproutes
        scope: '*'
      - apiGroups: [groupsnapshot.storage.k8s.io]
        apiVersions: ['*']
        operations: [CREATE, UPDATE]
        resources: [volumegroupsnapshotcontents]
        scope: '*'
      - apiGroups: [networking.k8s.io]
        apiVersions: ['*']
        operations: [CREATE, UPDATE]
        resources: [ingressclasses, ingresses]
        scope: '*'
      - apiGroups: [node.k8s.io]
        apiVersions: ['*']
        operations: [CREATE, UPDATE]
        resources: [runtimeclasses]
        scope: '*'
      - apiGroups: [rbac.authorization.k8s.io]
        apiVersions: ['*']
        operations: [CREATE, UPDATE]
        resources:
        - clusterrolebindings
        - clusterroles
        - rolebindings
        - roles
        scope: '*'
      - apiGroups: [resource.k8s.io]
        apiVersions: ['*']
        operations: [CREATE, UPDATE]
        resources: [deviceclasses]
        scope: '*'
      - apiGroups: [scheduling.k8s.io]
        apiVersions: ['*']
        operations: [CREATE, UPDATE]
        resources: [priorityclasses]
        scope: '*'
      - apiGroups: [snapshot.storage.k8s.io]
        apiVersions: ['*']
        operations: [CREATE, UPDATE]
        resources: [volumesnapshotcontents, volumesnapshots]
        scope: '*'
      - apiGroups: [sparkoperator.k8s.io]
        apiVersions: ['*']
        operations: [CREATE, UPDATE]
        resources: [sparkapplications]
        scope: '*'
      - apiGroups: [storage.k8s.io]
        apiVersions: ['*']
        operations: [CREATE, UPDATE]
        resources: [storageclasses, volumeattributesclasses]
        scope: '*'
    matchConditions:
    - name: an-agent-or-a-mark
      expression: >-
        ((request.userInfo.?username.orValue("").startsWith("system:serviceaccount:")
        && request.userInfo.?username.orValue("").split(":")[2] in ["agents"]))
        || ((request.resource.resource == "namespaces"
        && request.resource.group == "")
        || ((request.resource.resource == "namespaces"
        && request.resource.group == "") ? (((object == null ? "" :
        object.metadata.?annotations["kube-countersign.dev/created-as"].orValue("")) != ""
        && !(request.resource.resource == "namespaces"
        && request.resource.group == "")
        && !(((request.resource.resource + (request.resource.group == "" ? "" : "." + request.resource.group)) + "/" +
        request.?namespace.orValue("") + (object.metadata.?name.orValue("") == "" ? "" : "/" +
        object.metadata.?name.orValue(""))) + "/").startsWith((object == null ? "" :
        object.metadata.?annotations["kube-countersign.dev/created-as"].orValue("")) + "/")) ? "" : (object == null ? "" :
        object.metadata.?annotations["kube-countersign.dev/created-by"].orValue(""))) != ((request.resource.resource ==
        "namespaces"
        && request.resource.group == "")
        || (oldObject != null
        && ["kube-countersign.dev/agent", "kube-countersign.dev/made-by"].exists(key, key in
        oldObject.metadata.?labels.orValue({})))
        && !((oldObject == null ? "" : oldObject.metadata.?annotations["kube-countersign.dev/created-as"].orValue("")) != ""
        && !(request.resource.resource == "namespaces"
        && request.resource.group == "")
        && !(((request.resource.resource + (request.resource.group == "" ? "" : "." + request.resource.group)) + "/" +
        request.?namespace.orValue("") + (oldObject.metadata.?name.orValue("") == "" ? "" : "/" +
        oldObject.metadata.?name.orValue(""))) + "/").startsWith((oldObject == null ? "" :
        oldObject.metadata.?annotations["kube-countersign.dev/created-as"].orValue("")) + "/")) ? (oldObject == null ? "" :
        oldObject.metadata.?annotations["kube-countersign.dev/created-by"].orValue("")) : "")
        || (object == null ? "" : object.metadata.?labels["kube-countersign.dev/protected"].orValue("")) != (oldObject == null ?
        "" : oldObject.metadata.?labels["kube-countersign.dev/protected"].orValue(""))
        && (request.userInfo.?username.orValue("")) != "system:serviceaccount:countersign:countersign-operator" : (object !=
        null
        && ["kube-countersign.dev/agent", "kube-countersign.dev/made-by"].exists(key, key in
        object.metadata.?labels.orValue({}))
        || (oldObject != null
        && ["kube-countersign.dev/agent", "kube-countersign.dev/made-by"].exists(key, key in
        oldObject.metadata.?labels.orValue({}))))
        && ((((object == null ? "" : object.metadata.?annotations["kube-countersign.dev/created-as"].orValue("")) != ""
        && !(request.resource.resource == "namespaces"
        && request.resource.group == "")
        && !(((request.resource.resource + (request.resource.group == "" ? "" : "." + request.resource.group)) + "/" +
        request.?namespace.orValue("") + (object.metadata.?name.orValue("") == "" ? "" : "/" +
        object.metadata.?name.orValue(""))) + "/").startsWith((object == null ? "" :
        object.metadata.?annotations["kube-countersign.dev/created-as"].orValue("")) + "/")) ? "" : (object == null ? "" :
        object.metadata.?annotations["kube-countersign.dev/created-by"].orValue(""))) != ((request.resource.resource ==
        "namespaces"
        && request.resource.group == "")
        || (oldObject != null
        && ["kube-countersign.dev/agent", "kube-countersign.dev/made-by"].exists(key, key in
        oldObject.metadata.?labels.orValue({})))
        && !((oldObject == null ? "" : oldObject.metadata.?annotations["kube-countersign.dev/created-as"].orValue("")) != ""
        && !(request.resource.resource == "namespaces"
        && request.resource.group == "")
        && !(((request.resource.resource + (request.resource.group == "" ? "" : "." + request.resource.group)) + "/" +
        request.?namespace.orValue("") + (oldObject.metadata.?name.orValue("") == "" ? "" : "/" +
        oldObject.metadata.?name.orValue(""))) + "/").startsWith((oldObject == null ? "" :
        oldObject.metadata.?annotations["kube-countersign.dev/created-as"].orValue("")) + "/")) ? (oldObject == null ? "" :
        oldObject.metadata.?annotations["kube-countersign.dev/created-by"].orValue("")) : "")
        || ((!has(object.metadata.uid))
        && (!(request.resource.group in ["", "admissionregistration.k8s.io", "apiextensions.k8s.io", "apiregistration.k8s.io",
        "apps", "autoscaling", "batch", "certificates.k8s.io", "coordination.k8s.io", "discovery.k8s.io", "events.k8s.io",
        "flowcontrol.apiserver.k8s.io", "networking.k8s.io", "node.k8s.io", "policy", "rbac.authorization.k8s.io",
        "resource.k8s.io", "scheduling.k8s.io", "storage.k8s.io", "storagemigration.k8s.io"])))
        && ((object == null ? "" : object.metadata.?labels["kube-countersign.dev/agent"].orValue("")) == ""
        && (oldObject == null ? "" : oldObject.metadata.?labels["kube-countersign.dev/agent"].orValue("")) != ""
        || (object == null ? "" : object.metadata.?labels["kube-countersign.dev/made-by"].orValue("")) == ""
        && (oldObject == null ? "" : oldObject.metadata.?labels["kube-countersign.dev/made-by"].orValue("")) != ""))))
    variables:
    - name: agents
      expression: >-
        (request.userInfo.?username.orValue("").startsWith("system:serviceaccount:")
        && request.userInfo.?username.orValue("").split(":")[2] in ["agents"] ?
        [request.userInfo.?username.orValue("").substring(request.userInfo.?username.orValue("").lastIndexOf(":") + 1)] : [])
    - name: agent
      expression: variables.agents.size() > 0
    - name: isNamespace
      expression: request.resource.resource == "namespaces" && request.resource.group == ""
    - name: isNoted
      expression: >-
        request.resource.resource in ["applications", "applicationsets", "cassandradatacenters", "cephblockpools",
        "cephclusters", "cephfilesystems", "cephobjectstores", "clickhouseinstallations", "clusters", "cronjobs", "daemonsets",
        "databases", "deployments", "elasticsearches", "gateways", "grpcroutes", "helmreleases", "httproutes", "ingresses",
        "innodbclusters", "k8ssandraclusters", "kafkanodepools", "kafkas", "kafkatopics", "kustomizations", "mariadbs",
        "mongodbcommunity", "objectbucketclaims", "opensearchclusters", "perconapgclusters", "perconaservermongodbs",
        "perconaxtradbclusters", "persistentvolumeclaims", "postgresclusters", "postgresqls", "projects", "queues",
        "rabbitmqclusters", "redis", "redisclusters", "redisfailovers", "redisreplications", "scyllaclusters", "services",
        "statefulsets", "superstreams", "tcproutes", "tenants", "tidbclusters", "tlsroutes", "udproutes", "vitessclusters",
        "volumes"]
    - name: isLabelled
      expression: >-
        object != null
        && ["kube-countersign.dev/agent", "kube-countersign.dev/made-by"].exists(key, key in
        object.metadata.?labels.orValue({}))
        || (oldObject != null
        && ["kube-countersign.dev/agent", "kube-countersign.dev/made-by"].exists(key, key in
        oldObject.metadata.?labels.orValue({})))
    - name: asker
      expression: '(variables.agent ? "" : "person:") + (request.userInfo.?username.orValue(""))'
    - name: sent
      expression: >-
        ((object == null ? "" : object.metadata.?annotations["kube-countersign.dev/created-as"].orValue("")) != ""
        && !(request.resource.resource == "namespaces"
        && request.resource.group == "")
        && !(((request.resource.resource + (request.resource.group == "" ? "" : "." + request.resource.group)) + "/" +
        request.?namespace.orValue("") + (object.metadata.?name.orValue("") == "" ? "" : "/" +
        object.metadata.?name.orValue(""))) + "/").startsWith((object == null ? "" :
        object.metadata.?annotations["kube-countersign.dev/created-as"].orValue("")) + "/")) ? "" : (object == null ? "" :
        object.metadata.?annotations["kube-countersign.dev/created-by"].orValue(""))
    - name: noted
      expression: >-
        (request.resource.resource == "namespaces"
        && request.resource.group == "")
        || (oldObject != null
        && ["kube-countersign.dev/agent", "kube-countersign.dev/made-by"].exists(key, key in
        oldObject.metadata.?labels.orValue({})))
        && !((oldObject == null ? "" : oldObject.metadata.?annotations["kube-countersign.dev/created-as"].orValue("")) != ""
        && !(request.resource.resource == "namespaces"
        && request.resource.group == "")
        && !(((request.resource.resource + (request.resource.group == "" ? "" : "." + request.resource.group)) + "/" +
        request.?namespace.orValue("") + (oldObject.metadata.?name.orValue("") == "" ? "" : "/" +
        oldObject.metadata.?name.orValue(""))) + "/").startsWith((oldObject == null ? "" :
        oldObject.metadata.?annotations["kube-countersign.dev/created-as"].orValue("")) + "/")) ? (oldObject == null ? "" :
        oldObject.metadata.?annotations["kube-countersign.dev/created-by"].orValue("")) : ""
    - name: writer
      expression: >-
        variables.agent
        && !has(request.subResource)
        && !(request.operation == "UPDATE"
        && object.all(key, key == "metadata"
        || key in oldObject
        && object[key] == oldObject[key])
        && oldObject.all(key, key in object)
        && object.metadata.?finalizers == oldObject.metadata.?finalizers
        && object.metadata.?ownerReferences == oldObject.metadata.?ownerReferences
        && ((object.metadata.?labels.orValue({})).all(key, key in (oldObject.metadata.?labels.orValue({}))
        && (oldObject.metadata.?labels.orValue({}))[key] == (object.metadata.?labels.orValue({}))[key])
        && (oldObject.metadata.?labels.orValue({})).all(key, key in ["kube-countersign.dev/agent"]
        || key in (object.metadata.?labels.orValue({}))))
        && ((object.metadata.?annotations.orValue({})).all(key, key in (oldObject.metadata.?annotations.orValue({}))
        && (oldObject.metadata.?annotations.orValue({}))[key] == (object.metadata.?annotations.orValue({}))[key])
        && (oldObject.metadata.?annotations.orValue({})).all(key, key in ["kube-countersign.dev/created-by",
        "kube-countersign.dev/created-as"]
        || key in (object.metadata.?annotations.orValue({}))))) ? variables.agents[0].find("^.{0,62}[A-Za-z0-9]") : ""
    - name: isExempt
      expression: '(request.resource.resource + (request.resource.group == "" ? "" : "." + request.resource.group)) in []'
    - name: person
      expression: >-
        request.operation == "CREATE"
        && !variables.agent
        &&
        (!(request.userInfo.?username.orValue("")).matches("^(?s:system:.*|arn:aws[a-z-]*:sts::[0-9]+:assumed-role/AWSServiceRoleForAmazonEKS/[^/]+|eks:(managed|addon-manager|node-manager)|eks:(cloud-controller-manager|network-policy-controller|vpc-resource-controller)|(aks|hcp)Service|service-[0-9]+@container-engine-robot[.]iam[.]gserviceaccount[.]com)$"))
        && (variables.isNamespace ? false : variables.isNoted
        && !variables.isExempt
        && namespaceObject != null
        && (false))
    - name: isCopy
      expression: >-
        (object == null ? "" : object.metadata.?annotations["kube-countersign.dev/created-as"].orValue("")) != ""
        && !(request.resource.resource == "namespaces"
        && request.resource.group == "")
        && !(((request.resource.resource + (request.resource.group == "" ? "" : "." + request.resource.group)) + "/" +
        request.?namespace.orValue("") + (object.metadata.?name.orValue("") == "" ? "" : "/" +
        object.metadata.?name.orValue(""))) + "/").startsWith((object == null ? "" :
        object.metadata.?annotations["kube-countersign.dev/created-as"].orValue("")) + "/")
    - name: newCreator
      expression: 'object == null ? "" : object.metadata.?annotations["kube-countersign.dev/created-by"].orValue("")'
    - name: creator
      expression: >-
        !(variables.isNamespace
        || variables.isNoted
        && (variables.writer != ""
        || variables.person
        || variables.isLabelled)) ? "request" : request.operation == "CREATE" ? ((variables.agent
        || variables.person)
        && !variables.isExempt ? "requester" : !variables.isNamespace
        && !variables.isExempt
        && variables.sent == variables.asker
        || variables.isCopy ? "request" : "nowhere") : variables.isCopy
        && (!variables.agent
        || object.metadata.?ownerReferences.orValue([]).size() > 0
        || variables.newCreator == (oldObject == null ? "" :
        oldObject.metadata.?annotations["kube-countersign.dev/created-by"].orValue(""))
        && (object == null ? "" : object.metadata.?annotations["kube-countersign.dev/created-as"].orValue("")) == (oldObject ==
        null ? "" : oldObject.metadata.?annotations["kube-countersign.dev/created-as"].orValue(""))) ? "request" :
        variables.noted != ""
        && (variables.isNamespace
        || variables.newCreator != ""
        || (!has(object.metadata.uid))
        && variables.noted == variables.asker) ? "stored" : "nowhere"
    - name: annotations
      expression: >-
        {"kube-countersign.dev/created-by": string(variables.creator == "requester" ? variables.asker : variables.creator ==
        "stored" ? variables.noted : variables.creator == "request" ? variables.newCreator : ""),
        "kube-countersign.dev/created-as": string(variables.isNamespace
        || variables.creator in ["request", "nowhere"] ? (object == null ? "" :
        object.metadata.?annotations["kube-countersign.dev/created-as"].orValue("")) : variables.creator == "stored" ?
        (oldObject == null ? "" : oldObject.metadata.?annotations["kube-countersign.dev/created-as"].orValue("")) :
        ((request.resource.resource + (request.resource.group == "" ? "" : "." + request.resource.group)) + "/" +
        request.?namespace.orValue("") + (object.metadata.?name.orValue("") == "" ? "" : "/" +
        object.metadata.?name.orValue("")))), "kube-countersign.dev/environments": string(variables.isNamespace
        && variables.agent ? (oldObject == null ? "" :
        oldObject.metadata.?annotations["kube-countersign.dev/environments"].orValue("")) : (object == null ? "" :
        object.metadata.?annotations["kube-countersign.dev/environments"].orValue("")))}
    - name: keepsLabels
      expression: >-
        !variables.isNamespace
        && variables.creator == "stored"
        && variables.noted != variables.newCreator
        || ((!has(object.metadata.uid))
        && (!(request.resource.group in ["", "admissionregistration.k8s.io", "apiextensions.k8s.io", "apiregistration.k8s.io",
        "apps", "autoscaling", "batch", "certificates.k8s.io", "coordination.k8s.io", "discovery.k8s.io", "events.k8s.io",
        "flowcontrol.apiserver.k8s.io", "networking.k8s.io", "node.k8s.io", "policy", "rbac.authorization.k8s.io",
        "resource.k8s.io", "scheduling.k8s.io", "storage.k8s.io", "storagemigration.k8s.io"])))
    - name: setsAgent
      expression: >-
        variables.writer != ""
        && !variables.isExempt
        && (request.operation == "CREATE"
        || !(!(request.resource.group in ["", "admissionregistration.k8s.io", "apiextensions.k8s.io", "apiregistration.k8s.io",
        "apps", "autoscaling", "batch", "certificates.k8s.io", "coordination.k8s.io", "discovery.k8s.io", "events.k8s.io",
        "flowcontrol.apiserver.k8s.io", "networking.k8s.io", "node.k8s.io", "policy", "rbac.authorization.k8s.io",
        "resource.k8s.io", "scheduling.k8s.io", "storage.k8s.io", "storagemigration.k8s.io"])))
        && !((object.metadata.?ownerReferences.orValue([]).size() > 0
        || request.resource.resource == "pods"
        && request.operation != "CREATE")
        && (object == null ? "" : object.metadata.?labels["kube-countersign.dev/agent"].orValue("")) != "")
    - name: namesJob
      expression: >-
        request.resource.group == "batch"
        && request.resource.resource == "jobs"
        && request.operation == "CREATE"
        && variables.setsAgent
        && object.metadata.?name.orValue("") != ""
        && object.metadata.?labels.orValue({}) == object.?spec.template.metadata.labels.orValue({})
        && !object.?spec.manualSelector.orValue(false)
    - name: labels
      expression: >-
        {"kube-countersign.dev/protected": string(variables.isNamespace
        && (request.userInfo.?username.orValue("")) != "system:serviceaccount:countersign:countersign-operator" ? (oldObject ==
        null ? "" : oldObject.metadata.?labels["kube-countersign.dev/protected"].orValue("")) : (object == null ? "" :
        object.metadata.?labels["kube-countersign.dev/protected"].orValue(""))), "kube-countersign.dev/agent":
        string(variables.setsAgent ? variables.writer : variables.keepsLabels
        && (object == null ? "" : object.metadata.?labels["kube-countersign.dev/agent"].orValue("")) == "" ? (oldObject == null
        ? "" : oldObject.metadata.?labels["kube-countersign.dev/agent"].orValue("")) : (object == null ? "" :
        object.metadata.?labels["kube-countersign.dev/agent"].orValue(""))), "kube-countersign.dev/made-by":
        string(variables.person
        && !variables.isNamespace ? "person" : variables.keepsLabels
        && (object == null ? "" : object.metadata.?labels["kube-countersign.dev/made-by"].orValue("")) == "" ? (oldObject ==
        null ? "" : oldObject.metadata.?labels["kube-countersign.dev/made-by"].orValue("")) : (object == null ? "" :
        object.metadata.?labels["kube-countersign.dev/made-by"].orValue(""))), "job-name": string(variables.namesJob ?
        object.metadata.name : (object == null ? "" : object.metadata.?labels["job-name"].orValue(""))),
        "batch.kubernetes.io/job-name": string(variables.namesJob ? object.metadata.name : (object == null ? "" :
        object.metadata.?labels["batch.kubernetes.io/job-name"].orValue("")))}
    mutations:
    - patchType: JSONPatch
      jsonPatch:
        expression: >-
          (((has(object.metadata.labels))
          || (variables.labels).all(key, (variables.labels)[key] == "") ? [] : [JSONPatch{op: "add", path: "/metadata/labels",
          value: {}}]) + (variables.labels).map(key, (object.metadata.?labels.orValue({}))[?key].orValue("") !=
          (variables.labels)[key], (variables.labels)[key] == "" ? JSONPatch{op: "remove", path: "/metadata/labels/" +
          jsonpatch.escapeKey(key)} : JSONPatch{op: "add", path: "/metadata/labels/" + jsonpatch.escapeKey(key), value:
          (variables.labels)[key]})) + (((has(object.metadata.annotations))
          || (variables.annotations).all(key, (variables.annotations)[key] == "") ? [] : [JSONPatch{op: "add", path:
          "/metadata/annotations", value: {}}]) + (variables.annotations).map(key,
          (object.metadata.?annotations.orValue({}))[?key].orValue("") != (variables.annotations)[key],
          (variables.annotations)[key] == "" ? JSONPatch{op: "remove", path: "/metadata/annotations/" + jsonpatch.escapeKey(key)}
          : JSONPatch{op: "add", path: "/metadata/annotations/" + jsonpatch.escapeKey(key), value: (variables.annotations)[key]}))
          + (variables.writer != ""
          && request.operation == "UPDATE"
          && request.resource.resource in ["namespaces", "persistentvolumeclaims", "persistentvolumes",
          "customresourcedefinitions"]
          && !has(object.metadata.finalizers)
          && has(oldObject.metadata.finalizers)
          && !has(oldObject.metadata.deletionTimestamp) ? [JSONPatch{op: "add", path: "/metadata/finalizers", value:
          oldObject.metadata.finalizers.map(name, name)}] : [])
- apiVersion: admissionregistration.k8s.io/v1
  kind: MutatingAdmissionPolicyBinding
  metadata:
    name: countersign-label
    labels:
      app.kubernetes.io/name: countersign
      app.kubernetes.io/managed-by: countersign-operator
      app.kubernetes.io/part-of: kube-countersign.dev
    ownerReferences:
    - apiVersion: rbac.authorization.k8s.io/v1
      kind: ClusterRole
      name: countersign-operator
      uid: UID-OF-OPERATOR-ROLE
  spec:
    policyName: countersign-label
- apiVersion: admissionregistration.k8s.io/v1
  kind: ValidatingAdmissionPolicy
  metadata:
    name: countersign-agents
    labels:
      app.kubernetes.io/name: countersign
      app.kubernetes.io/managed-by: countersign-operator
      app.kubernetes.io/part-of: kube-countersign.dev
    ownerReferences:
    - apiVersion: rbac.authorization.k8s.io/v1
      kind: ClusterRole
      name: countersign-operator
      uid: UID-OF-OPERATOR-ROLE
  spec:
    failurePolicy: Fail
    matchConstraints:
      matchPolicy: Equivalent
      namespaceSelector: {}
      objectSelector: {}
      resourceRules:
      - apiGroups: [kube-countersign.dev]
        apiVersions: ['*']
        operations: [CREATE, UPDATE, DELETE]
        resources:
        - agentidentities
        - protectedenvironments
        - reviewers
        - agentidentities/status
        scope: '*'
      - apiGroups: [apiregistration.k8s.io]
        apiVersions: ['*']
        operations: [CREATE, UPDATE, DELETE]
        resources: [apiservices]
        scope: '*'
      - apiGroups: [rbac.authorization.k8s.io]
        apiVersions: ['*']
        operations: [CREATE, UPDATE, DELETE]
        resources:
        - clusterroles
        - clusterrolebindings
        - roles
        - rolebindings
        scope: '*'
      - apiGroups: [flowcontrol.apiserver.k8s.io]
        apiVersions: ['*']
        operations: [CREATE, UPDATE, DELETE]
        resources:
        - flowschemas
        - flowschemas/status
        - prioritylevelconfigurations
        - prioritylevelconfigurations/status
        scope: '*'
      - apiGroups: [admissionregistration.k8s.io]
        apiVersions: ['*']
        operations: [CREATE, UPDATE, DELETE]
        resources: [mutatingwebhookconfigurations, validatingwebhookconfigurations]
        scope: '*'
    matchConditions:
    - name: an-agent
      expression: >-
        (request.userInfo.?username.orValue("").startsWith("system:serviceaccount:")
        && request.userInfo.?username.orValue("").split(":")[2] in ["agents"])
    variables:
    - name: agent
      expression: 'true'
    - name: name
      expression: '(object != null ? object : oldObject).metadata.?name.orValue("")'
    - name: role
      expression: '(object == null ? oldObject : object).?roleRef.name.orValue("")'
    validations:
    - expression: '!(request.resource.group == "flowcontrol.apiserver.k8s.io" && variables.agent)'
      message: >-
        Agents may not write FlowSchemas or PriorityLevelConfigurations, which can block other people's requests: ask the person
        you work for to do it.
      reason: Forbidden
    - expression: >-
        !(request.resource.resource in ["mutatingwebhookconfigurations", "validatingwebhookconfigurations"]
        && variables.agent
        && object != null
        && object.?webhooks.orValue([]).exists(hook, hook.?rules.orValue([]).exists(rule,
        rule.?apiGroups.orValue([]).exists(group, group in ["kube-countersign.dev", "authentication.k8s.io",
        "authorization.k8s.io", "*"]))))
      message: >-
        Agents may not create webhooks for kube-countersign.dev, authentication.k8s.io or authorization.k8s.io, or for all API
        groups: name the groups that it needs, or ask the person you work for to do it.
      reason: Forbidden
    - expression: >-
        !(request.resource.resource in ["mutatingwebhookconfigurations", "validatingwebhookconfigurations"]
        && variables.agent
        && oldObject != null
        && oldObject.?webhooks.orValue([]).exists(old, object == null
        || !object.?webhooks.orValue([]).exists(new, new.name == old.name)))
      message: >-
        Agents may not delete webhook configurations or remove webhooks from them, since the history cannot record that: ask the
        person you work for to do it.
      reason: Forbidden
    - expression: '!(request.resource.group == "kube-countersign.dev" && variables.agent)'
      message: >-
        Agents may not create, change or delete Reviewers, AgentIdentities or ProtectedEnvironments: ask the person you work for
        to do it.
      reason: Forbidden
    - expression: >-
        !(request.resource.group == "rbac.authorization.k8s.io"
        && (variables.name == "countersign"
        || variables.name.startsWith("countersign-")
        || variables.role == "countersign"
        || variables.role.startsWith("countersign-")
        || object != null
        && object.metadata.?labels.orValue({}).exists(key, key.startsWith("kube-countersign.dev/aggregate-"))
        || oldObject != null
        && oldObject.metadata.?labels.orValue({}).exists(key, key.startsWith("kube-countersign.dev/aggregate-")))
        && variables.agent)
      message: 'Agents may not change Countersign''s roles and their bindings: ask the person you work for to do it.'
      reason: Forbidden
    - expression: '!(request.resource.group == "apiregistration.k8s.io" && variables.agent)'
      message: 'Agents may not write APIServices, which can redirect any API to another server: ask the person you work for to do it.'
      reason: Forbidden
- apiVersion: admissionregistration.k8s.io/v1
  kind: ValidatingAdmissionPolicyBinding
  metadata:
    name: countersign-agents
    labels:
      app.kubernetes.io/name: countersign
      app.kubernetes.io/managed-by: countersign-operator
      app.kubernetes.io/part-of: kube-countersign.dev
    ownerReferences:
    - apiVersion: rbac.authorization.k8s.io/v1
      kind: ClusterRole
      name: countersign-operator
      uid: UID-OF-OPERATOR-ROLE
  spec:
    policyName: countersign-agents
    validationActions: [Deny]
- apiVersion: admissionregistration.k8s.io/v1
  kind: ValidatingAdmissionPolicy
  metadata:
    name: countersign-agents-inside
    labels:
      app.kubernetes.io/name: countersign
      app.kubernetes.io/managed-by: countersign-operator
      app.kubernetes.io/part-of: kube-countersign.dev
    ownerReferences:
    - apiVersion: rbac.authorization.k8s.io/v1
      kind: ClusterRole
      name: countersign-operator
      uid: UID-OF-OPERATOR-ROLE
  spec:
    failurePolicy: Fail
    matchConstraints:
      matchPolicy: Equivalent
      namespaceSelector: {}
      objectSelector: {}
      resourceRules:
      - apiGroups: ['*']
        apiVersions: ['*']
        operations: ['*']
        resources: ['*/*']
        scope: Namespaced
      - apiGroups: ['']
        apiVersions: ['*']
        operations: [CREATE, UPDATE, DELETE]
        resources: [namespaces, namespaces/status, namespaces/finalize]
        scope: '*'
    matchConditions:
    - name: in-our-namespace
      expression: request.?namespace.orValue("") in ["countersign", "countersign-history"]
    variables:
    - name: agent0
      expression: >-
        (request.userInfo.?username.orValue("").startsWith("system:serviceaccount:")
        && request.userInfo.?username.orValue("").split(":")[2] in ["agents"])
    - name: agent
      expression: (variables.agent0)
    validations:
    - expression: '!variables.agent'
      message: 'Agents may not change Countersign''s own namespace or anything in it: ask the person you work for to do it.'
      reason: Forbidden
    - expression: >-
        request.operation != "DELETE"
        || (request.userInfo.?username.orValue("")) == "system:serviceaccount:countersign:countersign-operator"
        || (request.userInfo.?username.orValue("") in ["system:kube-controller-manager"]
        || request.userInfo.?username.orValue("").startsWith("system:serviceaccount:kube-system:")
        && request.userInfo.?username.orValue("").substring(34) in ["attachdetach-controller", "bootstrap-signer",
        "certificate-controller", "cloud-node-controller", "cloud-provider", "clusterrole-aggregation-controller",
        "cronjob-controller", "daemon-set-controller", "deployment-controller", "device-taint-eviction-controller",
        "disruption-controller", "endpoint-controller", "endpointslice-controller", "endpointslicemirroring-controller",
        "ephemeral-volume-controller", "expand-controller", "generic-garbage-collector", "horizontal-pod-autoscaler",
        "job-controller", "kube-apiserver-serving-clustertrustbundle-publisher", "legacy-service-account-token-cleaner",
        "namespace-controller", "node-controller", "persistent-volume-binder", "pod-garbage-collector",
        "podcertificaterequestcleaner", "podgroup-protection-controller", "pv-protection-controller",
        "pvc-protection-controller", "replicaset-controller", "replication-controller", "resource-claim-controller",
        "resourcepoolstatusrequest-controller", "resourcequota-controller", "root-ca-cert-publisher", "route-controller",
        "selinux-warning-controller", "service-account-controller", "service-cidrs-controller", "service-controller",
        "statefulset-controller", "storage-version-garbage-collector", "storage-version-migrator-controller",
        "taint-eviction-controller", "token-cleaner", "ttl-after-finished-controller", "ttl-controller",
        "validatingadmissionpolicy-status-controller", "volumeattributesclass-protection-controller"])
        || !["kube-countersign.dev/history", "kube-countersign.dev/kept", "kube-countersign.dev/change"].exists(key, key in
        oldObject.metadata.?labels.orValue({}))
        || (request.?options.orphanDependents.hasValue())
      message: >-
        Countersign needs this object for `undo`, although no pod uses it, and deletes it when it expires. Exclude the
        namespaces countersign and countersign-history from this job. To delete it now, run: kubectl countersign discard
      reason: Forbidden
    - expression: >-
        !(request.operation in ["CREATE", "UPDATE"]
        && (request.resource.resource == "configmaps"
        && object.metadata.name.matches("^change-[0-9a-f]{12}$")
        && (["kube-countersign.dev/history", "kube-countersign.dev/namespace", "kube-countersign.dev/second"].exists(key, (!(key
        in object.metadata.?labels.orValue({}))
        && (oldObject == null
        || key in oldObject.metadata.?labels.orValue({}))))
        || ["kube-countersign.dev/change", "kube-countersign.dev/environments"].exists(key, (!(key in
        object.metadata.?annotations.orValue({}))
        && (oldObject == null
        || key in oldObject.metadata.?annotations.orValue({})))))
        || request.resource.resource == "secrets"
        && object.metadata.name.matches("^change-[0-9a-f]{12}$")
        && ["kube-countersign.dev/change"].exists(key, (!(key in object.metadata.?labels.orValue({}))
        && (oldObject == null
        || key in oldObject.metadata.?labels.orValue({}))))
        || request.resource.resource == "configmaps"
        && (request.userInfo.?username.orValue("")) == "system:serviceaccount:countersign:countersign-operator"
        && (object.?data.record.orValue("")).contains('"volumes":[{')
        && (["kube-countersign.dev/kept"].exists(key, (!(key in object.metadata.?labels.orValue({}))
        && (oldObject == null
        || key in oldObject.metadata.?labels.orValue({}))))
        || ["kube-countersign.dev/environments"].exists(key, (!(key in object.metadata.?annotations.orValue({}))
        && (oldObject == null
        || key in oldObject.metadata.?annotations.orValue({})))))))
      message: >-
        Countersign cannot store this for `undo`, because a mutating webhook or policy removes Countersign's labels or
        annotations. Exclude the namespaces countersign and countersign-history from it.
      reason: Forbidden
    - expression: >-
        !(request.operation in ["CREATE", "UPDATE"]
        && request.resource.group == "rbac.authorization.k8s.io"
        && request.resource.resource == "rolebindings"
        && request.namespace == "countersign-history"
        && !(object.roleRef.kind == "Role"
        && object.roleRef.name.startsWith("countersign-")
        || object.roleRef.kind == "ClusterRole"
        && object.roleRef.name in ["system:deployer", "system:image-builder", "system:image-puller"])
        && object.?subjects.orValue([]).exists(subject, oldObject == null
        || !(subject in oldObject.?subjects.orValue([]))))
      message: >-
        This RoleBinding could give access to the copies of Secrets from all namespaces. Exclude the namespaces countersign and
        countersign-history from the tool that creates it. To grant access on purpose, bind a Role whose name begins with
        countersign-, such as countersign-history-reader.
      reason: Forbidden
- apiVersion: admissionregistration.k8s.io/v1
  kind: ValidatingAdmissionPolicyBinding
  metadata:
    name: countersign-agents-inside
    labels:
      app.kubernetes.io/name: countersign
      app.kubernetes.io/managed-by: countersign-operator
      app.kubernetes.io/part-of: kube-countersign.dev
    ownerReferences:
    - apiVersion: rbac.authorization.k8s.io/v1
      kind: ClusterRole
      name: countersign-operator
      uid: UID-OF-OPERATOR-ROLE
  spec:
    policyName: countersign-agents-inside
    validationActions: [Deny]
    matchResources:
      matchPolicy: Equivalent
      namespaceSelector:
        matchExpressions:
        - key: kubernetes.io/metadata.name
          operator: In
          values: [countersign, countersign-history]
      objectSelector: {}
- apiVersion: admissionregistration.k8s.io/v1
  kind: ValidatingAdmissionPolicy
  metadata:
    name: countersign-records
    labels:
      app.kubernetes.io/name: countersign
      app.kubernetes.io/managed-by: countersign-operator
      app.kubernetes.io/part-of: kube-countersign.dev
    ownerReferences:
    - apiVersion: rbac.authorization.k8s.io/v1
      kind: ClusterRole
      name: countersign-operator
      uid: UID-OF-OPERATOR-ROLE
  spec:
    failurePolicy: Fail
    matchConstraints:
      matchPolicy: Equivalent
      namespaceSelector: {}
      objectSelector: {}
      resourceRules:
      - apiGroups: [kube-countersign.dev]
        apiVersions: ['*']
        operations: [CREATE, UPDATE, DELETE]
        resources: [approvals, changerequests, decisionlogsegments]
        scope: '*'
      - apiGroups: [kube-countersign.dev]
        apiVersions: ['*']
        operations: [CREATE, UPDATE]
        resources:
        - protectedenvironments
        - agentidentities/status
        - approvals/status
        - changerequests/status
        - protectedenvironments/status
        - reviewers/status
        scope: '*'
    variables:
    - name: agent0
      expression: >-
        (request.userInfo.?username.orValue("").startsWith("system:serviceaccount:")
        && request.userInfo.?username.orValue("").split(":")[2] in ["agents"])
    - name: agent
      expression: (variables.agent0)
    - name: byOperator
      expression: (request.userInfo.?username.orValue("")) == "system:serviceaccount:countersign:countersign-operator"
    - name: byWebhook
      expression: (request.userInfo.?username.orValue("")) == "system:serviceaccount:countersign:countersign-webhook"
    - name: subresource
      expression: request.?subResource.orValue("")
    - name: oldNotes
      expression: 'oldObject == null ? {} : oldObject.metadata.?annotations.orValue({})'
    - name: newNotes
      expression: 'object == null ? {} : object.metadata.?annotations.orValue({})'
    - name: outcome
      expression: oldObject.?status.outcome.orValue("Pending")
    - name: byRequester
      expression: >-
        oldObject.?spec.requester.username == optional.of((request.userInfo.?username.orValue("")))
        && (oldObject.?spec.requester.agents.orValue([]).size() > 0
        || !variables.agent)
    - name: bySponsor
      expression: >-
        (request.userInfo.?username.orValue("")) in variables.oldNotes[?"kube-countersign.dev/sponsors"].orValue("").split("\n")
        && !variables.agent
    - name: withdraws
      expression: >-
        variables.newNotes[?"kube-countersign.dev/withdrawn-by"] == optional.of((request.userInfo.?username.orValue("")))
        && (!("kube-countersign.dev/withdrawn-by" in variables.oldNotes)
        && (variables.outcome == "Pending"
        || variables.outcome == "Approved"
        && oldObject.?spec.target.resource.orValue("") == "namespaces/write")
        && (variables.byRequester
        || variables.bySponsor)
        || ("kube-countersign.dev/withdrawn-by" in variables.oldNotes ? variables.oldNotes[?"kube-countersign.dev/withdrawn-by"]
        == oldObject.?spec.requester.username : variables.outcome == "Rejected")
        && !variables.byRequester
        && variables.bySponsor)
    - name: explains
      expression: >-
        variables.byRequester
        && (!("kube-countersign.dev/reason" in variables.oldNotes)
        || variables.outcome == "Pending"
        && oldObject.?status.approvals.orValue([]).size() == 0)
        && variables.newNotes[?"kube-countersign.dev/reason"].orValue("").size() <= 500
    - name: free
      expression: >-
        request.resource.resource != "changerequests" ? "" : variables.byWebhook ?
        (variables.newNotes[?"kube-countersign.dev/rejection"] != variables.oldNotes[?"kube-countersign.dev/rejection"] ?
        "kube-countersign.dev/rejection" : variables.newNotes[?"kube-countersign.dev/uninstallation"] !=
        variables.oldNotes[?"kube-countersign.dev/uninstallation"] ? "kube-countersign.dev/uninstallation" :
        "kube-countersign.dev/meanwhile") : variables.withdraws ? "kube-countersign.dev/withdrawn-by" : variables.explains ?
        "kube-countersign.dev/reason" : ""
    - name: same
      expression: >-
        object.?spec == oldObject.?spec
        && ((object.?metadata.orValue({})).all(key, key in ["annotations", "managedFields"]
        || (oldObject.?metadata.orValue({}))[?key] == (object.?metadata.orValue({}))[?key])
        && (oldObject.?metadata.orValue({})).all(key, key in ["annotations", "managedFields"]
        || key in (object.?metadata.orValue({}))))
        && variables.newNotes.all(key, key == variables.free
        || key in variables.oldNotes
        && variables.oldNotes[key] == variables.newNotes[key])
        && variables.oldNotes.all(key, key == variables.free
        || key in variables.newNotes)
        && (object.metadata.?managedFields.orValue([]).all(entry, entry in oldObject.metadata.?managedFields.orValue([])
        || (entry.?fieldsV1.orValue({}).all(key4, entry.?fieldsV1.orValue({})[key4].all(key3,
        entry.?fieldsV1.orValue({})[key4][key3].all(key2, entry.?fieldsV1.orValue({})[key4][key3][key2].all(key1,
        entry.?fieldsV1.orValue({})[key4][key3][key2][key1].size() == 0))))))
        && ("%s".format([object.metadata.?managedFields.orValue([])]).size() <= (variables.free == "kube-countersign.dev/reason"
        ? 16384 : 0)
        || "%s".format([object.metadata.?managedFields.orValue([])]).size() <=
        "%s".format([oldObject.metadata.?managedFields.orValue([])]).size() + (variables.free in ["",
        "kube-countersign.dev/reason"] ? 0 : 4096)))
    validations:
    - expression: >-
        request.resource.resource != "decisionlogsegments"
        || variables.byOperator
        || variables.byWebhook
        && request.operation != "DELETE"
      message: Only Countersign writes and deletes the stored decision log. To read it, run `kubectl countersign log show --stored`.
      reason: Forbidden
    - expression: request.resource.resource != "changerequests" || request.operation != "CREATE" || variables.byWebhook
      message: >-
        Only Countersign's webhook creates ChangeRequests, when it denies a change that requires approval. To request approval,
        run the command that makes the change.
      reason: Forbidden
    - expression: >-
        request.resource.resource != "changerequests"
        || request.operation != "UPDATE"
        || variables.subresource != ""
        || variables.same
      message: >-
        In a ChangeRequest, only the annotation kube-countersign.dev/reason may change. Only the requester may write it, with at
        most 500 characters. A stored reason may change only while the request is pending and has no approval. To withdraw a
        pending request or write access, its requester or a sponsor (a person who runs that agent) runs `kubectl countersign
        withdraw`.
      reason: Forbidden
    - expression: >-
        request.resource.resource != "approvals"
        || request.operation != "UPDATE"
        || variables.subresource != ""
        || variables.same
      message: Nobody may change an Approval. To revoke it, reject its change request.
      reason: Forbidden
    - expression: >-
        variables.subresource != "status"
        || variables.byOperator
        || (request.resource.resource == "agentidentities"
        && request.?subResource.orValue("") == "status"
        && object.?status.orValue({}).all(key, key == "suspension"
        || key in oldObject.?status.orValue({})
        && oldObject.?status.orValue({})[key] == object.?status.orValue({})[key])
        && oldObject.?status.orValue({}).all(key, key in object.?status.orValue({}))
        && (object.?status.suspension == oldObject.?status.suspension
        && request.?dryRun.orValue(false)
        || object.?status.suspension.by.orValue("") == (request.userInfo.?username.orValue(""))
        && object.?status.suspension.id.orValue("") !=
        (oldObject.metadata.?annotations[?"suspension.kube-countersign.dev/resumed"].orValue(""))))
      message: Only Countersign's operator writes the status of its objects. Change the spec instead.
      reason: Forbidden
    - expression: >-
        request.resource.resource != "agentidentities"
        || request.?subResource.orValue("") != "status"
        || !((oldObject.?status.suspension.id.orValue("")) != ""
        && (oldObject.?status.suspension.id.orValue("")) !=
        (oldObject.metadata.?annotations[?"suspension.kube-countersign.dev/resumed"].orValue("")))
        || object.?status.suspension == oldObject.?status.suspension
      message: 'This agent is suspended already. Nobody may change or remove a suspension: end it with `kubectl countersign resume`.'
      reason: Forbidden
    - expression: >-
        request.resource.resource != "protectedenvironments"
        || variables.subresource != "status"
        || request.operation != "UPDATE"
        || oldObject.?status.lockdown.incident.orValue("") == ""
        || object.?status.lockdown.incident.orValue("") == oldObject.?status.lockdown.incident.orValue("")
        || oldObject.?spec.lockdownLifted.orValue("") == oldObject.?status.lockdown.incident.orValue("")
      message: >-
        A lockdown ends only when spec.lockdownLifted names its incident. A lockdown denies agents' protected changes after
        tampering. To end it, do not edit the status: in the ProtectedEnvironment named default, copy status.lockdown.incident
        to spec.lockdownLifted. If you did not change the status, a mutating policy or webhook did: remove that policy or
        webhook.
      reason: Forbidden
    - expression: request.operation != "DELETE" || variables.byOperator
      message: >-
        Only Countersign's operator deletes ChangeRequests and Approvals, some time after the change request has ended. To end a
        pending one, withdraw or reject it.
      reason: Forbidden
    - expression: >-
        request.resource.resource != "protectedenvironments"
        || variables.subresource != ""
        || object.?spec.glass.orValue({}) == {}
        || object.?spec.glass.orValue({}) == (oldObject == null ? {} : oldObject.?spec.glass.orValue({}))
        ||
        (!(request.userInfo.?username.orValue("")).matches("^(?s:system:.*|arn:aws[a-z-]*:sts::[0-9]+:assumed-role/AWSServiceRoleForAmazonEKS/[^/]+|eks:(managed|addon-manager|node-manager)|eks:(cloud-controller-manager|network-policy-controller|vpc-resource-controller)|(aks|hcp)Service|service-[0-9]+@container-engine-robot[.]iam[.]gserviceaccount[.]com)$"))
        &&
        authorizer.group("kube-countersign.dev").resource("protectedenvironments").name("default").check("break-glass").allowed()
      message: >-
        Only a human with the verb break-glass on protectedenvironments.kube-countersign.dev may use break-glass. Cluster
        administrators have that verb; for others, bind the ClusterRole countersign-break-glass. A username that begins with
        system:, such as system:admin, counts as a machine: docs/operations/break-glass.md
      reason: Forbidden
- apiVersion: admissionregistration.k8s.io/v1
  kind: ValidatingAdmissionPolicyBinding
  metadata:
    name: countersign-records
    labels:
      app.kubernetes.io/name: countersign
      app.kubernetes.io/managed-by: countersign-operator
      app.kubernetes.io/part-of: kube-countersign.dev
    ownerReferences:
    - apiVersion: rbac.authorization.k8s.io/v1
      kind: ClusterRole
      name: countersign-operator
      uid: UID-OF-OPERATOR-ROLE
  spec:
    policyName: countersign-records
    validationActions: [Deny]
- apiVersion: admissionregistration.k8s.io/v1
  kind: ValidatingAdmissionPolicy
  metadata:
    name: countersign-leaving
    labels:
      app.kubernetes.io/name: countersign
      app.kubernetes.io/managed-by: countersign-operator
      app.kubernetes.io/part-of: kube-countersign.dev
    ownerReferences:
    - apiVersion: rbac.authorization.k8s.io/v1
      kind: ClusterRole
      name: countersign-operator
      uid: UID-OF-OPERATOR-ROLE
  spec:
    failurePolicy: Ignore
    matchConstraints:
      matchPolicy: Equivalent
      namespaceSelector: {}
      objectSelector: {}
      resourceRules:
      - apiGroups: ['']
        apiVersions: ['*']
        operations: [UPDATE]
        resources: [namespaces, namespaces/status, namespaces/finalize]
        scope: '*'
      - apiGroups: [kube-countersign.dev]
        apiVersions: ['*']
        operations: [UPDATE, DELETE]
        resources: [reviewers]
        scope: '*'
      - apiGroups: ['']
        apiVersions: ['*']
        operations: [UPDATE]
        resources: [persistentvolumes]
        scope: '*'
    matchConditions:
    - name: not-a-built-in-controller
      expression: >-
        !(request.userInfo.?username.orValue("") in ["system:kube-controller-manager"]
        || request.userInfo.?username.orValue("").startsWith("system:serviceaccount:kube-system:")
        && request.userInfo.?username.orValue("").substring(34) in ["attachdetach-controller", "bootstrap-signer",
        "certificate-controller", "cloud-node-controller", "cloud-provider", "clusterrole-aggregation-controller",
        "cronjob-controller", "daemon-set-controller", "deployment-controller", "device-taint-eviction-controller",
        "disruption-controller", "endpoint-controller", "endpointslice-controller", "endpointslicemirroring-controller",
        "ephemeral-volume-controller", "expand-controller", "generic-garbage-collector", "horizontal-pod-autoscaler",
        "job-controller", "kube-apiserver-serving-clustertrustbundle-publisher", "legacy-service-account-token-cleaner",
        "namespace-controller", "node-controller", "persistent-volume-binder", "pod-garbage-collector",
        "podcertificaterequestcleaner", "podgroup-protection-controller", "pv-protection-controller",
        "pvc-protection-controller", "replicaset-controller", "replication-controller", "resource-claim-controller",
        "resourcepoolstatusrequest-controller", "resourcequota-controller", "root-ca-cert-publisher", "route-controller",
        "selinux-warning-controller", "service-account-controller", "service-cidrs-controller", "service-controller",
        "statefulset-controller", "storage-version-garbage-collector", "storage-version-migrator-controller",
        "taint-eviction-controller", "token-cleaner", "ttl-after-finished-controller", "ttl-controller",
        "validatingadmissionpolicy-status-controller", "volumeattributesclass-protection-controller"])
    variables:
    - name: left
      expression: >-
        (request.resource.resource == "namespaces"
        && request.resource.group == "")
        && oldObject != null
        && object.metadata.?labels.orValue({}) != oldObject.metadata.?labels.orValue({}) ? ([""].filter(name, name != "")) : []
    - name: warnings
      expression: '{"": ""}'
    validations:
    - expression: >-
        !(request.resource.resource == "reviewers"
        && (request.operation == "DELETE"
        || object.?spec.keys.orValue([]).size() == 0)
        && oldObject.metadata.name in variables.warnings)
      message: Too few reviewers are left to approve a new Reviewer. Register another one before you remove this one.
      messageExpression: '"countersign: without " + oldObject.metadata.name + "," + variables.warnings[oldObject.metadata.name]'
    - expression: variables.left.size() == 0
      message: This change takes the namespace out of a ProtectedEnvironment.
      messageExpression: >-
        "countersign: this takes the namespace " + object.metadata.name + " out of " + variables.left.join(", ") + ". If you did
        not mean to change its labels, a mutating policy or webhook did."
    - expression: >-
        !(request.resource.resource == "persistentvolumes"
        && (object == null ? "" :
        object.metadata.?annotations["kube-countersign.dev/kept"].orValue("")).matches('"policy":"(Delete|Recycle)"[^{}]*[}]$')
        && (object == null ? "" :
        object.metadata.?annotations["kube-countersign.dev/kept"].orValue("")).matches('"(setOn":"[^"]|released":"|record":")')
        && object.spec.persistentVolumeReclaimPolicy == "Retain"
        && object.spec == oldObject.spec
        && object.metadata.?labels == oldObject.metadata.?labels
        && object.metadata.?finalizers == oldObject.metadata.?finalizers
        && object.metadata.?ownerReferences == oldObject.metadata.?ownerReferences
        && object.metadata.annotations.all(key, key == "kubectl.kubernetes.io/last-applied-configuration"
        || key in oldObject.metadata.?annotations.orValue({})
        && oldObject.metadata.?annotations.orValue({})[key] == object.metadata.annotations[key])
        && oldObject.metadata.?annotations.orValue({}).all(key, key == "kubectl.kubernetes.io/last-applied-configuration"
        || key in object.metadata.annotations))
      message: >-
        countersign: this volume's Retain is temporary. When Countersign's retention ends, the disk is deleted unless a PVC uses
        it. To keep it permanently, a person can run: kubectl patch pv NAME -p
        '{"metadata":{"annotations":{"kube-countersign.dev/kept":null},"labels":{"kube-countersign.dev/kept":null}},"spec":{"persistentVolumeReclaimPolicy":"Retain"}}'
      messageExpression: >-
        "countersign: this volume's Retain is temporary. When Countersign's retention ends, the disk is deleted unless a PVC
        uses it. To keep it permanently, a person can run: kubectl patch pv " + object.metadata.name + " -p
        '{\u0022metadata\u0022:{\u0022annotations\u0022:{\u0022kube-countersign.dev/kept\u0022:null},\u0022labels\u0022:{\u0022kube-countersign.dev/kept\u0022:null}},\u0022spec\u0022:{\u0022persistentVolumeReclaimPolicy\u0022:\u0022Retain\u0022}}'"
    auditAnnotations:
    - key: left
      valueExpression: variables.left.join(", ")
- apiVersion: admissionregistration.k8s.io/v1
  kind: ValidatingAdmissionPolicyBinding
  metadata:
    name: countersign-leaving
    labels:
      app.kubernetes.io/name: countersign
      app.kubernetes.io/managed-by: countersign-operator
      app.kubernetes.io/part-of: kube-countersign.dev
    ownerReferences:
    - apiVersion: rbac.authorization.k8s.io/v1
      kind: ClusterRole
      name: countersign-operator
      uid: UID-OF-OPERATOR-ROLE
  spec:
    policyName: countersign-leaving
    validationActions: [Warn, Audit]
- apiVersion: admissionregistration.k8s.io/v1
  kind: ValidatingAdmissionPolicy
  metadata:
    name: countersign-kept
    labels:
      app.kubernetes.io/name: countersign
      app.kubernetes.io/managed-by: countersign-operator
      app.kubernetes.io/part-of: kube-countersign.dev
    ownerReferences:
    - apiVersion: rbac.authorization.k8s.io/v1
      kind: ClusterRole
      name: countersign-operator
      uid: UID-OF-OPERATOR-ROLE
  spec:
    failurePolicy: Fail
    matchConstraints:
      matchPolicy: Equivalent
      namespaceSelector: {}
      objectSelector: {}
      resourceRules:
      - apiGroups: ['']
        apiVersions: ['*']
        operations: [CREATE, UPDATE, DELETE]
        resources: [persistentvolumes]
        scope: '*'
      - apiGroups: ['']
        apiVersions: ['*']
        operations: [UPDATE]
        resources: [persistentvolumes/status]
        scope: '*'
    matchConditions:
    - name: a-kept-volume-or-the-operator
      expression: >-
        (oldObject == null ? "" : oldObject.metadata.?labels["kube-countersign.dev/kept"].orValue("")) != ""
        || (object == null ? "" : object.metadata.?labels["kube-countersign.dev/kept"].orValue("")) != ""
        || (oldObject == null ? "" : oldObject.metadata.?annotations["kube-countersign.dev/kept"].orValue("")) != ""
        || (object == null ? "" : object.metadata.?annotations["kube-countersign.dev/kept"].orValue("")) != ""
        || ((request.userInfo.?username.orValue("")) == "system:serviceaccount:countersign:countersign-operator")
    variables:
    - name: agent0
      expression: >-
        (request.userInfo.?username.orValue("").startsWith("system:serviceaccount:")
        && request.userInfo.?username.orValue("").split(":")[2] in ["agents"])
    - name: agent
      expression: (variables.agent0)
    - name: oldLabels
      expression: 'oldObject == null ? {} : oldObject.metadata.?labels.orValue({})'
    - name: oldAnnotations
      expression: 'oldObject == null ? {} : oldObject.metadata.?annotations.orValue({})'
    - name: newLabels
      expression: 'object == null ? {} : object.metadata.?labels.orValue({})'
    - name: newAnnotations
      expression: 'object == null ? {} : object.metadata.?annotations.orValue({})'
    - name: ourLabel
      expression: 'oldObject == null ? "" : oldObject.metadata.?labels["kube-countersign.dev/kept"].orValue("")'
    - name: ourAnnotation
      expression: 'oldObject == null ? "" : oldObject.metadata.?annotations["kube-countersign.dev/kept"].orValue("")'
    - name: byOperator
      expression: (request.userInfo.?username.orValue("")) == "system:serviceaccount:countersign:countersign-operator"
    - name: isProvisionedAndBound
      expression: >-
        variables.ourLabel != ""
        && oldObject.?status.phase.orValue("") == "Bound"
        && !has(oldObject.metadata.deletionTimestamp)
        && "pv.kubernetes.io/provisioned-by" in variables.oldAnnotations
        && (oldObject.?spec.persistentVolumeReclaimPolicy.orValue("") == "Delete"
        || variables.ourAnnotation.contains('"setOn":"' + oldObject.metadata.?uid.orValue("") + '"')
        && variables.ourAnnotation.matches('"policy":"Delete"[^{}]*[}]$'))
    - name: mayDelete
      expression: >-
        variables.byOperator
        || (request.userInfo.?username.orValue("") in ["system:kube-controller-manager"]
        || request.userInfo.?username.orValue("").startsWith("system:serviceaccount:kube-system:")
        && request.userInfo.?username.orValue("").substring(34) in ["attachdetach-controller", "bootstrap-signer",
        "certificate-controller", "cloud-node-controller", "cloud-provider", "clusterrole-aggregation-controller",
        "cronjob-controller", "daemon-set-controller", "deployment-controller", "device-taint-eviction-controller",
        "disruption-controller", "endpoint-controller", "endpointslice-controller", "endpointslicemirroring-controller",
        "ephemeral-volume-controller", "expand-controller", "generic-garbage-collector", "horizontal-pod-autoscaler",
        "job-controller", "kube-apiserver-serving-clustertrustbundle-publisher", "legacy-service-account-token-cleaner",
        "namespace-controller", "node-controller", "persistent-volume-binder", "pod-garbage-collector",
        "podcertificaterequestcleaner", "podgroup-protection-controller", "pv-protection-controller",
        "pvc-protection-controller", "replicaset-controller", "replication-controller", "resource-claim-controller",
        "resourcepoolstatusrequest-controller", "resourcequota-controller", "root-ca-cert-publisher", "route-controller",
        "selinux-warning-controller", "service-account-controller", "service-cidrs-controller", "service-controller",
        "statefulset-controller", "storage-version-garbage-collector", "storage-version-migrator-controller",
        "taint-eviction-controller", "token-cleaner", "ttl-after-finished-controller", "ttl-controller",
        "validatingadmissionpolicy-status-controller", "volumeattributesclass-protection-controller"])
        || (request.userInfo.?username.orValue("")) == "system:serviceaccount:longhorn-system:longhorn-service-account"
        && oldObject.?spec.csi.driver.orValue("") == "driver.longhorn.io"
        && !variables.agent
    validations:
    - expression: request.operation != "DELETE" || !variables.isProvisionedAndBound || variables.mayDelete
      message: >-
        Countersign retains the disk of this bound PersistentVolume for undo, so deleting the volume would orphan its disk.
        Delete only its PVC, if that still exists. The volume and its disk follow when the retention ends.
      reason: Forbidden
    - expression: >-
        request.operation != "DELETE"
        || variables.ourLabel == ""
        || variables.ourLabel == "always"
        && (oldObject.?status.phase.orValue("") == "Bound"
        || oldObject.?spec.persistentVolumeReclaimPolicy.orValue("") != "Retain"
        || variables.ourAnnotation.endsWith('"policy":"Retain"}'))
        || variables.isProvisionedAndBound
        || variables.mayDelete
      message: >-
        Countersign retains this PersistentVolume so that its deleted PVC can be restored. Deleting only the PersistentVolume
        would orphan its disk. To delete both permanently, a person can run: kubectl countersign discard
      reason: Forbidden
      messageExpression: >-
        "Countersign retains this PersistentVolume so that its deleted PVC can be restored. Deleting only the PersistentVolume
        would orphan its disk. To delete both permanently, a person can run: kubectl countersign discard " + (variables.ourLabel
        == "always" ? string(oldObject.metadata.name) : (variables.ourAnnotation +
        '"record":"NAME"').split('"record":"')[1].split('"')[0])
    - expression: >-
        request.operation == "DELETE"
        || (object == null ? "" : object.metadata.?labels["kube-countersign.dev/kept"].orValue("")) == variables.ourLabel
        && (object == null ? "" : object.metadata.?annotations["kube-countersign.dev/kept"].orValue("")) ==
        variables.ourAnnotation
        || !variables.agent
      message: >-
        Agents may not write the label or annotation kube-countersign.dev/kept, which Countersign sets on the volumes that it
        retains. Retry without changing them.
      reason: Forbidden
    - expression: >-
        request.operation != "UPDATE"
        || !variables.byOperator
        || object.?spec.accessModes == oldObject.?spec.accessModes
        && object.?spec.capacity == oldObject.?spec.capacity
        && object.?spec.mountOptions == oldObject.?spec.mountOptions
        && object.?spec.nodeAffinity == oldObject.?spec.nodeAffinity
        && object.?spec.storageClassName == oldObject.?spec.storageClassName
        && object.?spec.volumeAttributesClassName == oldObject.?spec.volumeAttributesClassName
        && object.?spec.volumeMode == oldObject.?spec.volumeMode
        && object.?spec.claimRef.apiVersion == oldObject.?spec.claimRef.apiVersion
        && object.?spec.claimRef.fieldPath == oldObject.?spec.claimRef.fieldPath
        && object.?spec.claimRef.kind == oldObject.?spec.claimRef.kind
        && object.?spec.claimRef.name == oldObject.?spec.claimRef.name
        && object.?spec.claimRef.namespace == oldObject.?spec.claimRef.namespace
        && object.metadata.?finalizers.orValue([]) == oldObject.metadata.?finalizers.orValue([])
        && object.metadata.?ownerReferences.orValue([]) == oldObject.metadata.?ownerReferences.orValue([])
        && variables.newLabels.all(key, key == "kube-countersign.dev/kept"
        || key in variables.oldLabels
        && variables.oldLabels[key] == variables.newLabels[key])
        && variables.oldLabels.all(key, key == "kube-countersign.dev/kept"
        || key in variables.newLabels)
        && variables.newAnnotations.all(key, key == "kube-countersign.dev/kept"
        || key in variables.oldAnnotations
        && variables.oldAnnotations[key] == variables.newAnnotations[key])
        && variables.oldAnnotations.all(key, key == "kube-countersign.dev/kept"
        || key in variables.newAnnotations)
      message: >-
        Countersign's operator may change only the reclaim policy of a PersistentVolume, the UID in its claimRef, and
        Countersign's own label and annotation. A mutating policy or webhook changed more in the same request: remove that
        policy or webhook.
      reason: Forbidden
    - expression: request.?subResource.orValue("") == "" || !variables.byOperator || request.?dryRun.orValue(false)
      message: Countersign's operator may write the status of a PersistentVolume only in a dry run.
      reason: Forbidden
- apiVersion: admissionregistration.k8s.io/v1
  kind: ValidatingAdmissionPolicyBinding
  metadata:
    name: countersign-kept
    labels:
      app.kubernetes.io/name: countersign
      app.kubernetes.io/managed-by: countersign-operator
      app.kubernetes.io/part-of: kube-countersign.dev
    ownerReferences:
    - apiVersion: rbac.authorization.k8s.io/v1
      kind: ClusterRole
      name: countersign-operator
      uid: UID-OF-OPERATOR-ROLE
  spec:
    policyName: countersign-kept
    validationActions: [Deny]
- apiVersion: admissionregistration.k8s.io/v1
  kind: ValidatingAdmissionPolicy
  metadata:
    name: countersign-volume-hold
    labels:
      app.kubernetes.io/name: countersign
      app.kubernetes.io/managed-by: countersign-operator
  spec:
    failurePolicy: Fail
    matchConstraints:
      matchPolicy: Equivalent
      namespaceSelector: {}
      objectSelector: {}
      resourceRules:
      - apiGroups: ['']
        apiVersions: ['*']
        operations: [UPDATE]
        resources: [persistentvolumes/status]
        scope: '*'
    validations:
    - expression: >-
        object.?status.phase.orValue("") != "Released"
        || oldObject.?status.phase.orValue("") == "Released"
        || object.spec.persistentVolumeReclaimPolicy == "Retain"
        && (request.userInfo.?username.orValue("")) != "system:serviceaccount:countersign:countersign-operator"
      message: >-
        Countersign holds this PersistentVolume until its operator has set it to Retain, so that its disk is not deleted. If
        Countersign no longer runs, set spec.persistentVolumeReclaimPolicy to Retain yourself, or remove the label
        kube-countersign.dev/kept to let the disk be deleted.
      reason: Forbidden
- apiVersion: admissionregistration.k8s.io/v1
  kind: ValidatingAdmissionPolicyBinding
  metadata:
    name: countersign-volume-hold
    labels:
      app.kubernetes.io/name: countersign
      app.kubernetes.io/managed-by: countersign-operator
  spec:
    policyName: countersign-volume-hold
    validationActions: [Deny]
    matchResources:
      matchPolicy: Equivalent
      namespaceSelector: {}
      objectSelector:
        matchLabels:
          kube-countersign.dev/kept: always
- apiVersion: admissionregistration.k8s.io/v1
  kind: ValidatingAdmissionPolicy
  metadata:
    name: countersign-controllers
    labels:
      app.kubernetes.io/name: countersign
      app.kubernetes.io/managed-by: countersign-operator
      app.kubernetes.io/part-of: kube-countersign.dev
    ownerReferences:
    - apiVersion: rbac.authorization.k8s.io/v1
      kind: ClusterRole
      name: countersign-operator
      uid: UID-OF-OPERATOR-ROLE
  spec:
    failurePolicy: Fail
    matchConstraints:
      matchPolicy: Equivalent
      namespaceSelector: {}
      objectSelector: {}
      resourceRules:
      - apiGroups: ['']
        apiVersions: ['*']
        operations: [CREATE]
        resources: [pods]
        scope: '*'
    validations:
    - expression: >-
        !(object.?spec.serviceAccountName.orValue("") in ["attachdetach-controller", "bootstrap-signer",
        "certificate-controller", "cloud-node-controller", "cloud-provider", "clusterrole-aggregation-controller",
        "cronjob-controller", "daemon-set-controller", "deployment-controller", "device-taint-eviction-controller",
        "disruption-controller", "endpoint-controller", "endpointslice-controller", "endpointslicemirroring-controller",
        "ephemeral-volume-controller", "expand-controller", "generic-garbage-collector", "horizontal-pod-autoscaler",
        "job-controller", "kube-apiserver-serving-clustertrustbundle-publisher", "legacy-service-account-token-cleaner",
        "namespace-controller", "node-controller", "persistent-volume-binder", "pod-garbage-collector",
        "podcertificaterequestcleaner", "podgroup-protection-controller", "pv-protection-controller",
        "pvc-protection-controller", "replicaset-controller", "replication-controller", "resource-claim-controller",
        "resourcepoolstatusrequest-controller", "resourcequota-controller", "root-ca-cert-publisher", "route-controller",
        "selinux-warning-controller", "service-account-controller", "service-cidrs-controller", "service-controller",
        "statefulset-controller", "storage-version-garbage-collector", "storage-version-migrator-controller",
        "taint-eviction-controller", "token-cleaner", "ttl-after-finished-controller", "ttl-controller",
        "validatingadmissionpolicy-status-controller", "volumeattributesclass-protection-controller"])
      message: >-
        Pods may not use the ServiceAccount of a built-in controller, since Countersign does not check its requests. Use another
        ServiceAccount.
      reason: Forbidden
- apiVersion: admissionregistration.k8s.io/v1
  kind: ValidatingAdmissionPolicyBinding
  metadata:
    name: countersign-controllers
    labels:
      app.kubernetes.io/name: countersign
      app.kubernetes.io/managed-by: countersign-operator
      app.kubernetes.io/part-of: kube-countersign.dev
    ownerReferences:
    - apiVersion: rbac.authorization.k8s.io/v1
      kind: ClusterRole
      name: countersign-operator
      uid: UID-OF-OPERATOR-ROLE
  spec:
    policyName: countersign-controllers
    validationActions: [Deny]
    matchResources:
      matchPolicy: Equivalent
      namespaceSelector:
        matchLabels:
          kubernetes.io/metadata.name: kube-system
      objectSelector: {}
- apiVersion: admissionregistration.k8s.io/v1
  kind: ValidatingAdmissionPolicy
  metadata:
    name: countersign-agent-tokens
    labels:
      app.kubernetes.io/name: countersign
      app.kubernetes.io/managed-by: countersign-operator
      app.kubernetes.io/part-of: kube-countersign.dev
    ownerReferences:
    - apiVersion: rbac.authorization.k8s.io/v1
      kind: ClusterRole
      name: countersign-operator
      uid: UID-OF-OPERATOR-ROLE
  spec:
    failurePolicy: Fail
    matchConstraints:
      matchPolicy: Equivalent
      namespaceSelector: {}
      objectSelector: {}
      resourceRules:
      - apiGroups: ['']
        apiVersions: ['*']
        operations: [CREATE]
        resources: [serviceaccounts/token]
        scope: '*'
      - apiGroups: ['']
        apiVersions: ['*']
        operations: [CREATE, UPDATE]
        resources: [secrets]
        scope: '*'
    matchConditions:
    - name: a-reviewer
      expression: >-
        (!(request.userInfo.?username.orValue("")).matches("^(?s:system:.*|arn:aws[a-z-]*:sts::[0-9]+:assumed-role/AWSServiceRoleForAmazonEKS/[^/]+|eks:(managed|addon-manager|node-manager)|eks:(cloud-controller-manager|network-policy-controller|vpc-resource-controller)|(aks|hcp)Service|service-[0-9]+@container-engine-robot[.]iam[.]gserviceaccount[.]com)$"))
        && (request.userInfo.?username.orValue("").lowerAscii() in ["alice@example.com", "bob@example.com",
        "carol@example.com"])
    variables:
    - name: name
      expression: >-
        request.resource.resource != "secrets" ? request.?name.orValue("") : object.?type.orValue("") ==
        "kubernetes.io/service-account-token" ? object.metadata.?annotations[?"kubernetes.io/service-account.name"].orValue("")
        : ""
    - name: account
      expression: >-
        {"username": dyn("system:serviceaccount:" + request.namespace + ":" + variables.name), "groups":
        dyn(["system:serviceaccounts", "system:serviceaccounts:" + request.namespace, "system:authenticated"])}
    - name: agentsNamed0
      expression: '"\nsystem:serviceaccount:agents:kiro\tkiro"'
    - name: agents
      expression: >-
        (variables.agentsNamed0.contains("\n" + variables.account.username.lowerAscii() + "\t") ?
        variables.agentsNamed0.split("\n" + variables.account.username.lowerAscii() + "\t", 2)[1].split("\n", 2)[0].split("\t")
        : [])
    - name: sponsored0
      expression: '"\nalice@example.com\tkiro"'
    - name: sponsored
      expression: >-
        (variables.sponsored0.contains("\n" + request.userInfo.?username.orValue("").lowerAscii() + "\t") ?
        variables.sponsored0.split("\n" + request.userInfo.?username.orValue("").lowerAscii() + "\t", 2)[1].split("\n",
        2)[0].split("\t") : [])
    validations:
    - expression: variables.name == "" || variables.agents.size() == 0 || variables.agents.exists(name, name in variables.sponsored)
      message: >-
        Reviewers may not get tokens of agents that other people run, since they could then approve their own requests. Ask a
        sponsor of this agent to start it, or start your own agent. To see its sponsors (the people who run it), run: kubectl
        get agentidentities
      reason: Forbidden
- apiVersion: admissionregistration.k8s.io/v1
  kind: ValidatingAdmissionPolicyBinding
  metadata:
    name: countersign-agent-tokens
    labels:
      app.kubernetes.io/name: countersign
      app.kubernetes.io/managed-by: countersign-operator
      app.kubernetes.io/part-of: kube-countersign.dev
    ownerReferences:
    - apiVersion: rbac.authorization.k8s.io/v1
      kind: ClusterRole
      name: countersign-operator
      uid: UID-OF-OPERATOR-ROLE
  spec:
    policyName: countersign-agent-tokens
    validationActions: [Deny]
    matchResources:
      matchPolicy: Equivalent
      namespaceSelector:
        matchExpressions:
        - key: kubernetes.io/metadata.name
          operator: In
          values: [agents]
      objectSelector: {}
