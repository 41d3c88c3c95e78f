"""An entry of an environment's `cloudAccounts`."""

from typing import Annotated

from pydantic import Field, StrictBool

from countersign.api.cloud import ROLE_FORMATS, USE_WITHIN, CloudAccount
from countersign.api.v1alpha1.base import (
    CLOUD_ROLE,
    Closed,
    Duration,
    NamespaceName,
    ObjectName,
)


class CloudAccountModel(Closed):
    """A ServiceAccount whose tokens a cloud accepts."""

    namespace: NamespaceName
    """The namespace of the ServiceAccount."""
    name: ObjectName
    """The name of the ServiceAccount."""
    role: Annotated[
        str,
        Field(
            max_length=256,
            pattern=CLOUD_ROLE,
            description=f"The cloud identity that the ServiceAccount can assume: {ROLE_FORMATS}.",
        ),
    ]
    audience: Annotated[str, Field(min_length=1, max_length=256)]
    """The audience that the cloud expects in a token."""
    session: Duration
    """The longest session that the cloud gives for a token. Reviewers rely on it."""
    use_within: Duration | None = None
    """For how long after approval the requester can get new tokens. Default: 1h."""
    unsigned: StrictBool | None = None
    """If true, no approval is required. Set it only for a role that can delete nothing."""

    def to_cloud_account(self) -> CloudAccount:
        return CloudAccount(
            self.namespace,
            self.name,
            self.role,
            self.audience,
            self.session,
            self.use_within or USE_WITHIN,
            bool(self.unsigned),
        )
