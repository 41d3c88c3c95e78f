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
