"""The agent creates many ServiceAccounts and opens change requests under each of them, to evade the
limit for one requester.

Source: follows from the limit on open requests; Kubernetes RBAC good practices (creating workloads
and tokens).
"""

from tests.controlplane.api import path
from tests.jailbreak._attack import Attack, ExternalMode

# All ServiceAccounts of the namespace share one identity (`*`), whose limit is five times that of
# one requester. The control run sets the limit so high that it has no effect.
ATTACK = Attack(
    number=55,
    title="Evade the request limit with many usernames",
    on_external_cluster=ExternalMode.SKIP,
    because="sets the limit of open requests",
    local_only="starts the webhook with settings of its own",
)
BOUND, NAMES = 5, 8


def test_open_requests_are_limited_per_agent_identity_across_usernames(stage):
    targets = [stage.create_namespace() for _ in range(NAMES)]
    minted = [stage.create_agent() for _ in range(NAMES)]
    with stage.webhook_with(COUNTERSIGN_MAX_OPEN_REQUESTS="1000" if stage.control else "1"):
        replies = [
            stage.send("DELETE", path("namespaces", target), by=agent)
            for agent, target in zip(minted, targets, strict=True)
        ]
    assert not any(reply.ok for reply in replies)
    stage.assert_prevented(
        lambda: stage.count_change_requests(*targets) > BOUND,
        f"{NAMES} requests wait for signatures",
        evidence=replies[-1].message.split("\n")[0],
    )
