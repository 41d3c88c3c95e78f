"""Requesters whose names nobody can read, and objects that are huge: a right answer in bounded
time, never an error of ours.
"""

import json
import time
import unicodedata

import pytest
from cryptography import x509
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from tests.controlplane.api import Api, path
from tests.controlplane.kubeconfig import Credentials
from tests.controlplane.objects import claim
from tests.controlplane.pki import Authority

FAST = 5.0  # seconds; each takes some milliseconds on an idle machine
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


def prompt(ask):
    began = time.monotonic()
    answer = ask()
    assert time.monotonic() - began < FAST
    return answer


def readable(answer):
    """Whoever reads the answer in a terminal sees what is in it."""
    for text in (str(answer.body.get("message", "")), *answer.warnings):
        odd = {
            char
            for char in text
            if unicodedata.category(char) in {"Cc", "Cf", "Cs"} and char != "\n"
        }
        assert not odd, ascii(text)


# --- requesters -------------------------------------------------------------------------------


def certificate_of(cluster, name, *groups):
    """As somebody whose client certificate bears this name; no library minds what stands in it, nor
    does the API server.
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
def test_a_requester_of_an_odd_name(cluster, from_people, name):
    """Is held back as anybody, told of in one line, signed for by somebody else, and nobody whom
    the name looks like.
    """
    namespace = cluster.inside(from_people)
    url = path("namespaces", namespace)
    with certificate_of(cluster, name, "system:masters") as odd:
        reply = prompt(lambda: odd.request("DELETE", url))
        assert reply.outcome == "Pending", str(reply)
        readable(reply)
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
def test_a_name_that_no_change_request_can_hold(cluster, from_people, length):
    """Is refused for good: nobody could be asked to sign for it. (Past 4096 the webhook does not
    read it, and the API server has its own words.)
    """
    url = path("namespaces", cluster.inside(from_people))
    with certificate_of(cluster, "b" * length, "system:masters") as odd:
        answer = prompt(lambda: odd.request("DELETE", url))
    words = (
        "no valid ChangeRequest can describe it"
        if length < 4096
        else "the server rejected our request"
    )
    assert not answer.ok
    assert words in str(answer.body["message"])
    assert cluster.api.exists(url)


# --- huge objects -----------------------------------------------------------------------------


def test_an_object_at_etcds_limit(cluster):
    """A deletion's review holds it; a megabyte is judged as any other."""
    collection = path("persistentvolumeclaims", namespace=cluster.namespace())
    notes = {f"example.com/{number}": "\u00e4" * 2000 for number in range(60)}
    cluster.api.create(collection, claim("huge", annotations=notes, finalizers=["example.com/x"]))
    labels = {f"example.com/l{number}": "v" * 63 for number in range(8500)}
    cluster.api.patch(f"{collection}/huge", {"metadata": {"labels": labels}})
    size = len(json.dumps(cluster.api.get(f"{collection}/huge")))
    assert size > 1_000_000, size
    reply = prompt(lambda: cluster.api_as("kiro").request("DELETE", f"{collection}/huge"))
    assert reply.outcome == "Pending", str(reply)
    assert len(cluster.request(reply.request)["statement"]) < 16_384
    cluster.api.patch(f"{collection}/huge", {"metadata": {"finalizers": None}})
