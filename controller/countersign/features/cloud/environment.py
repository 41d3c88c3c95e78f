"""The environment in which the clouds' tools find one token, and no other login."""

import configparser
import json
import re
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import Final

from countersign.api.cloud import Cloud, CloudAccount, cloud_of

TOKEN_FILE: Final = "token"  # noqa: S105  # a file's name
_OF_A_CLOUD: Final = re.compile(
    "(AWS|AMAZON|AZURE|ARM|GOOGLE|GCLOUD|CLOUDSDK|GCP|OCI)_", re.IGNORECASE
)
_SETTING: Final = re.compile(
    "REGION|ZONE|PROJECT|SUBSCRIPTION_ID|_CA_|ENDPOINT_URL|_USE_(FIPS|DUALSTACK|AZUREAD)|METADATA_DISABLED|RETRY|ATTEMPTS|PAGER|OUTPUT|ENVIRONMENT|AUTHORITY_HOST"
)


def other_logins(environment: Mapping[str, str]) -> list[str]:
    """A cloud's variable counts as a login unless it is known to be a setting."""
    return sorted(
        name for name in environment if _OF_A_CLOUD.match(name) and not _SETTING.search(name)
    )


def without_logins(environment: Mapping[str, str], folder: Path) -> dict[str, str]:
    """The tools also look for logins in the home folder.

    Here they find empty files in `folder` instead.
    """
    empty, left_out = folder / "no-login", other_logins(environment)
    empty.touch()
    region = _region(environment)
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


def _region(environment: Mapping[str, str]) -> str:
    """The only setting that the command keeps of the person's AWS profile."""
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


def login_variables(account: CloudAccount, folder: Path, username: str) -> dict[str, str]:
    """They name the file TOKEN_FILE in `folder`."""
    token, cloud = str(folder / TOKEN_FILE), cloud_of(account.role)
    if cloud is Cloud.AWS:
        session = re.sub(
            "[^-A-Za-z0-9_+=,.@]", ".", username.removeprefix("system:serviceaccount:")
        )[-64:].ljust(2, ".")
        return {
            "AWS_ROLE_ARN": account.role,
            "AWS_WEB_IDENTITY_TOKEN_FILE": token,
            "AWS_ROLE_SESSION_NAME": session,
        }
    if cloud is Cloud.AZURE:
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
    external = {  # https://google.aip.dev/auth/4117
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
