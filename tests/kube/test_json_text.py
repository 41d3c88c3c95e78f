import json
import tracemalloc

import pytest
from hypothesis import given
from hypothesis import strategies as st

from countersign.kube import json_text
from countersign.kube.document import parse_json
from countersign.kube.json_text import JsonText, replace_invalid_unicode

TEXT = st.text('[]{}"\\,:aä😀', max_size=5)
TREES = st.recursive(
    TEXT | st.none() | st.integers(),
    lambda inner: (
        st.lists(inner, max_size=4) | st.dictionaries(TEXT | st.just("a"), inner, max_size=4)
    ),
    max_leaves=20,
)


def measure_depth(tree):
    if not isinstance(tree, dict | list):
        return 0
    return 1 + max(map(measure_depth, tree.values() if isinstance(tree, dict) else tree), default=0)


@given(
    tree=TREES, is_ascii=st.booleans(), indent=st.sampled_from([None, 1]), chunk=st.integers(2, 9)
)
def test_text_is_measured_and_split_as_a_parser_would(tree, is_ascii, indent, chunk):
    raw = json.dumps(tree, ensure_ascii=is_ascii, indent=indent).encode()
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(json_text, "_CHUNK_BYTES", chunk)
        text = JsonText.scan(raw)
        assert text.is_unicode()
    depth = measure_depth(tree)
    assert text.reaches_depth(depth) or not depth
    assert not text.reaches_depth(depth + 1)
    expected = tree.get("a") if isinstance(tree, dict) else None
    found = text.find("a")
    if isinstance(expected, dict | list | str):
        assert json.loads(bytes(found)) == expected
        assert json.loads(bytes(text.replace([found], b"0"))) == {**tree, "a": 0}
    else:
        assert found is None


@pytest.mark.parametrize(
    ("raw", "read"),
    [
        (b'"a\xffb"', "a\ufffdb"),
        (b'"\xed\xa0\x80"', "\ufffd" * 3),
        (b'"\xc3\\""', '\ufffd"'),
        (rb'"\ud800"', "\ufffd"),
        (rb'"\uDC00\uD800x"', "\ufffd\ufffdx"),
        (rb'"\ud800\\\udc00"', "\ufffd\\\ufffd"),
        (rb'"\ud83d\ud83d\ude00"', "\ufffd😀"),
        (rb'"\ud83d\ude00"', "😀"),
        (rb'"\\ud800"', r"\ud800"),
    ],
)
def test_only_invalid_unicode_is_found_and_replaced(raw, read):
    assert json.loads(replace_invalid_unicode(raw)) == read
    assert JsonText.scan(raw).is_unicode() == ("\ufffd" not in read)


@pytest.mark.parametrize(
    "item", ["0.1", "1e0", "1000", '"ab"', "[]", "{}", "[[[0]]]", '{"%d":{"b":{}}}', '{"%d":"ab"}']
)
def test_estimate_is_at_least_the_memory_of_the_parsed_value(item):
    raw = f"[{','.join(item.replace('%d', str(number)) for number in range(5000))}]".encode()
    tracemalloc.start()
    parsed = parse_json(raw)
    used, _ = tracemalloc.get_traced_memory()
    tracemalloc.stop()
    assert len(parsed) == 5000
    assert used <= JsonText.scan(raw).estimate_parsed_bytes() + len(raw)
