"""Like the webhook, the admission policies and match conditions recognise an agent's username in
any letter case.
"""

import pytest

from countersign.api.types import Subject, SubjectKind
from tests.policies._cluster import (
    DEFAULT,
    IDENTITIES,
    KIRO,
    SITE,
    build_delete_request,
    build_namespace,
    build_object,
    find_webhook_configuration,
)
from tests.support.admission import (
    SimulatedRequest,
    apply_mutating_policies,
    collect_audit_annotations,
    list_called_webhooks,
)
from tests.support.agent_rules import compile_admission_objects
from tests.support.objects import build_identity

CURSOR, SESSIONS = (
    build_identity(name, Subject(SubjectKind.USER, username))
    for name, username in (("cursor", "Cursor.Bot@Example.com"), ("sessions", "Session-*"))
)
BUILT = compile_admission_objects(SITE, (*IDENTITIES, CURSOR, SESSIONS), (DEFAULT,))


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
def test_agent_username_is_recognised_in_any_letter_case(login, agent):
    assert list_called_webhooks(
        find_webhook_configuration(BUILT),
        build_delete_request(login, "namespaces", build_namespace()),
    ) == (["agents-0"] if agent else [])
    assert (
        collect_audit_annotations(
            BUILT, SimulatedRequest(login, "DELETE", "pods", old=build_object())
        ).get("agent", "")
        == agent
    )
    written = apply_mutating_policies(
        BUILT,
        SimulatedRequest(
            login,
            "CREATE",
            "configmaps" if not agent else "persistentvolumeclaims",
            object=build_object(),
        ),
    )
    assert (
        written.object["metadata"].get("labels", {}).get("kube-countersign.dev/agent", "") == agent
    )
