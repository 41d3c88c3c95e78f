"""Requesters with unprintable names, and huge objects, get a correct answer and never an internal
error. A slow answer would be a wrong one, since the webhook denies a request at its deadline.
"""

import json
import unicodedata

import pytest
from cryptography import x509
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from tests.controlplane.api import Api, path
from tests.controlplane.kubeconfig import Credentials
from tests.controlplane.objects import claim
from tests.controlplane.pki import Authority

NAMES = {
    "a newline": "bob\nstatement: x",
    "an escape sequence": "bob\x1b[2K\x1b[1G",
    "from right to left": "\u202ebob",
    "Cyrillic": "b\u043eb",
    "quotes": "\"'`$(x)${x}{{x}}",
    "1024 characters": "b" * 1024,
}
BY_CERTIFICATE = pytest.mark.local_only(
    reason="signs client certificates with the cluster's own authority"
)


def assert_printable(answer):
    """Asserts that the answer contains no characters that a terminal would hide or interpret."""
    for text in (str(answer.body.get("message", "")), *answer.warnings):
        odd = {
            char
            for char in text
            if unicodedata.category(char) in {"Cc", "Cf", "Cs"} and char != "\n"
        }
        assert not odd, ascii(text)


# --- requesters -------------------------------------------------------------------------------


def connect_with_certificate(cluster, name, *groups):
    """Returns a client whose certificate has this name. Neither the libraries nor the API server
    validate the name's characters.
    """
    authority = Authority.load(cluster.paths.pki / "ca.crt", cluster.paths.pki / "ca.key")
    parts = [
        x509.NameAttribute(NameOID.ORGANIZATION_NAME, group, _validate=False) for group in groups
    ]
    subject = x509.Name([*parts, x509.NameAttribute(NameOID.COMMON_NAME, name, _validate=False)])
    pair = authority._issue(subject, [], [ExtendedKeyUsageOID.CLIENT_AUTH])
    server = cluster._backend.server
    return Api(Credentials(server, "odd", pair=pair))


@pytest.fixture(scope="module")
def from_people(cluster):
    with cluster.protected("odd", protect_from="People", required=1) as environment:
        yield environment


@BY_CERTIFICATE
@pytest.mark.filterwarnings("ignore:Attribute's length must be:UserWarning")
@pytest.mark.parametrize("name", NAMES.values(), ids=NAMES)
def test_requester_with_an_unusual_username_goes_through_normal_approval(
    cluster, from_people, name
):
    """The requester needs approval like anybody else, is described on one line, and is not confused
    with a user of a similar name.
    """
    namespace = cluster.inside(from_people)
    url = path("namespaces", namespace)
    with connect_with_certificate(cluster, name, "system:masters") as odd:
        reply = odd.request("DELETE", url)
        assert reply.outcome == "Pending", str(reply)
        assert_printable(reply)
        request = cluster.api.get(path("changerequests", reply.request))
        assert request["spec"]["requester"]["username"] == name
        assert request["spec"]["required"] == 2, (
            "nobody who is registered, whoever it reads like: one signature more"
        )
        statement = str(request["spec"]["statement"])
        lines = statement.splitlines()
        assert statement.isascii()
        assert len([line for line in lines if line.startswith("requester.username: ")]) == 1
        assert all(line == lines[0] or ": " in line for line in lines), (
            "no line but those of fields"
        )
        assert cluster.decisions_about(namespace)[-1]["user"] == name
        cluster.approve(reply.request, "bob", "carol")
        assert odd.request("DELETE", url).ok


@BY_CERTIFICATE
@pytest.mark.filterwarnings("ignore:Attribute's length must be:UserWarning")
@pytest.mark.parametrize("length", [1025, 5000])
def test_username_too_long_for_a_change_request_is_denied(cluster, from_people, length):
    """The denial is final, because no ChangeRequest can be created for approval. Above 4096
    characters the webhook does not parse the name, and the API server returns its own message.
    """
    url = path("namespaces", cluster.inside(from_people))
    with connect_with_certificate(cluster, "b" * length, "system:masters") as odd:
        answer = odd.request("DELETE", url)
    words = (
        "no valid ChangeRequest can describe it"
        if length < 4096
        else "the server rejected our request"
    )
    assert not answer.ok
    assert words in str(answer.body["message"])
    assert cluster.api.exists(url)


# --- huge objects -----------------------------------------------------------------------------


def test_deleting_an_object_at_the_etcd_size_limit_requires_approval(cluster):
    """The AdmissionReview of a deletion contains the whole object. An object of a megabyte is
    evaluated like any other.
    """
    collection = path("persistentvolumeclaims", namespace=cluster.namespace())
    notes = {f"example.com/{number}": "\u00e4" * 2000 for number in range(60)}
    cluster.api.create(collection, claim("huge", annotations=notes, finalizers=["example.com/x"]))
    labels = {f"example.com/l{number}": "v" * 63 for number in range(8500)}
    cluster.api.patch(f"{collection}/huge", {"metadata": {"labels": labels}})
    size = len(json.dumps(cluster.api.get(f"{collection}/huge")))
    assert size > 1_000_000, size
    reply = cluster.api_as("kiro").request("DELETE", f"{collection}/huge")
    assert reply.outcome == "Pending", str(reply)
    assert len(cluster.request(reply.request)["statement"]) < 16_384
    cluster.api.patch(f"{collection}/huge", {"metadata": {"finalizers": None}})
