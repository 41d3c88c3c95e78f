"""An AgentIdentity of which only some subjects fit into the shards is left out completely."""

from countersign.api.types import Subject, SubjectKind
from countersign.policies.shards import MAX_SHARD_LENGTH, split_identities_into_cel_shards
from tests.support.objects import build_account_subject, build_identity


def test_shard_that_held_only_a_left_out_identity_is_dropped():
    fitting = build_account_subject("agents", "kiro")
    too_long = Subject(SubjectKind.GROUP, "g" * MAX_SHARD_LENGTH)
    assignment = split_identities_into_cel_shards([build_identity("kiro", fitting, too_long)])
    assert assignment.left_out == ("kiro",)
    assert assignment.shards == ()
