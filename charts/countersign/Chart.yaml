apiVersion: v2
name: countersign
description: No AI agent deletes an environment until a second human has signed for it.
type: application
version: 0.1.0
appVersion: 0.1.0
# templates/checks.yaml rejects a Kubernetes older than 1.34, because the error of kubeVersion would name no reason and no remedy.
keywords: [admission, webhook, approval, ai-agents, security]
# .github/name-owner replaces the placeholder for the repository's owner.
home: https://github.com/ORGANISATION/countersign
sources: [https://github.com/ORGANISATION/countersign]
icon: https://raw.githubusercontent.com/ORGANISATION/countersign/HEAD/charts/countersign/icon.svg
annotations:
  artifacthub.io/category: security
  artifacthub.io/license: Apache-2.0
  artifacthub.io/operator: "true"
  artifacthub.io/links: |
    - {name: support, url: "https://github.com/ORGANISATION/countersign/issues"}
