# A team in Git (docs/installation/flux-or-argo-cd.md#keep-reviewers-and-agents-in-git).
# Replace the usernames, keys and namespaces before you apply it.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
# Without this, Kustomize puts the Reviewers last, and Countersign warns that they are missing.
sortOptions: {order: fifo}
resources:
- reviewers.yaml
- agents/namespace.yaml
- agents/kiro.yaml
- agents/claude.yaml
- agents/triage.yaml
- production.yaml
