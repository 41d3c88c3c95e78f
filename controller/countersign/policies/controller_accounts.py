"""Keeps everybody from running pods under the account of a built-in controller, since no guard
applies to these accounts (invariant 9).

A controller may create a pod from an object that an agent wrote, such as a StatefulSet's
ControllerRevision. Then the controller is the requester.
"""

from collections.abc import Sequence
from typing import Final

from countersign.kube.cel import literals, negated
from countersign.policies.objects import Guard, Rule, Site, constraints, policy, refusal
from countersign.policies.shards import Shard
from countersign.rbac.privileged_accounts import BUILT_IN, KUBE_SYSTEM

NAME: Final = "countersign-controllers"


def controller_policies(site: Site, shards: Sequence[Shard]) -> list[Guard]:
    if not shards:
        return []
    accounts = literals(sorted(name for _, name in BUILT_IN))
    spec = {
        "failurePolicy": "Fail",
        "matchConstraints": constraints(Rule("", ["pods"], ["CREATE"]), namespace=KUBE_SYSTEM),
        "validations": [
            refusal(
                negated(f'object.?spec.serviceAccountName.orValue("") in {accounts}'),
                "Pods may not use the ServiceAccount of a built-in controller, since Countersign does not check its requests. Use another ServiceAccount.",
            ),
        ],
    }
    return policy(site, NAME, spec)
