"""A cloud account, saved plans, and stand-ins for Terraform and for AWS's token service."""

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


def saved_plan(steps, secret=SECRET):
    """As `terraform show -json` prints it. `steps`: the actions for each address."""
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


def terraform(folder):
    """Its plans are JSON already. `apply` leaves its environment and its token beside it."""
    program = folder / "terraform"
    program.write_text(
        '#!/bin/sh\ncase "$1" in -chdir=*) cd "${1#*=}"; shift;; esac\n[ "$1" = show ] && exec cat "$3"\n'
        f'env > "{folder}/applied"; cat "${{AWS_WEB_IDENTITY_TOKEN_FILE:-/dev/null}}" > "{folder}/used"; exit "${{STATUS:-0}}"\n'
    )
    program.chmod(0o755)
    return str(program)


def _decoded(part):
    return base64.urlsafe_b64decode(part + "==")


class TokenService:
    """AssumeRoleWithWebIdentity, after the STS API Reference.

    The real one fetches the issuer's keys itself, and knows whole trust policies.

    `trusts`: the subject for each role. `keys`: the issuer's JWKS.
    """

    def __init__(self, issuer="", keys=(), trusts=None):
        self.issuer, self.keys, self.trusts = issuer, keys, trusts
        self.longest, self.later = 3600, 0

    def fault(self, token, role):
        head, body, signature = token.split(".")
        claims = json.loads(_decoded(body))
        try:
            key = {each["kid"]: each for each in self.keys}[json.loads(_decoded(head))["kid"]]
            public = rsa.RSAPublicNumbers(
                *(int.from_bytes(_decoded(key[part])) for part in "en")
            ).public_key()
            public.verify(
                _decoded(signature), f"{head}.{body}".encode(), padding.PKCS1v15(), hashes.SHA256()
            )
        except (KeyError, InvalidSignature):
            return "InvalidIdentityToken"
        if claims["iss"] != self.issuer or claims["aud"] != [AUDIENCE]:
            return "InvalidIdentityToken"
        if time.time() + self.later > claims["exp"] + 300:
            return "ExpiredTokenException"
        return "" if self.trusts.get(role) == claims["sub"] else "AccessDenied"

    def answer(self, asked):
        seconds, role = int(asked.get("DurationSeconds", 3600)), asked["RoleArn"]
        home = 'xmlns="https://sts.amazonaws.com/doc/2011-06-15/"'
        if code := self.fault(asked["WebIdentityToken"], role) or (
            "" if 900 <= seconds <= self.longest else "ValidationError"
        ):
            return (
                400,
                f"<ErrorResponse {home}><Error><Code>{code}</Code><Message>refused</Message></Error></ErrorResponse>",
            )
        arn = f"{role.replace(':iam:', ':sts:').replace(':role/', ':assumed-role/')}/{asked['RoleSessionName']}"
        return 200, (
            f"<AssumeRoleWithWebIdentityResponse {home}><AssumeRoleWithWebIdentityResult><AssumedRoleUser><Arn>{arn}</Arn></AssumedRoleUser>"
            "<Credentials><AccessKeyId>STAND-IN</AccessKeyId><SecretAccessKey>none</SecretAccessKey><SessionToken>none</SessionToken>"
            f"<Expiration>{datetime.now(UTC) + timedelta(seconds=seconds):%FT%TZ}</Expiration></Credentials>"
            "</AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>"
        )

    @contextmanager
    def serving(self):
        """Yields its address on loopback."""
        service = self

        class Handler(BaseHTTPRequestHandler):
            def do_POST(self):
                code, body = service.answer(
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
