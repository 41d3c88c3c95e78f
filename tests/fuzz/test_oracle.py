"""Cases in which a lenient oracle would hide a wrong allow from the fuzzer."""

import pytest

from countersign.decision.request import Operation
from tests.fuzz.oracle import Oracle
from tests.support.objects import build_user_info
from tests.support.replicas import WebhookScenario, get_change_request_name


@pytest.mark.parametrize("mode", ["Enforce", "Audit"])
@pytest.mark.parametrize("name", ["default", "shop"])
def test_lifting_a_lockdown_without_approval_has_no_ground(name, mode):
    story = WebhookScenario()
    story.add_environment("shop")
    story.update_spec("protectedenvironments", name, mode=mode)
    old = story.world.get("protectedenvironments", name)
    new = old | {"spec": old["spec"] | {"lockdownLifted": "one"}}
    alice = build_user_info("alice@example.com")
    request = story.world.build_admission_request(
        alice, Operation.UPDATE, "protectedenvironments", name, old=old, new=new
    )
    assert get_change_request_name(story.main.ask(request))
    assert Oracle(story.world).grounds(request, story.world.now) == set()
