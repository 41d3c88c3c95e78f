"""Serves the real web UI over a few in-memory change requests, for tests that use it in a browser."""

import asyncio
import socket
from collections.abc import Iterator
from contextlib import contextmanager
from copy import deepcopy
from dataclasses import replace
from datetime import timedelta
from threading import Thread
from typing import Any

from countersign.api.names import ANNOTATION_REASON
from countersign.api.types import Target
from countersign.api.v1alpha1 import render_change_request
from countersign.features.web_ui.app import create_web_ui_app
from countersign.features.web_ui.cache import WebUiCache
from countersign.features.web_ui.signing import ApprovalSubmitter
from countersign.http.server import HttpServer
from countersign.kube.api import NotFoundError
from countersign.kube.clock import SystemClock
from countersign.kube.document import Json, JsonObject
from countersign.kube.times import render_time
from tests.browser.people import HOST, Person
from tests.support.objects import build_change_request
from tests.support.signing_desk import build_reviewed_status

REVIEWERS = ["dora", "erin"]
URL = f"https://{HOST}"
STATUS = "main .said[role=status]"


class WebUiSite:
    """Unlike in a cluster, every passkey signature counts, and does so immediately.

    `local` is the port of the read-only UI.
    """

    def __init__(self) -> None:
        self.requests: dict[str, Json] = {}
        self.comments: list[str] = []
        self.public_keys: dict[str, tuple[str, ...]] = {}
        self.cache = WebUiCache(HOST)
        self.listening = [socket.create_server(("127.0.0.1", 0)) for _ in range(2)]
        self.port, self.local = (each.getsockname()[1] for each in self.listening)
        clock = SystemClock()
        app = create_web_ui_app(
            self.cache,
            ApprovalSubmitter(self, self.cache, clock),
            clock,
            host=HOST,
            local=self.local,
            ready=str,
            cool_off=timedelta(hours=1),
        )
        self.web = HttpServer(app, None)
        self.loop = asyncio.new_event_loop()

    @contextmanager
    def running(self) -> Iterator[WebUiSite]:
        thread = Thread(
            target=self.loop.run_until_complete, args=(self.web.serve(sockets=self.listening),)
        )
        thread.start()
        try:
            yield self
        finally:
            self.web.should_exit = True
            thread.join()
            self.loop.close()

    def add_deletion_request(
        self, name: str, *, status: JsonObject | None = None, reason: str = "", **fields: Any
    ) -> str:
        """Adds an agent's change request to delete this namespace, and returns the request's name."""
        now = SystemClock().now()
        request = build_change_request(
            **{
                "target": Target("", "v1", "namespaces", name, uid=name),
                "expires_at": now + timedelta(hours=24),
                **fields,
            }
        )
        document = render_change_request(
            replace(request, meta=replace(request.meta, name=f"delete-{name}"))
        )
        document["metadata"]["creationTimestamp"] = render_time(now)
        document["metadata"].setdefault("annotations", {})[ANNOTATION_REASON] = reason
        self.store(
            {
                **document,
                "status": {
                    "outcome": "Pending",
                    "message": "",
                    "eligibleReviewers": REVIEWERS,
                    "remainingReviewers": REVIEWERS,
                    **build_reviewed_status(),
                    **(status or {}),
                },
            }
        )
        return f"delete-{name}"

    def register_reviewer(
        self, name: str, *lines: str, last_signed: str = "", until: str = ""
    ) -> None:
        """Registers a Reviewer with these passkeys."""
        self.public_keys[name] = lines
        until = until or render_time(SystemClock().now() + timedelta(days=30))
        keys = [
            {"name": f"phone-{number}", "publicKey": line, "notAfter": until}
            for number, line in enumerate(lines)
        ]
        spec, status = (
            {"usernames": [f"{name}@example.com"], "keys": keys},
            {"lastSigned": last_signed},
        )
        self._notify_listener(
            self.cache.handle_reviewer_event,
            {"metadata": {"name": name}, "spec": spec, "status": status},
        )

    def set_status(self, name: str, **fields: Any) -> None:
        document = deepcopy(self.requests[name])
        document["status"] |= fields
        self.store(document)

    def store(self, document: Json) -> None:
        document["metadata"]["resourceVersion"] = str(
            int(document["metadata"].get("resourceVersion", 0)) + 1
        )
        self.requests[document["metadata"]["name"]] = document
        self._notify_listener(self.cache.handle_request_event, document)

    def _notify_listener(self, listener: Any, document: Json) -> None:
        """The web UI's cache may be changed only from the server's thread."""
        self.loop.call_soon_threadsafe(listener, "MODIFIED", document)

    async def get(self, path: str) -> Json:
        name = path.rpartition("/")[2]
        if name not in self.requests:
            raise NotFoundError(404, f"{name} is not there")
        return self.requests[name]

    async def create(self, _path: str, approval: JsonObject) -> None:
        self.comments.append(approval["spec"]["comment"])
        outcome = {"Reject": "Rejected"}.get(approval["spec"]["decision"], "Approved")
        signed = {"reviewer": approval["spec"]["reviewer"], "at": render_time(SystemClock().now())}
        self.set_status(
            approval["spec"]["changeRequest"],
            outcome=outcome,
            approvals=[signed],
            message=f"{outcome} by {signed['reviewer']}.",
        )


def sign_in(site: WebUiSite, person: Person, name: str = "dora") -> Person:
    """Create a passkey in the person's browser, register it, and sign in with it."""
    page = person.page
    page.goto(f"{URL}/register")
    page.get_by_label("Your username").fill(name)
    page.get_by_role("button", name="Create a passkey").click()
    page.locator(".made pre").wait_for()
    assert "ready" in page.evaluate("document.activeElement.textContent"), "for screen readers"
    site.register_reviewer(name, page.locator(".made pre").text_content())
    page.goto(URL)
    page.get_by_role("button", name="Sign in with your passkey").click()
    page.get_by_role("button", name="Sign out").wait_for()
    return person
