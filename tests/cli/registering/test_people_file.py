"""Tests for the list of usernames that `add agent --each` reads."""

import io

import pytest

from countersign.cli.console.terminal import Terminal
from countersign.cli.registering.people_file import read_usernames
from countersign.kube.errors import CountersignError

BOTH = "frank@example.com\nerin@example.com"


def read(folder, written):
    """Returns the usernames, and the warnings."""
    (folder / "people").write_text(written, encoding="utf-8")
    warnings = io.StringIO()
    return read_usernames(str(folder / "people"), Terminal(warnings)), warnings.getvalue()


@pytest.mark.parametrize(
    "written",
    [
        f"Email\n{BOTH}",
        f"user.email\n{BOTH}",
        f"profile.login\n{BOTH}",
        '"mail"\n"frank@example.com"\n"erin@example.com"',
        "userPrincipalName,\nfrank@example.com,\n,\nerin@example.com;",
        "frank@example.com # team a, on call\n'erin@example.com'\t# b",
        "frank@example.com\u200b\n\ufefferin@example.com\u00a0",
        "users:\n- frank@example.com\n- \u201cerin@example.com\u201d",
        f"sep=,\nemail\n{BOTH}",
        f'"sep=;"\n{BOTH}',
        f'Shop team, December\n""\nemail\n{BOTH}',
        f"report\nExported by bob@example.com\nUsers\nemail\n{BOTH}",
        f"```csv\nemail\n{BOTH}\n```",
        f"Mail\n----\n{BOTH}",
        "| email |\n|:--|\n| frank@example.com |\n| `erin@example.com` |",
        "1. frank@example.com\n2. erin@example.com",
        "email\nfrank@example.com\nemail\nerin@example.com",
        ",email\n,frank@example.com\n,erin@example.com",
    ],
)
def test_only_the_people_are_read_from_common_export_formats(tmp_path, written):
    assert read(tmp_path, written)[0] == ["frank@example.com", "erin@example.com"]


def test_skipped_title_is_reported(tmp_path):
    people, warnings = read(tmp_path, "Shop team\nlogin\nfrank\nerin")
    assert people == ["frank", "erin"]
    assert "skipped as a header: 'Shop team', 'login'" in warnings


@pytest.mark.parametrize(
    ("written", "named"),
    [
        ("frank@example.com erin@example.com", "'frank@example.com erin@example.com' is not"),
        ('"frank', "is not a username"),
        ("Email", "contains no usernames"),
        (f"Adresse des Kontos\n{BOTH}", "'Adresse des Kontos'"),
        (f"Mitarbeiter\n{BOTH}", "'Mitarbeiter'"),
        (f"2026-12-01\n{BOTH}", "'2026-12-01'"),
        (f"{BOTH}\nTotal: 2", "'Total: 2'"),
        (f"{BOTH}\n(2 rows)", "'(2 rows)'"),
        (f"{BOTH}\nlogin\ngrace@example.com", "'login'"),
        pytest.param(f"{BOTH}\na{' ' * 200_000}b", "look like a title", id="many spaces"),
    ],
)
def test_line_that_is_no_username_is_named_in_the_error(tmp_path, written, named):
    with pytest.raises(CountersignError) as raised:
        read(tmp_path, written)
    assert named in str(raised.value)
    assert len(str(raised.value)) < 1000


@pytest.mark.parametrize(
    "line",
    [
        "null",
        "n/a",
        "total",
        "developers:",
        "[platform]",
        "@grace",
        "grace@example.com|sre",
        "mailto:grace@example.com",
        "SMTP:grace@example.com",
        "**grace@example.com**",
        "grace@example.com.",
        "grace@example.com(sre)",
    ],
)
def test_placeholder_or_decorated_address_is_named_in_the_error(tmp_path, line):
    with pytest.raises(CountersignError) as raised:
        read(tmp_path, f"{line}\n{BOTH}")
    assert repr(line) in str(raised.value)


def test_bare_word_among_addresses_is_read_with_a_warning(tmp_path):
    people, warnings = read(tmp_path, f"owner\n{BOTH}\nadmin")
    assert len(people) == 4
    assert "check that these lines are usernames: 'owner', 'admin'" in warnings


def test_other_usernames_may_stand_among_addresses(tmp_path):
    names = ["Frank@example.com", "oidc:Erin", "CORP\\Grace", "auth0|5F7C"]
    assert read(tmp_path, "\n".join(names)) == (names, "")


def test_list_without_addresses_keeps_every_line_and_warns_of_prose(tmp_path):
    names = ["https://issuer.example#frank", "Erin O'Neil", "admin", "user"]
    people, warnings = read(tmp_path, "\n".join(names))
    assert people == names
    assert """check that these lines are usernames: "Erin O'Neil", 'user'""" in warnings
