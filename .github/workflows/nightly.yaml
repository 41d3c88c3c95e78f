name: nightly
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
permissions:
  contents: read
concurrency:
  group: ${{ github.workflow }}

env:
  PIP_DISABLE_PIP_VERSION_CHECK: "1"
  KUBERNETES_BINARIES: download
  # Also the cases that `make test-all` leaves out: controls of attacks, rare rows of the life cycle, repeated combinations.
  NIGHTLY: all

jobs:
  fuzz:
    name: fuzz for an hour, and whether planted faults are found
    runs-on: ubuntu-24.04
    timeout-minutes: 150
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with: {persist-credentials: false}
      - uses: actions/setup-python@5fda3b95a4ea91299a34e894583c3862153e4b97 # v7.0.0
        with: {python-version: "3.11"}
      # What earlier nights found by themselves; the kept corpus lies in the repository.
      - uses: actions/cache@27d5ce7f107fe9357f9df03efb73ab90386fccae # v5.0.5
        with:
          path: .fuzz
          key: fuzz-${{ github.run_id }}
          restore-keys: fuzz-
      - run: make venv
      - run: make fuzz SECONDS=3600
      - name: The unit tests, with examples that nobody has tried
        run: make unit
        env: {HYPOTHESIS: random}
      - name: Each of the planted faults is found
        run: .venv/bin/python -m tests.fuzz.planted
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        if: failure()
        with: {name: fuzz-findings, path: .fuzz/finding-*, include-hidden-files: true}

  conformance:
    name: Kubernetes' conformance tests, without and with
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    env: {KUBERNETES_BINARIES: build} # e2e.test is not released alone; the others show that they still compile
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with: {persist-credentials: false}
      - uses: actions/setup-python@5fda3b95a4ea91299a34e894583c3862153e4b97 # v7.0.0
        with: {python-version: "3.11"}
      - uses: actions/setup-go@b7ad1dad31e06c5925ef5d2fc7ad053ef454303e # v7.0.0
        with: {go-version: "1.26", cache: false}
      - uses: actions/cache@27d5ce7f107fe9357f9df03efb73ab90386fccae # v5.0.5
        with:
          path: ~/.cache/countersign
          key: conformance-binaries-${{ runner.os }}-${{ runner.arch }}-${{ hashFiles('tests/controlplane/tools/*/go.sum', 'tests/controlplane/binaries.py') }}
      - run: make venv
      - name: Build the control plane and the conformance tests (about 25 minutes when nothing is cached)
        run: .venv/bin/python -m tests.controlplane build
      - run: make conformance
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        if: always()
        with: {name: conformance, path: build/conformance}

  chaos:
    name: chaos on a kind cluster of three nodes
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with: {persist-credentials: false, fetch-depth: 0} # one fault upgrades from an earlier commit
      - uses: actions/setup-python@5fda3b95a4ea91299a34e894583c3862153e4b97 # v7.0.0
        with: {python-version: "3.11"}
      - run: make venv
      - name: Download kubectl, helm and kind
        run: |
          sudo rm -f "$(command -v kind)"
          .venv/bin/python -m tests.controlplane build --cluster kind
      - run: make chaos
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        if: always()
        with: {name: chaos, path: build/chaos}
      - name: Logs of the cluster
        if: failure()
        run: tail -n 200 build/logs-*/*.log

  on-local:
    name: end to end and jailbreak, with what `make test-all` leaves out
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with: {persist-credentials: false, fetch-depth: 0} # one test runs the released plugins
      - uses: actions/setup-python@5fda3b95a4ea91299a34e894583c3862153e4b97 # v7.0.0
        with: {python-version: "3.11"}
      - run: make e2e
      - run: make jailbreak
        if: success() || failure()
      - run: make demo
      - name: Logs of the cluster
        if: failure()
        run: tail -n 200 build/logs-*/*.log

  on-kind:
    name: the same on kind
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with: {persist-credentials: false}
      - uses: actions/setup-python@5fda3b95a4ea91299a34e894583c3862153e4b97 # v7.0.0
        with: {python-version: "3.11"}
      - run: make venv
      - name: Download kubectl, helm and kind
        run: |
          sudo rm -f "$(command -v kind)"
          .venv/bin/python -m tests.controlplane build --cluster kind
      - run: make e2e CLUSTER=kind
      - run: make jailbreak CLUSTER=kind
        if: success() || failure()
      - name: Logs of the cluster
        if: failure()
        run: tail -n 200 build/logs-*/*.log

  image:
    name: two builds of the image give the same bytes
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with: {persist-credentials: false}
      - uses: actions/setup-python@5fda3b95a4ea91299a34e894583c3862153e4b97 # v7.0.0
        with: {python-version: "3.11"}
      - run: deploy/compare-builds
        env: {PYTHON: python3}
