"""A misspelt account is told of before anybody agrees: the agent would be registered, and delete
unsigned.
"""

import pytest

from countersign.cli.accounts import absent_accounts, warn_of_absent_accounts
from countersign.cli.agent_setup import agent_documents
from countersign.cli.kubectl import KubectlError
from tests.support.fake_kubectl import FakeKubectl

ACCOUNTS = ("agents/claude", "agents/default", "ci/bot", "ci/default")


def identity(*subjects):
    named = [
        dict(zip(("namespace", "name"), each.split("/"), strict=True), kind="ServiceAccount")
        for each in subjects
    ]
    return {
        "kind": "AgentIdentity",
        "metadata": {"name": "claude"},
        "spec": {"subjects": [*named, {"kind": "User", "name": "a*"}]},
    }


@pytest.mark.parametrize(
    ("subject", "ends"),
    [
        ("agents/claude", None),
        ("ci/*", None),
        (
            "agents/claud",
            "so the AgentIdentity does not match anyone by that name. Correct it if it is misspelt. Did you mean agents/claude?",
        ),
        (
            "agent/claude",
            "so the AgentIdentity does not match anyone by that name. Correct it if it is misspelt. Did you mean agents/claude?",
        ),
        (
            "prod/*",
            "There is no ServiceAccount prod/*, so the AgentIdentity does not match anyone by that name. Correct it if it is misspelt.",
        ),
    ],
)
def test_only_what_is_absent_is_named(subject, ends):
    said = absent_accounts(identity("ci/bot", subject), ACCOUNTS)
    assert len(said) == (ends is not None)
    assert "".join(said).endswith(ends or "")


def told(identity, created=(), **answers):
    accounts = [
        {
            "kind": "ServiceAccount",
            "metadata": dict(zip(("namespace", "name"), each.split("/"), strict=True)),
        }
        for each in ACCOUNTS
    ]
    cluster = FakeKubectl(*accounts, **answers)
    warn_of_absent_accounts(cluster, cluster.printing(), identity, created)
    return cluster.shown


def test_one_that_is_made_with_the_agent_is_there():
    assert told(agent_documents("new", ["alice"])[1], ("agents/new",)) == ""


def test_who_may_not_look_is_told_that():
    forbidden = KubectlError("no", "Error from server (Forbidden): ... cannot list resource")
    answers = {("get", "serviceaccounts", "--all-namespaces"): forbidden}
    assert told(identity("agents/claude"), answers=answers).startswith(
        "You do not have permission to list ServiceAccounts"
    )
