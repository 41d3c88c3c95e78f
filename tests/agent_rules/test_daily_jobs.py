"""On a default installation, each daily job of an agent (tests/support/daily.py) is either allowed
or denied at the step that the table names. For people, every job is allowed.
"""

from dataclasses import replace

import pytest

from countersign.api.names import LABEL_AGENT
from countersign.decision.identify import ActorDirectory
from countersign.rbac.evaluate import Rbac
from countersign.rbac.objects import parse_binding, parse_role
from countersign.rbac.privileged_accounts import find_privileged_accounts
from tests.policies._cluster import ALICE, DEFAULT, IDENTITIES, KIRO, SITE
from tests.support.admission import collect_denials
from tests.support.agent_rules import compile_admission_objects
from tests.support.daily import EXISTING_RBAC, JOBS, RBAC


class RbacTrackingCluster:
    """A simulated cluster that tracks RBAC.

    A write to a role or binding takes effect from the next request on, whoever made it.
    """

    def __init__(self):
        self.roles, self.written = {}, {}
        self.bindings = []
        for step in EXISTING_RBAC:
            self.store_rbac_object(step)
        self.guards = self.compile_admission_objects()

    def compile_admission_objects(self):
        found = find_privileged_accounts(self.roles, self.bindings, ActorDirectory(IDENTITIES, ()))
        return compile_admission_objects(SITE, IDENTITIES, (DEFAULT,), privileged=found)

    def store_rbac_object(self, step):
        if step.resource in ("roles", "clusterroles"):
            ref, rules = parse_role(step.object)
            self.roles[ref], self.written[ref] = rules, step.object
        else:
            self.bindings.append(parse_binding(step.object))

    def get_denials(self, user, step):
        new = step.object
        # Add the label that our mutating policy puts on the objects that agents write.
        if new and "/" not in step.resource:
            new = {**new, "metadata": {**new["metadata"], "labels": {LABEL_AGENT: "kiro"}}}
        read = (
            self.written.get(parse_binding(new).role) if step.resource.endswith("bindings") else {}
        )
        said = collect_denials(
            self.guards,
            replace(step, read=read, user=user, object=new, rbac=Rbac(self.roles, self.bindings)),
        )
        if step.group == RBAC:
            self.store_rbac_object(step)
            self.guards = self.compile_admission_objects()
        return said


@pytest.mark.parametrize("job", JOBS, ids=lambda job: job.title)
def test_agent_may_do_everyday_tasks_except_for_the_steps_reserved_for_humans(job):
    cluster = RbacTrackingCluster()
    for step in job.steps:
        said = cluster.get_denials(KIRO, step)
        assert bool(said) is step.refused, (
            f"{step.resource} {step.name}: {said or 'it was to be refused'}"
        )
        assert not [
            each for each in said if "ERROR" in each or "the person you work for" not in each
        ], "a refusal names the way out"
    assert bool(job.person) is any(step.refused for step in job.steps)


def test_humans_may_do_every_everyday_task():
    cluster = RbacTrackingCluster()
    assert [
        said for job in JOBS for step in job.steps if (said := cluster.get_denials(ALICE, step))
    ] == []
