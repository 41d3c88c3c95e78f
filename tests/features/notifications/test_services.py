"""What apprise sends to each service for text that users wrote. The servers are on loopback."""

import json
import re

import pytest
import requests

from countersign.features.notifications.apprise import AppriseSender
from countersign.operator.reports import Notification
from countersign.presentation.markup import escape_markup
from tests.support.notifications import run_http_server, run_mail_server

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

        def deliver_text(service, text):
            line = escape_markup(text)
            mail = f"mailto://127.0.0.1:{mail_port}?from=c@example.org&to=b@example.org"
            AppriseSender().send(SERVICES[service] or mail, Notification(line, line))
            if service == "mail":
                [message] = mails
                return f"{message['Subject']}\n{message.get_body().get_content()}"
            [(_, payload)] = posts
            return json.dumps(payload, ensure_ascii=False)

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
