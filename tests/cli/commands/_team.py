"""A fake cluster as `add` leaves it: three reviewers, and Alice's agent kiro in the namespace shop."""

import io
from datetime import UTC, datetime

from countersign.api.names import API_VERSION, GROUP
from countersign.cli.cluster.access import fetch_rbac
from countersign.cli.cluster.kubectl import list_objects
from countersign.cli.commands.add import build_reviewer_manifests
from countersign.cli.commands.doctor.people import check_people
from countersign.cli.commands.doctor.setup import ClusterObjects
from countersign.cli.console.terminal import Terminal
from countersign.cli.registering.agent_setup import build_agent_manifests
from countersign.cli.registering.public_keys import KeyExpiry
from tests.support.fake_kubectl import FakeKubectl
from tests.support.objects import get_software_key

NOW = datetime(2026, 11, 22, 21, 0, tzinfo=UTC)


def check(cluster):
    """Returns what `doctor` finds about the people."""
    kinds = ("protectedenvironments", "agentidentities", "namespaces", "serviceaccounts")
    listed = [list_objects(cluster, kind) for kind in kinds]
    objects = ClusterObjects("countersign", *listed, cluster, NOW)
    return list(check_people(cluster, objects, fetch_rbac(cluster), NOW))


def build_environment(name, required=1, **spec):
    return {
        "apiVersion": API_VERSION,
        "kind": "ProtectedEnvironment",
        "metadata": {"name": name},
        "spec": {"protectFrom": "Agents", "approvals": {"required": required}, **spec},
    }


def build_role(name, verb, resource, group=""):
    rule = {"apiGroups": [group], "resources": [resource], "verbs": [verb]}
    return {"kind": "ClusterRole", "metadata": {"name": name}, "rules": [rule]}


def build_binding(name, role, subject):
    return {
        "kind": "ClusterRoleBinding",
        "metadata": {"name": name},
        "roleRef": {"kind": "ClusterRole", "name": role},
        "subjects": [subject],
    }


def build_team(*more):
    objects = [
        build_environment("default", registration="Closed"),
        build_role("countersign-agent", "delete", "services"),
        build_role("countersign-agent-requests", "patch", "changerequests", GROUP),
        *build_agent_manifests(
            "kiro",
            ["alice", "alice@example.com"],
            create_namespace=True,
            allowed_namespaces=["shop"],
            users_who_may_run=["alice@example.com"],
        ),
    ]
    for name in ("shop", "vault"):
        objects += [{"kind": "Namespace", "metadata": {"name": name, "labels": {"name": name}}}]
    expiry = KeyExpiry.from_lifetime(None, NOW)
    for name in ("alice", "bob", "carol"):
        key = get_software_key(name).public_key
        objects += build_reviewer_manifests(
            f"{name}@example.com", key, [], [], {}, Terminal(io.StringIO()), expiry
        )
    return FakeKubectl(*objects, *more)


def get_spec(cluster, plural, name):
    return cluster.objects[plural, "", name]["spec"]
