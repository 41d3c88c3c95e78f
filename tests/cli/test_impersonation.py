"""What `run` says without an answer about rights. tests/e2e/test_marked_logins.py has the API
server's answers.
"""

from unittest.mock import patch

from countersign.cli.agent_setup import agent_documents
from countersign.cli.impersonation import why_not_held
from countersign.cli.kubectl import KubectlError
from tests.support.fake_kubectl import CONTEXT, FakeKubectl

MARKED = {"spec": {"subjects": [{"kind": "Group", "name": "via-agent"}]}}


def login(**user):
    return FakeKubectl(
        answers={
            CONTEXT: {"contexts": [{"name": "mine"}], "users": [{"name": "frank", "user": user}]}
        }
    )


def test_a_mark_that_is_itself_an_impersonation_holds_nobody():
    assert why_not_held(login(**{"as": "frank"}), MARKED, "").startswith("This agent can bypass")


def test_no_answer_is_no_comfort():
    cluster = login()
    with patch.object(cluster, "write", side_effect=KubectlError("no reviews here")):
        assert why_not_held(cluster, MARKED, "").startswith("Could not check")


def test_of_an_account_the_operator_knows_it():
    identity = agent_documents("kiro", ["alice"])[1]
    status = {
        "conditions": [{"type": "Held", "status": "False", "message": "CanImpersonate everywhere"}]
    }
    assert why_not_held(login(), identity, "") == ""
    assert (
        why_not_held(login(), {**identity, "status": status}, "")
        == "This agent can bypass Countersign: CanImpersonate everywhere"
    )
