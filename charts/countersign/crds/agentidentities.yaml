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
