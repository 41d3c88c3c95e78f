"""How the web UI responds to its own URLs and to unknown ones."""

import re

import httpx
import pytest

from tests.browser.people import HOST
from tests.controlplane import waiting
from tests.features.web_ui.site import WebUiSite
from tests.support.authenticator import SoftwareAuthenticator


@pytest.fixture(scope="module")
def site():
    with WebUiSite().running() as running:
        yield running


@pytest.mark.parametrize(
    ("address", "status"),
    [("/nothing", 404), ("/requests", 404), ("/requests/a/b", 404), ("/sign", 405)],
)
def test_error_response_is_html_for_browsers_and_json_for_other_clients(site, address, status):
    def get_with_accept_header(accept):
        return httpx.get(
            f"http://127.0.0.1:{site.port}{address}", headers={"host": HOST, "accept": accept}
        )

    shown = get_with_accept_header(
        "text/html,application/xhtml+xml,application/xml;q=0.9,*/*;q=0.8"
    )
    assert (shown.status_code, shown.headers["content-type"]) == (
        status,
        "text/html; charset=utf-8",
    )
    assert "There is no such page." in shown.text
    assert 'href="/">Go to the inbox' in shown.text
    for accept in ("application/json", "*/*"):
        assert (
            get_with_accept_header(accept).status_code,
            list(get_with_accept_header(accept).json()),
        ) == (status, ["detail"])


@pytest.mark.parametrize("host", ["192.0.2.7", "192.0.2.7:8080", "[2001:db8::7]:8080"])
def test_health_check_by_ip_address_succeeds_but_cannot_read_other_paths(site, host):
    root, other = (
        httpx.get(f"http://127.0.0.1:{site.port}{address}", headers={"host": host})
        for address in ("/", "/happened")
    )
    assert (root.status_code, root.text, other.status_code) == (200, "ok", 421)


@pytest.mark.parametrize(
    ("host", "cause"),
    [(f"{HOST}:8443", "port 443"), ("countersign-page.countersign.svc", "Host header")],
)
def test_error_for_a_wrong_host_header_names_the_likely_cause(site, host, cause):
    assert cause in httpx.get(f"http://127.0.0.1:{site.port}/", headers={"host": host}).text


def test_unauthenticated_state_request_gets_401_with_no_store_no_transform(site):
    answer = httpx.get(
        f"http://127.0.0.1:{site.port}/states?name={site.add_deletion_request('shop')}",
        headers={"host": HOST},
    )
    assert (answer.status_code, answer.json(), answer.headers["cache-control"]) == (
        401,
        {},
        "no-store, no-transform",
    )


def test_ended_requests_are_searchable_by_reviewer_and_show_their_restore_deadline(site):
    site.register_reviewer("erin")
    site.add_deletion_request(
        "crm",
        status={
            "outcome": "Executed",
            "approvals": [{"reviewer": "erin"}],
            "kept": "Kept until 2026-11-29: a copy.",
        },
    )
    shown = httpx.get(f"http://127.0.0.1:{site.local}/happened?person=Erin@example.com").text
    assert '<a href="/requests/delete-crm">' in shown
    assert "Restorable until 2026-11-29" in shown


def test_passkey_list_shows_each_reviewers_last_signature_with_any_key(site):
    """Whoever renews a colleague's passkey wants to know whether that colleague is still active."""
    phones = [SoftwareAuthenticator("ecdsa", HOST).public_key.strip() for _ in range(2)]
    site.register_reviewer("dora", *phones, last_signed="2026-11-22T12:01:00Z")
    shown = httpx.get(f"http://127.0.0.1:{site.local}/passkeys", headers={"host": "localhost"}).text
    titles = re.findall(r"<th>([^<]*)", shown)
    assert titles[:4] == ["Reviewer", "Expires", "Last review, with any key", "Passkey"]
    assert shown.count("<td>2026-11-22 12:01:00 UTC<td><bdi>phone-") == 2


def test_cluster_name_is_hidden_from_visitors_who_are_not_signed_in(site):
    site.add_deletion_request("shop")
    waiting.until(lambda: site.cache.cluster, "the cache was to see the request")
    assert "prod-eu-1" in httpx.get(f"http://127.0.0.1:{site.local}/passkeys").text
    for address in ("/", "/register", "/nothing"):
        headers = {"host": HOST, "accept": "text/html"}
        assert (
            "prod-eu-1"
            not in httpx.get(f"http://127.0.0.1:{site.port}{address}", headers=headers).text
        )
