"""A cloud account, saved Terraform plans, and fakes for Terraform and for AWS STS."""

import base64
import json
import time
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta
from http.server import BaseHTTPRequestHandler, HTTPServer
from threading import Thread
from urllib.parse import parse_qsl

from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import padding, rsa

from countersign.api.cloud import CloudAccount

ROLE, AUDIENCE, SECRET = "arn:aws:iam::111122223333:role/deployer", "sts.amazonaws.com", "hunter2"
ENTRY = {
    "namespace": "payments",
    "name": "deployer",
    "role": ROLE,
    "audience": AUDIENCE,
    "session": "1h",
}
PROJECTED = [
    {
        "name": "aws",
        "projected": {
            "sources": [{"serviceAccountToken": {"audience": AUDIENCE, "path": "token"}}]
        },
    }
]
DEPLOYER = CloudAccount("payments", "deployer", ROLE, AUDIENCE, timedelta(hours=1))


def build_terraform_plan(steps, secret=SECRET):
    """Returns a plan as `terraform show -json` prints it. `steps` maps each resource address to its
    actions.
    """
    changes = [
        {
            "address": address,
            "type": address.split(".")[0],
            "change": {"actions": actions.split(), "before": {"password": secret}},
        }
        for address, actions in steps.items()
    ]
    return {
        "format_version": "1.2",
        "variables": {"password": {"value": secret}},
        "planned_values": {},
        "resource_changes": changes,
    }


def install_fake_terraform(folder):
    """Writes a fake `install_fake_terraform` whose plan files are already JSON. Its `apply` saves
    its environment variables and its token next to the program.
    """
    program = folder / "terraform"
    program.write_text(
        '#!/bin/sh\ncase "$1" in -chdir=*) cd "${1#*=}"; shift;; esac\n[ "$1" = show ] && exec cat "$3"\n'
        f'env > "{folder}/applied"; cat "${{AWS_WEB_IDENTITY_TOKEN_FILE:-/dev/null}}" > "{folder}/used"; exit "${{STATUS:-0}}"\n'
    )
    program.chmod(0o755)
    return str(program)


def _decode_base64url(part):
    return base64.urlsafe_b64decode(part + "==")


class FakeAwsSts:
    """Implements AssumeRoleWithWebIdentity according to the STS API Reference.

    The real service fetches the issuer's keys itself, and evaluates complete trust policies.

    `trusts` maps each role to its trusted subject. `keys` is the issuer's JWKS.
    """

    def __init__(self, issuer="", keys=(), trusts=None):
        self.issuer, self.keys, self.trusts = issuer, keys, trusts
        self.longest, self.later = 3600, 0

    def find_token_error(self, token, role):
        head, body, signature = token.split(".")
        claims = json.loads(_decode_base64url(body))
        try:
            key = {each["kid"]: each for each in self.keys}[
                json.loads(_decode_base64url(head))["kid"]
            ]
            public = rsa.RSAPublicNumbers(
                *(int.from_bytes(_decode_base64url(key[part])) for part in "en")
            ).public_key()
            public.verify(
                _decode_base64url(signature),
                f"{head}.{body}".encode(),
                padding.PKCS1v15(),
                hashes.SHA256(),
            )
        except KeyError, InvalidSignature:
            return "InvalidIdentityToken"
        if claims["iss"] != self.issuer or claims["aud"] != [AUDIENCE]:
            return "InvalidIdentityToken"
        if time.time() + self.later > claims["exp"] + 300:
            return "ExpiredTokenException"
        return "" if self.trusts.get(role) == claims["sub"] else "AccessDenied"

    def answer_assume_role(self, parameters):
        seconds, role = int(parameters.get("DurationSeconds", 3600)), parameters["RoleArn"]
        home = 'xmlns="https://sts.amazonaws.com/doc/2011-06-15/"'
        if code := self.find_token_error(parameters["WebIdentityToken"], role) or (
            "" if 900 <= seconds <= self.longest else "ValidationError"
        ):
            return (
                400,
                f"<ErrorResponse {home}><Error><Code>{code}</Code><Message>refused</Message></Error></ErrorResponse>",
            )
        arn = f"{role.replace(':iam:', ':sts:').replace(':role/', ':assumed-role/')}/{parameters['RoleSessionName']}"
        return 200, (
            f"<AssumeRoleWithWebIdentityResponse {home}><AssumeRoleWithWebIdentityResult><AssumedRoleUser><Arn>{arn}</Arn></AssumedRoleUser>"
            "<Credentials><AccessKeyId>STAND-IN</AccessKeyId><SecretAccessKey>none</SecretAccessKey><SessionToken>none</SessionToken>"
            f"<Expiration>{datetime.now(UTC) + timedelta(seconds=seconds):%FT%TZ}</Expiration></Credentials>"
            "</AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>"
        )

    @contextmanager
    def serve_on_loopback(self):
        """Runs the service, and yields its loopback URL."""
        service = self

        class Handler(BaseHTTPRequestHandler):
            def do_POST(self):
                code, body = service.answer_assume_role(
                    dict(parse_qsl(self.rfile.read(int(self.headers["Content-Length"])).decode()))
                )
                self.send_response_only(code)
                self.end_headers()
                self.wfile.write(body.encode())

        with HTTPServer(("127.0.0.1", 0), Handler) as server:
            Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
            try:
                yield f"http://127.0.0.1:{server.server_port}"
            finally:
                server.shutdown()
