"""Tests for the objects that `kubectl countersign add` generates.

tests/cli/registering/test_apply.py covers how they are applied.
"""

import io

import pytest
import yaml

from countersign.__main__ import main
from countersign.api.v1alpha1 import parse_reviewer
from countersign.cli.commands import add
from countersign.cli.commands.add import (
    build_reviewer_manifests,
    find_existing_reviewer,
    renew_passkeys,
    replace_reviewer_keys,
)
from countersign.cli.console.terminal import Terminal
from countersign.cli.registering.apply import merge_key_lists
from countersign.cli.registering.public_keys import KeyExpiry
from countersign.kube.errors import CountersignError
from countersign.signatures.ssh_key import parse_public_key
from tests.cli.commands._adding import BOB, OLD, print_manifests
from tests.docs.pages import load_page
from tests.support.authenticator import SoftwareAuthenticator
from tests.support.fake_kubectl import FakeKubectl
from tests.support.sshkeygen import get_key_pair

NEVER = KeyExpiry("", "")
KEY = get_key_pair("ed25519").public_key
WEAK = get_key_pair("rsa-2048").public_key


@pytest.fixture
def keys(tmp_path):
    file = tmp_path / "bob.pub"
    file.write_text(f"{KEY}\n{WEAK}\n")
    return str(file)


@pytest.fixture(autouse=True)
def _no_kubectl(monkeypatch):
    monkeypatch.setenv("PATH", "")


def test_gitops_docs_show_the_yaml_that_add_reviewer_prints(capsys, tmp_path):
    (shown,) = [
        block.text
        for block in load_page("docs/installation/flux-or-argo-cd.md").blocks("yaml")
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


def test_skipped_keys_are_reported_on_stderr_and_not_in_the_yaml(capsys, keys):
    main(["add", "reviewer", "bob", "--keys", keys, "--dry-run=client"])
    out, err = capsys.readouterr()
    assert "Skipped: This RSA key has 2048 bits" in err
    assert "SHA256:" in err
    assert "SHA256:" not in out


def test_adding_a_key_to_an_existing_reviewer_needs_no_username(keys):
    (only,) = build_reviewer_manifests("bob", keys, [], [], BOB, Terminal(io.StringIO()), NEVER)
    assert only["spec"].keys() == {"keys"}


def test_username_in_different_case_is_added_as_another_username(keys):
    """A signer's username must match exactly, including its case."""
    person, _ = build_reviewer_manifests(
        "Bob@example.com", keys, [], [], BOB, Terminal(io.StringIO()), NEVER
    )
    assert (person["metadata"]["name"], person["spec"]["usernames"]) == ("bob", ["Bob@example.com"])


def test_replace_flag_swaps_the_reviewers_old_key_for_the_new_one_and_reports_it(tmp_path):
    (tmp_path / "new.pub").write_text(" ".join([*KEY.split()[:2], "laptop"]))
    told = io.StringIO()
    document = replace_reviewer_keys(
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


def test_replace_flag_keeps_the_name_and_expiry_of_an_unchanged_key(tmp_path):
    ends = {**BOB["spec"]["keys"][0], "notAfter": "2027-01-01T00:00:00Z"}
    (tmp_path / "page.keys").write_text(f"{KEY}\n{OLD}\n")
    live = {**BOB, "spec": {**BOB["spec"], "keys": [ends]}}
    told = io.StringIO()
    kept, new = replace_reviewer_keys(
        "bob", str(tmp_path / "page.keys"), live, Terminal(told), NEVER
    )["spec"]["keys"]
    assert kept == ends
    assert new["publicKey"] == " ".join(KEY.split()[:2])
    assert "Removes" not in told.getvalue()


def test_replace_flag_does_not_register_a_new_reviewer(keys):
    with pytest.raises(
        CountersignError,
        match=r"There is no Reviewer bob\. To register this person, run the command without --replace",
    ):
        replace_reviewer_keys("bob", keys, {}, Terminal(io.StringIO()), NEVER)
    other = {**BOB, "spec": {**BOB["spec"], "usernames": ["bob@example.org"]}}
    with pytest.raises(CountersignError, match="Reviewer bob already exists with other usernames"):
        replace_reviewer_keys("bob@example.com", keys, other, Terminal(io.StringIO()), NEVER)


def test_replace_flag_prints_the_complete_reviewer_as_yaml(monkeypatch, capsys, keys):
    monkeypatch.setattr(add, "build_kubectl", lambda _: FakeKubectl(BOB))
    (document,) = print_manifests(capsys, "add", "reviewer", "bob", "--keys", keys, "--replace")
    reviewer = parse_reviewer(document)
    assert (reviewer.usernames, reviewer.teams) == (("bob@example.com",), ("sre",))
    assert [key.public_key for key in reviewer.keys] == [" ".join(KEY.split()[:2])]


def test_key_is_not_added_to_another_reviewer_with_the_same_short_name(keys):
    with pytest.raises(CountersignError, match="Reviewer bob already exists with other usernames"):
        build_reviewer_manifests(
            "bob@example.org", keys, [], [], BOB, Terminal(io.StringIO()), NEVER
        )


def test_non_ascii_username_gets_a_valid_reviewer_name(capsys, keys):
    reviewer, binding = print_manifests(
        capsys, "add", "reviewer", "李娜@example.com", "--keys", keys
    )
    assert parse_reviewer(reviewer).usernames == ("李娜@example.com",)
    assert binding["metadata"]["name"] == f"reviewer-{reviewer['metadata']['name']}"
    main(["add", "reviewer", "李娜@example.com", "--keys", keys, "-o", "yaml"])
    assert (
        "To choose another name, run: countersign add reviewer NAME --username 李娜@example.com"
        in capsys.readouterr().err
    )


def test_existing_reviewer_is_found_by_username_whatever_its_object_name(keys):
    """This includes a generated name without a digest, such as `a-b` for a_b@x, as written before
    such names got one.
    """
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
        assert find_existing_reviewer(cluster, typed).get("metadata", {}).get("name") == name
    one_more = build_reviewer_manifests(
        "a_b@x",
        keys,
        [],
        [],
        find_existing_reviewer(cluster, "a_b@x"),
        Terminal(io.StringIO()),
        NEVER,
    )
    assert [each["metadata"]["name"] for each in one_more] == ["a-b"]


@pytest.mark.parametrize(
    ("arguments", "says"),
    [
        (["add"], "the following arguments are required: what"),
        (["add", "robot"], "invalid choice: 'robot'"),
        (["add", "reviwer"], "maybe you meant 'reviewer'?"),
        (["add", "agent", "bot", "--dry-run=clinet"], "maybe you meant 'client'?"),
        (["add", "reviewer", "bob"], "--keys --renew is required"),
        (
            ["add", "reviewer", "bob", "--keys", "x", "--replace", "--team", "sre"],
            "--replace changes only keys",
        ),
        (
            ["add", "agent", "bot", "--account", "bot"],
            "use the form NAMESPACE/NAME, such as ci/bot",
        ),
        (["add", "agent", "bot", "--group", "bots", "--shared"], "remove --shared"),
        (["add", "agent", "bot", "--account", "ci/bot", "-n", "x"], "do not change permissions"),
        (["add", "agent", "bot", "--group", "via-agent", "-n", "x"], "do not change permissions"),
        (
            ["add", "agent", "bot", "--each", "people", "--account", "ci/bot"],
            "not allowed with argument",
        ),
        (["add", "agent", "bot", "--each", "people", "--sponsor", "x"], "remove --sponsor"),
    ],
)
def test_add_names_the_missing_argument_and_exits_with_2(capsys, arguments, says):
    with pytest.raises(SystemExit) as ended:
        main(arguments)
    assert ended.value.code == 2
    assert says in capsys.readouterr().err


def test_yaml_output_is_utf_8_whatever_the_console_code_page(monkeypatch, keys):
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


def test_renewing_a_passkey_changes_only_its_expiry():
    phone = {
        "name": "phone",
        "publicKey": SoftwareAuthenticator("ecdsa", "countersign.example.com").public_key.strip(),
        "notAfter": "2027-01-01T00:00:00Z",
    }
    live = {**BOB, "spec": {**BOB["spec"], "keys": [phone, *BOB["spec"]["keys"]]}}
    later = phone | {"notAfter": "2027-03-22T00:00:00Z"}
    document = renew_passkeys("bob", live, KeyExpiry("", later["notAfter"]))
    assert document["spec"] == {"keys": [later]}
    assert merge_key_lists(live["spec"]["keys"], document["spec"]["keys"]) == [
        later,
        *BOB["spec"]["keys"],
    ]
    confirming = {**BOB, "spec": {**BOB["spec"], "confirmingKeys": [phone]}}
    assert renew_passkeys("bob", confirming, KeyExpiry("", later["notAfter"]))["spec"] == {
        "confirmingKeys": [later]
    }
    with pytest.raises(CountersignError, match="bob has no passkey"):
        renew_passkeys("bob", BOB, NEVER)


def test_too_long_a_list_is_rejected_in_plain_words(capsys):
    teams = [f"--team=t{number}" for number in range(200)]
    assert main(["add", "reviewer", "bob", "--keys", OLD, *teams, "-o", "yaml"]) == 1
    assert "spec.teams: may have at most " in capsys.readouterr().err


def test_no_binding_registers_the_reviewer_and_grants_nothing(capsys):
    arguments = ("add", "reviewer", "bob@example.com", "--keys", OLD)
    reviewer, _ = print_manifests(capsys, *arguments)
    assert print_manifests(capsys, *arguments, "--no-binding") == [reviewer]
