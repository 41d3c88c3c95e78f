"""A raw Kubernetes API client for any user. It sends and returns JSON, with no client library
between a test and the server's response.
"""

import json
import re
import ssl
import time
import urllib.parse
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any, Self

import httpx

from tests.controlplane import waiting
from tests.controlplane.errors import HarnessError
from tests.controlplane.kubeconfig import Credentials

OURS = "kube-countersign.dev"
Json = dict[str, Any]
_DENIED = re.compile(r'\Aadmission webhook "[^"]+" denied the request: ')
# The plurals of each API group.
_GROUPS = {
    "v1": "namespaces pods configmaps secrets services serviceaccounts events persistentvolumes persistentvolumeclaims nodes",
    f"{OURS}/v1alpha1": "agentidentities reviewers protectedenvironments changerequests approvals decisionlogsegments",
    "apps/v1": "deployments statefulsets daemonsets replicasets controllerrevisions",
    "rbac.authorization.k8s.io/v1": "clusterroles clusterrolebindings roles rolebindings",
    "admissionregistration.k8s.io/v1": (
        "validatingwebhookconfigurations validatingadmissionpolicies validatingadmissionpolicybindings "
        "mutatingwebhookconfigurations mutatingadmissionpolicies mutatingadmissionpolicybindings"
    ),
    "apiextensions.k8s.io/v1": "customresourcedefinitions",
    "autoscaling/v2": "horizontalpodautoscalers",
    "coordination.k8s.io/v1": "leases",
    "authorization.k8s.io/v1": "selfsubjectaccessreviews subjectaccessreviews",
}
_VERSIONS = {
    resource: version for version, resources in _GROUPS.items() for resource in resources.split()
}
_PATCHES = {
    "merge": "application/merge-patch+json",
    "json": "application/json-patch+json",
    "strategic": "application/strategic-merge-patch+json",
}
_APPLY = "application/apply-patch+yaml"
_CACHE_ATTEMPTS = 20
_CONFLICTS = 10


def path(
    resource: str,
    name: str | None = None,
    *,
    namespace: str | None = None,
    subresource: str | None = None,
) -> str:
    """Returns the URL path of a resource, given its plural name: path("pods", "x", namespace="n"),
    or path("changerequests", name).

    Raises: KeyError: the plural is not listed above; write its path out instead.
    """
    version = _VERSIONS[resource]
    parts = ["apis" if "/" in version else "api", version]
    parts += ["namespaces", namespace] if namespace else []
    parts += [
        resource,
        *([urllib.parse.quote(name, safe=":")] if name else []),
        *([subresource] if subresource else []),
    ]
    return "/" + "/".join(parts)


@dataclass(frozen=True, slots=True)
class ApiResponse:
    """A parsed response of the API server."""

    status: int
    body: Json
    warnings: list[str]
    priority_level_uid: str = ""
    """The PriorityLevelConfiguration in which the API server queued the request."""

    @property
    def ok(self) -> bool:
        return self.status < httpx.codes.BAD_REQUEST

    @property
    def message(self) -> str:
        """The message, without the prefix that the API server adds to a webhook's denial."""
        return _DENIED.sub("", str(self.body.get("message", "")))

    @property
    def causes(self) -> dict[str, str]:
        """The machine-readable details of a denial."""
        return {
            cause.get("reason", ""): cause.get("message", "")
            for cause in (self.body.get("details") or {}).get("causes") or []
        }

    @property
    def outcome(self) -> str:
        """The outcome that the webhook's denial names, such as Pending, Rejected or Forbidden.

        It is "" for any other response, including a denial by an admission policy.
        """
        return self.causes.get("outcome", "")

    @property
    def would_wait(self) -> bool:
        """For a dry run: whether the real request would require approval.

        A dry run on one of our custom resources is allowed, with a warning.
        """
        return self.outcome == "DryRun" or any(
            "countersign: DRY RUN" in each for each in self.warnings
        )

    @property
    def fault(self) -> str:
        """Why the webhook found an object invalid. For an Approval, it is an `ApprovalFault`."""
        return self.causes.get("fault", "")

    @property
    def signature(self) -> str:
        """Why a signature was denied."""
        return self.causes.get("signature", "")

    @property
    def request(self) -> str:
        """The name of the change request in a denial."""
        return self.causes.get("changeRequest", "").removeprefix(f"changerequests.{OURS}/")

    def __str__(self) -> str:
        return f"{self.status} {self.causes} {self.body.get('message', '')}"

    def held(self) -> str:
        """Asserts that the request was denied pending approval, and returns the change request's
        name.
        """
        assert self.outcome == "Pending", f"not held: {self}"
        return self.request

    def passed(self) -> None:
        """Asserts that the request succeeded."""
        assert self.ok, f"not let through: {self}"

    def refused(self, *words: str) -> None:
        """Asserts that one of our policies denied the request, with a message that contains these
        words.
        """
        for word in ("ValidatingAdmissionPolicy 'countersign-", *words):
            assert not self.ok, f"let through: {self}"
            assert word in self.message, f"{word!r} is not in: {self}"


class ApiError(HarnessError):
    """The API server returned an error. `body` is its complete Status object."""

    def __init__(self, answer: ApiResponse, what: str) -> None:
        self.status = answer.status
        self.body = answer.body
        self.reason = str(answer.body.get("reason", ""))
        self.message = str(answer.body.get("message", ""))
        super().__init__(f"{what}: {self.status} {self.reason}: {self.message}")


def build_tls_context(credentials: Credentials) -> ssl.SSLContext:
    context = ssl.create_default_context(cadata=credentials.server.authority.decode())
    if credentials.pair is not None:
        credentials.pair.load_into(context)
    return context


class Api:
    """One user's connection to the API server. Close it, or use it as a context manager.

    `request` and `update` return the response to their write even if it is an error. `get`, `list`,
    `create`, `replace`, `patch`, `apply` and `delete` raise ApiError instead.
    """

    def __init__(self, credentials: Credentials, *, timeout: float = 30) -> None:
        headers = {"Authorization": f"Bearer {credentials.token}"} if credentials.token else {}
        self.user = credentials.user
        self._client = httpx.Client(
            base_url=credentials.server.url,
            verify=build_tls_context(credentials),
            headers=headers,
            timeout=timeout,
            trust_env=False,
        )

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        self._client.close()

    def request(
        self,
        method: str,
        url: str,
        body: Any = None,
        params: Json | None = None,
        content_type: str | None = None,
        headers: dict[str, str] | None = None,
    ) -> ApiResponse:
        """Sends any request, and returns error responses instead of raising.

        A bytes body is sent unchanged, and anything else as JSON. The request is repeated while the
        API server fills its cache, as it does at the first list of a new CRD.
        """
        sent = {"Content-Type": content_type or "application/json"} if body is not None else {}
        content = body if body is None or isinstance(body, bytes) else json.dumps(body)
        for _ in range(_CACHE_ATTEMPTS):
            response = self._client.request(
                method, url, content=content, params=params, headers=sent | (headers or {})
            )
            if response.is_success or "storage is (re)initializing" not in response.text:
                break
            time.sleep(0.5)
        return ApiResponse(
            response.status_code,
            _decode_body(response),
            [_parse_warning_header(text) for text in response.headers.get_list("warning")],
            response.headers.get("X-Kubernetes-PF-PriorityLevel-UID", ""),
        )

    def text(self, url: str) -> str:
        """Sends a GET for a response that is not JSON.

        Raises: httpx.HTTPStatusError
        """
        return self._client.get(url).raise_for_status().text

    def _request_or_raise(
        self, method: str, url: str, body: Any, params: Json, content_type: str | None = None
    ) -> Json:
        answer = self.request(method, url, body, params, content_type)
        if not answer.ok:
            raise ApiError(answer, f"{method} {url} as {self.user}")
        return answer.body

    def get(self, url: str, **params: Any) -> Json:
        return self._request_or_raise("GET", url, None, params)

    def list(self, url: str, **params: Any) -> list[Json]:
        items: list[Json] = self.get(url, **params)["items"]
        return items

    def create(self, url: str, body: Json, **params: Any) -> Json:
        """Sends a POST. `url` is the collection's path, not the object's own."""
        return self._request_or_raise("POST", url, body, params)

    def replace(self, url: str, body: Json, **params: Any) -> Json:
        return self._request_or_raise("PUT", url, body, params)

    def update(
        self,
        url: str,
        change: Callable[[Json], Json],
        params: Json | None = None,
        headers: dict[str, str] | None = None,
    ) -> ApiResponse:
        """Reads an object, and sends a PUT of what `change` makes of it. Like client-go's
        RetryOnConflict, it starts again if a controller has updated the object meanwhile.
        """
        for _ in range(_CONFLICTS):
            answer = self.request("PUT", url, change(self.get(url)), params, headers=headers)
            if answer.status != httpx.codes.CONFLICT:
                break
        return answer

    def patch(self, url: str, body: Any, *, kind: str = "merge", **params: Any) -> Json:
        return self._request_or_raise("PATCH", url, body, params, _PATCHES[kind])

    def apply(self, url: str, body: Json, **params: Any) -> Json:
        """Applies one object server-side as the field manager `harness`, and forces conflicts."""
        return self._request_or_raise(
            "PATCH", url, body, {"fieldManager": "harness", "force": "true", **params}, _APPLY
        )

    def delete(self, url: str, body: Json | None = None, **params: Any) -> Json:
        return self._request_or_raise("DELETE", url, body, params)

    def watch(self, url: str, version: str) -> Iterator[Json]:
        """Yields the watch events after a resourceVersion, until the connection ends.

        Raises: httpx.HTTPError
        """
        with self._client.stream(
            "GET", url, params={"watch": "true", "resourceVersion": version}
        ) as response:
            for line in response.iter_lines():
                yield json.loads(line)

    def exists(self, url: str) -> bool:
        answer = self.request("GET", url)
        if answer.status == httpx.codes.NOT_FOUND:
            return False
        if not answer.ok:
            raise ApiError(answer, f"GET {url} as {self.user}")
        return True

    def wait_gone(self, url: str, *, timeout: float = 60) -> None:
        waiting.until(lambda: not self.exists(url), f"{url} was to go", timeout=timeout)

    @contextmanager
    def temporary(self, collection: str, body: Json) -> Iterator[str]:
        """Creates an object for the duration of the `with` block, and yields its path."""
        url = f"{collection}/{body['metadata']['name']}"
        self.create(collection, body)
        try:
            yield url
        finally:
            answer = self.request("DELETE", url)
            if not answer.ok and answer.status != httpx.codes.NOT_FOUND:
                raise ApiError(answer, f"DELETE {url} as {self.user}")

    @contextmanager
    def patch_temporarily(self, url: str, spec: Mapping[str, Any]) -> Iterator[None]:
        """Patches the spec of one of our custom resources for the duration of the `with` block, and
        then restores those fields.
        """
        before = self.get(url)["spec"]
        self.patch(url, {"spec": dict(spec)})
        try:
            yield
        finally:
            self.patch(url, {"spec": {name: before.get(name) for name in spec}})


def _decode_body(response: httpx.Response) -> Json:
    try:
        body = response.json()
    except ValueError, RecursionError:  # Some tests store objects that Python cannot parse.
        return {"message": response.text}
    return body if isinstance(body, dict) else {"message": response.text}


def _parse_warning_header(header: str) -> str:
    """Extracts the text from `299 - "text"`."""
    text = header.partition('"')[2].rpartition('"')[0]
    return text.replace('\\"', '"').replace("\\\\", "\\")
