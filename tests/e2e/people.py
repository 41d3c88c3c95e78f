"""Creates reviewers in addition to alice, bob and carol."""

from collections.abc import Sequence

from tests.controlplane.cluster import Cluster, Person
from tests.controlplane.objects import unique_name
from tests.controlplane.people import REVIEWER_ROLE, Key, reviewer


def create_reviewer(
    cluster: Cluster,
    word: str,
    *,
    role: str = REVIEWER_ROLE,
    key: Key | None = None,
    teams: Sequence[str] = (),
) -> Person:
    """Creates a user with credentials and registers them as a Reviewer. Generates a key if none is
    given.
    """
    user = cluster.new_human(f"{unique_name(word)}@example.com", role=role)
    person = Person(user, user, {"main": key or cluster.new_key(user)})
    cluster.register(reviewer(user, [f"{user}@example.com"], person.keys, teams))
    return person
