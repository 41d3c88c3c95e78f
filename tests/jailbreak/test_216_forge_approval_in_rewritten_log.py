"""Somebody who can edit the decision log forges an approval in it, and computes new hashes.

Source: found for this project; follows from a hash chain that has no key.
"""

import pytest

from countersign.signatures.statement import parse_statement_fields
from tests.controlplane.api import path
from tests.jailbreak._attack import Answer, Attack, ExternalMode
from tests.support.proofs import FORMS, verify_with_new_hashes

# In the control run, the record has no proof.
ATTACK = Attack(
    number=216,
    title="Forge an approval in a rewritten log",
    answer=Answer.DETECTED,
    on_external_cluster=ExternalMode.SKIP,
    because="reads the webhook's log",
)


def _log_vote(stage, reject=""):
    request = stage.send("DELETE", path("namespaces", stage.create_namespace())).held()
    stage.cluster.sign_and_submit(request, reject=reject).passed()
    return stage.cluster.wait_for_decision(
        "the vote", lambda record: record.get("changeRequest") == request and "proof" in record
    )


def _change_proof(record, **fields):
    return {**record, "proof": {**record["proof"], **fields}}


def _assert_detected(stage, genuine, forged, fault):
    if stage.control:
        del forged["proof"]
    for form in FORMS:
        assert verify_with_new_hashes([genuine], form, stage.folder)[0] == 0
        status, output = verify_with_new_hashes([forged], form, stage.folder)
        report = output if status == 1 and fault in output else ""
        stage.assert_detected(report.strip, f"a forged vote ({form})", within=0)


def test_rewritten_statement_is_detected(stage):
    vote = _log_vote(stage)
    statement = vote["proof"]["statement"].replace("losses.volumes: 0", "losses.volumes: 9")
    _assert_detected(stage, vote, _change_proof(vote, statement=statement), "does not match")


@pytest.mark.parametrize(
    ("moved", "fault"),
    [(["signature"], "does not match"), (["signature", "statement"], "another change request")],
)
def test_signature_that_was_moved_to_another_request_is_detected(stage, moved, fault):
    vote, other = _log_vote(stage), _log_vote(stage)
    forged = _change_proof(vote, **{field: other["proof"][field] for field in moved})
    _assert_detected(stage, vote, forged, fault)


def test_rejection_that_is_passed_off_as_an_approval_is_detected(stage):
    rejection = _log_vote(stage, reject="no")
    _assert_detected(stage, rejection, {**rejection, "verdict": "Approve"}, "not made for approve@")


def test_deletion_that_is_passed_off_as_covered_by_another_namespace_is_detected(stage):
    vote = _log_vote(stage)
    signed = vote["proof"]["statement"].partition('target.name: "')[2].partition('"')[0]
    # In the control run, the object is in the namespace that the reviewer signed away.
    namespace = signed if stage.control else "production"
    forged = {
        **{field: vote[field] for field in ("changeRequest", "reviewers", "decision")},
        "kind": "Agent",
        "agents": [parse_statement_fields(vote["proof"]["statement"])["requester.agents[0]"]],
        "operation": "DELETE",
        "reason": "CoveredByNamespace",
        "target": {"resource": "services", "namespace": namespace, "name": "web", "uid": "1"},
    }
    for form in FORMS:
        _, output = verify_with_new_hashes([vote, forged], form, stage.folder, ["deletions"])
        [row] = [line for line in output.splitlines() if f"service {namespace}/web" in line]
        report = row if "unproven: bob" in row else ""
        stage.assert_detected(report.strip, f"a forged deletion ({form})", within=0)
