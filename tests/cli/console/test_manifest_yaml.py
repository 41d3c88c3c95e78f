"""The plugin prints YAML that looks hand-written, and a YAML library parses it back to the same
documents.
"""

import yaml
from hypothesis import given
from hypothesis import strategies as st

from countersign.cli.console.manifest_yaml import to_yaml

_TEXT = st.text(st.characters(exclude_categories=["Cs"]))
_SCALAR = (
    st.none()
    | st.booleans()
    | st.integers()
    | _TEXT
    | st.sampled_from(["yes", "No", "null", "1e3", "a: b", "a #b", "- a", "~", ""])
)
_TREE = st.recursive(
    _SCALAR,
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(_TEXT, inner, max_size=3),
    max_leaves=12,
)


@given(st.lists(st.dictionaries(_TEXT, _TREE, min_size=1, max_size=3), min_size=1, max_size=3))
def test_generated_yaml_parses_back_to_the_same_documents(documents):
    assert list(yaml.safe_load_all(to_yaml(documents))) == documents


def test_generated_yaml_uses_block_style_and_quotes_only_where_needed():
    document = {
        "kind": "Reviewer",
        "spec": {
            "teams": ["sre"],
            "keys": [{"name": "laptop", "publicKey": "ssh-ed25519 AAAA+/="}],
            "required": 2,
        },
    }
    assert to_yaml([document, {"kind": "on"}]) == (
        "kind: Reviewer\nspec:\n  teams:\n  - sre\n  keys:\n  - name: laptop\n    publicKey: ssh-ed25519 AAAA+/=\n  required: 2\n---\nkind: 'on'\n"
    )


def test_shared_parts_are_repeated_and_hidden_characters_escaped():
    labels = {"name": "Zoë", "reason": "a\u202eb\n"}
    expected = '  name: Zoë\n  reason: "a\\U0000202eb\\n"\n'
    assert to_yaml([{"a": labels, "b": labels}]) == f"a:\n{expected}b:\n{expected}"
