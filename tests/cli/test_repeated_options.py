"""A repeated option adds up, or warns that only the last one counts."""

import pytest

from countersign.__main__ import main
from countersign.cli import arguments


@pytest.fixture(autouse=True)
def forget_warnings():
    arguments._warn_of_repeated_option.cache_clear()


@pytest.mark.parametrize(
    ("command", "words", "flag"),
    [
        ("add agent", "bot --account ci/a --account ci/b", "--account"),
        ("add agent", "bot --group a --group=b --group c", "--group"),
        ("protect", "prod -l a=b --selector c=d", "--selector"),
        ("undo", "--by a shop --by b", "--by"),
        ("undo", "-n a -nb", "--namespace"),
        ("posture", "--agent a --agent b", "--agent"),
        ("run", "bot -n a -n b", "--namespace"),
        ("suspend", "bot --context a --context b", "--context"),
        ("undo", "--by a shop --by a --since 1h", ""),
        ("add agent", "bot -n a -n b --as-group a --as-group b", ""),
    ],
)
def test_dropped_value_gets_one_warning(capsys, command, words, flag):
    parser = arguments.get_parser_of_command(main, command.split())
    for parse in (parser.parse_intermixed_args, parser.parse_args):
        arguments.build_kubectl(parse(words.split()))
    warning = f"Warning: {flag} was given more than once, and only the last one counts.\n"
    assert capsys.readouterr() == ("", warning if flag else "")


def test_last_value_counts():
    parser = arguments.get_parser_of_command(main, ["undo"])
    assert parser.parse_args(["--by=a", "--by=b"]).by == "b"


def test_command_that_uses_every_context_does_not_warn(capsys):
    parser = arguments.get_parser_of_command(main, ["run"])
    options = parser.parse_args(["bot", "--context=a", "--context=b"])
    assert len(arguments.build_kubectl_per_context(options)) == 2
    assert not capsys.readouterr().err
