"""Registers agents in a fake cluster."""

from countersign.api.names import API_VERSION
from tests.features.undo.cli._history import build

ACCOUNT = {"kind": "ServiceAccount", "namespace": "agents", "name": "kiro"}


def register(shop, subject):
    identity = build("AgentIdentity", "kiro", "", spec={"sponsors": ["al"], "subjects": [subject]})
    identity["metadata"]["uid"] = "identity"
    shop.objects["agentidentities", "", "kiro"] = identity | {"apiVersion": API_VERSION}
