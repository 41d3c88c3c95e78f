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
        description: 'Who is an agent, and whose: requests of these subjects are held back by protected environments until a second human has
          signed.'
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
                description: 'The people who run the agent: names of Reviewers, or usernames. They never sign for what it does.'
                items:
                  maxLength: 1024
                  minLength: 1
                  type: string
                maxItems: 64
                type: array
                x-kubernetes-list-type: set
              sponsorFrom:
                type: string
                description: 'Username: the agent uses its human''s own name, and that human is the sponsor.'
                enum:
                - Username
              subjects:
                description: 'Who the agent is to the API server: any of these.'
                items:
                  description: One way to recognise a requester, in the shape of RBAC subjects. All of its fields must match.
                  properties:
                    kind:
                      enum:
                      - ServiceAccount
                      - User
                      - Group
                      type: string
                      description: What `name` is the name of.
                    name:
                      description: 'ServiceAccount: its name, or * for every account of the namespace. User: an anchored glob with * and ?, for
                        an agent in upper or lower case. Group: its exact name.'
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
                        message: write small letters and digits, with '-' only between them, and no blanks
                    groups:
                      description: Groups that the requester must hold as well, all of them.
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
                      description: 'Extra values of the requester: for each key one of these globs must match.'
                      maxProperties: 16
                      type: object
                  required:
                  - kind
                  - name
                  type: object
                  x-kubernetes-validations:
                  - message: a ServiceAccount needs its namespace, and nothing else has one
                    rule: (self.kind == 'ServiceAccount') == has(self.__namespace__)
                  - message: a ServiceAccount is named in full, or by * alone for every account of its namespace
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
              message: 'an agent has a sponsor: name one in sponsors, or set sponsorFrom: Username'
          status:
            description: What the operator has seen of this agent. `kubectl countersign doctor` explains it.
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
                      description: Whether it holds.
                      enum:
                      - 'True'
                      - 'False'
                      - Unknown
                      type: string
                    observedGeneration:
                      minimum: 0
                      type: integer
                      description: The generation of the object that this was seen on.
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
                      description: One CamelCase word for machines.
                      maxLength: 1024
                      minLength: 1
                      type: string
                    message:
                      description: One sentence for people.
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
                description: The generation that this status is about.
              bypasses:
                description: 'The open bypasses, the gravest first: who grants them, and the remedy.'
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
                    description: Random. The agent is resumed once the annotation suspension.kube-countersign.dev/resumed has this value.
                    maxLength: 32
                    minLength: 1
                    type: string
                    x-kubernetes-validations:
                    - rule: self.matches("^[A-Za-z0-9]([-._A-Za-z0-9]*[A-Za-z0-9])?$")
                      message: write letters and digits, with '-', '.' and '_' only between them, and no blanks
                  by:
                    description: Who suspended the agent. The API server checks the name.
                    maxLength: 1024
                    minLength: 1
                    type: string
                  since:
                    description: When, by that person's clock.
                    maxLength: 64
                    type: string
                    x-kubernetes-validations:
                    - rule: self.matches("^[0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}Z$")
                      message: write a time in UTC, such as 2027-11-01T00:00:00Z
                    - message: there is no such day or hour
                      rule: '!self.matches(''^[0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}Z$'') || string(timestamp(self)) == self'
                  reason:
                    description: Why. The agent reads it in each denial.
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
      description: The gravest bypass that is open.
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
      description: Since when.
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
        description: One reviewer's signed verdict on one change request. The reviewer creates it, with kubectl, with kubectl countersign or on
          the page.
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
                  message: 'write the name that `kubectl get` lists, not a username: small letters and digits, with ''-'' and ''.'' only between
                    them, and no blanks'
              reviewer:
                description: The name of the Reviewer who signed.
                maxLength: 253
                minLength: 1
                type: string
                x-kubernetes-validations:
                - rule: self.matches("^[a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*$")
                  message: 'write the name that `kubectl get` lists, not a username: small letters and digits, with ''-'' and ''.'' only between
                    them, and no blanks'
              decision:
                enum:
                - Approve
                - Reject
                - Confirm
                type: string
                description: 'Approve or Reject. One rejection ends the request. Confirm: of your own request, by a touch.'
              comment:
                description: Why. After a rejection the requester reads it in the status of the ChangeRequest.
                maxLength: 1000
                type: string
              signature:
                description: What ssh-keygen -Y sign wrote over the change request's statement, with the signature namespace approve@kube-countersign.dev,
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
              message: 'a signature stands on this: it cannot be changed, create another one'
          status:
            description: What the operator has seen of this signature.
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
                      description: Whether it holds.
                      enum:
                      - 'True'
                      - 'False'
                      - Unknown
                      type: string
                    observedGeneration:
                      minimum: 0
                      type: integer
                      description: The generation of the object that this was seen on.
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
                      description: One CamelCase word for machines.
                      maxLength: 1024
                      minLength: 1
                      type: string
                    message:
                      description: One sentence for people.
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
                description: The generation that this status is about.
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
      description: What was signed.
    - name: Comment
      type: string
      jsonPath: .spec.comment
      description: Why.
      priority: 1
    - name: Age
      type: date
      jsonPath: .metadata.creationTimestamp
      description: Since when.
    selectableFields:
    - jsonPath: .spec.changeRequest
    - jsonPath: .spec.reviewer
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
        description: A change that Countersign refused, and for which people can sign. Only the webhook creates it, when it refuses.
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
            description: The change that was refused. Immutable, since people sign it.
            properties:
              cluster:
                description: The cluster that this is about.
                properties:
                  name:
                    description: What people call the cluster.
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
                description: What was asked for.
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
                    description: Its namespace; left out for a cluster-scoped object.
                    maxLength: 63
                    type: string
                  name:
                    description: Its name.
                    maxLength: 512
                    minLength: 1
                    type: string
                  uid:
                    description: 'Its UID: an object created later under the same name is another one. Left out for a CREATE.'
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
                    description: Digest of the object as it is (UPDATE, DELETE).
                    maxLength: 71
                    type: string
                    x-kubernetes-validations:
                    - rule: self.matches("^(sha256:[0-9a-f]{64})?$")
                      message: 'write sha256: and 64 hex digits'
                  new:
                    description: Digest of the object as it would be (UPDATE, CREATE).
                    maxLength: 71
                    type: string
                    x-kubernetes-validations:
                    - rule: self.matches("^(sha256:[0-9a-f]{64})?$")
                      message: 'write sha256: and 64 hex digits'
                  lines:
                    description: 'The same for people: one change a line.'
                    items:
                      maxLength: 512
                      type: string
                    maxItems: 128
                    type: array
                    x-kubernetes-list-type: atomic
                type: object
                default: {}
              losses:
                description: What nobody can rebuild. What is left out was not counted. The webhook counts again before it allows the change.
                properties:
                  volumes:
                    maximum: 2147483647
                    minimum: 0
                    type: integer
                    description: PersistentVolumeClaims and their data.
                  loadBalancers:
                    maximum: 2147483647
                    minimum: 0
                    type: integer
                    description: LoadBalancer Services and their addresses.
                type: object
                default: {}
              requester:
                description: Who asked, and for whom.
                properties:
                  username:
                    description: The requester's name as the API server authenticated it.
                    maxLength: 1024
                    minLength: 1
                    type: string
                  key:
                    description: What tells this requester from others.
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
                    description: The people who run these agents; their signatures do not count.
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
                description: The environments that hold the change back.
                items:
                  maxLength: 253
                  minLength: 1
                  type: string
                maxItems: 256
                type: array
                x-kubernetes-list-type: atomic
              required:
                description: How many people must sign.
                maximum: 21
                minimum: 1
                type: integer
              round:
                description: Counts how often the same change was asked for.
                maximum: 2147483647
                minimum: 1
                type: integer
              expiresAt:
                description: Signatures count until then.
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
              message: 'a signature stands on this: it cannot be changed, create another one'
          status:
            description: What the operator has seen of this request. Nobody else writes it. It can end a round, and never allows anything.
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
                      description: Whether it holds.
                      enum:
                      - 'True'
                      - 'False'
                      - Unknown
                      type: string
                    observedGeneration:
                      minimum: 0
                      type: integer
                      description: The generation of the object that this was seen on.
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
                      description: One CamelCase word for machines.
                      maxLength: 1024
                      minLength: 1
                      type: string
                    message:
                      description: One sentence for people.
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
                description: The generation that this status is about.
              impact:
                additionalProperties:
                  maximum: 2147483647
                  minimum: 0
                  type: integer
                description: The rebuildable objects that would be deleted with the target, by kind.
                maxProperties: 64
                type: object
              losses:
                description: The claims and load balancers that would be deleted, as they were when the request was new. Signatures cover spec.losses.
                items:
                  maxLength: 1024
                  type: string
                maxItems: 64
                type: array
                x-kubernetes-list-type: atomic
              kept:
                description: How long data is kept after the deletion, so that people can undo it; and what is lost for good.
                maxLength: 2048
                type: string
              review:
                description: What reviewers read about the target. The operator reads it once, when the request is new. Signatures do not cover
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
                    description: Whether one of the request's environments holds people back, too.
                    type: boolean
                  use:
                    description: The gravest way in which the target of a deletion is in use.
                    enum:
                    - Mounted
                    - Serving
                    - Running
                    - Unknown
                    - Unused
                    type: string
                    default: Unknown
                  inUse:
                    description: 'The same in words: pods, Services, hosts, mounts.'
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
                    description: Who created it, if the API server has noted that.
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
                type: object
              approvals:
                description: The signatures that count now.
                items:
                  description: One person's signature that counts.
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
                  required:
                  - reviewer
                  type: object
                maxItems: 64
                type: array
                x-kubernetes-list-map-keys:
                - reviewer
                x-kubernetes-list-type: map
              signed:
                description: How many of the required people have signed, and who.
                maxLength: 1024
                type: string
              eligibleReviewers:
                description: The Reviewers whose signature would count.
                items:
                  maxLength: 253
                  minLength: 1
                  type: string
                maxItems: 1024
                type: array
                x-kubernetes-list-type: atomic
              confirmer:
                description: The Reviewer who asked for this change, and who can let it through alone, by a touch.
                maxLength: 253
                type: string
              message:
                description: The state in one sentence, with the reviewer's comment.
                maxLength: 4096
                type: string
              cause:
                description: TargetDeleted if the request expired because its target is gone. RetentionFailed if it is pending only because its
                  data could not be retained. Otherwise empty.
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
                          description: Whether the volume's own reclaim policy is Retain.
                        addresses:
                          description: The load balancer's addresses.
                          items:
                            maxLength: 1024
                            type: string
                          maxItems: 2
                          type: array
                          x-kubernetes-list-type: atomic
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
                    description: When the deletion was undone.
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
      description: How many of the required people have signed, and who.
    - name: Operation
      type: string
      jsonPath: .spec.operation
      description: What was asked for.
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
      description: Who runs the agent, and cannot sign.
    - name: Expires
      type: string
      jsonPath: .spec.expiresAt
      description: Until when signatures count.
    - name: Round
      type: integer
      jsonPath: .spec.round
      description: How often the same was asked for.
      priority: 1
    - name: Message
      type: string
      jsonPath: .status.message
      description: The state in one sentence.
      priority: 1
    - name: Age
      type: date
      jsonPath: .metadata.creationTimestamp
      description: Since when.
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
        description: A set of namespaces that nobody deletes until enough people have signed. If several environments cover a namespace, all must
          be satisfied.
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
            description: What is protected, from whom, by how many signatures.
            properties:
              namespaces:
                description: 'The namespaces of the environment; left out: every namespace.'
                properties:
                  selector:
                    description: 'By their labels; left out: every namespace.'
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
                        message: write small letters and digits, with '-' only between them, and no blanks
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
                description: 'Agents: only agents are held back. People: humans too. Everyone: ServiceAccounts too, but never the cluster''s own
                  controllers.'
              except:
                description: Requesters that are let through; never agents.
                items:
                  description: One way to recognise a requester, in the shape of RBAC subjects. All of its fields must match.
                  properties:
                    kind:
                      enum:
                      - ServiceAccount
                      - User
                      - Group
                      type: string
                      description: What `name` is the name of.
                    name:
                      description: 'ServiceAccount: its name, or * for every account of the namespace. User: an anchored glob with * and ?, for
                        an agent in upper or lower case. Group: its exact name.'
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
                        message: write small letters and digits, with '-' only between them, and no blanks
                    groups:
                      description: Groups that the requester must hold as well, all of them.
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
                      description: 'Extra values of the requester: for each key one of these globs must match.'
                      maxProperties: 16
                      type: object
                  required:
                  - kind
                  - name
                  type: object
                  x-kubernetes-validations:
                  - message: a ServiceAccount needs its namespace, and nothing else has one
                    rule: (self.kind == 'ServiceAccount') == has(self.__namespace__)
                  - message: a ServiceAccount is named in full, or by * alone for every account of its namespace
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
                description: 'How long people and agents may delete what they created themselves, if nobody else''s work goes with it; omitted:
                  never.'
              protect:
                description: 'Everything (or left out): also what runs in the namespaces (Deployments, StatefulSets, DaemonSets, CronJobs) and
                  what makes it reachable (Services, Ingresses, Gateways and their routes). Data: only namespaces, and what holds or owns data.'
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
                description: Audit allows everything and records what it would refuse. Going back from Enforce is a guarded change.
              approvals:
                description: Who must sign, and how long that holds.
                properties:
                  required:
                    default: 1
                    description: How many people must sign.
                    maximum: 20
                    minimum: 1
                    type: integer
                  teams:
                    description: 'Only members of one of these teams count; left out: every Reviewer.'
                    items:
                      maxLength: 63
                      minLength: 1
                      type: string
                      x-kubernetes-validations:
                      - rule: self.matches("^[A-Za-z0-9]([-._A-Za-z0-9]*[A-Za-z0-9])?$")
                        message: write letters and digits, with '-', '.' and '_' only between them, and no blanks
                    maxItems: 64
                    type: array
                    x-kubernetes-list-type: set
                  hardwareKeysOnly:
                    default: false
                    description: Only accept signatures by hardware keys (sk-) that somebody touched.
                    type: boolean
                  useWithin:
                    default: 1h
                    description: How long an approved change can be made, counted from the last required signature.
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
                description: Whether people let their own changes through by touching a key, in place of other people's signatures. Agents need
                  signatures as before.
              registration:
                enum:
                - Open
                - Closed
                type: string
                description: 'Only in the environment ''default''. Open (or left out): Reviewers may be registered freely. Closed, for good: registering
                  one is a guarded change. The operator closes it.'
              lockdownLifted:
                maxLength: 32
                minLength: 1
                type: string
                description: 'Only in the environment ''default''. The incident (status.lockdown.incident) that people have looked into: its lockdown
                  ends. A guarded change for everybody: a second human signs for it.'
                x-kubernetes-validations:
                - rule: self.matches("^[a-z0-9]([-a-z0-9]*[a-z0-9])?$")
                  message: write small letters and digits, with '-' only between them, and no blanks
              glass:
                description: 'Only in the environment ''default'', set by a human: for one hour people (never agents) need no signatures. It has
                  to be announced ahead, and everybody is told. To end it, remove this field.'
                properties:
                  from:
                    description: When it begins. It ends after one hour.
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
                    description: Why, for everybody to read.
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
                description: 'How long volumes and copies of what people sign away are kept, so that `kubectl countersign undo` can bring them
                  back. Left out: 7d. 0s keeps nothing.'
                x-kubernetes-validations:
                - rule: self.matches("^([0-9]{1,5}[dhms]){1,4}$")
                  message: write a duration such as 30m, 24h or 7d
              resources:
                description: 'Further kinds whose deletion is held back: in the environment''s namespaces, or everywhere when cluster-scoped.'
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
                        message: write the plural name in small letters, such as configmaps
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
                description: 'ServiceAccounts that a cloud trusts. Their tokens, workloads, pods and annotations need signatures: for agents,
                  and for people whom this environment holds back.'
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
                        message: write small letters and digits, with '-' only between them, and no blanks
                    name:
                      description: The name of the ServiceAccount.
                      maxLength: 253
                      minLength: 1
                      type: string
                      x-kubernetes-validations:
                      - rule: self.matches("^[a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*$")
                        message: 'write the name that `kubectl get` lists, not a username: small letters and digits, with ''-'' and ''.'' only
                          between them, and no blanks'
                    role:
                      description: 'Who it is there: the ARN of an AWS role, the address of a Google service account, or TENANT-ID/CLIENT-ID for
                        Azure.'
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
                      description: 'How long signatures buy new tokens. Left out: 1h.'
                    unsigned:
                      type: boolean
                      description: Nobody has to sign. Only for a role that can delete nothing.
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
                description: Has no effect. Set protectFrom to also hold back the people and accounts that an agent could impersonate.
            required:
            - protectFrom
            type: object
          status:
            description: What the operator has seen of this environment. Decisions read only `lockdown`, which can refuse requests but never allow
              one.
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
                      description: Whether it holds.
                      enum:
                      - 'True'
                      - 'False'
                      - Unknown
                      type: string
                    observedGeneration:
                      minimum: 0
                      type: integer
                      description: The generation of the object that this was seen on.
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
                      description: One CamelCase word for machines.
                      maxLength: 1024
                      minLength: 1
                      type: string
                    message:
                      description: One sentence for people.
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
                description: The generation that this status is about.
              lockdown:
                description: 'Only in the environment ''default'': the last one, lifted or not.'
                properties:
                  incident:
                    description: To end the lockdown, people write this into spec.lockdownLifted after they have investigated.
                    maxLength: 32
                    minLength: 1
                    type: string
                    x-kubernetes-validations:
                    - rule: self.matches("^[a-z0-9]([-a-z0-9]*[a-z0-9])?$")
                      message: write small letters and digits, with '-' only between them, and no blanks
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
                    description: Which guard.
                    maxLength: 300
                    type: string
                  what:
                    description: What happened to the guard.
                    maxLength: 1000
                    type: string
                required:
                - incident
                - since
                - guard
                - what
                type: object
              strongerAccounts:
                description: 'Only in the environment ''default'': ServiceAccounts that are no agents and may do what agents may not, the gravest
                  first. Agents are kept from using them.'
                items:
                  maxLength: 1000
                  type: string
                maxItems: 21
                type: array
                x-kubernetes-list-type: atomic
            type: object
        x-kubernetes-validations:
        - rule: '!has(self.spec.registration) || self.metadata.name == ''default'''
          message: registration is a setting of the environment 'default' alone; leave it out here
          fieldPath: .spec.registration
        - rule: self.metadata.name == 'default' || !(has(self.spec.lockdownLifted) || has(self.spec.glass))
          message: lockdownLifted and glass are settings of the environment 'default' alone; leave them out here
          fieldPath: .spec
        - rule: '!has(oldSelf.spec.registration) || oldSelf.spec.registration != ''Closed'' || (has(self.spec.registration) && self.spec.registration
            == ''Closed'')'
          message: 'registration is closed for good; leave registration: Closed in place (chart value default.registration=Closed)'
          fieldPath: .spec.registration
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Protect-From
      type: string
      jsonPath: .spec.protectFrom
      description: Who is held back.
    - name: Mode
      type: string
      jsonPath: .spec.mode
      description: Whether requests are refused, or only recorded.
    - name: Required
      type: integer
      jsonPath: .spec.approvals.required
      description: How many people must sign.
    - name: Teams
      type: string
      jsonPath: .spec.approvals.teams
      description: Whose signatures count.
    - name: In-Force
      type: string
      jsonPath: .status.conditions[?(@.type=="InForce")].status
      description: Whether the API server asks the webhook, and gets answers.
    - name: Use-Within
      type: string
      jsonPath: .spec.approvals.useWithin
      description: How long signatures may be used.
      priority: 1
    - name: Own-Work
      type: string
      jsonPath: .spec.ownWork
      description: How long people and agents may delete what they created themselves.
      priority: 1
    - name: Registration
      type: string
      jsonPath: .spec.registration
      description: Whether Reviewers may still register freely.
      priority: 1
    - name: Satisfiable
      type: string
      jsonPath: .status.conditions[?(@.type=="Satisfiable")].status
      description: Whether enough people are registered who could sign.
    - name: Age
      type: date
      jsonPath: .metadata.creationTimestamp
      description: Since when.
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
        description: 'One person who may sign change requests: the second human. A quorum counts the person once, with all usernames and keys.'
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
            description: Who this person is to the API server, and the keys that only this person holds.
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
                description: The teams this person signs for, as named in environments.
                items:
                  maxLength: 63
                  minLength: 1
                  type: string
                  x-kubernetes-validations:
                  - rule: self.matches("^[A-Za-z0-9]([-._A-Za-z0-9]*[A-Za-z0-9])?$")
                    message: write letters and digits, with '-', '.' and '_' only between them, and no blanks
                maxItems: 64
                type: array
                x-kubernetes-list-type: set
              keys:
                description: Keys whose signatures count. A sponsor who never signs needs none. Taking a key out revokes it at once.
                items:
                  description: A public key that this person signs with.
                  properties:
                    name:
                      description: What people call the key; shown beside each signature.
                      maxLength: 63
                      minLength: 1
                      type: string
                      x-kubernetes-validations:
                      - rule: self.matches("^[A-Za-z0-9]([-._A-Za-z0-9]*[A-Za-z0-9])?$")
                        message: write letters and digits, with '-', '.' and '_' only between them, and no blanks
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
                - message: add 16 keys at most in one change, so that who signs for them can read each; add the others after it
                  optionalOldSelf: true
                  rule: oldSelf.hasValue() || size(self) <= 16
                - message: add 16 keys at most in one change, so that who signs for them can read each; add the others after it
                  rule: self.filter(key, !oldSelf.exists(old, old.name == key.name && old.publicKey == key.publicKey)).size() <= 16
              confirmingKeys:
                description: Keys that this person touches to let their own changes through, where an environment says peopleConfirm. They sign
                  for nobody else. A second person always signs for a new one.
                items:
                  description: A public key that this person signs with.
                  properties:
                    name:
                      description: What people call the key; shown beside each signature.
                      maxLength: 63
                      minLength: 1
                      type: string
                      x-kubernetes-validations:
                      - rule: self.matches("^[A-Za-z0-9]([-._A-Za-z0-9]*[A-Za-z0-9])?$")
                        message: write letters and digits, with '-', '.' and '_' only between them, and no blanks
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
                - message: add 16 keys at most in one change, so that who signs for them can read each; add the others after it
                  optionalOldSelf: true
                  rule: oldSelf.hasValue() || size(self) <= 16
                - message: add 16 keys at most in one change, so that who signs for them can read each; add the others after it
                  rule: self.filter(key, !oldSelf.exists(old, old.name == key.name && old.publicKey == key.publicKey)).size() <= 16
            required:
            - usernames
            type: object
          status:
            description: What the operator has seen of this person's keys.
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
                      description: Whether it holds.
                      enum:
                      - 'True'
                      - 'False'
                      - Unknown
                      type: string
                    observedGeneration:
                      minimum: 0
                      type: integer
                      description: The generation of the object that this was seen on.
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
                      description: One CamelCase word for machines.
                      maxLength: 1024
                      minLength: 1
                      type: string
                    message:
                      description: One sentence for people.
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
                description: The generation that this status is about.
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
      description: Who this person is to the API server.
    - name: Teams
      type: string
      jsonPath: .spec.teams
      description: The teams this person signs for.
    - name: Key
      type: string
      jsonPath: .spec.keys[0].name
      description: Name of the first key.
    - name: Key-Expires
      type: string
      jsonPath: .spec.keys[0].notAfter
      description: Until when the first key counts.
      priority: 1
    - name: Last-Signed
      type: date
      jsonPath: .status.lastSigned
      description: When this person last signed something.
      priority: 1
    - name: Age
      type: date
      jsonPath: .metadata.creationTimestamp
      description: Since when.
  conversion:
    strategy: None
