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
