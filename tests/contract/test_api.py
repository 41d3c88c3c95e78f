"""Tests for the API client and its adapters against a simulated API server: requests, errors, and
change requests.
"""

import asyncio
import socket
import ssl
from urllib.parse import urlsplit

import pytest

from countersign.kube import client
from countersign.kube.api import ApiError, ConflictError, GoneError, NotFoundError
from countersign.kube.client import KubernetesApi
from countersign.kube.errors import CannotDecideError, MalformedObjectError
from countersign.webhook.change_request_client import ApiChangeRequestStore
from tests.contract._apis import NAMESPACES, build_status_body, record_sleeps
from tests.contract.conftest import connect_client
from tests.support.objects import build_change_request
from tests.support.world import build_api_path

# ── requests ──────────────────────────────────────────────────────────────────────────────────────


async def test_create_sends_json_body_user_agent_and_bearer_token(api, server):
    await api.create(
        "/apis/kube-countersign.dev/v1alpha1/changerequests",
        {"metadata": {"name": "x"}, "spec": {"a": "ä"}},
    )
    (asked,) = server.asked
    assert (asked.method, asked.body) == ("POST", {"metadata": {"name": "x"}, "spec": {"a": "ä"}})
    assert asked.headers["User-Agent"] == "tests"
    assert asked.headers["Authorization"] == "Bearer the-token"


@pytest.mark.parametrize(("method", "call"), [
    ("PUT", lambda api: api.replace(f"{NAMESPACES}/x", {"a": 1})),
    ("PATCH", lambda api: api.patch(f"{NAMESPACES}/x", {"a": 1})),
    ("DELETE", lambda api: api.delete(f"{NAMESPACES}/x", uid="u-1", version="7")),
])  # fmt: skip
async def test_client_sends_the_right_http_method_for_each_verb(api, server, method, call):
    server.queue_response("/x", 200, {"kind": "Any"})
    await call(api)
    (asked,) = server.asked
    assert asked.method == method
    if method == "DELETE":
        assert asked.body["preconditions"] == {"uid": "u-1", "resourceVersion": "7"}
    if method == "PATCH":
        assert asked.headers["Content-Type"] == "application/merge-patch+json"


async def test_truncated_error_response_raises_api_error(api, server):
    """A watch loop retries after an ApiError, but stops on any other exception."""
    server.queue_response(NAMESPACES, 503, build_status_body(503), times=3, breaks_off=True)
    with pytest.raises(ApiError, match="broke off"):
        await api.collect_dry_run_warnings(f"{NAMESPACES}/x")
    with pytest.raises(ApiError, match="broke off"):
        await anext(api.watch(NAMESPACES, resource_version="1", seconds=1))
    with pytest.raises(ApiError, match="broke off"):
        await api.get(NAMESPACES)


@pytest.mark.usefixtures("strict")
async def test_ca_certificate_of_an_older_cluster_is_accepted(server):
    with socket.create_connection(("127.0.0.1", urlsplit(server.url).port or 0)) as plain:
        context = ssl.create_default_context(cafile=server.ca_file)
        with pytest.raises(ssl.SSLCertVerificationError, match="Missing"):
            await asyncio.to_thread(context.wrap_socket, plain, server_hostname="127.0.0.1")
    async with connect_client(server) as api:
        assert await api.get(NAMESPACES)


@pytest.mark.parametrize("code", [429, 503])
async def test_client_retries_once_after_the_retry_after_delay(api, server, code):
    server.queue_response("/payments", code, build_status_body(code), headers={"Retry-After": "1"})
    server.queue_response("/payments", 200, {"kind": "Namespace"})
    assert await api.get(f"{NAMESPACES}/payments", timeout=5) == {"kind": "Namespace"}


@pytest.mark.parametrize(("pause", "slept"), [("1", [1]), ("90", []), ("", []), ("soon", [])])
async def test_client_does_not_retry_twice_or_wait_beyond_its_timeout(
    api, server, monkeypatch, pause, slept
):
    server.queue_response(
        "/payments", 429, build_status_body(429), times=9, headers={"Retry-After": pause}
    )
    pauses = record_sleeps(monkeypatch, client)
    with pytest.raises(ApiError, match="the API server says 429"):
        await api.get(f"{NAMESPACES}/payments", timeout=60)
    assert pauses == slept
    assert len(server.asked) == 1 + len(slept)


async def test_dry_run_patch_returns_the_warning_headers(api, server):
    server.queue_response("/x/status", 200, {"kind": "Any"}, headers={"Warning": '299 - "careful"'})
    assert await api.collect_dry_run_warnings(f"{NAMESPACES}/x/status") == ('299 - "careful"',)
    assert await api.get(NAMESPACES), "the connection goes on"
    (asked, _) = server.asked
    assert (asked.method, asked.query, asked.body) == ("PATCH", {"dryRun": "All"}, {})


@pytest.mark.parametrize(
    ("code", "kind"),
    [
        (404, NotFoundError),
        (409, ConflictError),
        (410, GoneError),
        (403, ApiError),
        (429, ApiError),
        (500, ApiError),
    ],
)
async def test_api_error_carries_the_servers_status_and_message(api, server, code, kind):
    server.queue_response("/payments", code, build_status_body(code))
    with pytest.raises(ApiError) as error:
        await api.get(f"{NAMESPACES}/payments")
    assert type(error.value) is kind
    assert error.value.status == code
    assert str(error.value) == f"the API server says {code}"


@pytest.mark.parametrize(("code", "reason"), [(409, "AlreadyExists"), (429, "TooManyRequests")])
async def test_api_error_carries_the_servers_reason(api, server, code, reason):
    body = build_status_body(code) | {"reason": reason}
    server.queue_response(NAMESPACES, code, body, headers={"Retry-After": "90"})
    with pytest.raises(ApiError) as error:
        await api.create(NAMESPACES, {"metadata": {"name": "payments"}})
    assert error.value.reason == reason


async def test_webhooks_denial_cannot_pass_for_a_taken_name(api, server):
    message = 'admission webhook "unique.example.com" denied the request: it already exists'
    body = build_status_body(409) | {"reason": "AlreadyExists", "message": message}
    server.queue_response(NAMESPACES, 409, body)
    with pytest.raises(ApiError) as error:
        await api.create(NAMESPACES, {"metadata": {"name": "payments"}})
    assert error.value.reason == ""


@pytest.mark.parametrize(
    "body", [b"404 page not found\n", b"{}", b"[]", b"\xff", b"", b'{"kind":"Status","code":500}']
)
async def test_404_that_is_not_from_the_api_server_does_not_mean_the_object_is_absent(
    api, server, body
):
    server.queue_response("/payments", 404, body)
    with pytest.raises(ApiError) as error:
        await api.get(f"{NAMESPACES}/payments")
    assert not isinstance(error.value, NotFoundError)
    assert error.value.status == 404


async def test_unserved_path_of_kubernetes_1_38_does_not_mean_the_object_is_absent(api, server):
    body = b'{"kind":"Status","code":404,"reason":"NotFound","message":"404 page not found"}'
    server.queue_response("/payments", 404, body)
    with pytest.raises(ApiError) as error:
        await api.get(f"{NAMESPACES}/payments")
    assert (type(error.value), error.value.status) == (ApiError, 404)


@pytest.mark.parametrize("body", [b"<html>", b"", b"\xff", b'{"a": NaN}'])
async def test_non_json_response_raises_api_error(api, server, body):
    server.queue_response("/payments", 200, body)
    with pytest.raises(ApiError, match="not JSON"):
        await api.get(f"{NAMESPACES}/payments")


async def test_json_numbers_keep_their_original_text(api, server):
    server.queue_response("/payments", 200, b'{"n": 1.50}')
    assert (await api.get(f"{NAMESPACES}/payments"))["n"].text == "1.50"


async def test_timeout_raises_api_error_with_status_zero(api, server):
    server.delay = 5
    with pytest.raises(ApiError, match=r"no answer|out of reach") as error:
        await api.get(f"{NAMESPACES}/payments", timeout=0.05)
    assert error.value.status == 0


async def test_write_timeout_is_the_default_of_writes_alone(server):
    server.delay = 0.3
    path = f"{NAMESPACES}/payments"
    async with connect_client(server, write_timeout=0.05) as api:
        for write in (api.create, api.replace, api.patch):
            with pytest.raises(ApiError, match=r"no answer|out of reach"):
                await write(path, {})
        with pytest.raises(NotFoundError):
            await api.delete(path, timeout=5)
        with pytest.raises(NotFoundError):
            await api.get(path)


async def test_unreachable_api_server_raises_api_error(server):
    api = KubernetesApi(
        server="https://127.0.0.1:1",
        ca_file=server.ca_file,
        token_file=server.token_file,
        user_agent="x",
    )
    with pytest.raises(ApiError, match="out of reach"):
        await api.get(NAMESPACES)
    await api.close()


@pytest.mark.parametrize("name", ["HTTPS_PROXY", "https_proxy"])
async def test_client_ignores_proxy_environment_variables(server, monkeypatch, name):
    """A cluster's pods often have an egress proxy configured. The API server is never behind it,
    and its responses determine our decisions.
    """
    for known in ("NO_PROXY", "no_proxy"):
        monkeypatch.delenv(known, raising=False)
    monkeypatch.setenv(name, "http://127.0.0.1:9")
    api = KubernetesApi(
        server=server.url, ca_file=server.ca_file, token_file=server.token_file, user_agent="x"
    )
    await api.get(NAMESPACES)
    await api.close()
    assert server.asked


async def test_client_rereads_the_token_file_after_its_cache_expires(api, server, monkeypatch):
    await api.get(NAMESPACES)
    server.token = "another"
    server.token_file.write_text("another\n")
    monkeypatch.setattr("countersign.kube.client._TOKEN_RELOAD_INTERVAL", 3600.0)
    with pytest.raises(ApiError) as error:
        await api.get(NAMESPACES)
    assert error.value.status == 401
    monkeypatch.setattr("countersign.kube.client._TOKEN_RELOAD_INTERVAL", 0.0)
    await api.get(NAMESPACES)
    server.token_file.unlink()
    with pytest.raises(ApiError, match="token file"):
        await api.get(NAMESPACES)


# ── change requests ───────────────────────────────────────────────────────────────────────────────

POSITION = f"webhook-a/p1:7:{'0' * 64}"


async def test_change_request_is_annotated_with_the_decision_log_position(api, world):
    request = build_change_request()
    assert await ApiChangeRequestStore(api, lambda: POSITION).create(request, timeout=5)
    stored = world.objects[build_api_path("changerequests", request.meta.name)]
    assert stored["metadata"]["annotations"] == {"kube-countersign.dev/log": POSITION}
    assert "webhook-a" not in str(stored["spec"]), "nobody signs for it"


@pytest.mark.parametrize("code", [400, 403, 422, 500])
async def test_failure_to_create_a_change_request_raises_cannot_decide_error(api, server, code):
    server.queue_response("/changerequests", code, build_status_body(code))
    with pytest.raises(CannotDecideError, match="no change request could be written"):
        await ApiChangeRequestStore(api, lambda: POSITION).create(build_change_request(), timeout=5)


async def test_unparsable_change_request_is_treated_as_absent(api, world, server):
    world.create("changerequests", "odd", spec={"what": "ever"})
    assert await ApiChangeRequestStore(api, lambda: POSITION).get("odd", timeout=5) is None
    server.queue_response("/odd", 500, build_status_body(500))
    with pytest.raises(CannotDecideError):
        await ApiChangeRequestStore(api, lambda: POSITION).get("odd", timeout=5)


async def test_change_too_large_for_a_change_request_is_denied_and_not_reported_as_an_outage(
    api, server
):
    words = 'ChangeRequest.kube-countersign.dev "x" is invalid: spec.requester.username: Too long: may not be more than 1024 bytes'
    server.queue_response("/changerequests", 422, {**build_status_body(422), "message": words})
    with pytest.raises(
        MalformedObjectError,
        match=f"no valid ChangeRequest can describe it. Ask your platform team for help: {words}",
    ):
        await ApiChangeRequestStore(api, lambda: POSITION).create(build_change_request(), timeout=5)
    server.queue_response("/changerequests", 500, build_status_body(500))
    with pytest.raises(CannotDecideError):
        await ApiChangeRequestStore(api, lambda: POSITION).create(build_change_request(), timeout=5)
