"""Builds an environment in which cloud CLIs and SDKs find one token, and no other credentials."""

import configparser
import json
import re
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import Final

from countersign.api.cloud import CloudAccount, CloudProvider, detect_cloud_provider

TOKEN_FILE: Final = "token"  # noqa: S105  # this is a file name, not a secret
_CLOUD_VARIABLE: Final = re.compile(
    "(AWS|AMAZON|AZURE|ARM|GOOGLE|GCLOUD|CLOUDSDK|GCP|OCI)_", re.IGNORECASE
)
_NON_CREDENTIAL_VARIABLE: Final = re.compile(
    "REGION|ZONE|PROJECT|SUBSCRIPTION_ID|_CA_|ENDPOINT_URL|_USE_(FIPS|DUALSTACK|AZUREAD)|METADATA_DISABLED|RETRY|ATTEMPTS|PAGER|OUTPUT|ENVIRONMENT|AUTHORITY_HOST"
)


def find_cloud_credential_variables(environment: Mapping[str, str]) -> list[str]:
    """Returns the names of the cloud variables that may hold credentials.

    These are all cloud variables except the known configuration variables.
    """
    return sorted(
        name
        for name in environment
        if _CLOUD_VARIABLE.match(name) and not _NON_CREDENTIAL_VARIABLE.search(name)
    )


def remove_cloud_credentials(environment: Mapping[str, str], folder: Path) -> dict[str, str]:
    """Return the environment without cloud credentials.

    Cloud tools also look for credentials in the home directory, so point them to empty files in
    `folder` instead.
    """
    empty, left_out = folder / "no-login", find_cloud_credential_variables(environment)
    empty.touch()
    region = _resolve_aws_region(environment)
    return {
        **(dict.fromkeys(("AWS_REGION", "AWS_DEFAULT_REGION"), region) if region else {}),
        **{name: value for name, value in environment.items() if name not in left_out},
        **dict.fromkeys(
            (
                "AWS_CONFIG_FILE",
                "AWS_SHARED_CREDENTIALS_FILE",
                "BOTO_CONFIG",
                "GOOGLE_APPLICATION_CREDENTIALS",
            ),
            str(empty),
        ),
        "AWS_EC2_METADATA_DISABLED": "true",
        "CLOUDSDK_CONFIG": str(folder / "gcloud"),
        "AZURE_CONFIG_DIR": str(folder / "azure"),
    }


def _resolve_aws_region(environment: Mapping[str, str]) -> str:
    """Returns the AWS region, the only setting that the command inherits from the AWS profile."""
    profiles, name = (
        configparser.RawConfigParser(strict=False),
        environment.get("AWS_PROFILE", "default"),
    )
    with suppress(configparser.Error, UnicodeError, RuntimeError):
        profiles.read(
            Path(environment.get("AWS_CONFIG_FILE", "~/.aws/config")).expanduser(),
            encoding="utf-8-sig",
        )
    stored = profiles.get(f"profile {name}", "region", fallback="") or profiles.get(
        name, "region", fallback=""
    )
    return environment.get("AWS_REGION") or environment.get("AWS_DEFAULT_REGION") or stored


def build_cloud_token_variables(
    account: CloudAccount, folder: Path, username: str
) -> dict[str, str]:
    """Returns the environment variables that make the cloud's tools authenticate with our token.

    The token is the file TOKEN_FILE in `folder`. For Google, this also writes a credential file
    there.
    """
    token, cloud = str(folder / TOKEN_FILE), detect_cloud_provider(account.role)
    if cloud is CloudProvider.AWS:
        # AWS allows 2 to 64 of these characters in a session's name. For example, the username
        # `system:serviceaccount:agents:kiro` becomes `agents.kiro`.
        session = re.sub(
            "[^-A-Za-z0-9_+=,.@]", ".", username.removeprefix("system:serviceaccount:")
        )[-64:].ljust(2, ".")
        return {
            "AWS_ROLE_ARN": account.role,
            "AWS_WEB_IDENTITY_TOKEN_FILE": token,
            "AWS_ROLE_SESSION_NAME": session,
        }
    if cloud is CloudProvider.AZURE:
        tenant, _, client = account.role.partition("/")
        sdk = {
            "AZURE_TENANT_ID": tenant,
            "AZURE_CLIENT_ID": client,
            "AZURE_FEDERATED_TOKEN_FILE": token,
        }
        return sdk | {
            "ARM_TENANT_ID": tenant,
            "ARM_CLIENT_ID": client,
            "ARM_OIDC_TOKEN_FILE_PATH": token,
            "ARM_USE_OIDC": "true",
        }
    # Google's external account credential file; its format is at https://google.aip.dev/auth/4117
    external = {
        "type": "external_account",
        "audience": account.audience.removeprefix("https:"),
        "subject_token_type": "urn:ietf:params:oauth:token-type:jwt",
        "token_url": "https://sts.googleapis.com/v1/token",
        "service_account_impersonation_url": f"https://iamcredentials.googleapis.com/v1/projects/-/serviceAccounts/{account.role}:generateAccessToken",
        "credential_source": {"file": token},
    }
    file = folder / "google.json"
    file.write_text(json.dumps(external), encoding="ascii")
    return dict.fromkeys(
        ("GOOGLE_APPLICATION_CREDENTIALS", "CLOUDSDK_AUTH_CREDENTIAL_FILE_OVERRIDE"), str(file)
    )
