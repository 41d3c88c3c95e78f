"""The guards know an agent by its username in whatever letters it logs in, as the webhook does."""

import pytest

from countersign.api.types import Subject, SubjectKind
from tests.policies._cluster import (
    DEFAULT,
    IDENTITIES,
    KIRO,
    SITE,
    configuration,
    deleting,
    namespace,
    thing,
)
from tests.support.admission import Ask, annotations, mutated, reached
from tests.support.agent_rules import guards
from tests.support.objects import identity

CURSOR, SESSIONS = (
    identity(name, Subject(SubjectKind.USER, username))
    for name, username in (("cursor", "Cursor.Bot@Example.com"), ("sessions", "Session-*"))
)
BUILT = guards(SITE, (*IDENTITIES, CURSOR, SESSIONS), (DEFAULT,))


@pytest.mark.parametrize(
    ("login", "agent"),
    [
        ("Cursor.Bot@Example.com", "cursor"),
        ("cursor.bot@example.com", "cursor"),
        ("CURSOR.BOT@example.com", "cursor"),
        ("session-7", "sessions"),
        (KIRO, "kiro"),
        ("cursor@example.com", ""),
    ],
)
def test_an_agent_in_other_letters(login, agent):
    assert reached(configuration(BUILT), deleting(login, "namespaces", namespace())) == (
        ["agents-0"] if agent else []
    )
    assert annotations(BUILT, Ask(login, "DELETE", "pods", old=thing())).get("agent", "") == agent
    written = mutated(
        BUILT,
        Ask(
            login, "CREATE", "configmaps" if not agent else "persistentvolumeclaims", object=thing()
        ),
    )
    assert (
        written.object["metadata"].get("labels", {}).get("kube-countersign.dev/agent", "") == agent
    )
