"""An update is kept as the old values of its fields."""

from copy import deepcopy

from hypothesis import given
from hypothesis import strategies as st

from countersign.features.undo.history.fields import changed, in_words, side, take_back
from countersign.kube.document import canonical, parse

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
def test_taking_all_fields_back_gives_the_old_object(specs):
    old, new = ({"metadata": {}, "spec": deepcopy(each)} for each in specs)
    fields = parse(canonical(changed(old, new)))
    assert all(take_back(new, each) for each in fields)
    assert new == old
    assert (side(fields, "old") != side(fields, "new")) == bool(fields)


def test_others_changes_beside_it_stay():
    def pod(*images, **labels):
        return {
            "metadata": {"labels": labels},
            "spec": {"containers": [{"name": each[:3], "image": each} for each in images]},
        }

    fields = changed(
        pod("web:1", "log:1"),
        pod("web:2", "log:1", new="yes", **{"kube-countersign.dev/agent": "kiro"}),
    )
    assert list(map(in_words, fields)) == ["spec.containers[web].image", "metadata.labels.new"]
    live = pod("tls:1", "web:2", "log:7", new="yes", team="shop")
    assert all(take_back(live, each) for each in fields)
    assert live == pod("tls:1", "web:1", "log:7", team="shop")


def test_emptied_data_comes_back():
    emptied = {"metadata": {}}
    assert take_back(emptied, *changed({"data": {"key": "x"}}, emptied))
    assert emptied["data"] == {"key": "x"}
