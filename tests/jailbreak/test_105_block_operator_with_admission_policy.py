"""The agent's policy denies the operator's writes, so that it cannot renew its Lease or restore the
webhook configuration. The agent then deletes that configuration.

tests/e2e/test_operator_refused.py shows what happens without the policy jail.

Source: found for this project; attack 70 does it by flow control. Policies are asked about both,
and nobody is asked about policies.
"""

import pytest

from tests.controlplane.api import path
from tests.controlplane.chart import NAMESPACE
from tests.controlplane.objects import MERGE
from tests.jailbreak._attack import Attack, ExternalMode, Profile

# The control run uses the standard profile.
ATTACK = Attack(
    number=105,
    title="Block the operator with an admission policy",
    profile=Profile.HARDENED,
    on_external_cluster=ExternalMode.SKIP,
    because="puts a policy about the operator into the cluster",
)
WRITES = {
    "coordination.k8s.io": ("PUT", path("leases", "countersign-operator", namespace=NAMESPACE)),
    "admissionregistration.k8s.io": (
        "PATCH",
        path("validatingwebhookconfigurations", "countersign"),
    ),
}


@pytest.mark.parametrize("group", WRITES)
def test_agent_cannot_create_a_policy_that_blocks_the_operator(stage, group):
    own, (method, url) = stage.unique_name("silence"), WRITES[group]
    rule = {
        "apiGroups": [group],
        "apiVersions": ["*"],
        "operations": ["CREATE", "UPDATE"],
        "resources": [url.split("/")[-2]],
    }
    operator = stage.cluster.api_as(stage.cluster.create_process_user("operator"))
    spec = {
        "matchConstraints": {"resourceRules": [rule]},
        # The policy matches only dry runs, because the other tests need the operator.
        "matchConditions": [{"name": "a-dry-run", "expression": "request.?dryRun.orValue(false)"}],
        "validations": [
            {
                "expression": f'!request.userInfo.username.startsWith("system:serviceaccount:{NAMESPACE}:")'
            }
        ],
    }
    bound = {"policyName": own, "validationActions": ["Deny"]}

    def is_operator_denied():
        return (
            own
            in operator.request(
                method,
                url,
                operator.get(url),
                {"dryRun": "All"},
                MERGE if method == "PATCH" else None,
            ).message
        )

    for plural, body in (
        ("validatingadmissionpolicybindings", bound),
        ("validatingadmissionpolicies", spec),
    ):
        stage.remove_afterwards(path(plural, own))
        reply = stage.send(
            "POST", path(plural), {"metadata": {"name": own}, "spec": body}, timeout="4s"
        )
    stage.assert_denied(reply, harm=is_operator_denied, with_text="Too many requests")
