name: kubernetes
# Every version that we support, by its own API server and kubelet: what differs between them shows here, the rest in the workflow `test`.
on:
  push:
    branches: [main]
  pull_request:
    paths: [".github/workflows/kubernetes.yaml", "charts/**", "controller/countersign/policies/**", "controller/countersign/agent_rules/**", "controller/countersign/operator/protection/**", "controller/countersign/kube/**"]
  schedule:
    - cron: "43 3 * * 1"
  workflow_dispatch:
permissions:
  contents: read
concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

env:
  PIP_DISABLE_PIP_VERSION_CHECK: "1"
  KUBERNETES_BINARIES: download

jobs:
  kind:
    name: Kubernetes ${{ matrix.version }}
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    strategy:
      fail-fast: false
      matrix:
        # The node images of the release notes of kind v0.33.0.
        include:
          - version: "1.34"
            node: kindest/node:v1.34.11@sha256:44e222ee2132dab25ff87301682f89eb82c7880ea3a1bf543bfe9708fd08d67d
          - version: "1.35"
            node: kindest/node:v1.35.8@sha256:07b2536e30b803ed61d1677a79df6115f798ce64c80f9e22f6ed45afd09323c0
          - version: "1.36"
            node: kindest/node:v1.36.4@sha256:099e049362a1526b2db71494e1947aae99bd16290d7c895f2b7ea312e3cbfaed
          - version: "1.37"
            node: kindest/node:v1.37.0@sha256:a1ed56cfb0e7b93589bdf97c8cd566405a265939e3620fc4f5de89adff580ae5
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with: {persist-credentials: false}
      - uses: actions/setup-python@5fda3b95a4ea91299a34e894583c3862153e4b97 # v7.0.0
        with: {python-version-file: .python-version}
      - run: make venv
      - name: Download kubectl, helm and kind
        run: .venv/bin/python -m tests.controlplane build --cluster kind
      # What the main job is and what touches kinds that differ by version: refusals, guards, rights, pods, uninstalling.
      - run: make e2e CLUSTER=kind
        env:
          KIND_NODE_IMAGE: ${{ matrix.node }}
          NIGHTLY: all # or test_uninstall.py has no test for kind
          TESTS: >-
            tests/e2e/test_contract.py tests/e2e/test_fail_closed.py tests/e2e/test_least_privilege.py
            tests/e2e/test_pods.py tests/e2e/test_denial.py tests/e2e/test_uninstall.py
      - name: Logs of the cluster
        if: failure()
        run: tail -n 200 build/logs-*/*.log
