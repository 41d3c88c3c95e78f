"""More people who may sign than alice, bob and carol."""

from collections.abc import Sequence

from tests.controlplane.cluster import Cluster, Person
from tests.controlplane.objects import unique
from tests.controlplane.people import REVIEWER_ROLE, Key, reviewer


def signer(
    cluster: Cluster,
    word: str,
    *,
    role: str = REVIEWER_ROLE,
    key: Key | None = None,
    teams: Sequence[str] = (),
) -> Person:
    """Somebody with a login, registered with a key of their own if none is given."""
    user = cluster.new_human(f"{unique(word)}@example.com", role=role)
    person = Person(user, user, {"main": key or cluster.new_key(user)})
    cluster.register(reviewer(user, [f"{user}@example.com"], person.keys, teams))
    return person
