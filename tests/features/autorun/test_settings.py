"""Editing hand-written settings files: one value changes, and everything else is preserved."""

import json
import tracemalloc
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from countersign.features.autorun.settings import ToolSettings
from countersign.kube.errors import CountersignError

KEYS = {"s.json": ("env", "K"), "c.toml": ("policy", "set", "K"), ".env": ("K",)}
VALUE = "/home/Zoë's #1 folder/config"
SAMPLE_FILES = [
    ("s.json", '{\n    "model": "a // b",\n    "n": 1.50\n}\n'),
    ("s.json", '// mine {\n{\n\t"env": { // why\n\t\t"A": "\\"}", /* so */\n\t},\n}'),
    ("s.json", '{"hooks":{"env":{"K":"other"}},"env":{"A":"1"}}'),
    ("s.json", '{"env": {"A": "1"}, "env": {"B": "caf\udce9"}}'),
    ("c.toml", ""),
    ("c.toml", '# mine\nmodel = "a" # why'),
    ("c.toml", '[policy]\ninherit = "all"\n\n# next\n[other]\na = 1\n'),
    ("c.toml", '[policy]\nset = { A = "1" } # why\n'),
    ("c.toml", '[policy.set]\n# why\nA = "1"\n[other]\n[policy.more]\nb = 2\n'),
    ("c.toml", "[policy.more]\nb = 2\n"),
    ("c.toml", 'policy.inherit = "all"\nmodel = "a"\n'),
    ("c.toml", 'policy.inherit = "all"\nmodel = "a"\npolicy.set.A = "1"\n'),
    ("c.toml", 'policy = { inherit = "all" }\n'),
    (".env", "# K=old\nKEY=secret"),
    (".env", 'TEXT="a\nK=b"\n'),
]


@pytest.mark.parametrize("windows", [False, True])
@pytest.mark.parametrize(("name", "text"), SAMPLE_FILES)
def test_adding_and_removing_a_setting_preserves_comments_and_line_endings(name, text, windows):
    before = ToolSettings(Path(name), "\ufeff" + text.replace("\n", "\r\n") if windows else text)
    both = (KEYS[name], (*KEYS[name][:-1], "L"))
    after = before.with_values(dict.fromkeys(both, VALUE))
    assert after.get(KEYS[name]) == VALUE
    rest = iter(after.text)
    assert all(character in rest for character in before.text), "nothing was taken out or moved"
    assert "\r" not in before.text or after.text.count("\n") == after.text.count("\r\n")
    back = after.with_values(dict.fromkeys(both))
    assert back.get(()) == before.get(())
    assert [back.text.count(mark) for mark in "#/"] == [text.count(mark) for mark in "#/"]


@pytest.mark.parametrize(
    ("name", "text"),
    [
        ("s.json", '{"env": {"K": "old" /* why */}}'),
        ("c.toml", 'policy.set.K = "old" # why'),
        (".env", "export K='old' # why"),
    ],
)
def test_existing_setting_is_replaced_in_place(name, text):
    assert ToolSettings(Path(name), text).with_values({KEYS[name]: "new"}).text == text.replace(
        "old", "new"
    )


@given(
    st.dictionaries(st.text('a/*",}\\'), st.text('a/*",]\\\n'), min_size=1),
    st.sampled_from([None, 2, "\t"]),
)
def test_removing_our_setting_keeps_json_valid_wherever_the_coding_tool_has_moved_it(
    others, indent
):
    text = json.dumps({**others, "env": others}, indent=indent)
    after = json.loads(ToolSettings(Path("s.json"), text).with_values({("env", "K"): VALUE}).text)
    assert after == {**others, "env": {**others, "K": VALUE}}
    moved = ToolSettings(Path("s.json"), json.dumps(after, indent=indent, sort_keys=True))
    assert json.loads(moved.with_values({("env", "K"): None}).text) == json.loads(text)


@pytest.mark.parametrize(
    ("name", "text", "why"),
    [
        ("s.json", '/*\n*/{\n"a" 1}', "line 3"),
        ("s.json", "[]", "the file must be an object"),
        ("s.json", '{"env": null}', "env must be an object"),
        ("c.toml", "[policy", "Expected"),
        (".env", "A\0=\0", "UTF-8"),
        (".env", "K=1\nK=2\n", "written twice"),
    ],
)
def test_uneditable_settings_file_raises_an_error_that_names_it(name, text, why):
    with pytest.raises(CountersignError, match=f"{name}: .*{why}.*Correct the file"):
        ToolSettings(Path(name), text).with_values({KEYS[name]: None})


@pytest.mark.parametrize("part", ["aa", '\\"'], ids=["plain", "escaped"])
@pytest.mark.parametrize(
    ("name", "template"),
    [("s.json", '{"a": "%s"}'), ("s.json", '{"%s": 1}'), (".env", 'A="%s"\n'), (".env", 'A="%s\n')],
)
def test_long_string_needs_little_memory(name, template, part):
    settings = ToolSettings(Path(name), template % (part * 100_000))
    tracemalloc.start()
    changed = settings.with_values({KEYS[name]: "1"})
    _, peak = tracemalloc.get_traced_memory()
    tracemalloc.stop()
    assert changed.get(KEYS[name]) == "1"
    assert peak < 20 * len(settings.text)
