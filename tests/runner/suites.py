"""The suites that `make test-release` can run. The quick ones come first.

A release waits for GATE (.github/workflows/suites.yaml). SCHEDULED runs every night, and blocks
nothing (nightly.yaml).
"""

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Suite:
    """The arguments of one `make`.

    `reads` has the beginnings of the paths that the suite reads beside the shared files
    (tests/runner/inputs.py). By default, that is every path.
    """

    arguments: str
    reads: tuple[str, ...] = ("",)


_ON_1_36 = "KUBERNETES_VERSION=1.36 CLUSTER=local NIGHTLY=all"
_ON_1_34 = "KUBERNETES_VERSION= KUBERNETES_BINARIES=conda CLUSTER=local NIGHTLY=all"
# End-to-end tests read the tables or the inline commands of these pages.
_E2E = (
    "tests/e2e/",
    "docs/administration/approve-agent-access.md",
    "docs/agents/ci.md",
    "docs/agents/preview-namespaces.md",
    "docs/operations/stuck-deletion.md",
    "docs/security/permissions.md",
)
_ATTACKS = ("tests/jailbreak/",)
_NO_CONTROLS = "PYTEST_ARGS='-m \"not control\"'"

GATE = {
    "checks": Suite("lint types imports docs membership"),
    "unit": Suite(f"unit {_ON_1_36}"),
    "demo": Suite(f"demo PACE=0 {_ON_1_36}", reads=()),
    "demo-plain": Suite(f"demo PACE=0 PLAIN=1 {_ON_1_36}", reads=()),
    "essential-1.34": Suite(f"essential {_ON_1_34}", reads=_E2E + _ATTACKS),
    "attacks-1.36": Suite(f"jailbreak KUBECONFIG= {_ON_1_36} {_NO_CONTROLS}", reads=_ATTACKS),
    "e2e-main": Suite(f"e2e PART=main {_ON_1_36}", reads=_E2E),
    "e2e-compatibility": Suite(f"e2e PART=compatibility {_ON_1_36}", reads=_E2E),
    "e2e-gitops": Suite(f"flux crds e2e PART=gitops {_ON_1_36}", reads=_E2E),
    "e2e-installation": Suite(f"e2e PART=installation {_ON_1_36}", reads=_E2E),
    "e2e-undo": Suite(f"e2e PART=undo {_ON_1_36}", reads=_E2E),
    "e2e-rest": Suite(f"e2e PART=rest {_ON_1_36}", reads=_E2E),
    "kind": Suite("test-kind NIGHTLY=all ON_KIND='main_job or kind_only'", reads=_E2E),
    "dist": Suite("test-dist"),
}
SCHEDULED = {
    "image": Suite("compare-builds"),
    "fuzz": Suite("fuzz SECONDS=120"),
    "attacks-1.34": Suite(f"jailbreak KUBECONFIG= {_ON_1_34} NIGHTLY="),
    # With the attacks themselves, since the table shows each beside its control.
    "controls": Suite(f"jailbreak KUBECONFIG= {_ON_1_36}"),
    "random-examples": Suite("unit HYPOTHESIS=random PYTEST_ARGS='-m hypothesis --timeout 900'"),
    "chaos": Suite("chaos"),
    "bench": Suite(f"bench {_ON_1_36}"),
    "conformance": Suite(f"conformance {_ON_1_36}"),
    "planted-faults": Suite("planted-faults"),
    "e2e-1.34": Suite(f"flux crds e2e {_ON_1_34}"),
    "bench-long": Suite(
        f"bench BENCH='large-cluster tamper history history-capacity history-memory volumes deletions stored-log sync approvals-memory accident accident-memory' {_ON_1_36}"
    ),
}
SUITES = GATE | SCHEDULED
