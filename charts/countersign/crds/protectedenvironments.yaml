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
