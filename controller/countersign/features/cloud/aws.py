"""Asks AWS STS which role session it issues for a token.

AssumeRoleWithWebIdentity needs no signed request, so no AWS SDK is required.
"""

import json
import ssl
from collections.abc import Mapping
from contextlib import suppress
from http.client import HTTPException
from pathlib import Path
from typing import Final
from urllib.error import HTTPError
from urllib.parse import urlencode
from urllib.request import urlopen
from xml.etree import ElementTree as ET

from countersign.api.cloud import CloudAccount
from countersign.api.names import MANUAL
from countersign.kube.document import get_string
from countersign.kube.durations import render_duration
from countersign.kube.errors import CountersignError
from countersign.kube.trust import allow_legacy_ca_certificates

_SHORTEST, _LONGEST = 900, 43_200  # the shortest and longest STS session, in seconds
_PARTITIONS: Final = {
    "aws": ("us-east-1", "amazonaws.com"),
    "aws-cn": ("cn-north-1", "amazonaws.com.cn"),
    "aws-us-gov": ("us-gov-west-1", "amazonaws.com"),
    "aws-eusc": ("eusc-de-east-1", "amazonaws.eu"),
    "aws-iso": ("us-iso-east-1", "c2s.ic.gov"),
    "aws-iso-b": ("us-isob-east-1", "sc2s.sgov.gov"),
    "aws-iso-e": ("eu-isoe-west-1", "cloud.adc-e.uk"),
    "aws-iso-f": ("us-isof-south-1", "csp.hci.ic.gov"),
}
"""Each AWS partition's default region and DNS suffix (botocore's partitions.json)."""
_ARN: Final = ".//{*}AssumedRoleUser/{*}Arn"


def verify_aws_session(account: CloudAccount, environment: Mapping[str, str]) -> str:
    """Assume the role, and return the session's ARN.

    Raises CountersignError, also if the role allows longer sessions than reviewers were told.
    """
    answer = _assume_role_with_web_identity(environment, _SHORTEST)
    if not (arn := answer.findtext(_ARN)):
        raise CountersignError(
            f"AWS denied the token of {account}: {answer.findtext('.//{*}Code')}: {answer.findtext('.//{*}Message')}\n"
            f"Ask the platform team to check the role's trust policy: {MANUAL}agents/cloud-access.md#set-up-aws"
        )
    # Test the role's limit: AWS must deny a session that is longer than the registered duration.
    longer = max(int(account.session.total_seconds()) + 1, _SHORTEST)
    if (
        not account.unsigned
        and longer <= _LONGEST
        and _assume_role_with_web_identity(environment, longer).findtext(_ARN)
    ):
        raise CountersignError(
            f"{account.role} allows longer sessions than the {render_duration(account.session)} shown to reviewers, so the command was not started. "
            "Ask the platform team to lower its MaxSessionDuration, or to register the real duration."
        )
    return arn


def delete_cached_sessions(arn: str) -> None:
    """Deletes the role session's keys from the AWS CLI's cache in the home directory.

    They would otherwise outlive the command.
    """
    with suppress(OSError, RuntimeError):
        for file in (Path.home() / ".aws/cli/cache").glob("*.json"):
            with suppress(OSError, ValueError):
                if get_string(json.loads(file.read_bytes()), "AssumedRoleUser", "Arn") == arn:
                    file.unlink()


def resolve_sts_endpoint(environment: Mapping[str, str]) -> str:
    partition = environment["AWS_ROLE_ARN"].split(":")[1]
    region, suffix = _PARTITIONS.get(partition, _PARTITIONS["aws"])
    usual = f"https://sts.{environment.get('AWS_REGION') or region}.{suffix}"
    return environment.get("AWS_ENDPOINT_URL_STS") or environment.get("AWS_ENDPOINT_URL") or usual


def _assume_role_with_web_identity(environment: Mapping[str, str], seconds: int) -> ET.Element:
    url = resolve_sts_endpoint(environment)
    asked = {
        "Action": "AssumeRoleWithWebIdentity",
        "Version": "2011-06-15",
        "RoleArn": environment["AWS_ROLE_ARN"],
        "RoleSessionName": environment["AWS_ROLE_SESSION_NAME"],
        "WebIdentityToken": Path(environment["AWS_WEB_IDENTITY_TOKEN_FILE"]).read_text(
            encoding="ascii"
        ),
        "DurationSeconds": seconds,
    }
    try:
        trust = None
        if url.startswith("https:"):
            trust = ssl.create_default_context(cafile=environment.get("AWS_CA_BUNDLE"))
            allow_legacy_ca_certificates(trust)
        try:
            answer = urlopen(url, urlencode(asked).encode(), timeout=30, context=trust)  # noqa: S310  # safe: the user's cloud command sends the token to the same STS URL anyway
        except HTTPError as refusal:
            answer = refusal
        with answer:
            return ET.fromstring(answer.read(1 << 20))  # noqa: S314  # ElementTree loads no external entities
    except (OSError, ValueError, HTTPException, ET.ParseError) as error:
        raise CountersignError(
            f"AWS's token service at {url} returned no usable response: {error}. Check AWS_REGION and your proxy, then retry."
        ) from None
