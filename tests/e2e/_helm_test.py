"""Runs Helm on kind, and lists what `helm test` has left behind."""

import json

from countersign.app.selftest import NAME
from tests.controlplane.api import path
from tests.controlplane.chart import NAMESPACE


def helm(cluster, *arguments):
    return cluster.helm("alice", *arguments, "--namespace", NAMESPACE, timeout=300)


def list_selftest_leftovers(cluster):
    kinds = {
        "pods": NAMESPACE,
        "serviceaccounts": NAMESPACE,
        "roles": NAMESPACE,
        "rolebindings": NAMESPACE,
    }
    collections = [path(kind, namespace=namespace) for kind, namespace in kinds.items()]
    collections += [
        path(kind)
        for kind in ("clusterroles", "clusterrolebindings", "agentidentities", "namespaces")
    ]
    return [
        f"{each}/{obj['metadata']['name']}"
        for each in collections
        for obj in cluster.api.list(each)
        if NAME in json.dumps(obj["metadata"])
    ]
