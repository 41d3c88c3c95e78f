# Installs Countersign with Flux. docs/installation/flux-or-argo-cd.md explains the settings.
apiVersion: source.toolkit.fluxcd.io/v1
kind: GitRepository
metadata:
  name: countersign
  namespace: flux-system
spec:
  interval: 1h
  url: https://git.example.com/platform/countersign.git
  ref:
    commit: 3f9a1c2e77ab3f9a1c2e77ab3f9a1c2e77ab3f9a   # the one from which you built the image
---
apiVersion: helm.toolkit.fluxcd.io/v2
kind: HelmRelease
metadata:
  name: countersign
  namespace: flux-system
  annotations:
    kustomize.toolkit.fluxcd.io/prune: disabled   # deleting this object uninstalls Countersign
spec:
  interval: 10m
  releaseName: countersign
  targetNamespace: countersign
  storageNamespace: countersign
  chart:
    spec:
      chart: ./charts/countersign
      sourceRef: {kind: GitRepository, name: countersign}
      reconcileStrategy: Revision
  install:
    createNamespace: true
    crds: Create
    strategy: {name: RetryOnFailure, retryInterval: 2m}
  upgrade:
    crds: Skip   # Countersign's operator upgrades them
    strategy: {name: RetryOnFailure, retryInterval: 2m}
  driftDetection:
    mode: enabled
  values:
    clusterName: prod-eu-1
    image:
      repository: registry.example.com/countersign
      tag: 0.1.0-3f9a1c2e77ab
