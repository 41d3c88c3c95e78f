# Values of the Countersign chart. Only the image is needed: the defaults protect every namespace from the agents that you register.
# The pages named here (docs/…) are the manual's, at the chart's home.

# The cluster's name for people, such as prod-eu-1. Reviewers read it in what they sign.
clusterName: ""

# The image of both processes (docs/install.md).
image:
  # Your own, such as registry.example.com/countersign. A released chart names its image here, with its digest.
  repository: ""
  # "" is the chart's appVersion. Give each build a new tag: nodes that have a tag do not pull it again.
  tag: ""
  # Overrides the tag.
  digest: ""
  # When nodes pull the image.
  pullPolicy: IfNotPresent

# Secrets for pulling the image: [{name: my-registry}].
imagePullSecrets: []

# Labels for everything that the chart creates.
commonLabels: {}

# hardened also keeps agents from emptying protected namespaces, which hinders some of their work (docs/profiles.md).
profile: standard

# Whether the API server blocks agents' writes to admission policies (docs/profiles.md). profile: only in hardened.
policyJail: profile

# After tampering with a guard, refuse agents all guarded changes until a second human signs (docs/breaking-glass.md).
lockdownAfterTampering: false

# Gives Countersign's namespace webhook entries of its own, for the upgrade check of DigitalOcean (docs/clusters.md).
splitWebhooks: false

# How long in advance people must announce an hour without signatures (docs/breaking-glass.md).
glassAhead: 5m

# Keeps what agents delete and change, so that people can undo it (docs/undo.md).
history:
  # Without it, only volumes and their claims come back.
  enabled: true
  # The most room that it takes in etcd, in MiB.
  sizeMiB: 128
  # Also keeps the contents of Secrets, in Secrets. Without them, agents need a signature to delete or empty others' Secrets.
  secrets: true

# Denies agents what admission never sees, such as impersonation. You must be able to configure the API server (docs/authorizer.md).
authorizer:
  # Also writes the API server's two files into the ConfigMap countersign-authorizer.
  enabled: false
  # A fixed address for the webhook's Service. Without one, copy the files again after a reinstallation.
  clusterIP: ""
  # Where the files are on the API server's host.
  folder: /etc/kubernetes/countersign

# Keeps everybody from changing or deleting Countersign's guards, by a policy in a file on the API server's host (docs/static-manifest.md).
staticManifest:
  # Writes the two files for that host into the ConfigMap countersign-static-manifest.
  enabled: false
  # Where the files are on that host. Keep no other YAML there.
  folder: /etc/kubernetes/countersign-policies

# How long people can sign a change request.
requestTTL: 24h
# How long the same change is refused after a rejection.
coolOff: 1h
# How long to keep ended change requests and their approvals.
keepEnded: 7d
# How many change requests of one requester may wait. One signature can cover 100 of them.
maxOpenRequests: 100
# The webhook answers only API servers with this client certificate. Configure them first, or all guarded requests are refused
# (docs/webhook-hardening.md).
apiServerClient:
  # The certificate's CA, as PEM. "" demands no certificate.
  ca: ""
  # Its common name. Required with a CA.
  commonNames: []
# false: cert-manager or you fill the Secret countersign-webhook-tls (docs/certificates.md).
ownCertificate: true
# By default, everybody reaches the ports of Countersign's pods.
networkPolicy:
  # Whether to create NetworkPolicies.
  enabled: true
  # Addresses (CIDR) of your API servers, which alone may then reach the webhook. If one is missing, its guarded requests are refused.
  from: []
  # Who may read metrics, as NetworkPolicy peers. [] is everybody, for the webhook only `from`.
  metricsFrom: []
  # Addresses (CIDR) to which Countersign's pods may connect, besides DNS: those behind the Service `kubernetes`, and of your mail server or
  # proxy for notifications. [] is everywhere.
  apiServer: []
# If the webhook has not heard from the API server for this long, it refuses all guarded requests.
staleAfter: 60s
# More kinds whose objects may own namespaces, such as example.com/Tenant.
namespaceOwners: []
# What the processes write to stderr.
logLevel: info

# The process that answers the API server.
webhook:
  # With one replica, each restart refuses guarded requests for a moment.
  replicas: 2
  # Needs a metrics server.
  autoscaling:
    # A HorizontalPodAutoscaler instead of `replicas`. Few clusters need it.
    enabled: false
    # The fewest replicas.
    minReplicas: 2
    # The most replicas.
    maxReplicas: 5
    # Percent of the requested CPU.
    targetCPUUtilizationPercentage: 70
  # Enough for some ten thousand namespaces (docs/operations.md). A CPU limit would delay the API server.
  resources:
    requests: {cpu: 100m, memory: 96Mi}
    limits: {memory: 256Mi}
  # The pods' port (docs/clusters.md).
  port: 8443
  # Uses the nodes' network, if the API server reaches no pods (docs/clusters.md).
  hostNetwork: false
  # This one keeps agents' pods from displacing Countersign's.
  priorityClassName: system-cluster-critical
  # Labels of nodes. Only Linux nodes are ever chosen.
  nodeSelector: {}
  # For tainted nodes.
  tolerations: []
  # Added to the chart's own, which spreads pods over nodes. Yours wins where both say something.
  affinity: {}
  # These keep Istio away.
  podLabels: {sidecar.istio.io/inject: "false", istio.io/dataplane-mode: none}
  # This one keeps Linkerd away. Other meshes: docs/clusters.md.
  podAnnotations: {linkerd.io/inject: disabled}

# The process that maintains guards, labels, status and certificates.
operator:
  # One leads, the others wait.
  replicas: 2
  # As for the webhook.
  resources:
    requests: {cpu: 50m, memory: 96Mi}
    limits: {memory: 256Mi}
  # As for the webhook.
  priorityClassName: system-cluster-critical
  # As for the webhook.
  nodeSelector: {}
  # As for the webhook.
  tolerations: []
  # As for the webhook.
  affinity: {}
  # As for the webhook.
  podLabels: {sidecar.istio.io/inject: "false", istio.io/dataplane-mode: none}
  # As for the webhook.
  podAnnotations: {linkerd.io/inject: disabled}
  # More environment variables, such as HTTPS_PROXY for notifications (docs/notifications.md).
  extraEnv: []

# A page on which reviewers read change requests, and sign them with a passkey, also on a phone (docs/page.md).
page:
  # Its host name, such as countersign.example.com. "" runs no page. You bring TLS and the way in. Passkeys are made for this name, and for no other.
  host: ""
  # How long people can register a passkey for. It needs no login to the cluster, so it must expire.
  keysLast: 90d
  # People who cannot reach the page sign at a terminal.
  replicas: 2
  # As for the webhook.
  resources:
    requests: {cpu: 10m, memory: 96Mi}
    limits: {memory: 256Mi}
  # None: what the page does can wait.
  priorityClassName: ""
  # As for the webhook.
  nodeSelector: {}
  # As for the webhook.
  tolerations: []
  # As for the webhook.
  affinity: {}
  # More labels for its pods.
  podLabels: {}
  # More annotations for its pods.
  podAnnotations: {}

# PodMonitors for both processes.
podMonitor:
  # Needs the Prometheus operator.
  enabled: false
  # By which your Prometheus finds them: {release: kube-prometheus-stack}.
  labels: {}
  # The scrape interval.
  interval: 30s
  # How Prometheus trusts the webhook. {} uses the Secret countersign-webhook-tls.
  tlsConfig: {}
# The alerts of docs/operations.md, as a PrometheusRule.
prometheusRule:
  # Needs the Prometheus operator.
  enabled: false
  # By which your Prometheus finds it.
  labels: {}
  # The alerts bring the PodMonitors with them, unless you scrape both processes yourself.
  ownScraping: false
  # The web address of your copy of docs/, for each alert's runbook_url. A released chart knows its own.
  docsUrl: ""

# The ProtectedEnvironment `default`. Other environments can only add to it.
default:
  # Audit allows what Enforce would refuse, and records it (docs/trying.md).
  mode: Enforce
  # Who needs signatures. People: agents and humans. Everyone: also ServiceAccounts, but never built-in controllers.
  protectFrom: Agents
  # Selects namespaces by label. {} is all.
  selector: {}
  # Excluded namespaces. In kube-system, kube-public and kube-node-lease only agents are ever held back.
  exclude: []
  # Who needs no signatures: [{kind: ServiceAccount, namespace: flux-system, name: kustomize-controller}]. They may also register Reviewers.
  except: []
  # Exceptions for well-known deployers and storage drivers (docs/trying.md). Ignored under Agents.
  presets: []
  # Everything: also what runs in the namespaces, and what makes it reachable. Data: only namespaces, and what holds or owns data.
  protect: Everything
  # How long people and agents may delete what they created themselves, while nobody else's work goes with it. "" is never.
  ownWork: 24h
  # Under People and Everyone: whether people let their own changes through by touching a key, in place of signatures (docs/how-to.md).
  peopleConfirm: false
  # How long agents' changes and what people sign away are kept, so that kubectl countersign undo can bring them back. 0s keeps nothing.
  keepDeleted: 168h
  # Who must sign.
  approvals:
    # How many people.
    required: 1
    # Only members of these teams. [] is every Reviewer.
    teams: []
    # Only keys that somebody touches (FIDO2).
    hardwareKeysOnly: false
    # How long an approved change can be made.
    useWithin: 1h
  # More guarded kinds, which the webhook must be able to read (docs/how-to.md).
  resources: []
  # Closed: registering a Reviewer needs signatures, for good. "": the operator closes it after the first approved change, once there are enough reviewers.
  registration: ""

# A second environment in Audit mode. It records whom a stricter default.protectFrom would stop (docs/trying.md).
trial:
  # "" creates none. Agents: who would be held by protect: Everything, while default.protect is Data.
  protectFrom: ""

# For clusters without nodes: both processes run elsewhere, with the credentials of the chart's ServiceAccounts.
outOfCluster:
  # How the API server reaches the webhook (https://HOST:PORT/validate). "" runs both in the cluster.
  url: ""
