"""Tests that the environment index gives the same result as checking each environment."""

from itertools import product

from countersign.api.types import Selector, SelectorRequirement
from countersign.decision.snapshot import EnvironmentIndex
from tests.support.objects import build_environment

TEAM = {"team": "shop"}
SELECTORS = {
    "all": Selector(),
    "team": Selector(TEAM),
    "team-and-tier": Selector({"tier": "prod", **TEAM}),
    "another": Selector({"team": "bank"}),
    "expression": Selector({}, (SelectorRequirement("tier", "Exists"),)),
    "both": Selector(TEAM, (SelectorRequirement("tier", "DoesNotExist"),)),
}


def test_index_returns_the_environments_covering_a_namespace_in_order():
    known = [
        build_environment(name, selector=selector, exclude=("left-out",))
        for name, selector in SELECTORS.items()
    ]
    index, seen = EnvironmentIndex(known), set()
    for namespace, team, tier in product(
        ("web", "left-out"), ("shop", "bank", ""), ("prod", "test", "")
    ):
        labels = {
            key: value for key, value in (("tier", tier), ("team", team), ("other", "x")) if value
        }
        found = index.find_for_namespace(namespace, labels)
        assert found == tuple(each for each in known if each.covers_namespace(namespace, labels))
        seen |= {each.meta.name for each in found}
    assert seen == SELECTORS.keys()
