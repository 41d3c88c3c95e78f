"""Tests for reading the Secret of notification addresses, as the kubelet mounts it."""

import pytest

from countersign.features.notifications.recipients import (
    Recipients,
    parse_recipients,
    read_mounted_secret,
)
from tests.support.notifications import FakeNotificationSender
from tests.support.objects import build_person

BOOK = parse_recipients(
    {
        "bob": "a://bob\na://phone\n",
        "team_sre": "a://sre",
        "everyone": "a://all",
        "dora_example.com": "a://dora",
    },
    FakeNotificationSender().check_url,
)


def collect_urls(addresses):
    return {address.url.removeprefix("a://") for address in addresses}


def test_read_folder_ignores_the_kubelets_internal_directories(tmp_path):
    """The kubelet links each key to a file under `..data`, a symlink that it swaps atomically."""
    (tmp_path / "..1").mkdir()
    (tmp_path / "..1" / "bob").write_text("a://bob")
    (tmp_path / "..data").symlink_to("..1")
    (tmp_path / "bob").symlink_to("..data/bob")
    assert read_mounted_secret(tmp_path) == {"bob": "a://bob"}
    assert read_mounted_secret(tmp_path / "none") == {}


def test_reviewer_is_notified_at_personal_address_team_address_and_shared_address():
    assert collect_urls(
        BOOK.find_reviewer_addresses(build_person("bob", teams=("sre", "dba")))
    ) == {
        "bob",
        "phone",
        "sre",
        "all",
    }
    assert collect_urls(BOOK.find_reviewer_addresses(build_person("carol"))) == {"all"}


def test_user_is_notified_only_at_their_own_addresses():
    reviewers = [build_person("bob", teams=("sre",)), build_person("carol")]
    assert collect_urls(BOOK.find_user_addresses(["bob@example.com"], reviewers)) == {
        "bob",
        "phone",
    }
    assert collect_urls(BOOK.find_user_addresses(["dora@example.com"], reviewers)) == {"dora"}, (
        "who is no Reviewer, by username"
    )


def test_invalid_address_is_reported_by_line_number_without_its_content():
    book = parse_recipients({"bob": "\nhunter2\na://bob"}, FakeNotificationSender().check_url)
    assert book.errors == ("line 2 of bob is no address",)
    assert collect_urls(book.list_all_addresses()) == {"bob"}


@pytest.mark.parametrize(
    ("text", "urls"),
    [
        ("a://new\n# a://old\n# until March: a://older", {"new"}),
        ("a://new # was a://old", {"new"}),
        ("a://new\t#a://old\n\t# a://older", {"new"}),
        ("\ufeff# a://old\r\na://new\r\n", {"new"}),
        ("\ufeffa://new", {"new"}),
        ("#\n\n  # a://old, a://older", set()),
        ("a://one,\r\na://two, a://three , # a://old", {"one", "two", "three"}),
        ("a://chat/#prod,#ops # a://old", {"chat/#prod,#ops"}),
    ],
)
def test_comments_and_trailing_commas_are_neither_addresses_nor_errors(tmp_path, text, urls):
    (tmp_path / "bob").write_bytes(text.encode())
    book = parse_recipients(read_mounted_secret(tmp_path), FakeNotificationSender().check_url)
    assert (collect_urls(book.list_all_addresses()), book.errors) == (urls, ())


def test_repr_does_not_reveal_addresses():
    assert "a://" not in repr(BOOK)
    assert Recipients().list_all_addresses() == frozenset()


def test_mail_url_with_several_recipients_is_split_per_recipient():
    """Bob is also listed under his own name, and must get only one mail."""
    server = "mailtos://countersign:secret@smtp.example.com?from=countersign@example.com"
    book = parse_recipients(
        {
            "everyone": f"{server}&to=bob@example.com,carol@example.com&mode=ssl",
            "bob": f"{server}&to=bob@example.com&mode=ssl",
            "team_sre": f"{server}&to=dora@example.com,erin@example.com&cc=boss@example.com",
        },
        FakeNotificationSender().check_url,
    )
    both = {f"{server}&to={person}@example.com&mode=ssl" for person in ("bob", "carol")}
    assert {address.url for address in book.find_reviewer_addresses(build_person("bob"))} == both
    assert len(book.entries["team_sre"]) == 1, "or the boss would get two"


def test_recipient_lookup_ignores_username_case():
    assert collect_urls(BOOK.find_user_addresses(["Bob@Example.com"], [build_person("bob")])) == {
        "bob",
        "phone",
    }


@pytest.mark.parametrize("key", ["on-deletion", "onDeletion", "ON_DELETION", "on_delete"])
def test_misspelt_on_deletion_is_reported_and_is_not_a_person(key):
    recipients = parse_recipients({key: "a://chat"}, FakeNotificationSender().check_url)
    error = f"the key {key} gets no notifications: rename it to on_deletion"
    assert recipients == Recipients(errors=(error,))
