"""`cloud` trusts the CAs that the AWS CLI trusts. The token service is a mock on loopback."""

import ssl
import threading
from datetime import UTC, datetime, timedelta
from http.server import BaseHTTPRequestHandler, HTTPServer
from ipaddress import ip_address
from types import SimpleNamespace

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from countersign.features.cloud.aws import verify_aws_session
from countersign.kube.errors import CountersignError
from tests.support.cloud import ROLE

ACCOUNT = SimpleNamespace(session=timedelta(hours=1), unsigned=True)
PEM = serialization.Encoding.PEM


class TokenService(BaseHTTPRequestHandler):
    def do_POST(self):
        self.rfile.read(int(self.headers["Content-Length"]))
        self.send_response(200)
        self.end_headers()
        self.wfile.write(b"<R><AssumedRoleUser><Arn>arn:session</Arn></AssumedRoleUser></R>")


def issue(name, key, ca_key, extension):
    """Like many company proxies, it marks no extension as critical, and omits key identifiers."""
    now = datetime.now(UTC)
    builder = x509.CertificateBuilder(
        issuer_name=x509.Name.from_rfc4514_string("CN=proxy"),
        subject_name=x509.Name.from_rfc4514_string(f"CN={name}"),
        public_key=key.public_key(),
        serial_number=x509.random_serial_number(),
        not_valid_before=now - timedelta(days=1),
        not_valid_after=now + timedelta(days=1),
    )
    certificate = builder.add_extension(extension, critical=False).sign(ca_key, hashes.SHA256())
    return certificate.public_bytes(PEM)


def create_ca(file):
    key = ec.generate_private_key(ec.SECP256R1())
    file.write_bytes(issue("proxy", key, key, x509.BasicConstraints(ca=True, path_length=None)))
    return key


@pytest.fixture
def environment(tmp_path):
    ca_key = create_ca(tmp_path / "ca.pem")
    key = ec.generate_private_key(ec.SECP256R1())
    address = x509.SubjectAlternativeName([x509.IPAddress(ip_address("127.0.0.1"))])
    private = key.private_bytes(
        PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    )
    (tmp_path / "sts.pem").write_bytes(issue("sts", key, ca_key, address) + private)
    (tmp_path / "token").write_text("token")
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(tmp_path / "sts.pem")
    with HTTPServer(("127.0.0.1", 0), TokenService) as server:
        server.socket = tls.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield {
            "AWS_ENDPOINT_URL_STS": f"https://127.0.0.1:{server.server_port}",
            "AWS_CA_BUNDLE": str(tmp_path / "ca.pem"),
            "AWS_ROLE_ARN": ROLE,
            "AWS_ROLE_SESSION_NAME": "test",
            "AWS_WEB_IDENTITY_TOKEN_FILE": str(tmp_path / "token"),
        }
        server.shutdown()


def test_company_proxys_ca_is_accepted(environment):
    assert verify_aws_session(ACCOUNT, environment) == "arn:session"


def test_ca_that_is_not_in_the_bundle_is_rejected(environment, tmp_path):
    create_ca(tmp_path / "ca.pem")
    with pytest.raises(CountersignError, match="CERTIFICATE_VERIFY_FAILED"):
        verify_aws_session(ACCOUNT, environment)
