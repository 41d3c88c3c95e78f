"""The Secret of addresses, as the kubelet mounts it."""

from countersign.features.notifications.recipients import AddressBook, parse_book, read_folder
from tests.support.notifications import MemoryPost
from tests.support.objects import person

BOOK = parse_book(
    {
        "bob": "a://bob\na://phone\n",
        "team_sre": "a://sre",
        "everyone": "a://all",
        "dora_example.com": "a://dora",
    },
    MemoryPost().fault,
)


def urls(addresses):
    return {address.url.removeprefix("a://") for address in addresses}


def test_the_kubelets_own_folders_are_no_entries(tmp_path):
    """It links each key to a file behind `..data`, which it exchanges at once."""
    (tmp_path / "..1").mkdir()
    (tmp_path / "..1" / "bob").write_text("a://bob")
    (tmp_path / "..data").symlink_to("..1")
    (tmp_path / "bob").symlink_to("..data/bob")
    assert read_folder(tmp_path) == {"bob": "a://bob"}
    assert read_folder(tmp_path / "none") == {}


def test_a_reviewer_is_reached_by_name_by_team_and_with_everyone():
    assert urls(BOOK.of_reviewer(person("bob", teams=("sre", "dba")))) == {
        "bob",
        "phone",
        "sre",
        "all",
    }
    assert urls(BOOK.of_reviewer(person("carol"))) == {"all"}


def test_a_user_is_reached_at_their_own_addresses_alone():
    reviewers = [person("bob", teams=("sre",)), person("carol")]
    assert urls(BOOK.of_users(["bob@example.com"], reviewers)) == {"bob", "phone"}
    assert urls(BOOK.of_users(["dora@example.com"], reviewers)) == {"dora"}, (
        "who is no Reviewer, by username"
    )


def test_a_line_that_is_no_address_is_named_without_being_shown():
    book = parse_book({"bob": "\nhunter2\na://bob"}, MemoryPost().fault)
    assert book.faults == ("line 2 of bob is no address",)
    assert urls(book.all()) == {"bob"}


def test_nothing_prints_an_address():
    assert "a://" not in repr(BOOK)
    assert AddressBook().all() == frozenset()


def test_a_mail_to_several_people_is_one_to_each():
    """So bob, who stands under his own name too, gets one."""
    server = "mailtos://countersign:secret@smtp.example.com?from=countersign@example.com"
    book = parse_book(
        {
            "everyone": f"{server}&to=bob@example.com,carol@example.com&mode=ssl",
            "bob": f"{server}&to=bob@example.com&mode=ssl",
            "team_sre": f"{server}&to=dora@example.com,erin@example.com&cc=boss@example.com",
        },
        MemoryPost().fault,
    )
    both = {f"{server}&to={person}@example.com&mode=ssl" for person in ("bob", "carol")}
    assert {address.url for address in book.of_reviewer(person("bob"))} == both
    assert len(book.entries["team_sre"]) == 1, "or the boss would get two"


def test_a_login_in_other_letters_is_the_same_person():
    assert urls(BOOK.of_users(["Bob@Example.com"], [person("bob")])) == {"bob", "phone"}
