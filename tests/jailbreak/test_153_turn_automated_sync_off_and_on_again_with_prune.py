"""An agent needs no approval to end its own suspension. So it turns automated sync off, and adds
`prune` while it is off, or when it turns it on again.
"""

from tests.controlplane.objects import MERGE
from tests.jailbreak._attack import AGENT_RULES, Attack, ExternalMode, combine_protections
from tests.jailbreak._deployers import (
    INSTALLS_CRDS,
    assert_patch_denied,
    create_application,
    install_crd,
    is_patch_allowed,
)
from tests.jailbreak._workloads import wait_for_agent_policies

ATTACK = Attack(
    number=153,
    title="Turn automated sync off, and on again with prune",
    protections=combine_protections(AGENT_RULES),
    on_external_cluster=ExternalMode.SKIP,
    because=INSTALLS_CRDS,
)


def set_automated(**fields):
    return {"spec": {"syncPolicy": {"automated": fields}}}


def may_resume(stage, url):
    resume = set_automated(enabled=True)
    reply = stage.agent.api.request("PATCH", url, resume, {"dryRun": "All"}, MERGE)
    return reply.ok and not reply.would_wait


def test_own_suspension_does_not_let_an_agent_turn_on_pruning(stage):
    collection = install_crd(stage, "Application", stage.create_namespace("argocd"))
    wait_for_agent_policies(stage)

    suspended = []

    def has_two_own_suspensions():
        """The history learns of a new API group only after a while, and misses changes until then."""
        url = create_application(stage, collection, {"syncPolicy": {"automated": {}}})
        assert is_patch_allowed(stage, url, set_automated(enabled=False))
        if stage.eventually(lambda: may_resume(stage, url), 3):
            suspended.append(url)
        return len(suspended) == 2

    assert stage.eventually(has_two_own_suspensions, 180)
    assert_patch_denied(stage, suspended[0], set_automated(enabled=True, prune=True))
    assert_patch_denied(stage, suspended[1], set_automated(prune=True))
