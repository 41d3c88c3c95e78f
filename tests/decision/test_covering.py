"""The index of environments finds the same ones as asking each."""

from itertools import product

from countersign.api.types import Requirement, Selector
from countersign.decision.snapshot import Covering
from tests.support.objects import environment

TEAM = {"team": "shop"}
SELECTORS = {
    "all": Selector(),
    "team": Selector(TEAM),
    "team-and-tier": Selector({"tier": "prod", **TEAM}),
    "another": Selector({"team": "bank"}),
    "expression": Selector({}, (Requirement("tier", "Exists"),)),
    "both": Selector(TEAM, (Requirement("tier", "DoesNotExist"),)),
}


def test_it_finds_those_that_cover_a_namespace_in_their_order():
    known = [
        environment(name, selector=selector, exclude=("left-out",))
        for name, selector in SELECTORS.items()
    ]
    index, seen = Covering(known), set()
    for namespace, team, tier in product(
        ("web", "left-out"), ("shop", "bank", ""), ("prod", "test", "")
    ):
        labels = {
            key: value for key, value in (("tier", tier), ("team", team), ("other", "x")) if value
        }
        found = index.of(namespace, labels)
        assert found == tuple(each for each in known if each.covers(namespace, labels))
        seen |= {each.meta.name for each in found}
    assert seen == SELECTORS.keys()
