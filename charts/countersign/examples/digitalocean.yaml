# DigitalOcean Kubernetes, with at least two nodes.
# Its upgrade check rejects a fail-closed webhook that selects both kube-system and its own namespace.
# This gives up no protection, but the API server compiles most of Countersign's conditions twice.
splitWebhooks: true
