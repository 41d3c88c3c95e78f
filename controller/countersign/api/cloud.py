"""ServiceAccounts that a cloud trusts, and how long a login with one lasts (docs/cloud.md)."""

import re
from dataclasses import dataclass
from datetime import timedelta
from enum import StrEnum
from typing import Final

TOKEN: Final = timedelta(minutes=10)
"""The shortest life of a token that Kubernetes allows, and the longest that we do."""
SKEW: Final = timedelta(minutes=5)
"""AWS accepts a token for so long after its end (IAM User Guide, OIDC federation)."""
USE_WITHIN: Final = timedelta(hours=1)


class Cloud(StrEnum):
    AWS = "AWS"
    GOOGLE = "Google"
    AZURE = "Azure"


ROLES: Final = {
    Cloud.AWS: "arn:aws[-a-z]*:iam::[0-9]{12}:role/[!-~]+",
    Cloud.GOOGLE: "[-a-z0-9]+@[-.a-z0-9]+[.]gserviceaccount[.]com",
    Cloud.AZURE: "[-0-9a-fA-F]{36}/[-0-9a-fA-F]{36}",
}
"""Patterns for Python and for the API server's RE2."""
ROLE_FORMS: Final = "the ARN of an AWS role, the address of a Google service account, or TENANT-ID/CLIENT-ID for Azure"


def cloud_of(role: str) -> Cloud | None:
    return next((cloud for cloud, pattern in ROLES.items() if re.fullmatch(pattern, role)), None)


@dataclass(frozen=True, slots=True)
class CloudAccount:
    namespace: str
    name: str
    role: str
    audience: str
    session: timedelta
    """The longest session that the cloud gives for a token."""
    use_within: timedelta = USE_WITHIN
    """How long signatures buy new tokens."""
    unsigned: bool = False

    def __str__(self) -> str:
        return f"{self.namespace}/{self.name}"

    def holds_like(self, old: "CloudAccount") -> bool:
        """Whether it protects as well as `old`.

        Another role or a shorter session would mislead reviewers.
        """
        is_same = (str(self), self.role, self.audience) == (str(old), old.role, old.audience)
        return (
            is_same
            and not self.unsigned
            and self.session >= old.session
            and self.use_within <= old.use_within
        )
