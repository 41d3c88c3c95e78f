import hashlib
import json

import pytest
from hypothesis import given
from hypothesis import strategies as st

from countersign.api.digests import hash_canonical_json
from countersign.kube import document

scalars = st.none() | st.booleans() | st.integers(-(10**30), 10**30) | st.text()
trees = st.recursive(
    scalars,
    lambda inner: st.lists(inner, max_size=4) | st.dictionaries(st.text(), inner, max_size=4),
    max_leaves=20,
)


@pytest.mark.parametrize(
    ("raw", "expected"),
    [
        ('{"b": 1, "a": [true, null, "x"]}', '{"a":[true,null,"x"],"b":1}'),
        ('{"z": 1.50, "y": 1e3, "x": 1E+2, "w": -0.0}', '{"w":-0.0,"x":1E+2,"y":1e3,"z":1.50}'),
        ('{"n": 123456789012345678901234567890}', '{"n":123456789012345678901234567890}'),
        ('"ä\u2028\x7f/"', '"\\u00e4\\u2028\\u007f/"'),
        ('{"\\ud83d\\ude00": "\\u0000"}', '{"\\ud83d\\ude00":"\\u0000"}'),
        ("[]", "[]"),
        ("{}", "{}"),
    ],
)
def test_canonical_json_is_sorted_compact_ascii_and_preserves_number_text(raw, expected):
    assert document.render_canonical_json(document.parse_json(raw)) == expected
    assert (
        hash_canonical_json(document.parse_json(raw))
        == hashlib.sha256(expected.encode()).hexdigest()
    )


@given(trees)
def test_canonical_json_round_trips(tree):
    text = document.render_canonical_json(tree)
    assert text.isascii()
    assert json.loads(text) == tree
    assert text == json.dumps(tree, sort_keys=True, separators=(",", ":"))


@pytest.mark.parametrize(
    "raw",
    ["", "{", "NaN", '{"a": Infinity}', "[-Infinity]", "{'a': 1}", "[1,]", "[" * 100_000, b"\xff"],
)
def test_parsing_invalid_json_raises_value_error(raw):
    with pytest.raises(ValueError):  # noqa: PT011  # any kind of it: that is the contract
        document.parse_json(raw)


TREE = {"metadata": {"name": "x", "labels": {"a": "b", "n": 1}, "list": [1, 2]}, "text": "y"}


def test_json_accessors_return_empty_values_for_missing_or_mistyped_fields():
    assert document.get_string(TREE, "metadata", "name") == "x"
    assert document.get_string(TREE, "metadata", "labels") == ""
    assert document.get_string(TREE, "text", "deeper") == ""
    assert document.get_string(None, "a") == ""
    assert document.get_mapping(TREE, "metadata", "labels") == {"a": "b", "n": 1}
    assert document.get_mapping(TREE, "metadata", "name", "x") == {}
    assert document.get_string_map(TREE, "metadata", "labels") == {"a": "b"}
    assert list(document.get_list(TREE, "metadata", "list")) == [1, 2]
    assert list(document.get_list(TREE, "metadata", "name")) == []


def test_copy_shares_no_container_and_keeps_the_spelling_of_numbers():
    text = '{"items":[{"ratio":1.50}]}'
    original = document.parse_json(text)
    copied = document.copy_json(original)
    assert document.render_canonical_json(copied) == text
    copied["items"][0].clear()
    assert document.render_canonical_json(original) == text
