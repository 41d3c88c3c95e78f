import re

import pytest

from countersign.cli.registering.roster_file import read_roster
from countersign.kube.errors import CountersignError
from tests.controlplane.paths import ROOT
from tests.support.objects import get_software_key

ANN, BEN = (" ".join(get_software_key(name).public_key.split()[:2]) for name in ("ann", "ben"))
ROSTER = f"""\
name: company
agent: claude
teams:
- name: shop
  namespaces: [shop]
  people:
  - {{name: ann, usernames: [ann@example.com], keys: [{ANN} laptop]}}
- name: search
  people:
  - name: ben
    usernames: [ben@example.com]
    keys:
    - {BEN}
"""


def edit(old, new):
    assert ROSTER.count(old) == 1
    return ROSTER.replace(old, new)


@pytest.fixture
def read(tmp_path):
    def save_and_read(text, encoding="utf-8"):
        file = tmp_path / "roster.yaml"
        file.write_bytes(text.encode(encoding))
        return read_roster(str(file))

    return save_and_read


MISTAKES = {
    "missing dash": (edit("- name: search", "  name: search"), 8, "name is repeated"),
    "second people": (edit("- name: search\n", ""), 8, "people is repeated"),
    "misspelt field": (edit("    keys:", "    key:"), 12, "key is unknown. Use only name,"),
    "misspelt expiry": (edit(BEN, f"{{publicKey: {BEN}, notafter: x}}"), 13, "notafter is unknown"),
    "no roster name": (edit("name: company\n", ""), 1, "name is missing"),
    "no username": (edit("[ben@example.com]", "[]"), 10, "usernames"),
    "no list": (edit("[shop]", "shop"), 5, "Write a list"),
    "helm as a word": (edit("[shop]", "[shop]\n  helm: maybe"), 6, "Write true or false"),
    "helm as a list": (edit("[shop]", "[shop]\n  helm: [shop]"), 6, "Write true or false"),
    "only a name": (ROSTER + "  - cem\n", 14, "Write an entry with the fields name, usernames"),
    "nested list": (edit("[ben@example.com]", "[[ben]]"), 11, "Write text here"),
    "no teams": ("name: a\nagent: b\nteams:\n", 3, "The roster is empty"),
    "no people": ("name: a\nagent: b\nteams: [{name: c, people: []}]", 3, "The roster is empty"),
    "team twice": (edit("name: search", "name: shop"), 8, "shop is listed twice"),
    "empty namespace": (edit("[shop]", '[""]'), 5, "'' is not a valid name"),
    "capital letter": (edit("name: ben", "name: Ben"), 10, "'Ben' is not a valid name"),
    "long name": (edit("company", "c" * 64), 1, "at most 63 lowercase"),
    "namesakes": (edit("name: ben", "name: ann"), 10, "also has the name ann"),
    "shared username": (edit("[ben@", "[Ann@"), 10, "also has the username ann@example.com"),
    "shared key": (edit(BEN, ANN), 10, "also has the key ssh-ed25519"),
    "key twice": (ROSTER + f"    - {BEN} again\n", 14, "ben has this key twice"),
    "missing comma": (edit("laptop", f"laptop {BEN}"), 7, "one line has several keys"),
    "key without a dash": (ROSTER + f"      {ANN}\n", 13, "one line has several keys"),
    "comma in a comment": (edit("laptop", "Ann Example, Platform"), 7, "put the key in quotes"),
    "damaged second key": (edit(BEN, f'"{BEN}\\n{ANN[:40]}"'), 13, "A key of ben"),
    "file as a key": (edit(BEN, "ben.pub"), 13, "A key of ben"),
    "day as an expiry": (edit(BEN, f"{{publicKey: {BEN}, notAfter: 2030-01-31}}"), 10, "notAfter"),
    "second document": (ROSTER + "---\n" + ROSTER, 14, "another document"),
    "merge conflict": (edit("- name: search", "=======\n- name: search"), 8, "expected"),
}


@pytest.mark.parametrize(("text", "line", "remedy"), MISTAKES.values(), ids=MISTAKES)
def test_mistake_is_named_with_its_line(read, text, line, remedy):
    with pytest.raises(CountersignError, match=re.escape(remedy)) as raised:
        read(text)
    assert f'roster.yaml", line {line},' in str(raised.value)
    assert str(raised.value).endswith("Nothing was changed.")


@pytest.mark.parametrize("text", ["", "# nobody\n"])
def test_empty_file_is_rejected(read, text):
    with pytest.raises(CountersignError, match="is empty"):
        read(text)


def test_missing_file_is_reported(tmp_path):
    with pytest.raises(CountersignError, match="cannot be read: No such file"):
        read_roster(str(tmp_path / "roster.yaml"))


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16", "cp1252"])
def test_file_may_be_saved_on_windows(read, encoding):
    assert read(f"# Jürgen's team\n{ROSTER}".replace("\n", "\r\n"), encoding) == read(ROSTER)


@pytest.mark.parametrize(("word", "uses_helm"), [("True", True), ("yes", True), ("FALSE", False)])
def test_helm_takes_yamls_other_words_for_true_and_false(read, word, uses_helm):
    assert read(edit("[shop]", f"[shop]\n  helm: {word}")).teams[0].uses_helm is uses_helm


def test_username_is_never_stored_garbled(read):
    text = edit("ben@", "jürgen@")
    assert read(text).people["ben"].usernames == ["jürgen@example.com"]
    with pytest.raises(CountersignError, match="Save the file as UTF-8"):
        read(text, "cp1252")


@pytest.mark.parametrize(
    ("pasted", "name"),
    [
        (f"{BEN} Ben Example, Platform", "Ben-Example-Platform"),
        (f'"  {BEN} ben@laptop\\n"', "ben-laptop"),
        (f"|\n      {BEN} desk", "desk"),
        (BEN.replace(" ", "\N{NO-BREAK SPACE}"), "ssh-ed25519"),
        (f"{{name: phone, publicKey: {BEN} other}}", "phone"),
    ],
)
def test_key_is_taken_as_people_paste_it(read, pasted, name):
    keys = read(edit(BEN, pasted)).people["ben"].keys
    assert keys == {"keys": [{"name": name, "publicKey": BEN}]}


@pytest.mark.parametrize("nothing", ["", " []", " null"])
def test_reviewer_without_a_key_stays_a_reviewer(read, nothing):
    assert read(edit(f"\n    - {BEN}", nothing)).people["ben"].keys == {"keys": []}


@pytest.mark.parametrize("name", ["007", "1e3", "no", "first.last"])
def test_names_stay_text(read, name):
    text = edit("name: ben", f"name: {name}").replace("ben@example.com", name)
    assert read(text).people[name].usernames == [name]


def test_example_is_valid_once_it_has_keys(read):
    example = (ROOT / "docs/examples/roster.yaml").read_text()
    with pytest.raises(CountersignError, match="A key of alice"):
        read(example)
    filled = re.sub(r"REPLACE-[A-Z-]+", lambda at: get_software_key(at[0]).public_key, example)
    assert len(read(filled).people) == 8
