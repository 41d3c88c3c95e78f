"""Which certificate an API server would accept: each row held against a real TLS client (OpenSSL)
that trusts the same authorities.
"""

import base64
import re
import ssl
from datetime import UTC, datetime, timedelta
from ipaddress import ip_address

import pytest
from cryptography import x509
from cryptography.hazmat.primitives.asymmetric import ec, rsa
from cryptography.x509.oid import ExtendedKeyUsageOID as Usage
from hypothesis import given, settings
from hypothesis import strategies as st

from countersign.certificates.serving import _context
from countersign.certificates.validity import Pair, UnusableError, issued, verified
from tests.support.rotation import NAME, handshake

NOW = datetime.now(UTC).replace(microsecond=0)  # OpenSSL goes by the real time
DAY = timedelta(days=1)
DNS = x509.DNSName


def make(by, *extensions, key=None, now=NOW):
    return issued(
        "webhook", key or ec.generate_private_key(ec.SECP256R1()), by, now, DAY, *extensions
    )


def authority(by=None, *, now=NOW):
    return make(by, x509.BasicConstraints(ca=True, path_length=None), now=now)


def leaf(by, *names, usage=Usage.SERVER_AUTH, **about):
    extensions = x509.SubjectAlternativeName(names or [DNS(NAME)]), x509.ExtendedKeyUsage([usage])
    return make(by, *extensions, **about)


def through(given, between):
    return Pair(given.certificates + between.certificates, given.key, given.authorities)


ROOT, OTHER, ENDED = authority(), authority(), authority(now=NOW - 3 * DAY)  # all of one name
BETWEEN = authority(ROOT)
SELF_SIGNED, NO_AUTHORITY = leaf(None), make(ROOT)
GOOD = {
    "signed by the root": (leaf(ROOT), [ROOT]),
    "among other authorities of that name": (leaf(ROOT), [OTHER, ENDED, ROOT]),
    "through an intermediate": (through(leaf(BETWEEN), BETWEEN), [ROOT]),
    "an intermediate as the authority": (leaf(BETWEEN), [BETWEEN]),
    "its own authority": (SELF_SIGNED, [SELF_SIGNED]),
    "a wildcard": (leaf(ROOT, DNS("*.countersign.svc")), [ROOT]),
    "several names": (leaf(ROOT, DNS("a.example.com"), DNS(NAME)), [ROOT]),
    "without usage": (make(ROOT, x509.SubjectAlternativeName([DNS(NAME)])), [ROOT]),
    "RSA": (leaf(ROOT, key=rsa.generate_private_key(65537, 2048)), [ROOT]),
}
BAD = {
    "another name": (leaf(ROOT, DNS("shop.example.com")), [ROOT], "no matching subjectAltName"),
    "a wildcard one step too high": (
        leaf(ROOT, DNS("*.svc")),
        [ROOT],
        "no matching subjectAltName",
    ),
    "a common name alone": (make(ROOT), [ROOT], "no subjectAltName"),
    "expired": (leaf(ROOT, now=NOW - 2 * DAY), [ROOT], "not valid at validation time"),
    "not yet": (leaf(ROOT, now=NOW + 2 * DAY), [ROOT], "not valid at validation time"),
    "for clients": (leaf(ROOT, usage=Usage.CLIENT_AUTH), [ROOT], "it is not a server certificate"),
    "another authority": (leaf(ROOT), [OTHER], "signature does not match"),
    "without its intermediate": (leaf(BETWEEN), [ROOT], "signature does not match"),
    "signed by what is no authority": (leaf(NO_AUTHORITY), [NO_AUTHORITY], "basicConstraints"),
    "an authority that has ended": (leaf(ENDED), [ENDED], "not valid at validation time"),
    "nobody to trust": (leaf(ROOT), [], "empty store"),
}


def trusting(authorities):
    return [certificate for each in authorities for certificate in each.certificates]


def would_connect(given, authorities):
    """Whether OpenSSL's client does, to the webhook's own context; as Go, it takes an intermediate
    for an anchor.
    """
    client = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    client.hostname_checks_common_name = False
    client.verify_flags |= ssl.VerifyFlags.VERIFY_X509_PARTIAL_CHAIN
    for each in authorities:
        client.load_verify_locations(cadata=base64.b64decode(each.data["tls.crt"]).decode())
    try:
        handshake(client, _context(given, ""))
    except ssl.SSLError:
        return False
    return True


@pytest.mark.parametrize(("given", "authorities"), GOOD.values(), ids=GOOD)
def test_accepted(given, authorities):
    chain = verified(given, trusting(authorities), NAME, NOW)
    assert chain[0] == given.certificates[0]
    assert chain[-1] == authorities[-1].certificates[0]
    assert would_connect(given, authorities)


@pytest.mark.parametrize(("given", "authorities", "why"), BAD.values(), ids=BAD)
def test_refused(given, authorities, why):
    with pytest.raises(UnusableError, match=why):
        verified(given, trusting(authorities), NAME, NOW)
    assert not would_connect(given, authorities)


def test_an_address_is_called_by_its_address():
    by_address = leaf(ROOT, x509.IPAddress(ip_address("127.0.0.1")))
    assert verified(by_address, ROOT.certificates, "127.0.0.1", NOW)
    with pytest.raises(UnusableError):
        verified(leaf(ROOT, DNS("127.0.0.1")), ROOT.certificates, "127.0.0.1", NOW)


GIVEN = leaf(ROOT)


@pytest.mark.filterwarnings("ignore:Parsed a serial number which wasn't positive")
@settings(max_examples=200, deadline=None)
@given(st.sampled_from(["tls.crt", "tls.key", "ca.crt"]), st.integers(0, 600), st.integers(0, 255))
def test_a_spoilt_byte_never_breaks_the_operator(part, place, byte):
    """Either it is refused, or the byte did not matter: then OpenSSL accepts it too."""
    content = bytearray(base64.b64decode(GIVEN.data[part]))
    content[place % len(content)] = byte
    data = {**GIVEN.data, part: base64.b64encode(content).decode()}
    try:
        spoilt = Pair.of({"data": data})
        verified(spoilt, ROOT.certificates, NAME, NOW)
    except UnusableError:
        return
    assert would_connect(spoilt, [ROOT])


def test_what_is_missing_is_named():
    for part in GIVEN.data:
        with pytest.raises(UnusableError, match=re.escape(part)):
            Pair.of({"data": {**GIVEN.data, part: ""}})
    with pytest.raises(UnusableError, match=r"tls.key is not the key of tls.crt"):
        Pair.of({"data": {**GIVEN.data, "tls.key": ROOT.data["tls.key"]}})
