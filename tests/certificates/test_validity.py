"""Tests which certificates an API server would accept. Each case is compared with a real TLS client
(OpenSSL) that trusts the same CAs.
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

from countersign.certificates.serving import _build_tls_context
from countersign.certificates.validity import (
    TlsKeyPair,
    UnusableCertificateError,
    verify_certificate_chain,
)
from countersign.certificates.validity import issue_certificate as issued
from tests.support.rotation import NAME, perform_handshake

NOW = datetime.now(UTC).replace(microsecond=0)  # OpenSSL uses the real time.
DAY = timedelta(days=1)
DNS = x509.DNSName


def issue_certificate(by, *extensions, key=None, now=NOW):
    return issued(
        "webhook", key or ec.generate_private_key(ec.SECP256R1()), by, now, DAY, *extensions
    )


def issue_ca(by=None, *, now=NOW):
    return issue_certificate(by, x509.BasicConstraints(ca=True, path_length=None), now=now)


def issue_leaf(by, *names, usage=Usage.SERVER_AUTH, **about):
    extensions = x509.SubjectAlternativeName(names or [DNS(NAME)]), x509.ExtendedKeyUsage([usage])
    return issue_certificate(by, *extensions, **about)


def append_intermediate(given, between):
    return TlsKeyPair(given.certificates + between.certificates, given.key, given.authorities)


# All three CAs have the same name.
ROOT, OTHER, ENDED = issue_ca(), issue_ca(), issue_ca(now=NOW - 3 * DAY)
BETWEEN = issue_ca(ROOT)
SELF_SIGNED, NO_AUTHORITY = issue_leaf(None), issue_certificate(ROOT)
GOOD = {
    "signed by the root": (issue_leaf(ROOT), [ROOT]),
    "among other authorities of that name": (issue_leaf(ROOT), [OTHER, ENDED, ROOT]),
    "through an intermediate": (append_intermediate(issue_leaf(BETWEEN), BETWEEN), [ROOT]),
    "an intermediate as the authority": (issue_leaf(BETWEEN), [BETWEEN]),
    "its own authority": (SELF_SIGNED, [SELF_SIGNED]),
    "a wildcard": (issue_leaf(ROOT, DNS("*.countersign.svc")), [ROOT]),
    "several names": (issue_leaf(ROOT, DNS("a.example.com"), DNS(NAME)), [ROOT]),
    "without usage": (issue_certificate(ROOT, x509.SubjectAlternativeName([DNS(NAME)])), [ROOT]),
    "RSA": (issue_leaf(ROOT, key=rsa.generate_private_key(65537, 2048)), [ROOT]),
}
BAD = {
    "another name": (
        issue_leaf(ROOT, DNS("shop.example.com")),
        [ROOT],
        "no matching subjectAltName",
    ),
    "a wildcard one step too high": (
        issue_leaf(ROOT, DNS("*.svc")),
        [ROOT],
        "no matching subjectAltName",
    ),
    "a common name alone": (issue_certificate(ROOT), [ROOT], "no subjectAltName"),
    "expired": (issue_leaf(ROOT, now=NOW - 2 * DAY), [ROOT], "not valid at validation time"),
    "not yet": (issue_leaf(ROOT, now=NOW + 2 * DAY), [ROOT], "not valid at validation time"),
    "for clients": (
        issue_leaf(ROOT, usage=Usage.CLIENT_AUTH),
        [ROOT],
        "it is not a server certificate",
    ),
    "another authority": (issue_leaf(ROOT), [OTHER], "signature does not match"),
    "without its intermediate": (issue_leaf(BETWEEN), [ROOT], "signature does not match"),
    "signed by what is no authority": (
        issue_leaf(NO_AUTHORITY),
        [NO_AUTHORITY],
        "basicConstraints",
    ),
    "an authority that has ended": (issue_leaf(ENDED), [ENDED], "not valid at validation time"),
    "nobody to trust": (issue_leaf(ROOT), [], "empty store"),
}


def build_trust_store(authorities):
    return [certificate for each in authorities for certificate in each.certificates]


def can_openssl_connect(given, authorities):
    """Returns whether an OpenSSL client connects to the webhook's own TLS context. Like Go, it
    accepts an intermediate CA as a trust anchor.
    """
    client = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    client.hostname_checks_common_name = False
    client.verify_flags |= ssl.VerifyFlags.VERIFY_X509_PARTIAL_CHAIN
    for each in authorities:
        client.load_verify_locations(cadata=base64.b64decode(each.data["tls.crt"]).decode())
    try:
        perform_handshake(client, _build_tls_context(given, ""))
    except ssl.SSLError:
        return False
    return True


@pytest.mark.parametrize(("given", "authorities"), GOOD.values(), ids=GOOD)
def test_valid_certificate_is_accepted_by_both_our_validation_and_openssl(given, authorities):
    chain = verify_certificate_chain(given, build_trust_store(authorities), NAME, NOW)
    assert chain[0] == given.certificates[0]
    assert chain[-1] == authorities[-1].certificates[0]
    assert can_openssl_connect(given, authorities)


@pytest.mark.parametrize(("given", "authorities", "why"), BAD.values(), ids=BAD)
def test_invalid_certificate_is_rejected_by_both_our_validation_and_openssl(
    given, authorities, why
):
    with pytest.raises(UnusableCertificateError, match=why):
        verify_certificate_chain(given, build_trust_store(authorities), NAME, NOW)
    assert not can_openssl_connect(given, authorities)


def test_ip_address_must_match_an_ip_san_not_a_dns_san():
    by_address = issue_leaf(ROOT, x509.IPAddress(ip_address("127.0.0.1")))
    assert verify_certificate_chain(by_address, ROOT.certificates, "127.0.0.1", NOW)
    with pytest.raises(UnusableCertificateError):
        verify_certificate_chain(
            issue_leaf(ROOT, DNS("127.0.0.1")), ROOT.certificates, "127.0.0.1", NOW
        )


GIVEN = issue_leaf(ROOT)


@pytest.mark.filterwarnings("ignore:Parsed a serial number which wasn't positive")
@settings(max_examples=4 * settings().max_examples)
@given(st.sampled_from(["tls.crt", "tls.key", "ca.crt"]), st.integers(0, 600), st.integers(0, 255))
def test_corrupted_secret_byte_never_crashes_certificate_validation(part, place, byte):
    """Either validation rejects the certificate, or the byte did not matter and OpenSSL accepts it
    too.
    """
    content = bytearray(base64.b64decode(GIVEN.data[part]))
    content[place % len(content)] = byte
    data = {**GIVEN.data, part: base64.b64encode(content).decode()}
    try:
        spoilt = TlsKeyPair.from_secret({"data": data})
        verify_certificate_chain(spoilt, ROOT.certificates, NAME, NOW)
    except UnusableCertificateError:
        return
    assert can_openssl_connect(spoilt, [ROOT])


def test_error_names_the_missing_or_mismatched_secret_key():
    for part in GIVEN.data:
        with pytest.raises(UnusableCertificateError, match=re.escape(part)):
            TlsKeyPair.from_secret({"data": {**GIVEN.data, part: ""}})
    with pytest.raises(UnusableCertificateError, match=r"tls.key is not the key of tls.crt"):
        TlsKeyPair.from_secret({"data": {**GIVEN.data, "tls.key": ROOT.data["tls.key"]}})


def test_certificate_is_served_without_memfd_create_or_a_temporary_folder(monkeypatch, tmp_path):
    monkeypatch.delattr("os.memfd_create", raising=False)
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path / "absent"))

    assert can_openssl_connect(issue_leaf(ROOT), [ROOT])
