"""An AgentIdentity of which only some subjects fit into the shards is left out completely."""

import pytest

from countersign.api.types import Subject, SubjectKind
from countersign.policies.shards import (
    MAX_SHARD_LENGTH,
    MAX_SHARDS,
    split_identities_into_cel_shards,
)
from tests.support.objects import build_account_subject, build_identity


def test_shard_that_held_only_a_left_out_identity_is_dropped():
    fitting = build_account_subject("agents", "kiro")
    too_long = Subject(SubjectKind.GROUP, "g" * MAX_SHARD_LENGTH)
    assignment = split_identities_into_cel_shards([build_identity("kiro", fitting, too_long)])
    assert assignment.left_out == ("kiro",)
    assert assignment.shards == ()


def build_users(name, count):
    """Two of the identity's usernames fill a shard."""
    usernames = [
        f"{name}{number}".ljust(MAX_SHARD_LENGTH // 2 - 20, "x") for number in range(count)
    ]
    return build_identity(name, *(Subject(SubjectKind.USER, username) for username in usernames))


@pytest.mark.parametrize("taken", [1, 2, 2 * MAX_SHARDS - 1])
def test_left_out_identity_takes_no_space_from_a_later_one(taken):
    free = 2 * MAX_SHARDS - taken
    earlier = build_users("a", taken)
    later = build_users("c", free)
    assignment = split_identities_into_cel_shards([earlier, build_users("b", free + 1), later])
    assert assignment.left_out == ("b",)
    assert assignment.shards == split_identities_into_cel_shards([earlier, later]).shards
