"""`kubectl countersign add`: what it writes for whom.

How that is applied: tests/cli/test_apply.py.
"""

import io

import pytest
import yaml

from countersign.__main__ import main
from countersign.api.v1alpha1 import parse_reviewer
from countersign.cli.apply import united_keys
from countersign.cli.commands import add
from countersign.cli.commands.add import registered, renewed, reviewer_documents, with_other_keys
from countersign.cli.public_keys import Expiry
from countersign.cli.terminal import Terminal
from countersign.kube.errors import CountersignError
from countersign.signatures.ssh_key import parse_public_key
from tests.cli.commands._adding import BOB, OLD, printed
from tests.docs.pages import page
from tests.support.authenticator import SoftwareAuthenticator
from tests.support.fake_kubectl import FakeKubectl
from tests.support.sshkeygen import pair

NEVER = Expiry("", "")
KEY = pair("ed25519").public_key
WEAK = pair("rsa-2048").public_key


@pytest.fixture
def keys(tmp_path):
    file = tmp_path / "bob.pub"
    file.write_text(f"{KEY}\n{WEAK}\n")
    return str(file)


@pytest.fixture(autouse=True)
def _no_kubectl(monkeypatch):
    monkeypatch.setenv("PATH", "")


def test_the_yaml_in_the_docs_is_what_the_command_writes(capsys, tmp_path):
    (shown,) = [
        block.text
        for block in page("docs/gitops.md").blocks("yaml")
        if "kind: Reviewer" in block.text
    ]
    key = yaml.safe_load(shown.partition("---")[0])["spec"]["keys"][0]["publicKey"]
    (tmp_path / "bob.keys").write_text(key)
    main(
        [
            "add",
            "reviewer",
            "bob@example.com",
            "--keys",
            str(tmp_path / "bob.keys"),
            "--team",
            "payments-sre",
            "-o",
            "yaml",
        ]
    )
    assert capsys.readouterr().out == shown


def test_keys_that_are_left_out_are_told_and_are_no_yaml(capsys, keys):
    main(["add", "reviewer", "bob", "--keys", keys, "--dry-run=client"])
    out, err = capsys.readouterr()
    assert "Skipped: This RSA key has 2048 bits" in err
    assert "SHA256:" in err
    assert "SHA256:" not in out


def test_one_more_key_needs_no_username(keys):
    (only,) = reviewer_documents("bob", keys, [], [], BOB, Terminal(io.StringIO()), NEVER)
    assert only["spec"].keys() == {"keys"}


def test_a_login_in_other_letters_is_one_more_username(keys):
    """Who signs is compared letter by letter."""
    person, _ = reviewer_documents(
        "Bob@example.com", keys, [], [], BOB, Terminal(io.StringIO()), NEVER
    )
    assert (person["metadata"]["name"], person["spec"]["usernames"]) == ("bob", ["Bob@example.com"])


def test_a_new_key_takes_the_place_of_the_old_one(tmp_path):
    (tmp_path / "new.pub").write_text(" ".join([*KEY.split()[:2], "laptop"]))
    told = io.StringIO()
    document = with_other_keys(
        "bob@example.com", str(tmp_path / "new.pub"), BOB, Terminal(told), NEVER
    )
    assert document["spec"] == {
        **BOB["spec"],
        "keys": [{"name": "laptop", "publicKey": " ".join(KEY.split()[:2])}],
    }
    new, old, *meaning = told.getvalue().splitlines()
    assert new == f"{parse_public_key(KEY).fingerprint} laptop"
    assert old == f"Removes: {parse_public_key(OLD).fingerprint} laptop"
    assert (
        "If reviewer registration is closed, other reviewers must approve the new key"
        in "\n".join(meaning)
    )


def test_a_key_that_stays_keeps_its_name_and_end(tmp_path):
    ends = {**BOB["spec"]["keys"][0], "notAfter": "2027-01-01T00:00:00Z"}
    (tmp_path / "page.keys").write_text(f"{KEY}\n{OLD}\n")
    live = {**BOB, "spec": {**BOB["spec"], "keys": [ends]}}
    told = io.StringIO()
    kept, new = with_other_keys("bob", str(tmp_path / "page.keys"), live, Terminal(told), NEVER)[
        "spec"
    ]["keys"]
    assert kept == ends
    assert new["publicKey"] == " ".join(KEY.split()[:2])
    assert "Removes" not in told.getvalue()


def test_nobody_is_registered_by_a_rotated_key(keys):
    with pytest.raises(
        CountersignError,
        match=r"There is no Reviewer bob\. To register this person, run the command without --replace",
    ):
        with_other_keys("bob", keys, {}, Terminal(io.StringIO()), NEVER)
    other = {**BOB, "spec": {**BOB["spec"], "usernames": ["bob@example.org"]}}
    with pytest.raises(CountersignError, match="Reviewer bob already exists with other usernames"):
        with_other_keys("bob@example.com", keys, other, Terminal(io.StringIO()), NEVER)


def test_the_yaml_of_a_rotated_key_is_the_whole_reviewer(monkeypatch, capsys, keys):
    monkeypatch.setattr(add, "kubectl_of", lambda _: FakeKubectl(BOB))
    (document,) = printed(capsys, "add", "reviewer", "bob", "--keys", keys, "--replace")
    reviewer = parse_reviewer(document)
    assert (reviewer.usernames, reviewer.teams) == (("bob@example.com",), ("sre",))
    assert [key.public_key for key in reviewer.keys] == [" ".join(KEY.split()[:2])]


def test_a_person_of_the_same_short_name_gets_no_key_of_another(keys):
    with pytest.raises(CountersignError, match="Reviewer bob already exists with other usernames"):
        reviewer_documents("bob@example.org", keys, [], [], BOB, Terminal(io.StringIO()), NEVER)


def test_a_person_whose_name_kubernetes_does_not_take(capsys, keys):
    reviewer, binding = printed(capsys, "add", "reviewer", "李娜@example.com", "--keys", keys)
    assert parse_reviewer(reviewer).usernames == ("李娜@example.com",)
    assert binding["metadata"]["name"] == f"reviewer-{reviewer['metadata']['name']}"
    main(["add", "reviewer", "李娜@example.com", "--keys", keys, "-o", "yaml"])
    assert (
        "To choose another name, run: countersign add reviewer NAME --username 李娜@example.com"
        in capsys.readouterr().err
    )


def test_who_is_registered_is_found_by_the_username_whatever_the_name(keys):
    """Also under a name that an earlier version gave."""
    people = [
        {"kind": "Reviewer", "metadata": {"name": name}, "spec": {"usernames": names}}
        for name, names in (("a-b", ["a_b@x"]), ("bob", ["B@x"]))
    ]
    cluster = FakeKubectl(*people)
    for typed, name in (
        ("a_b@x", "a-b"),
        ("A_B@x", "a-b"),
        ("b@x", "bob"),
        ("bob", "bob"),
        ("bob@y", "bob"),
        ("carol@x", None),
    ):
        assert registered(cluster, typed).get("metadata", {}).get("name") == name
    one_more = reviewer_documents(
        "a_b@x", keys, [], [], registered(cluster, "a_b@x"), Terminal(io.StringIO()), NEVER
    )
    assert [each["metadata"]["name"] for each in one_more] == ["a-b"]


@pytest.mark.parametrize(
    ("arguments", "says"),
    [
        (["add"], "the following arguments are required: what"),
        (["add", "robot"], "invalid choice: 'robot'"),
        (["add", "reviewer", "bob"], "--keys --renew is required"),
        (
            ["add", "reviewer", "bob", "--keys", "x", "--replace", "--team", "sre"],
            "--replace changes only keys",
        ),
        (
            ["add", "agent", "bot", "--account", "bot"],
            "use the form NAMESPACE/NAME, such as ci/bot",
        ),
        (["add", "agent", "bot", "--account", "ci/bot", "-n", "x"], "do not change permissions"),
        (["add", "agent", "bot", "--group", "via-agent", "-n", "x"], "do not change permissions"),
        (
            ["add", "agent", "bot", "--each", "people", "--account", "ci/bot"],
            "not allowed with argument",
        ),
        (["add", "agent", "bot", "--each", "people", "--sponsor", "x"], "remove --sponsor"),
    ],
)
def test_what_is_missing_is_said(capsys, arguments, says):
    with pytest.raises(SystemExit) as ended:
        main(arguments)
    assert ended.value.code == 2
    assert says in capsys.readouterr().err


def test_the_yaml_is_utf_8_on_every_code_page(monkeypatch, keys):
    written = io.BytesIO()
    monkeypatch.setattr("sys.stdout", io.TextIOWrapper(written, "cp1252"))
    assert (
        main(
            [
                "add",
                "reviewer",
                "lukasz",
                "--username",
                "Łukasz@example.com",
                "--keys",
                keys,
                "--dry-run=client",
            ]
        )
        == 0
    )
    assert "Łukasz@example.com" in written.getvalue().decode()


def test_a_passkey_is_renewed_and_nothing_else_changes():
    phone = {
        "name": "phone",
        "publicKey": SoftwareAuthenticator("ecdsa", "countersign.example.com").public_key.strip(),
        "notAfter": "2027-01-01T00:00:00Z",
    }
    live = {**BOB, "spec": {**BOB["spec"], "keys": [phone, *BOB["spec"]["keys"]]}}
    later = phone | {"notAfter": "2027-03-22T00:00:00Z"}
    document = renewed("bob", live, Expiry("", later["notAfter"]))
    assert document["spec"] == {"keys": [later]}
    assert united_keys(live["spec"]["keys"], document["spec"]["keys"]) == [
        later,
        *BOB["spec"]["keys"],
    ]
    confirming = {**BOB, "spec": {**BOB["spec"], "confirmingKeys": [phone]}}
    assert renewed("bob", confirming, Expiry("", later["notAfter"]))["spec"] == {
        "confirmingKeys": [later]
    }
    with pytest.raises(CountersignError, match="bob has no passkey"):
        renewed("bob", BOB, NEVER)
