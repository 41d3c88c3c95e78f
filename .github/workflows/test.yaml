name: test
on:
  push:
    branches: [main]
  pull_request:
permissions:
  contents: read
concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

env:
  PIP_DISABLE_PIP_VERSION_CHECK: "1"
  KUBERNETES_BINARIES: download

jobs:
  local:
    name: lint, types, unit, fuzz, end to end and jailbreak on the local control plane
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with: {persist-credentials: false, fetch-depth: 0} # the upgrade starts from a released commit
      - uses: actions/setup-python@5fda3b95a4ea91299a34e894583c3862153e4b97 # v7.0.0
        with: {python-version-file: .python-version}
      - run: make test-all CLUSTER=local
      - name: Logs of the cluster
        if: failure()
        run: tail -n 200 build/logs-*/*.log

  demo:
    name: the main job with the plugin on Python 3.15
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with: {persist-credentials: false}
      - uses: actions/setup-python@5fda3b95a4ea91299a34e894583c3862153e4b97 # v7.0.0
        with: {python-version: "3.15"}
      - run: make demo DEMO_PYTHON=3.15 PACE=0

  kind:
    name: the main job and a restore of PostgreSQL, on kind
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with: {persist-credentials: false}
      - uses: actions/setup-python@5fda3b95a4ea91299a34e894583c3862153e4b97 # v7.0.0
        with: {python-version-file: .python-version}
      - run: make venv
      - name: Download kubectl, helm and kind
        run: .venv/bin/python -m tests.controlplane build --cluster kind
      - run: make test-kind
      - name: Logs of the cluster
        if: failure()
        run: tail -n 200 build/logs-*/*.log
