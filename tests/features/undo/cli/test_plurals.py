"""`undo` takes the plural of a kind whose CRD is gone from the history, and never guesses it."""

import pytest

from countersign.features.undo.history.entry import ObjectLocation
from tests.features.undo.cli._databases import owned_by
from tests.features.undo.cli._deletions import delete
from tests.features.undo.cli._history import build
from tests.features.undo.history._recorded import COLLECTOR
from tests.support.objects import HOUR


def lose_service(shop, kind):
    """Its owner is of a kind that is not served."""
    owner = build(kind, "db", metadata={"uid": "owner"}) | {"apiVersion": "gone.example.com/v1"}
    shop.time += HOUR
    delete(shop, shop.create(build("Service", "web", metadata=owned_by(owner))), COLLECTOR)
    return owner


@pytest.mark.parametrize(("kind", "plural"), [("Redis", "redis"), ("Index", "indices")])
@pytest.mark.parametrize("copied", ["definition", "object"])
def test_plural_comes_from_a_copy(shop, kind, plural, copied):
    owner = lose_service(shop, kind)
    shop.time -= 2 * HOUR
    if copied == "object":
        place = ("gone.example.com", "v1", plural, "shop", "db")
        change = shop.record("DELETE", owner, {}, "erin", always=True, place=ObjectLocation(*place))
    else:
        spec = {"group": "gone.example.com", "scope": "Namespaced", "names": {"kind": kind}}
        definition = build("CustomResourceDefinition", f"{plural}.gone.example.com", "", spec=spec)
        change = delete(shop, shop.create(definition), "erin", is_cluster_copy=True)
    assert shop.undo("shop/web") == 1
    assert f"Missing: CustomResourceDefinition {plural}.gone.example.com," in shop.shown
    assert f"undo {change}" in shop.shown


def test_no_definition_is_named_if_nothing_shows_the_plural(shop):
    lose_service(shop, "Redis")
    assert shop.undo("shop/web") == 1
    assert "Missing: redis.gone.example.com shop/db, which owned" in shop.shown
    assert "CustomResourceDefinition" not in shop.shown
