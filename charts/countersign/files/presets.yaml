# The ServiceAccounts of well-known deployers and controllers, as their own manifests and charts install them. If you installed one in
# another namespace or under another name, list it in `default.except`.
argo-cd:  # prunes what is gone from Git
- {kind: ServiceAccount, namespace: argocd, name: argocd-application-controller}
flux:  # prunes what is gone from Git; uninstalls releases
- {kind: ServiceAccount, namespace: flux-system, name: kustomize-controller}
- {kind: ServiceAccount, namespace: flux-system, name: helm-controller}
cluster-api:  # deletes the parts of a cluster that is deleted
- {kind: ServiceAccount, namespace: capi-system, name: capi-manager}
- {kind: ServiceAccount, namespace: capi-kubeadm-bootstrap-system, name: capi-kubeadm-bootstrap-manager}
- {kind: ServiceAccount, namespace: capi-kubeadm-control-plane-system, name: capi-kubeadm-control-plane-manager}
# The rest delete a volume after its PVC is deleted. If they needed approval for that, released volumes would remain.
csi-aws-ebs:
- {kind: ServiceAccount, namespace: kube-system, name: ebs-csi-controller-sa}
csi-aws-efs:
- {kind: ServiceAccount, namespace: kube-system, name: efs-csi-controller-sa}
csi-azure-disk:
- {kind: ServiceAccount, namespace: kube-system, name: csi-azuredisk-controller-sa}
csi-gce-pd:
- {kind: ServiceAccount, namespace: gce-pd-csi-driver, name: csi-gce-pd-controller-sa}
csi-gke:  # the driver that GKE runs in its control plane
- {kind: User, name: "system:pdcsi-controller"}
csi-openshift:
- {kind: ServiceAccount, namespace: openshift-cluster-csi-drivers, name: aws-ebs-csi-driver-controller-sa}
- {kind: ServiceAccount, namespace: openshift-cluster-csi-drivers, name: azure-disk-csi-driver-controller-sa}
local-path:
- {kind: ServiceAccount, namespace: local-path-storage, name: local-path-provisioner-service-account}
longhorn:
- {kind: ServiceAccount, namespace: longhorn-system, name: longhorn-service-account}
rook-ceph:
- {kind: ServiceAccount, namespace: rook-ceph, name: rook-csi-rbd-provisioner-sa}
- {kind: ServiceAccount, namespace: rook-ceph, name: rook-csi-cephfs-provisioner-sa}
