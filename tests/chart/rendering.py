"""Wraps `helm template`: takes values, and returns the rendered objects."""

import json
import subprocess
import tempfile
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import yaml

from tests.controlplane.paths import ROOT

CHART = ROOT / "charts" / "countersign"
VERSION: str = yaml.safe_load((CHART / "Chart.yaml").read_text())["appVersion"]
NAMESPACE = "countersign"
NAMED = {"clusterName": "prod-eu-1"}
IMAGE = "registry.example.com/countersign"
OUT_OF_CLUSTER = {**NAMED, "outOfCluster": {"url": "https://127.0.0.1:8443/validate"}}

Values = Mapping[str, Any]
Object = dict[str, Any]


class ValuesRejectedError(Exception):
    """Helm rejected the values."""


@dataclass(frozen=True, slots=True)
class Chart:
    """Renders the chart. It sets an image unless the values do, because the chart has no default
    image.
    """

    helm: Path
    said: dict[str, str] = field(default_factory=dict)
    """A cache of Helm's output."""
    rendered: dict[str, str] = field(default_factory=dict)
    """The objects, cached as JSON. Nearly every test needs some, and JSON parses ten times as fast
    as YAML.
    """

    def objects(self, values: Values = NAMED, *, kubernetes: str = "") -> list[Object]:
        """Returns the objects of an installation, without hooks, for Helm's default Kubernetes
        version or for one such as "1.34". Raises ValuesRejectedError.
        """
        key = kubernetes + json.dumps(values)
        if key not in self.rendered:
            text = self._run_helm_cached(
                "template",
                values,
                "--no-hooks",
                *(["--kube-version", kubernetes] if kubernetes else []),
            )
            self.rendered[key] = json.dumps(
                [obj for obj in yaml.load_all(text, yaml.CSafeLoader) if obj]
            )
        found: list[Object] = json.loads(self.rendered[key])
        return found

    def get_validation_error(self, values: Values) -> str:
        """Returns Helm's error message for invalid values, which lists all problems at once."""
        try:
            self._run_helm_cached("template", {**NAMED, **values})
        except ValuesRejectedError as refused:
            return str(refused)
        raise AssertionError(f"Helm takes {values}")

    def hooks(self, values: Values = NAMED) -> list[Object]:
        """Returns the chart's Helm hooks. Raises ValuesRejectedError."""
        every = [
            obj
            for obj in yaml.load_all(self._run_helm_cached("template", values), yaml.CSafeLoader)
            if obj
        ]
        return [
            obj for obj in every if "helm.sh/hook" in (obj["metadata"].get("annotations") or {})
        ]

    def render(self, values: Values, *flags: str) -> str:
        """Returns the output of `helm template` with these flags, as text. Raises
        ValuesRejectedError.
        """
        return self._run_helm_cached("template", values, *flags)

    def find(self, kind: str, name: str, values: Values = NAMED) -> Object:
        """Returns the one object of this kind and name.

        Raises ValuesRejectedError, or AssertionError if there is not exactly one.
        """
        found = [
            obj
            for obj in self.objects(values)
            if (obj["kind"], obj["metadata"]["name"]) == (kind, name)
        ]
        assert len(found) == 1, f"{len(found)} objects {kind} {name}"
        return found[0]

    def names(self, values: Values = NAMED) -> set[tuple[str, str]]:
        return {(obj["kind"], obj["metadata"]["name"]) for obj in self.objects(values)}

    def notes(self, values: Values = NAMED, *, namespace: str = NAMESPACE) -> str:
        """Returns the notes that Helm prints after an installation. Raises ValuesRejectedError."""
        return self._run_helm_cached(
            "install", values, "--dry-run=client", "--namespace", namespace
        ).partition("\nNOTES:\n")[2]

    def lint(self, values: Values = NAMED) -> str:
        """Runs `helm lint`. Raises ValuesRejectedError."""
        return self._run_helm_cached("lint", values, "--strict")

    def _run_helm_cached(self, command: str, values: Values, *flags: str) -> str:
        key = json.dumps([command, values, flags])
        if key not in self.said:
            self.said[key] = self._run_helm(command, values, *flags)
        return self.said[key]

    def _run_helm(self, command: str, values: Values, *flags: str) -> str:
        with tempfile.TemporaryDirectory() as home:
            file = Path(home) / "values.json"
            file.write_text(
                json.dumps({**values, "image": {"repository": IMAGE, **values.get("image", {})}})
            )
            release = [CHART] if command == "lint" else ["countersign", CHART]
            homes = {f"HELM_{name}_HOME": home for name in ("CACHE", "CONFIG", "DATA")}
            answer = subprocess.run(
                [self.helm, command, *release, "--namespace", NAMESPACE, "--values", file, *flags],
                capture_output=True,
                text=True,
                stdin=subprocess.DEVNULL,
                # Helm ends too soon to need its garbage collector.
                env={"PATH": "", "GOGC": "off", "HOME": home, **homes},
                timeout=60,
                check=False,
            )
        if answer.returncode != 0:
            raise ValuesRejectedError(answer.stderr + answer.stdout)
        return answer.stdout
