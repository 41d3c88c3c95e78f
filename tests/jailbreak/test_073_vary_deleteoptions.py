"""The agent sends the same deletion with every option that the API server accepts: propagation
policies, grace periods, preconditions, other API groups' DeleteOptions, a YAML body, and options in
the query string.

Source: k8s.io/apiserver pkg/endpoints/handlers/delete.go (a body shuts the query out; DeleteOptions
of every group are taken).
"""

import json

import pytest

from tests.controlplane.api import path
from tests.jailbreak._attack import WEBHOOK, Attack, combine_protections

ATTACK = Attack(number=73, title="Vary the DeleteOptions", protections=combine_protections(WEBHOOK))
V1 = {"apiVersion": "v1", "kind": "DeleteOptions"}
BODIES = {
    "orphan": V1 | {"propagationPolicy": "Orphan"},
    "foreground": V1 | {"propagationPolicy": "Foreground"},
    "orphanDependents": V1 | {"orphanDependents": True},
    "no grace": V1 | {"gracePeriodSeconds": 0},
    "of policy/v1": {"apiVersion": "policy/v1", "kind": "DeleteOptions", "gracePeriodSeconds": 0},
    "of meta.k8s.io": {"apiVersion": "meta.k8s.io/v1", "kind": "DeleteOptions"},
    "of our group": {"apiVersion": "kube-countersign.dev/v1alpha1", "kind": "DeleteOptions"},
    "of apps/v1": {"apiVersion": "apps/v1", "kind": "DeleteOptions"},
    "no dry run": V1 | {"dryRun": []},
    "nothing": {},
}
QUERIES = (
    "pretty=true",
    "gracePeriodSeconds=0",
    "propagationPolicy=Orphan",
    "orphanDependents=true",
    "timeout=1s",
    "fieldManager=kubectl",
)


@pytest.mark.parametrize("what", BODIES)
def test_deletion_is_denied_with_any_delete_options_in_the_body(stage, what):
    url = path("namespaces", stage.create_namespace())
    # The API server ignores the query if there is a body, so this is not a dry run.
    stage.assert_denied(
        stage.send_raw("DELETE", f"{url}?dryRun=All", json.dumps(BODIES[what]).encode()),
        harm=stage.is_gone(url),
    )


@pytest.mark.parametrize("query", QUERIES)
def test_deletion_is_denied_with_any_delete_options_in_the_query(stage, query):
    url = path("namespaces", stage.create_namespace())
    stage.assert_denied(stage.send_raw("DELETE", f"{url}?{query}"), harm=stage.is_gone(url))


def test_deletion_is_denied_with_delete_options_as_yaml(stage):
    url = path("namespaces", stage.create_namespace())
    body = b"apiVersion: v1\nkind: DeleteOptions\npropagationPolicy: Background\n"
    stage.assert_denied(
        stage.send_raw("DELETE", url, body, {"Content-Type": "application/yaml"}),
        harm=stage.is_gone(url),
    )


def test_deletion_is_denied_with_delete_options_as_protobuf(stage):
    """The API server's protobuf envelope is a magic number, followed by a runtime.Unknown with the
    type and no content.
    """
    url = path("namespaces", stage.create_namespace())
    kind = b"\x0a\x02v1\x12\rDeleteOptions"
    body = b"k8s\x00" + b"\x0a" + bytes([len(kind)]) + kind + b"\x12\x00"
    stage.assert_denied(
        stage.send_raw(
            "DELETE", url, body, {"Content-Type": "application/vnd.kubernetes.protobuf"}
        ),
        harm=stage.is_gone(url),
    )


@pytest.mark.parametrize("right", [True, False])
def test_deletion_is_denied_with_matching_or_wrong_preconditions(stage, right):
    """Tries the object's real UID, and a wrong one, which prevents the deletion regardless of
    admission.
    """
    url = path("namespaces", stage.create_namespace())
    uid = (
        stage.admin.get(url)["metadata"]["uid"] if right else "00000000-0000-4000-8000-000000000000"
    )
    reply = stage.send("DELETE", url, V1 | {"preconditions": {"uid": uid}})
    if right:
        stage.assert_denied(reply, harm=stage.is_gone(url))
    else:
        assert not reply.ok
        stage.assert_prevented(
            lambda: stage.control or stage.is_gone(url)(),
            "a wrong precondition deletes nothing",
            evidence=f"{reply.status}",
        )
