"""The page on which reviewers sign: absent until it has a host name, and with few rights."""

import yaml

from countersign.config.settings import read
from tests.chart.rendering import NAMED, OUT_OF_CLUSTER
from tests.docs.pages import page

PAGE = {**NAMED, "page": {"host": "countersign.example.com", "keysLast": "30d"}}


def named(objects):
    return {
        (each["kind"], each["metadata"]["name"]): each
        for each in objects
        if "countersign-page" in each["metadata"]["name"]
    }


def test_without_a_host_there_is_none(chart):
    assert named(chart.objects()) == {}


def test_its_account_reads_and_creates_approvals(chart):
    made = named(chart.objects(PAGE))
    rules = made["ClusterRole", "countersign-page"]["rules"]
    assert [(rule["resources"], rule["verbs"]) for rule in rules] == [
        (["changerequests", "reviewers"], ["get", "list", "watch"]),
        (["approvals"], ["create"]),
    ]
    (container,) = made["Deployment", "countersign-page"]["spec"]["template"]["spec"]["containers"]
    assert container["args"] == ["serve-page"]
    assert (
        made["Deployment", "countersign-page"]["spec"]["template"]["spec"]["serviceAccountName"]
        == "countersign-page"
    )
    assert ("NetworkPolicy", "countersign-page") in made
    assert named(chart.objects({**OUT_OF_CLUSTER, **PAGE})).keys() == {
        (kind, "countersign-page")
        for kind in ("ServiceAccount", "ClusterRole", "ClusterRoleBinding")
    }


def test_every_process_knows_whose_passkeys_count(chart):
    for process in ("webhook", "operator", "page"):
        spec = chart.find("Deployment", f"countersign-{process}", PAGE)["spec"]["template"]["spec"]
        given = {
            each["name"]: each.get("value", "countersign") for each in spec["containers"][0]["env"]
        }
        known = read(
            {**given, "COUNTERSIGN_API_SERVER": "https://api", "COUNTERSIGN_POD_IP": "10.0.0.1"},
            listen="0.0.0.0:1",
        ).page
        assert (known.host, known.username, known.keys_last.days) == (
            "countersign.example.com",
            "system:serviceaccount:countersign:countersign-page",
            30,
        )


def test_names_at_which_any_program_could_serve_are_refused(chart):
    for host in (
        "localhost",
        "page.localhost",
        "https://countersign.example.com",
        "countersign.example.com:8443",
        "10.0.0.1",
    ):
        assert "a host name with a dot" in chart.refusal({"page": {"host": host}})


def test_the_ways_in_that_the_docs_show_lead_to_its_service(chart):
    service = chart.find("Service", "countersign-page", PAGE)
    (port,) = service["spec"]["ports"]
    ingress, route = [yaml.safe_load(block.text) for block in page("docs/page.md").blocks("yaml")]
    [backend] = [
        path["backend"]["service"]
        for rule in ingress["spec"]["rules"]
        for path in rule["http"]["paths"]
    ]
    assert backend == {"name": service["metadata"]["name"], "port": {"name": port["name"]}}
    assert route["spec"]["rules"][0]["backendRefs"] == [
        {"name": service["metadata"]["name"], "port": port["port"]}
    ]
    assert (
        ingress["spec"]["rules"][0]["host"] == route["spec"]["hostnames"][0] == PAGE["page"]["host"]
    )
