"""The webhook's API calls to create, read and annotate change requests."""

from collections.abc import Callable

from countersign.api.names import (
    ANNOTATION_DEPENDENTS,
    ANNOTATION_LOG,
    ANNOTATION_REJECTION,
    GROUP,
    VERSION,
)
from countersign.api.types import ChangeRequest
from countersign.api.v1alpha1 import parse_change_request, render_change_request
from countersign.kube.api import Api, ApiError, ConflictError, NotFoundError
from countersign.kube.document import JsonObject, get_string
from countersign.kube.errors import CannotDecideError, MalformedObjectError

_PATH = f"/apis/{GROUP}/{VERSION}/changerequests"


_HTTP_UNPROCESSABLE = 422
_SCHEMA_ERROR_MARKER = " is invalid: "
DEPENDENTS_DROPPED = (
    f"Nobody can approve this deletion, because a mutating webhook or policy removes or changes the annotation {ANNOTATION_DEPENDENTS}, in which a change request lists what would be deleted too. "
    "This request changed nothing. Ask your platform team to exclude ChangeRequests from that webhook or policy."
)


class ApiChangeRequestStore:
    """Implements `ChangeRequestStore` with the Kubernetes API.

    `position` returns the current position of the decision log. Each new change request stores it,
    as a witness (decision_log/witnesses.py).
    """

    def __init__(self, api: Api, position: Callable[[], str]) -> None:
        self._api = api
        self._position = position

    async def create(self, request: ChangeRequest, *, timeout: float) -> bool:
        """Create the change request, or return False if its name is taken.

        Raises CannotDecideError, or MalformedObjectError if it cannot be stored as it is (for
        example, because a name is too long).
        """
        body = render_change_request(request)
        body["metadata"].setdefault("annotations", {})[ANNOTATION_LOG] = self._position()
        try:
            await self._check_dependents_are_stored(body, timeout)
            await self._api.create(_PATH, body, timeout=timeout)
        except ConflictError:
            return False
        except ApiError as error:
            # Third-party admission policies can also answer 422, so check the message too.
            if error.status == _HTTP_UNPROCESSABLE and _SCHEMA_ERROR_MARKER in str(error):
                raise MalformedObjectError(
                    f"This change requires approval, but no valid ChangeRequest can describe it. Ask your platform team for help: {error}"
                ) from error
            raise CannotDecideError(f"no change request could be written ({error}).") from error
        return True

    async def _check_dependents_are_stored(self, body: JsonObject, timeout: float) -> None:
        """Raise MalformedObjectError if a dry run loses the list of dependents. Raises ApiError.

        No approval of that request would cover them, so reviewers would approve in vain.
        """
        path = ("metadata", "annotations", ANNOTATION_DEPENDENTS)
        if not get_string(body, *path):
            return
        stored = await self._api.create(f"{_PATH}?dryRun=All", body, timeout=timeout)
        if get_string(stored, *path) != get_string(body, *path):
            raise MalformedObjectError(DEPENDENTS_DROPPED)

    async def note_rejection(self, name: str, digest: str, *, timeout: float) -> None:
        """Note on the change request that a rejection was verified. Raises CannotDecideError."""
        patch = {"metadata": {"annotations": {ANNOTATION_REJECTION: digest}}}
        try:
            await self._api.patch(f"{_PATH}/{name}", patch, timeout=timeout)
        except ApiError as error:
            raise CannotDecideError(f"{name} could not be annotated ({error}).") from error

    async def get(self, name: str, *, timeout: float) -> ChangeRequest | None:
        """Return the change request, or None. Raises CannotDecideError.

        One that cannot be parsed counts as missing, as it does in the cache.
        """
        try:
            return parse_change_request(await self._api.get(f"{_PATH}/{name}", timeout=timeout))
        except NotFoundError, MalformedObjectError:
            return None
        except ApiError as error:
            raise CannotDecideError(f"the change request could not be read ({error}).") from error
