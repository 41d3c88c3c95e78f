"""The plugin warns about a misspelt ServiceAccount before the user confirms. Otherwise the agent
would look registered, but could delete without approval.
"""

import pytest

from countersign.cli.cluster.kubectl import KubectlError
from countersign.cli.registering.accounts import describe_missing_accounts, warn_of_missing_accounts
from countersign.cli.registering.agent_setup import build_agent_manifests
from tests.support.fake_kubectl import FakeKubectl

ACCOUNTS = ("agents/claude", "agents/default", "ci/bot", "ci/default")


def build_identity(*subjects):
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
def test_only_missing_service_accounts_are_reported(subject, ends):
    said = describe_missing_accounts(build_identity("ci/bot", subject), ACCOUNTS)
    assert len(said) == (ends is not None)
    assert "".join(said).endswith(ends or "")


def get_account_warnings(identity, created=(), **answers):
    accounts = [
        {
            "kind": "ServiceAccount",
            "metadata": dict(zip(("namespace", "name"), each.split("/"), strict=True)),
        }
        for each in ACCOUNTS
    ]
    cluster = FakeKubectl(*accounts, **answers)
    warn_of_missing_accounts(cluster, cluster.build_redirected_terminal(), identity, created)
    return cluster.shown


def test_service_account_created_with_the_agent_is_not_reported_as_missing():
    assert get_account_warnings(build_agent_manifests("new", ["alice"])[1], ("agents/new",)) == ""


def test_user_who_may_not_list_service_accounts_is_told_so():
    forbidden = KubectlError("no", "Error from server (Forbidden): ... cannot list resource")
    answers = {("get", "serviceaccounts", "--all-namespaces"): forbidden}
    assert get_account_warnings(build_identity("agents/claude"), answers=answers).startswith(
        "You do not have permission to list ServiceAccounts"
    )
