"""The history records an update as the old values of the changed fields."""

from copy import deepcopy

import pytest
from hypothesis import given
from hypothesis import strategies as st

from countersign.features.undo.history.fields import (
    FieldState,
    build_old_or_new_side_of_diff,
    compare_field,
    diff_fields,
    format_field_path,
    has_value_from_before_change,
    revert_field,
    split_list_change_into_items,
)
from countersign.kube.document import parse_json, render_canonical_json

KEYS = st.sampled_from(["a", "b", "c", "ü/."])
VALUES = st.recursive(
    st.none() | st.integers(0, 2) | KEYS,
    lambda inner: (
        st.lists(inner, max_size=3)
        | st.dictionaries(KEYS, inner)
        | st.lists(st.fixed_dictionaries({"name": KEYS, "value": inner}), max_size=4)
    ),
    max_leaves=8,
)
NAMED = st.lists(
    st.fixed_dictionaries({"name": KEYS, "value": VALUES}),
    max_size=4,
    unique_by=lambda each: each["name"],
)


@given(st.tuples(VALUES, VALUES) | st.tuples(NAMED, NAMED))
def test_reverting_all_changed_fields_gives_the_old_object(specs):
    old, new = ({"metadata": {}, "spec": deepcopy(each)} for each in specs)
    fields = parse_json(render_canonical_json(diff_fields(old, new)))
    assert all(revert_field(new, each) for each in fields)
    assert new == old
    assert (
        build_old_or_new_side_of_diff(fields, "old") != build_old_or_new_side_of_diff(fields, "new")
    ) == bool(fields)


def test_reverting_fields_preserves_other_users_changes():
    def pod(*images, **labels):
        return {
            "metadata": {"labels": labels},
            "spec": {"containers": [{"name": each[:3], "image": each} for each in images]},
        }

    fields = diff_fields(
        pod("web:1", "log:1"),
        pod("web:2", "log:1", new="yes", **{"kube-countersign.dev/agent": "kiro"}),
    )
    assert list(map(format_field_path, fields)) == [
        "spec.containers[web].image",
        "metadata.labels.new",
    ]
    live = pod("tls:1", "web:2", "log:7", new="yes", team="shop")
    assert all(revert_field(live, each) for each in fields)
    assert live == pod("tls:1", "web:1", "log:7", team="shop")


def test_reverting_restores_removed_data():
    emptied = {"metadata": {}}
    assert revert_field(emptied, *diff_fields({"data": {"key": "x"}}, emptied))
    assert emptied["data"] == {"key": "x"}


@pytest.mark.parametrize(
    ("old", "written", "stored"),
    [
        ({"syncPolicy": {"automated": {"prune": True}}}, {"syncPolicy": {}}, {}),
        ({"syncPolicy": {"automated": {}, "retry": {"limit": 1}}}, {"syncPolicy": {}}, {}),
        (
            {"syncPolicy": {"automated": {"selfHeal": True}}},
            {"syncPolicy": {"automated": {"selfHeal": False}}},
            {"syncPolicy": {"automated": {}}},
        ),
    ],
)
def test_field_is_reverted_after_argo_cd_has_dropped_what_became_empty(old, written, stored):
    live = {"spec": stored}
    assert all(revert_field(live, each) for each in diff_fields({"spec": old}, {"spec": written}))
    assert live == {"spec": old}


def test_flag_is_not_reverted_after_somebody_has_turned_automated_sync_off():
    old = {"spec": {"syncPolicy": {"automated": {"prune": True}}}}
    [field] = diff_fields(old, {"spec": {"syncPolicy": {"automated": {"prune": False}}}})
    live = {"spec": {}}
    assert not revert_field(live, field)
    assert live == {"spec": {}}


def mount(*paths):
    """Each path begins with the name of its volume."""
    return {"mounts": [{"name": each.split("/")[0], "mountPath": each} for each in paths]}


@pytest.mark.parametrize(
    ("old", "written"),
    [
        (mount("data", "cfg/old"), mount("data")),
        (mount("data"), mount("data", "cfg/a")),
        (mount("data", "cfg/old"), mount("data", "cfg/a")),
    ],
)
def test_item_whose_name_is_no_longer_unique_is_a_conflict(old, written):
    [field] = diff_fields(old, written)
    live = mount("data", "cfg/a", "cfg/b")
    assert compare_field(live, field) is FieldState.CANNOT_TELL
    assert not has_value_from_before_change(live, field)
    assert not revert_field(live, field)
    assert live == mount("data", "cfg/a", "cfg/b")


def test_item_is_reverted_although_other_items_share_a_name():
    live = mount("data", "host", "data/logs")
    assert revert_field(live, *diff_fields(mount("data"), mount("data", "host")))
    assert live == mount("data", "data/logs")


@pytest.mark.parametrize("key", ["items", "data", "labels"])
def test_removed_list_is_restored_whatever_it_is_called(key):
    old = {"spec": {key: [{"name": "a"}, {"name": "b"}]}}
    live = {"spec": {}}
    fields = split_list_change_into_items(*diff_fields(old, live))
    assert all(revert_field(live, each) for each in fields)
    assert live == old


@pytest.mark.parametrize(
    ("written", "stored", "only_digest"),
    [
        ([], None, True),
        ([{"verbs": []}], [{"verbs": None}], True),
        ([{"verbs": [], "time": None}], [{"verbs": None, "time": None}], False),
    ],
)
def test_empty_list_that_was_stored_as_null_is_reverted(written, stored, only_digest):
    old = {"rules": [{"verbs": ["get"]}]}
    live = {"rules": stored}
    assert revert_field(live, *diff_fields(old, {"rules": written}, omit_new_values=only_digest))
    assert live == old


@pytest.mark.parametrize("live", [{}, {"selector": None}])
def test_removing_an_empty_selector_counts_as_a_change(live):
    """An empty selector matches everything, and a missing one nothing."""
    [field] = diff_fields({}, {"selector": {}})
    assert compare_field(live, field) is FieldState.CHANGED_SINCE
