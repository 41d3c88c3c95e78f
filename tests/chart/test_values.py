"""Tests that the chart rejects invalid values with a readable message.

Helm reports all errors at once, so one run covers many cases. tests/chart/test_schemas.py covers
valid values.
"""

import re
from collections.abc import Iterator
from typing import Any

import pytest

from tests.chart._validation import EVERYTHING
from tests.chart.rendering import NAMED, OUT_OF_CLUSTER, Chart, ValuesRejectedError

PEM = "-----BEGIN CERTIFICATE-----\nMA==\n-----END CERTIFICATE-----\n"
# Each case has the value's path, the value, and the expected error message.
WRONG: list[tuple[str, object, str]] = [
    ("clusterName", "prod\nstatement: x", "value must be 'letters, digits, "),
    ("clusterName", "x" * 64, "value must be .* 63 at the most"),
    ("clusterName", 123456789012, "value must be .* use --set-string"),
    ("image/tag", 5060547, "value must be .* use --set-string"),
    ("requestTTL", "1.5h", "value must be 'whole days, hours, minutes or seconds"),
    ("requestTTL", "0s", "value must be .* more than none"),
    ("staleAfter", "0s", "value must be .* more than none"),
    ("maxOpenRequests", 0, "minimum: got 0, want 1"),
    ("maxOpenRequests", 1.5, "got number, want integer"),
    ("history/maxEntries", 50_001, "maximum: got 50,001, want 50,000"),
    ("logLevel", "loud", "value must be one of 'debug', 'info', 'warning', 'error'"),
    ("profile", "paranoid", "value must be one of 'standard', 'hardened'"),
    ("image/digest", "latest", "value must be 'sha256: and 64 hexadecimal digits"),
    ("outOfCluster/url", "http://127.0.0.1:8443/validate", "value must be 'https://"),
    ("outOfCluster/url", "https://127.0.0.1:8443/", "value must be 'https://HOST:PORT/validate"),
    ("default/approvals/useWithin", "0m", "value must be .* more than none"),
    ("default/approvals/required", 0, "minimum: got 0, want 1"),
    ("default/mode", "Off", "value must be one of 'Audit', 'Enforce'"),
    ("default/registration", "Open", "value must be one of '', 'Closed'"),
    ("default/protectFrom", "Nobody", "value must be one of 'Agents', 'People', 'Everyone'"),
    ("default/presets", ["argocd"], "value must be one of 'argo-cd'"),
    ("trial/protectFrom", "Nobody", "value must be one of '', 'Agents', 'People', 'Everyone'"),
    ("webhook/replicas", 0, "minimum: got 0, want 1"),
    ("webhook/port", 443, "minimum: got 443, want 1,024"),
    ("webhook/port", "8443", "got string, want integer"),
    ("webhook/hostNetwork", "yes", "got string, want boolean"),
    ("webhook/podAnnotations/a", True, "got boolean, want string"),
    ("webhook/podLabels/a", "two words", "value must be 'the value of a label"),
    ("webhook/autoscaling/minReplicas", 0, "minimum: got 0, want 1"),
    ("webhook/autoscaling/maxReplicas", 50, "maximum: got 50, want 10"),
    ("webhook/autoscaling/targetCPUUtilizationPercentage", 0, "minimum: got 0, want 10"),
    ("operator/replicas", "2", "got string, want integer"),
    (
        "operator/extraEnv",
        [{"name": "COUNTERSIGN_PROFILE"}],
        "value must be 'the name of an environment variable; not COUNTERSIGN_",
    ),
    ("podMonitor/interval", "0s", "value must be 'whole seconds or minutes"),
    ("apiServerClient/ca", "/etc/ca.crt", "value must be 'certificates in PEM"),
    ("apiServerClient/commonNames", ["a,b"], "value must be 'one common name, without commas'"),
    ("networkPolicy/from", ["10.0.0.1"], "value must be 'addresses as CIDR"),
    # An empty peer would match everybody.
    ("networkPolicy/metricsFrom", [{}], "minProperties: got 0, want 1"),
    ("authorizer/clusterIP", "None", "value must be 'an IP address"),
    ("authorizer/clusterIP", "countersign-webhook.countersign.svc", "value must be 'an IP address"),
    ("authorizer/folder", "etc/kubernetes", "value must be 'the absolute path"),
    ("authorizer/folder", "/etc/ku bernetes", "value must be 'the absolute path"),
    ("authorizer/folder", "/", "value must be 'the absolute path"),
]
UNKNOWN = [
    "replicas", "serviceMonitor", "default/approvals/requierd", "trial/mode", "webhook/failurePolicy", "authorizer/failurePolicy",
    "operator/hostNetwork", "prometheusRule/rules",
]  # fmt: skip
# An aggregation label would give the operator's permissions to every namespace admin.
LABELS_OF_OTHERS = [
    "app.kubernetes.io/name", "app.kubernetes.io/component", "helm.sh/chart", "rbac.authorization.k8s.io/aggregate-to-admin",
    "kube-countersign.dev/aggregate-to-webhook", "x.kube-countersign.dev/y", "two words", "-a",
]  # fmt: skip
# Each of these values is valid by itself, but they conflict with each other.
INSIDE: dict[str, Any] = {
    "networkPolicy": {"enabled": False, "from": ["10.0.0.1/32"]},
    "apiServerClient": {"commonNames": ["x"]},
    "staticManifest": {"enabled": True, "folder": "/etc/kubernetes/countersign"},
    "webhook": {
        "hostNetwork": True,
        "port": 10250,
        "autoscaling": {"enabled": True, "minReplicas": 6, "maxReplicas": 3},
    },
    "default": {
        "protectFrom": "Everyone",
        "except": [
            {"kind": "ServiceAccount", "name": "ci"},
            {"kind": "User", "name": "root", "namespace": "a"},
        ],
        "selector": {
            "matchExpressions": [
                {"key": "a", "operator": "In"},
                {"key": "b", "operator": "Exists", "values": ["c"]},
            ]
        },
        "resources": [{"group": "", "resource": "pods"}, {"group": "", "resource": "secrets"}],
    },
}
OUTSIDE: dict[str, Any] = {
    **OUT_OF_CLUSTER,
    "networkPolicy": {"apiServer": ["10.0.0.1/32"]},
    "apiServerClient": {"ca": PEM},
    "authorizer": {"clusterIP": "10.0.0.1"},
    "webhook": {"autoscaling": {"enabled": True}, "hostNetwork": True},
}


def build_nested_values(values: dict[str, object]) -> dict[str, Any]:
    tree: dict[str, Any] = {}
    for place, value in values.items():
        *parents, last = place.split("/")
        node = tree
        for parent in parents:
            node = node.setdefault(parent, {})
        node[last] = value
    return tree


def split_into_helm_runs(
    rows: list[tuple[str, object, str]],
) -> Iterator[list[tuple[str, object, str]]]:
    """Yields batches of cases, with at most one case for each value path in a batch."""
    while rows:
        first = {place: (place, value, sentence) for place, value, sentence in reversed(rows)}
        yield list(first.values())
        rows = [row for row in rows if row not in first.values()]


def test_invalid_value_is_rejected_with_a_readable_message(chart: Chart) -> None:
    for rows in split_into_helm_runs(WRONG):
        said = chart.get_validation_error(
            build_nested_values({place: value for place, value, _ in rows})
        )
        assert [
            row for row in rows if not re.search(f"at '/{row[0]}[^']*': {row[2]}", said)
        ] == [], said


def test_error_for_unknown_value_lists_the_valid_names(chart: Chart) -> None:
    said = chart.get_validation_error(build_nested_values(dict.fromkeys(UNKNOWN, 1)))
    assert [
        name for name in UNKNOWN if f"invalid propertyName '{name.rpartition('/')[2]}'" not in said
    ] == []
    assert said.count("invalid propertyName 'failurePolicy'") == 2
    assert "value must be one of 'hardwareKeysOnly', 'required', 'teams', 'useWithin'" in said


def test_reserved_and_malformed_label_keys_are_rejected(chart: Chart) -> None:
    labels = dict.fromkeys(LABELS_OF_OTHERS, "true")
    said = chart.get_validation_error(
        {"commonLabels": labels, "webhook": {"podLabels": labels}, "podMonitor": {"labels": labels}}
    )
    assert {
        label: said.count(f"invalid propertyName '{label}'") for label in labels
    } == dict.fromkeys(labels, 3)


@pytest.mark.parametrize(
    ("values", "sentences"),
    [
        (INSIDE, [
            "networkPolicy.from: no NetworkPolicy", "apiServerClient.commonNames does nothing without apiServerClient.ca",
            "staticManifest.folder is also authorizer.folder (/etc/kubernetes/countersign)",
            "webhook.port: the kubelet uses 10250", "minReplicas (6) is more than maxReplicas (3)",
            "ServiceAccount ci needs its namespace", "the User root cannot have a namespace", "In of the label a needs values",
            "Exists of the label b takes no values", "kubelets could then never finish deleting a pod", "Add countersign to default.exclude",
        ]),
        (OUTSIDE, [
            "networkPolicy.apiServer: there are no pods", "apiServerClient.ca needs apiServerClient.commonNames",
            "authorizer.clusterIP: there is no Service", "webhook.autoscaling.enabled applies to pods", "webhook.hostNetwork applies to pods",
        ]),
    ],
    ids=["inside", "outside"],
)  # fmt: skip
def test_conflicting_values_are_rejected_with_one_message_each(
    chart: Chart, values: dict[str, Any], sentences: list[str]
) -> None:
    said = chart.get_validation_error(values)
    assert [sentence for sentence in sentences if sentence not in said] == []
    assert said.count("\n- ") == len(sentences), "and nothing else"


def test_null_does_not_turn_own_work_off(chart: Chart) -> None:
    assert 'set it to ""' in chart.get_validation_error({"default": {"ownWork": None}})


def test_null_value_renders_as_empty_or_fails_with_an_error_that_names_it(chart: Chart) -> None:
    """A value is null if everything under its key is commented out.

    Helm then removes the default.
    """
    held = {**NAMED, "trial": {"protectFrom": "Everyone"}, "default": {"protectFrom": "People"}}
    empty = dict.fromkeys(("selector", "exclude", "except", "resources", "presets"))
    placed = dict.fromkeys(("nodeSelector", "tolerations", "affinity"))
    nothing = {
        **held,
        "default": {"protectFrom": "People", **empty},
        "webhook": placed,
        "operator": placed,
    }
    assert chart.objects(nothing) == chart.objects(held)
    groups = [
        "apiServerClient",
        "authorizer",
        "networkPolicy",
        "podMonitor",
        "prometheusRule",
        "trial",
    ]
    said = chart.get_validation_error(
        {**dict.fromkeys(groups), "webhook": {"port": None, "autoscaling": None}}
    )
    assert [name for name in (*groups, "port", "autoscaling") if f"'{name}'" not in said] == [], (
        said
    )


@pytest.mark.parametrize(
    ("image", "said"),
    [
        (
            {"repository": ""},
            "image.repository is empty, and this chart has no default image.",
        ),
        (
            {"repository": f"a/b@sha256:{'0' * 64}", "tag": "2"},
            "already includes a tag or digest. Remove that from image.repository",
        ),
        ({"repository": "host:5000/b:1", "tag": "2"}, "already includes a tag or digest"),
    ],
)
def test_chart_rejects_a_missing_or_invalid_image(
    chart: Chart, image: dict[str, str], said: str
) -> None:
    assert said in chart.get_validation_error({"image": image})


def test_chart_needs_no_image_when_countersign_runs_outside_the_cluster(chart: Chart) -> None:
    assert chart.objects({**OUT_OF_CLUSTER, "image": {"repository": ""}})


def test_chart_passes_helm_lint_with_everything_enabled(chart: Chart) -> None:
    assert "1 chart(s) linted, 0 chart(s) failed" in chart.lint({**NAMED, **EVERYTHING})


def test_chart_requires_kubernetes_1_34_or_newer(chart: Chart) -> None:
    for version in ("1.34.0-gke.100", "1.37.2"):
        assert chart.objects(kubernetes=version)
    with pytest.raises(
        ValuesRejectedError,
        match=r"v1.33.13-eks-1 is too old: Countersign needs 1.34 or newer, because .* can crash",
    ):
        chart.objects(kubernetes="1.33.13-eks-1")


def test_chart_accepts_the_values_that_helm_passes_to_a_dependency(chart: Chart) -> None:
    assert chart.objects({**NAMED, "enabled": True, "global": {"a": "b"}}) == chart.objects()


def test_chart_is_not_installed_if_no_condition_reads_that_it_is_disabled(chart: Chart) -> None:
    assert "only as the condition" in chart.get_validation_error({"enabled": False})
