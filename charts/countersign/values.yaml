# Values of the Countersign chart. Only the image is needed: the defaults protect every namespace from the agents that you register.
# The pages named here (docs/…) are the manual's, at the chart's home.

# The cluster's display name, such as prod-eu-1. Reviewers see it in every change request.
clusterName: ""

# The container image of all components (docs/installation/install.md).
image:
  # Your image, such as registry.example.com/countersign. A released chart sets its own image here, with its digest.
  repository: ""
  # "" uses the chart's appVersion. Give each build a new tag, because nodes do not pull a tag that they already have.
  tag: ""
  # Overrides the tag.
  digest: ""
  # When nodes pull the image.
  pullPolicy: IfNotPresent

# Secrets for pulling the image: [{name: my-registry}].
imagePullSecrets: []

# Labels for everything that the chart creates.
commonLabels: {}

# standard or hardened. hardened also stops agents from emptying protected namespaces, which blocks some ordinary work (docs/security/hardened-profile.md).
profile: standard

# Whether a FlowSchema blocks agents' writes to admission policies. The value "profile" enables it only in the hardened profile (docs/security/hardened-profile.md).
policyJail: profile

# If somebody tampers with Countersign's admission policies or webhook configuration, deny all protected changes by agents until people end the
# lockdown (docs/operations/break-glass.md).
lockdownAfterTampering: false

# Creates separate webhook entries for Countersign's own namespace. DigitalOcean's upgrade check requires this (docs/installation/supported-clusters.md).
splitWebhooks: false

# How long in advance break-glass must be announced. During break-glass, people need no approval for one hour (docs/operations/break-glass.md).
glassAhead: 5m

# Records the previous version of what agents delete or change, so that people can undo it (docs/operations/undo.md).
history:
  # Whether to record the history. If false, only volumes and their PVCs can be restored.
  enabled: true
  # Which of an agent's writes are denied while the webhook is down. Ignore: deletions that need a copy, and new owners. Fail: all (docs/operations/outages.md).
  failurePolicy: Ignore
  # The history's size limit in etcd, in MiB. Records of exec can add a twentieth to it, and recordDeletions: Always a quarter.
  sizeMiB: 128
  # The history's limit in entries, to which the same additions apply. With the maximum, raise the operator's memory limit too (docs/reference/performance.md).
  maxEntries: 20000
  # Whether to copy deleted and changed Secrets into the history namespace. If false, agents need approval to delete or empty Secrets that they did
  # not create.
  secrets: true

# The copy of the decision log that the cluster stores for up to 30 days (docs/reference/decision-log.md).
decisionLog:
  # Whether to store it. The log is written to standard output either way.
  stored: true
  # Its size limit in etcd, in MiB.
  sizeMiB: 16

# An authorization webhook that denies agents what admission control cannot see, such as impersonation. You must be able to configure the API server
# (docs/security/authorizer.md).
authorizer:
  # Enables the authorizer, and writes the API server's two configuration files into the ConfigMap countersign-authorizer.
  enabled: false
  # A fixed IP address for the webhook's Service. Without one, you must copy the files again after a reinstallation.
  clusterIP: ""
  # The directory on the API server's host to which you copy the files.
  folder: /etc/kubernetes/countersign

# A policy file for the API server's host that stops everybody from changing or deleting Countersign's admission policies and webhook configuration
# (docs/security/static-manifest.md).
staticManifest:
  # Writes the two files for the API server's host into the ConfigMap countersign-static-manifest.
  enabled: false
  # The directory on the API server's host to which you copy the files. It must contain no other YAML.
  folder: /etc/kubernetes/countersign-policies

# For how long reviewers can approve a change request.
requestTTL: 24h
# For how long a rejected change, or a deletion that includes it, cannot be requested again.
coolOff: 1h
# For how long ended ChangeRequests and their Approvals are retained.
keepEnded: 7d
# The maximum number of pending change requests per requester. A reviewer can approve up to 100 at once.
maxOpenRequests: 100
# Makes the webhook require a client certificate. Configure your API servers first, or all protected changes are denied (docs/security/restrict-webhook-access.md).
apiServerClient:
  # The CA of the client certificate, as PEM. "" requires no certificate.
  ca: ""
  # The accepted common names of the client certificate. Required if a CA is set.
  commonNames: []
# Whether the operator issues the webhook's certificate. If false, you or cert-manager must fill the Secret countersign-webhook-tls
# (docs/operations/webhook-certificate.md).
ownCertificate: true
# Restricts the traffic of Countersign's pods. By default, any source can reach their ports.
networkPolicy:
  # Whether to create NetworkPolicies.
  enabled: true
  # The addresses (CIDR) of your API servers. If set, only they can reach the webhook, and an unlisted API server denies all protected changes.
  from: []
  # The NetworkPolicy peers that may scrape metrics. [] allows all, except that `from` also restricts the webhook's metrics.
  metricsFrom: []
  # The addresses (CIDR) to which Countersign's pods may connect, besides DNS: the endpoints of the Service `kubernetes`, and your mail server or
  # proxy for notifications. [] allows all.
  apiServer: []
# If the webhook's watches receive nothing from the API server for this long, it denies all protected changes. Any watch that is silent or fails for this long makes `doctor` fail.
staleAfter: 60s
# Additional kinds that a namespace's ownerReferences may name, such as example.com/Tenant.
namespaceOwners: []
# Further labels and annotations that make a tool delete or spare an object, such as {tool: reaper, annotation: example.com/expires, deletes: ["*"]}. An agent needs approval to change them on other people's data.
deletionTriggers: []
# Custom kinds that get none of Countersign's labels and annotations, as names of CRDs such as kafkas.kafka.strimzi.io. They stay protected, and are never own work.
unlabelledKinds: []
# Further finalizers that delete no data, such as example.com/cleanup. An agent needs approval to delete a custom resource that has any other. "*" exempts all.
exemptFinalizers: []
# The level of the diagnostic log on stderr.
logLevel: info

# The admission webhook, which allows or denies requests.
webhook:
  # The number of pods. With only one, protected changes are denied during each restart.
  replicas: 2
  # Horizontal autoscaling, which needs a metrics server.
  autoscaling:
    # Uses a HorizontalPodAutoscaler instead of `replicas`. Few clusters need it.
    enabled: false
    # The minimum number of pods.
    minReplicas: 2
    # The maximum number of pods.
    maxReplicas: 5
    # The target CPU usage, in percent of the requested CPU.
    targetCPUUtilizationPercentage: 70
  # The defaults suffice for about ten thousand namespaces (docs/installation/high-availability.md). Set no CPU limit, because throttling would delay the API server.
  resources:
    requests: {cpu: 100m, memory: 96Mi}
    limits: {memory: 256Mi}
  # The port on which the webhook's pods listen (docs/installation/supported-clusters.md).
  port: 8443
  # Uses the nodes' network. Enable it if the API server cannot reach pod addresses (docs/installation/supported-clusters.md).
  hostNetwork: false
  # The pods' PriorityClass. The default stops agents' pods from preempting them.
  priorityClassName: system-cluster-critical
  # The pods' nodeSelector. They always run on Linux nodes.
  nodeSelector: {}
  # The pods' tolerations.
  tolerations: []
  # Merged over the chart's own affinity, which spreads the pods across nodes.
  affinity: {}
  # Replaces the chart's own constraints, which prefer different zones and nodes. An entry without a labelSelector counts the pods of one rollout.
  topologySpreadConstraints: []
  # Limits how many pods a node drain may evict at once (docs/installation/high-availability.md).
  podDisruptionBudget:
    # Whether to create the PodDisruptionBudget. A single replica never gets one.
    enabled: true
    # How many pods may be unavailable.
    maxUnavailable: 1
    # How many pods must stay available. Unless it is 0, it is used instead of maxUnavailable.
    minAvailable: 0
  # Labels for the pods. The defaults disable Istio injection.
  podLabels: {sidecar.istio.io/inject: "false", istio.io/dataplane-mode: none}
  # Annotations for the pods. The default disables Linkerd injection. For other meshes, see docs/installation/supported-clusters.md.
  podAnnotations: {linkerd.io/inject: disabled}

# The operator, which maintains admission policies, the webhook configuration, labels, status and certificates.
operator:
  # The number of pods. One is the leader, and the others stand by.
  replicas: 2
  # The pods' resource requests and limits.
  resources:
    requests: {cpu: 50m, memory: 96Mi}
    limits: {memory: 256Mi}
  # The pods' PriorityClass. The default stops agents' pods from preempting them.
  priorityClassName: system-cluster-critical
  # The pods' nodeSelector. They always run on Linux nodes.
  nodeSelector: {}
  # The pods' tolerations.
  tolerations: []
  # Merged over the chart's own affinity, which spreads the pods across nodes.
  affinity: {}
  # Replaces the chart's own constraints, which prefer different zones and nodes. An entry without a labelSelector counts the pods of one rollout.
  topologySpreadConstraints: []
  # Limits how many pods a node drain may evict at once (docs/installation/high-availability.md).
  podDisruptionBudget:
    # Whether to create the PodDisruptionBudget. A single replica never gets one.
    enabled: true
    # How many pods may be unavailable.
    maxUnavailable: 1
    # How many pods must stay available. Unless it is 0, it is used instead of maxUnavailable.
    minAvailable: 0
  # Labels for the pods. The defaults disable Istio injection.
  podLabels: {sidecar.istio.io/inject: "false", istio.io/dataplane-mode: none}
  # Annotations for the pods. The default disables Linkerd injection. For other meshes, see docs/installation/supported-clusters.md.
  podAnnotations: {linkerd.io/inject: disabled}
  # Additional environment variables, such as HTTPS_PROXY for notifications (docs/administration/notify-reviewers.md).
  extraEnv: []

# The web UI, in which reviewers read change requests and approve them with a passkey (docs/administration/set-up-web-ui.md).
page:
  # The web UI's host name, such as countersign.example.com. "" disables the web UI. You provide the Ingress and TLS. Passkeys work only for this
  # name.
  host: ""
  # The maximum lifetime of a passkey's registration. A passkey works without cluster credentials, so it must expire.
  keysLast: 90d
  # The number of pods. While the web UI is down, reviewers can still approve in a terminal.
  replicas: 2
  # The pods' resource requests and limits.
  resources:
    requests: {cpu: 10m, memory: 96Mi}
    limits: {memory: 256Mi}
  # The pods' PriorityClass. The default is none, because protection does not depend on the web UI.
  priorityClassName: ""
  # The pods' nodeSelector. They always run on Linux nodes.
  nodeSelector: {}
  # The pods' tolerations.
  tolerations: []
  # Merged over the chart's own affinity, which spreads the pods across nodes.
  affinity: {}
  # Replaces the chart's own constraints, which prefer different zones and nodes. An entry without a labelSelector counts the pods of one rollout.
  topologySpreadConstraints: []
  # Limits how many pods a node drain may evict at once (docs/installation/high-availability.md).
  podDisruptionBudget:
    # Whether to create the PodDisruptionBudget. A single replica never gets one.
    enabled: true
    # How many pods may be unavailable.
    maxUnavailable: 1
    # How many pods must stay available. Unless it is 0, it is used instead of maxUnavailable.
    minAvailable: 0
  # Additional labels for the pods.
  podLabels: {}
  # Additional annotations for the pods.
  podAnnotations: {}

# PodMonitors for the webhook and the operator.
podMonitor:
  # Whether to create the PodMonitors. This needs the Prometheus operator.
  enabled: false
  # The labels by which your Prometheus selects PodMonitors, such as {release: kube-prometheus-stack}.
  labels: {}
  # The scrape interval.
  interval: 30s
  # How Prometheus verifies the webhook's certificate. {} uses the Secret countersign-webhook-tls.
  tlsConfig: {}
# The alerts, as a PrometheusRule (docs/reference/alerts-and-metrics.md).
prometheusRule:
  # Whether to create the PrometheusRule. This needs the Prometheus operator.
  enabled: false
  # The labels by which your Prometheus selects PrometheusRules.
  labels: {}
  # Set it to true if you scrape the webhook and the operator yourself. Otherwise, enabling the alerts also creates the PodMonitors.
  ownScraping: false
  # The URL of your copy of docs/, for each alert's runbook_url. A released chart does not need it.
  docsUrl: ""
# A Grafana dashboard, as a ConfigMap for Grafana's sidecar (docs/operations/monitor.md).
grafanaDashboard:
  # Whether to create the ConfigMap. The dashboard needs the metrics, which podMonitor.enabled collects.
  enabled: false
  # The ConfigMap's namespace, if the sidecar does not watch Countersign's.
  namespace: ""
  # The labels by which the sidecar selects dashboards.
  labels: {grafana_dashboard: "1"}
  # Annotations for the ConfigMap, such as {grafana_folder: Security}.
  annotations: {}

# The ProtectedEnvironment `default`. Other environments can add protection, but never remove it.
default:
  # Enforce denies protected changes until they are approved. Audit allows and records them, but the agent rules that protect data and Countersign
  # itself still deny (docs/installation/roll-out-gradually.md).
  mode: Enforce
  # Whose changes require approval. Agents: only registered agents. People: also humans. Everyone: also ServiceAccounts, but never built-in
  # controllers.
  protectFrom: Agents
  # Selects the protected namespaces by label. {} selects all.
  selector: {}
  # Namespaces that are not protected. In kube-system, kube-public and kube-node-lease, only agents ever need approval.
  exclude: []
  # Identities that need no approval, even to register Reviewers: [{kind: ServiceAccount, namespace: flux-system, name: kustomize-controller}].
  except: []
  # Exempts well-known deployers and storage drivers (docs/installation/roll-out-gradually.md). Ignored while protectFrom is Agents.
  presets: []
  # Which deletions require approval. Data: namespaces, and objects that hold or own data. Everything: also workloads, Services, Ingresses and
  # Gateways.
  protect: Everything
  # For how long people and agents may delete what they created without approval, unless that also deletes somebody else's objects. "" means never.
  ownWork: 24h
  # Whether people may confirm their own changes by touching a key, instead of asking a reviewer. Needs protectFrom People or Everyone
  # (docs/administration/choose-protection.md).
  peopleConfirm: false
  # For how long kubectl countersign undo can restore retained volumes and recorded objects, whoever deleted or changed them. With 0s, no volumes
  # are retained, but the objects of an approved deletion, including Secrets, can still be copied for a day. Disks of own work can go sooner.
  keepDeleted: 168h
  # Always keeps the disk of every bound volume for keepDeleted, whoever deletes its PVC. By default, one that its creator deletes as own work
  # goes at most 48 hours after its creation. OnApproval retains only the volumes of approved deletions and of own work. Unset, it means Always,
  # unless the history is off or keepDeleted is 0s (docs/operations/undo.md).
  retainVolumes: ""
  # StorageClasses whose volumes retainVolumes: Always leaves out.
  excludedStorageClasses: []
  # Always copies every deleted object, including Secrets, so that it can be restored for keepDeleted whoever deletes it. That covers most
  # cluster-scoped kinds, and the objects of a deleted CRD that Countersign may read. OnApproval records only approved deletions, and those of
  # requesters who need approval. Unset, it means Always, unless the history is off or keepDeleted is 0s (docs/operations/undo.md).
  recordDeletions: ""
  # Who must approve.
  approvals:
    # How many reviewers must approve.
    required: 1
    # Only members of these teams may approve. [] allows all Reviewers.
    teams: []
    # Accepts only hardware keys (FIDO2) that need a touch.
    hardwareKeysOnly: false
    # For how long after approval the change can be made.
    useWithin: 1h
  # Additional kinds whose deletion requires approval. The webhook needs permission to read them (docs/administration/choose-protection.md).
  resources: []
  # Closed makes registering a Reviewer require approval, permanently. With "", the operator closes registration after the first approved change, once
  # there are enough reviewers.
  registration: ""

# A second ProtectedEnvironment in Audit mode. It records whom a stricter default.protectFrom would deny (docs/installation/roll-out-gradually.md).
trial:
  # The protectFrom to try; "" creates no trial. While default.protect is Data, Agents records what protect: Everything would deny.
  protectFrom: ""

# For clusters without nodes: you run the webhook and the operator elsewhere, with the credentials of the chart's ServiceAccounts.
outOfCluster:
  # The URL at which the API server reaches the webhook (https://HOST:PORT/validate). "" runs all components in the cluster.
  url: ""
