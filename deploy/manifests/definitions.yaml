# Generated from charts/countersign by `make generate`; do not change it here.
---
# Generated from controller/countersign/api/v1alpha1 by `make generate`. Do not edit.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: agentidentities.kube-countersign.dev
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
    kind: AgentIdentity
    listKind: AgentIdentityList
    plural: agentidentities
    singular: agentidentity
    shortNames:
    - agid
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
        description: Registers identities as an AI agent, and names the people who run it. The agent's destructive changes in a ProtectedEnvironment
          then require a reviewer's approval.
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
            description: AgentIdentity
          metadata:
            type: object
          spec:
            description: Which requesters are this agent, and which people run it.
            properties:
              sponsors:
                description: 'The people who run the agent: names of Reviewers, or usernames. They cannot approve its change requests.'
                items:
                  maxLength: 1024
                  minLength: 1
                  type: string
                maxItems: 64
                type: array
                x-kubernetes-list-type: set
              sponsorFrom:
                type: string
                description: Set to Username if the agent authenticates with the username of the person who runs it. That person is then its sponsor.
                enum:
                - Username
              shared:
                type: boolean
                description: Set to true if people other than its sponsors can prompt the agent. Its requests then need one extra approval, and
                  it needs approval even to delete a workload or PVC that it created.
              subjects:
                description: The agent's identities. A request that matches any of them comes from this agent.
                items:
                  description: One way to recognise a requester, in the shape of RBAC subjects. All of its fields must match.
                  properties:
                    kind:
                      enum:
                      - ServiceAccount
                      - User
                      - Group
                      type: string
                      description: The kind of subject, as in a RoleBinding.
                    name:
                      description: 'ServiceAccount: its name, or * for all ServiceAccounts of the namespace. User: the username, in which * and
                        ? are wildcards; for an agent, case is ignored. Group: its exact name.'
                      maxLength: 1024
                      minLength: 1
                      type: string
                    namespace:
                      maxLength: 63
                      minLength: 1
                      type: string
                      description: The ServiceAccount's namespace; only for ServiceAccounts.
                      x-kubernetes-validations:
                      - rule: self.matches("^[a-z0-9]([-a-z0-9]*[a-z0-9])?$")
                        message: write lowercase letters and digits, with '-' only between them, and no spaces
                    groups:
                      description: The subject matches only a requester who is also in all of these groups.
                      items:
                        maxLength: 256
                        minLength: 1
                        type: string
                      maxItems: 16
                      type: array
                      x-kubernetes-list-type: set
                    extra:
                      additionalProperties:
                        items:
                          maxLength: 1024
                          minLength: 1
                          type: string
                        maxItems: 16
                        minItems: 1
                        type: array
                        x-kubernetes-list-type: atomic
                      description: The subject matches only if, for each key, a value in the requester's userInfo.extra matches one of these globs.
                      maxProperties: 16
                      type: object
                  required:
                  - kind
                  - name
                  type: object
                  x-kubernetes-validations:
                  - message: set namespace for a ServiceAccount, and omit it for a User or Group
                    rule: (self.kind == 'ServiceAccount') == has(self.__namespace__)
                  - message: write the ServiceAccount's exact name, or * alone for all ServiceAccounts of its namespace
                    rule: self.kind != 'ServiceAccount' || self.name == '*' || (size(self.name) <= 253 && self.name.matches('^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$'))
                maxItems: 256
                minItems: 1
                type: array
                x-kubernetes-list-type: atomic
            required:
            - subjects
            type: object
            x-kubernetes-validations:
            - rule: (has(self.sponsors) && size(self.sponsors) > 0) || has(self.sponsorFrom)
              message: 'an agent needs a sponsor, the person who runs it: name one in sponsors, or set sponsorFrom: Username'
          status:
            description: The observed state of this agent. `kubectl countersign doctor` explains it.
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
              bypasses:
                description: One sentence for each way in which the agent's permissions bypass Countersign, the most severe first. Programs should
                  read bypassDetails.
                items:
                  maxLength: 1024
                  minLength: 1
                  type: string
                maxItems: 16
                type: array
                x-kubernetes-list-type: atomic
              bypassDetails:
                description: The ways in which the agent's permissions bypass Countersign, the most severe first.
                items:
                  description: One way in which the agent's permissions bypass Countersign.
                  properties:
                    name:
                      description: The kind of bypass, such as CanImpersonate.
                      maxLength: 63
                      type: string
                    description:
                      description: What the agent may do, and which bindings grant it.
                      maxLength: 1024
                      type: string
                    remedy:
                      description: How to close the bypass.
                      maxLength: 1024
                      type: string
                    clusterWide:
                      default: false
                      description: Whether the agent has the permissions in the whole cluster.
                      type: boolean
                    namespaces:
                      description: The namespaces in which RoleBindings grant the permissions.
                      items:
                        maxLength: 63
                        type: string
                      maxItems: 32
                      type: array
                      x-kubernetes-list-type: atomic
                    grantedByRbac:
                      type: boolean
                      description: False if another authorizer, such as a cloud's own, grants them.
                  required:
                  - name
                  type: object
                maxItems: 16
                type: array
                x-kubernetes-list-type: atomic
              enforcedSuspension:
                description: The ID of the suspension, once the operator has verified that the API server enforces it.
                maxLength: 32
                type: string
              suspension:
                description: 'Set while the agent is suspended: the API server denies its writes.'
                properties:
                  id:
                    description: A random ID. The agent is resumed once the annotation suspension.kube-countersign.dev/resumed has this value.
                    maxLength: 32
                    minLength: 1
                    type: string
                    x-kubernetes-validations:
                    - rule: self.matches("^[A-Za-z0-9]([-._A-Za-z0-9]*[A-Za-z0-9])?$")
                      message: write letters and digits, with '-', '.' and '_' only between them, and no spaces
                  by:
                    description: Who suspended the agent. The API server checks the name.
                    maxLength: 1024
                    minLength: 1
                    type: string
                  since:
                    description: When the agent was suspended, by the clock of the person who did it.
                    maxLength: 64
                    type: string
                    x-kubernetes-validations:
                    - rule: self.matches("^[0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}Z$")
                      message: write a time in UTC, such as 2027-11-01T00:00:00Z
                    - message: there is no such day or hour
                      rule: '!self.matches(''^[0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}Z$'') || string(timestamp(self)) == self'
                  reason:
                    description: Why the agent was suspended. The agent sees this in each denial.
                    maxLength: 256
                    type: string
                required:
                - id
                - by
                - since
                type: object
            type: object
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Sponsors
      type: string
      jsonPath: .spec.sponsors
      description: The people who run the agent.
    - name: Sponsor-From
      type: string
      jsonPath: .spec.sponsorFrom
      description: Where the sponsor comes from, if not from the list.
      priority: 1
    - name: Kind
      type: string
      jsonPath: .spec.subjects[0].kind
      description: Kind of the first subject.
    - name: Namespace
      type: string
      jsonPath: .spec.subjects[0].namespace
      description: Namespace of the first subject.
    - name: Subject
      type: string
      jsonPath: .spec.subjects[0].name
      description: Name of the first subject.
    - name: Held
      type: string
      jsonPath: .status.conditions[?(@.type=="Held")].status
      description: Whether this agent has no direct bypass of Countersign.
    - name: Why
      type: string
      jsonPath: .status.conditions[?(@.type=="Held")].reason
      description: The most severe bypass that the agent's permissions allow.
    - name: Suspended
      type: string
      jsonPath: .status.conditions[?(@.type=="Suspended")].status
      description: True once the API server denies all writes of this agent.
    - name: Suspended-By
      type: string
      jsonPath: .status.suspension.by
      description: Who suspended the agent.
      priority: 1
    - name: Age
      type: date
      jsonPath: .metadata.creationTimestamp
      description: When the object was created.
  conversion:
    strategy: None
---
# Generated from controller/countersign/api/v1alpha1 by `make generate`. Do not edit.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: approvals.kube-countersign.dev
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
    kind: Approval
    listKind: ApprovalList
    plural: approvals
    singular: approval
    shortNames:
    - appr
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
        description: One reviewer's signed verdict on one change request. The reviewer creates it, with kubectl, with kubectl countersign or in
          the web UI.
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
            description: Approval
          metadata:
            type: object
          spec:
            description: 'A verdict and its signature. Immutable: to withdraw an approval, reject the request.'
            properties:
              changeRequest:
                description: The name of the ChangeRequest.
                maxLength: 253
                minLength: 1
                type: string
                x-kubernetes-validations:
                - rule: self.matches("^[a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*$")
                  message: 'write the name that `kubectl get` lists, not a username: lowercase letters and digits, with ''-'' and ''.'' only between
                    them, and no spaces'
              reviewer:
                description: The name of the Reviewer who approves, rejects or confirms.
                maxLength: 253
                minLength: 1
                type: string
                x-kubernetes-validations:
                - rule: self.matches("^[a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*$")
                  message: 'write the name that `kubectl get` lists, not a username: lowercase letters and digits, with ''-'' and ''.'' only between
                    them, and no spaces'
              decision:
                enum:
                - Approve
                - Reject
                - Confirm
                type: string
                description: Approve or Reject; one rejection ends the change request. Confirm approves your own request with a confirming key,
                  if the environment sets peopleConfirm.
              comment:
                description: The reviewer's reason. The signature does not cover it. If the Approval counts, the requester and other reviewers
                  see it in the status of the ChangeRequest.
                maxLength: 1000
                type: string
              signature:
                description: The output of ssh-keygen -Y sign for the ChangeRequest's spec.statement, with the signature namespace approve@kube-countersign.dev,
                  reject@kube-countersign.dev or confirm@kube-countersign.dev.
                maxLength: 16384
                minLength: 1
                type: string
              statements:
                description: 'If one signature covers several change requests: the lines of the signed list, each a statement''s SHA-256 and its
                  change request''s name. The signature namespace then ends in -list, as in approve-list@kube-countersign.dev.'
                items:
                  maxLength: 319
                  minLength: 1
                  type: string
                  x-kubernetes-validations:
                  - rule: self.matches("^[0-9a-f]{64}  [a-z0-9][-.a-z0-9]*$")
                    message: 'write a line of the signed list: what sha256sum prints for a file that has a change request''s statement and its
                      name'
                maxItems: 100
                type: array
                x-kubernetes-list-type: atomic
            required:
            - changeRequest
            - reviewer
            - decision
            - signature
            type: object
            x-kubernetes-validations:
            - rule: self == oldSelf
              message: this is immutable, because a signature covers it; create a new object instead
          status:
            description: Whether this Approval counts, as the operator has observed.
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
            type: object
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Decision
      type: string
      jsonPath: .spec.decision
      description: The verdict.
    - name: Reviewer
      type: string
      jsonPath: .spec.reviewer
      description: Who signed.
    - name: Change-Request
      type: string
      jsonPath: .spec.changeRequest
      description: The ChangeRequest that this verdict is for.
    - name: Comment
      type: string
      jsonPath: .spec.comment
      description: Why.
      priority: 1
    - name: Age
      type: date
      jsonPath: .metadata.creationTimestamp
      description: When the object was created.
    selectableFields:
    - jsonPath: .spec.changeRequest
    - jsonPath: .spec.reviewer
    - jsonPath: .spec.decision
  conversion:
    strategy: None
---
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
---
# Generated from controller/countersign/api/v1alpha1 by `make generate`. Do not edit.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: protectedenvironments.kube-countersign.dev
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
    kind: ProtectedEnvironment
    listKind: ProtectedEnvironmentList
    plural: protectedenvironments
    singular: protectedenvironment
    shortNames:
    - penv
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
        description: A set of namespaces in which destructive changes require approval. By default this applies only to registered agents, and
          people delete freely; see spec.protectFrom. If several environments cover a namespace, the requirements of all apply.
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
            description: ProtectedEnvironment
          metadata:
            type: object
          spec:
            description: What is protected, from whom, and how many approvals a change needs.
            properties:
              namespaces:
                description: 'The namespaces of the environment. Default: all namespaces.'
                properties:
                  selector:
                    description: 'Selects namespaces by label. Default: all namespaces.'
                    properties:
                      matchLabels:
                        additionalProperties:
                          maxLength: 63
                          type: string
                          x-kubernetes-validations:
                          - rule: self.matches("^([A-Za-z0-9]([-._A-Za-z0-9]*[A-Za-z0-9])?)?$")
                            message: 'write a label''s value: letters and digits, with ''-'', ''.'' and ''_'' only between them'
                        description: Labels that a namespace must have, with these values.
                        maxProperties: 32
                        type: object
                      matchExpressions:
                        description: Further conditions on labels; all must hold.
                        items:
                          description: One condition on a label.
                          properties:
                            key:
                              description: The label.
                              maxLength: 317
                              minLength: 1
                              type: string
                              x-kubernetes-validations:
                              - rule: self.matches("^([a-z0-9][-.a-z0-9]*/)?[A-Za-z0-9]([-._A-Za-z0-9]*[A-Za-z0-9])?$")
                                message: write a label's key, such as team or example.com/team
                            operator:
                              description: How its value is compared.
                              enum:
                              - In
                              - NotIn
                              - Exists
                              - DoesNotExist
                              type: string
                            values:
                              description: 'For In and NotIn: the values.'
                              items:
                                maxLength: 63
                                type: string
                                x-kubernetes-validations:
                                - rule: self.matches("^([A-Za-z0-9]([-._A-Za-z0-9]*[A-Za-z0-9])?)?$")
                                  message: 'write a label''s value: letters and digits, with ''-'', ''.'' and ''_'' only between them'
                              maxItems: 64
                              type: array
                              x-kubernetes-list-type: atomic
                          required:
                          - key
                          - operator
                          type: object
                          x-kubernetes-validations:
                          - message: In and NotIn need values; Exists and DoesNotExist have none
                            rule: (self.operator in ['In', 'NotIn']) == (has(self.values) && size(self.values) > 0)
                        maxItems: 32
                        type: array
                        x-kubernetes-list-type: atomic
                    type: object
                    default: {}
                    x-kubernetes-map-type: atomic
                  exclude:
                    description: Names of excluded namespaces.
                    items:
                      maxLength: 63
                      minLength: 1
                      type: string
                      x-kubernetes-validations:
                      - rule: self.matches("^[a-z0-9]([-a-z0-9]*[a-z0-9])?$")
                        message: write lowercase letters and digits, with '-' only between them, and no spaces
                    maxItems: 256
                    type: array
                    x-kubernetes-list-type: set
                type: object
                default: {}
              protectFrom:
                enum:
                - Agents
                - People
                - Everyone
                type: string
                description: 'Whose changes require approval. Agents: only registered agents. People: also humans. Everyone: also ServiceAccounts,
                  but never the cluster''s own controllers.'
              except:
                description: Identities that need no approval. Agents cannot be exempted.
                items:
                  description: One way to recognise a requester, in the shape of RBAC subjects. All of its fields must match.
                  properties:
                    kind:
                      enum:
                      - ServiceAccount
                      - User
                      - Group
                      type: string
                      description: The kind of subject, as in a RoleBinding.
                    name:
                      description: 'ServiceAccount: its name, or * for all ServiceAccounts of the namespace. User: the username, in which * and
                        ? are wildcards; for an agent, case is ignored. Group: its exact name.'
                      maxLength: 1024
                      minLength: 1
                      type: string
                    namespace:
                      maxLength: 63
                      minLength: 1
                      type: string
                      description: The ServiceAccount's namespace; only for ServiceAccounts.
                      x-kubernetes-validations:
                      - rule: self.matches("^[a-z0-9]([-a-z0-9]*[a-z0-9])?$")
                        message: write lowercase letters and digits, with '-' only between them, and no spaces
                    groups:
                      description: The subject matches only a requester who is also in all of these groups.
                      items:
                        maxLength: 256
                        minLength: 1
                        type: string
                      maxItems: 16
                      type: array
                      x-kubernetes-list-type: set
                    extra:
                      additionalProperties:
                        items:
                          maxLength: 1024
                          minLength: 1
                          type: string
                        maxItems: 16
                        minItems: 1
                        type: array
                        x-kubernetes-list-type: atomic
                      description: The subject matches only if, for each key, a value in the requester's userInfo.extra matches one of these globs.
                      maxProperties: 16
                      type: object
                  required:
                  - kind
                  - name
                  type: object
                  x-kubernetes-validations:
                  - message: set namespace for a ServiceAccount, and omit it for a User or Group
                    rule: (self.kind == 'ServiceAccount') == has(self.__namespace__)
                  - message: write the ServiceAccount's exact name, or * alone for all ServiceAccounts of its namespace
                    rule: self.kind != 'ServiceAccount' || self.name == '*' || (size(self.name) <= 253 && self.name.matches('^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$'))
                maxItems: 64
                type: array
                x-kubernetes-list-type: atomic
              ownWork:
                maxLength: 24
                type: string
                x-kubernetes-validations:
                - rule: self.matches("^([0-9]{1,5}[dhms]){1,4}$")
                  message: write a duration such as 30m, 24h or 7d
                - message: must be longer than zero
                  rule: self.matches('[1-9]')
                description: 'For how long people and agents may delete what they created without approval, unless that also deletes somebody
                  else''s objects. Default: never.'
              protect:
                description: 'Which deletions require approval. Data: namespaces, and objects that hold or own data. Everything (the default):
                  also Deployments, StatefulSets, DaemonSets, CronJobs, Services, Ingresses, Gateways and their routes.'
                enum:
                - Everything
                - Data
                type: string
              mode:
                enum:
                - Audit
                - Enforce
                type: string
                default: Enforce
                description: 'Enforce denies protected changes until they are approved. Audit allows and records them. The agent rules that protect
                  data and Countersign itself deny in both modes. Only those whom protectFrom covers need approval to change Enforce to Audit:
                  by default, people need none.'
              approvals:
                description: Who must approve, and for how long an approval is valid.
                properties:
                  required:
                    default: 1
                    description: How many reviewers must approve.
                    maximum: 20
                    minimum: 1
                    type: integer
                  teams:
                    description: 'Only members of these teams may approve. Default: all Reviewers.'
                    items:
                      maxLength: 63
                      minLength: 1
                      type: string
                      x-kubernetes-validations:
                      - rule: self.matches("^[A-Za-z0-9]([-._A-Za-z0-9]*[A-Za-z0-9])?$")
                        message: write letters and digits, with '-', '.' and '_' only between them, and no spaces
                    maxItems: 64
                    type: array
                    x-kubernetes-list-type: set
                  hardwareKeysOnly:
                    default: false
                    description: Only accept signatures by hardware keys (sk-) that somebody touched.
                    type: boolean
                  useWithin:
                    default: 1h
                    description: How long an approved change can be made, counted from the last required approval.
                    maxLength: 24
                    type: string
                    x-kubernetes-validations:
                    - rule: self.matches("^([0-9]{1,5}[dhms]){1,4}$")
                      message: write a duration such as 30m, 24h or 7d
                    - message: must be longer than zero
                      rule: self.matches('[1-9]')
                type: object
                default: {}
              peopleConfirm:
                type: boolean
                description: Whether people may confirm their own changes by touching a confirming key, instead of asking a reviewer. Agents still
                  need approval.
              registration:
                enum:
                - Open
                - Closed
                type: string
                description: 'Only in the environment ''default''. Open (the default): Reviewers can be registered without approval. Closed: that
                  requires approval. The operator closes registration, and it cannot be reopened.'
              lockdownLifted:
                maxLength: 32
                minLength: 1
                type: string
                description: Only in the environment 'default'. Set it to status.lockdown.incident to end that lockdown. This always requires
                  approval.
                x-kubernetes-validations:
                - rule: self.matches("^[a-z0-9]([-a-z0-9]*[a-z0-9])?$")
                  message: write lowercase letters and digits, with '-' only between them, and no spaces
              glass:
                description: 'Only in the environment ''default'', set by a human. Break-glass: for one hour, people (never agents) need no approval.
                  It must be announced ahead, and Countersign reports it. To end it, remove this field.'
                properties:
                  from:
                    description: When break-glass begins. It ends after one hour.
                    maxLength: 64
                    type: string
                    x-kubernetes-validations:
                    - rule: self.matches("^[0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}Z$")
                      message: write a time in UTC, such as 2027-11-01T00:00:00Z
                    - message: there is no such day or hour
                      rule: '!self.matches(''^[0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}Z$'') || string(timestamp(self)) == self'
                  by:
                    description: Your own username.
                    maxLength: 1024
                    minLength: 1
                    type: string
                  why:
                    description: Why you need break-glass. Everybody can read this.
                    maxLength: 500
                    minLength: 10
                    type: string
                required:
                - from
                - by
                - why
                type: object
              keepDeleted:
                maxLength: 24
                type: string
                description: 'For how long `kubectl countersign undo` can restore retained volumes and recorded objects, whoever deleted or changed
                  them. Default: 7d. With 0s, no volumes are retained, but the objects of an approved deletion can still be copied for a day.'
                x-kubernetes-validations:
                - rule: self.matches("^([0-9]{1,5}[dhms]){1,4}$")
                  message: write a duration such as 30m, 24h or 7d
              agentWrites:
                description: 'OnApproval: an agent can write or exec in one of these namespaces only after reviewers have approved its access,
                  which lasts for approvals.useWithin, at most an hour. Protected deletions require only their own approval. This needs a selector,
                  and has no effect in Audit mode. Default: agents'' ordinary writes need no approval.'
                enum:
                - OnApproval
                type: string
              retainVolumes:
                description: 'OnApproval (the default): the volumes of approved deletions and of own work are retained. Always: the disk of every
                  bound volume stays for keepDeleted, whoever deletes its PVC. This also applies in Audit mode. A disk that its creator deletes
                  as own work goes at most twice ownWork after its creation.'
                enum:
                - OnApproval
                - Always
                type: string
              excludedStorageClasses:
                items:
                  maxLength: 253
                  minLength: 1
                  type: string
                  x-kubernetes-validations:
                  - rule: self.matches("^[a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*$")
                    message: 'write the name that `kubectl get` lists, not a username: lowercase letters and digits, with ''-'' and ''.'' only
                      between them, and no spaces'
                maxItems: 64
                type: array
                description: 'StorageClasses whose volumes `retainVolumes: Always` leaves out. Approved deletions and own work still retain them.'
                x-kubernetes-list-type: set
              recordDeletions:
                description: 'OnApproval (the default): the history records approved deletions, and those of requesters who need approval. Always:
                  it copies every deleted object, including Secrets, so that it can be restored for keepDeleted whoever deletes it. This also
                  applies in Audit mode. In the environment default, it also covers most cluster-scoped kinds, and the objects of a deleted CRD
                  that Countersign may read.'
                enum:
                - OnApproval
                - Always
                type: string
              resources:
                description: 'Additional kinds whose deletion requires approval: in the environment''s namespaces, or everywhere when cluster-scoped.'
                items:
                  description: A kind of resource, by API group and plural name.
                  properties:
                    group:
                      description: The API group; "" is the core group.
                      maxLength: 253
                      type: string
                      x-kubernetes-validations:
                      - rule: self.matches("^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*)?$")
                        message: write an API group without its version, such as apps or argoproj.io
                    resource:
                      description: Plural name; no subresource.
                      maxLength: 63
                      minLength: 1
                      type: string
                      x-kubernetes-validations:
                      - rule: self.matches("^[a-z]([-a-z0-9]*[a-z0-9])?$")
                        message: write the plural name in lowercase letters, such as configmaps
                  required:
                  - group
                  - resource
                  type: object
                maxItems: 64
                type: array
                x-kubernetes-list-map-keys:
                - group
                - resource
                x-kubernetes-list-type: map
              cloudAccounts:
                description: ServiceAccounts with access to a cloud account. Getting their tokens, running or entering their pods, and changing
                  their annotations require approval, for agents and for the people that protectFrom covers.
                items:
                  description: A ServiceAccount whose tokens a cloud accepts.
                  properties:
                    namespace:
                      description: The namespace of the ServiceAccount.
                      maxLength: 63
                      minLength: 1
                      type: string
                      x-kubernetes-validations:
                      - rule: self.matches("^[a-z0-9]([-a-z0-9]*[a-z0-9])?$")
                        message: write lowercase letters and digits, with '-' only between them, and no spaces
                    name:
                      description: The name of the ServiceAccount.
                      maxLength: 253
                      minLength: 1
                      type: string
                      x-kubernetes-validations:
                      - rule: self.matches("^[a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*$")
                        message: 'write the name that `kubectl get` lists, not a username: lowercase letters and digits, with ''-'' and ''.''
                          only between them, and no spaces'
                    role:
                      description: 'The cloud identity that the ServiceAccount can assume: the ARN of an AWS role, the address of a Google service
                        account, or TENANT-ID/CLIENT-ID for Azure.'
                      maxLength: 256
                      type: string
                      x-kubernetes-validations:
                      - rule: self.matches("^(arn:aws[-a-z]*:iam::[0-9]{12}:role/[!-~]+|[-a-z0-9]+@[-.a-z0-9]+[.]gserviceaccount[.]com|[-0-9a-fA-F]{36}/[-0-9a-fA-F]{36})$")
                        message: write the ARN of an AWS role, the address of a Google service account, or TENANT-ID/CLIENT-ID for Azure
                    audience:
                      description: The audience that the cloud expects in a token.
                      maxLength: 256
                      minLength: 1
                      type: string
                    session:
                      description: The longest session that the cloud gives for a token. Reviewers rely on it.
                      maxLength: 24
                      type: string
                      x-kubernetes-validations:
                      - rule: self.matches("^([0-9]{1,5}[dhms]){1,4}$")
                        message: write a duration such as 30m, 24h or 7d
                      - message: must be longer than zero
                        rule: self.matches('[1-9]')
                    useWithin:
                      maxLength: 24
                      type: string
                      x-kubernetes-validations:
                      - rule: self.matches("^([0-9]{1,5}[dhms]){1,4}$")
                        message: write a duration such as 30m, 24h or 7d
                      - message: must be longer than zero
                        rule: self.matches('[1-9]')
                      description: 'For how long after approval the requester can get new tokens. Default: 1h.'
                    unsigned:
                      type: boolean
                      description: If true, no approval is required. Set it only for a role that can delete nothing.
                  required:
                  - namespace
                  - name
                  - role
                  - audience
                  - session
                  type: object
                maxItems: 256
                type: array
                x-kubernetes-list-map-keys:
                - namespace
                - name
                x-kubernetes-list-type: map
              whenAgentsCanImpersonate:
                enum:
                - Report
                - Widen
                type: string
                description: Has no effect. Set protectFrom to also require approval from the people and ServiceAccounts that an agent could impersonate.
            required:
            - protectFrom
            type: object
          status:
            description: The observed state of this environment. Decisions read only `lockdown`, which can deny requests but never allow one.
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
              lockdown:
                description: Only in the environment 'default'. The most recent lockdown, even if it has ended.
                properties:
                  incident:
                    description: The incident's ID. To end the lockdown after you have investigated, copy it into spec.lockdownLifted.
                    maxLength: 32
                    minLength: 1
                    type: string
                    x-kubernetes-validations:
                    - rule: self.matches("^[a-z0-9]([-a-z0-9]*[a-z0-9])?$")
                      message: write lowercase letters and digits, with '-' only between them, and no spaces
                  since:
                    description: When the tampering was noticed.
                    maxLength: 64
                    type: string
                    x-kubernetes-validations:
                    - rule: self.matches("^[0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}Z$")
                      message: write a time in UTC, such as 2027-11-01T00:00:00Z
                    - message: there is no such day or hour
                      rule: '!self.matches(''^[0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}Z$'') || string(timestamp(self)) == self'
                  guard:
                    description: The admission policy or webhook configuration that was tampered with.
                    maxLength: 300
                    type: string
                  what:
                    description: What was done to it.
                    maxLength: 1000
                    type: string
                required:
                - incident
                - since
                - guard
                - what
                type: object
              strongerAccounts:
                description: Only in the environment 'default'. Privileged ServiceAccounts, which have permissions that agents may not have, the
                  most privileged first. Agents may not use them without approval.
                items:
                  maxLength: 1000
                  type: string
                maxItems: 21
                type: array
                x-kubernetes-list-type: atomic
            type: object
        x-kubernetes-validations:
        - rule: '!has(self.spec.registration) || self.metadata.name == ''default'''
          message: only the environment 'default' may set registration; remove the field
          fieldPath: .spec.registration
        - rule: self.metadata.name == 'default' || !(has(self.spec.lockdownLifted) || has(self.spec.glass))
          message: only the environment 'default' may set lockdownLifted and glass; remove these fields
          fieldPath: .spec
        - rule: '!has(oldSelf.spec.registration) || oldSelf.spec.registration != ''Closed'' || (has(self.spec.registration) && self.spec.registration
            == ''Closed'')'
          message: 'registration cannot be reopened; keep registration: Closed (chart value default.registration=Closed)'
          fieldPath: .spec.registration
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Protect-From
      type: string
      jsonPath: .spec.protectFrom
      description: Whose changes require approval.
    - name: Mode
      type: string
      jsonPath: .spec.mode
      description: Whether protected changes are denied, or only recorded.
    - name: Required
      type: integer
      jsonPath: .spec.approvals.required
      description: How many reviewers must approve.
    - name: Teams
      type: string
      jsonPath: .spec.approvals.teams
      description: The teams that may approve.
    - name: In-Force
      type: string
      jsonPath: .status.conditions[?(@.type=="InForce")].status
      description: Whether the API server calls the webhook, and gets answers.
    - name: Use-Within
      type: string
      jsonPath: .spec.approvals.useWithin
      description: For how long an approval is valid.
      priority: 1
    - name: Own-Work
      type: string
      jsonPath: .spec.ownWork
      description: How long people and agents may delete what they created themselves.
      priority: 1
    - name: Registration
      type: string
      jsonPath: .spec.registration
      description: Whether Reviewers can still be registered without approval.
      priority: 1
    - name: Satisfiable
      type: string
      jsonPath: .status.conditions[?(@.type=="Satisfiable")].status
      description: Whether enough eligible reviewers are registered.
    - name: Age
      type: date
      jsonPath: .metadata.creationTimestamp
      description: When the object was created.
  conversion:
    strategy: None
---
# Generated from controller/countersign/api/v1alpha1 by `make generate`. Do not edit.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: reviewers.kube-countersign.dev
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
    kind: Reviewer
    listKind: ReviewerList
    plural: reviewers
    singular: reviewer
    shortNames:
    - rvw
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
        description: A person who may approve change requests. A quorum counts the person once, however many usernames and keys they have.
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
            description: Reviewer
          metadata:
            type: object
          spec:
            description: A person's Kubernetes usernames, teams and public keys.
            properties:
              usernames:
                description: All usernames under which the API server may see this person; each belongs to one Reviewer only.
                items:
                  maxLength: 1024
                  minLength: 1
                  type: string
                maxItems: 64
                minItems: 1
                type: array
                x-kubernetes-list-type: set
              teams:
                description: This person's teams, as named in a ProtectedEnvironment's spec.approvals.teams.
                items:
                  maxLength: 63
                  minLength: 1
                  type: string
                  x-kubernetes-validations:
                  - rule: self.matches("^[A-Za-z0-9]([-._A-Za-z0-9]*[A-Za-z0-9])?$")
                    message: write letters and digits, with '-', '.' and '_' only between them, and no spaces
                maxItems: 64
                type: array
                x-kubernetes-list-type: set
              keys:
                description: The public keys with which this person approves. A sponsor who never approves needs none. Removing a key revokes
                  it at once.
                items:
                  description: A public key with which this person approves.
                  properties:
                    name:
                      description: A name for the key, shown beside each approval.
                      maxLength: 63
                      minLength: 1
                      type: string
                      x-kubernetes-validations:
                      - rule: self.matches("^[A-Za-z0-9]([-._A-Za-z0-9]*[A-Za-z0-9])?$")
                        message: write letters and digits, with '-', '.' and '_' only between them, and no spaces
                    publicKey:
                      description: 'One line of OpenSSH''s public key format, as in id_ed25519.pub: ed25519, ecdsa, rsa (3072 bits or more), or
                        sk-.'
                      maxLength: 4096
                      minLength: 1
                      type: string
                      x-kubernetes-validations:
                      - rule: self.matches("^[[:space:]]*.+[[:space:]]*$")
                        message: give the one line of the .pub file, and each key an entry of its own (`ssh-keygen -i -f FILE` prints that line
                          of a file of PuTTY's); a private key that was sent here counts as leaked
                    notAfter:
                      maxLength: 64
                      type: string
                      x-kubernetes-validations:
                      - rule: self.matches("^[0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}Z$")
                        message: write a time in UTC, such as 2027-11-01T00:00:00Z
                      - message: there is no such day or hour
                        rule: '!self.matches(''^[0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}Z$'') || string(timestamp(self)) == self'
                      description: When the key expires.
                  required:
                  - name
                  - publicKey
                  type: object
                maxItems: 64
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
                x-kubernetes-validations:
                - message: add 16 keys at most in one change, so that reviewers can check each; add the others afterwards
                  optionalOldSelf: true
                  rule: oldSelf.hasValue() || size(self) <= 16
                - message: add 16 keys at most in one change, so that reviewers can check each; add the others afterwards
                  rule: self.filter(key, !oldSelf.exists(old, old.name == key.name && old.publicKey == key.publicKey)).size() <= 16
              confirmingKeys:
                description: Hardware keys or passkeys with which this person confirms their own changes, if the environment sets peopleConfirm.
                  They cannot approve other requests. Adding one always requires approval.
                items:
                  description: A public key with which this person approves.
                  properties:
                    name:
                      description: A name for the key, shown beside each approval.
                      maxLength: 63
                      minLength: 1
                      type: string
                      x-kubernetes-validations:
                      - rule: self.matches("^[A-Za-z0-9]([-._A-Za-z0-9]*[A-Za-z0-9])?$")
                        message: write letters and digits, with '-', '.' and '_' only between them, and no spaces
                    publicKey:
                      description: 'One line of OpenSSH''s public key format, as in id_ed25519.pub: ed25519, ecdsa, rsa (3072 bits or more), or
                        sk-.'
                      maxLength: 4096
                      minLength: 1
                      type: string
                      x-kubernetes-validations:
                      - rule: self.matches("^[[:space:]]*.+[[:space:]]*$")
                        message: give the one line of the .pub file, and each key an entry of its own (`ssh-keygen -i -f FILE` prints that line
                          of a file of PuTTY's); a private key that was sent here counts as leaked
                    notAfter:
                      maxLength: 64
                      type: string
                      x-kubernetes-validations:
                      - rule: self.matches("^[0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}Z$")
                        message: write a time in UTC, such as 2027-11-01T00:00:00Z
                      - message: there is no such day or hour
                        rule: '!self.matches(''^[0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}Z$'') || string(timestamp(self)) == self'
                      description: When the key expires.
                  required:
                  - name
                  - publicKey
                  type: object
                maxItems: 64
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
                x-kubernetes-validations:
                - message: add 16 keys at most in one change, so that reviewers can check each; add the others afterwards
                  optionalOldSelf: true
                  rule: oldSelf.hasValue() || size(self) <= 16
                - message: add 16 keys at most in one change, so that reviewers can check each; add the others afterwards
                  rule: self.filter(key, !oldSelf.exists(old, old.name == key.name && old.publicKey == key.publicKey)).size() <= 16
            required:
            - usernames
            type: object
            x-kubernetes-map-type: atomic
          status:
            description: The observed state of this person's keys.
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
              lastSigned:
                maxLength: 64
                type: string
                x-kubernetes-validations:
                - rule: self.matches("^[0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}Z$")
                  message: write a time in UTC, such as 2027-11-01T00:00:00Z
                - message: there is no such day or hour
                  rule: '!self.matches(''^[0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}Z$'') || string(timestamp(self)) == self'
                description: When this person last approved, rejected or confirmed something.
            type: object
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Usernames
      type: string
      jsonPath: .spec.usernames
      description: This person's Kubernetes usernames.
    - name: Teams
      type: string
      jsonPath: .spec.teams
      description: This person's teams.
    - name: Key
      type: string
      jsonPath: .spec.keys[0].name
      description: Name of the first key.
    - name: Key-Expires
      type: string
      jsonPath: .spec.keys[0].notAfter
      description: When the first key expires.
      priority: 1
    - name: Last-Signed
      type: date
      jsonPath: .status.lastSigned
      description: When this person last gave a verdict.
      priority: 1
    - name: Age
      type: date
      jsonPath: .metadata.creationTimestamp
      description: When the object was created.
  conversion:
    strategy: None
