"""ServiceAccounts that a cloud provider trusts, and the lifetime of their tokens and sessions.

docs/agents/cloud-access.md explains them.
"""

import re
from dataclasses import dataclass
from datetime import timedelta
from enum import StrEnum
from typing import Final, override

TOKEN_LIFETIME: Final = timedelta(minutes=10)
"""The shortest token lifetime that Kubernetes allows, and the longest that Countersign allows."""
TOKEN_CLOCK_SKEW: Final = timedelta(minutes=5)
"""AWS still accepts a token for this long after it has expired (IAM User Guide, OIDC federation).
"""
USE_WITHIN: Final = timedelta(hours=1)


class CloudProvider(StrEnum):
    AWS = "AWS"
    GOOGLE = "Google"
    AZURE = "Azure"


ROLE_PATTERNS: Final = {
    CloudProvider.AWS: "arn:aws[-a-z]*:iam::[0-9]{12}:role/[!-~]+",
    CloudProvider.GOOGLE: "[-a-z0-9]+@[-.a-z0-9]+[.]gserviceaccount[.]com",
    CloudProvider.AZURE: "[-0-9a-fA-F]{36}/[-0-9a-fA-F]{36}",
}
"""These patterns must be valid both in Python and in the API server's RE2."""
ROLE_FORMATS: Final = "the ARN of an AWS role, the address of a Google service account, or TENANT-ID/CLIENT-ID for Azure"


def detect_cloud_provider(role: str) -> CloudProvider | None:
    return next(
        (cloud for cloud, pattern in ROLE_PATTERNS.items() if re.fullmatch(pattern, role)), None
    )


@dataclass(frozen=True, slots=True)
class CloudAccount:
    namespace: str
    name: str
    role: str
    audience: str
    session: timedelta
    """The longest session that the cloud provider issues in exchange for a token."""
    use_within: timedelta = USE_WITHIN
    """How long after an approval the requester can get new tokens."""
    unsigned: bool = False
    """Whether the account may be used without approval."""

    @override
    def __str__(self) -> str:
        return f"{self.namespace}/{self.name}"

    def is_as_strict_as(self, old_account: CloudAccount) -> bool:
        """Whether this account is protected at least as strictly as `old_account`.

        A different role or a shorter session counts as weaker, because it would mislead reviewers.
        """
        is_same = (str(self), self.role, self.audience) == (
            str(old_account),
            old_account.role,
            old_account.audience,
        )
        return (
            is_same
            and not self.unsigned
            and self.session >= old_account.session
            and self.use_within <= old_account.use_within
        )
