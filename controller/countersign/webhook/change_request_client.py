"""Creates change requests, and reads the existing one when another replica was first."""

from collections.abc import Callable

from countersign.api.names import ANNOTATION_LOG, GROUP, VERSION
from countersign.api.types import ChangeRequest
from countersign.api.v1alpha1 import parse_change_request, render_change_request
from countersign.kube.api import Api, ApiError, ConflictError, NotFoundError
from countersign.kube.errors import UnableError, WireError

_PATH = f"/apis/{GROUP}/{VERSION}/changerequests"


_INVALID = 422
_BY_SCHEMA = " is invalid: "


class ApiRequests:
    """The `Requests` port. `position`: where the decision log stands (decision_log/witnesses.py)."""

    def __init__(self, api: Api, position: Callable[[], str]) -> None:
        self._api = api
        self._position = position

    async def create(self, request: ChangeRequest, *, timeout: float) -> bool:
        """False if the name is taken.

        Raises UnableError, and WireError if the schema can never accept it (such as a name that is
        too long).
        """
        body = render_change_request(request)
        body["metadata"].setdefault("annotations", {})[ANNOTATION_LOG] = self._position()
        try:
            await self._api.create(_PATH, body, timeout=timeout)
        except ConflictError:
            return False
        except ApiError as error:
            # Other people's policies may answer 422 too.
            if error.status == _INVALID and _BY_SCHEMA in str(error):
                raise WireError(
                    f"This change requires approval, but no valid ChangeRequest can describe it. Ask your platform team for help: {error}"
                ) from error
            raise UnableError(f"no change request could be written ({error}).") from error
        return True

    async def get(self, name: str, *, timeout: float) -> ChangeRequest | None:
        """None if there is no such request, or if it is unreadable: Countersign cannot have written
        that. Raises UnableError.
        """
        try:
            return parse_change_request(await self._api.get(f"{_PATH}/{name}", timeout=timeout))
        except (NotFoundError, WireError):
            return None
        except ApiError as error:
            raise UnableError(f"the change request could not be read ({error}).") from error
