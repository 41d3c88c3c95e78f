"""Tests for the web UI in which reviewers approve. It is absent until it has a host name, and it
has few permissions.
"""

from countersign.config.settings import load_settings
from tests.chart.rendering import NAMED, NAMESPACE, OUT_OF_CLUSTER
from tests.docs.pages import load_example_file

PAGE = {**NAMED, "page": {"host": "countersign.example.com", "keysLast": "30d"}}


def select_web_ui_objects(objects):
    return {
        (each["kind"], each["metadata"]["name"]): each
        for each in objects
        if "countersign-page" in each["metadata"]["name"]
    }


def test_web_ui_is_not_rendered_without_a_host(chart):
    assert select_web_ui_objects(chart.objects()) == {}


def test_web_ui_account_may_only_read_and_create_approvals(chart):
    made = select_web_ui_objects(chart.objects(PAGE))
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
    assert select_web_ui_objects(chart.objects({**OUT_OF_CLUSTER, **PAGE})).keys() == {
        (kind, "countersign-page")
        for kind in ("ServiceAccount", "ClusterRole", "ClusterRoleBinding")
    }


def test_every_process_gets_the_web_uis_passkey_settings(chart):
    for process in ("webhook", "operator", "page"):
        spec = chart.find("Deployment", f"countersign-{process}", PAGE)["spec"]["template"]["spec"]
        given = {
            each["name"]: each.get("value", "countersign") for each in spec["containers"][0]["env"]
        }
        known = load_settings(
            {**given, "COUNTERSIGN_API_SERVER": "https://api", "COUNTERSIGN_POD_IP": "10.0.0.1"},
            default_listen="0.0.0.0:1",
        ).page
        assert (known.host, known.username, known.max_passkey_lifetime.days) == (
            "countersign.example.com",
            "system:serviceaccount:countersign:countersign-page",
            30,
        )


def test_web_ui_host_rejects_localhost_and_malformed_names(chart):
    for host in (
        "localhost",
        "page.localhost",
        "https://countersign.example.com",
        "countersign.example.com:8443",
        "10.0.0.1",
    ):
        assert "a host name with a dot" in chart.get_validation_error({"page": {"host": host}})


def test_documented_ingress_and_route_point_to_the_web_ui_service(chart):
    service = chart.find("Service", "countersign-page", PAGE)
    (port,) = service["spec"]["ports"]
    [ingress] = load_example_file("web-ui-ingress.yaml")
    [route] = load_example_file("web-ui-httproute.yaml")
    assert (port["protocol"], port["appProtocol"]) == ("TCP", "http"), "neither file asks for TLS"
    assert {each["metadata"]["namespace"] for each in (ingress, route, service)} == {NAMESPACE}
    assert ingress["spec"]["tls"][0]["hosts"] == [PAGE["page"]["host"]]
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
