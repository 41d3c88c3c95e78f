"""Messages go out over real connections, to servers on loopback."""

import subprocess
import sys

import pytest

from countersign.features.notifications.apprise import ApprisePost
from countersign.operator.reports import News
from tests.support.notifications import http_server, mail_server

# apprise imports it where there still is one.
pytestmark = pytest.mark.filterwarnings("ignore:'imghdr' is deprecated:DeprecationWarning")

COMMAND = "kubectl countersign approve delete-namespace-payments-3f9a1c2e"
NEWS = News(
    "Approval needed: delete namespace payments on prod-eu-1",
    f"Lost for good: claim payments/data-0, 10Gi\n{COMMAND}",
    waits=True,
)


def test_a_webhook_gets_json():
    with http_server() as (port, received):
        assert ApprisePost().send(f"json://127.0.0.1:{port}/hook", NEWS) == ""
    [(path, message)] = received
    assert path.rstrip("/") == "/hook"
    assert (message["title"], message["message"], message["type"]) == (
        NEWS.title,
        NEWS.text,
        "warning",
    )


def test_a_proxy_is_used_where_one_is_configured(monkeypatch):
    """The chart's operator.extraEnv."""
    for name in ("NO_PROXY", "no_proxy", "http_proxy", "https_proxy"):
        monkeypatch.delenv(name, raising=False)
    with http_server() as (port, received):
        monkeypatch.setenv("HTTP_PROXY", f"http://127.0.0.1:{port}")
        monkeypatch.setenv("HTTPS_PROXY", f"http://127.0.0.1:{port}")
        assert ApprisePost().send("json://hooks.example.com/ours", NEWS) == ""
        assert ApprisePost().send("jsons://hooks.example.com/ours", NEWS) != "", (
            "this proxy refuses tunnels"
        )
    (path, message), (tunnel, _) = received
    assert (path.rstrip("/"), message["title"]) == ("http://hooks.example.com/ours", NEWS.title)
    assert tunnel == "hooks.example.com:443"


def test_mail_has_the_title_as_its_subject_and_the_command_on_a_line_of_its_own():
    with mail_server() as (port, received):
        assert (
            ApprisePost().send(
                f"mailto://127.0.0.1:{port}?from=countersign@example.com&to=bob@example.com&format=text",
                NEWS,
            )
            == ""
        )
    [mail] = received
    assert (mail["Subject"], mail["To"]) == (NEWS.title, "bob@example.com")
    assert COMMAND in mail.get_body(("plain",)).get_content().splitlines()


def test_a_refusal_is_told_without_the_secrets_of_the_url():
    with http_server(status=500) as (port, _):
        why = ApprisePost().send(
            f"json://bob:s3cret%21pass@127.0.0.1:{port}/t0ken-in-the-path", NEWS
        )
    assert "500" in why
    assert not [secret for secret in ("s3cret", "t0ken") if secret in why]


def test_a_server_that_is_not_there():
    with http_server() as (port, _):
        pass
    assert "127.0.0.1" in ApprisePost().send(f"json://127.0.0.1:{port}", NEWS)


def test_what_is_no_address_is_said_before_anything_is_sent():
    post = ApprisePost()
    assert "not a URL that apprise supports" in post.fault("bob@example.com")
    assert "not a URL that apprise supports" in post.fault("slak://a/b/c")
    assert post.fault("mailto://user:password@example.com") == ""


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
def test_a_password_that_would_go_to_another_server_is_refused_with_the_remedy(url):
    post = ApprisePost()
    assert "write @ as %40" in post.fault(url)
    assert post.send(url, NEWS) == post.fault(url), (
        "also the farewell to an address that an earlier version took"
    )
    assert "p@ss" not in post.fault(url)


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
def test_these_are_read_as_they_are_meant(url):
    assert ApprisePost().fault(url) == ""


def test_a_mail_login_arrives_as_it_is():
    service = ApprisePost()._service(
        f"mailtos://countersign%40example.com:a%3Ab%40c%2Fd%23e%3Ff%25g+h@{MAIL}"
    )
    assert (service.user, service.password, service.host) == (
        "countersign@example.com",
        "a:b@c/d#e?f%g+h",
        "smtp.example.com",
    )


def test_nobody_who_configures_nothing_pays_for_apprise():
    script = "import sys, countersign.app.operator; from countersign.features.notifications.apprise import ApprisePost; ApprisePost()"
    subprocess.run(
        [sys.executable, "-c", f"{script}; assert 'apprise' not in sys.modules"], check=True
    )
