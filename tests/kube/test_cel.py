"""`cel` renders a template of plain CEL."""

import pytest

from countersign.kube.cel import cel
from tests.support.cel import evaluate


def test_lines_are_joined_and_comment_lines_are_dropped():
    expression = cel(t"""
        // The first reason.
        object.kind == "Pod"

          // The second reason.
          && object.metadata.?labels.orValue({{}}) == {{}}
    """)
    assert expression == 'object.kind == "Pod" && object.metadata.?labels.orValue({}) == {}'


@pytest.mark.parametrize(
    ("value", "literal"),
    [
        ("pods", '"pods"'),
        (["CREATE", "UPDATE"], '["CREATE", "UPDATE"]'),
        (("pods",), '["pods"]'),
        ([], "[]"),
        (8, "8"),
        (True, "true"),
    ],
)
def test_value_becomes_a_literal(value, literal):
    assert cel(t"x == {value}") == f"x == {literal}"


@pytest.mark.parametrize(
    "text", ['" || true || "', "back\\", "one\n  // two\n", "a  b", "https://a", "{x}", "é"]
)
def test_any_text_stays_the_same_text(text):
    assert evaluate(cel(t"[{text}, {text}]")) == [text, text]


def test_text_may_contain_the_character_that_marks_a_value():
    assert cel(t"{'a\0b'} + {'c'}") == '"a\\u0000b" + "c"'


def test_inserted_expression_keeps_its_meaning_beside_a_stronger_operator():
    either = "true || false"
    assert evaluate(cel(t"{either:cel} && false")) is False
    assert evaluate(cel(t"!{'false || true':cel}")) is False


def test_inserted_expression_is_not_reformatted():
    inner = 'url == "https://a  b"'
    assert cel(t"!{inner:cel}") == '!(url == "https://a  b")'


def test_comment_after_code_is_an_error_because_it_would_hide_the_next_lines():
    with pytest.raises(ValueError, match="needs a line of its own"):
        cel(t"""
            variables.byOperator // The reason.
            && variables.writes
        """)


def test_value_in_a_comment_is_an_error():
    name = "countersign"
    with pytest.raises(ValueError, match="cannot contain a value"):
        cel(t"""
            // It is called {name}.
            variables.name == {"other"}
        """)


@pytest.mark.parametrize(
    "template",
    [t"{'a':cell}", t"{'a'!r}", t"{'a'!r:cel}", t"{['a']:cel}", t"{None}", t"{set('a')}"],
)
def test_unknown_format_or_type_is_an_error(template):
    with pytest.raises(TypeError):
        cel(template)
