"""Generates the chart's CRDs, and the plain manifests in deploy/manifests for users without Helm:
`python -m tests.chart.manifests [--check]`.

The plain manifests come from `helm template` on the chart. Each file's header says how it differs.
"""

import argparse
import re
import sys
from pathlib import Path
from typing import Any, Final

import yaml

from countersign.api import crds
from tests.chart.rendering import CHART, NAMESPACE, Chart
from tests.controlplane import binaries
from tests.controlplane.paths import ROOT
from tests.controlplane.progress import Progress

FOLDER: Final = ROOT / "deploy" / "manifests"
DEFINITIONS: Final = FOLDER / "definitions.yaml"
VARIANTS: Final[dict[str, dict[str, Any]]] = {
    "countersign": {},
    "countersign-hardened": {"profile": "hardened"},
}
_MADE: Final = "# Generated from charts/countersign by `make generate`; do not change it here.\n"
_MODELS: Final = (
    "# Generated from controller/countersign/api/v1alpha1 by `make generate`. Do not edit.\n"
)
_NAMESPACE: Final = f"""---
apiVersion: v1
kind: Namespace
metadata:
  name: {NAMESPACE}
  labels:
    app.kubernetes.io/part-of: countersign
    pod-security.kubernetes.io/enforce: restricted
"""
_SOURCE: Final = re.compile(r"^# Source: .*\n", re.MULTILINE)


class _NoAliasDumper(yaml.SafeDumper):
    """Writes repeated parts in full, because not every tool supports YAML aliases."""

    def ignore_aliases(self, data: Any) -> bool:  # noqa: ARG002  # PyYAML defines this signature.
        return True


def build_file_header(name: str) -> str:
    values = (
        " ".join(f"--set {key}={value}" for key, value in VARIANTS[name].items())
        or "no other values"
    )
    return f"""{_MADE}#
# Countersign without Helm: the chart with an image and {values}. First write the name of an image of your own
# after `image:` (twice), since nobody has published one. Then apply the definitions, and this file:
#
#     kubectl apply --server-side -f deploy/manifests/definitions.yaml
#     kubectl wait --for condition=Established --timeout 60s -f deploy/manifests/definitions.yaml
#     kubectl apply --server-side -f deploy/manifests/{name}.yaml
#
# What Helm does besides, and nobody does here: it refuses a second Countersign in the cluster, a Kubernetes that is too old, and values that
# cannot go together, before anything is changed; it says in its NOTES what comes next and which agents can impersonate (kubectl get
# agentidentities says that too); and `helm test`. To upgrade, apply the three commands with the newer files: what a newer version makes no more
# stays until you delete it. To take it away: kubectl delete -f deploy/manifests/{name}.yaml, and the definitions last, if at all: with them go
# Reviewers, requests and approvals.
"""


def render_crd_files() -> dict[Path, str]:
    """Returns the content of one file for each CRD."""
    return {
        CHART / "crds" / f"{made['spec']['names']['plural']}.yaml": _MODELS
        + yaml.dump(made, Dumper=_NoAliasDumper, sort_keys=False, width=140)
        for made in sorted(crds.build_crds(), key=lambda made: str(made["metadata"]["name"]))
    }


def render_all_files(chart: Chart) -> dict[Path, str]:
    made = render_crd_files()
    made[DEFINITIONS] = _MADE + "".join(f"---\n{text}" for text in made.values())
    for name, values in VARIANTS.items():
        made[FOLDER / f"{name}.yaml"] = (
            build_file_header(name)
            + _NAMESPACE
            + strip_helm_metadata(chart.render(values, "--no-hooks"))
        )
    return made


def strip_helm_metadata(rendered: str) -> str:
    """Removes Helm's source comments and its managed-by value, because Helm does not manage these
    objects.
    """
    text = _SOURCE.sub("", rendered).replace(
        "app.kubernetes.io/managed-by: Helm", "app.kubernetes.io/managed-by: kubectl"
    )
    return re.sub(r"\n{2,}(?=---\n)", "\n", text).rstrip("\n") + "\n"


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--check", action="store_true", help="only say whether they are up to date")
    check = parser.parse_args().check
    stale = []
    for file, text in render_all_files(
        Chart(binaries.ensure_programs(["helm"], Progress(quiet=True))["helm"])
    ).items():
        if not file.exists() or file.read_text() != text:
            stale.append(str(file.relative_to(ROOT)))
            if not check:
                file.parent.mkdir(parents=True, exist_ok=True)
                file.write_text(text)
    if check and stale:
        print(
            f"Not what the chart renders: {', '.join(stale)}. Run `make generate`.", file=sys.stderr
        )
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
