"""Registration closes for good: from then on, a new voice needs the signatures of others."""

import pytest

from countersign.api.outcomes import ReviewerVerdict
from countersign.api.types import Registration
from countersign.decision.registration import registration_is_closed
from tests.support.objects import NOW, approval, change_request, environment, person, snapshot

ONE, TWO = change_request(), change_request(required=2)


@pytest.mark.parametrize(
    ("objects", "closed"),
    [
        pytest.param((environment(),), False, id="nothing has happened yet"),
        pytest.param((environment(registration=Registration.OPEN),), False, id="open"),
        pytest.param(
            (environment(registration=Registration.CLOSED),), True, id="closed by its field"
        ),
        pytest.param((environment("other"),), True, id="default is missing"),
        pytest.param((environment(), TWO, approval(TWO)), False, id="one signature of two"),
        pytest.param(
            (environment(), TWO, approval(TWO), approval(TWO, name="again")),
            False,
            id="one person twice",
        ),
        pytest.param(
            (
                environment(),
                TWO,
                approval(TWO),
                approval(TWO, "carol", verdict=ReviewerVerdict.REJECT),
            ),
            False,
            id="one and a rejection",
        ),
        pytest.param(
            (environment(), TWO, approval(TWO), approval(TWO, "carol")), True, id="approved"
        ),
        pytest.param(
            (environment(registration=Registration.OPEN), ONE, approval(ONE)),
            True,
            id="approved, field open",
        ),
        pytest.param(
            (environment(), ONE, approval(ONE), person("carol"), person("dave")),
            True,
            id="the signer was removed since",
        ),
        pytest.param(
            (
                environment(),
                ONE,
                approval(ONE),
                person("bob", keys=()),
                person("carol"),
                person("dave"),
            ),
            True,
            id="so were the signer's keys",
        ),
        pytest.param(
            (environment(), ONE, approval(ONE), person("bob")),
            False,
            id="nobody else could sign for a second person",
        ),
        pytest.param(
            (environment(registration=Registration.CLOSED), person("bob")),
            True,
            id="once closed, few people open nothing",
        ),
        pytest.param(
            (environment(), environment("sre", teams=("sre",)), ONE, approval(ONE)),
            False,
            id="nobody could sign for a team's first person",
        ),
    ],
)
def test_registration_closes_once_others_could_sign_for_the_next_person(objects, closed):
    assert registration_is_closed(snapshot(*objects), NOW) is closed
