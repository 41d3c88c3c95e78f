"""What people see of write access, as the real webhook opens it and the real operator reports it."""

import io
import json
from datetime import timedelta

import pytest

from countersign.api.names import ANNOTATION_WITHDRAWN
from countersign.api.v1alpha1 import parse_change_request
from countersign.cli.commands import list as listing
from countersign.cli.commands import report, withdraw
from countersign.cli.commands.show import print_request
from countersign.cli.commands.wait import wait_for_approval_and_run
from countersign.cli.request_names import CHANGE_REQUESTS
from countersign.cli.terminal import Terminal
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
from tests.operator._rounds import reconcile_requests
from tests.support.fake_kubectl import FakeKubectl
from tests.support.objects import HOUR, KIRO, MINUTE
from tests.support.operator import OperatorHarness
from tests.support.replicas import WebhookScenario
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
        (Access.expire, "Its access ended at "),
        (Access.withdraw, "It was withdrawn by "),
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


def test_denial_names_the_time_of_the_withdrawal_and_not_of_the_approval(access):
    access.withdraw()
    assert f"{KIRO} at {format_time(access.world.now)}" in check_access(access.story).message


def test_reviewer_reads_all_signed_lines_and_never_in_a_batch(access):
    document = access.read()
    view = parse_change_request_view(document)
    screen = io.StringIO()
    print_request(view, Terminal(screen), access.world.now)
    notification = build_request_notification(
        parse_change_request(document), {}, "", access.world.now
    )
    renderer = PageRenderer(WebUiCache("ui"), access.operator.clock, "ui")
    page = renderer.render_change_request_page("", [document]).body.decode()
    for text in (screen.getvalue(), notification.text, page.partition("The statement that")[0]):
        assert [line in text for line in view.change_lines] == [True] * 3
    assert "Write access is open" in page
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
        page = PageRenderer(cache, access.operator.clock, "ui").render_inbox("bob")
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
    assert [reserved.select(record, 0) for record in access.read_log()[-3:]] == [True, False, False]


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
