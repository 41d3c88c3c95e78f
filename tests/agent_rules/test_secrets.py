"""Where the history keeps no Secrets, the end of somebody else's values waits for a signature."""

from dataclasses import replace

import pytest

from countersign.agent_rules.rule import Case
from countersign.agent_rules.table import UNKEPT_SECRET
from countersign.api.names import ANNOTATION_CREATED_BY
from countersign.decision.request import Operation, Request, UserInfo
from countersign.presentation.request_view import read_request
from countersign.presentation.severity import requires_typed_name
from tests.policies._cluster import AGENTS_ONLY, ALICE, DEFAULT, IDENTITIES, KIRO, MARKED, SITE
from tests.support.admission import Ask, at_the_door, mutated, refusals
from tests.support.agent_rules import SIGNABLE, guards
from tests.support.objects import NOW, snapshot

UNKEPT = guards(replace(SITE, unkept_secrets=True), IDENTITIES, (DEFAULT,))


def secret(maker="", *, labels=None, kind="Opaque", **data):
    metadata = {"name": "key", "namespace": "payments", "uid": "u1"}
    if maker:
        metadata |= {"annotations": {ANNOTATION_CREATED_BY: maker}}
    metadata |= {"labels": labels} if labels else {}
    return {"metadata": metadata, "type": kind, **({"data": data} if data else {})}


def write(old, new=None, *, by=KIRO):
    operation = "UPDATE" if old and new else "DELETE" if old else "CREATE"
    return Ask(by, operation, "secrets", new, old, namespace="payments", name="key")


FULL = secret(a="YQ==", b="Yg==")


@pytest.mark.parametrize(
    "ask",
    [
        write(FULL),
        write(FULL, secret()),
        write(FULL, secret(a="YQ==")),
        write(FULL, secret(a="YQ==", b="")),
        replace(write(FULL), name=""),  # a deletecollection
        write(secret(KIRO, a="YQ==")),  # nobody has checked this note
        write(secret("somebody", labels=MARKED, a="YQ==")),
        write(secret(labels={"owner": "helm"}, a="YQ==")),
    ],
)
def test_deleting_or_emptying_waits(ask):
    [said] = refusals(UNKEPT, ask)
    assert said.startswith(f"{SIGNABLE} The agent could delete or empty this Secret.")
    assert at_the_door(AGENTS_ONLY, ask) == []


@pytest.mark.parametrize(
    "ask",
    [
        write(FULL, secret(a="Yw==", b="Yw==", c="Yw==")),
        write(secret()),
        write(secret(KIRO, labels=MARKED, a="YQ==")),
        write(secret(kind="helm.sh/release.v1", release="YQ==")),
        write(FULL, by=ALICE),
    ],
)
def test_the_rest_needs_no_webhook(ask):
    assert (at_the_door(UNKEPT, ask), refusals(UNKEPT, ask)) == ([], [])


def test_an_agent_makes_no_secret_its_own_and_gives_none_an_owner():
    taken = mutated(UNKEPT, write(FULL, secret(KIRO, labels=MARKED, a="YQ==", b="Yg==")))
    assert ANNOTATION_CREATED_BY not in taken.object["metadata"]["annotations"]
    made = mutated(UNKEPT, write(None, FULL))
    assert made.object["metadata"]["annotations"][ANNOTATION_CREATED_BY] == KIRO
    owned = secret(labels=MARKED, a="YQ==", b="Yg==")
    owned["metadata"]["ownerReferences"] = [{"apiVersion": "v1", "kind": "ConfigMap", "uid": "u"}]
    [said] = refusals(UNKEPT, write(FULL, owned))
    assert "ownerReferences" in said


def test_golden_vector():
    """Signatures cannot be migrated: never change this."""
    about = ("", "v1", "secrets", "", "payments", "key", UserInfo(KIRO))
    request = Request("1", Operation.DELETE, *about, None, FULL, dry_run=False)
    access = UNKEPT_SECRET.finding(Case(request, None, snapshot(DEFAULT), None))
    assert (access.target.resource, access.target.uid, access.change.new) == (
        "secrets/erase",
        "u1",
        "sha256:17b198d8b5076af5b3300924b9437c12456670f973173049c89f6db3067061d1",
    )


def test_reviewers_type_its_name():
    request = {"spec": {"operation": "CREATE", "target": {"resource": "secrets/erase"}}}
    assert requires_typed_name(read_request(request), NOW)
