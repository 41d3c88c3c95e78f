"""Tests that send notifications through apprise over real connections, to servers on loopback."""

import subprocess
import sys

import pytest

from countersign.features.notifications.apprise import AppriseSender
from countersign.operator.reports import Notification
from tests.support.notifications import run_http_server, run_mail_server

# apprise imports imghdr on Python versions that still have it.
pytestmark = pytest.mark.filterwarnings("ignore:'imghdr' is deprecated:DeprecationWarning")

COMMAND = "kubectl countersign approve delete-namespace-payments-3f9a1c2e"
NEWS = Notification(
    "Approval needed: delete namespace payments on prod-eu-1",
    f"Lost for good: claim payments/data-0, 10Gi\n{COMMAND}",
    needs_action=True,
)


def test_json_webhook_receives_title_message_and_type():
    with run_http_server() as (port, received):
        assert AppriseSender().send(f"json://127.0.0.1:{port}/hook", NEWS) == ""
    [(path, message)] = received
    assert path.rstrip("/") == "/hook"
    assert (message["title"], message["message"], message["type"]) == (
        NEWS.title,
        NEWS.text,
        "warning",
    )


@pytest.mark.parametrize("tone", ["success", "info", "warning"])
def test_tone_is_sent_as_the_type(tone):
    with run_http_server() as (port, received):
        AppriseSender().send(f"json://127.0.0.1:{port}", Notification("a", "b", tone=tone))
    assert [message["type"] for _, message in received] == [tone]


def test_notifications_use_the_configured_http_proxy(monkeypatch):
    """Users set the proxy variables with the chart value operator.extraEnv."""
    for name in ("NO_PROXY", "no_proxy", "http_proxy", "https_proxy"):
        monkeypatch.delenv(name, raising=False)
    with run_http_server() as (port, received):
        monkeypatch.setenv("HTTP_PROXY", f"http://127.0.0.1:{port}")
        monkeypatch.setenv("HTTPS_PROXY", f"http://127.0.0.1:{port}")
        assert AppriseSender().send("json://hooks.example.com/ours", NEWS) == ""
        assert AppriseSender().send("jsons://hooks.example.com/ours", NEWS) != "", (
            "this proxy refuses tunnels"
        )
    (path, message), (tunnel, _) = received
    assert (path.rstrip("/"), message["title"]) == ("http://hooks.example.com/ours", NEWS.title)
    assert tunnel == "hooks.example.com:443"


def test_mail_has_title_as_subject_and_command_on_its_own_line():
    with run_mail_server() as (port, received):
        assert (
            AppriseSender().send(
                f"mailto://127.0.0.1:{port}?from=countersign@example.com&to=bob@example.com&format=text",
                NEWS,
            )
            == ""
        )
    [mail] = received
    assert (mail["Subject"], mail["To"]) == (NEWS.title, "bob@example.com")
    assert COMMAND in mail.get_body(("plain",)).get_content().splitlines()


def test_http_error_is_reported_without_the_urls_credentials():
    with run_http_server(status=500) as (port, _):
        why = AppriseSender().send(
            f"json://bob:s3cret%21pass@127.0.0.1:{port}/t0ken-in-the-path", NEWS
        )
    assert "500" in why
    assert not [secret for secret in ("s3cret", "t0ken") if secret in why]


def test_unreachable_server_is_named_in_the_error():
    with run_http_server() as (port, _):
        pass
    assert "127.0.0.1" in AppriseSender().send(f"json://127.0.0.1:{port}", NEWS)


def test_url_unknown_to_apprise_is_reported_before_sending():
    post = AppriseSender()
    assert "not a URL that apprise supports" in post.check_url("bob@example.com")
    assert "not a URL that apprise supports" in post.check_url("slak://a/b/c")
    assert post.check_url("mailto://user:password@example.com") == ""


MAIL = "smtp.example.com?from=countersign@example.com&to=bob@example.com"


@pytest.mark.parametrize(
    "url",
    [
        *(
            f"mailtos://countersign:{password}@{MAIL}"
            for password in ("p@ss", "a/b+c", "12/34", "half#rest", "who?me", "a:b", "12?34")
        ),
        f"mailtos://countersign@example.com:secret@{MAIL}",
        "json://user:p@ss@127.0.0.1/x",
        "json://user:12/34@127.0.0.1/x",
        "ntfys://user:p/s@ntfy.example.com/topic",
    ],
)
def test_unescaped_password_in_url_is_rejected_with_escaping_hint(url):
    post = AppriseSender()
    assert "write @ as %40" in post.check_url(url)
    assert post.send(url, NEWS) == post.check_url(url), (
        "also the farewell to an address that an earlier version took"
    )
    assert "p@ss" not in post.check_url(url)


@pytest.mark.parametrize(
    "url",
    [
        f"mailtos://countersign%40example.com:a%3Ab%40c%2Fd%23e%3Ff%25g+h@{MAIL}",
        "mailto://postfix:25/bob@example.com?from=countersign@example.com",
        "mailtos://user:password@smtp.example.com/bob@example.com",
        "slack://bot@T1JJ3T3L2/A1BRTD4JD/TIiajkdnlazkcOXrIdevi7FQ/@bob",
        "tgram://123456789:abcdefg_hijklmnop/@channel",
        "sendgrid://abcdefghijklmnop:countersign@example.com/bob@example.com",
        "rockets://user:p/w@rocket.example.com/#prod",
        "json://hooks.example.com:8080/@team",
    ],
)
def test_unambiguous_notification_urls_are_accepted(url):
    assert AppriseSender().check_url(url) == ""


def test_percent_encoded_mail_credentials_are_decoded_correctly():
    service = AppriseSender()._build_apprise_service(
        f"mailtos://countersign%40example.com:a%3Ab%40c%2Fd%23e%3Ff%25g+h@{MAIL}"
    )
    assert (service.user, service.password, service.host) == (
        "countersign@example.com",
        "a:b@c/d#e?f%g+h",
        "smtp.example.com",
    )


def test_apprise_is_not_imported_until_it_is_used():
    script = "import sys, countersign.app.operator; from countersign.features.notifications.apprise import AppriseSender; AppriseSender()"
    subprocess.run(
        [sys.executable, "-c", f"{script}; assert 'apprise' not in sys.modules"], check=True
    )
