"""What requesters, reviewers and Prometheus are told about a request that is waiting."""

import pytest

from countersign.api.outcomes import TOO_FEW_REVIEWERS, ExtraApproval
from countersign.presentation.details import describe_missing_approvals, describe_status
from countersign.presentation.facts import describe_changes
from countersign.presentation.request_view import parse_change_request_view
from tests.operator._rounds import reconcile_requests
from tests.support.metrics import read_metric_samples
from tests.support.objects import HOUR, build_user_info, get_software_key
from tests.support.replicas import KIRO_USER, build_reviewer_spec, get_change_request_name

PIPELINE = build_user_info("system:serviceaccount:flux-system:helm-controller")
ALICE = build_user_info("alice@example.com")
BY_HAND = "a reviewer of another team can make this change by hand, with one approval fewer"
STAYS_VALID = "The old keys stay valid while this waits."


def build_key(name):
    return {"name": name, "publicKey": get_software_key(name).public_key}


def read_view(story, operator):
    reconcile_requests(operator)
    [document] = story.world.list_objects("changerequests")
    return parse_change_request_view(document)


def read_lines(fact):
    return ["".join(line) for line in fact.lines]


@pytest.fixture
def team(story):
    """Only Bob and Carol may approve for the environment `payments`, and registration is closed."""
    story.update_spec("protectedenvironments", "default", registration="Closed")
    story.add_environment(
        "payments",
        protectFrom="Everyone",
        approvals={"teams": ["payments"]},
    )
    for name in ("bob", "carol"):
        story.update_spec("reviewers", name, teams=["payments"])


@pytest.mark.usefixtures("team")
@pytest.mark.parametrize("flaw", [{"keys": []}, {"teams": []}, "expired"], ids=str)
@pytest.mark.parametrize(
    ("requester", "advice"),
    [
        (KIRO_USER, "Tell the person you work for that another reviewer"),
        (PIPELINE, "let a reviewer make the change by hand"),
        (ALICE, "use break-glass"),
    ],
    ids=["agent", "machine", "person"],
)
def test_denial_and_review_report_that_too_few_reviewers_can_approve(
    story, operator, requester, advice, flaw
):
    assert TOO_FEW_REVIEWERS not in story.delete(by=requester).message
    assert TOO_FEW_REVIEWERS not in read_view(story, operator).message
    for name in ("bob", "carol"):
        expired = {"keys": [{**build_key(name), "notAfter": "2026-01-01T00:00:00Z"}]}
        story.update_spec("reviewers", name, **(expired if flaw == "expired" else flaw))

    message = story.delete(by=requester).message
    assert (TOO_FEW_REVIEWERS in message, advice in message) == (True, True)
    assert ("break-glass" in message) is (requester is ALICE)
    missing = describe_missing_approvals(
        read_view(story, operator)._replace(message="Other words.")
    )
    assert read_lines(missing)[-1] == TOO_FEW_REVIEWERS


@pytest.mark.usefixtures("team")
@pytest.mark.parametrize(
    ("requester", "why"),
    [
        (PIPELINE, [ExtraApproval.MACHINE.note]),
        (build_user_info("frank@example.com"), [ExtraApproval.UNKNOWN_USERNAME.note]),
        (build_user_info("frank@example.com", "via-agent"), [ExtraApproval.UNKNOWN_USERNAME.note]),
        (build_user_info("alice@example.com", "via-agent"), []),
        (KIRO_USER, []),
    ],
    ids=["machine", "person", "person's agent", "reviewer's agent", "agent"],
)
def test_denial_and_review_say_why_an_extra_approval_is_needed(story, operator, requester, why):
    spec = {"sponsorFrom": "Username", "subjects": [{"kind": "Group", "name": "via-agent"}]}
    story.world.create("agentidentities", "assisted", spec=spec)
    message = story.delete(by=requester).message
    assert f"It needs {1 + len(why)} approval" in message
    assert [reason.note for reason in ExtraApproval if reason.note in message] == why
    reworded = read_view(story, operator)._replace(message="Other words.")
    assert read_lines(describe_missing_approvals(reworded))[1:] == why


@pytest.mark.usefixtures("team")
@pytest.mark.parametrize("requester", [PIPELINE, ALICE], ids=["machine", "person"])
def test_denial_of_a_new_key_says_what_to_do_about_a_lost_one(story, requester):
    keys = [build_key("new")]
    answer = story.write(
        "reviewers", "bob", lambda bob: bob["spec"].update(keys=keys), by=requester
    )
    assert STAYS_VALID in answer.message
    assert (BY_HAND in answer.message) is (requester is PIPELINE)
    assert "countersign: this would widen who can approve: a key is added" in answer.warnings

    joiner = build_reviewer_spec("dave", teams=["payments"])
    answer = story.write("reviewers", "dave", joiner, by=requester)
    assert STAYS_VALID not in answer.message
    assert (BY_HAND in answer.message) is (requester is PIPELINE)


@pytest.mark.usefixtures("team")
def test_review_of_a_first_key_omits_the_signed_line_about_the_empty_list(story, operator):
    story.world.create("reviewers", "dave", spec={**build_reviewer_spec("dave"), "keys": []})
    keys = [build_key("dave")]
    story.write("reviewers", "dave", lambda dave: dave["spec"].update(keys=keys), by=ALICE)
    view = read_view(story, operator)
    [line] = read_lines(describe_changes(view))
    assert line.startswith("spec.keys.dave: absent -> SHA256:")
    assert "spec.keys: {} -> absent" in view.statement


@pytest.mark.usefixtures("team")
def test_review_says_which_approvals_do_not_count_and_why(story, operator):
    story.add_reviewer("raj")
    story.update_spec("protectedenvironments", "default", protectFrom="Everyone")
    request = get_change_request_name(story.delete(by=PIPELINE))
    why = (
        "does not count for environment payments, which accepts only approvals from team payments."
    )

    def read_status_after(reviewer):
        assert story.sign(request, reviewer).allowed
        return read_lines(describe_status(read_view(story, operator), story.world.now))

    assert read_status_after("raj") == [
        "Pending, 0 of 2 approvals, expires in 24h",
        f"The approval by raj {why}",
    ]
    assert read_status_after("bob") == [
        "Pending, 1 of 2 approvals (bob, raj), expires in 24h",
        f"The approval by 1 of these reviewers {why}",
    ]


def test_metrics_count_pending_requests_and_the_age_of_the_oldest(story, operator):
    def read_metrics():
        operator.watches.deliver_pending_events()
        operator.reconcile_once(operator.lifecycle)
        operator.watches.deliver_pending_events()
        operator.reconcile_once(operator.queue)
        samples = read_metric_samples(operator.metrics)
        age = samples["countersign_oldest_pending_request_age_seconds"]
        return samples["countersign_pending_requests"], age / 3600

    story.add_namespace("shop")
    older = get_change_request_name(story.delete())
    story.wait(3 * HOUR)
    newer = get_change_request_name(story.delete("shop"))
    story.wait(2 * HOUR)
    assert read_metrics() == (2, 5)
    story.sign(older)
    assert read_metrics() == (1, 2)
    story.sign(newer, verdict="Reject")
    assert read_metrics() == (0, 0)
