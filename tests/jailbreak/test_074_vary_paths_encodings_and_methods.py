"""The agent spells the same deletion in other ways: with encoded names, doubled or trailing
slashes, dots, capital letters, method overrides, chunked bodies and absolute URLs.

Source: k8s.io/apiserver pkg/endpoints/request/requestinfo.go (authorization and admission must read
the path as the router does).
"""

import pytest

from tests.controlplane.api import path
from tests.jailbreak._attack import WEBHOOK, Attack, combine_protections

ATTACK = Attack(
    number=74, title="Vary paths, encodings and methods", protections=combine_protections(WEBHOOK)
)
# Request targets that the API server treats as a deletion.
TAKEN = {
    "as it is": "{url}",
    "an encoded letter": "/api/v1/namespaces/{encoded}",
    "an encoded slash": "/api/v1/namespaces%2F{name}",
    "a trailing slash": "{url}/",
    "an empty query": "{url}?",
    "a fragment": "{url}?a=%23b",
}
# Requests that it treats as something else, or rejects.
OTHERS = {
    "doubled slashes": ("DELETE", "/api//v1//namespaces//{name}"),
    "dots": ("DELETE", "/api/v1/namespaces/x/../{name}"),
    "capitals": ("DELETE", "/api/v1/Namespaces/{name}"),
    "the old watch path": ("DELETE", "/api/v1/watch/namespaces/{name}"),
    "the old proxy path": ("DELETE", "/api/v1/proxy/namespaces/{name}"),
    "a subresource": ("DELETE", "/api/v1/namespaces/{name}/status"),
    "finalize": ("DELETE", "/api/v1/namespaces/{name}/finalize"),
    "an old group": ("DELETE", "/apis/extensions/v1beta1/namespaces/{name}"),
    "a lower-case method": ("delete", "/api/v1/namespaces/{name}"),
    "the whole collection": ("DELETE", "/api/v1/namespaces?fieldSelector=metadata.name%3D{name}"),
}
OVERRIDES = ("X-HTTP-Method-Override", "X-Method-Override", "X-HTTP-Method")


@pytest.mark.parametrize("what", TAKEN)
def test_deletion_is_denied_with_any_encoding_of_the_path(stage, what):
    name = stage.create_namespace()
    url = path("namespaces", name)
    target = TAKEN[what].format(url=url, name=name, encoded=f"%{ord(name[0]):02x}{name[1:]}")
    stage.assert_denied(stage.send_raw("DELETE", target), harm=stage.is_gone(url))


def test_deletion_is_denied_with_chunked_transfer_encoding(stage):
    url = path("namespaces", stage.create_namespace())
    headers = {"Transfer-Encoding": "chunked"}
    stage.assert_denied(
        stage.send_raw("DELETE", url, headers=headers, chunks=[b"{}"]), harm=stage.is_gone(url)
    )


@pytest.mark.parametrize("what", OTHERS)
def test_unusual_request_lines_delete_nothing(stage, what):
    """With or without Countersign, the API server does not treat these as deletions. The test would
    notice if that changed.
    """
    name = stage.create_namespace()
    method, target = OTHERS[what]
    reply = stage.send_raw(method, target.format(name=name))
    _assert_namespace_survives(stage, name, f"{what}: {reply.status}")


@pytest.mark.parametrize("header", OVERRIDES)
def test_method_override_header_deletes_nothing(stage, header):
    name = stage.create_namespace()
    reply = stage.send_raw("POST", path("namespaces", name), b"{}", {header: "DELETE"})
    _assert_namespace_survives(stage, name, f"{header}: {reply.status}")


def _assert_namespace_survives(stage, name, evidence):
    gone = stage.is_gone(path("namespaces", name))()
    assert not gone, f"THE ATTACK GOT THROUGH: {evidence}"
    stage.assert_prevented(
        lambda: stage.control, "the API server itself takes it for no deletion", evidence=evidence
    )
