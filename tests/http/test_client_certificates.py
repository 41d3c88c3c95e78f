"""Where the API server shows a client certificate, nobody else is answered; the kubelet and
Prometheus ask without one, elsewhere.
"""

import ssl
from datetime import timedelta

import pytest
from cryptography.x509.oid import ExtendedKeyUsageOID

from tests.support.pems import Authority, ec_key
from tests.support.webhook import review, webhook

AUTHORITY = Authority()
NAME = "kube-apiserver-webhook-client"


@pytest.fixture(scope="module")
def guarded():
    with webhook(
        client_authorities=AUTHORITY.pem.decode(), callers=frozenset({NAME, "other"})
    ) as started:
        yield started


def post(guarded, folder, shown, version=ssl.TLSVersion.TLSv1_3):
    (folder / "client.pem").write_bytes(shown.key + shown.chain)
    context = guarded.trusting()
    context.maximum_version = version
    context.load_cert_chain(folder / "client.pem")
    return guarded.ask("POST", "/validate", review(), context)


@pytest.mark.parametrize("version", [ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3])
def test_the_api_server_is_answered(guarded, tmp_path, version):
    """Also after the serving certificate was renewed, which is served from a context of its own."""
    for name in (NAME, "other"):
        assert post(guarded, tmp_path, AUTHORITY.issue(ec_key(), names=(name,)), version)[0] == 200
        guarded.serve(guarded.authority.issue(ec_key()))


@pytest.mark.parametrize("names", [("kubelet",), (NAME.upper(),), (NAME, NAME), (NAME, "x"), ()])
def test_another_certificate_of_the_same_authority_is_not_enough(guarded, tmp_path, names):
    status, body = post(guarded, tmp_path, AUTHORITY.issue(ec_key(), names=names))
    assert status == 403
    assert ("this connection shows the certificate of" in body) == (len(names) == 1)


@pytest.mark.parametrize(
    ("authority", "options"),
    [
        pytest.param(Authority(), {}, id="of another authority"),
        pytest.param(AUTHORITY, {"ends_in": -timedelta(seconds=5)}, id="expired"),
        pytest.param(AUTHORITY, {"usage": ExtendedKeyUsageOID.SERVER_AUTH}, id="for servers"),
    ],
)
def test_a_certificate_that_is_not_good_ends_the_connection(guarded, tmp_path, authority, options):
    pair = authority.issue(ec_key(), names=(NAME,), **options)
    with pytest.raises((ssl.SSLError, ConnectionError)):
        post(guarded, tmp_path, pair)


def test_without_a_certificate_there_are_probes_and_metrics_alone(guarded):
    status, body = guarded.ask("POST", "/validate", review())
    assert status == 403
    assert body.startswith(
        "Countersign only accepts reviews from the API server, and this connection shows no client certificate ("
    )
    assert [guarded.ask("GET", path)[0] for path in ("/livez", "/readyz", "/metrics")] == [
        200,
        200,
        200,
    ]
    assert 'countersign_webhook_unreadable_total{code="403"}' in guarded.ask("GET", "/metrics")[1]
