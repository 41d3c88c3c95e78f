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
  suites:
    uses: ./.github/workflows/suites.yaml

  # SCHEDULED of tests/runner/suites.py. No release waits for these.
  scheduled:
    uses: ./.github/workflows/suites.yaml
    with:
      suites: '["image", "fuzz", "attacks-1.34", "controls", "random-examples", "chaos", "bench", "conformance", "planted-faults", "e2e-1.34", "bench-long"]'

  fuzz:
    name: fuzz for an hour
    runs-on: ubuntu-24.04
    timeout-minutes: 150
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with: {persist-credentials: false}
      - uses: actions/setup-python@5fda3b95a4ea91299a34e894583c3862153e4b97 # v7.0.0
        with: {python-version-file: .python-version}
      # What earlier nights found by themselves; the kept corpus lies in the repository.
      - uses: actions/cache@27d5ce7f107fe9357f9df03efb73ab90386fccae # v5.0.5
        with:
          path: .fuzz
          key: fuzz-${{ github.run_id }}
          restore-keys: fuzz-
      - run: make venv
      - run: make fuzz SECONDS=3600
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        if: failure()
        with: {name: fuzz-findings, path: .fuzz/finding-*, include-hidden-files: true}

  audit:
    name: known vulnerabilities in the image's packages
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with: {persist-credentials: false}
      - uses: actions/setup-python@5fda3b95a4ea91299a34e894583c3862153e4b97 # v7.0.0
        with: {python-version-file: .python-version}
      - run: make audit

  # What depends on pods, their Service and rollouts, and is run on kind by neither the suite `kind` nor the workflow `kubernetes`.
  on-kind:
    name: doctor, an outage, a lockdown and break-glass, on kind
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
      - run: make e2e CLUSTER=kind
        env:
          TESTS: >-
            tests/e2e/test_doctor.py tests/e2e/test_revocations.py tests/e2e/test_lockdown.py
            tests/e2e/test_break_glass.py::test_break_glass_lets_humans_skip_approval_and_is_reported
      - name: Logs of the cluster
        if: failure()
        run: tail -n 200 build/logs-*/*.log
