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
