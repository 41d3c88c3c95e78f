# `make` alone lists the targets, in the groups and the order of this file. Everything that a fresh machine lacks is installed into .venv, build and ~/.cache/countersign.

SHELL := /bin/sh
.DEFAULT_GOAL := help
# local: real etcd, kube-apiserver and kube-controller-manager as processes. kind: a cluster in Docker.
CLUSTER ?= local
export CLUSTER

# The webhook and the local control plane need /proc. Say so before anything is installed or compiled.
LINUX_ONLY := unit unit-fast unit-slow test test-more test-all test-release bench conformance samples screenshots
ifneq ($(CLUSTER),kind)
LINUX_ONLY += up demo recording e2e essential $(if $(KUBECONFIG),,jailbreak)
endif
ifneq ($(shell uname -s),Linux)
ifneq ($(filter $(LINUX_ONLY),$(MAKECMDGOALS)),)
$(error `make $(MAKECMDGOALS)` needs Linux, so run it in a Linux virtual machine. To try Countersign with Docker and kind instead, follow docs/introduction/tutorial.md)
endif
endif

VENV := .venv
PY := $(VENV)/bin/python
STAMP := $(VENV)/.installed
# The tests' cel-expr-python and atheris have no wheels for a newer Python.
TEST_PYTHON := $(shell read -r version <.python-version; echo $$version)
# Checks, tests and the product's processes get an empty home, and only the variables that isolate.py names.
ISOLATE := $(PY) -I tests/runner/isolate.py
RUN = $(ISOLATE) $(PY) -m
PYTEST = $(RUN) pytest
# The demo needs few of the tests' packages, so it has an environment of its own. It takes the first of these versions that the PATH has.
DEMO_PYTHON ?= 3.15,3.14
DEMO_VENV := build/demo-venv
DEMO_PY := $(DEMO_VENV)/bin/python
DEMO_STAMP := $(DEMO_VENV)/.installed-$(DEMO_PYTHON)
# Named by what they are not, so that no new suite is forgotten.
ON_A_CLUSTER := tests/e2e tests/jailbreak
NOT_UNIT := $(ON_A_CLUSTER) tests/release
# As many processes as cores. PYTEST_ARGS='-k name -x' and the like; with '-n 0' there is one process, for a debugger.
UNIT := $(PYTEST) -n auto --dist worksteal --timeout 120 $(PYTEST_ARGS)
UNIT_TESTS := tests $(addprefix --ignore=,$(NOT_UNIT))
# pytest-xdist deals the tests out to one worker for each core, each with a control plane of its own. The limit saves memory. Of kind clusters there is one.
WORKERS := $(if $(filter kind,$(CLUSTER)),0 --timeout 1800,auto --maxprocesses 4)
# A state folder of its own, so that the cluster you play with is left alone.
CLUSTERS = COUNTERSIGN_STATE=.cluster-e2e $(PYTEST) -n $(WORKERS) --dist loadgroup --no-loadscope-reorder $(PYTEST_ARGS)
# Which end-to-end tests to run.
TESTS ?= tests/e2e
ESSENTIAL = $(shell grep '^tests/' tests/essential.txt)
# The markers of the tests that `make test-kind` runs.
ON_KIND ?= main_job
# Seconds of fuzzing, for all targets together.
SECONDS ?= 60

.PHONY: help quick venv audit generate schemas lint format types imports membership browser unit unit-fast unit-slow fuzz planted-faults control-plane flux crds argo-cd e2e jailbreak conformance chaos compare-builds dist test-dist test essential test-more test-all test-kind test-release up down logs demo bench docs samples recording screenshots

##@ Start here

demo: $(DEMO_STAMP) ## Shows the main job: an agent's deletion is denied, and a second person approves it; PLAIN=1: without the plugin
	@$(DEMO_PY) -I tests/runner/isolate.py $(DEMO_PY) -m tests.demo

# What is quick comes first, and the first failure ends it.
test: lint types imports unit-fast essential ## Runs lint, types and most unit tests, and on a real API server the main job and the chief attacks

up: venv ## Starts a local cluster with Countersign for you to try
	@$(RUN) tests.controlplane up

down: venv ## Stops that cluster, and removes its state
	@$(RUN) tests.controlplane down

logs: venv ## Updates that cluster's logs in .cluster/logs, and lists them
	@$(RUN) tests.controlplane logs

help: ## Prints this list
	@awk -F ':.*## ' '/^##@ / { printf "%s%s:\n", gap, substr($$0, 5); gap = "\n" } /^[a-z0-9-]+:.*## / { printf "  make %-14s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)
	@echo
	@echo "up, down, e2e, jailbreak, test and demo take CLUSTER=local (the default) or CLUSTER=kind."
	@echo "KUBERNETES_BINARIES=download, conda (conda-forge), build (compile them) or a folder: where kube-apiserver, etcd, kubectl and helm come from."

##@ Change the code

# A file's tests are in the deepest folder of tests that matches its path. Those of the chart and of the docs read all of either.
# The decision core is also tested through the webhook and the operator.
CHANGED = { git diff --name-only HEAD~1; git ls-files --others --exclude-standard; } | \
	sed -nE 's,^controller/countersign/decision/.*,tests/decision\ntests/webhook\ntests/operator,p; \
		s,^(controller/countersign|tests)/(.+)/.*,tests/\2,p; s,^(charts|docs)/.*,tests/chart\ntests/docs,p' | \
	grep -v $(addprefix -e ,$(NOT_UNIT)) | while read -r folder; do \
		until find "$$folder" -name 'test_*.py' 2>/dev/null | grep -q .; do folder=$${folder%/*}; done; echo "$$folder"; \
	done | grep -vx tests | sort -u

quick: venv ## Runs lint, types, and the tests of the folders that you changed, usually within a minute
	@$(RUN) ruff check --quiet && $(RUN) ruff format --check --quiet
	@$(RUN) mypy & types=$$!; \
	tests="$$($(CHANGED))"; if [ -n "$$tests" ]; then $(UNIT) $$tests; fi; status=$$?; \
	wait $$types && exit $$status

format: venv ## Formats the code
	$(RUN) ruff format
	$(RUN) ruff check --fix

lint: venv ## Checks the style, and that generated files are up to date
	$(RUN) ruff check
	$(RUN) ruff format --check
	$(RUN) tests.chart.reference --check
	$(RUN) tests.chart.manifests --check

types: venv ## Checks the source's types with mypy
	$(RUN) mypy

imports: venv ## Checks that each package imports only those below it
	$(ISOLATE) $(VENV)/bin/lint-imports

generate: venv ## Writes the generated files: CRDs, the values' schema, reference pages, the admission objects and deploy/manifests
	$(RUN) tests.chart.reference
	$(RUN) tests.chart.manifests
	$(RUN) tests.compatibility.offered
	$(RUN) tests.docs.reference

schemas: venv ## Updates the tests' copies of Kubernetes' OpenAPI schemas (needs Go and the network)
	$(RUN) tests.chart.make_schemas

##@ Run more tests

unit: browser ## Runs all tests that need no cluster
	$(UNIT) $(UNIT_TESTS)

unit-fast: venv
	$(UNIT) --part=unit-fast $(UNIT_TESTS)

unit-slow: browser
	$(UNIT) --part=unit-slow $(UNIT_TESTS)

essential: control-plane ## Runs the cluster tests of `make test`, which tests/essential.txt lists
	NIGHTLY= $(CLUSTERS) $(ESSENTIAL)

e2e: control-plane argo-cd ## Runs the end-to-end tests; PART=undo or TESTS='tests/e2e/test_quorum.py …' for some
	$(CLUSTERS) $(if $(PART),--part=$(PART)) $(TESTS)

# KUBECONFIG is passed on under another name: no other suite may ever touch the cluster that it names.
# Its login program may need your home and any of your variables, so that run is not isolated.
jailbreak: WORKERS := $(if $(KUBECONFIG),0,$(WORKERS))
jailbreak: ISOLATE := $(if $(KUBECONFIG),,$(ISOLATE))
jailbreak: $(if $(KUBECONFIG),venv,control-plane) ## Tries each known attack, and prints a table; KUBECONFIG=FILE: against your own cluster
	JAILBREAK_KUBECONFIG="$(KUBECONFIG)" $(CLUSTERS) tests/jailbreak; status=$$?; cat build/jailbreak.md; exit $$status

test-more: unit-slow control-plane ## Runs what `make test-all` adds: the slow unit tests, the tests that share a cluster, and the upgrade
	$(CLUSTERS) --part=main $(ON_A_CLUSTER) $(addprefix --ignore=,$(ESSENTIAL))

test-all: test test-more ## Runs what CI runs without Docker

test-kind: ## Builds the image, installs the chart on kind, and tests the main job there (needs Docker)
	@$(MAKE) --no-print-directory e2e CLUSTER=kind TESTS=tests/e2e PYTEST_ARGS="-m '$(ON_KIND)' $(PYTEST_ARGS)"

membership: venv ## Checks that each test belongs to a suite, without running any
	$(RUN) tests.runner.membership

##@ Find faults and measure

fuzz: venv ## Fuzzes the decisions and the parsers; SECONDS=60 for all targets together
	$(RUN) tests.fuzz --seconds $(SECONDS)

planted-faults: venv ## Checks that fuzzing finds each fault that we plant in the core
	$(RUN) tests.fuzz.planted

chaos: venv ## Injects faults into a kind cluster while agents and people work; CHAOS='frozen drain' for some (needs Docker)
	$(RUN) tests.chaos $(CHAOS)

conformance: venv ## Runs Kubernetes' own tests with and without Countersign; CONFORMANCE='standard/Agents …' for some
	$(RUN) tests.conformance $(CONFORMANCE)

bench: venv ## Measures latency, CPU and memory; BENCH='memory history' for some
	@COUNTERSIGN_STATE=.cluster-bench $(RUN) tests.bench $(BENCH)

# Only `make docs` and `make audit` need these packages. tests/docs checks links and navigation without them.
$(VENV)/.docs $(VENV)/.audit: $(VENV)/.%: requirements-%.lock $(STAMP)
	@tests/runner/make-venv $(VENV) $(TEST_PYTHON) requirements-dev.lock $<
	@touch $@

# With --strict, a package that PyPI's database does not answer for is a failure too.
audit: $(VENV)/.audit ## Checks the image's locked packages for known vulnerabilities (needs pypi.org)
	$(RUN) pip_audit --strict --disable-pip --require-hashes -r requirements.lock

##@ Build the manual

docs: $(VENV)/.docs ## Builds the manual as a site in build/docs; SERVE=8000 shows it at http://localhost:8000
	@rm -rf build/docs
	@$(RUN) sphinx --quiet --fail-on-warning --doctree-dir build/docs-cache --conf-dir docs . build/docs
	@echo "The documentation: $(CURDIR)/build/docs/index.html"
	@$(if $(SERVE),echo "Served at http://localhost:$(SERVE) until you press Ctrl-C" && $(PY) -m http.server --bind 127.0.0.1 --directory build/docs $(SERVE))

samples: control-plane ## Runs the manual's commands, and writes their real output into its pages
	REFRESH_SAMPLES=1 CLUSTER=local $(PYTEST) tests/e2e/test_tutorial.py tests/e2e/test_commands.py tests/e2e/test_undo_pages.py $(PYTEST_ARGS)

recording: venv ## Records the demo as docs/demo.cast (for asciinema) and docs/demo.svg
	@$(RUN) tests.demo record

screenshots: venv ## Takes the screenshots of the web UI in docs/images
	@$(RUN) tests.browser.screenshots

##@ Release

# Not isolated itself: it only calls make.
test-release: venv ## Runs the suites that a release waits for; a second run resumes. SUITES='chaos kind' for any suites (needs Docker)
	@$(PY) -m tests.runner.release $(SUITES)

dist: venv ## Builds the files of a release in dist/: image, chart, wheel, and the plugin for krew (needs Docker)
	$(RUN) tests.release

test-dist: dist ## Installs those files on kind, and tests the main job with them
	$(PYTEST) --timeout 900 $(PYTEST_ARGS) tests/release

compare-builds: venv ## Checks that two builds of the image give the same bytes (needs Docker)
	$(ISOLATE) deploy/compare-builds

##@ Install tools

venv: $(STAMP) ## Installs the locked Python packages into .venv

$(STAMP): requirements-dev.lock pyproject.toml .python-version $(PY)
	@tests/runner/make-venv $(VENV) $(TEST_PYTHON) requirements-dev.lock
	@touch $@

# The image's packages, and the HTTP client of tests/controlplane.
$(DEMO_STAMP): requirements.lock requirements-dev.lock pyproject.toml $(DEMO_PY)
	@sed -nE '/^(httpx|httpcore)==/,/# via/p' requirements-dev.lock | \
		tests/runner/make-venv $(DEMO_VENV) $(DEMO_PYTHON) requirements.lock /dev/stdin
	@touch $@

# These are links. If their Python is gone, as after the cache was emptied, the environment is made again.
$(PY) $(DEMO_PY):

# Without Chromium, only the tests that need it fail, and say what to do.
browser: venv
	-@$(RUN) tests.browser.chromium

# Downloaded, installed from conda-forge, or compiled, once: KUBERNETES_BINARIES.
control-plane: venv
	@$(RUN) tests.controlplane build

flux: venv ## Compiles Flux's kustomize-controller, without which tests/e2e/test_real_flux.py is skipped
	@$(RUN) tests.controlplane flux

crds: venv ## Downloads the CRDs of Flux and the Gateway API, without which a test of docs/examples is skipped
	@$(RUN) tests.controlplane crds

argo-cd: venv ## Installs Argo CD from conda-forge; without a conda client, tests/e2e/test_real_argo_cd.py is skipped
	@$(RUN) tests.controlplane argo-cd
