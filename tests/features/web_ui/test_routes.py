"""What the page answers at its addresses, and at those that it does not have."""

import re

import httpx
import pytest

from tests.browser.people import HOST
from tests.controlplane import waiting
from tests.features.web_ui.site import Site
from tests.support.authenticator import SoftwareAuthenticator


@pytest.fixture(scope="module")
def site():
    with Site().running() as running:
        yield running


@pytest.mark.parametrize(
    ("address", "status"),
    [("/nothing", 404), ("/requests", 404), ("/requests/a/b", 404), ("/sign", 405)],
)
def test_a_person_reads_a_page_and_a_program_json(site, address, status):
    def get(accept):
        return httpx.get(
            f"http://127.0.0.1:{site.port}{address}", headers={"host": HOST, "accept": accept}
        )

    shown = get("text/html,application/xhtml+xml,application/xml;q=0.9,*/*;q=0.8")
    assert (shown.status_code, shown.headers["content-type"]) == (
        status,
        "text/html; charset=utf-8",
    )
    assert "There is no such page." in shown.text
    assert 'href="/">Go to the inbox' in shown.text
    for accept in ("application/json", "*/*"):
        assert (get(accept).status_code, list(get(accept).json())) == (status, ["detail"])


@pytest.mark.parametrize("host", ["192.0.2.7", "192.0.2.7:8080", "[2001:db8::7]:8080"])
def test_a_health_check_passes_and_reads_nothing(site, host):
    root, other = (
        httpx.get(f"http://127.0.0.1:{site.port}{address}", headers={"host": host})
        for address in ("/", "/happened")
    )
    assert (root.status_code, root.text, other.status_code) == (200, "ok", 421)


@pytest.mark.parametrize(
    ("host", "cause"),
    [(f"{HOST}:8443", "port 443"), ("countersign-page.countersign.svc", "Host header")],
)
def test_a_wrong_way_in_is_named(site, host, cause):
    assert cause in httpx.get(f"http://127.0.0.1:{site.port}/", headers={"host": host}).text


def test_strangers_read_no_state_and_proxies_change_nothing(site):
    answer = httpx.get(
        f"http://127.0.0.1:{site.port}/states?name={site.ask('shop')}", headers={"host": HOST}
    )
    assert (answer.status_code, answer.json(), answer.headers["cache-control"]) == (
        401,
        {},
        "no-store, no-transform",
    )


def test_people_are_found_by_their_username_and_see_what_can_come_back(site):
    site.register("erin")
    site.ask(
        "crm",
        status={
            "outcome": "Executed",
            "approvals": [{"reviewer": "erin"}],
            "kept": "Kept until 2026-11-29: a copy.",
        },
    )
    shown = httpx.get(f"http://127.0.0.1:{site.local}/happened?person=Erin@example.com").text
    assert '<a href="/requests/delete-crm">' in shown
    assert "Restorable until 29 November" in shown


def test_the_last_signature_is_the_persons_and_not_the_passkeys(site):
    """Whoever renews a passkey wants to know whether the colleague is still there."""
    phones = [SoftwareAuthenticator("ecdsa", HOST).public_key.strip() for _ in range(2)]
    site.register("dora", *phones, last_signed="2026-11-22T12:01:00Z")
    shown = httpx.get(f"http://127.0.0.1:{site.local}/passkeys", headers={"host": "localhost"}).text
    titles = re.findall(r"<th>([^<]*)", shown)
    assert titles[:3] == ["Reviewer", "Last review, with any key", "Passkey"]
    assert shown.count("<td>dora<td>2026-11-22 12:01:00 UTC<td><bdi>phone-") == 2


def test_strangers_do_not_learn_the_name_of_the_cluster(site):
    site.ask("shop")
    waiting.until(lambda: site.book.cluster, "the cache was to see the request")
    assert "prod-eu-1" in httpx.get(f"http://127.0.0.1:{site.local}/passkeys").text
    for address in ("/", "/register", "/nothing"):
        headers = {"host": HOST, "accept": "text/html"}
        assert (
            "prod-eu-1"
            not in httpx.get(f"http://127.0.0.1:{site.port}{address}", headers=headers).text
        )
