"""A question about data shows what would change, and a revert says that only values return."""

import pytest

from tests.features.undo.cli._deletions import delete
from tests.features.undo.cli._history import TIMEOUT, build

ONLY_VALUES = "Warning: only the values return"
HIDDEN = "would change (values not shown)"


def change(shop, old, new, name="orders", kind="KafkaTopic", **metadata):
    topic = shop.create(build(kind, name, metadata=metadata, spec=old))
    shop.update(topic, spec=new)
    return topic


def list_lines(shop):
    return [line.strip() for line in shop.shown.splitlines() if " would change " in line]


@pytest.mark.parametrize(
    ("old", "new", "shown"),
    [
        (604800000, 2592000000, "from 2592000000 to 604800000"),
        ("-1", "3600000", "from 3600000 to -1"),
        (0.5, 0, "from 0 to 0.5"),
        ("10Gi", "1.5Ti", "from 1.5Ti to 10Gi"),
        ("7d", "1h30m", "from 1h30m to 7d"),
        (False, True, "from true to false"),
        (["main"], ["main", "audit"], "from a list of 2 to a list of 1"),
        ([], ["x" * 9000], "from a list of 1 to a list of 0"),
        ([{"name": "a"}], [{"name": name} for name in "abc"], "from a list of 3 to a list of 1"),
    ],
)
def test_question_shows_the_live_value_and_then_the_old_one(shop, old, new, shown):
    change(shop, {"limit": old}, {"limit": new})
    assert shop.undo(dry_run=True) == 1
    assert list_lines(shop) == [f"spec.limit would change {shown}"]
    assert shop.undo(answers=["y", "n"]) == 1
    assert f"spec.limit would change {shown}" in shop.shown.split("[y/N]")[1]


def test_added_map_is_shown_field_by_field(shop):
    change(shop, {}, {"config": {"retention.ms": 1, "policy": "compact", "tier": {"days": 2}}})
    shop.undo()
    assert sorted(list_lines(shop)) == [
        f"spec.config.policy {HIDDEN}",
        "spec.config.retention.ms would change from 1 to unset",
        "spec.config.tier.days would change from 2 to unset",
    ]


def test_no_field_is_left_out_of_a_long_question(shop):
    pools = [{"name": f"pool-{number}", "size": 1} for number in range(8)]
    change(shop, {"pools": pools}, {"pools": [pool | {"size": 2} for pool in pools]})
    shop.undo()
    assert list_lines(shop) == [
        f"spec.pools[{pool['name']}].size would change from 2 to 1" for pool in pools
    ]


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ({"login": "hunter2"}, {"login": 424242}),
        ({"login": 424242}, {"login": "hunter2"}),
        ({"login": "424242\nhunter2"}, {}),
        ({"login": "424242" * 4}, {}),
        ({"login": {"user": "hunter2"}}, {"login": 424242}),
        ({"rootPassword": 424242}, {"rootPassword": 1}),
        ({}, {"auth": {"TOKEN": "424242"}}),
        ({"apiKey": "424242"}, {}),
        ({"env": [{"name": "DB_PASS", "value": "424242"}]}, {"env": [{"name": "DB_PASS"}]}),
    ],
)
def test_possible_password_is_not_shown(shop, old, new):
    change(shop, old, new)
    assert shop.undo() == 1
    assert HIDDEN in shop.shown
    assert "424242" not in shop.shown
    assert "hunter2" not in shop.shown


def test_no_value_of_a_kind_of_secret_is_shown(shop):
    finalizers = ["example.com/managed"]
    change(shop, {"value": 424242}, {"value": 1}, kind="SealedSecret", finalizers=finalizers)
    shop.undo()
    assert list_lines(shop) == [f"spec.value {HIDDEN}"]


def test_name_of_a_field_cannot_add_a_line(shop):
    change(shop, {}, {"a\n  spec.b\x1b[2K": 1})
    shop.undo()
    assert "\n  spec.b" not in shop.shown
    assert "\x1b[2K" not in shop.shown
    assert len(list_lines(shop)) == 1


def test_older_version_is_compared_with_the_deleted_one(shop):
    shop.delete(change(shop, {"shards": 1}, {"shards": 2}))
    assert shop.undo() == 1
    assert list_lines(shop) == ["spec.shards would change from 2 to 1"]


def test_answer_does_not_cover_other_values_than_were_shown(shop):
    topic = shop.create(build("KafkaTopic", "orders", spec={"shards": 2}))
    delete(shop, topic)
    shop.create(topic | {"spec": {"shards": 1}})
    shop.meanwhile = lambda: shop.update(topic, "", spec={"shards": 9})
    assert shop.undo("shop/orders", replace=True, answers=["y", "y"]) == 1
    assert shop.read(topic)["spec"] == {"shards": 9}


@pytest.mark.parametrize("dry_run", [True, False])
def test_reverts_with_consent_get_one_warning(shop, dry_run):
    for name in ("orders", "payments"):
        change(shop, {"days": 30}, {"days": 1}, name)
    assert shop.undo(allow=["shop/orders", "shop/payments"], dry_run=dry_run) == 0
    assert shop.shown.count(ONLY_VALUES) == 1
    assert f"{ONLY_VALUES} for KafkaTopic shop/orders, KafkaTopic shop/payments." in shop.shown
    assert "from your own backups" in shop.shown


def test_warning_is_only_for_what_this_run_reverts_after_a_question(shop):
    change(shop, {"days": 30}, {"days": 1})
    change(shop, {"replicas": 3}, {"replicas": 1}, "web", "Deployment")
    assert shop.undo() == 1
    assert ONLY_VALUES not in shop.shown
    shop.errors["replace", "kafkatopics"] = TIMEOUT
    assert shop.undo(allow=["shop/orders"]) == 1
    assert ONLY_VALUES not in shop.shown
    shop.errors.clear()
    assert shop.undo(answers=["y", "y"]) == 0
    assert ONLY_VALUES in shop.shown
    assert shop.undo() == 0
    assert ONLY_VALUES not in shop.shown


def test_interrupted_run_warns_because_the_next_one_has_no_question(shop):
    topic = change(shop, {"days": 30}, {"days": 1})
    change(shop, {"replicas": 3}, {"replicas": 1}, "web", "Deployment")

    def interrupt(_verb, written):
        if written["kind"] == "Deployment" and shop.read(topic)["spec"] == {"days": 30}:
            raise KeyboardInterrupt

    shop.admit = interrupt
    with pytest.raises(KeyboardInterrupt):
        shop.undo(allow=["shop/orders"])
    assert shop.shown.count(ONLY_VALUES) == 1
