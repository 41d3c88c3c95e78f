"""The raw API of a cluster, as any user: JSON in, JSON out, no client library between a test and
what the server says.
"""

import json
import re
import ssl
import urllib.parse
from collections.abc import Iterator, Mapping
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
    f"{OURS}/v1alpha1": "agentidentities reviewers protectedenvironments changerequests approvals",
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


def path(
    resource: str,
    name: str | None = None,
    *,
    namespace: str | None = None,
    subresource: str | None = None,
) -> str:
    """The URL path of a resource by its plural: path("pods", "x", namespace="n"),
    path("changerequests", name).

    Raises:
        KeyError: a plural that is not listed above; write its path out.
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
class Answer:
    """What the API server said, taken apart."""

    status: int
    body: Json
    warnings: list[str]

    @property
    def ok(self) -> bool:
        return self.status < httpx.codes.BAD_REQUEST

    @property
    def message(self) -> str:
        """Without what the API server puts before a webhook's own words."""
        return _DENIED.sub("", str(self.body.get("message", "")))

    @property
    def causes(self) -> dict[str, str]:
        """A refusal's facts for machines."""
        return {
            cause.get("reason", ""): cause.get("message", "")
            for cause in (self.body.get("details") or {}).get("causes") or []
        }

    @property
    def outcome(self) -> str:
        return self.causes.get("outcome", "")

    @property
    def would_wait(self) -> bool:
        """Of a dry run: whether the real request would wait for signatures.

        That of a setting passes, with a warning.
        """
        return self.outcome == "DryRun" or any(
            "countersign: DRY RUN" in each for each in self.warnings
        )

    @property
    def fault(self) -> str:
        return self.causes.get("fault", "")

    @property
    def signature(self) -> str:
        """What is wrong with a refused signature."""
        return self.causes.get("signature", "")

    @property
    def request(self) -> str:
        """The name of the change request that a refusal names."""
        return self.causes.get("changeRequest", "").removeprefix(f"changerequests.{OURS}/")

    def __str__(self) -> str:
        return f"{self.status} {self.causes} {self.body.get('message', '')}"

    def held(self) -> str:
        """Demands a refusal that waits for signatures. Returns its change request."""
        assert self.outcome == "Pending", f"not held: {self}"
        return self.request

    def passed(self) -> None:
        assert self.ok, f"not let through: {self}"

    def refused(self, *words: str) -> None:
        """By a policy of ours, with a sentence in which these words are."""
        for word in ("ValidatingAdmissionPolicy 'countersign-", *words):
            assert not self.ok, f"let through: {self}"
            assert word in self.message, f"{word!r} is not in: {self}"


class ApiError(HarnessError):
    """The API server said no. `body` is its Status, whole."""

    def __init__(self, answer: Answer, what: str) -> None:
        self.status = answer.status
        self.body = answer.body
        self.reason = str(answer.body.get("reason", ""))
        self.message = str(answer.body.get("message", ""))
        super().__init__(f"{what}: {self.status} {self.reason}: {self.message}")


def _tls(credentials: Credentials) -> ssl.SSLContext:
    context = ssl.create_default_context(cadata=credentials.server.authority.decode())
    if credentials.pair is not None:
        credentials.pair.load_into(context)
    return context


class Api:
    """One user's connection. Close it, or use it as a context manager."""

    def __init__(self, credentials: Credentials, *, timeout: float = 30) -> None:
        headers = {"Authorization": f"Bearer {credentials.token}"} if credentials.token else {}
        self.user = credentials.user
        self._client = httpx.Client(
            base_url=credentials.server.url,
            verify=_tls(credentials),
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
    ) -> Answer:
        """Any request; a refusal is an answer like another.

        A body of bytes is sent as it is, everything else as JSON.
        """
        sent = {"Content-Type": content_type or "application/json"} if body is not None else {}
        content = body if body is None or isinstance(body, bytes) else json.dumps(body)
        response = self._client.request(
            method, url, content=content, params=params, headers=sent | (headers or {})
        )
        return Answer(
            response.status_code,
            _decoded(response),
            [_warning(text) for text in response.headers.get_list("warning")],
        )

    def text(self, url: str) -> str:
        """GET of something that is not JSON.

        Raises:
            httpx.HTTPStatusError
        """
        return self._client.get(url).raise_for_status().text

    def _demand(
        self, method: str, url: str, body: Any, params: Json, content_type: str | None = None
    ) -> Json:
        answer = self.request(method, url, body, params, content_type)
        if not answer.ok:
            raise ApiError(answer, f"{method} {url} as {self.user}")
        return answer.body

    def get(self, url: str, **params: Any) -> Json:
        return self._demand("GET", url, None, params)

    def list(self, url: str, **params: Any) -> list[Json]:
        items: list[Json] = self.get(url, **params)["items"]
        return items

    def create(self, url: str, body: Json, **params: Any) -> Json:
        """POST to a collection: path("namespaces"), not the object's own path."""
        return self._demand("POST", url, body, params)

    def replace(self, url: str, body: Json, **params: Any) -> Json:
        return self._demand("PUT", url, body, params)

    def patch(self, url: str, body: Any, *, kind: str = "merge", **params: Any) -> Json:
        return self._demand("PATCH", url, body, params, _PATCHES[kind])

    def apply(self, url: str, body: Json, **params: Any) -> Json:
        """Server-side apply of one object, as the field manager `harness`, conflicts overruled."""
        return self._demand(
            "PATCH", url, body, {"fieldManager": "harness", "force": "true", **params}, _APPLY
        )

    def delete(self, url: str, body: Json | None = None, **params: Any) -> Json:
        return self._demand("DELETE", url, body, params)

    def watch(self, url: str, version: str) -> Iterator[Json]:
        """The events after a version, until the connection ends.

        Raises:
            httpx.HTTPError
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
    def kept(self, collection: str, body: Json) -> Iterator[str]:
        """An object that is there for a while. Returns its path."""
        url = f"{collection}/{body['metadata']['name']}"
        self.create(collection, body)
        try:
            yield url
        finally:
            answer = self.request("DELETE", url)
            if not answer.ok and answer.status != httpx.codes.NOT_FOUND:
                raise ApiError(answer, f"DELETE {url} as {self.user}")

    @contextmanager
    def patched(self, url: str, spec: Mapping[str, Any]) -> Iterator[None]:
        """An object of ours with another spec for a while; the fields that `spec` names are put
        back as they were.
        """
        before = self.get(url)["spec"]
        self.patch(url, {"spec": dict(spec)})
        try:
            yield
        finally:
            self.patch(url, {"spec": {name: before.get(name) for name in spec}})


def _decoded(response: httpx.Response) -> Json:
    try:
        body = response.json()
    except ValueError:
        return {"message": response.text}
    return body if isinstance(body, dict) else {"message": response.text}


def _warning(header: str) -> str:
    """The text of `299 - "text"`."""
    text = header.partition('"')[2].rpartition('"')[0]
    return text.replace('\\"', '"').replace("\\\\", "\\")
