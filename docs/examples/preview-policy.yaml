# Lets the agent `previewer` write only in the namespaces `preview-*` and `storefront` (docs/agents/preview-namespaces.md).
# Apply it before preview-role.yaml, and delete it last: without it, that role allows writes in every namespace.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: previewer
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups: ["*"]
      apiVersions: ["*"]
      operations: ["*"]
      resources: ["*/*"]   # "*" would leave out subresources, such as deployments/scale
    excludeResourceRules:
    # The agent gives reasons for its change requests, and withdraws them. Countersign checks these writes.
    - apiGroups: [kube-countersign.dev]
      apiVersions: ["*"]
      operations: [UPDATE]
      resources: [changerequests]
  matchConditions:
  - name: the-agent
    expression: request.userInfo.username == "system:serviceaccount:agents:previewer"
  # `kubectl countersign doctor` creates and deletes namespaces in dry runs, as an agent with a group that no agent has.
  - name: not-a-dry-run-of-doctor
    expression: '!(request.dryRun && request.resource.resource == "namespaces" && "system:masters" in request.userInfo.groups)'
  variables:
  # The namespace that is written, or written to. It is "" for other cluster-scoped objects.
  # Only its name counts, because the agent can set labels.
  - name: target
    expression: >-
      request.resource.group == "" && request.resource.resource == "namespaces"
      ? request.name
      : request.?namespace.orValue("")
  validations:
  - expression: variables.target.startsWith("preview-") || variables.target == "storefront"
    reason: Forbidden
    message: This agent may write only in the namespaces preview-* and storefront. For anything else, ask the person you work for.
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: previewer
spec:
  policyName: previewer
  validationActions: [Deny]
