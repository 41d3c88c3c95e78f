"""Every daily job of agents (tests/support/daily.py) passes the guards of the default install, or
ends as the table says, and people's always do.
"""

from dataclasses import replace

import pytest

from countersign.api.names import LABEL_AGENT
from countersign.decision.identify import Directory
from countersign.rbac.evaluate import Rbac
from countersign.rbac.objects import parse_binding, parse_role
from countersign.rbac.privileged_accounts import strength
from tests.policies._cluster import ALICE, DEFAULT, IDENTITIES, KIRO, SITE
from tests.support.admission import refusals
from tests.support.agent_rules import guards
from tests.support.daily import JOBS, RBAC, SETTING


class Cluster:
    """Knows who may do what.

    What is written about that counts from the next request on, whoever wrote it.
    """

    def __init__(self):
        self.roles, self.written = {}, {}
        self.bindings = []
        for step in SETTING:
            self.take(step)
        self.guards = self.compiled()

    def compiled(self):
        found = strength(self.roles, self.bindings, Directory(IDENTITIES, ()))
        return guards(SITE, IDENTITIES, (DEFAULT,), strength=found)

    def take(self, step):
        if step.resource in ("roles", "clusterroles"):
            ref, rules = parse_role(step.object)
            self.roles[ref], self.written[ref] = rules, step.object
        else:
            self.bindings.append(parse_binding(step.object))

    def says(self, user, step):
        new = step.object
        # The label that our mutating policy puts on what agents write.
        if new and "/" not in step.resource:
            new = {**new, "metadata": {**new["metadata"], "labels": {LABEL_AGENT: "kiro"}}}
        read = (
            self.written.get(parse_binding(new).role) if step.resource.endswith("bindings") else {}
        )
        said = refusals(
            self.guards,
            replace(step, read=read, user=user, object=new, rbac=Rbac(self.roles, self.bindings)),
        )
        if step.group == RBAC:
            self.take(step)
            self.guards = self.compiled()
        return said


@pytest.mark.parametrize("job", JOBS, ids=lambda job: job.title)
def test_it_passes_or_ends_with_a_person(job):
    cluster = Cluster()
    for step in job.steps:
        said = cluster.says(KIRO, step)
        assert bool(said) is step.refused, (
            f"{step.resource} {step.name}: {said or 'it was to be refused'}"
        )
        assert not [
            each for each in said if "ERROR" in each or "the person you work for" not in each
        ], "a refusal names the way out"
    assert bool(job.person) is any(step.refused for step in job.steps)


def test_people_do_all_of_it():
    cluster = Cluster()
    assert [said for job in JOBS for step in job.steps if (said := cluster.says(ALICE, step))] == []
