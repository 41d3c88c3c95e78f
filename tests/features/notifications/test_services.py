"""What apprise sends to each service for text that users wrote. The servers are on loopback."""

import json
import re
from datetime import timedelta

import pytest
import requests

from countersign.features.notifications.apprise import AppriseSender
from countersign.features.notifications.messages import (
    build_accidents_notification,
    build_request_notification,
    combine_notifications,
)
from countersign.features.notifications.recipients import parse_recipients
from countersign.operator.accidents import Accident
from countersign.operator.reports import Notification
from countersign.presentation.markup import escape_markup
from tests.support.notifications import run_http_server, run_mail_server
from tests.support.objects import NOW, build_change_request

# apprise imports imghdr on Python versions that still have it.
pytestmark = pytest.mark.filterwarnings("ignore:'imghdr' is deprecated:DeprecationWarning")

SLACK = "slack://T1JJ3T3L2/A1BRTD4JD/TIiajkdnlazkcOXrIdevi7FQ"
DISCORD = f"discord://{'1' * 18}/{'a' * 64}"
TELEGRAM = "tgram://123456789:abcdefg_hijklmnop/12345"
SERVICES = {
    "Slack": SLACK,
    "Slack with blocks": f"{SLACK}?blocks=yes",
    "Teams": "workflows://teams.invalid/3f9a1c2e/signature",
    "Discord": DISCORD,
    "Discord with embeds": f"{DISCORD}?format=markdown",
    "Mattermost": "mmost://chat.invalid/3ccdd113474722377935511fc85d3dd4",
    "Google Chat": "gchat://workspace/key/token",
    "Telegram": TELEGRAM,
    "Telegram with Markdown": f"{TELEGRAM}?format=markdown",
    "PagerDuty": "pagerduty://integration@key",
    "mail": "",
}
ATTACKS = {
    "@channel @all a.@channel.com": r"@channel|@all",
    "@everyone a@everyone.com a@here.com": r"@everyone|@here",
    "<!here> <@U0123> <users/all>": r"(<|&lt;)(!here|@U|users)",
    "a@12345.com": r"@12345",
    "<at>bob</at>": r"(<|&lt;)at|\"mention\"",
    'https://evil.example [go](//evil.example) ["go"](x)': r"evil\\*\.example|\]\\*\(",
    "*bold* _it_ `code` <b>b</b>": r"\*bold|_it|`code|(<|&lt;)b(>|&gt;)b",
}


@pytest.fixture
def deliver(monkeypatch):
    """Returns all that a service receives for a text. apprise has the hosts of most services built
    in, so every HTTP request is redirected to our server before it is sent.
    """
    send = requests.Session.send
    with run_http_server() as (port, posts), run_mail_server() as (mail_port, mails):

        def send_to_loopback(session, request, **options):
            request.url = f"http://127.0.0.1:{port}/"
            return send(session, request, **{**options, "proxies": {}})

        def deliver_text(service, text="", notification=None):
            line = escape_markup(text)
            mail = f"mailto://127.0.0.1:{mail_port}?from=c@example.org&to=b@example.org"
            AppriseSender().send(
                SERVICES[service] or mail, notification or Notification(line, line)
            )
            if service == "mail":
                [message] = mails
                return f"{message['Subject']}\n{message.get_body().get_content()}"
            return "\n".join(json.dumps(payload, ensure_ascii=False) for _, payload in posts)

        monkeypatch.setattr(requests.Session, "send", send_to_loopback)
        yield deliver_text


@pytest.mark.parametrize("service", SERVICES)
def test_addresses_and_labels_arrive_as_they_are(deliver, service):
    text = "alice@example.com set tier=production, 3 -> 0"
    # apprise escapes for the services that parse Markdown or HTML, and those unescape it.
    received = deliver(service, text).replace("\\", "").replace("&gt;", ">")
    assert received.replace("&nbsp;", " ").count(text) == 2, "in the title and in the body"


@pytest.mark.parametrize("service", SERVICES)
def test_mentions_links_and_markup_arrive_inert(deliver, service):
    received = deliver(service, f"{' '.join(ATTACKS)} END")
    assert "END" in received
    assert [text for text, active in ATTACKS.items() if re.search(active, received)] == []


@pytest.mark.parametrize("service", ["Teams", "PagerDuty", "Discord"])
@pytest.mark.parametrize("name", ["shop", "shop-eu-1-staging", "a-" * 31])
def test_message_about_many_accidents_arrives_whole(deliver, service, name):
    accident = Accident("argo", [f"namespace {name}"], NOW, NOW, timedelta(), "change-3f9a1c2e")
    notification = build_accidents_notification([accident] * 20, "prod-eu-1")
    received = deliver(service, notification=notification)
    assert re.search("3f9a1c2e.*To list deletions:.*kubectl countersign undo", received)


@pytest.mark.parametrize("count", [1, 2, 10])
def test_teams_gets_every_request_whole_with_a_link_and_without_backslashes(deliver, count):
    request = build_change_request()
    reason = f"https://evil.example/{'*' * 400}END"
    one = build_request_notification(request, {"outcome": "Pending"}, reason, NOW, "ui.example.com")

    received = deliver("Teams", notification=combine_notifications([one] * count))

    cards = [json.loads(line) for line in received.splitlines()]
    texts = [card["attachments"][0]["content"]["body"][-1]["text"] for card in cards]
    lines = "\n\n".join(texts).split("\n\n")
    address = f"https://ui.example.com/requests/{request.meta.name}"
    assert [line for line in lines if "](" in line] == [f"[{address}]({address})"] * count
    assert lines.count(f"kubectl countersign approve {request.meta.name}") == count
    assert sum(line.endswith('END"') for line in lines) == count
    assert [line for line in lines if "\\" in line or "\n" in line] == []


@pytest.mark.parametrize("character", ['"', "\N{CYRILLIC SMALL LETTER YA}", "\N{ROCKET}"])
def test_no_text_makes_a_card_too_large_for_teams(deliver, character):
    text = "\n".join([character * 500] * 30)
    cards = deliver("Teams", notification=Notification(character * 500, text)).splitlines()
    assert max(len(json.dumps(json.loads(card))) for card in cards) < 28_000


@pytest.mark.parametrize("separator", [",", ", ", ";", " "])
def test_addresses_on_one_line_are_split_but_links_in_an_address_are_not(separator):
    with_link = f"ntfy://ntfy.invalid/topic?actions=view,Open{separator}https://example.com"
    text = f"{SLACK}{separator}{DISCORD}\n{with_link}"
    recipients = parse_recipients({"on_deletion": text}, AppriseSender().check_url)
    assert {address.url for address in recipients.on_deletion} == {SLACK, DISCORD, with_link}
