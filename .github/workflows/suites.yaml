name: suites
# The suites of `make test-release`, side by side. The workflows `release` and `nightly` call it.
on:
  workflow_call:
    inputs:
      suites: {type: string, required: false, description: 'Other suites, as JSON: ["chaos"]'}
  workflow_dispatch:
    inputs:
      suites: {type: string, required: false, description: 'Other suites, as JSON: ["chaos"]'}
permissions:
  contents: read

env:
  PIP_DISABLE_PIP_VERSION_CHECK: "1"

jobs:
  suite:
    name: ${{ matrix.suite }}
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    strategy:
      fail-fast: false
      matrix:
        # GATE of tests/runner/suites.py, unless the caller names others.
        suite: ${{ fromJSON(inputs.suites || '["checks", "unit", "demo", "demo-plain", "essential-1.34", "attacks-1.36", "e2e-main", "e2e-compatibility", "e2e-gitops", "e2e-installation", "e2e-undo", "e2e-rest", "kind", "dist"]') }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with: {persist-credentials: false, fetch-depth: 0} # some tests run released commits
      - uses: actions/setup-python@5fda3b95a4ea91299a34e894583c3862153e4b97 # v7.0.0
        with: {python-version-file: .python-version}
      - uses: actions/setup-go@b7ad1dad31e06c5925ef5d2fc7ad053ef454303e # v7.0.0
        with: {go-version: "1.27", cache: false}
      - name: Keep what takes long to compile
        if: matrix.suite == 'conformance' || startsWith(matrix.suite, 'e2e')
        uses: actions/cache@27d5ce7f107fe9357f9df03efb73ab90386fccae # v5.0.5
        with:
          path: ~/.cache/countersign
          key: ${{ matrix.suite }}-${{ runner.os }}-${{ runner.arch }}-${{ hashFiles('tests/controlplane/tools/*/go.sum', 'tests/controlplane/binaries.py') }}
      # 1.34 comes from conda-forge.
      - name: Use the runner's conda
        run: echo "$CONDA/condabin" >>"$GITHUB_PATH"
      - name: Allow the private network in which Argo CD's controller runs
        if: startsWith(matrix.suite, 'e2e')
        run: sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0
      - run: make test-release SUITES="$SUITE"
        env:
          SUITE: ${{ matrix.suite }}
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        if: always()
        with:
          name: suite-${{ matrix.suite }}
          path: |
            build/release
            build/chaos/*.*
            build/conformance
            build/logs-*/*.log
