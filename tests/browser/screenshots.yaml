# The requests in the docs' pictures of the web UI. scenarios.py plays them.
- name: production
  objects:
  - kind: ProtectedEnvironment
    metadata: {name: payments}
    spec:
      protectFrom: Agents
      namespaces: {selector: {matchLabels: {team: payments}}}
      approvals: {required: 2}
  - {kind: Namespace, age: 420d, metadata: {name: checkout, labels: {env: production, team: payments}}}
  - kind: PersistentVolumeClaim
    metadata: {name: orders-db, namespace: checkout}
    spec: {resources: {requests: {storage: 500Gi}}}
  - kind: StatefulSet
    metadata: {name: postgres, namespace: checkout}
    spec:
      template:
        spec:
          volumes: [{name: data, persistentVolumeClaim: {claimName: orders-db}}, {name: login, secret: {secretName: db-password}}]
  - kind: Deployment
    metadata: {name: api, namespace: checkout}
    spec: {replicas: 3, template: {metadata: {labels: {app: api}}}}
  - {kind: Service, metadata: {name: api, namespace: checkout}, spec: {selector: {app: api}}}
  request: {kind: Namespace, name: checkout}
  reason: The rollout is stuck. I will delete the environment and recreate it.
  approvedBy: {carol: Checked with Alice. Last night's backup is good.}

- name: unprotect
  objects:
  - {kind: Namespace, age: 200d, metadata: {name: invoices, labels: {team: payments, owner: finance}}}
  request:
    kind: Namespace
    name: invoices
    patch: {metadata: {labels: {team: null, owner: platform, lifecycle: deprecated}}}
  reason: Hand the namespace over to the platform team.

- name: scale
  objects:
  - {kind: Namespace, metadata: {name: reports}}
  - {kind: Deployment, metadata: {name: exporter, namespace: reports}, spec: {replicas: 2}}
  request: {kind: Deployment, namespace: reports, name: exporter, patch: {spec: {replicas: 0}}}
  reason: It writes duplicate rows. Stop it until the fix is released.

- name: preview
  objects:
  - {kind: Namespace, age: 19d, metadata: {name: preview-4182, labels: {env: preview}}}
  - {kind: Deployment, metadata: {name: web, namespace: preview-4182}, spec: {replicas: 0}}
  - kind: PersistentVolumeClaim
    metadata: {name: uploads, namespace: preview-4182}
    spec: {resources: {requests: {storage: 1Gi}}}
  request: {kind: Namespace, name: preview-4182}
  reason: Its pull request was merged.

- name: second-preview
  objects:
  - {kind: Namespace, age: 12d, metadata: {name: preview-4207, labels: {env: preview}}}
  - {kind: Deployment, metadata: {name: web, namespace: preview-4207}, spec: {replicas: 0}}
  - kind: PersistentVolumeClaim
    metadata: {name: uploads, namespace: preview-4207}
    spec: {resources: {requests: {storage: 2Gi}}}
  request: {kind: Namespace, name: preview-4207}
  reason: Its pull request was merged.
