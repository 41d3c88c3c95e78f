"""Validates rendered objects against their schemas."""

import json
from functools import cache
from typing import Any

import yaml

from tests.chart.make_schemas import build_strict_crd_schema
from tests.chart.rendering import CHART
from tests.chart.schemas import Json, find_schema_errors

PEM = "-----BEGIN CERTIFICATE-----\nMA==\n-----END CERTIFICATE-----\n"
EVERYTHING: dict[str, Any] = {
    "profile": "hardened",
    "image": {"digest": "sha256:" + "0" * 64},
    "imagePullSecrets": [{"name": "registry"}],
    "commonLabels": {"team": "platform"},
    "requestTTL": "5s",
    "coolOff": "0s",
    "keepEnded": "0s",
    "staleAfter": "2s",
    "authorizer": {"enabled": True, "clusterIP": "10.96.7.7"},
    "apiServerClient": {"ca": PEM, "commonNames": ["kube-apiserver"]},
    "networkPolicy": {
        "from": ["10.0.0.1/32", "fd00::1/128"],
        "metricsFrom": [{"podSelector": {}}],
        "apiServer": ["10.0.0.0/24"],
    },
    "podMonitor": {"enabled": True},
    "page": {"host": "countersign.example.com"},
    "prometheusRule": {"enabled": True},
    "webhook": {
        "autoscaling": {"enabled": True},
        "hostNetwork": True,
        "tolerations": [{"key": "a", "operator": "Exists"}],
        "nodeSelector": {"a": "b"},
        "affinity": {"podAffinity": {}},
    },
    "default": {
        "ownWork": "",
        "registration": "Closed",
        "protectFrom": "People",
        "except": [{"kind": "User", "name": "root"}],
        "selector": {"matchExpressions": [{"key": "tier", "operator": "In", "values": ["prod"]}]},
        "exclude": ["kube-system", "countersign"],
        "resources": [
            {"group": group, "resource": kind}
            for group, kind in (("argoproj.io", "applications"), ("", "secrets"), ("", "pods"))
        ],
        "approvals": {"required": 2, "teams": ["sre"], "hardwareKeysOnly": True},
    },
}
DEFINITIONS = [
    yaml.load(file.read_text(), yaml.CSafeLoader)
    for file in sorted((CHART / "crds").glob("*.yaml"))
]
OURS = {
    f"{made['spec']['group']}/{version['name']}/{made['spec']['names']['kind']}": build_strict_crd_schema(
        version["schema"]["openAPIV3Schema"]
    )
    for made in DEFINITIONS
    for version in made["spec"]["versions"]
}


@cache
def validate_document(version: str, document: str) -> list[str]:
    """The result is cached, because most documents are the same for all values."""
    return find_schema_errors(version, json.loads(document), OURS)


def validate_documents(version: str, documents: list[Json]) -> list[str]:
    return [
        fault
        for document in documents
        for fault in validate_document(version, json.dumps(document))
    ]
