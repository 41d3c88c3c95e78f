# Generated from controller/countersign/api/v1alpha1 by `make generate`. Do not edit.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: changerequests.kube-countersign.dev
  annotations:
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    kustomize.toolkit.fluxcd.io/prune: disabled
    kustomize.toolkit.fluxcd.io/ssa: IfNotPresent
  labels:
    app.kubernetes.io/name: countersign
    app.kubernetes.io/part-of: countersign
spec:
  group: kube-countersign.dev
  names:
    kind: ChangeRequest
    listKind: ChangeRequestList
    plural: changerequests
    singular: changerequest
    shortNames:
    - chreq
    categories:
    - countersign
  scope: Cluster
  versions:
  - name: v1alpha1
    served: true
    storage: true
    schema:
      openAPIV3Schema:
        type: object
        description: A change that requires approval. Countersign's webhook creates the ChangeRequest when it denies the change. Once reviewers
          have approved it, the requester retries.
        required:
        - spec
        properties:
          apiVersion:
            type: string
            maxLength: 128
            description: kube-countersign.dev/v1alpha1.
          kind:
            type: string
            maxLength: 64
            description: ChangeRequest
          metadata:
            type: object
          spec:
            description: The change that was denied. It is immutable, because approvals cover it.
            properties:
              cluster:
                description: The cluster that this is about.
                properties:
                  name:
                    description: The cluster's display name (the chart's value clusterName).
                    maxLength: 253
                    minLength: 1
                    type: string
                  uid:
                    description: The UID of its namespace kube-system, which identifies the cluster.
                    maxLength: 128
                    minLength: 1
                    type: string
                required:
                - name
                - uid
                type: object
              operation:
                description: The requested operation.
                enum:
                - CREATE
                - UPDATE
                - DELETE
                type: string
              target:
                description: The one object that would be changed.
                properties:
                  group:
                    description: Its API group; "" is the core group.
                    maxLength: 253
                    type: string
                    x-kubernetes-validations:
                    - rule: self.matches("^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*)?$")
                      message: write an API group without its version, such as apps or argoproj.io
                  version:
                    description: The API version of the request.
                    maxLength: 63
                    minLength: 1
                    type: string
                  resource:
                    description: Its resource, in the plural.
                    maxLength: 128
                    minLength: 1
                    type: string
                  namespace:
                    description: Its namespace; omitted for a cluster-scoped object.
                    maxLength: 63
                    type: string
                  name:
                    description: Its name.
                    maxLength: 512
                    minLength: 1
                    type: string
                  uid:
                    description: 'Its UID: an object created later under the same name is not covered. Omitted if the object does not exist yet.'
                    maxLength: 128
                    type: string
                required:
                - group
                - version
                - resource
                - name
                type: object
              change:
                description: What would change.
                properties:
                  old:
                    description: Digest of what the object must contain before the change (UPDATE, DELETE).
                    maxLength: 71
                    type: string
                    x-kubernetes-validations:
                    - rule: self.matches("^(sha256:[0-9a-f]{64})?$")
                      message: 'write sha256: and 64 hex digits'
                  new:
                    description: Digest of what is written or of the access that is requested (UPDATE, CREATE), or of the labels and annotations
                      that make a tool delete it (DELETE).
                    maxLength: 71
                    type: string
                    x-kubernetes-validations:
                    - rule: self.matches("^(sha256:[0-9a-f]{64})?$")
                      message: 'write sha256: and 64 hex digits'
                  lines:
                    description: The change in human-readable form, one difference per line.
                    items:
                      maxLength: 512
                      type: string
                    maxItems: 128
                    type: array
                    x-kubernetes-list-type: atomic
                type: object
                default: {}
              losses:
                description: What the deletion destroys that manifests cannot recreate. An omitted field is unknown, or does not apply. The webhook
                  counts again before it allows the change.
                properties:
                  volumes:
                    maximum: 2147483647
                    minimum: 0
                    type: integer
                    description: The number of PersistentVolumeClaims that would be deleted.
                  loadBalancers:
                    maximum: 2147483647
                    minimum: 0
                    type: integer
                    description: The number of LoadBalancer Services that would lose their address.
                type: object
                default: {}
              requester:
                description: Who requested the change, and who sponsors that requester.
                properties:
                  username:
                    description: The requester's name as the API server authenticated it.
                    maxLength: 1024
                    minLength: 1
                    type: string
                  key:
                    description: Identifies the requester. An approval is valid only for a requester with this key.
                    maxLength: 16384
                    minLength: 1
                    type: string
                  agents:
                    description: The AgentIdentities that matched.
                    items:
                      maxLength: 253
                      minLength: 1
                      type: string
                    maxItems: 64
                    type: array
                    x-kubernetes-list-type: atomic
                  sponsors:
                    description: The people who run these agents; they cannot approve this request.
                    items:
                      maxLength: 1024
                      minLength: 1
                      type: string
                    maxItems: 256
                    type: array
                    x-kubernetes-list-type: atomic
                required:
                - username
                - key
                type: object
              environments:
                description: The ProtectedEnvironments that require approval for this change.
                items:
                  maxLength: 253
                  minLength: 1
                  type: string
                maxItems: 256
                type: array
                x-kubernetes-list-type: atomic
              required:
                description: How many reviewers must approve.
                maximum: 21
                minimum: 1
                type: integer
              round:
                description: 1 for the first request for this change, 2 for the next, and so on.
                maximum: 2147483647
                minimum: 1
                type: integer
              expiresAt:
                description: When the request expires, even if it has been approved.
                maxLength: 64
                type: string
                x-kubernetes-validations:
                - rule: self.matches("^[0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}Z$")
                  message: write a time in UTC, such as 2027-11-01T00:00:00Z
                - message: there is no such day or hour
                  rule: '!self.matches(''^[0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}Z$'') || string(timestamp(self)) == self'
              statement:
                description: The text that a reviewer signs, made from the fields above; signatures are verified over the fields.
                maxLength: 131072
                minLength: 1
                type: string
            required:
            - cluster
            - operation
            - target
            - requester
            - required
            - round
            - expiresAt
            - statement
            type: object
            x-kubernetes-validations:
            - rule: self == oldSelf
              message: this is immutable, because a signature covers it; create a new object instead
          status:
            description: The observed state of this request. Only the operator writes it. It can end a request, but never allows a change.
            properties:
              conditions:
                description: Conditions by type.
                items:
                  description: One aspect of the object's state (metav1.Condition).
                  properties:
                    type:
                      description: CamelCase name of the condition.
                      maxLength: 316
                      minLength: 1
                      type: string
                    status:
                      description: True, False or Unknown.
                      enum:
                      - 'True'
                      - 'False'
                      - Unknown
                      type: string
                    observedGeneration:
                      minimum: 0
                      type: integer
                      description: The metadata.generation that this condition describes.
                    lastTransitionTime:
                      description: When the status last changed.
                      maxLength: 64
                      type: string
                      x-kubernetes-validations:
                      - rule: self.matches("^[0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}Z$")
                        message: write a time in UTC, such as 2027-11-01T00:00:00Z
                      - message: there is no such day or hour
                        rule: '!self.matches(''^[0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}Z$'') || string(timestamp(self)) == self'
                    reason:
                      description: The reason in CamelCase, for programs.
                      maxLength: 1024
                      minLength: 1
                      type: string
                    message:
                      description: A human-readable explanation.
                      maxLength: 4096
                      type: string
                  required:
                  - type
                  - status
                  - lastTransitionTime
                  - reason
                  - message
                  type: object
                maxItems: 32
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              observedGeneration:
                minimum: 0
                type: integer
                description: The metadata.generation that this status describes.
              impact:
                additionalProperties:
                  maximum: 2147483647
                  minimum: 0
                  type: integer
                description: The rebuildable objects that would be deleted with the target, by kind.
                maxProperties: 64
                type: object
              losses:
                description: One line for each PVC, volume and load balancer that would be deleted. Programs should read lossDetails.
                items:
                  maxLength: 1024
                  type: string
                maxItems: 64
                type: array
                x-kubernetes-list-type: atomic
              kept:
                description: What can be restored after the deletion, and what is permanently lost, as a sentence. Programs should read retention.
                maxLength: 2048
                type: string
              review:
                description: What reviewers read about the target. The operator reads it once, when the request is new. Approvals do not cover
                  it.
                properties:
                  at:
                    maxLength: 64
                    type: string
                    x-kubernetes-validations:
                    - rule: self.matches("^[0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}Z$")
                      message: write a time in UTC, such as 2027-11-01T00:00:00Z
                    - message: there is no such day or hour
                      rule: '!self.matches(''^[0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}Z$'') || string(timestamp(self)) == self'
                    description: When the operator read it.
                  protectedFromPeople:
                    default: false
                    description: Whether one of the request's environments also requires approval for people's changes.
                    type: boolean
                  use:
                    description: The most significant way in which the target of a deletion is in use.
                    enum:
                    - Mounted
                    - Serving
                    - Running
                    - Unknown
                    - Unused
                    type: string
                    default: Unknown
                  inUse:
                    description: 'What uses the target: pods, Services, hosts, mounts.'
                    maxLength: 1024
                    type: string
                  madeAt:
                    maxLength: 64
                    type: string
                    x-kubernetes-validations:
                    - rule: self.matches("^[0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}Z$")
                      message: write a time in UTC, such as 2027-11-01T00:00:00Z
                    - message: there is no such day or hour
                      rule: '!self.matches(''^[0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}Z$'') || string(timestamp(self)) == self'
                    description: When the target was created.
                  madeBy:
                    description: Who created it, if that was recorded.
                    maxLength: 1024
                    type: string
                  secrets:
                    description: Some Secrets that the workloads of a namespace name.
                    items:
                      maxLength: 253
                      minLength: 1
                      type: string
                    maxItems: 8
                    type: array
                    x-kubernetes-list-type: atomic
                  modifiedBy:
                    description: The agent that last wrote the target, if one has.
                    maxLength: 63
                    type: string
                  labels:
                    additionalProperties:
                      maxLength: 63
                      type: string
                    description: Up to 16 labels of the target, preferring those that look like production. Absent if they could not be read.
                    maxProperties: 16
                    type: object
                  namespaceLabels:
                    additionalProperties:
                      maxLength: 63
                      type: string
                    description: Up to 16 labels of the namespace that contains the target.
                    maxProperties: 16
                    type: object
                  labelChanges:
                    description: Labels of the target or its namespace that agents have changed, as far back as the history reaches.
                    items:
                      description: A label that an agent has changed, according to the history.
                      properties:
                        agent:
                          description: The AgentIdentity that made the update.
                          maxLength: 253
                          minLength: 1
                          type: string
                        at:
                          description: When the update was recorded.
                          maxLength: 64
                          type: string
                          x-kubernetes-validations:
                          - rule: self.matches("^[0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}Z$")
                            message: write a time in UTC, such as 2027-11-01T00:00:00Z
                          - message: there is no such day or hour
                            rule: '!self.matches(''^[0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}Z$'') || string(timestamp(self)) == self'
                        onNamespace:
                          default: false
                          description: Whether the label is on the target's namespace.
                          type: boolean
                        key:
                          description: The label's key. Empty if the operator could not read what the update changed.
                          maxLength: 317
                          type: string
                        old:
                          maxLength: 63
                          type: string
                          description: The previous value. Absent if the label was added.
                        new:
                          maxLength: 63
                          type: string
                          description: The current value. Absent if the label was removed.
                      required:
                      - agent
                      - at
                      type: object
                    maxItems: 8
                    type: array
                    x-kubernetes-list-type: atomic
                  recentChanges:
                    minimum: 0
                    type: integer
                    description: How many changes the agent made in the namespace, from an hour before its request. Absent if no history could
                      be read.
                  alreadyDeleted:
                    description: 'What those changes deleted of other people''s objects: a few names, Secrets first, and then the number of the
                      rest.'
                    items:
                      maxLength: 1024
                      type: string
                    maxItems: 8
                    type: array
                    x-kubernetes-list-type: atomic
                  objectNames:
                    additionalProperties:
                      items:
                        maxLength: 253
                        minLength: 1
                        type: string
                      maxItems: 5
                      type: array
                      x-kubernetes-list-type: atomic
                    description: 'For a namespace: the names of up to five objects of each resource, except PersistentVolumeClaims.'
                    maxProperties: 64
                    type: object
                type: object
              rejections:
                description: 'While the request is pending: the last day''s rejections of this requester in the same namespace, as sentences.'
                items:
                  maxLength: 2048
                  type: string
                maxItems: 3
                type: array
                x-kubernetes-list-type: atomic
              quorum:
                description: Progress towards the required number of approvals.
                properties:
                  approved:
                    description: How many approvals count now.
                    maximum: 2147483647
                    minimum: 0
                    type: integer
                  required:
                    description: How many approvals are required now.
                    maximum: 2147483647
                    minimum: 0
                    type: integer
                  sharedAgent:
                    type: boolean
                    description: True if one of them is required because the agent is shared.
                  extraApproval:
                    maxLength: 63
                    type: string
                    description: Machine, UnknownUsername or SharedAgent if one of them is required because of who the requester is. Otherwise
                      empty.
                  tooFewReviewers:
                    type: boolean
                    description: True if the approvals of all eligible reviewers would not be enough.
                required:
                - approved
                - required
                type: object
              approvals:
                description: The approvals that currently count.
                items:
                  description: One reviewer's approval that counts.
                  properties:
                    reviewer:
                      description: The Reviewer.
                      maxLength: 253
                      minLength: 1
                      type: string
                    key:
                      description: The name of the key.
                      maxLength: 63
                      type: string
                    at:
                      maxLength: 64
                      type: string
                      x-kubernetes-validations:
                      - rule: self.matches("^[0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}Z$")
                        message: write a time in UTC, such as 2027-11-01T00:00:00Z
                      - message: there is no such day or hour
                        rule: '!self.matches(''^[0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}Z$'') || string(timestamp(self)) == self'
                      description: When the Approval was created.
                    comment:
                      description: The Approval's comment, if it has one. The signature does not cover it.
                      maxLength: 1000
                      type: string
                  required:
                  - reviewer
                  type: object
                maxItems: 64
                type: array
                x-kubernetes-list-map-keys:
                - reviewer
                x-kubernetes-list-type: map
              signed:
                description: How many of the required reviewers have approved, and who.
                maxLength: 1024
                type: string
              eligibleReviewers:
                description: The Reviewers who may approve this request.
                items:
                  maxLength: 253
                  minLength: 1
                  type: string
                maxItems: 1024
                type: array
                x-kubernetes-list-type: atomic
              remainingReviewers:
                description: The eligible Reviewers whose approval would help to reach the quorum.
                items:
                  maxLength: 253
                  minLength: 1
                  type: string
                maxItems: 1024
                type: array
                x-kubernetes-list-type: atomic
              shortfalls:
                description: The environments that still lack approvals. One approval can count for several.
                items:
                  description: The approvals that one environment still lacks.
                  properties:
                    environment:
                      description: The ProtectedEnvironment.
                      maxLength: 253
                      minLength: 1
                      type: string
                    missing:
                      description: How many more approvals it needs.
                      maximum: 2147483647
                      minimum: 0
                      type: integer
                    teams:
                      description: The teams whose approvals count for it. Empty if all Reviewers' do.
                      items:
                        maxLength: 63
                        minLength: 1
                        type: string
                        x-kubernetes-validations:
                        - rule: self.matches("^[A-Za-z0-9]([-._A-Za-z0-9]*[A-Za-z0-9])?$")
                          message: write letters and digits, with '-', '.' and '_' only between them, and no spaces
                      maxItems: 64
                      type: array
                      x-kubernetes-list-type: atomic
                    hardwareKeysOnly:
                      default: false
                      description: Whether only approvals with a hardware key count for it.
                      type: boolean
                  required:
                  - environment
                  - missing
                  type: object
                maxItems: 64
                type: array
                x-kubernetes-list-type: atomic
              confirmer:
                description: The Reviewer who requested this change, if they may confirm it themselves with a confirming key.
                maxLength: 253
                type: string
              message:
                description: The state in one sentence, with the reviewer's comment.
                maxLength: 4096
                type: string
              cause:
                description: 'Why the request expired: TargetDeleted, TargetChanged, NotNeeded, LossesGrew, AgentRemoved, Withdrawn, Undone, Replaced,
                  ApprovalLapsed or TimedOut. RetentionFailed if it is pending only because its data could not be retained. Otherwise empty.'
                maxLength: 63
                type: string
              lossDetails:
                description: The PVCs, volumes and load balancers that would be deleted, as of the request's creation. Approvals cover spec.losses,
                  not this list.
                properties:
                  items:
                    description: The largest of each kind.
                    items:
                      description: One PVC, PersistentVolume or LoadBalancer Service that would be deleted.
                      properties:
                        kind:
                          enum:
                          - PersistentVolumeClaim
                          - PersistentVolume
                          - LoadBalancer
                          type: string
                          description: The kind of object.
                        name:
                          description: NAMESPACE/NAME, or NAME for a PersistentVolume.
                          maxLength: 1024
                          type: string
                        size:
                          description: Its capacity. Empty for a PVC that is not bound.
                          maxLength: 63
                          type: string
                        claim:
                          description: The PVC of a PersistentVolume.
                          maxLength: 1024
                          type: string
                        diskRetained:
                          type: boolean
                          description: 'Whether the volume''s own reclaim policy is Retain, so that its disk stays even without Countersign. If
                            false, Countersign can still retain it for undo: see status.kept.'
                        addresses:
                          description: The load balancer's addresses.
                          items:
                            maxLength: 1024
                            type: string
                          maxItems: 2
                          type: array
                          x-kubernetes-list-type: atomic
                        maySurvive:
                          type: boolean
                          description: Whether the target's workloads use this PVC, but the target does not own it. The target's operator may
                            delete it. spec.losses does not count it.
                      required:
                      - kind
                      - name
                      type: object
                    maxItems: 64
                    type: array
                    x-kubernetes-list-type: atomic
                  moreClaims:
                    maximum: 2147483647
                    minimum: 0
                    type: integer
                    description: How many PVCs are not listed.
                  moreLoadBalancers:
                    maximum: 2147483647
                    minimum: 0
                    type: integer
                    description: How many load balancers are not listed.
                type: object
              retention:
                description: What can be restored after the deletion, and what is permanently lost.
                properties:
                  duration:
                    description: 'Before approval: for how long after the deletion, such as 7d.'
                    maxLength: 63
                    type: string
                  until:
                    description: 'After approval: the last day, as YYYY-MM-DD.'
                    maxLength: 63
                    type: string
                  volumeCount:
                    maximum: 2147483647
                    minimum: 0
                    type: integer
                    description: How many volumes are deleted. Without duration and until, they are lost.
                  volumeSize:
                    description: Their total size, such as 100 GiB.
                    maxLength: 63
                    type: string
                  objects:
                    description: The objects that the history records.
                    maxLength: 1024
                    type: string
                  lost:
                    description: What is permanently lost.
                    items:
                      maxLength: 1024
                      type: string
                    maxItems: 64
                    type: array
                    x-kubernetes-list-type: atomic
                  coversAllObjects:
                    type: boolean
                    description: Whether objects and lost account for all that is deleted with the target.
                  restoredAt:
                    description: When an undo began. It may have failed.
                    maxLength: 63
                    type: string
                  releasedAt:
                    description: When the retention ended without a restore.
                    maxLength: 63
                    type: string
                type: object
              outcome:
                enum:
                - Pending
                - Approved
                - Rejected
                - Executed
                - Expired
                type: string
                default: Pending
                description: The state.
            type: object
            default: {}
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Outcome
      type: string
      jsonPath: .status.outcome
      description: The state.
    - name: Signed
      type: string
      jsonPath: .status.signed
      description: How many of the required reviewers have approved, and who.
    - name: Operation
      type: string
      jsonPath: .spec.operation
      description: The requested operation.
      priority: 1
    - name: Resource
      type: string
      jsonPath: .spec.target.resource
      description: The kind of its target.
    - name: Namespace
      type: string
      jsonPath: .spec.target.namespace
      description: The target's namespace.
    - name: Target
      type: string
      jsonPath: .spec.target.name
      description: The target's name.
    - name: Volumes
      type: integer
      jsonPath: .spec.losses.volumes
      description: How many volumes would be deleted.
    - name: Requester
      type: string
      jsonPath: .spec.requester.username
      description: Who asked.
    - name: Sponsors
      type: string
      jsonPath: .spec.requester.sponsors
      description: Who runs the agent, and so cannot approve.
    - name: Expires
      type: string
      jsonPath: .spec.expiresAt
      description: When the request expires.
    - name: Round
      type: integer
      jsonPath: .spec.round
      description: How often this change has been requested.
      priority: 1
    - name: Message
      type: string
      jsonPath: .status.message
      description: The state in one sentence.
      priority: 1
    - name: Age
      type: date
      jsonPath: .metadata.creationTimestamp
      description: When the object was created.
    selectableFields:
    - jsonPath: .status.outcome
    - jsonPath: .spec.target.name
    - jsonPath: .spec.requester.username
  conversion:
    strategy: None
