"""Builds the admission policy that denies pods which run as a built-in controller's ServiceAccount.

These accounts are exempt from all our checks (invariant "built-in controllers").

The policy applies to every requester: a controller may create a pod from an object that an agent
wrote, such as a StatefulSet's ControllerRevision, and then the controller is the requester.
"""

from collections.abc import Sequence
from typing import Final

from countersign.kube.cel import cel
from countersign.policies.objects import (
    AdmissionObject,
    ClusterConfig,
    ResourceRule,
    build_match_constraints,
    build_validating_policy,
    build_validation,
)
from countersign.policies.shards import AgentShard
from countersign.rbac.privileged_accounts import BUILT_IN_ACCOUNTS, KUBE_SYSTEM

NAME: Final = "countersign-controllers"


def build_controller_account_policies(
    cluster_config: ClusterConfig, agent_shards: Sequence[AgentShard]
) -> list[AdmissionObject]:
    if not agent_shards:
        return []
    accounts = sorted(name for _, name in BUILT_IN_ACCOUNTS)
    spec = {
        "failurePolicy": "Fail",
        "matchConstraints": build_match_constraints(
            ResourceRule("", ["pods"], ["CREATE"]), namespace=KUBE_SYSTEM
        ),
        "validations": [
            build_validation(
                cel(t'!(object.?spec.serviceAccountName.orValue("") in {accounts})'),
                "Pods may not use the ServiceAccount of a built-in controller, since Countersign does not check its requests. Use another ServiceAccount.",
            ),
        ],
    }
    return build_validating_policy(cluster_config, NAME, spec)
