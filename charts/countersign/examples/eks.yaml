# EKS with another CNI than AWS's own, such as Calico or Cilium. With AWS's CNI you need no values.
webhook:
  # There the control plane reaches nodes, but no pods. docs/installation/supported-clusters.md says what the namespace and the firewall then need.
  hostNetwork: true
  # A port that is free on your nodes. 8443 is often taken, 10250 is the kubelet's, and cert-manager's guide uses 10260.
  # In the security groups, allow connections from the control plane to this port.
  port: 10290
  # Each node runs at most one replica, and a rollout stops one before it starts the next. So you need three nodes.
  replicas: 3
