"""The suites of `make test-release`. Each is the arguments of one `make`; the quick ones come first.

.github/workflows/suites.yaml runs the same suites, one in each job.
"""

import shlex

_ON_1_36 = "KUBERNETES_VERSION=1.36 CLUSTER=local NIGHTLY=all"
_ON_1_34 = "KUBERNETES_VERSION= KUBERNETES_BINARIES=conda CLUSTER=local NIGHTLY=all"

_SUITES = {
    "checks": "lint types imports docs",
    "unit": f"unit {_ON_1_36}",
    "demo": f"demo PACE=0 {_ON_1_36}",
    "demo-plain": f"demo PACE=0 PLAIN=1 {_ON_1_36}",
    "e2e-1.36": f"flux crds e2e {_ON_1_36}",
    "attacks-1.36": f"jailbreak KUBECONFIG= {_ON_1_36}",
    "e2e-1.34": f"flux crds e2e {_ON_1_34}",
    "attacks-1.34": f"jailbreak KUBECONFIG= {_ON_1_34} NIGHTLY=",
    "kind": "test-kind NIGHTLY=all",
    "image": "compare-builds",
    "dist": "test-dist",
    "chaos": "chaos",
    "conformance": f"conformance {_ON_1_36}",
    "fuzz": "fuzz SECONDS=120",
    "random-examples": "unit HYPOTHESIS=random PYTEST_ARGS='-m hypothesis --timeout 900'",
    "planted-faults": "planted-faults",
    "bench": f"bench {_ON_1_36}",
    "bench-long": f"bench BENCH='large-cluster tamper history volumes stored-log' {_ON_1_36}",
}
SUITES = {name: shlex.split(arguments) for name, arguments in _SUITES.items()}
