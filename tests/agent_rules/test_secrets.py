"""If the history does not record Secrets, an agent needs approval to delete or empty a Secret that
somebody else created.
"""

from dataclasses import replace

import pytest

from countersign.agent_rules.rule import RuleContext
from countersign.agent_rules.table import UNRECORDED_SECRET_RULE
from countersign.api.names import ANNOTATION_CREATED_BY
from countersign.decision.identify import Agent
from countersign.decision.request import Operation, Request, UserInfo
from countersign.presentation.request_view import parse_change_request_view
from countersign.presentation.severity import must_reviewer_type_target_name
from tests.policies._cluster import (
    AGENT_LABELS,
    AGENTS_ONLY,
    ALICE,
    DEFAULT,
    IDENTITIES,
    KIRO,
    SITE,
)
from tests.support.admission import (
    SimulatedRequest,
    apply_mutating_policies,
    collect_denials,
    list_called_rule_webhooks,
)
from tests.support.agent_rules import REQUIRES_APPROVAL_PREFIX, compile_admission_objects
from tests.support.objects import NOW, build_snapshot

SECRETS_NOT_RECORDED = compile_admission_objects(
    replace(SITE, history_omits_secrets=True), IDENTITIES, (DEFAULT,)
)


def build_secret(creator="", *, labels=None, kind="Opaque", **data):
    metadata = {"name": "key", "namespace": "payments", "uid": "u1"}
    if creator:
        metadata |= {"annotations": {ANNOTATION_CREATED_BY: creator}}
    metadata |= {"labels": labels} if labels else {}
    return {"metadata": metadata, "type": kind, **({"data": data} if data else {})}


def build_secret_write(old, new=None, *, by=KIRO):
    if old and new:
        operation = "UPDATE"
    elif old:
        operation = "DELETE"
    else:
        operation = "CREATE"
    return SimulatedRequest(by, operation, "secrets", new, old, namespace="payments", name="key")


SECRET_WITH_DATA = build_secret(a="YQ==", b="Yg==")


@pytest.mark.parametrize(
    "ask",
    [
        build_secret_write(SECRET_WITH_DATA),
        build_secret_write(SECRET_WITH_DATA, build_secret()),
        build_secret_write(SECRET_WITH_DATA, build_secret(a="YQ==")),
        build_secret_write(SECRET_WITH_DATA, build_secret(a="YQ==", b="")),
        replace(build_secret_write(SECRET_WITH_DATA), name=""),  # a deletecollection
        # this created-by annotation is unverified
        build_secret_write(build_secret(KIRO, a="YQ==")),
        build_secret_write(build_secret("somebody", labels=AGENT_LABELS, a="YQ==")),
        build_secret_write(build_secret(labels={"owner": "helm"}, a="YQ==")),
    ],
)
def test_deleting_or_emptying_a_secret_requires_approval_if_undo_keeps_no_copy(ask):
    [said] = collect_denials(SECRETS_NOT_RECORDED, ask)
    assert said.startswith(
        f"{REQUIRES_APPROVAL_PREFIX} The agent could delete or empty this Secret."
    )
    assert list_called_rule_webhooks(AGENTS_ONLY, ask) == []


@pytest.mark.parametrize(
    "ask",
    [
        build_secret_write(SECRET_WITH_DATA, build_secret(a="Yw==", b="Yw==", c="Yw==")),
        build_secret_write(build_secret()),
        build_secret_write(build_secret(KIRO, labels=AGENT_LABELS, a="YQ==")),
        build_secret_write(build_secret(kind="helm.sh/release.v1", release="YQ==")),
        build_secret_write(SECRET_WITH_DATA, by=ALICE),
    ],
)
def test_secret_writes_that_erase_nothing_do_not_reach_the_webhook(ask):
    assert (
        list_called_rule_webhooks(SECRETS_NOT_RECORDED, ask),
        collect_denials(SECRETS_NOT_RECORDED, ask),
    ) == ([], [])


def test_shared_agent_needs_approval_to_delete_a_secret_that_it_created():
    shared = [replace(each, shared=True) for each in IDENTITIES]
    built = compile_admission_objects(replace(SITE, history_omits_secrets=True), shared, (DEFAULT,))
    own = build_secret(KIRO, labels=AGENT_LABELS, a="YQ==")
    [said] = collect_denials(built, build_secret_write(own))
    assert said.startswith(REQUIRES_APPROVAL_PREFIX)
    assert list_called_rule_webhooks(built, build_secret_write(own, own)) == []


def test_agent_cannot_pose_as_creator_of_an_existing_secret_or_add_an_owner_reference():
    taken = apply_mutating_policies(
        SECRETS_NOT_RECORDED,
        build_secret_write(
            SECRET_WITH_DATA, build_secret(KIRO, labels=AGENT_LABELS, a="YQ==", b="Yg==")
        ),
    )
    assert ANNOTATION_CREATED_BY not in taken.object["metadata"]["annotations"]
    made = apply_mutating_policies(SECRETS_NOT_RECORDED, build_secret_write(None, SECRET_WITH_DATA))
    assert made.object["metadata"]["annotations"][ANNOTATION_CREATED_BY] == KIRO
    owned = build_secret(labels=AGENT_LABELS, a="YQ==", b="Yg==")
    owned["metadata"]["ownerReferences"] = [{"apiVersion": "v1", "kind": "ConfigMap", "uid": "u"}]
    [said] = collect_denials(SECRETS_NOT_RECORDED, build_secret_write(SECRET_WITH_DATA, owned))
    assert "ownerReferences" in said


@pytest.mark.parametrize(
    ("uid", "digest"),
    [
        ("u1", "17b198d8b5076af5b3300924b9437c12456670f973173049c89f6db3067061d1"),
        ("", "112239c7bb7b08b7b025bda7177adf81187badda1131e5a44b817f0f9915a99f"),
    ],
    ids=["by UID", "by name, in a Helm uninstallation"],
)
def test_hash_of_a_request_to_erase_a_secret_matches_the_known_test_vector(uid, digest):
    """Never change this digest, because existing signatures cannot be migrated."""
    about = ("", "v1", "secrets", "", "payments", "key", UserInfo(KIRO))
    secret = {**SECRET_WITH_DATA, "metadata": {**SECRET_WITH_DATA["metadata"], "uid": uid}}
    request = Request("1", Operation.DELETE, *about, None, secret, dry_run=False)
    agent = Agent(KIRO, ("kiro",), ("alice",), KIRO)
    access = UNRECORDED_SECRET_RULE.evaluate_request(
        RuleContext(request, agent, build_snapshot(DEFAULT), None)
    )
    assert (access.target.resource, access.target.uid, access.digests.new) == (
        "secrets/erase",
        uid,
        f"sha256:{digest}",
    )


def test_approving_a_secrets_erasure_requires_typing_its_name():
    request = {"spec": {"operation": "CREATE", "target": {"resource": "secrets/erase"}}}
    assert must_reviewer_type_target_name(parse_change_request_view(request), NOW)
