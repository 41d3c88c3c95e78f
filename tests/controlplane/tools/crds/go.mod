// Nothing is compiled from these modules. tests/e2e/test_examples.py needs their CRDs.
module kube-countersign.dev/controlplane/crds

go 1.26.0

require (
	github.com/fluxcd/helm-controller v1.6.0
	github.com/fluxcd/source-controller v1.9.0
	sigs.k8s.io/gateway-api v1.6.3
)
