"""The service behind /label: it answers with the patch that sets our labels and annotations
(policies/label_webhook.py). It denies nothing.
"""

from collections.abc import Callable, Mapping
from http import HTTPStatus
from typing import Final

from countersign.api.protected_kinds import NAMESPACES
from countersign.cache.views import State
from countersign.decision.identify import SERVICE_ACCOUNT, Agent
from countersign.decision.labels import (
    Circumstances,
    account_among_agents,
    label_patch,
    noting_people,
)
from countersign.decision.request import Operation, Request, UserInfo
from countersign.decision.snapshot import Snapshot
from countersign.http.admission_review import ReviewRefused, decode, encode_patch
from countersign.http.review_route import Reply
from countersign.kube.api import Api, ApiError, NotFoundError
from countersign.kube.document import strings
from countersign.kube.errors import UnableError
from countersign.kube.owner import OWNER
from countersign.policies.matching import lower
from countersign.policies.shards import exact_usernames

_SECONDS: Final = 2.0


class Labeller:
    """`secrets`: whether Secrets get a creator. `observe` is called with each request."""

    def __init__(
        self,
        api: Api,
        state: State,
        *,
        namespace: str,
        secrets: bool,
        observe: Callable[[Request], None],
    ) -> None:
        self._api = api
        self._state = state
        self._namespace = namespace
        self._secrets = secrets
        self._observe = observe

    async def answer(self, body: bytes) -> Reply:
        """Raises ReviewRefused. The API server then stores the object without our labels."""
        request = decode(body)
        self._observe(request)
        try:
            snapshot = self._state.snapshot()
            agent = self._agent_name(request.user, snapshot)
            environments = tuple(snapshot.environments.values())
            needs_namespace = (
                request.operation is Operation.CREATE and not agent and noting_people(environments)
            )
            labels = await self._namespace_labels(request, snapshot) if needs_namespace else None
        except (UnableError, ApiError) as error:
            raise ReviewRefused(
                f"Countersign cannot set its labels now: {error}", HTTPStatus.SERVICE_UNAVAILABLE
            ) from error
        given = Circumstances(
            agent=agent,
            environments=environments,
            namespace_labels=labels,
            operator=f"{SERVICE_ACCOUNT}{self._namespace}:{OWNER}",
            secrets=self._secrets,
        )
        return Reply(HTTPStatus.OK, encode_patch(request.uid, label_patch(request, given)))

    def _agent_name(self, user: UserInfo, snapshot: Snapshot) -> str:
        """As the mutating policy chooses it: an identity with the exact username comes first."""
        who = snapshot.directory.identify(user)
        names = who.identities if isinstance(who, Agent) else ()
        for name in names:
            subjects = snapshot.identities[name].subjects
            if any(lower(user.username) in exact_usernames(each) for each in subjects):
                return name
        return account_among_agents(user, snapshot, self._namespace) or next(iter(names), "")

    async def _namespace_labels(
        self, request: Request, snapshot: Snapshot
    ) -> Mapping[str, str] | None:
        if not request.namespace or request.kind == NAMESPACES:
            return None
        if known := snapshot.namespaces.get(request.namespace):
            return known.labels
        try:  # one `kubectl apply` may create a namespace and its contents
            live = await self._api.get(f"/api/v1/namespaces/{request.namespace}", timeout=_SECONDS)
        except NotFoundError:
            return None
        return strings(live, "metadata", "labels")
