"""With client certificates enabled, only the API server may send reviews. The kubelet and
Prometheus use other paths, without a certificate.
"""

import ssl
from datetime import timedelta

import pytest
from cryptography.x509.oid import ExtendedKeyUsageOID

from tests.support.pems import FakeCertificateAuthority, generate_ec_key
from tests.support.webhook import build_admission_review, run_webhook_server

AUTHORITY = FakeCertificateAuthority()
NAME = "kube-apiserver-webhook-client"


@pytest.fixture(scope="module")
def guarded():
    with run_webhook_server(
        client_authorities=AUTHORITY.pem.decode(), callers=frozenset({NAME, "other"})
    ) as started:
        yield started


def post_with_certificate(guarded, folder, shown, version=ssl.TLSVersion.TLSv1_3):
    (folder / "client.pem").write_bytes(shown.key + shown.chain)
    context = guarded.build_client_tls_context()
    context.maximum_version = version
    context.load_cert_chain(folder / "client.pem")
    return guarded.send_http_request("POST", "/validate", build_admission_review(), context)


@pytest.mark.parametrize("version", [ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3])
def test_allowed_client_certificate_is_accepted(guarded, tmp_path, version):
    """This also holds after the serving certificate is renewed, which uses a new SSL context."""
    for name in (NAME, "other"):
        assert (
            post_with_certificate(
                guarded, tmp_path, AUTHORITY.issue(generate_ec_key(), names=(name,)), version
            )[0]
            == 200
        )
        guarded.install_certificate(guarded.authority.issue(generate_ec_key()))


@pytest.mark.parametrize("names", [("kubelet",), (NAME.upper(),), (NAME, NAME), (NAME, "x"), ()])
def test_certificate_with_another_name_from_the_same_ca_gets_a_403(guarded, tmp_path, names):
    status, body = post_with_certificate(
        guarded, tmp_path, AUTHORITY.issue(generate_ec_key(), names=names)
    )
    assert status == 403
    assert ("this connection shows the certificate of" in body) == (len(names) == 1)


@pytest.mark.parametrize(
    ("authority", "options"),
    [
        pytest.param(FakeCertificateAuthority(), {}, id="of another authority"),
        pytest.param(AUTHORITY, {"ends_in": -timedelta(seconds=5)}, id="expired"),
        pytest.param(AUTHORITY, {"usage": ExtendedKeyUsageOID.SERVER_AUTH}, id="for servers"),
    ],
)
def test_invalid_client_certificate_closes_the_connection(guarded, tmp_path, authority, options):
    pair = authority.issue(generate_ec_key(), names=(NAME,), **options)
    with pytest.raises((ssl.SSLError, ConnectionError)):
        post_with_certificate(guarded, tmp_path, pair)


def test_only_probes_and_metrics_are_served_without_a_client_certificate(guarded):
    status, body = guarded.send_http_request("POST", "/validate", build_admission_review())
    assert status == 403
    assert body.startswith(
        "Countersign only accepts reviews from the API server, and this connection shows no client certificate ("
    )
    assert [
        guarded.send_http_request("GET", path)[0] for path in ("/livez", "/readyz", "/metrics")
    ] == [
        200,
        200,
        200,
    ]
    assert (
        'countersign_webhook_unreadable_total{code="403"}'
        in guarded.send_http_request("GET", "/metrics")[1]
    )
