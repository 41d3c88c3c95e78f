"""The webhook's application with every feature on, as app/webhook_wiring.py builds it."""

from types import SimpleNamespace

import httpx
import pytest
from fastapi.routing import iter_route_contexts

from countersign.api.history import get_history_namespace
from countersign.api.names import STOPPED_WATCHES_WARNING
from countersign.app.webhook_wiring import build_webhook_app
from tests.support.replicas import WebhookScenario
from tests.support.webhook import build_admission_review

PROBES = {"/livez", "/readyz", "/metrics"}


@pytest.fixture
def story():
    return WebhookScenario()


@pytest.fixture
def app(story):
    replica = story.add_replica(history=True, authorizer=True, client_names=("kube-apiserver",))
    return build_webhook_app(replica.services)


@pytest.fixture
def review_paths(story, app):
    """The path of every route but the probes, so that a new route is tested too."""
    store = story.world.create("namespaces", get_history_namespace("countersign"))
    paths = {route.path.partition("{")[0] for route in iter_route_contexts(app.routes)} - PROBES
    assert paths >= {"/validate", "/rules", "/label", "/heartbeat", "/history", "/authorize"}
    secret = {"/history", "/deletions", "/cluster-deletions", "/operator-deletions"}
    return sorted(paths - secret | {f"{each}/{store['metadata']['uid']}" for each in secret})


async def post_invalid_body(app, paths, *, client_name):
    """The HTTP status by path."""
    connection = SimpleNamespace(
        client_name=client_name, record_activity=lambda: None, web=SimpleNamespace(draining=False)
    )

    async def serve(scope, receive, send):
        await app({**scope, "state": {"connection": connection}}, receive, send)

    async with httpx.AsyncClient(transport=httpx.ASGITransport(serve), base_url="http://x") as http:
        return {path: (await http.post(path, content=b"{")).status_code for path in paths}


@pytest.mark.parametrize(("client_name", "status"), [("", 403), ("kube-apiserver", 400)])
async def test_every_webhook_route_checks_the_client_certificate_before_parsing_the_body(
    app, review_paths, client_name, status
):
    statuses = await post_invalid_body(app, review_paths, client_name=client_name)
    assert statuses == dict.fromkeys(review_paths, status)


@pytest.mark.usefixtures("review_paths")
async def test_history_is_not_found_without_its_secret_path(app):
    paths = ["/history", "/history/guess", "/deletions", "/deletions/guess"]
    statuses = await post_invalid_body(app, paths, client_name="kube-apiserver")
    assert statuses == dict.fromkeys(paths, 404)


async def test_deletion_is_denied_until_the_history_can_answer(story, app):
    connection = SimpleNamespace(
        client_name="kube-apiserver",
        record_activity=lambda: None,
        web=SimpleNamespace(draining=False),
    )

    async def serve(scope, receive, send):
        await app({**scope, "state": {"connection": connection}}, receive, send)

    async def is_allowed():
        answer = await http.post("/ready-to-copy/advice", content=build_admission_review())
        return answer.json()["response"]["allowed"]

    async with httpx.AsyncClient(transport=httpx.ASGITransport(serve), base_url="http://x") as http:
        assert not await is_allowed()
        story.world.create("namespaces", get_history_namespace("countersign"))
        assert await is_allowed()


async def test_answer_to_the_heartbeat_names_the_stopped_watches(story):
    app = build_webhook_app(
        story.add_replica().services, list_stopped_watches=lambda: ["roles (403)"]
    )
    connection = SimpleNamespace(
        client_name="", record_activity=lambda: None, web=SimpleNamespace(draining=False)
    )

    async def serve(scope, receive, send):
        await app({**scope, "state": {"connection": connection}}, receive, send)

    dry = build_admission_review("allow").replace(b'"uid"', b'"dryRun": true, "uid"')
    async with httpx.AsyncClient(transport=httpx.ASGITransport(serve), base_url="http://x") as http:
        answer = await http.post("/heartbeat", content=dry)
    assert f"{STOPPED_WATCHES_WARNING}roles (403)" in answer.json()["response"]["warnings"]
