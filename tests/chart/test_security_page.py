"""docs/security/permissions.md names exactly the permissions, roles and ports that the chart creates."""

import re
from collections.abc import Iterator
from itertools import product

import pytest

from tests.chart.rendering import NAMED, Chart, Object
from tests.docs.pages import load_page

_PAGE = load_page("docs/security/permissions.md")
_ALL_FEATURES = {
    **NAMED,
    "authorizer": {"enabled": True},
    "page": {"host": "countersign.example.com"},
}
_COMPONENTS = {"Webhook": "webhook", "Operator": "operator", "Web UI": "page"}

Permission = tuple[str, str, str]
"""Scope, verb and resource, as the page writes them."""


def list_rows(heading: str) -> list[list[str]]:
    """The cells of the table under a heading, without its header."""
    [section] = re.findall(rf"(?ms)^#+ {heading}\n(.*?)^#", _PAGE.text)
    return [line.split(" | ") for line in re.findall(r"(?m)^\| (.+) \|$", section)[1:]]


def list_granted(objects: list[Object], account: str) -> Iterator[Permission]:
    roles = {
        (each["kind"], each["metadata"].get("namespace"), each["metadata"]["name"]): each
        for each in objects
    }
    for binding in objects:
        if not any(subject["name"] == account for subject in binding.get("subjects", ())):
            continue
        namespace, reference = binding["metadata"].get("namespace"), binding["roleRef"]
        role = roles[reference["kind"], namespace, reference["name"]]
        if reference["name"] == "countersign-webhook-listed":  # aggregated; the page's text has it
            continue
        for rule in role["rules"]:
            scope = f"`{namespace}`" if namespace else "Cluster"
            scope += ", by name" if "resourceNames" in rule else ""
            for verb, resource in product(rule["verbs"], rule["resources"]):
                yield scope, "read" if verb in ("get", "list", "watch") else verb, resource


@pytest.mark.parametrize("heading", _COMPONENTS)
def test_security_docs_list_exactly_the_permissions_of_each_component(
    chart: Chart, heading: str
) -> None:
    documented = {
        (scope, verb, resource.strip("`"))
        for scope, verbs, resources, _ in list_rows(heading)
        for verb, resource in product(verbs.split(", "), resources.split(", "))
    }
    account = f"countersign-{_COMPONENTS[heading]}"
    assert documented == set(list_granted(chart.objects(_ALL_FEATURES), account))


def test_security_docs_describe_every_role_for_people_and_agents(chart: Chart) -> None:
    objects = chart.objects(_ALL_FEATURES)
    bound = {each["roleRef"]["name"] for each in objects if "roleRef" in each}
    unbound = {
        each["metadata"]["name"] for each in objects if each["kind"] == "ClusterRole"
    } - bound
    described = set(_PAGE.section("Roles for people and agents").inline_code())
    assert unbound - described == {"countersign-data-owners"}  # aggregated for the components


def test_security_docs_name_everything_that_helm_uninstall_leaves_behind(chart: Chart) -> None:
    kept = {
        each["metadata"]["name"]
        for each in chart.objects(_ALL_FEATURES)
        if "helm.sh/resource-policy" in each["metadata"].get("annotations", {})
    }
    assert kept
    assert kept <= set(_PAGE.section("What remains after an uninstall").inline_code())


def test_security_docs_list_the_port_of_every_container(chart: Chart) -> None:
    documented = {
        (_COMPONENTS[component], int(port.partition(",")[0]))
        for component, port, *_ in list_rows("Network ports")
        if "loopback" not in port
    }
    assert documented == {
        (container["name"], port["containerPort"])
        for each in chart.objects(_ALL_FEATURES)
        if each["kind"] == "Deployment"
        for container in each["spec"]["template"]["spec"]["containers"]
        for port in container["ports"]
    }
