"""The adapters that talk to the API server, against a simulated one: requests, errors, and change
requests.
"""

import asyncio
import socket
import ssl
from urllib.parse import urlsplit

import pytest

from countersign.kube.api import ApiError, ConflictError, GoneError, NotFoundError
from countersign.kube.client import KubernetesApi
from countersign.kube.errors import UnableError, WireError
from countersign.webhook.change_request_client import ApiRequests
from tests.contract._apis import NAMESPACES, status
from tests.contract.conftest import client_of
from tests.support.objects import change_request
from tests.support.world import path_of

# ── requests ──────────────────────────────────────────────────────────────────────────────────────


async def test_what_is_sent(api, server):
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
    ("DELETE", lambda api: api.delete(f"{NAMESPACES}/x", uid="u-1")),
])  # fmt: skip
async def test_the_other_verbs(api, server, method, call):
    server.answer("/x", 200, {"kind": "Any"})
    await call(api)
    (asked,) = server.asked
    assert asked.method == method
    if method == "DELETE":
        assert asked.body["preconditions"] == {"uid": "u-1"}
    if method == "PATCH":
        assert asked.headers["Content-Type"] == "application/merge-patch+json"


async def test_an_error_that_breaks_off_is_an_error_of_the_api_server(api, server):
    """Whoever follows a collection tries again after an ApiError, and ends with any other."""
    server.answer(NAMESPACES, 503, status(503), times=3, breaks_off=True)
    with pytest.raises(ApiError, match="broke off"):
        await api.dry_patch(f"{NAMESPACES}/x")
    with pytest.raises(ApiError, match="broke off"):
        await anext(api.watch(NAMESPACES, resource_version="1", seconds=1))
    with pytest.raises(ApiError, match="broke off"):
        await api.get(NAMESPACES)


@pytest.mark.usefixtures("strict")
async def test_the_authority_of_an_older_cluster_is_accepted(server):
    with socket.create_connection(("127.0.0.1", urlsplit(server.url).port or 0)) as plain:
        context = ssl.create_default_context(cafile=server.ca_file)
        with pytest.raises(ssl.SSLCertVerificationError, match="Missing"):
            await asyncio.to_thread(context.wrap_socket, plain, server_hostname="127.0.0.1")
    async with client_of(server) as api:
        assert await api.get(NAMESPACES)


@pytest.mark.parametrize("code", [429, 503])
async def test_a_busy_api_server_is_asked_once_more_when_it_says(api, server, code):
    server.answer("/payments", code, status(code), headers={"Retry-After": "1"})
    server.answer("/payments", 200, {"kind": "Namespace"})
    assert await api.get(f"{NAMESPACES}/payments", timeout=5) == {"kind": "Namespace"}


@pytest.mark.parametrize(("pause", "asked"), [("1", 2), ("9", 1), ("", 1), ("soon", 1)])
async def test_a_busy_api_server_is_not_waited_for_in_vain(api, server, pause, asked):
    server.answer("/payments", 429, status(429), times=9, headers={"Retry-After": pause})
    begun = asyncio.get_running_loop().time()
    with pytest.raises(ApiError, match="the API server says 429"):
        await api.get(f"{NAMESPACES}/payments", timeout=5)
    assert len(server.asked) == asked
    assert asyncio.get_running_loop().time() - begun < 3


async def test_a_dry_run_brings_the_warnings(api, server):
    server.answer("/x/status", 200, {"kind": "Any"}, headers={"Warning": '299 - "careful"'})
    assert await api.dry_patch(f"{NAMESPACES}/x/status") == ('299 - "careful"',)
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
async def test_errors_in_the_api_servers_words(api, server, code, kind):
    server.answer("/payments", code, status(code))
    with pytest.raises(ApiError) as error:
        await api.get(f"{NAMESPACES}/payments")
    assert type(error.value) is kind
    assert error.value.status == code
    assert str(error.value) == f"the API server says {code}"


@pytest.mark.parametrize(
    "body", [b"404 page not found\n", b"{}", b"[]", b"\xff", b"", b'{"kind":"Status","code":500}']
)
async def test_a_404_of_somebody_else_is_no_absence(api, server, body):
    server.answer("/payments", 404, body)
    with pytest.raises(ApiError) as error:
        await api.get(f"{NAMESPACES}/payments")
    assert not isinstance(error.value, NotFoundError)
    assert error.value.status == 404


@pytest.mark.parametrize("body", [b"<html>", b"", b"\xff", b'{"a": NaN}'])
async def test_an_answer_that_is_not_json(api, server, body):
    server.answer("/payments", 200, body)
    with pytest.raises(ApiError, match="not JSON"):
        await api.get(f"{NAMESPACES}/payments")


async def test_numbers_come_as_they_were_written(api, server):
    server.answer("/payments", 200, b'{"n": 1.50}')
    assert (await api.get(f"{NAMESPACES}/payments"))["n"].text == "1.50"


async def test_an_api_server_that_does_not_answer(api, server):
    server.delay = 5
    with pytest.raises(ApiError, match=r"no answer|out of reach") as error:
        await api.get(f"{NAMESPACES}/payments", timeout=0.05)
    assert error.value.status == 0


async def test_an_api_server_that_is_not_there(server):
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
async def test_no_proxy_is_taken_from_the_environment(server, monkeypatch, name):
    """A cluster's images often carry one for the way out; the API server is never on that way, and
    what it says decides.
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


async def test_the_token_is_read_anew(api, server, monkeypatch):
    await api.get(NAMESPACES)
    server.token = "another"
    server.token_file.write_text("another\n")
    monkeypatch.setattr("countersign.kube.client._TOKEN_AGE", 3600.0)
    with pytest.raises(ApiError) as error:
        await api.get(NAMESPACES)
    assert error.value.status == 401
    monkeypatch.setattr("countersign.kube.client._TOKEN_AGE", 0.0)
    await api.get(NAMESPACES)
    server.token_file.unlink()
    with pytest.raises(ApiError, match="token file"):
        await api.get(NAMESPACES)


# ── change requests ───────────────────────────────────────────────────────────────────────────────

POSITION = f"webhook-a/p1:7:{'0' * 64}"


async def test_a_request_is_a_witness_of_the_decision_log(api, world):
    request = change_request()
    assert await ApiRequests(api, lambda: POSITION).create(request, timeout=5)
    stored = world.objects[path_of("changerequests", request.meta.name)]
    assert stored["metadata"]["annotations"] == {"kube-countersign.dev/log": POSITION}
    assert "webhook-a" not in str(stored["spec"]), "nobody signs for it"


@pytest.mark.parametrize("code", [400, 403, 422, 500])
async def test_a_request_that_cannot_be_written(api, server, code):
    server.answer("/changerequests", code, status(code))
    with pytest.raises(UnableError, match="no change request could be written"):
        await ApiRequests(api, lambda: POSITION).create(change_request(), timeout=5)


async def test_a_request_that_is_none_of_ours_is_as_absent(api, world, server):
    world.create("changerequests", "odd", spec={"what": "ever"})
    assert await ApiRequests(api, lambda: POSITION).get("odd", timeout=5) is None
    server.answer("/odd", 500, status(500))
    with pytest.raises(UnableError):
        await ApiRequests(api, lambda: POSITION).get("odd", timeout=5)


async def test_what_no_change_request_can_hold_is_no_outage(api, server):
    words = 'ChangeRequest.kube-countersign.dev "x" is invalid: spec.requester.username: Too long: may not be more than 1024 bytes'
    server.answer("/changerequests", 422, {**status(422), "message": words})
    with pytest.raises(
        WireError,
        match=f"no valid ChangeRequest can describe it. Ask your platform team for help: {words}",
    ):
        await ApiRequests(api, lambda: POSITION).create(change_request(), timeout=5)
    server.answer("/changerequests", 500, status(500))
    with pytest.raises(UnableError):
        await ApiRequests(api, lambda: POSITION).create(change_request(), timeout=5)
