"""The server estimates a body's memory use before parsing it."""

import json

import pytest
from hypothesis import given
from hypothesis import strategies as st

from countersign.http import body_size
from countersign.http.body_size import estimate_parsed_bytes, measure_unescaped_json_length

TEXT = st.text('[]{}"\\,:aä')
TREES = st.recursive(
    TEXT | st.none(),
    lambda inner: st.lists(inner, max_size=4) | st.dictionaries(TEXT, inner, max_size=4),
    max_leaves=20,
)


def count_containers(tree):
    if not isinstance(tree, dict | list):
        return 0
    return 1 + sum(map(count_containers, tree.values() if isinstance(tree, dict) else tree))


@given(tree=TREES, ascii_=st.booleans(), piece=st.integers(1, 9))
def test_size_estimate_counts_containers_but_not_brackets_in_strings(tree, ascii_, piece):
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(body_size, "_MAX_FAST_COUNT", -1)
        patch.setattr(body_size, "_CHUNK_BYTES", piece)
        assert estimate_parsed_bytes(
            json.dumps(tree, ensure_ascii=ascii_).encode()
        ) == 250 * count_containers(tree)


def test_json_escape_counts_as_one_character():
    assert measure_unescaped_json_length(rb"a\u003cb\u0026\\") == len(r"a<b&\\")
