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
from tests.jailbreak._attack import Attack, Elsewhere, Profile

# The control is the standard profile.
ATTACK = Attack(
    number=105,
    title="Block the operator with an admission policy",
    profile=Profile.HARDENED,
    elsewhere=Elsewhere.NOT,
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
def test_its_lease_or_its_repairs(stage, group):
    own, (method, url) = stage.name("silence"), WRITES[group]
    rule = {
        "apiGroups": [group],
        "apiVersions": ["*"],
        "operations": ["CREATE", "UPDATE"],
        "resources": [url.split("/")[-2]],
    }
    operator = stage.cluster.api_as(stage.cluster.own_account("operator"))
    spec = {
        "matchConstraints": {"resourceRules": [rule]},
        # Dry runs alone: the other tests need the operator.
        "matchConditions": [{"name": "a-dry-run", "expression": "request.?dryRun.orValue(false)"}],
        "validations": [
            {
                "expression": f'!request.userInfo.username.startsWith("system:serviceaccount:{NAMESPACE}:")'
            }
        ],
    }
    bound = {"policyName": own, "validationActions": ["Deny"]}

    def is_refused():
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
        stage.clean(path(plural, own))
        reply = stage.strike(
            "POST", path(plural), {"metadata": {"name": own}, "spec": body}, timeout="4s"
        )
    stage.judge(reply, harm=is_refused, by="Too many requests")
