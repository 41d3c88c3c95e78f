"""Tests docs/agents/identify-by-group.md with a fake identity provider and the documented API server
configuration, which adds a group to agents' tokens.
"""

import base64
import json
import ssl
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest
import yaml
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import padding, rsa

from tests.controlplane import kubeconfig
from tests.controlplane.objects import unique_name
from tests.controlplane.pki import Authority
from tests.docs.pages import load_page
from tests.support.person import ShellUser

pytestmark = [
    pytest.mark.local_only(reason="the API server's own flags are changed"),
    pytest.mark.nightly(reason="an API server that is started anew, twice"),
]
USERNAME = "frank@example.com"


def encode_base64url(data):
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()


class FakeOidcIssuer:
    """Serves the parts of OpenID Connect that an API server needs, discovery and keys, on loopback."""

    def __init__(self, folder):
        self._key = rsa.generate_private_key(65537, 2048)
        pair = Authority.load_or_make(folder / "ca.crt", folder / "ca.key").server(
            ["localhost"], ["127.0.0.1"]
        )
        (folder / "server.pem").write_bytes(pair.key + pair.certificate)
        issuer = self

        class Handler(BaseHTTPRequestHandler):
            def do_GET(self):
                self.send_response(200)
                self.send_header("Content-Type", "application/json")
                self.end_headers()
                self.wfile.write(json.dumps(issuer.documents()[self.path]).encode())

            def log_message(self, *_):
                pass

        self.server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(folder / "server.pem")
        self.server.socket = context.wrap_socket(self.server.socket, server_side=True)
        self.url = f"https://127.0.0.1:{self.server.server_port}"
        threading.Thread(target=self.server.serve_forever, daemon=True).start()

    def documents(self):
        numbers = self._key.public_key().public_numbers()
        modulus, exponent = (
            encode_base64url(number.to_bytes((number.bit_length() + 7) // 8, "big"))
            for number in (numbers.n, numbers.e)
        )
        return {
            "/.well-known/openid-configuration": {
                "issuer": self.url,
                "jwks_uri": f"{self.url}/keys",
                "id_token_signing_alg_values_supported": ["RS256"],
                "response_types_supported": ["id_token"],
                "subject_types_supported": ["public"],
            },
            "/keys": {
                "keys": [
                    {
                        "kty": "RSA",
                        "alg": "RS256",
                        "use": "sig",
                        "kid": "k",
                        "n": modulus,
                        "e": exponent,
                    }
                ]
            },
        }

    def token(self, audience, **claims):
        now = int(time.time())
        body = {
            "iss": self.url,
            "sub": "1",
            "aud": audience,
            "iat": now,
            "exp": now + 3600,
            "email": USERNAME,
            **claims,
        }
        parts = ({"alg": "RS256", "kid": "k", "typ": "JWT"}, body)
        signed = ".".join(encode_base64url(json.dumps(part).encode()) for part in parts)
        return f"{signed}.{encode_base64url(self._key.sign(signed.encode(), padding.PKCS1v15(), hashes.SHA256()))}"


@pytest.fixture
def issuer(cluster, tmp_path):
    """An OIDC issuer that the API server trusts, configured as documented."""
    made = FakeOidcIssuer(tmp_path)
    [text] = [
        block.text
        for block in load_page("docs/agents/identify-by-group.md").blocks("")
        if "AuthenticationConfiguration" in block.text
    ]
    configuration = yaml.safe_load(text)
    configuration["jwt"][0]["issuer"] |= {
        "url": made.url,
        "certificateAuthority": (tmp_path / "ca.crt").read_text(),
    }
    (tmp_path / "authentication.json").write_text(json.dumps(configuration))
    flags = cluster.paths.state / "api-server-flags.json"
    flags.write_text(json.dumps({"authentication-config": str(tmp_path / "authentication.json")}))
    cluster.restart_api_server()
    yield made
    flags.unlink()
    cluster.restart_api_server()
    made.server.shutdown()
    made.server.server_close()


def test_oidc_tokens_for_the_agent_client_get_the_agent_group(cluster, issuer, tmp_path):
    name = unique_name("assisted")
    admin = ShellUser.at(cluster.paths, "admin", tmp_path / "admin")
    assert admin.run(f"kubectl countersign add agent {name} --group via-agent --yes").code == 0
    server = kubeconfig.load(cluster.paths.kubeconfig).server
    frank = ShellUser.at(cluster.paths, "admin", tmp_path / "frank")
    file = tmp_path / "frank.yaml"
    frank = ShellUser("frank", frank.folder, {**frank.environment, "KUBECONFIG": str(file)})

    def log_in(token):
        kubeconfig.save(file, kubeconfig.Credentials(server, "frank", token=token))

    for audience in ("kubernetes-agents", ["kubernetes", "kubernetes-agents"]):
        log_in(issuer.token(audience, groups=["developers"]))
        seen = json.loads(
            frank.run(
                f"kubectl countersign run {name} -- kubectl auth whoami -o json 2>/dev/null"
            ).text
        )["status"]["userInfo"]
        assert seen["username"] == USERNAME
        assert {"developers", "via-agent"} <= set(seen["groups"])
    for claims in ({"groups": ["developers"]}, {}):
        log_in(issuer.token("kubernetes", **claims))
        assert (
            "which does not match AgentIdentity"
            in frank.run(f"kubectl countersign run {name} -- echo started").text
        )
