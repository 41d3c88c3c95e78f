# OpenShift.
default:
  resources:
  # `oc delete project` goes to OpenShift's own API server, which deletes the namespace in its own name. This entry protects projects
  # only if that server calls webhooks for their deletion. OpenShift 4.21 does not: see docs/installation/supported-clusters.md.
  # Countersign must be able to read projects:
  #
  #   kubectl create clusterrole countersign-projects --verb=get --resource=projects.project.openshift.io
  #   kubectl label clusterrole countersign-projects kube-countersign.dev/aggregate-to-webhook=true
  #
  # The change request for a project names its volumes, but not its load balancers.
  - {group: project.openshift.io, resource: projects}
