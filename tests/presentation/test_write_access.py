"""What people see of write access, as the real webhook opens it and the real operator reports it."""

import io
import json
import re
from datetime import timedelta
from html import unescape
from unicodedata import normalize

import pytest

from countersign.api.names import ANNOTATION_WITHDRAWN
from countersign.api.v1alpha1 import parse_change_request
from countersign.cli.commands import list as listing
from countersign.cli.commands import report, withdraw
from countersign.cli.commands.show import print_request
from countersign.cli.commands.wait import wait_for_approval_and_run
from countersign.cli.console.terminal import Terminal
from countersign.cli.reviewing.request_names import CHANGE_REQUESTS
from countersign.decision_log.reader import format_record
from countersign.decision_log.stored.shares import ReservedRecords
from countersign.features.notifications.messages import build_request_notification
from countersign.features.web_ui.cache import WebUiCache
from countersign.features.web_ui.views import PageRenderer
from countersign.kube.times import format_time
from countersign.presentation.batches import can_be_approved_in_batch
from countersign.presentation.production import find_signs_of_production
from countersign.presentation.request_view import parse_change_request_view
from tests.features.undo.cli._history import HistoryCluster, build
from tests.features.web_ui._documents import HOST, build_reviewer_document
from tests.operator._rounds import reconcile_requests
from tests.support.fake_kubectl import FakeKubectl
from tests.support.objects import HOUR, KIRO, MINUTE
from tests.support.operator import OperatorHarness
from tests.support.replicas import WebhookScenario, get_change_request_name
from tests.support.write_access import PRODUCTION, check_access, grant_access, require_access


class Access:
    """kiro's access to the namespace shop, which bob has just approved."""

    def __init__(self):
        self.story = WebhookScenario()
        self.world = self.story.world
        require_access(self.story)
        self.operator = OperatorHarness(self.world)
        self.name = grant_access(self.story)
        self.sentence = f"bob approved write access to namespace shop for {KIRO}, until {format_time(self.world.now + HOUR)}."
        self.read()

    def read(self, after=timedelta()):
        reconcile_requests(self.operator, after=after)
        return {**self.world.get("changerequests", self.name), "kind": "ChangeRequest"}

    def read_log(self):
        return list(map(json.loads, self.story.main.log.lines))

    def present(self, document):
        """Returns the texts of `show`, the notification and the web UI."""
        screen = io.StringIO()
        print_request(parse_change_request_view(document), Terminal(screen), self.world.now)
        request = parse_change_request(document)
        sent = build_request_notification(request, document["status"], "", self.world.now)
        renderer = PageRenderer(WebUiCache("ui"), self.operator.clock, "ui", HOUR)
        page = renderer.render_change_request_page("", [document]).body.decode()
        return screen.getvalue(), normalize("NFKC", f"{sent.title} {sent.text}"), unescape(page)

    def reject(self):
        """The operator sees it only after the hour."""
        self.story.wait(10 * MINUTE)
        assert self.story.sign(self.name, "carol", verdict="Reject", comment="Done").allowed
        return self.read(2 * HOUR)

    def expire(self):
        return self.read(HOUR)

    def withdraw(self):
        note = {"annotations": {ANNOTATION_WITHDRAWN: KIRO}}
        self.world.update("changerequests", self.name, lambda each: each["metadata"].update(note))
        return self.read(10 * MINUTE)

    def delete_namespace(self):
        self.world.delete("namespaces", "shop")
        return self.read(MINUTE)

    def recreate_namespace(self):
        self.world.delete("namespaces", "shop")
        self.story.add_namespace("shop", labels=PRODUCTION)
        return self.read(MINUTE)


@pytest.fixture
def access():
    return Access()


@pytest.mark.parametrize(
    ("end", "words"),
    [
        (Access.expire, "Its time ran out at "),
        (Access.withdraw, f"{KIRO} ended it at "),
        (Access.delete_namespace, "the namespace shop was deleted"),
        (Access.recreate_namespace, "the namespace shop was deleted"),
    ],
)
def test_access_outlasts_a_write_and_ends_without_a_warning(access, end, words):
    assert check_access(access.story).allowed
    assert access.read(MINUTE)["status"]["message"] == access.sentence
    ended = end(access)
    assert words in ended["status"]["message"]
    events = [(event["reason"], event["type"]) for event in access.operator.take_new_events()]
    assert events == [("Approved", "Normal"), ("Expired", "Normal")]
    assert report.convert_request_to_reported_change(ended).approved
    ended["status"]["quorum"]["approved"] = 0
    assert not report.convert_request_to_reported_change(ended).approved


GRANTED = f"bob approved write access to namespace shop for {KIRO} at 2026-11-22 12:00:00 UTC."


@pytest.mark.parametrize(
    ("end", "words"),
    [
        (lambda access: access.read(30 * HOUR), "Its time ran out at 2026-11-22 13:00:00 UTC."),
        (Access.withdraw, f"{KIRO} ended it at 2026-11-22 12:10:00 UTC."),
        (Access.reject, 'carol ended it at 2026-11-22 12:10:00 UTC: "Done"'),
        (Access.delete_namespace, "It ended at 2026-11-22 12:01:00 UTC. Approval is no longer"),
    ],
)
def test_ended_access_reads_the_same_everywhere(access, end, words):
    for text in access.present(end(access)):
        assert "Access ended" in text
        assert f"{GRANTED} {words}" in text


def test_ended_access_does_not_name_a_reviewer_who_approved_after_it_began(access):
    access.read(30 * MINUTE)
    assert access.story.sign(access.name, "carol").allowed
    assert access.expire()["status"]["message"].startswith(GRANTED)


def test_access_that_ended_with_its_reviewers_key_stays_on_record(access):
    access.story.update_spec("reviewers", "bob", keys=[])
    story = f"{GRANTED} It ended at 2026-11-22 12:01:00 UTC, because its approvals"
    for after, outcome in ((MINUTE, "Pending"), (HOUR, "Pending"), (30 * HOUR, "Expired")):
        document = access.read(after)
        assert document["status"]["outcome"] == outcome
        assert document["status"]["message"].count("It ended") == 1
        assert all(story in text for text in access.present(document))


def test_second_approval_of_a_request_keeps_the_first_on_record(access):
    access.story.update_spec("reviewers", "bob", keys=[])
    access.read(5 * HOUR)  # The operator was down.
    access.story.sign(access.name, "carol")
    access.read()
    message = access.expire()["status"]["message"]
    assert re.findall(r"(bob|carol|\d\d:00)", message) == [
        "bob",
        "12:00",
        "13:00",
        "carol",
        "17:00",
        "18:00",
    ]


def test_shortening_use_within_does_not_backdate_the_end(access):
    access.read(40 * MINUTE)
    access.story.update_spec("protectedenvironments", "production", approvals={"useWithin": "5m"})
    assert "ran out at 2026-11-22 12:40:00" in access.read()["status"]["message"]


@pytest.mark.parametrize("end", [Access.withdraw, Access.reject])
def test_access_that_was_never_granted_is_not_called_ended(access, end):
    access.expire()
    access.name = get_change_request_name(check_access(access.story))
    for text in access.present(end(access)):
        assert "Access ended" not in text
        assert "ended it" not in text
    assert "ended the access" not in check_access(access.story).message


@pytest.mark.parametrize(
    ("use_within", "waited", "words"),
    [
        ("15m", MINUTE, "for only 15m"),
        ("8h", 23.5 * HOUR, "only until this request expires at 2026-11-23 12:10:00 UTC"),
        ("15m", 23.5 * HOUR, "for only 15m"),
        ("8h", 22 * HOUR, ""),
    ],
)
def test_agent_and_reviewer_learn_of_shorter_access(access, use_within, waited, words):
    access.withdraw()
    access.story.update_spec(
        "protectedenvironments", "production", approvals={"useWithin": use_within}
    )
    access.name = get_change_request_name(check_access(access.story))
    for text in access.present(access.read(waited)):
        assert (f"Approval would grant access {words}" in text) is bool(words)
    assert f"there {words or 'for up to an hour'}, so" in check_access(access.story).message


def test_agent_reads_that_a_reviewer_has_ended_its_access(access):
    access.story.sign(access.name, "carol", verdict="Reject", comment="Thanks")
    denial = check_access(access.story).message
    assert "carol ended the access. You may request it again after 2026-11-22 13:00" in denial
    assert "rejected" not in denial
    screen = io.StringIO()
    status = wait_for_approval_and_run(
        FakeKubectl(access.read()),
        [access.name],
        ["true"],
        Terminal(screen),
        access.operator.clock,
        show_progress=False,
    )
    assert status == 77
    assert "has ended, so nothing was run. Tell the person" in screen.getvalue()


def test_button_ends_open_access_and_names_the_cool_off(access):
    cache = WebUiCache(HOST)
    cache.handle_reviewer_event("MODIFIED", build_reviewer_document())
    renderer = PageRenderer(cache, access.operator.clock, HOST, 2 * HOUR)
    document = access.read()
    for outcome, button in (("Pending", "Reject"), ("Approved", "End access")):
        document["status"] |= {"outcome": outcome, "eligibleReviewers": ["bob.smith"]}
        page = renderer.render_change_request_page("bob.smith", [document]).body.decode()
        assert f">{button}</button>" in page
        assert ("cannot ask for it again for 2h" in page) is (outcome == "Approved")


def test_denial_names_the_time_of_the_withdrawal_and_not_of_the_approval(access):
    access.withdraw()
    assert f"{KIRO} at {format_time(access.world.now)}" in check_access(access.story).message


def test_reviewer_reads_all_signed_lines_and_never_in_a_batch(access):
    document = access.read()
    view = parse_change_request_view(document)
    for text in access.present(document | {"status": {}}):
        review = text.partition("The statement that")[0]
        assert [line in review for line in view.change_lines] == [True] * 3
    assert "Write access is open" in access.present(document)[2]
    assert not can_be_approved_in_batch(view)


def test_name_of_the_namespace_is_one_sign_of_production():
    target = {"resource": "namespaces/write", "namespace": "prod", "name": "prod"}
    view = parse_change_request_view({"spec": {"target": target}})
    assert find_signs_of_production(view) == [("its name", "")]


def test_list_and_inbox_show_access_and_a_suspension_until_it_ends(access, monkeypatch, capsys):
    cache = WebUiCache("ui")

    def show(document):
        monkeypatch.setattr(listing, "build_kubectl", lambda _: FakeKubectl(document))
        assert listing.list_command([]) == 0
        cache.handle_request_event("MODIFIED", document)
        page = PageRenderer(cache, access.operator.clock, "ui", HOUR).render_inbox("bob")
        return capsys.readouterr().out, page.body.decode()

    document = access.read()
    document["status"]["conditions"].append({"type": "AgentSuspended", "message": "Paused."})
    assert all(f"{access.sentence} Paused." in text for text in show(document))
    assert not any(access.name in text for text in show(access.expire()))
    document["spec"]["target"]["resource"] = "pods/exec"
    assert not any(access.name in text for text in show(document))


@pytest.mark.parametrize(
    ("outcome", "username", "words"),
    [
        ("Approved", KIRO, "ends the write access to namespace shop"),
        ("Pending", KIRO, "is withdrawn.\n"),
        ("Expired", "alice", "was already withdrawn"),
    ],
)
def test_withdraw_mentions_no_follow_up_denials(
    access, monkeypatch, capsys, *, outcome, username, words
):
    document = access.withdraw() if outcome == "Expired" else access.read()
    document["status"]["outcome"] = outcome
    annotate = ("annotate", f"{CHANGE_REQUESTS}/{access.name}", f"{ANNOTATION_WITHDRAWN}={KIRO}")
    cluster = FakeKubectl(document, username=username, answers={annotate: ""})
    monkeypatch.setattr(withdraw, "build_kubectl", lambda _: cluster)
    assert withdraw.withdraw_command([access.name]) == 0
    assert words in capsys.readouterr().out


@pytest.mark.parametrize("command", [[], ["true"]])
def test_wait_succeeds_until_access_ends(access, monkeypatch, tmp_path, command):
    monkeypatch.setenv("HOME", str(tmp_path))
    screen = io.StringIO()
    statuses = [
        wait_for_approval_and_run(
            FakeKubectl(document),
            [access.name],
            command,
            Terminal(screen),
            access.operator.clock,
            show_progress=False,
        )
        for document in (access.read(), access.expire())
    ]
    assert statuses == [0, 75]
    assert "send your request again" in screen.getvalue()


def test_log_names_the_access_and_calls_no_write_approved_or_allowed(access):
    check_access(access.story)
    line = format_record(access.read_log()[-1])
    assert line.endswith(f"shop/settings ({access.name}), attempted with write access from bob")
    assert "Allow" not in line


def test_only_the_first_write_takes_space_beside_the_stored_approvals(access):
    for _ in range(3):
        check_access(access.story)
    reserved = ReservedRecords()
    assert [reserved.select(record, "", 0) for record in access.read_log()[-3:]] == [
        True,
        False,
        False,
    ]


def test_report_of_a_log_counts_access_once_with_the_time_of_its_approval(access):
    check_access(access.story)
    access.story.wait(10 * MINUTE)
    assert access.story.sign(access.name, verdict="Reject").allowed
    [row] = report.build_report_rows(report.read_changes_from_log(access.read_log() * 3))
    assert (row.requested, row.approved, row.rejected, row.longest) == (1, 1, 1, 0)


@pytest.mark.parametrize(
    ("namespace", "error", "is_named"),
    [
        ("shop", "", True),
        ("mail", "", False),
        ("shop", "Forbidden", False),
        ("shop", "InternalError", False),
    ],
)
def test_undo_names_the_access_that_it_can_read_in_its_namespaces(
    access, monkeypatch, namespace, error, is_named
):
    document = access.read()
    document["spec"]["target"]["namespace"] = namespace
    shop = HistoryCluster(monkeypatch)
    shop.put(document)
    shop.create(build("ConfigMap", "settings"), KIRO)
    if error:
        shop.errors["get", "/changerequests"] = f"Error from server ({error}): no"
    assert shop.undo(created=True) == 0
    assert (f"withdraw {access.name}" in shop.shown) is is_named
