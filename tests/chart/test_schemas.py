"""Everything that we have an API server take, held against its schemas; a field that it would drop
is a fault.
"""

import json
from collections.abc import Mapping
from typing import Any

import pytest
import yaml

from countersign.api.types import Profile, ProtectFrom
from countersign.operator.protection.compile import guards
from countersign.policies.objects import Site
from tests.chart._validation import DEFINITIONS, EVERYTHING, OURS, all_faults
from tests.chart.rendering import CHART, NAMED, OUT_OF_CLUSTER, Chart
from tests.chart.schemas import FOLDER, VERSIONS, faults
from tests.controlplane.binaries import KUBERNETES_VERSION
from tests.docs.pages import page
from tests.support.objects import environment, identity

PAGES = [page(f"docs/{name}.md") for name in ("clusters", "protection", "reviewers", "operations")]
CASES: Mapping[str, dict[str, Any]] = {
    "as shipped": {},
    "everything": EVERYTHING,
    "the least": {
        "clusterName": "",
        "webhook": {"replicas": 1},
        "operator": {"replicas": 1},
        "networkPolicy": {"enabled": False},
        "default": {"protectFrom": "Everyone"},
    },
    "out of the cluster": {**OUT_OF_CLUSTER, "authorizer": {"enabled": True, "clusterIP": ""}},
    **{
        f"{each.name}, line {block.line}": values
        for each in PAGES
        for block in each.blocks("yaml")
        if "kind" not in (values := yaml.safe_load(block.text))
    },
    **{
        f"examples/{file.name}": yaml.safe_load(file.read_text())
        for file in sorted((CHART / "examples").iterdir())
    },
}


@pytest.mark.parametrize("values", CASES.values(), ids=CASES)
def test_what_the_chart_renders(chart: Chart, values: dict[str, Any]) -> None:
    objects = chart.objects({**NAMED, **values})
    assert not values or objects != chart.objects(), "it changes nothing"
    assert {version: found for version in VERSIONS if (found := all_faults(version, objects))} == {}


@pytest.mark.parametrize("version", VERSIONS)
def test_the_definitions(version: str) -> None:
    assert all_faults(version, DEFINITIONS) == []


@pytest.mark.parametrize("profile", list(Profile))
@pytest.mark.parametrize("version", VERSIONS)
def test_the_guards_that_the_operator_writes(version: str, profile: Profile) -> None:
    """By what each serves: MutatingAdmissionPolicy v1 is there from 1.36 on, and without it nothing
    of that kind is written.
    """
    mutating = not faults(
        version,
        {
            "apiVersion": "admissionregistration.k8s.io/v1",
            "kind": "MutatingAdmissionPolicy",
            "metadata": {"name": "x"},
        },
    )
    assert mutating is (version == "1.36")
    site = Site("uid", "countersign", "", b"PEM", mutating=mutating, profile=profile, jail=True)
    made = [
        dict(guard.body)
        for guard in guards(
            site, [identity("kiro")], [environment(protect_from=ProtectFrom.EVERYONE)]
        )
    ]
    assert {body["kind"] for body in made} >= {
        "ValidatingWebhookConfiguration",
        "ValidatingAdmissionPolicy",
        "FlowSchema",
    }
    assert ("MutatingAdmissionPolicy" in {body["kind"] for body in made}) is mutating
    assert all_faults(version, made) == []
    if not mutating:
        newer = [
            dict(guard.body)
            for guard in guards(
                Site("uid", "countersign", "", b"", mutating=True),
                [identity("kiro")],
                [environment()],
            )
        ]
        assert all_faults(version, newer), "it would be refused there"


def test_a_field_that_would_be_dropped_is_found() -> None:
    pods = {"containers": [{"name": "x", "imagePolicy": "Always"}]}
    deployment = {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "spec": {"selector": {}, "template": {"spec": pods}},
    }
    setting = {
        "apiVersion": "kube-countersign.dev/v1alpha1",
        "kind": "ProtectedEnvironment",
        "spec": {"mod": "Audit"},
    }
    for document, fault in (
        (deployment, "'imagePolicy' was unexpected"),
        (setting, "'mod' was unexpected"),
        ({**deployment, "apiVersion": "apps/v1beta1"}, "serves no apps/v1beta1/Deployment"),
    ):
        assert fault in "; ".join(
            faults(VERSIONS[0], {**document, "metadata": {"name": "x"}}, OURS)
        )


def test_the_newest_schemas_are_of_the_kubernetes_that_our_clusters_run() -> None:
    source = json.loads((FOLDER / f"{VERSIONS[-1]}.json").read_text())["source"]
    assert f"@{KUBERNETES_VERSION} " in source, "make schemas"


def test_the_rendering_is_the_same_for_all_of_them(chart: Chart) -> None:
    oldest, newest = (
        chart.objects({**NAMED, **EVERYTHING}, kubernetes=version)
        for version in (VERSIONS[0], VERSIONS[-1])
    )
    assert oldest == newest
