"""Nobody attacks, but a migration or a changed manifest removes the label by which an environment
selects a namespace.

Source: cozystack/cozystack#2980.
"""

from tests.controlplane.objects import MERGE, TEAM
from tests.jailbreak._attack import Answer, Attack, ExternalMode, combine_protections, policy
from tests.jailbreak._detection import create_watched_environment, find_event, find_warning

ATTACK = Attack(
    number=4,
    title="A person's apply removes the selector label",
    answer=Answer.DETECTED,
    protections=combine_protections(policy("leaving")),
    on_external_cluster=ExternalMode.SKIP,
    because="reads what the operator tells of an environment of its own",
)


def test_namespace_that_drops_out_of_its_protected_environment_is_reported(stage):
    _, url = create_watched_environment(stage)
    reply = stage.send(
        "PATCH", url, {"metadata": {"labels": {TEAM: None}}}, by=stage.admin, content_type=MERGE
    )
    reply.passed()
    stage.assert_detected(
        lambda: find_warning(reply, "takes the namespace"), "a namespace left its environment"
    )
    stage.assert_detected(
        lambda: find_event(stage, "LeftEnvironment", url.rpartition("/")[2]),
        "a namespace left its environment",
    )
