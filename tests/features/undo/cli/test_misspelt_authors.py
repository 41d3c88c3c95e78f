"""If `--by` matches nothing, `undo` names those who did write in that time."""

import re

import pytest

from tests.features.undo.cli._deletions import create, delete, record_always
from tests.features.undo.history._recorded import COLLECTOR
from tests.support.objects import KIRO, NOW

GITOPS = "system:serviceaccount:flux-system:kustomize-controller"
ALICE = "alice@example.com"


def list_suggestions(shop):
    return re.findall(r"--by (\S+) \(\d+\)", shop.shown)


@pytest.mark.parametrize(
    ("typed", "meant"),
    [
        (GITOPS[:-1], GITOPS),
        ("kustomize-controller", GITOPS),
        ("Kustomise", GITOPS),
        ("alice", ALICE),
        ("kirp", "kiro"),
        (f"{KIRO}s", "kiro"),
    ],
)
def test_nearest_spelling_comes_first_however_little_it_did(shop, typed, meant):
    record_always(shop)
    for number in range(12):
        delete(shop, create(shop, f"key-{number}"), f"system:serviceaccount:ci:job-{number % 6}")
    shop.add_deleted_configmap()
    for user in (GITOPS, ALICE):
        delete(shop, create(shop, "login"), user)
    assert shop.undo(by=typed, since=NOW) == 0
    assert list_suggestions(shop)[0] == meant
    assert "and 4 more" in shop.shown
    assert not shop.calls


def test_only_authors_of_that_time_and_namespace_are_suggested(shop):
    record_always(shop)
    delete(shop, create(shop, "earlier"), ALICE)
    since = shop.now()
    shop.add_namespace("bank")
    shop.add_deleted_configmap(namespace="bank")
    delete(shop, create(shop, "owned"), COLLECTOR)
    delete(shop, create(shop, "key"), GITOPS)
    assert shop.undo(by="alise", since=since, namespace="shop") == 0
    assert list_suggestions(shop) == [GITOPS]


def test_name_that_only_lacks_a_time_is_not_taken_for_a_misspelling(shop):
    delete(shop, create(shop, "key"), GITOPS)
    delete(shop, create(shop, "other"), ALICE)
    assert shop.undo(by=GITOPS) == 0
    assert "only if you add --since" in shop.shown
    assert list_suggestions(shop) == []


def test_suggested_name_stays_one_word(shop):
    delete(shop, create(shop, "key"), "a; rm x\nb")
    shop.undo(by="a", since=NOW)
    assert "--by 'a; rm x\N{REPLACEMENT CHARACTER}b' (1)" in shop.shown


def test_name_in_a_suggested_selection_stays_one_word(shop):
    shop.delete(create(shop, "key"), "oidc:auth0|5f3a\nb")
    shop.undo(since=shop.now(), by="")
    assert "--by 'oidc:auth0|5f3a\N{REPLACEMENT CHARACTER}b' -n shop (1)" in shop.shown
