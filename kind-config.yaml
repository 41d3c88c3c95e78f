# The kind cluster of `make up CLUSTER=kind` and of the end-to-end suites. Run kind from the checkout's root: the mount is relative to it.
kind: Cluster
apiVersion: kind.x-k8s.io/v1alpha4
nodes:
- role: control-plane
  extraMounts:
  - hostPath: tests/controlplane/audit-policy.yaml
    containerPath: /etc/kubernetes/audit/policy.yaml
    readOnly: true
  # Whom the API server asks for authorization; it reads the folder's authorization.yaml again when it changes (docs/security/authorizer.md).
  - hostPath: tests/controlplane/authorization
    containerPath: /etc/kubernetes/countersign
kubeadmConfigPatches:
- |
  # Kubelets from 1.35 on refuse cgroup v1 unless told otherwise; on cgroup v2 it is without effect.
  kind: KubeletConfiguration
  failCgroupV1: false
# The audit log, as the local cluster writes it. kubeadm's older configuration (Kubernetes up to 1.35) has maps for flags, the newer one lists.
- |
  kind: ClusterConfiguration
  apiVersion: kubeadm.k8s.io/v1beta3
  apiServer:
    extraArgs:
      audit-policy-file: /etc/kubernetes/audit/policy.yaml
      audit-log-path: /var/log/kubernetes/audit.log
      authorization-config: /etc/kubernetes/countersign/authorization.yaml
    extraVolumes:
    - {name: audit-policy, hostPath: /etc/kubernetes/audit/policy.yaml, mountPath: /etc/kubernetes/audit/policy.yaml, readOnly: true, pathType: File}
    - {name: audit-log, hostPath: /var/log/kubernetes, mountPath: /var/log/kubernetes, pathType: DirectoryOrCreate}
    - {name: countersign, hostPath: /etc/kubernetes/countersign, mountPath: /etc/kubernetes/countersign, readOnly: true, pathType: Directory}
- |
  kind: ClusterConfiguration
  apiVersion: kubeadm.k8s.io/v1beta4
  apiServer:
    extraArgs:
    - {name: audit-policy-file, value: /etc/kubernetes/audit/policy.yaml}
    - {name: audit-log-path, value: /var/log/kubernetes/audit.log}
    - {name: authorization-config, value: /etc/kubernetes/countersign/authorization.yaml}
    extraVolumes:
    - {name: audit-policy, hostPath: /etc/kubernetes/audit/policy.yaml, mountPath: /etc/kubernetes/audit/policy.yaml, readOnly: true, pathType: File}
    - {name: audit-log, hostPath: /var/log/kubernetes, mountPath: /var/log/kubernetes, pathType: DirectoryOrCreate}
    - {name: countersign, hostPath: /etc/kubernetes/countersign, mountPath: /etc/kubernetes/countersign, readOnly: true, pathType: Directory}
