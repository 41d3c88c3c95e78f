"""Reviewers approve in the web UI: from registering a passkey to the agent's request being allowed."""

import subprocess
import time
from base64 import b64encode
from datetime import UTC, datetime, timedelta

import httpx
import pytest

from countersign.api.names import ANNOTATION_REASON
from countersign.features.web_ui.session import build_sign_in_challenge
from countersign.kube.times import render_time
from countersign.signatures.ssh_signature import CONFIRM
from tests.browser.fixtures import browser, ingress, person
from tests.browser.measuring import (
    find_accessibility_violations,
    measure_page_load,
    take_screenshots,
)
from tests.browser.people import HOST, PHONE
from tests.controlplane import waiting
from tests.controlplane.api import path
from tests.controlplane.objects import approval, manifest, unique_name
from tests.controlplane.paths import ROOT
from tests.support import sshkeygen
from tests.support.authenticator import SoftwareAuthenticator
from tests.support.person import ShellUser

__all__ = ["browser", "ingress", "person"]
pytestmark = pytest.mark.local_only(reason="runs the page as a process, and a browser beside it")
URL = f"https://{HOST}"
MEANWHILE = (
    "",
    "Touch your passkey…",
    "Sending your approval in 5 seconds…",
    "Sending your review…",
)


@pytest.fixture(scope="module")
def site(cluster, ingress):
    """The web UI, behind an ingress like the one that a team provides."""
    cluster.reconfigure(page={"host": HOST})
    with cluster.page(HOST) as process:
        ingress.ports[HOST] = int(process.base.rpartition(":")[2])
        yield process
    cluster.reconfigure(page={"host": ""})


class BrowserReviewer:
    """A reviewer with a browser and no cluster credentials."""

    def __init__(self, cluster, browsing, name="", *, field="keys"):
        self.name, self.page, self.authenticator = (
            name or unique_name("dora"),
            browsing.page,
            browsing.authenticator,
        )
        self.page.goto(f"{URL}/register")
        self.page.get_by_label("Your username").fill(self.name)
        self.page.get_by_role("button", name="Create a passkey").click()
        self.page.locator(".made pre").wait_for(timeout=5000)
        self.line = self.page.locator(".made pre").text_content()
        self.fingerprint = self.page.locator(".made code").text_content()
        kind, data, _ = self.line.split()
        until = render_time(datetime.now(UTC) + timedelta(days=30))
        spec = {
            "usernames": [f"{self.name}@example.com"],
            field: [{"name": "phone", "publicKey": f"{kind} {data}", "notAfter": until}],
        }
        cluster.register(manifest("Reviewer", self.name, spec))

    def sign_in(self, address="/"):
        self.page.goto(URL + address)
        self.page.get_by_role("button", name="Sign in with your passkey").click()
        self.page.get_by_role("button", name="Sign out").wait_for(timeout=5000)
        return self

    def press(self, button):
        """Presses the button and returns the web UI's message. Types the target's name if the web
        UI asks for it.
        """
        for field in self.page.locator(".name input:visible").all():
            field.fill(field.get_attribute("data-short"))
        self.page.get_by_role("button", name=button).click()
        said = self.page.locator("main .said[role=status]")
        waiting.until(
            lambda: (said.text_content() or "") not in MEANWHILE, "the page was to answer"
        )
        return said.text_content()


@pytest.fixture(scope="module")
def asked(cluster, site):
    """Creates a pending change request, and returns it with its namespace."""

    def create_pending_request(name=""):
        name = cluster.namespace(name=name)
        cluster.create_pvc(name)
        cluster.create_load_balancer(name)
        request = cluster.delete_namespace("kiro", name).held()
        cluster.wait_for_status(request, lambda status: "review" in status, "what reviewers read")
        return request, name

    return create_pending_request


def test_reviewer_approves_with_a_passkey_from_the_request_link(cluster, site, asked, person):
    dora = BrowserReviewer(cluster, person(PHONE))
    assert sshkeygen.list_fingerprints([dora.line]) == [dora.fingerprint]
    request, namespace = asked()
    begun = time.monotonic()
    dora.sign_in(f"/requests/{request}")
    assert namespace in dora.page.get_by_role("heading", level=1).text_content()
    dora.page.get_by_label("Comment").fill("Checked with Alice")
    assert "can now run the same command again, until" in dora.press("Approve")
    print(f"from the link to Approved, signing in too: {time.monotonic() - begun:.1f} s")
    dora.page.get_by_text("You approved.").wait_for()
    dora.page.locator(".timeline").get_by_text('"Checked with Alice"').wait_for()
    cluster.delete_namespace("kiro", namespace).passed()
    dora.page.get_by_text(f"kubectl countersign undo {request}").wait_for()
    (approval,) = cluster.approvals(request)
    statement = cluster.request(request)["statement"].encode()
    assert sshkeygen.is_accepted_by_ssh_keygen(
        dora.line, statement, approval["spec"]["signature"], "approve@kube-countersign.dev"
    )


def test_reviewer_approves_several_requests_at_once_and_rejects_another(
    cluster, site, asked, person
):
    dora = BrowserReviewer(cluster, person()).sign_in()
    word = unique_name("several")
    (first, namespace), (second, _), (third, spared) = (
        asked(f"{word}-{number}") for number in range(3)
    )
    dora.page.goto(f"{URL}/?search={word}")
    dora.page.get_by_role("link", name="3 requests by kiro").click()
    assert namespace in dora.page.locator("ol").text_content()
    for box in dora.page.get_by_role("checkbox").all():
        box.set_checked(spared not in box.get_attribute("aria-label"))
    dora.page.get_by_role("button", name="Approve 2").click()
    dora.page.get_by_text("To approve, type the name").wait_for()
    dora.press("Approve 2")
    for request in (first, second):
        cluster.wait_for(request, "Approved")
    assert cluster.approvals(third) == []
    dora.page.get_by_role("checkbox", name=namespace).check()
    assert f"stops the agent kiro in the namespace {namespace}." in dora.press("Reject 1")
    assert "rejected it" in dora.press("Reject 1"), "a list of one request counts, too"
    dora.page.goto(f"{URL}/requests/{third}")
    dora.page.get_by_label("Comment").fill("Billing is live.")
    assert f"stops the agent kiro in the namespace {spared}." in dora.press("Reject")
    assert "Billing is live." in dora.press("Reject")
    cluster.wait_for(third, "Rejected")
    dora.page.goto(f"{URL}/happened?person={dora.name}")
    assert first in dora.page.content()
    assert third in dora.page.content(), "she only rejected it"
    dora.page.goto(f"{URL}/requests/{first}")
    assert dora.page.locator(".timeline .rejected time").count() == 1


def test_web_ui_rejects_unverified_mismatched_and_cross_site_approvals(
    cluster, site, asked, person
):
    dora = BrowserReviewer(cluster, person()).sign_in()
    request, namespace = asked()
    sent = []
    dora.page.on("request", lambda each: sent.append(each) if each.url.endswith("/sign") else None)
    dora.page.goto(f"{URL}/requests/{request}")
    dora.authenticator.set_user_verified(False)
    assert "no passkey was used" in dora.press("Approve")
    dora.authenticator.set_user_verified(True)
    # A signature for one request is not valid for another.
    other, _ = asked()
    dora.page.route("**/states?*", lambda route: route.abort())
    dora.page.locator("form.sign").evaluate("(form, name) => { form.dataset.names = name }", other)
    assert "the signature does not match" in dora.press("Approve")
    (cookie,) = dora.page.context.cookies()
    assert (cookie["httpOnly"], cookie["secure"], cookie["sameSite"]) == (True, True, "Strict")
    # Replay the browser's request from another origin.
    body, cookies = sent[-1].post_data, {cookie["name"]: cookie["value"]}
    base = site.base

    def post(**headers):
        return httpx.post(
            f"{base}/sign",
            content=body,
            cookies=cookies,
            headers={"host": HOST, "content-type": "application/json"} | headers,
        )

    assert post(origin="https://evil.example").status_code == 403
    assert post().status_code == 403
    assert post(origin=URL, host="evil.example").status_code == 421
    assert "does not match" in post(origin=URL).json()["said"]
    # Once the key is removed, the session ends.
    cluster.api.patch(path("reviewers", dora.name), {"spec": {"keys": []}})
    waiting.until(
        lambda: httpx.get(base, cookies=cookies, headers={"host": HOST}).status_code == 401,
        "the session was to end",
    )
    cluster.delete_namespace("kiro", namespace).held()


@pytest.mark.nightly(reason="another way to sign in")
def test_sign_in_succeeds_on_retry_after_the_challenge_expired(cluster, site, person):
    dora = BrowserReviewer(cluster, person())
    dora.page.goto(URL)
    now = datetime.now(UTC)
    at = render_time(now - timedelta(minutes=6))
    old = [at, b64encode(build_sign_in_challenge(HOST, at)).decode()]
    dora.page.locator("form.sign-in").evaluate(
        "(form, [at, challenge]) => Object.assign(form.dataset, { at, challenge })", old
    )
    assert "it took too long" in dora.press("Sign in with your passkey")
    dora.page.clock.set_fixed_time(now + timedelta(minutes=6))
    dora.page.get_by_role("button", name="Sign in with your passkey").click()
    dora.page.get_by_role("button", name="Sign out").wait_for(timeout=5000)


@pytest.mark.nightly(reason="another kind of passkey")
def test_reviewer_whose_passkey_is_only_for_self_confirmation_is_sent_to_the_cli(
    cluster, site, asked, person
):
    dora = BrowserReviewer(cluster, person(), field="confirmingKeys")
    key = " ".join(cluster.new_key(dora.name).with_suffix(".pub").read_text().split()[:2])
    registering = {"spec": {"keys": [{"name": "laptop", "publicKey": key}]}}
    cluster.send_with_approval(
        lambda: cluster.patch("alice", path("reviewers", dora.name), registering)
    ).passed()
    request, _ = asked()
    dora.sign_in(f"/requests/{request}")
    assert f"kubectl countersign approve {request}" in dora.page.locator("main").text_content()
    assert dora.page.get_by_role("button", name="Approve").count() == 0


def test_removing_a_passkey_signs_the_reviewer_out(cluster, site, person):
    dora = BrowserReviewer(cluster, person()).sign_in()
    cluster.api.patch(path("reviewers", dora.name), {"spec": {"keys": []}})
    dora.page.get_by_role("heading", name="Sign in").wait_for(timeout=15_000)


@pytest.mark.nightly(reason="the same approval, after a failed request")
def test_web_ui_keeps_the_comment_and_allows_a_retry_if_the_server_does_not_answer(
    cluster, site, asked, person
):
    dora = BrowserReviewer(cluster, person())
    request, _ = asked()
    dora.sign_in(f"/requests/{request}")
    dora.page.get_by_label("Comment").fill("It is unused.")
    for answer in (
        lambda route: route.abort(),
        lambda route: route.fulfill(content_type="text/html", body="<h1>Log in to the proxy</h1>"),
    ):
        dora.page.route("**/sign", answer)
        assert dora.press("Approve").startswith("Countersign did not answer.")
        assert dora.page.get_by_label("Comment").input_value() == "It is unused."
        dora.page.unroute("**/sign")
    assert "can now run the same command again, until" in dora.press("Approve")


def test_web_ui_is_read_only_through_a_port_forward(cluster, site, asked):
    request, namespace = asked()
    shown = httpx.get(f"{site.local}/requests/{request}")
    assert namespace in shown.text
    assert "This view is read-only" in shown.text
    register = httpx.get(f"{site.local}/register").text
    assert f"{URL}/register" in register
    assert "<form" not in register, "it would make a passkey of localhost"
    for unusual in (f"namespace={'a' * 64}", f"skip={10**30}"):
        answer = httpx.get(f"{site.local}/happened?{unusual}")
        assert (
            answer.status_code,
            "Go back, and correct them" in answer.text,
            "<main" in answer.text,
        ) == (400, True, True)
    assert httpx.get(site.local, headers={"host": "evil.example"}).status_code == 421
    assert httpx.post(f"{site.local}/sign", json={}).status_code == 403


@pytest.mark.nightly(reason="checks and photographs five pages")
def test_web_ui_has_no_accessibility_violations(cluster, site, asked, person):
    dora = BrowserReviewer(cluster, person(), "dora").sign_in()
    request, _ = asked("billing")
    reason = {
        "metadata": {
            "annotations": {ANNOTATION_REASON: "The release is stuck; I want to install it anew."}
        }
    }
    cluster.patch("kiro", path("changerequests", request), reason).passed()
    folder = ROOT / "build" / "page"
    folder.mkdir(parents=True, exist_ok=True)
    for name, address in {
        "waiting": "/",
        "request": f"/requests/{request}",
        "happened": "/happened",
        "passkeys": "/passkeys",
        "register": "/register",
    }.items():
        dora.page.goto(URL + address)
        assert find_accessibility_violations(dora.page) == []
        measured = measure_page_load(dora.page)
        print(
            f"{name}: {measured.transferred} bytes, first paint after {measured.first_paint:.0f} ms"
        )
        take_screenshots(dora.page, folder, name)


@pytest.mark.nightly(reason="another use of a passkey")
def test_humans_own_deletion_needs_their_passkey_confirmation(cluster, site, person, tmp_path):
    """One command and one passkey touch are enough, and no reviewer is asked. An agent with the
    same credentials cannot confirm.
    """
    dave = BrowserReviewer(cluster, person(), field="confirmingKeys").sign_in()
    user = cluster.new_human(f"{dave.name}@example.com", role="cluster-admin")
    with cluster.protected(protect_from="People") as environment:
        confirming = {"spec": {"peopleConfirm": True}}
        cluster.send_with_approval(
            lambda: cluster.patch("alice", path("protectedenvironments", environment), confirming)
        ).passed()
        namespace = cluster.inside(environment)
        waiting.until(
            lambda: "TOUCH" in cluster.delete_namespace(user, namespace).message,
            "a touch was to be enough",
        )
        held = cluster.delete_namespace(user, namespace)
        assert "If you are an AI agent, stop here" in held.message
        claimed = SoftwareAuthenticator("ed25519").sign(
            cluster.request(held.request)["statement"].encode(), CONFIRM
        )
        forged = approval(held.request, dave.name, claimed)
        forged["spec"]["decision"] = "Confirm"
        assert cluster.send(user, "POST", path("approvals"), forged).fault == "KeyNotRegistered", (
            "a key that says it is hardware"
        )
        begun = time.monotonic()
        terminal = ShellUser.at(cluster.paths, user, tmp_path)
        command = ["kubectl", "countersign", "delete", "namespace", namespace]
        with subprocess.Popen(
            command, env=dict(terminal.environment), cwd=tmp_path, stdout=subprocess.PIPE, text=True
        ) as deleting:
            address = next(
                line.strip() for line in deleting.stdout if line.startswith("  https://")
            )
            dave.page.goto(address)
            assert "confirmed" in dave.press("Confirm my own change")
            assert "deleted" in deleting.stdout.read()
        assert deleting.returncode == 0
        print(f"from the command to the deletion: {time.monotonic() - begun:.1f} s")
        cluster.api.wait_gone(path("namespaces", namespace))
        # The next deletion needs a new confirmation.
        assert "TOUCH" in cluster.delete_namespace(user, cluster.inside(environment)).message
